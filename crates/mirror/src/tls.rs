//! TLS to PostgreSQL, with the three levels of verification that libpq has.

use crate::error::Error;
use std::{fmt::Display, sync::Arc};
use tokio_postgres_rustls::MakeRustlsConnect;
use tokio_rustls::rustls::{
    self, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    crypto::{self, WebPkiSupportedAlgorithms},
    pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject},
    server::ParsedCertificate,
};

/// The value of `sslrootcert` that names the authorities of this system.
pub(crate) const SYSTEM: &str = "system";

/// The checks of the server's certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verify {
    Nothing,
    Authority,
    AuthorityAndName,
}

/// `authorities` is a PEM file. Without it, those of this system are trusted.
pub(crate) fn connector(verify: Verify, authorities: Option<&str>) -> Result<MakeRustlsConnect, Error> {
    let provider = Arc::new(crypto::aws_lc_rs::default_provider());
    let roots = match verify {
        Verify::Nothing => RootCertStore::empty(),
        Verify::Authority | Verify::AuthorityAndName => roots(authorities.unwrap_or(SYSTEM))?,
    };
    let verifier = Verifier { verify, roots, algorithms: provider.signature_verification_algorithms };
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let builder = builder.map_err(|error| Error::Usage(format!("TLS: {error}")))?;
    let mut config = builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier)).with_no_client_auth();
    config.alpn_protocols = vec![b"postgresql".to_vec()];
    Ok(MakeRustlsConnect::new(config))
}

fn roots(source: &str) -> Result<RootCertStore, Error> {
    let refused = |reason: &dyn Display| {
        Error::Usage(format!("sslrootcert={source} in --to: {reason}; name a PEM file with the server's authority"))
    };
    let certificates = match source {
        SYSTEM => rustls_native_certs::load_native_certs().certs,
        file => {
            let certificates = CertificateDer::pem_file_iter(file).map_err(|error| refused(&error))?;
            certificates.collect::<Result<Vec<_>, _>>().map_err(|error| refused(&error))?
        }
    };
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates);
    if roots.is_empty() { Err(refused(&"there is no certificate")) } else { Ok(roots) }
}

#[derive(Debug)]
struct Verifier {
    verify: Verify,
    roots: RootCertStore,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        if self.verify != Verify::Nothing {
            let parsed = ParsedCertificate::try_from(certificate)?;
            let (roots, algorithms) = (&self.roots, self.algorithms.all);
            rustls::client::verify_server_cert_signed_by_trust_anchor(&parsed, roots, intermediates, now, algorithms)?;
            if self.verify == Verify::AuthorityAndName {
                rustls::client::verify_server_name(&parsed, name)?;
            }
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
