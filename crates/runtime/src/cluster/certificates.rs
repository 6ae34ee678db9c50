//! Finds the ends of the certificates that this node uses, and reports them to the catalog.

use super::Cluster;
use crate::catalog::{CertificateEnds, CertificateKind, Report};
use parking_lot::Mutex;
use quorate_net::{
    files::pem::{Leaf, PemFile},
    transport::tls::Tls,
};
use std::{collections::BTreeMap, path::PathBuf, sync::Arc, time::Duration};

const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The files of this node's certificates.
#[derive(Default)]
struct Watched(Mutex<BTreeMap<(CertificateKind, PathBuf), Arc<Certificate>>>);

struct Certificate {
    kind: CertificateKind,
    file: PemFile,
    is_usable: Box<dyn Fn() -> bool + Send + Sync>,
    /// The end of the certificate in use, in seconds since 1970.
    end: Mutex<Option<u64>>,
}

impl Cluster {
    /// Lets operators see the end of a certificate. A node keeps its old certificate while it cannot use the new files,
    /// so a changed file counts only if `is_usable` returns `true`.
    #[doc(hidden)]
    pub fn watch_certificate(
        &self,
        kind: CertificateKind,
        file: PemFile,
        is_usable: Box<dyn Fn() -> bool + Send + Sync>,
    ) {
        let key = (kind, file.path.clone());
        let certificate = Certificate { kind, file, is_usable, end: Mutex::default() };
        certificate.read_again();
        self.local::<Watched>().0.lock().entry(key).or_insert_with(|| Arc::new(certificate));
    }

    /// The ends of this node's certificates. Of several certificates of one kind, the first to end counts.
    pub(super) fn own_certificates(&self) -> CertificateEnds {
        let mut ends = CertificateEnds::new();
        for certificate in self.watched_certificates() {
            if let Some(end) = *certificate.end.lock() {
                ends.entry(certificate.kind).and_modify(|first| *first = end.min(*first)).or_insert(end);
            }
        }
        ends
    }

    /// Runs until the node stops.
    pub(super) async fn report_certificates(self) {
        self.watch_link_certificates();
        loop {
            // The pause comes first, because the HTTP interface adds its certificate after the start.
            tokio::time::sleep(CHECK_INTERVAL).await;
            let watched = self.watched_certificates();
            if !watched.is_empty() {
                // A disk that hangs must block only this task.
                let read = tokio::task::spawn_blocking(move || watched.iter().for_each(|one| one.read_again()));
                if let Err(error) = read.await {
                    tracing::error!("the certificates cannot be checked: {error}");
                }
            }
            if let Some(me) = self.node().member_id() {
                self.report(Report::Certificates(me, self.own_certificates())).await;
            }
        }
    }

    fn watch_link_certificates(&self) {
        let options = &self.config().transport.tls;
        for (kind, key, path) in [
            (CertificateKind::Links, "transport.tls.certificate_file", &options.certificate_file),
            (CertificateKind::Authority, "transport.tls.ca_file", &options.ca_file),
        ] {
            let Some(path) = path.clone() else { continue };
            let options = options.clone();
            let name = self.name().to_owned();
            self.watch_certificate(kind, PemFile { key, path }, Box::new(move || Tls::open(&options, &name).is_ok()));
        }
    }

    fn watched_certificates(&self) -> Vec<Arc<Certificate>> {
        self.local::<Watched>().0.lock().values().cloned().collect()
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
