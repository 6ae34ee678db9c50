//! Leases that an outage or a hold has interrupted. Their workers could neither extend nor complete them, so they begin
//! again with their full length, and the task loses no attempt.

use super::{Phase, State};

impl State {
    /// The new end of a lease from before `resumed_at_ms`, the time at which the shard took writes again.
    pub(crate) fn renewed_until_ms(&self, resumed_at_ms: u64) -> Option<u64> {
        let Phase::Running(lease) = &self.phase else { return None };
        let until_ms = resumed_at_ms.saturating_add(lease.until_ms.saturating_sub(self.updated_at_ms));
        let until_ms = until_ms.min(self.spec.as_ref()?.deadline_ms.unwrap_or(u64::MAX));
        (until_ms > lease.until_ms).then_some(until_ms)
    }
}
