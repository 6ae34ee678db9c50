//! The part of a node's status that shows what will break next: certificates that end soon, and missing backups.

use crate::api::time::rfc3339;
use quorate_runtime::__private::{BackupStatus, CertificateKind, CertificateStatus};
use quorate_telemetry::__private::program;
use serde::Serialize;
use std::time::Duration;
use utoipa::ToSchema;

const DAY_MS: u64 = 86_400_000;
/// The log and the alert `QuorateCertificateExpires` warn as early.
const SOON_MS: u64 = 30 * DAY_MS;
/// The time that a scheduled backup may take. The alert `QuorateBackupMissing` allows as much.
const BACKUP_DELAY_MAX: Duration = Duration::from_secs(2 * 3600);

/// A certificate that a member uses.
#[derive(Serialize, ToSchema)]
pub struct MemberCertificate {
    #[schema(example = "berlin-4")]
    node: String,
    #[schema(inline)]
    kind: Kind,
    #[schema(format = DateTime)]
    not_after: String,
    /// `ends_soon` in its last 30 days.
    #[schema(inline)]
    state: Validity,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum Kind {
    Links,
    Authority,
    Https,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum Validity {
    Valid,
    EndsSoon,
    Expired,
}

/// The outcomes of the cluster's backups.
#[derive(Serialize, ToSchema)]
pub struct BackupOutcomes {
    /// True if this node has `backup.to`.
    scheduled: bool,
    /// The time of the latest backup that has reached the store, or that a client has read to its end.
    #[schema(format = DateTime)]
    last_good_at: Option<String>,
    /// True if backups are scheduled, and that one is more than two hours older than `backup.every`.
    overdue: bool,
    /// No value unless scheduled backups fail.
    #[schema(inline)]
    failure: Option<Failure>,
}

#[derive(Serialize, ToSchema)]
struct Failure {
    /// The time of the first failure in a row.
    #[schema(format = DateTime)]
    since: String,
    /// The node that has tried.
    #[schema(example = "berlin-4")]
    node: String,
    /// A new cause appears here within about five minutes.
    error: String,
}

impl MemberCertificate {
    pub fn of(certificate: &CertificateStatus, now_ms: u64) -> Self {
        let kind = match certificate.kind {
            CertificateKind::Links => Kind::Links,
            CertificateKind::Authority => Kind::Authority,
            CertificateKind::Https => Kind::Https,
        };
        let state = match certificate.end_ms.checked_sub(now_ms) {
            None => Validity::Expired,
            Some(..SOON_MS) => Validity::EndsSoon,
            Some(_) => Validity::Valid,
        };
        Self { node: certificate.node.clone(), kind, not_after: rfc3339(certificate.end_ms), state }
    }
}

impl BackupOutcomes {
    pub fn of(backups: BackupStatus, now_ms: u64) -> Self {
        let age = backups.last_ms.map(|last_ms| Duration::from_millis(now_ms.saturating_sub(last_ms)));
        let age_max = backups.every.map(|every| every.saturating_add(BACKUP_DELAY_MAX));
        Self {
            scheduled: backups.every.is_some(),
            last_good_at: backups.last_ms.map(rfc3339),
            overdue: age.zip(age_max).is_some_and(|(age, age_max)| age > age_max),
            failure: backups.failure.map(|failure| Failure {
                since: rfc3339(failure.since_ms),
                node: failure.node,
                error: failure.error,
            }),
        }
    }

    pub fn warning(&self) -> Option<String> {
        if let Some(Failure { since, node, error }) = &self.failure {
            return Some(format!("scheduled backups have failed since {since}; {node} says: {error}"));
        }
        let last = self.last_good_at.as_ref().filter(|_| self.overdue)?;
        Some(format!(
            "a scheduled backup is overdue: the last good one is from {last}; see \
             docs/operate/monitoring.md#quoratebackupmissing"
        ))
    }
}

/// One warning for each kind of certificate that has expired, and one for each kind that ends soon.
pub fn certificate_warnings(certificates: &[MemberCertificate]) -> Vec<String> {
    let mut warnings = Vec::new();
    for (state, verb) in [(Validity::Expired, "EXPIRED"), (Validity::EndsSoon, "ends")] {
        for kind in [Kind::Authority, Kind::Links, Kind::Https] {
            let found: Vec<_> = certificates.iter().filter(|one| one.kind == kind && one.state == state).collect();
            let Some(first) = found.iter().map(|one| &one.not_after).min() else { continue };
            let nodes = found.iter().map(|one| one.node.as_str()).collect::<Vec<_>>().join(", ");
            warnings.push(format!("{} on {nodes} {verb} at {first}; {}", kind.name(), kind.fix()));
        }
    }
    warnings
}

impl Kind {
    fn name(self) -> &'static str {
        match self {
            Self::Links => "the certificate for links",
            Self::Authority => "the certificate of the authority",
            Self::Https => "the certificate for HTTPS",
        }
    }

    fn fix(self) -> String {
        match self {
            Self::Authority => "replace it: docs/operate/security.md#changing-the-certificate-authority".into(),
            Self::Links | Self::Https => program::named(
                "renew it with `quorate init DIR --renew`, or see docs/operate/security.md#renewing-a-certificate",
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: u64 = DAY_MS / 24;
    const NOW_MS: u64 = 100 * DAY_MS;

    fn certificate(node: &str, kind: CertificateKind, end_ms: u64) -> MemberCertificate {
        MemberCertificate::of(&CertificateStatus { node: node.into(), kind, end_ms }, NOW_MS)
    }

    #[test]
    fn warnings_begin_30_days_ahead_and_name_the_nodes_of_each_kind() {
        let warnings = certificate_warnings(&[
            certificate("n1", CertificateKind::Https, NOW_MS + SOON_MS - 1),
            certificate("n2", CertificateKind::Https, NOW_MS + DAY_MS),
            certificate("n3", CertificateKind::Https, NOW_MS + SOON_MS),
            certificate("n1", CertificateKind::Authority, NOW_MS),
            certificate("n3", CertificateKind::Links, NOW_MS - DAY_MS),
        ]);
        let expected = [
            "the certificate for links on n3 EXPIRED at 1970-04-10T00:00:00.000Z; renew it with",
            "the certificate of the authority on n1 ends at 1970-04-11T00:00:00.000Z; replace it",
            "the certificate for HTTPS on n1, n2 ends at 1970-04-12T00:00:00.000Z; renew it with",
        ];
        assert_eq!(warnings.len(), expected.len(), "{warnings:?}");
        for (warning, start) in warnings.iter().zip(expected) {
            assert!(warning.starts_with(start), "{warning}");
        }
    }

    #[test]
    fn only_a_scheduled_backup_can_be_overdue() {
        let daily = Some(Duration::from_millis(DAY_MS));
        for (every, age_hours, is_overdue) in [(daily, 26, false), (daily, 27, true), (None, 999, false)] {
            let status = BackupStatus { every, last_ms: Some(NOW_MS - age_hours * HOUR_MS), failure: None };
            let outcomes = BackupOutcomes::of(status, NOW_MS);
            assert_eq!((outcomes.overdue, outcomes.warning().is_some()), (is_overdue, is_overdue), "{age_hours}");
        }
    }
}
