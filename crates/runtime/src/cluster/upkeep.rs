//! The state of the things that need an operator from time to time: backups, certificates, and restored settings.

use super::Cluster;
use crate::catalog::{BackupFailure, CertificateKind, Command, Report, SettingDifference, View};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use quorate_telemetry::names;
use std::{collections::BTreeMap, time::Duration};

/// Maximum wait for the catalog. Neither a backup nor a status may depend on its quorum.
const CATALOG_WAIT: Duration = Duration::from_secs(2);
/// Maximum length of the cause of a failed backup, in characters. Every node reads the whole catalog each second.
const ERROR_CHARS_MAX: usize = 500;

/// The backups, certificates and restored settings of a cluster.
#[derive(Debug, Clone)]
pub struct UpkeepStatus {
    /// The outcomes of the backups.
    pub backups: BackupStatus,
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
struct BackupInterval(Mutex<Option<Duration>>);

impl Cluster {
    /// The status in this node's copy of the catalog, which may be a few seconds old.
    #[doc(hidden)]
    pub fn upkeep(&self) -> UpkeepStatus {
        self.upkeep_in(&self.node().view())
    }

    /// Like [`Cluster::upkeep`], from the catalog's owner if that answers.
    #[doc(hidden)]
    pub fn latest_upkeep(&self) -> BoxFuture<'_, UpkeepStatus> {
        Box::pin(async move {
            match tokio::time::timeout(CATALOG_WAIT, self.node().read_catalog()).await {
                Ok(Some(view)) => self.upkeep_in(&view),
                _ => self.upkeep(),
            }
        })
    }

    /// Notes that this node has a schedule of backups.
    #[doc(hidden)]
    pub fn set_backup_interval(&self, every: Duration) {
        *self.local::<BackupInterval>().0.lock() = Some(every);
    }

    /// Records a complete backup, in the metric and in the catalog.
    #[doc(hidden)]
    pub async fn report_backup(&self, taken_at_ms: u64) {
        metrics::gauge!(names::BACKUP_LAST_SUCCESS).set(taken_at_ms as f64 / 1000.0);
        self.report(Report::Backup { taken_at_ms }).await;
    }

    /// Records the outcome of a turn of the schedule: its error, or `None` after a success.
    #[doc(hidden)]
    pub async fn report_schedule(&self, error: Option<&str>) {
        let at_ms = self.now_ms();
        let failure = error.map(|error| BackupFailure {
            since_ms: at_ms,
            at_ms,
            node: self.name().to_owned(),
            error: error.replace(char::is_control, " ").chars().take(ERROR_CHARS_MAX).collect(),
        });
        self.report(Report::Schedule(failure)).await;
    }

    /// A report may be lost. The schedule and the check of the certificates repeat theirs.
    pub(super) fn report(&self, report: Report) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let node = self.node();
            if node.view().later.upkeep.is_changed_by(&report) {
                _ = tokio::time::timeout(CATALOG_WAIT, node.ask_catalog(&Command::Report(report))).await;
            }
        })
    }

    fn upkeep_in(&self, view: &View) -> UpkeepStatus {
        let upkeep = &view.later.upkeep;
        let every = *self.local::<BackupInterval>().0.lock();
        // The failure of a schedule that an operator has removed stays in the catalog.
        let failure = every.and(upkeep.backup_failure.clone());
        let backups = BackupStatus { every, last_ms: upkeep.last_backup_ms, failure };
        UpkeepStatus {
            backups,
            certificates: self.certificates_in(view),
            unaccepted_settings: self.shared_settings().differences_from(&view.later.unaccepted, view),
        }
    }

    fn certificates_in(&self, view: &View) -> Vec<CertificateStatus> {
        let mut by_name = BTreeMap::new();
        for member in &view.members {
            if let Some(ends) = view.later.upkeep.certificates.get(&member.node) {
                by_name.insert(member.name.as_str(), ends.clone());
            }
        }
        by_name.insert(self.name(), self.own_certificates());
        let mut all = Vec::new();
        for (node, ends) in by_name {
            for (kind, end) in ends {
                all.push(CertificateStatus { node: node.to_owned(), kind, end_ms: end.saturating_mul(1000) });
            }
        }
        all
    }
}
