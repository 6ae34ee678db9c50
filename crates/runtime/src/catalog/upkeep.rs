//! The outcomes of backups, and the ends of the members' certificates.
//!
//! They are a part of the catalog. So every node knows them, also after a restart, and for a member that is down.

use super::Later;
use quorate_entity::NodeId;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc};

/// Minimum time between two changes of a failure's cause. Its text may differ in every attempt, and each change is an event.
const CAUSE_KEPT_MS: u64 = 5 * 60_000;

/// The end of each certificate of one node, in seconds since 1970.
pub type CertificateEnds = BTreeMap<CertificateKind, u64>;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Upkeep {
    /// The time of the latest complete backup.
    pub last_backup_ms: Option<u64>,
    pub backup_failure: Option<BackupFailure>,
    /// A member without certificates has no entry.
    pub certificates: BTreeMap<NodeId, CertificateEnds>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub store: Option<StoreMark>,
}

/// Identifies the store of scheduled backups by its contents. A store with this name that has none of these backups is
/// another one, or was emptied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreMark {
    /// The value of `backup.to`, without a final slash.
    pub name: String,
    /// The names of the cluster's latest backups there.
    pub backups: Vec<String>,
}

impl StoreMark {
    /// The setting that names the store. An operator who accepts it makes the cluster forget its mark.
    pub const SETTING: &str = "backup.to";
}

/// The purpose of a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum CertificateKind {
    /// The node's own certificate for its links.
    Links,
    /// The authority of the certificates for links.
    Authority,
    /// The certificate of the HTTP port.
    Https,
}

/// Scheduled backups fail.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupFailure {
    /// The time of the first failure in a row, in milliseconds since the epoch.
    pub since_ms: u64,
    /// The time of the failure that `node` and `error` describe.
    pub at_ms: u64,
    /// The name of the node that has tried.
    pub node: String,
    /// The cause.
    pub error: String,
}

/// A fact from one node.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Report {
    /// A backup with this time is complete.
    Backup { taken_at_ms: u64 },
    /// The outcome of the schedule's last turn. `None` if it has succeeded.
    Schedule(Option<BackupFailure>),
    /// All certificates that a member uses.
    Certificates(NodeId, CertificateEnds),
    /// The latest backups in the store. It needs `Feature::StoreMarks`.
    Store(StoreMark),
}

impl Upkeep {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub fn is_changed_by(&self, report: &Report) -> bool {
        let mut after = self.clone();
        after.apply(report);
        after != *self
    }

    pub(super) fn apply(&mut self, report: &Report) {
        match report {
            Report::Backup { taken_at_ms } => self.last_backup_ms = self.last_backup_ms.max(Some(*taken_at_ms)),
            Report::Schedule(None) => self.backup_failure = None,
            Report::Schedule(Some(failure)) => {
                let known = self.backup_failure.get_or_insert_with(|| failure.clone());
                let has_other_cause = known.node != failure.node || known.error != failure.error;
                if has_other_cause && failure.at_ms >= known.at_ms.saturating_add(CAUSE_KEPT_MS) {
                    *known = BackupFailure { since_ms: known.since_ms, ..failure.clone() };
                }
            }
            Report::Certificates(node, ends) if ends.is_empty() => {
                self.certificates.remove(node);
            }
            Report::Certificates(node, ends) => {
                self.certificates.insert(*node, ends.clone());
            }
            Report::Store(mark) => self.store = Some(mark.clone()),
        }
    }
}

impl Later {
    /// The backups from before a restore were those of an empty cluster.
    pub(super) fn forget_backups(&mut self) {
        let upkeep = Arc::make_mut(&mut self.upkeep);
        upkeep.last_backup_ms = None;
        upkeep.backup_failure = None;
        upkeep.store = None;
    }

    pub(super) fn forget_store(&mut self) {
        Arc::make_mut(&mut self.upkeep).store = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_entity::{codec::Tail, wire};

    fn failure(since_ms: u64, error: &str) -> BackupFailure {
        BackupFailure { since_ms, at_ms: since_ms, node: "n1".into(), error: error.into() }
    }

    #[test]
    fn failure_keeps_its_first_time_and_a_recent_cause_until_the_schedule_succeeds() {
        let mut upkeep = Upkeep::default();
        upkeep.apply(&Report::Schedule(Some(failure(1, "full"))));
        assert!(!upkeep.is_changed_by(&Report::Schedule(Some(failure(2 * CAUSE_KEPT_MS, "full")))));
        assert!(!upkeep.is_changed_by(&Report::Schedule(Some(failure(CAUSE_KEPT_MS, "denied")))));
        let later = failure(CAUSE_KEPT_MS + 1, "denied");
        upkeep.apply(&Report::Schedule(Some(later.clone())));
        upkeep.apply(&Report::Backup { taken_at_ms: 4 });
        assert_eq!(upkeep.backup_failure, Some(BackupFailure { since_ms: 1, ..later }));
        upkeep.apply(&Report::Schedule(None));
        assert_eq!(upkeep.backup_failure, None);
    }

    #[test]
    fn older_backup_does_not_replace_the_last_one() {
        let mut upkeep = Upkeep::default();
        upkeep.apply(&Report::Backup { taken_at_ms: 5 });
        assert!(!upkeep.is_changed_by(&Report::Backup { taken_at_ms: 4 }));
    }

    #[test]
    fn reports_are_stored_and_read_again() {
        let mut later = Tail(Later::default());
        let ends = CertificateEnds::from([(CertificateKind::Links, 7), (CertificateKind::Https, 8)]);
        let store = Report::Store(StoreMark { name: "/mnt/backups".into(), backups: vec!["first".into()] });
        for report in [Report::Certificates(NodeId(2), ends), Report::Schedule(Some(failure(1, "full"))), store] {
            Arc::make_mut(&mut later.upkeep).apply(&report);
        }
        later.unaccepted.insert("gateway.kind".into(), Some(9));
        let stored = wire::encode("catalog", &later).expect("it fits");
        assert_eq!(wire::decode::<Tail<Later>>("catalog", &stored).expect("it is read"), later);
    }
}
