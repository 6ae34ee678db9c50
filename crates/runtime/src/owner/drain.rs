//! Lets work in progress finish before a planned end of its session.
//!
//! PLANNED-END-DROPS-NO-REPLY: during a drain, no request begins, and none leaves an idle wait. Their callers ask again.
//!
//! A worker's lease that commits, and whose reply is dropped, costs its task an attempt. Storing each reply instead
//! would cost a write for every lease. A long poll that has changed nothing is not waited for.

use std::time::Duration;
use tokio::sync::watch;

/// The longest wait for the requests in progress. New ones wait meanwhile, so it is below the timeout of a write.
pub const DRAIN_MAX: Duration = Duration::from_millis(1_500);

/// The longest wait for running jobs, and then for the last work of services.
pub const FINISH_MAX: Duration = Duration::from_secs(3);

/// The longest wait for hosted actors. A busy one finishes after the shard has left, because it may need the others.
pub const ACTORS_WAIT_MAX: Duration = Duration::from_millis(500);

/// The work of apps in one session.
#[derive(Clone, Default)]
pub struct Drains {
    pub service_requests: InProgress,
    /// The services that have something to finish before a hand-over.
    pub last_work: InProgress,
    /// Hosted actors stop during a drain of this. They come last, because the other work may ask them.
    pub running_actors: InProgress,
}

/// One kind of work of a session, such as the requests to its services.
#[derive(Clone, Default)]
pub struct InProgress(watch::Sender<Counts>);

#[derive(Clone, Copy, Default)]
struct Counts {
    /// Number of requests that are in progress and not idle.
    busy: isize,
    drains: isize,
}

/// A change of the counts, which is undone when this is dropped.
pub struct Counted(InProgress, Counts);

impl InProgress {
    /// Counts a request; `None` during a drain.
    pub fn begin(&self) -> Option<Counted> {
        // Counted before the check: either the drain waits for the request, or the request sees the drain.
        let busy = self.count(Counts { busy: 1, drains: 0 });
        (!self.is_draining()).then_some(busy)
    }

    /// Does not count the calling request during `wait`, and during a drain after it.
    pub async fn idle<T>(&self, wait: impl Future<Output = T>) -> T {
        let idle = self.count(Counts { busy: -1, drains: 0 });
        let value = wait.await;
        let _busy = self.begin_after_drain().await;
        drop(idle);
        value
    }

    pub async fn begin_after_drain(&self) -> Counted {
        loop {
            if let Some(busy) = self.begin() {
                return busy;
            }
            self.until(|counts| counts.drains == 0).await;
        }
    }

    pub async fn until_draining(&self) {
        self.until(|counts| counts.drains > 0).await;
    }

    /// Begins a drain, which lasts until the result is dropped.
    pub fn drain(&self) -> Counted {
        self.count(Counts { busy: 0, drains: 1 })
    }

    /// Begins a drain, and waits for the work in progress, but no longer than `wait`.
    pub async fn drain_within(&self, wait: Duration) -> Counted {
        let drain = self.drain();
        _ = tokio::time::timeout(wait, self.until_drained()).await;
        drain
    }

    pub fn is_draining(&self) -> bool {
        self.0.borrow().drains > 0
    }

    /// Call this during a drain.
    pub async fn until_drained(&self) {
        self.until(|counts| counts.busy <= 0).await;
    }

    async fn until(&self, holds: fn(&Counts) -> bool) {
        // `self` keeps the sender alive.
        _ = self.0.subscribe().wait_for(holds).await;
    }

    fn count(&self, change: Counts) -> Counted {
        self.add(change);
        Counted(self.clone(), change)
    }

    fn add(&self, change: Counts) {
        self.0.send_if_modified(|counts| {
            counts.busy += change.busy;
            counts.drains += change.drains;
            change.drains != 0 || counts.drains > 0 && counts.busy <= 0
        });
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        let Counts { busy, drains } = self.1;
        self.0.add(Counts { busy: -busy, drains: -drains });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    #[test]
    fn drain_waits_for_busy_requests_and_keeps_idle_ones_waiting() {
        let requests = InProgress::default();
        let [busy, _waiting] = [requests.begin(), requests.begin()];
        let drain = requests.drain();
        assert!(requests.begin().is_none());
        let mut idle = Box::pin(requests.idle(async {}));
        let mut drained = Box::pin(requests.until_drained());
        assert!((&mut idle).now_or_never().is_none() && (&mut drained).now_or_never().is_none());
        drop(busy);
        assert!(drained.now_or_never().is_some());
        drop(drain);
        assert!(idle.now_or_never().is_some());
        let _drain = requests.drain();
        assert!(requests.until_drained().now_or_never().is_none(), "the idle request is busy again");
    }
}
