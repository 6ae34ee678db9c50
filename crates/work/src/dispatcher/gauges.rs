//! The metrics of the shard's queues.
//!
//! A *round* measures all queues, a bounded number in each second. The most important ones get their own series. One
//! more series has the sum of all others, so sums and maxima over the series are true.

use super::{activity, tracker::Tracker};
use crate::tasks::{Status, Task};
use metrics::{Gauge, gauge};
use quorate_runtime::cluster::Unavailable;
use std::{cmp::Reverse, collections::HashMap, sync::Arc, time::Duration};

const MEASURE_EVERY: Duration = Duration::from_secs(1);
/// Maximum number of queues with their own series per shard.
const QUEUES_MAX: usize = 256;
/// Maximum number of queues that are measured at once.
const STEP: usize = 256;
const STATUSES: [Status; 4] = [Status::Scheduled, Status::Queued, Status::Running, Status::Failed];

/// The values of one queue, or of several together.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Measured {
    tasks: [u64; STATUSES.len()],
    waited_ms: u64,
}

/// The queues that a round has measured so far.
#[derive(Default)]
struct Round {
    shown: Vec<(String, Measured)>,
    /// `None` while all queues are shown.
    others: Option<Measured>,
}

/// A gauge that is 0 once this is dropped: nothing is left to count, or the next owner reports it.
pub(super) struct Reported(pub Gauge);

struct QueueGauges {
    tasks: [Reported; STATUSES.len()],
    oldest: Reported,
}

/// Runs until the session ends.
pub(super) async fn measure(tracker: Arc<Tracker<Task>>) {
    let mut gauges = HashMap::new();
    loop {
        if let Err(error) = set_gauges(&tracker, &mut gauges).await {
            tracing::error!(%error, "the dispatcher cannot measure its queues");
        }
        tokio::time::sleep(MEASURE_EVERY).await;
    }
}

async fn set_gauges(tracker: &Tracker<Task>, gauges: &mut HashMap<String, QueueGauges>) -> Result<(), Unavailable> {
    let Round { mut shown, others } = measure_round(tracker, gauges).await?;
    // No queue can have this name. The shards of a node need a series each.
    shown.extend(others.map(|others| (format!("(others of shard {})", tracker.shard.id().0), others)));
    let mut before = std::mem::take(gauges);
    for (queue, measured) in shown {
        let of_queue = before.remove(&queue).unwrap_or_else(|| QueueGauges::of(&queue));
        of_queue.set(measured);
        gauges.insert(queue, of_queue);
    }
    Ok(())
}

async fn measure_round(tracker: &Tracker<Task>, gauges: &HashMap<String, QueueGauges>) -> Result<Round, Unavailable> {
    let mut round = Round::default();
    let mut after: Option<String> = None;
    loop {
        let mut queues = activity::queues_with_tasks(&tracker.shard, after.as_deref(), STEP)?;
        for queue in &queues {
            round.shown.push((queue.clone(), measure_queue(tracker, queue)?));
        }
        round.keep_most_important(|queue| gauges.contains_key(queue));
        if queues.len() < STEP {
            return Ok(round);
        }
        after = queues.pop_last();
        tokio::time::sleep(MEASURE_EVERY).await;
    }
}

fn measure_queue(tracker: &Tracker<Task>, queue: &str) -> Result<Measured, Unavailable> {
    let backlog = activity::backlog(tracker, queue)?;
    let waited_ms = backlog.oldest_queued_ms.map_or(0, |since_ms| tracker.shard.now_ms().saturating_sub(since_ms));
    Ok(Measured { tasks: STATUSES.map(|status| backlog.count(status)), waited_ms })
}

impl Round {
    /// Keeps the queues with the longest waits in whole minutes, and adds the rest to `others`. Among equals, a queue
    /// keeps its series, because each new series stays in the node's metrics. Then the number of tasks decides.
    fn keep_most_important(&mut self, has_series: impl Fn(&str) -> bool) {
        if self.shown.len() <= QUEUES_MAX {
            return;
        }
        self.shown.sort_by_cached_key(|(queue, measured)| {
            Reverse((measured.waited_ms / 60_000, has_series(queue), measured.tasks.iter().sum::<u64>()))
        });
        let others = self.others.get_or_insert_default();
        for (_, measured) in self.shown.drain(QUEUES_MAX..) {
            others.tasks.iter_mut().zip(measured.tasks).for_each(|(sum, count)| *sum += count);
            others.waited_ms = others.waited_ms.max(measured.waited_ms);
        }
    }
}

impl QueueGauges {
    fn of(queue: &str) -> Self {
        let tasks =
            |status: Status| gauge!("quorate_queue_tasks", "queue" => queue.to_owned(), "status" => status.name());
        let tasks = STATUSES.map(tasks).map(Reported);
        Self { tasks, oldest: Reported(gauge!("quorate_queue_oldest_seconds", "queue" => queue.to_owned())) }
    }

    fn set(&self, measured: Measured) {
        self.tasks.iter().zip(measured.tasks).for_each(|(gauge, count)| gauge.0.set(count as f64));
        self.oldest.0.set(measured.waited_ms as f64 / 1000.0);
    }
}

impl Drop for Reported {
    fn drop(&mut self) {
        self.0.set(0.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn queued(tasks: u64, waited_ms: u64) -> Measured {
        Measured { tasks: [0, tasks, 0, 0], waited_ms }
    }

    #[test]
    fn queues_beyond_the_limit_are_summed_and_important_ones_are_shown() {
        let mut round = Round::default();
        round.shown.extend((0..QUEUES_MAX).map(|number| (format!("q{number}"), queued(2, 1000))));
        round.keep_most_important(|_| false);
        assert_eq!(round.others, None);

        let important = [("stuck", queued(1, 60_000)), ("known", queued(1, 0)), ("long", queued(50, 0))];
        for (queue, measured) in important.into_iter().chain([("small", queued(1, 5000))]) {
            round.shown.push((queue.to_owned(), measured));
            round.keep_most_important(|queue| queue == "known");
        }
        let first: Vec<&str> = round.shown[..3].iter().map(|(queue, _)| queue.as_str()).collect();
        assert_eq!(first, ["stuck", "known", "long"]);
        assert_eq!(round.shown.len(), QUEUES_MAX);
        assert_eq!(round.others, Some(queued(3 * 2 + 1, 5000)));
    }
}
