//! The files that say which servers are trusted: certificate authorities, and their revocation lists.

use super::parse;
use crate::{
    destination::settings::{Settings, read_file},
    error::Error,
};
use std::{
    fs,
    path::{Path, PathBuf},
};
use tokio_rustls::rustls::pki_types::{CertificateDer, CertificateRevocationListDer, pem::PemObject};

/// The value of `sslrootcert` that names the authorities of this system.
pub(super) const SYSTEM: &str = "system";

pub(super) struct Trust {
    /// `None` for the authorities of this system.
    roots: Option<PathBuf>,
    list: Option<PathBuf>,
    list_directory: Option<PathBuf>,
}

#[derive(Debug)]
pub(super) struct Authorities {
    /// The certificates at which a chain must end: those whose issuer is not another certificate of the file.
    pub roots: Vec<CertificateDer<'static>>,
    /// The other certificates. They only complete the chain that the server sends.
    pub intermediates: Vec<CertificateDer<'static>>,
    /// Revocation is checked only if there are lists.
    pub lists: Vec<CertificateRevocationListDer<'static>>,
}

impl Trust {
    /// Returns `None` if no authority is set or needed. libpq ignores a named file that is missing; this refuses it.
    pub fn new(settings: &Settings, is_needed: bool) -> Result<Option<Self>, Error> {
        let default = |file| settings.in_home(file).filter(|file| file.exists());
        let roots = settings.path("sslrootcert").or_else(|| default(".postgresql/root.crt"));
        if roots.is_none() && !is_needed {
            return match ["sslcrl", "sslcrldir"].into_iter().find(|name| settings.path(name).is_some()) {
                Some(name) => Err(settings.refuse(name, "no certificate is checked; set sslrootcert, too")),
                None => Ok(None),
            };
        }
        let (roots, list_directory) = (roots.filter(|file| file != Path::new(SYSTEM)), settings.path("sslcrldir"));
        let default_list = default(".postgresql/root.crl").filter(|_| roots.is_some() && list_directory.is_none());
        let trust = Self { roots, list: settings.path("sslcrl").or(default_list), list_directory };
        trust.load().map_err(Error::Usage)?;
        Ok(Some(trust))
    }

    pub fn is_system(&self) -> bool {
        self.roots.is_none()
    }

    pub fn load(&self) -> Result<Authorities, String> {
        let certificates: Vec<CertificateDer<'static>> = match &self.roots {
            Some(file) => objects("sslrootcert", file)?,
            None => rustls_native_certs::load_native_certs().certs,
        };
        if certificates.is_empty() {
            return Err("this system has no certificate authorities; name the server's in sslrootcert".into());
        }
        let (roots, intermediates) = valid_roots_and_others(&certificates);
        if roots.is_empty() {
            return Err("sslrootcert has no valid root: its certificate has expired, or is not valid yet".into());
        }
        let mut lists = self.list.as_ref().map(|file| objects("sslcrl", file)).transpose()?.unwrap_or_default();
        if let Some(directory) = &self.list_directory {
            for file in hashed_lists(directory)? {
                lists.extend(objects("sslcrldir", &file)?);
            }
        }
        Ok(Authorities { roots, intermediates, lists })
    }
}

/// rustls ignores the dates and the issuer of a root. So an authority is no root if its issuer is there, even an expired one.
fn valid_roots_and_others(
    certificates: &[CertificateDer<'static>],
) -> (Vec<CertificateDer<'static>>, Vec<CertificateDer<'static>>) {
    let parsed: Vec<_> = certificates.iter().filter_map(|der| Some((der, parse(der).ok()?))).collect();
    let mut roots = Vec::new();
    let mut others = Vec::new();
    for (der, certificate) in parsed.iter().filter(|(_, certificate)| certificate.validity().is_valid()) {
        let issuer = certificate.issuer().as_raw();
        let has_other_issuer = issuer != certificate.subject().as_raw()
            && parsed.iter().any(|(_, other)| other.subject().as_raw() == issuer);
        if has_other_issuer { &mut others } else { &mut roots }.push((*der).clone());
    }
    (roots, others)
}

pub(super) fn unusable(parameter: &str, file: &Path, reason: impl std::fmt::Display) -> String {
    format!("{} cannot be used as {parameter}: {reason}", file.display())
}

/// The certificates or the lists of a file in PEM or DER. There is at least one.
pub(super) fn objects<T: PemObject + From<Vec<u8>>>(parameter: &str, file: &Path) -> Result<Vec<T>, String> {
    let bytes = read_file(file).map_err(|error| unusable(parameter, file, error))?;
    // DER begins with the tag of a sequence and a long length, which is no text.
    if let [0x30, 0x81..=0x84, ..] = bytes[..] {
        return Ok(vec![bytes.into()]);
    }
    let objects: Result<Vec<T>, _> = T::pem_slice_iter(&bytes).collect();
    let objects = objects.map_err(|_| unusable(parameter, file, "it is not valid PEM"))?;
    if objects.is_empty() { Err(unusable(parameter, file, "it has no PEM section of that kind")) } else { Ok(objects) }
}

/// The lists that `openssl rehash` has linked, with names such as `1a2b3c4d.r0`. There is at least one.
fn hashed_lists(directory: &Path) -> Result<Vec<PathBuf>, String> {
    let entries = fs::read_dir(directory).map_err(|error| unusable("sslcrldir", directory, error))?;
    let number = |file: &Path| file.extension()?.to_str()?.strip_prefix('r')?.parse::<u32>().ok();
    let files: Vec<_> = entries.flatten().map(|entry| entry.path()).filter(|file| number(file).is_some()).collect();
    if files.is_empty() {
        return Err(unusable("sslcrldir", directory, "it has no revocation list that `openssl rehash` has linked"));
    }
    Ok(files)
}
