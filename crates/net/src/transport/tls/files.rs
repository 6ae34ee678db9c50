//! Loads three PEM files into the form that rustls takes.

use super::{
    configs::{client_config, provider, server_config},
    trust::AsOfAClient,
};
use crate::files::pem::{Leaf, PemFile, now};
use quorate_telemetry::__private::program;
use std::{path::PathBuf, sync::Arc};
use tokio_rustls::rustls::{
    self, ClientConfig, RootCertStore, ServerConfig,
    pki_types::{CertificateDer, UnixTime},
    server::{WebPkiClientVerifier, danger::ClientCertVerifier},
};

pub(super) struct Files {
    pub ca: PemFile,
    pub certificate: PemFile,
    pub key: PemFile,
}

/// The configuration for connections.
pub(super) struct Loaded {
    pub client: Arc<ClientConfig>,
    pub server: Arc<ServerConfig>,
    /// End of the certificate's validity, in seconds since 1970.
    pub not_after: i64,
}

impl Files {
    pub fn paths(&self) -> Vec<PathBuf> {
        [&self.ca, &self.certificate, &self.key].map(|file| file.path.clone()).into()
    }

    /// Reads and checks all three, for the node `name`.
    pub fn load(&self, name: &str) -> Result<Loaded, String> {
        let roots = roots(&self.ca)?;
        let chain = self.certificate.certificates()?;
        let key = self.key.private_key()?;
        let leaf = Leaf::parse(&chain[0]).map_err(|error| self.certificate.refused(error))?;
        let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider()).build();
        let verifier = verifier.map_err(|error| self.ca.refused(error))?;
        trusts_itself(&*verifier, &chain).map_err(|error| self.certificate.refused(explain(&error, name, &leaf)))?;
        if !leaf.names.iter().any(|one| one == name) {
            let names = leaf.names.join(", ");
            return Err(self.certificate.refused(format_args!(
                "is for {names:?}, and this node is {name:?}; create one with `{} certs node {name}`",
                program::name()
            )));
        }
        let pair = |error: rustls::Error| {
            self.key.refused(format_args!("is not the key of transport.tls.certificate_file ({error})"))
        };
        let trust = Arc::new(AsOfAClient { verifier: verifier.clone(), provider: provider() });
        let client = client_config(trust, |builder| builder.with_client_auth_cert(chain.clone(), key.clone_key()));
        let server = server_config(|builder| builder.with_client_cert_verifier(verifier).with_single_cert(chain, key));
        Ok(Loaded { client: client.map_err(pair)?, server: server.map_err(pair)?, not_after: leaf.not_after })
    }
}

fn roots(file: &PemFile) -> Result<Arc<RootCertStore>, String> {
    let mut roots = RootCertStore::empty();
    for certificate in file.certificates()? {
        roots.add(certificate).map_err(|error| file.refused(error))?;
    }
    Ok(Arc::new(roots))
}

/// Verifies this node's own certificate. Peers run the same check, but this node's operator would not see their reason.
fn trusts_itself(verifier: &dyn ClientCertVerifier, chain: &[CertificateDer<'_>]) -> Result<(), rustls::Error> {
    let Some((leaf, intermediates)) = chain.split_first() else { return Ok(()) };
    verifier.verify_client_cert(leaf, intermediates, UnixTime::since_unix_epoch(now())).map(|_| ())
}

fn explain(error: &rustls::Error, name: &str, leaf: &Leaf) -> String {
    use rustls::CertificateError as Bad;
    match error {
        rustls::Error::InvalidCertificate(Bad::Expired | Bad::ExpiredContext { .. }) => {
            format!(
                "expired at {}; create a new one with `{} certs node {name} --overwrite`",
                leaf.not_after_text,
                program::name()
            )
        }
        rustls::Error::InvalidCertificate(Bad::UnknownIssuer | Bad::BadSignature) => {
            "was not issued by the authority in transport.tls.ca_file".into()
        }
        rustls::Error::InvalidCertificate(Bad::InvalidPurpose | Bad::InvalidPurposeContext { .. }) => {
            "must be valid for server and client use: nodes accept and open connections with it".into()
        }
        other => other.to_string(),
    }
}
