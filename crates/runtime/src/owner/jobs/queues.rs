//! The job queues of one node. They limit concurrency and rate.

use super::throttle::{Start, Throttles};
use crate::{
    owner::other_shards::OtherShards,
    replica::{Registry, TaskQueue},
};
use parking_lot::Mutex;
use std::{collections::HashMap, sync::Arc, time::Duration};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::Instant,
};

/// The queues of one node. Cheap to clone.
#[derive(Clone)]
pub struct Queues(Arc<Inner>);

struct Inner {
    registry: Arc<Registry>,
    concurrency: usize,
    open: Mutex<HashMap<String, Arc<Queue>>>,
}

impl Queues {
    /// `concurrency` is the default for queues without a limit of their own.
    pub fn new(registry: Arc<Registry>, concurrency: usize) -> Self {
        Self(Arc::new(Inner { registry, concurrency, open: Mutex::default() }))
    }

    pub fn of(&self, handler: &str) -> Arc<Queue> {
        let mut open = self.0.open.lock();
        if let Some(queue) = open.get(handler) {
            return queue.clone();
        }
        let options = self.options(handler);
        let concurrency = options.concurrency.unwrap_or(self.0.concurrency);
        let running = Arc::new(Semaphore::new(concurrency.min(Semaphore::MAX_PERMITS)));
        let throttles = Throttles::new(self.0.registry.task_kinds.get(handler).copied());
        let queue = Arc::new(Queue { options, throttles, running, pace: Mutex::default() });
        open.insert(handler.to_owned(), queue.clone());
        queue
    }

    pub fn options(&self, handler: &str) -> TaskQueue {
        self.0.registry.queue(handler).cloned().unwrap_or_default()
    }
}

/// One handler's queue on this node.
pub struct Queue {
    pub options: TaskQueue,
    pub throttles: Throttles,
    running: Arc<Semaphore>,
    pace: Mutex<Pace>,
}

impl Queue {
    /// Waits for a free place, then for the rate limits. The attempt holds the permit until it ends.
    pub async fn turn(
        &self,
        others: &dyn OtherShards,
        payload: &[u8],
        was_refused: bool,
    ) -> Option<(OwnedSemaphorePermit, Start)> {
        // In this order, because an attempt with a start time must not wait for running attempts.
        let permit = self.running.clone().acquire_owned().await.ok()?;
        let (permit, start) = match self.throttles.limiting(payload) {
            None => (permit, Start::Unlimited),
            Some(throttle) => {
                // Jobs of other kinds need the place meanwhile.
                drop(permit);
                let (permit, start) = Box::pin(throttle.pass(was_refused, self.running.clone().acquire_owned())).await;
                (permit.ok()?, start)
            }
        };
        let (owned, shards) = match self.options.cluster_rate_per_second {
            Some(_) => others.share(),
            None => (1, 1),
        };
        let interval = self.options.interval(owned, shards);
        if !interval.is_zero() {
            let at = self.pace.lock().next(Instant::now(), interval);
            tokio::time::sleep_until(at).await;
        }
        Some((permit, start))
    }
}

/// Spaces the starts of attempts evenly.
#[derive(Default)]
struct Pace {
    free_at: Option<Instant>,
}

impl Pace {
    /// The start time of the next attempt. The one after it starts `interval` later.
    fn next(&mut self, now: Instant, interval: Duration) -> Instant {
        let at = self.free_at.map_or(now, |free| free.max(now));
        self.free_at = Some(at + interval);
        at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pace_spaces_a_burst_and_does_not_catch_up_after_a_pause() {
        let (began, second) = (Instant::now(), Duration::from_secs(1));
        let mut pace = Pace::default();
        let burst: Vec<_> = (0..3).map(|_| pace.next(began, second) - began).collect();
        assert_eq!(burst, [Duration::ZERO, second, second * 2]);
        let later = began + second * 60;
        let after_pause: Vec<_> = (0..3).map(|_| pace.next(later, second) - later).collect();
        assert_eq!(after_pause, [Duration::ZERO, second, second * 2]);
    }
}
