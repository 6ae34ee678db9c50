//! [`Gathering`]: a waiting worker gets the tasks of a busy client together.
//!
//! Each log entry has a fixed cost. If each task were leased and completed alone, a client that enqueues one after
//! the other would compete with two more entries for each. So a worker's request waits a little, but only while more tasks
//! keep coming. The first task after a pause is leased at once, and so is a backlog.
//!
//! A fixed pause would slow down a client that waits for each result.

use parking_lot::Mutex;
use std::{sync::Arc, time::Duration};
use tokio::time::Instant;

/// The longest time between two enqueue requests for which more are expected.
const GAP_MAX: Duration = Duration::from_millis(2);
/// Maximum time from one lease to the next while tasks are gathered.
const GATHER_MAX: Duration = Duration::from_millis(20);

/// The recent enqueue requests and leases of one queue.
#[derive(Clone, Default)]
pub struct Gathering(Arc<Mutex<Recent>>);

/// Counts an enqueue request in progress until it is dropped.
pub struct Enqueuing(Gathering);

#[derive(Default)]
struct Recent {
    /// Number of enqueue requests in progress.
    enqueuing: usize,
    /// The time at which the last of them ended.
    enqueued_at: Option<Instant>,
    /// True if the latest of them followed another within [`GAP_MAX`].
    is_busy: bool,
    /// Number of tasks since the last lease.
    added: usize,
    /// The time of the last lease, if it left no task.
    emptied_at: Option<Instant>,
}

impl Gathering {
    pub fn enqueue(&self, count: usize) -> Enqueuing {
        self.0.lock().begin_enqueue(count, Instant::now());
        Enqueuing(self.clone())
    }

    /// Notes a lease. `is_all` is true if it took all tasks that were ready.
    pub fn leased(&self, is_all: bool) {
        self.0.lock().leased(is_all, Instant::now());
    }

    /// Waits until a worker should look for up to `max` tasks.
    pub async fn wait(&self, max: usize, deadline: Instant) {
        loop {
            let now = Instant::now();
            let Some(until) = self.0.lock().wait_until(max, now).filter(|_| now < deadline) else { return };
            tokio::time::sleep_until(until.min(deadline)).await;
        }
    }
}

impl Drop for Enqueuing {
    fn drop(&mut self) {
        self.0.0.lock().end_enqueue(Instant::now());
    }
}

impl Recent {
    fn begin_enqueue(&mut self, count: usize, now: Instant) {
        self.is_busy = self.more_expected_until(now).is_some_and(|until| now < until);
        self.enqueuing += 1;
        self.added += count;
    }

    fn end_enqueue(&mut self, now: Instant) {
        self.enqueuing -= 1;
        self.enqueued_at = Some(now);
    }

    fn leased(&mut self, is_all: bool, now: Instant) {
        (self.added, self.emptied_at) = (0, is_all.then_some(now));
    }

    /// The time at which a waiting worker must ask again; `None` if it should lease at once.
    fn wait_until(&self, max: usize, now: Instant) -> Option<Instant> {
        let until = self.more_expected_until(now)?.min(self.emptied_at? + GATHER_MAX);
        (self.is_busy && self.added < max && now < until).then_some(until)
    }

    fn more_expected_until(&self, now: Instant) -> Option<Instant> {
        let last = if self.enqueuing > 0 { now } else { self.enqueued_at? };
        Some(last + GAP_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The time for which a worker waits after a lease, while a client sends `count` more tasks at this interval.
    fn waited_ms(interval_ms: u64, count: u64, max: usize, is_all: bool) -> u64 {
        let (mut recent, began, leased_ms) = (Recent::default(), Instant::now(), interval_ms);
        for ms in 0..1000_u64 {
            let now = began + Duration::from_millis(ms);
            if ms.is_multiple_of(interval_ms) && ms / interval_ms < count + 2 {
                recent.begin_enqueue(1, now);
                recent.end_enqueue(now);
            }
            if ms == leased_ms {
                recent.leased(is_all, now);
            }
            if ms >= leased_ms && recent.wait_until(max, now).is_none() {
                return ms - leased_ms;
            }
        }
        panic!("the worker never leases")
    }

    #[test]
    fn worker_waits_only_while_tasks_keep_coming_and_it_has_room() {
        assert_eq!(waited_ms(1, 100, 100, true), 20);
        assert_eq!(waited_ms(1, 5, 100, true), 7, "the client stops");
        assert_eq!(waited_ms(1, 100, 4, true), 4, "the worker has no more room");
        assert_eq!(waited_ms(1, 100, 100, false), 0, "there is a backlog");
        assert_eq!(waited_ms(3, 100, 100, true), 0, "the client waits for each result");
    }
}
