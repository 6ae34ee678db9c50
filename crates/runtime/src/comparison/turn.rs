//! The limits that the routine scans of a node share: one of them runs at a time, and takes a small part of a core.

use crate::routing::Router;
use parking_lot::Mutex;
use std::{sync::Arc, time::Duration};
use tokio::{sync::MutexGuard, time::Instant};

/// The scan of a shard that changes works for one in this many parts of the time. Its pin keeps files that are replaced
/// meanwhile, so it must not take too long.
pub const BUSY_PARTS: u32 = 20;
/// The same for a shard that does not change.
pub const IDLE_PARTS: u32 = 100;
/// The same while the node's merges wait for a pin. The garbage of overwrites would otherwise pile up.
pub const HURRIED_PARTS: u32 = 2;
/// A node that has not scanned for a while does this much work without a rest. So small shards are compared at once.
const FREE_WORK: Duration = Duration::from_millis(300);

#[derive(Default)]
pub struct ScanTurn {
    running: tokio::sync::Mutex<()>,
    /// The work for which the scans had not rested at some time.
    owed: Mutex<Option<(Duration, Instant)>>,
}

impl ScanTurn {
    pub fn of(router: &Router) -> Arc<Self> {
        router.parts().get_or(Self::default)
    }

    /// Waits until no other scan runs.
    pub async fn take(&self) -> MutexGuard<'_, ()> {
        self.running.lock().await
    }

    pub fn is_taken(&self) -> bool {
        self.running.try_lock().is_err()
    }

    /// Notes the work since the last call. Returns the rest after which scans take one in `parts` parts of the time.
    pub fn rest_after(&self, work: Duration, parts: u32, now: Instant) -> Duration {
        let mut owed = self.owed.lock();
        let (before, at) = owed.unwrap_or((Duration::ZERO, now));
        let after = before.saturating_sub(now.duration_since(at) / parts) + work;
        *owed = Some((after, now));
        after.saturating_sub(FREE_WORK) * parts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scans_share_one_part_of_the_time_after_their_free_work() {
        for parts in [BUSY_PARTS, IDLE_PARTS] {
            let (turn, start, step) = (ScanTurn::default(), Instant::now(), Duration::from_millis(2));
            let mut now = start;
            for _ in 0..5000 {
                now += step;
                now += turn.rest_after(step, parts, now);
            }
            let expected = (step * 5000 - FREE_WORK) * parts;
            assert!((now - start).abs_diff(expected) <= step * parts, "{:?} for {expected:?}", now - start);
            assert_eq!(turn.rest_after(FREE_WORK, parts, now + FREE_WORK * parts), Duration::ZERO);
        }
    }
}
