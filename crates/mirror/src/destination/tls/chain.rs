//! Finds the chain from the server's certificate to a trusted authority, by the rules that libpq has from OpenSSL.
//!
//! webpki cannot do this alone. It refuses a certificate of version 1 and a self-signed one that is marked as an
//! authority, and those are the two kinds that PostgreSQL's manual has people make. It also ignores the expiry and the
//! path length of a root. OpenSSL itself would need a second TLS library, and its headers in every build.

use tokio_rustls::rustls::pki_types::{
    CertificateRevocationListDer, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer,
};
use webpki::RawPublicKeyEntity;
use x509_parser::prelude::{CertificateRevocationList, FromDer, ParsedExtension, X509Certificate, X509Version};

/// Maximum number of certificates in a chain.
const CHAIN_MAX: usize = 10;

pub(super) type Algorithms = &'static [&'static dyn SignatureVerificationAlgorithm];

pub(super) struct Chains<'a> {
    pub roots: Vec<X509Certificate<'a>>,
    /// The intermediate certificates that the server has sent.
    pub sent: Vec<X509Certificate<'a>>,
    /// Seconds since 1970.
    pub now: i64,
    pub algorithms: Algorithms,
}

impl<'a> Chains<'a> {
    /// Returns the chain from the server's certificate to its root. The caller must check constraints on names.
    pub fn find<'s>(&'s self, leaf: &'s X509Certificate<'a>) -> Result<Vec<&'s X509Certificate<'a>>, &'static str> {
        self.check(leaf)?;
        if !is_for_tls(leaf) {
            return Err("its key is not meant for a TLS server");
        }
        let (mut chain, mut last) = (vec![leaf], leaf);
        while chain.len() <= CHAIN_MAX {
            let is_root = self.is_root(last);
            if is_root && is_self_issued(last) {
                return Ok(chain);
            }
            // An intermediate authority in `sslrootcert` ends the chain only if the file lacks its issuer.
            let lacks_issuer = self.roots.iter().all(|root| root.subject().as_raw() != last.issuer().as_raw());
            if is_root && lacks_issuer && chain.len() > 1 {
                return Ok(chain);
            }
            let candidates = self.roots.iter().chain(self.sent.iter().filter(|_| !is_root));
            let unused = candidates.filter(|next| chain.iter().all(|used| used.as_raw() != next.as_raw()));
            let issuers = unused.filter(|next| {
                next.subject().as_raw() == last.issuer().as_raw()
                    && self.may_issue(next, chain.len() - 1)
                    && self.check(next).is_ok()
                    && is_signed(next, self.algorithms, last.tbs_certificate.as_ref(), &last.signature_value.data)
            });
            // An authority may be both a root and signed by another one.
            let Some(issuer) = issuers.min_by_key(|next| !(self.is_root(next) && is_self_issued(next))) else { break };
            last = issuer;
            chain.push(last);
        }
        if chain.len() > 1 && self.is_root(last) {
            return Err("sslrootcert has its intermediate authority, but no valid root that allows this chain");
        }
        Err("no valid certificate authority of sslrootcert has signed it")
    }

    /// Each issuer in the chain needs a current list, and no such list may have the certificate below it.
    pub fn check_revocation(
        &self,
        chain: &[&X509Certificate<'a>],
        lists: &[CertificateRevocationListDer<'_>],
    ) -> Result<(), &'static str> {
        let lists: Vec<_> =
            lists.iter().filter_map(|der| Some(CertificateRevocationList::from_der(der).ok()?.1)).collect();
        let root = chain.last().filter(|last| is_self_issued(last));
        for (certificate, issuer) in chain.iter().zip(chain.iter().skip(1).chain(root)) {
            let current: Vec<_> = lists.iter().filter(|list| self.is_current_list_of(issuer, list)).collect();
            let mut revoked = current.iter().flat_map(|list| list.iter_revoked_certificates());
            if revoked.any(|entry| *entry.serial() == certificate.serial) {
                return Err("sslcrl or sslcrldir lists it or its authority as revoked");
            }
            // A critical extension marks a list that covers only some certificates, or only recent changes.
            if !current.iter().any(|list| list.extensions().iter().all(|extension| !extension.critical)) {
                return Err("sslcrl and sslcrldir have no current and complete revocation list of its authority");
            }
        }
        Ok(())
    }

    fn is_current_list_of(&self, issuer: &X509Certificate<'_>, list: &CertificateRevocationList<'_>) -> bool {
        list.issuer().as_raw() == issuer.subject().as_raw()
            && issuer.key_usage().is_ok_and(|usage| usage.is_none_or(|usage| usage.value.crl_sign()))
            && list.last_update().timestamp() <= self.now
            && list.next_update().is_none_or(|next| self.now <= next.timestamp())
            && is_signed(issuer, self.algorithms, list.tbs_cert_list.as_ref(), &list.signature_value.data)
    }

    fn is_root(&self, certificate: &X509Certificate<'_>) -> bool {
        self.roots.iter().any(|root| root.as_raw() == certificate.as_raw())
    }

    /// `below` is the number of authorities between this one and the server's certificate.
    fn may_issue(&self, issuer: &X509Certificate<'_>, below: usize) -> bool {
        let (Ok(constraints), Ok(usage)) = (issuer.basic_constraints(), issuer.key_usage()) else { return false };
        let is_authority = match constraints.map(|constraints| constraints.value) {
            Some(limits) => limits.ca && limits.path_len_constraint.is_none_or(|max| below <= max as usize),
            // Only a trusted root may lack the mark. Otherwise any certificate of version 1 could sign others.
            None => {
                self.is_root(issuer)
                    && is_self_issued(issuer)
                    && (issuer.version() == X509Version::V1 || usage.is_some())
            }
        };
        is_authority && usage.is_none_or(|usage| usage.value.key_cert_sign())
    }

    /// Checks what must hold for each certificate of a chain.
    fn check(&self, certificate: &X509Certificate<'_>) -> Result<(), &'static str> {
        let validity = certificate.validity();
        if !(validity.not_before.timestamp()..=validity.not_after.timestamp()).contains(&self.now) {
            return Err("it has expired, or is not valid yet");
        }
        if !certificate.extended_key_usage().is_ok_and(|usage| usage.is_none_or(|usage| usage.value.server_auth)) {
            return Err("it is not meant for a server");
        }
        let mut critical = certificate.extensions().iter().filter(|extension| extension.critical);
        if !critical.all(|extension| is_understood(extension.parsed_extension())) {
            return Err("it has a critical extension that the mirror does not know");
        }
        Ok(())
    }
}

pub(super) fn parse(der: &[u8]) -> Result<X509Certificate<'_>, &'static str> {
    X509Certificate::from_der(der).map(|(_, certificate)| certificate).map_err(|_| "it is not in the format X.509")
}

/// True if the key of `signer` has made the signature with one of the algorithms.
pub(super) fn is_signed(
    signer: &X509Certificate<'_>,
    algorithms: Algorithms,
    message: &[u8],
    signature: &[u8],
) -> bool {
    let key = SubjectPublicKeyInfoDer::from(signer.public_key().raw);
    RawPublicKeyEntity::try_from(&key).is_ok_and(|key| {
        algorithms.iter().any(|algorithm| key.verify_signature(*algorithm, message, signature).is_ok())
    })
}

/// webpki does not read these two extensions.
fn is_for_tls(leaf: &X509Certificate<'_>) -> bool {
    leaf.extensions().iter().all(|extension| match extension.parsed_extension() {
        ParsedExtension::KeyUsage(usage) => {
            usage.digital_signature() || usage.key_encipherment() || usage.key_agreement()
        }
        ParsedExtension::NSCertType(kind) => kind.ssl_server(),
        _ => true,
    })
}

fn is_self_issued(certificate: &X509Certificate<'_>) -> bool {
    certificate.subject().as_raw() == certificate.issuer().as_raw()
}

fn is_understood(extension: &ParsedExtension<'_>) -> bool {
    matches!(
        extension,
        ParsedExtension::BasicConstraints(_)
            | ParsedExtension::CertificatePolicies(_)
            | ParsedExtension::ExtendedKeyUsage(_)
            | ParsedExtension::KeyUsage(_)
            | ParsedExtension::NameConstraints(_)
            | ParsedExtension::SubjectAlternativeName(_)
    )
}
