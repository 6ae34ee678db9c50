//! PEM files that the configuration names, and the validity of the certificates in them.

use quorate_telemetry::{Limited, names};
use std::{
    fmt::Display,
    fs,
    path::PathBuf,
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use x509_cert::{
    Certificate,
    der::Decode as _,
    ext::pkix::{SubjectAltName, name::GeneralName},
};

const END_IS_NEAR: Duration = Duration::from_secs(30 * 24 * 60 * 60);
const WARN_INTERVAL: Duration = Duration::from_secs(24 * 60 * 60);

/// A PEM file and the configuration key that names it. Every error contains both.
#[derive(Debug, Clone)]
pub struct PemFile {
    /// The configuration key, such as `transport.tls.ca_file`.
    pub key: &'static str,
    /// The value of that key.
    pub path: PathBuf,
}

impl PemFile {
    /// All certificates in the file.
    ///
    /// # Errors
    /// The file cannot be read, or there is no certificate in it.
    pub fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, String> {
        let all = CertificateDer::pem_slice_iter(&self.read()?).collect::<Result<Vec<_>, _>>();
        match all {
            Ok(all) if all.is_empty() => Err(self.refused("contains no certificate in PEM form")),
            Ok(all) => Ok(all),
            Err(error) => Err(self.refused(format_args!("no certificate in PEM form ({error})"))),
        }
    }

    /// # Errors
    /// The file cannot be read, or there is no private key in it.
    pub fn private_key(&self) -> Result<PrivateKeyDer<'static>, String> {
        PrivateKeyDer::from_pem_slice(&self.read()?)
            .map_err(|error| self.refused(format_args!("no private key in PEM form ({error})")))
    }

    /// An error about this file.
    pub fn refused(&self, what: impl Display) -> String {
        format!("`{}` = {}: {what}", self.key, self.path.display())
    }

    fn read(&self) -> Result<Vec<u8>, String> {
        let bytes = fs::read(&self.path).map_err(|error| self.refused(error))?;
        // The text around the certificates can have any encoding.
        Ok(super::text::decode(&bytes).map_or(bytes, String::into_bytes))
    }
}

/// The names and the validity in a certificate.
pub struct Leaf {
    /// The DNS names.
    pub names: Vec<String>,
    /// Seconds since 1970.
    pub not_before: i64,
    /// Seconds since 1970.
    pub not_after: i64,
    /// `not_after` as a date and time, for messages.
    pub not_after_text: String,
}

impl Leaf {
    /// # Errors
    /// It is no certificate, or its names cannot be read.
    pub fn parse(der: &[u8]) -> Result<Self, String> {
        let certificate = Certificate::from_der(der).map_err(|error| format!("no certificate: {error}"))?;
        let certificate = certificate.tbs_certificate();
        let alternatives =
            certificate.get_extension::<SubjectAltName>().map_err(|error| format!("its names: {error}"))?;
        let names = alternatives.iter().flat_map(|(_, names)| &names.0).filter_map(|name| match name {
            GeneralName::DnsName(name) => Some(name.to_string()),
            _ => None,
        });
        let validity = certificate.validity();
        Ok(Self {
            names: names.collect(),
            not_before: validity.not_before.to_unix_duration().as_secs().cast_signed(),
            not_after: validity.not_after.to_unix_duration().as_secs().cast_signed(),
            not_after_text: validity.not_after.to_string(),
        })
    }
}

/// Reports the end of a certificate's validity: always as a metric, and daily in the log when it is near.
pub struct ExpiryReport {
    /// The label of the metric: `cluster` or `http`.
    port: &'static str,
    /// For the log: how to replace the certificate.
    fix: String,
    warning: Limited,
}

impl ExpiryReport {
    /// Creates a report. `port` is the label of the metric, and `fix` tells the operator how to replace the
    /// certificate.
    pub fn new(port: &'static str, fix: String) -> Self {
        Self { port, fix, warning: Limited::every(WARN_INTERVAL) }
    }

    /// `not_after` is in seconds since 1970.
    pub fn check(&mut self, not_after: i64) {
        metrics::gauge!(names::TLS_CERTIFICATE_NOT_AFTER, "port" => self.port).set(not_after as f64);
        let left = not_after - now().as_secs().cast_signed();
        if left < END_IS_NEAR.as_secs().cast_signed() && self.warning.admit().is_some() {
            let what = if left < 0 { "has expired" } else { "ends soon" };
            tracing::warn!(days_left = left / 86_400, "the certificate of the {} port {what}; {}", self.port, self.fix);
        }
    }
}

/// Time since 1970.
pub fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}
