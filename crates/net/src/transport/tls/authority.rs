//! The cluster's own certificate authority. It does not access files; the command line does.

use crate::__private::certificates::AUTHORITY_NAME;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, SanType,
};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio_rustls::rustls::pki_types::{CertificateDer, pem::PemObject as _};
use x509_cert::{Certificate, der::Decode as _, ext::pkix};

/// Certificates are valid from this long before they are made, because clocks differ.
const BACKDATED: Duration = Duration::from_secs(60 * 60);

/// Issues the certificates of one cluster's nodes.
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    /// End of the authority's validity.
    not_after: SystemTime,
}

/// A certificate and its key, both as PEM text.
pub struct Issued {
    /// The X.509 certificate. It is not secret.
    pub certificate: String,
    /// PKCS #8. Anyone who has it can act as the node, or as the authority.
    pub key: String,
    /// End of the certificate's validity.
    pub not_after: SystemTime,
}

impl Authority {
    /// Creates an authority that is valid for `lifetime`. It uses ECDSA P-256, and can sign nodes but no further
    /// authorities.
    ///
    /// # Errors
    /// The system provides no randomness.
    pub fn create(lifetime: Duration) -> Result<(Self, Issued), String> {
        Self::create_until(SystemTime::now() + lifetime)
    }

    pub(super) fn create_until(not_after: SystemTime) -> Result<(Self, Issued), String> {
        let key = KeyPair::generate().map_err(|error| error.to_string())?;
        // The authorities of two clusters must have different names, because a certificate names its issuer.
        let name = format!("{AUTHORITY_NAME} {:016x}", rand::random::<u64>());
        let mut params = params(&name, not_after);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let certificate = params.self_signed(&key).map_err(|error| error.to_string())?;
        let issued = Issued { certificate: certificate.pem(), key: key.serialize_pem(), not_after };
        Ok((Self { issuer: Issuer::new(params, key), not_after }, issued))
    }

    /// Loads the authority of this key. Of several certificates, uses the one that matches the key.
    ///
    /// # Errors
    /// One line: the text is not PEM, the certificate is not an authority's, or no certificate matches the key.
    pub fn load(certificates: &str, key: &str) -> Result<Self, String> {
        let key = KeyPair::from_pem(key).map_err(|error| format!("the key: {error}"))?;
        let mut found = false;
        for der in CertificateDer::pem_slice_iter(certificates.as_bytes()) {
            let der = der.map_err(|error| format!("the certificate is not in PEM form: {error}"))?;
            let parsed = Certificate::from_der(&der).map_err(|error| format!("the certificate: {error}"))?;
            let parsed = parsed.tbs_certificate();
            found = true;
            if parsed.subject_public_key_info().subject_public_key.raw_bytes() != key.public_key_raw() {
                continue;
            }
            if !matches!(parsed.get_extension(), Ok(Some((_, pkix::BasicConstraints { ca: true, .. })))) {
                return Err("the certificate is not that of a certificate authority".into());
            }
            let issuer = Issuer::from_ca_cert_der(&der, key).map_err(|error| format!("the certificate: {error}"))?;
            return Ok(Self { issuer, not_after: UNIX_EPOCH + parsed.validity().not_after.to_unix_duration() });
        }
        Err(match found {
            true => "the key does not belong to the certificate".into(),
            false => "there is no certificate in PEM form".into(),
        })
    }

    /// Issues a certificate for the node `name`, for both accepting and dialling. It is valid for `lifetime`, but not
    /// longer than the authority.
    ///
    /// # Errors
    /// The authority has expired, the name is not ASCII, or the system provides no randomness.
    pub fn issue(&self, name: &str, lifetime: Duration) -> Result<Issued, String> {
        self.issue_until(name, self.end(lifetime)?)
    }

    /// Issues a certificate for an HTTPS server with these host names and IP addresses. Node links do not accept it.
    ///
    /// # Errors
    /// As for [`Authority::issue`].
    pub fn issue_https(&self, hosts: &[String], lifetime: Duration) -> Result<Issued, String> {
        self.issue_https_until(hosts, self.end(lifetime)?)
    }

    /// As [`Authority::issue_https`], with the end of the validity. It can be in the past, for tests.
    ///
    /// # Errors
    /// As for [`Authority::issue`].
    pub fn issue_https_until(&self, hosts: &[String], not_after: SystemTime) -> Result<Issued, String> {
        let name = |host: &String| match host.parse() {
            Ok(address) => Ok(SanType::IpAddress(address)),
            Err(_) => dns_name(host),
        };
        let names = hosts.iter().map(name).collect::<Result<_, _>>()?;
        let title = hosts.first().map_or("", String::as_str);
        self.sign(title, names, vec![ExtendedKeyUsagePurpose::ServerAuth], not_after)
    }

    pub(super) fn issue_until(&self, name: &str, not_after: SystemTime) -> Result<Issued, String> {
        let usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        self.sign(name, vec![dns_name(name)?], usages, not_after)
    }

    /// The end of a new certificate.
    fn end(&self, lifetime: Duration) -> Result<SystemTime, String> {
        let now = SystemTime::now();
        match self.not_after <= now {
            true => Err("the certificate authority has expired; create a new one".into()),
            false => Ok(self.not_after.min(now + lifetime)),
        }
    }

    fn sign(
        &self,
        title: &str,
        names: Vec<SanType>,
        usages: Vec<ExtendedKeyUsagePurpose>,
        not_after: SystemTime,
    ) -> Result<Issued, String> {
        let key = KeyPair::generate().map_err(|error| error.to_string())?;
        let mut params = params(title, not_after);
        params.subject_alt_names = names;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = usages;
        params.use_authority_key_identifier_extension = true;
        let certificate = params.signed_by(&key, &self.issuer).map_err(|error| error.to_string())?;
        Ok(Issued { certificate: certificate.pem(), key: key.serialize_pem(), not_after })
    }
}

fn dns_name(name: &str) -> Result<SanType, String> {
    name.try_into().map(SanType::DnsName).map_err(|_| "a name in a certificate must be ASCII".into())
}

fn params(name: &str, not_after: SystemTime) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params.not_before = (SystemTime::now() - BACKDATED).into();
    params.not_after = not_after.into();
    params
}
