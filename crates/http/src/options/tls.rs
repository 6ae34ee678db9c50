//! `http.tls`: HTTPS on the HTTP port. New connections get a new certificate as soon as its files change.

use quorate_runtime::config::Invalid;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

pub(crate) const CERTIFICATE: &str = "http.tls.certificate_file";
pub(crate) const KEY: &str = "http.tls.key_file";

/// The files of the certificate for the HTTP port. Set both, and the port accepts only HTTPS; or none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// A PEM file with the certificate, followed by those of any intermediate certificate authorities. The node reads
    /// the file again when it changes.
    pub certificate_file: Option<PathBuf>,
    /// A PEM file with the private key of the certificate.
    pub key_file: Option<PathBuf>,
}

impl Options {
    /// One file without the other.
    pub(crate) fn problem(&self) -> Option<Invalid> {
        let is_half = self.certificate_file.is_some() != self.key_file.is_some();
        is_half.then(|| Invalid::new(&[CERTIFICATE, KEY], "only one of them is set", "set both for HTTPS, or none"))
    }
}
