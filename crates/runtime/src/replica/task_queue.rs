//! Job queues: the concurrency and the rate of one handler's attempts on this node.
//!
//! All jobs of one handler on one node share one queue, whichever shards they come from. A rate for the whole cluster
//! is divided among the nodes, by the number of shards that each owns. That needs no agreement between nodes, but one
//! node cannot use the part that another leaves unused.
//!
//! Permits from an entity would be exact, but cost a commit for each attempt. Permits from the memory of one owner
//! would let one unavailable shard stop all jobs. The limit on concurrency applies to each node, because a share of it
//! would be rounded down to zero, or exceed the limit. Attempts are evenly spaced, so the rate respects a provider's
//! limit over any window of time.

use quorate_entity::Retry;
use quorate_net::Invalid;
use std::time::Duration;

/// The lowest rate: one attempt a day.
const RATE_MIN: f64 = 1.0 / 86_400.0;

/// Options for the jobs of one handler. The defaults come from the configuration and from [`Retry::BUILT_IN`].
/// Register the same options on every node.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct TaskQueue {
    /// Maximum number of concurrent attempts on each node. `None`: `shard.tasks_in_flight`.
    pub concurrency: Option<usize>,
    /// Maximum number of attempts that start per second on each node. They are evenly spaced: a queue that was idle
    /// does not catch up.
    pub rate_per_second: Option<f64>,
    /// Maximum number of attempts that start per second in the whole cluster, divided among the nodes by the shards
    /// that each owns. When a shard changes its owner, one attempt more may start.
    pub cluster_rate_per_second: Option<f64>,
    /// Attempts and backoff for jobs without a retry policy of their own.
    pub retry: Retry,
    /// Time limit for jobs without a deadline of their own, counted from the request.
    pub deadline: Option<Duration>,
}

impl TaskQueue {
    /// All invalid options of the queue for the handler `name`.
    pub fn problems(&self, name: &str) -> Vec<Invalid> {
        let invalid = |key, what, fix| Invalid::new(&[key], format!("task queue `{name}` {what}"), fix);
        let mut found = Vec::new();
        if self.concurrency == Some(0) {
            found.push(invalid("concurrency", "would never run a task".to_owned(), "use 1 or more"));
        }
        let rates =
            [("rate_per_second", self.rate_per_second), ("cluster_rate_per_second", self.cluster_rate_per_second)];
        for (key, rate) in rates {
            if let Some(rate) = rate.filter(|rate| !rate.is_finite() || *rate < RATE_MIN) {
                found.push(invalid(key, format!("has a rate of {rate} per second"), "use at least one a day"));
            }
        }
        if self.deadline.is_some_and(|deadline| deadline.is_zero()) {
            found.push(invalid("deadline", "would give up every task".to_owned(), "use more than 0"));
        }
        found
    }

    /// The interval between the starts of two attempts on a node that owns `owned` of `shards` shards.
    pub fn interval(&self, owned: usize, shards: usize) -> Duration {
        let share = owned.max(1) as f64 / shards.max(1) as f64;
        let of_cluster = self.cluster_rate_per_second.map(|rate| rate * share.min(1.0));
        let rate = [self.rate_per_second, of_cluster].into_iter().flatten().reduce(f64::min);
        rate.map_or(Duration::ZERO, |rate| Duration::from_secs_f64(1.0 / rate))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_slower_of_two_rates_counts_and_the_clusters_is_divided() {
        let queue = |node, cluster| TaskQueue {
            rate_per_second: node,
            cluster_rate_per_second: cluster,
            ..TaskQueue::default()
        };
        assert_eq!(queue(None, None).interval(1, 16), Duration::ZERO);
        assert_eq!(queue(Some(4.0), None).interval(1, 16), Duration::from_millis(250));
        assert_eq!(queue(None, Some(4.0)).interval(4, 16), Duration::from_secs(1));
        assert_eq!(queue(Some(0.5), Some(4.0)).interval(4, 16), Duration::from_secs(2));
        assert_eq!(queue(Some(2.0), Some(0.5)).interval(16, 16), Duration::from_secs(2));
    }

    #[test]
    fn the_nodes_parts_add_up_to_the_clusters_rate() {
        let queue = TaskQueue { cluster_rate_per_second: Some(30.0), ..TaskQueue::default() };
        let parts = [6, 5, 5].map(|owned| 1.0 / queue.interval(owned, 16).as_secs_f64());
        assert!((parts.iter().sum::<f64>() - 30.0).abs() < 1e-6, "{parts:?}");
    }

    #[test]
    fn queues_that_would_never_run_anything_are_refused_by_name() {
        let refused = |queue: TaskQueue| queue.problems("mail").first().expect("refused").to_string();
        assert!(refused(TaskQueue { concurrency: Some(0), ..TaskQueue::default() }).contains("`mail`"));
        for rate in [0.0, -1.0, f64::NAN, f64::INFINITY, 1e-9] {
            let of_node = TaskQueue { rate_per_second: Some(rate), ..TaskQueue::default() };
            assert!(refused(of_node).contains("per second"), "{rate}");
            let of_cluster = TaskQueue { cluster_rate_per_second: Some(rate), ..TaskQueue::default() };
            assert!(refused(of_cluster).contains("per second"), "{rate}");
        }
        assert!(refused(TaskQueue { deadline: Some(Duration::ZERO), ..TaskQueue::default() }).contains("deadline"));
        assert_eq!(TaskQueue::default().problems("mail"), []);
    }
}
