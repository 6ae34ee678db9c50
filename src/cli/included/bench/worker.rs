//! A client that sends its next request after an answer.

use super::{schedule::Schedule, sender::Sender, stats::Stats};
use std::{sync::Arc, time::Duration};
use tokio::time::Instant;

/// Pause after an error, so that a node that is down or overloaded does not get a flood of requests.
pub(super) const ERROR_PAUSE: Duration = Duration::from_millis(20);
/// Overdue requests are still sent for this long after the measurement.
const CATCH_UP_MAX: Duration = Duration::from_secs(2);

/// The time of the measurement.
#[derive(Debug, Clone, Copy)]
pub(super) struct Window {
    /// The start of the load. The warm-up lasts until `begin`.
    pub start: Instant,
    pub begin: Instant,
    pub end: Instant,
}

pub(super) struct Worker {
    pub sender: Sender,
    pub window: Window,
    /// `None` in a closed loop.
    pub schedule: Option<Arc<Schedule>>,
}

impl Worker {
    /// Runs until the end of the window. A request that began within the window counts even if it ends later;
    /// otherwise slow requests would be missing from the result.
    pub async fn run(mut self) -> Stats {
        let mut stats = Stats::new();
        while let Some(began) = self.next_due() {
            if began > Instant::now() {
                tokio::time::sleep_until(began).await;
            }
            let sample = self.sender.send(began).await;
            let failed = sample.outcome.is_err();
            if began >= self.window.begin {
                stats.record(sample.outcome, sample.ended - began, sample.ended <= self.window.end);
            }
            if failed {
                tokio::time::sleep(ERROR_PAUSE).await;
            }
        }
        stats
    }

    /// Returns the time from which the next request's latency counts, or `None` at the end of the run.
    fn next_due(&self) -> Option<Instant> {
        let now = Instant::now();
        if now >= self.window.end + CATCH_UP_MAX {
            return None;
        }
        let due = self.schedule.as_deref().map_or(now, Schedule::next_due);
        (due < self.window.end).then_some(due)
    }
}
