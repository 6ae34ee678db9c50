//! Applies `sslmode` to the verifier of rustls, and explains its refusals.

use super::{files::Authorities, parse};
use std::sync::Arc;
use tokio_rustls::rustls::{
    self, CertificateError, DigitallySignedStruct, RootCertStore, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    crypto::{self, CryptoProvider, WebPkiSupportedAlgorithms},
    pki_types::{CertificateDer, CertificateRevocationListDer, ServerName, SubjectPublicKeyInfoDer, UnixTime},
};
use webpki::RawPublicKeyEntity;

#[derive(Debug)]
pub(super) struct Verifier {
    /// Without it, any certificate is accepted.
    chains: Option<Arc<WebPkiServerVerifier>>,
    intermediates: Vec<CertificateDer<'static>>,
    host: String,
    checks_name: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Verifier {
    pub fn new(
        authorities: Option<Authorities>,
        host: &str,
        checks_name: bool,
        provider: &Arc<CryptoProvider>,
    ) -> Result<Self, String> {
        let (chains, intermediates) = match authorities {
            Some(Authorities { roots, intermediates, lists }) => {
                (Some(chain_verifier(roots, lists, provider)?), intermediates)
            }
            None => (None, Vec::new()),
        };
        Ok(Self {
            chains,
            intermediates,
            host: host.into(),
            checks_name,
            algorithms: provider.signature_verification_algorithms,
        })
    }

    fn explain(&self, error: &CertificateError) -> String {
        use CertificateError as E;
        let host = if self.host.is_empty() { "HOST" } else { &self.host };
        let kind = if host.parse::<std::net::IpAddr>().is_ok() { "IP" } else { "DNS" };
        let reason = match error {
            E::UnknownIssuer | E::BadSignature | E::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
                return "no certificate authority of sslrootcert has signed it, or that file has no valid root of its chain".into();
            }
            E::Revoked => return "sslcrl or sslcrldir lists it or its authority as revoked".into(),
            E::UnknownRevocationStatus | E::ExpiredRevocationListContext { .. } => {
                return "sslcrl and sslcrldir have no current revocation list of its authority".into();
            }
            E::NotValidForNameContext { .. } => format!("its subjectAltName lacks the host {host}"),
            E::Expired | E::ExpiredContext { .. } => "it has expired".into(),
            other => format!("it is not valid for a server ({other})"),
        };
        format!(
            "{reason}. This command makes a good one with your authority's root.crt and root.key: `openssl req -x509 \
             -newkey rsa:2048 -nodes -days 365 -CA root.crt -CAkey root.key -subj /CN={host} -addext \
             basicConstraints=CA:FALSE -addext subjectAltName={kind}:{host} -keyout server.key -out server.crt`"
        )
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        sent: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let Some(chains) = &self.chains else { return Ok(ServerCertVerified::assertion()) };
        let intermediates = [sent, self.intermediates.as_slice()].concat();
        match chains.verify_server_cert(certificate, &intermediates, server_name, ocsp_response, now) {
            // rustls checks the name last, so the chain is good.
            Err(rustls::Error::InvalidCertificate(CertificateError::NotValidForNameContext { .. }))
                if !self.checks_name =>
            {
                Ok(ServerCertVerified::assertion())
            }
            Err(rustls::Error::InvalidCertRevocationList(error)) => {
                Err(refuse(&format!("the revocation list of its authority is not valid ({error:?})")))
            }
            Err(rustls::Error::InvalidCertificate(error)) => Err(refuse(&self.explain(&error))),
            other => other,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let key = public_key(certificate)?;
        let key = RawPublicKeyEntity::try_from(&key).map_err(|_| CertificateError::BadEncoding)?;
        let schemes = self.algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        let mut algorithms = schemes.flat_map(|(_, algorithms)| *algorithms);
        if algorithms.any(|algorithm| key.verify_signature(*algorithm, message, signed.signature()).is_ok()) {
            Ok(HandshakeSignatureValid::assertion())
        } else {
            Err(CertificateError::BadSignature.into())
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls13_signature_with_raw_key(message, &public_key(certificate)?, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

fn chain_verifier(
    roots: Vec<CertificateDer<'static>>,
    lists: Vec<CertificateRevocationListDer<'static>>,
    provider: &Arc<CryptoProvider>,
) -> Result<Arc<WebPkiServerVerifier>, String> {
    let mut store = RootCertStore::empty();
    store.add_parsable_certificates(roots);
    if store.is_empty() {
        return Err("no certificate authority of sslrootcert can be read".into());
    }
    let builder = WebPkiServerVerifier::builder_with_provider(Arc::new(store), provider.clone());
    builder.with_crls(lists).enforce_revocation_expiration().build().map_err(|error| {
        format!(
            "a list of sslcrl or sslcrldir cannot be used ({error}); `openssl ca -gencrl` makes a good one if its \
             configuration has `crlnumber`"
        )
    })
}

/// The handshake is checked with the key alone, so that a certificate of X.509 version 1 still gives encryption.
fn public_key<'a>(certificate: &'a CertificateDer<'_>) -> Result<SubjectPublicKeyInfoDer<'a>, rustls::Error> {
    Ok(parse(certificate).map_err(refuse)?.tbs_certificate.subject_pki.raw.into())
}

fn refuse(reason: &str) -> rustls::Error {
    rustls::Error::General(format!("the server's certificate is refused, because {reason}"))
}
