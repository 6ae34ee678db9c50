//! The due times of requests with `--rate`.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};
use tokio::time::Instant;

/// Evenly spaced due times. All workers share them, so a request waits only if every connection is busy.
pub(super) struct Schedule {
    start: Instant,
    per_second: u32,
    taken: AtomicU64,
}

impl Schedule {
    /// `per_second` must not be 0.
    pub fn new(start: Instant, per_second: u32) -> Self {
        Self { start, per_second, taken: AtomicU64::new(0) }
    }

    /// Returns the due time of the next request. It is in the past if the cluster is behind.
    pub fn next_due(&self) -> Instant {
        self.start + Duration::from_secs(self.taken.fetch_add(1, Ordering::Relaxed)) / self.per_second
    }

    /// Counts the requests that are due from `begin` until before `end`, and that no worker has taken.
    pub fn remaining(&self, begin: Instant, end: Instant) -> u64 {
        let first = self.taken.load(Ordering::Relaxed).max(self.due_before(begin));
        self.due_before(end).saturating_sub(first)
    }

    fn due_before(&self, time: Instant) -> u64 {
        let count = ((time - self.start).as_nanos() * u128::from(self.per_second)).div_ceil(1_000_000_000);
        u64::try_from(count).unwrap_or(u64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn due_times_are_even_and_do_not_drift() {
        let start = Instant::now();
        let schedule = Schedule::new(start, 3);
        let offsets: Vec<u128> = (0..5).map(|_| (schedule.next_due() - start).as_millis()).collect();
        assert_eq!(offsets, [0, 333, 666, 1000, 1333]);
    }

    #[test]
    fn remaining_requests_exclude_the_warmup_and_the_taken_ones() {
        let start = Instant::now();
        let schedule = Schedule::new(start, 2);
        for expected in [2, 2, 2, 1, 0, 0] {
            assert_eq!(schedule.remaining(start + Duration::from_secs(1), start + Duration::from_secs(2)), expected);
            schedule.next_due();
        }
    }
}
