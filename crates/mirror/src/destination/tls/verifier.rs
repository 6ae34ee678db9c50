//! Decides whether the server's certificate is accepted, and checks that the server has its key.

use super::{
    chain::{self, Chains},
    files::Authorities,
};
use std::net::IpAddr;
use tokio_rustls::rustls::{
    self, CertificateError, DigitallySignedStruct, RootCertStore, SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    crypto::{self, WebPkiSupportedAlgorithms},
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::ParsedCertificate,
};
use x509_parser::prelude::{GeneralName, X509Certificate, X509Version};

#[derive(Debug)]
pub(super) struct Verifier {
    /// Without authorities, any certificate is accepted.
    pub authorities: Option<Authorities>,
    /// The host that the certificate must name.
    pub name: Option<String>,
    pub algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let Some(Authorities { roots, lists }) = &self.authorities else { return Ok(ServerCertVerified::assertion()) };
        let (leaf, algorithms) = (chain::parse(certificate).map_err(refuse)?, self.algorithms.all);
        let seconds = now.as_secs().cast_signed();
        let chains = Chains { roots: readable(roots), sent: readable(intermediates), now: seconds, algorithms };
        let chain = chains.find(&leaf).map_err(refuse)?;
        if !lists.is_empty() {
            chains.check_revocation(&chain, lists).map_err(refuse)?;
        }
        if let Some(name) = self.name.as_ref().filter(|name| !is_for(&leaf, name)) {
            return Err(refuse(&format!("it is not for the host {name}")));
        }
        // webpki must agree wherever it can read the certificate. Only it checks an authority's constraints on names.
        let is_constrained = chain.iter().any(|link| !matches!(link.name_constraints(), Ok(None)));
        if is_constrained || (leaf.version() == X509Version::V3 && !leaf.is_ca() && chain.len() > 1) {
            let (parsed, mut store) = (ParsedCertificate::try_from(certificate)?, RootCertStore::empty());
            // Only the root is an anchor, because webpki applies no constraint from above an anchor.
            let mut links: Vec<CertificateDer<'_>> = chain.iter().map(|link| link.as_raw().into()).collect();
            store.add_parsable_certificates(links.pop());
            rustls::client::verify_server_cert_signed_by_trust_anchor(&parsed, &store, &links, now, algorithms)?;
            // The constraints do not cover the common name.
            if is_constrained && self.name.is_some() {
                rustls::client::verify_server_name(&parsed, server_name)?;
            }
            if is_constrained && has_host_only_as_common_name(&leaf) {
                return Err(refuse("its authority limits host names, so it needs its own in subjectAltName"));
            }
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let signer = chain::parse(certificate).map_err(refuse)?;
        let mut schemes = self.algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        match schemes.any(|(_, algorithms)| chain::is_signed(&signer, algorithms, message, signed.signature())) {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(CertificateError::BadSignature.into()),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let key = chain::parse(certificate).map_err(refuse)?.public_key().raw.to_vec();
        crypto::verify_tls13_signature_with_raw_key(message, &key.into(), signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

fn refuse(reason: &str) -> rustls::Error {
    rustls::Error::General(format!("the server's certificate is refused, because {reason}"))
}

fn readable<'a>(certificates: &'a [CertificateDer<'_>]) -> Vec<X509Certificate<'a>> {
    certificates.iter().filter_map(|der| chain::parse(der).ok()).collect()
}

fn has_host_only_as_common_name(certificate: &X509Certificate<'_>) -> bool {
    let alternatives = certificate.subject_alternative_name().ok().flatten();
    let mut alternatives = alternatives.iter().flat_map(|names| &names.value.general_names);
    let mut common_names = certificate.subject().iter_common_name().filter_map(|name| name.as_str().ok());
    common_names.any(|name| name.contains('.')) && !alternatives.any(|name| matches!(name, GeneralName::DNSName(_)))
}

/// The rule of libpq: the common name counts only if no alternative name is of the host's kind, name or address.
fn is_for(certificate: &X509Certificate<'_>, host: &str) -> bool {
    let Ok(alternatives) = certificate.subject_alternative_name() else { return false };
    let address = host.parse().ok().map(|address| match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    });
    let mut has_own_kind = false;
    for name in alternatives.iter().flat_map(|names| &names.value.general_names) {
        match name {
            GeneralName::DNSName(pattern) if matches(pattern, host) => return true,
            GeneralName::IPAddress(octets) if address.as_deref() == Some(*octets) => return true,
            GeneralName::DNSName(_) => has_own_kind |= address.is_none(),
            GeneralName::IPAddress(_) => has_own_kind |= address.is_some(),
            GeneralName::Invalid(..) => has_own_kind = true,
            _ => {}
        }
    }
    let common_name = certificate.subject().iter_common_name().next().and_then(|name| name.as_str().ok());
    !has_own_kind && common_name.is_some_and(|pattern| matches(pattern, host))
}

/// A leading `*.` stands for exactly one label.
fn matches(pattern: &str, host: &str) -> bool {
    match (pattern.strip_prefix("*."), host.split_once('.')) {
        (Some(domain), Some((label, rest))) => {
            !label.is_empty() && !rest.is_empty() && domain.eq_ignore_ascii_case(rest)
        }
        _ => pattern.eq_ignore_ascii_case(host),
    }
}

#[cfg(test)]
mod tests {
    use super::matches;

    #[test]
    fn a_wildcard_stands_for_one_label() {
        assert!(matches("*.example.org", "DB.Example.org") && matches("DB", "db"));
        for host in ["example.org", ".example.org", "a.db.example.org", "db.example.org.uk"] {
            assert!(!matches("*.example.org", host), "{host}");
        }
    }
}
