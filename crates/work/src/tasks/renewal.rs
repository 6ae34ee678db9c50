//! Leases that a hold or a restore has interrupted. Their workers could neither extend nor complete them, so they begin
//! again with their full length, and the task loses no attempt.

use super::{Phase, State};
use quorate_runtime::Cluster;

impl State {
    /// The new end of a lease from before `resumed_at_ms`, the time at which the shard took writes again.
    pub(crate) fn renewed_until_ms(&self, resumed_at_ms: u64) -> Option<u64> {
        let Phase::Running(lease) = &self.phase else { return None };
        let until_ms = resumed_at_ms.saturating_add(lease.until_ms.saturating_sub(self.updated_at_ms));
        let until_ms = until_ms.min(self.spec.as_ref()?.deadline_ms.unwrap_or(u64::MAX));
        (until_ms > lease.until_ms).then_some(until_ms)
    }

    /// The time for which a read shows the task. A lease does not run out while the cluster is held.
    pub(crate) fn shown_at_ms(&self, cluster: &Cluster) -> u64 {
        let now_ms = cluster.now_ms();
        match &self.phase {
            Phase::Running(lease) if lease.until_ms <= now_ms && cluster.local_hold().is_some() => self.updated_at_ms,
            _ => now_ms,
        }
    }
}
