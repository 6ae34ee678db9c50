//! Reads the certificates that `quorate init` finds in its directory.

use std::{
    net::IpAddr,
    time::{SystemTime, UNIX_EPOCH},
};
use tokio_rustls::rustls::{
    crypto::aws_lc_rs::default_provider,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
    sign::CertifiedKey,
};
use x509_cert::{
    der::Decode as _,
    ext::pkix::{SubjectAltName, name::GeneralName},
};

/// The name of each authority that Quorate creates begins with these words.
pub(crate) const AUTHORITY_NAME: &str = "Quorate cluster";

/// The content of a certificate. Its signature is not checked.
pub struct Certificate {
    /// The host names and IP addresses.
    pub names: Vec<String>,
    /// The distinguished name of the certificate itself.
    pub subject: String,
    /// The distinguished name of its authority.
    pub issuer: String,
    /// Start of the validity.
    pub not_before: SystemTime,
    /// End of the validity.
    pub not_after: SystemTime,
    der: CertificateDer<'static>,
}

impl Certificate {
    /// The readable certificates of a PEM text, in their order.
    pub fn all_in(pem: &str) -> Vec<Self> {
        CertificateDer::pem_slice_iter(pem.as_bytes()).map_while(|der| Self::parse(der.ok()?)).collect()
    }

    /// True if the first private key of a PEM text belongs to this certificate.
    pub fn has_key(&self, pem: &str) -> bool {
        let Ok(key) = PrivateKeyDer::from_pem_slice(pem.as_bytes()) else { return false };
        CertifiedKey::from_der(vec![self.der.clone()], key, &default_provider()).is_ok()
    }

    /// True if its authority was created by `quorate init` or `quorate certs init`.
    pub fn is_from_quorate(&self) -> bool {
        self.issuer.contains(AUTHORITY_NAME)
    }

    fn parse(der: CertificateDer<'static>) -> Option<Self> {
        let parsed = x509_cert::Certificate::from_der(&der).ok()?;
        let parsed = parsed.tbs_certificate();
        let alternatives = parsed.get_extension::<SubjectAltName>().ok()?;
        Some(Self {
            names: alternatives.iter().flat_map(|(_, names)| &names.0).filter_map(host).collect(),
            subject: parsed.subject().to_string(),
            issuer: parsed.issuer().to_string(),
            not_before: UNIX_EPOCH + parsed.validity().not_before.to_unix_duration(),
            not_after: UNIX_EPOCH + parsed.validity().not_after.to_unix_duration(),
            der,
        })
    }
}

fn host(name: &GeneralName) -> Option<String> {
    match name {
        GeneralName::DnsName(name) => Some(name.to_string()),
        GeneralName::IpAddress(octets) => {
            let v4 = <[u8; 4]>::try_from(octets.as_bytes()).map(IpAddr::from);
            let v6 = <[u8; 16]>::try_from(octets.as_bytes()).map(IpAddr::from);
            v4.or(v6).ok().map(|address| address.to_string())
        }
        _ => None,
    }
}
