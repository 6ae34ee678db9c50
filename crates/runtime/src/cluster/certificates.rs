//! Finds the ends of the certificates that this node uses.

use crate::{
    catalog::{CertificateEnds, CertificateKind},
    config::Config,
};
use parking_lot::Mutex;
use quorate_net::{
    files::pem::{Leaf, PemFile},
    transport::tls::Tls,
};
use std::{collections::BTreeMap, path::PathBuf, sync::Arc};

/// The files of this node's certificates.
#[derive(Default)]
pub struct Certificates(Mutex<BTreeMap<(CertificateKind, PathBuf), Arc<Certificate>>>);

struct Certificate {
    kind: CertificateKind,
    file: PemFile,
    is_usable: Box<dyn Fn() -> bool + Send + Sync>,
    /// The end of the certificate in use, in seconds since 1970.
    end: Mutex<Option<u64>>,
}

impl Certificates {
    /// Lets operators see the end of a certificate. A node keeps its old certificate while it cannot use the new files,
    /// so a changed file counts only if `is_usable` returns `true`.
    pub fn watch(&self, kind: CertificateKind, file: PemFile, is_usable: Box<dyn Fn() -> bool + Send + Sync>) {
        let key = (kind, file.path.clone());
        let certificate = Certificate { kind, file, is_usable, end: Mutex::default() };
        certificate.read_again();
        self.0.lock().entry(key).or_insert_with(|| Arc::new(certificate));
    }

    /// The ends of this node's certificates. Of several certificates of one kind, the first to end counts.
    pub(super) fn ends(&self) -> CertificateEnds {
        let mut ends = CertificateEnds::new();
        for certificate in self.all() {
            if let Some(end) = *certificate.end.lock() {
                ends.entry(certificate.kind).and_modify(|first| *first = end.min(*first)).or_insert(end);
            }
        }
        ends
    }

    pub(super) async fn read_again(&self) {
        let watched = self.all();
        if watched.is_empty() {
            return;
        }
        // A disk that hangs must block only this Tokio task.
        let read = tokio::task::spawn_blocking(move || watched.iter().for_each(|one| one.read_again()));
        if let Err(error) = read.await {
            tracing::error!("the certificates cannot be checked: {error}");
        }
    }

    pub(super) fn watch_links(&self, config: &Config) {
        let options = &config.transport.tls;
        for (kind, key, path) in [
            (CertificateKind::Links, "transport.tls.certificate_file", &options.certificate_file),
            (CertificateKind::Authority, "transport.tls.ca_file", &options.ca_file),
        ] {
            let Some(path) = path.clone() else { continue };
            let options = options.clone();
            let name = config.node.name.clone();
            self.watch(kind, PemFile { key, path }, Box::new(move || Tls::open(&options, &name).is_ok()));
        }
    }

    fn all(&self) -> Vec<Arc<Certificate>> {
        self.0.lock().values().cloned().collect()
    }
}

impl Certificate {
    fn read_again(&self) {
        let Some(end) = self.end_in_file() else { return };
        let is_changed = *self.end.lock() != Some(end);
        if is_changed && (self.is_usable)() {
            *self.end.lock() = Some(end);
        }
    }

    /// The file of the authority has two certificates during a change of the authority, and the later one stays.
    fn end_in_file(&self) -> Option<u64> {
        let all = self.file.certificates().ok()?;
        let mut ends = all.iter().map(|der| u64::try_from(Leaf::parse(der).ok()?.not_after).ok());
        if self.kind == CertificateKind::Authority { ends.max()? } else { ends.next()? }
    }
}
