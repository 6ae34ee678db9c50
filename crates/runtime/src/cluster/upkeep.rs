//! The state of the things that need an operator from time to time: backups, certificates, and restored settings.

use super::{Cluster, certificates::Certificates};
use crate::{
    backup::report_backup,
    caller::{CATALOG_WAIT, report},
    catalog::{BackupFailure, CertificateKind, Report, SettingDifference, SharedSettings, StoreMark, View},
    clock::ClusterClock,
    features::Feature,
    owner::OtherShards as _,
    request::Consistency,
    routing::InCluster,
};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use std::{collections::BTreeMap, sync::Arc, time::Duration};

const CERTIFICATE_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum length of the cause of a failed backup, in characters. Every node reads the whole catalog each second.
const ERROR_CHARS_MAX: usize = 500;

/// The backups, certificates and restored settings of a cluster.
#[derive(Debug, Clone)]
pub struct UpkeepStatus {
    /// The outcomes of the backups.
    pub backups: BackupStatus,
    /// `None` until a store has a backup of this cluster, and after an operator has accepted a new store.
    pub store: Option<StoreMark>,
    /// The certificates of all members.
    pub certificates: Vec<CertificateStatus>,
    /// The pinned settings that differ from those of the restored backup.
    pub unaccepted_settings: Vec<SettingDifference>,
}

/// The outcomes of a cluster's backups.
#[derive(Debug, Clone)]
pub struct BackupStatus {
    /// The interval of scheduled backups. `None` if this node has no schedule.
    pub every: Option<Duration>,
    /// The time of the latest complete backup, scheduled or not, in milliseconds since the epoch.
    pub last_ms: Option<u64>,
    /// `None` if the schedule works, or if there is none.
    pub failure: Option<BackupFailure>,
}

/// One certificate of one member.
#[derive(Debug, Clone)]
pub struct CertificateStatus {
    /// The name of the member.
    pub node: String,
    /// The purpose of the certificate.
    pub kind: CertificateKind,
    /// The end of its validity, in milliseconds since the epoch.
    pub end_ms: u64,
}

#[derive(Default)]
pub(super) struct BackupInterval(Mutex<Option<Duration>>);

/// Shows the upkeep of a cluster, and records the outcomes of its backups.
pub struct Upkeep<'a> {
    /// `None` until this node has joined.
    pub(super) member: Option<InCluster>,
    pub(super) name: &'a str,
    pub(super) clock: &'a ClusterClock,
    pub(super) settings: &'a SharedSettings,
    pub(super) certificates: Arc<Certificates>,
    pub(super) backup_interval: Arc<BackupInterval>,
}

impl Upkeep<'_> {
    /// The status in this node's copy of the catalog, which may be a few seconds old.
    pub fn status(&self) -> UpkeepStatus {
        self.status_in(&self.member.as_ref().map_or_else(View::empty, |member| member.view.get()))
    }

    /// Like [`Upkeep::status`], from the catalog's owner if that answers.
    pub fn latest_status(&self) -> BoxFuture<'_, UpkeepStatus> {
        Box::pin(async move {
            let Some(member) = &self.member else { return self.status() };
            match tokio::time::timeout(CATALOG_WAIT, member.read_catalog(Consistency::Linearizable)).await {
                Ok(Some(view)) => self.status_in(&view),
                _ => self.status(),
            }
        })
    }

    /// Notes that this node has a schedule of backups.
    pub fn set_backup_interval(&self, every: Duration) {
        *self.backup_interval.0.lock() = Some(every);
    }

    /// Records a complete backup, in the metric and in the catalog.
    pub async fn report_backup(&self, taken_at_ms: u64) {
        if let Some(member) = &self.member {
            report_backup(member, taken_at_ms).await;
        }
    }

    /// Records the outcome of a turn of the schedule: its error, or `None` after a success.
    pub async fn report_schedule(&self, error: Option<&str>) {
        let Some(member) = &self.member else { return };
        let at_ms = self.clock.now_ms();
        let failure = error.map(|error| BackupFailure {
            since_ms: at_ms,
            at_ms,
            node: self.name.to_owned(),
            error: error.replace(char::is_control, " ").chars().take(ERROR_CHARS_MAX).collect(),
        });
        report(member, Report::Schedule(failure)).await;
    }

    /// Records the latest backups in the store. It does nothing until all members can read the record.
    pub async fn report_store(&self, mark: StoreMark) {
        if let Some(member) = &self.member
            && member.router.supports(Feature::StoreMarks)
        {
            report(member, Report::Store(mark)).await;
        }
    }

    fn status_in(&self, view: &View) -> UpkeepStatus {
        let upkeep = &view.later.upkeep;
        let every = *self.backup_interval.0.lock();
        // The failure of a schedule that an operator has removed stays in the catalog.
        let failure = every.and(upkeep.backup_failure.clone());
        let backups = BackupStatus { every, last_ms: upkeep.last_backup_ms, failure };
        UpkeepStatus {
            backups,
            store: upkeep.store.clone(),
            certificates: self.certificates_in(view),
            unaccepted_settings: self.settings.differences_from(&view.later.unaccepted, view),
        }
    }

    fn certificates_in(&self, view: &View) -> Vec<CertificateStatus> {
        let mut by_name = BTreeMap::new();
        for member in &view.members {
            if let Some(ends) = view.later.upkeep.certificates.get(&member.node) {
                by_name.insert(member.name.as_str(), ends.clone());
            }
        }
        by_name.insert(self.name, self.certificates.ends());
        let mut all = Vec::new();
        for (node, ends) in by_name {
            for (kind, end) in ends {
                all.push(CertificateStatus { node: node.to_owned(), kind, end_ms: end.saturating_mul(1000) });
            }
        }
        all
    }
}

/// Tells the catalog the ends of this node's certificates, until the node stops.
pub(super) async fn report_certificates(cluster: Cluster) {
    let certificates = cluster.certificates();
    certificates.watch_links(cluster.config());
    loop {
        // The pause comes first, because the HTTP interface adds its certificate after the start.
        tokio::time::sleep(CERTIFICATE_CHECK_INTERVAL).await;
        certificates.read_again().await;
        if let Some(member) = cluster.node().roster.member.get().cloned() {
            report(&member, Report::Certificates(member.node, certificates.ends())).await;
        }
    }
}
