//! The client certificate and its key.

use super::{
    files::{self, unusable},
    parse,
};
use crate::{
    destination::settings::{Settings, read_file},
    error::Error,
};
use pkcs5::{
    EncryptionScheme,
    der::{self, Decode, asn1::AnyRef},
};
use std::{
    fs,
    os::unix::fs::MetadataExt,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};
use tokio_rustls::rustls::{
    SignatureScheme,
    client::ResolvesClientCert,
    crypto::aws_lc_rs::sign::any_supported_type,
    pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, pem::PemObject},
    sign::CertifiedKey,
};

pub(super) struct Identity {
    certificate: PathBuf,
    key: PathBuf,
    passphrase: Option<Vec<u8>>,
}

/// Offers the certificate in one handshake. The resolver of rustls would refuse a certificate of version 1.
#[derive(Debug)]
pub(super) struct Offer {
    key: Option<Arc<CertifiedKey>>,
    is_taken: AtomicBool,
}

impl Identity {
    /// Returns `None` if the file of the certificate does not exist.
    pub fn new(settings: &Settings) -> Result<Option<Self>, Error> {
        let certificate = settings.path("sslcert").or_else(|| settings.in_home(".postgresql/postgresql.crt"));
        let Some(certificate) = certificate.filter(|file| file.exists()) else { return Ok(None) };
        let key = settings.path("sslkey").or_else(|| settings.in_home(".postgresql/postgresql.key"));
        let key = key.ok_or_else(|| settings.refuse("sslcert", "it needs its key in sslkey"))?;
        let identity = Self { certificate, key, passphrase: settings.bytes("sslpassword").map(Vec::from) };
        identity.load().map_err(Error::Usage)?;
        Ok(Some(identity))
    }

    pub fn load(&self) -> Result<CertifiedKey, String> {
        let certificates: Vec<CertificateDer<'static>> = files::objects("sslcert", &self.certificate)?;
        let refuse = |reason: &str| unusable("sslkey", &self.key, reason);
        let found = fs::metadata(&self.key).map_err(|error| refuse(&error.to_string()))?;
        // A key that belongs to root may be readable by its group.
        if found.mode() & if found.uid() == 0 { 0o037 } else { 0o077 } != 0 {
            return Err(refuse("other users have access to it, which `chmod 600` ends"));
        }
        let bytes = read_file(&self.key).map_err(|error| refuse(&error.to_string()))?;
        let key = self.decode(bytes).map_err(refuse)?;
        let key = any_supported_type(&key)
            .map_err(|_| refuse("it must be an ECDSA or Ed25519 key, or an RSA key with at least 2,048 bits"))?;
        let first = parse(&certificates[0]).map_err(|reason| unusable("sslcert", &self.certificate, reason))?;
        if key.public_key().is_some_and(|public| public.as_ref() != first.public_key().raw) {
            return Err(refuse("it does not belong to the first certificate in sslcert"));
        }
        Ok(CertifiedKey::new(certificates, key))
    }

    fn decode(&self, bytes: Vec<u8>) -> Result<PrivateKeyDer<'static>, &'static str> {
        let text = String::from_utf8_lossy(&bytes).into_owned();
        if text.contains("Proc-Type: 4,ENCRYPTED") {
            return Err("it is encrypted in OpenSSL's old format; convert it with `openssl pkcs8 -topk8`");
        }
        if text.contains("BEGIN ENCRYPTED PRIVATE KEY") {
            let passphrase = self.passphrase.as_ref().ok_or("it is encrypted; set sslpassword")?;
            // The reader of PEM skips sections with that label.
            let section = PrivatePkcs8KeyDer::from_pem_slice(text.replace("ENCRYPTED PRIVATE", "PRIVATE").as_bytes());
            return decrypt(section.map_err(|_| "it is not valid PEM")?.secret_pkcs8_der(), passphrase);
        }
        PrivateKeyDer::from_pem_slice(&bytes).or_else(|_| bytes.try_into()).map_err(|_| "it has no private key")
    }
}

impl Offer {
    pub fn new(key: Option<CertifiedKey>) -> Self {
        Self { key: key.map(Arc::new), is_taken: AtomicBool::new(false) }
    }

    pub fn is_taken(&self) -> bool {
        self.is_taken.load(Ordering::Relaxed)
    }
}

impl ResolvesClientCert for Offer {
    fn resolve(&self, _authorities: &[&[u8]], schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let key = self.key.clone().filter(|key| key.key.choose_scheme(schemes).is_some());
        self.is_taken.store(key.is_some(), Ordering::Relaxed);
        key
    }

    fn has_certs(&self) -> bool {
        self.key.is_some()
    }
}

/// Opens an `EncryptedPrivateKeyInfo` of RFC 5958: the scheme, and then the encrypted key.
fn decrypt(info: &[u8], passphrase: &[u8]) -> Result<PrivateKeyDer<'static>, &'static str> {
    const UNSUPPORTED: &str = "its cipher is not supported; convert it with `openssl pkcs8 -topk8`";
    let parts: der::Result<_> = AnyRef::from_der(info)
        .and_then(|info| info.sequence(|fields| Ok((EncryptionScheme::decode(fields)?, AnyRef::decode(fields)?))));
    let (scheme, encrypted) = parts.map_err(|_| UNSUPPORTED)?;
    match scheme.decrypt(passphrase, encrypted.value()) {
        Err(pkcs5::Error::UnsupportedAlgorithm { .. } | pkcs5::Error::NoPbes1CryptSupport) => Err(UNSUPPORTED),
        key => key.ok().and_then(|key| key.try_into().ok()).ok_or("sslpassword does not decrypt it"),
    }
}
