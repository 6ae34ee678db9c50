//! The metrics of the shard's queues.

use super::Dispatcher;
use crate::tasks::Status;
use metrics::{Gauge, gauge};
use quorate_runtime::cluster::Unavailable;
use std::{collections::HashMap, sync::Arc, time::Duration};

const MEASURE_EVERY: Duration = Duration::from_secs(1);
/// Maximum number of queues with metrics per shard: the first by name.
const QUEUES_MAX: usize = 256;
const STATUSES: [Status; 4] = [Status::Scheduled, Status::Queued, Status::Running, Status::Failed];

/// The metrics of one queue. They are 0 once this is dropped: the queue is empty, or the next owner reports it.
struct QueueGauges {
    tasks: [Gauge; STATUSES.len()],
    oldest: Gauge,
}

impl QueueGauges {
    fn of(queue: &str) -> Self {
        let tasks =
            |status: Status| gauge!("quorate_queue_tasks", "queue" => queue.to_owned(), "status" => status.name());
        Self { tasks: STATUSES.map(tasks), oldest: gauge!("quorate_queue_oldest_seconds", "queue" => queue.to_owned()) }
    }
}

impl Drop for QueueGauges {
    fn drop(&mut self) {
        self.tasks.iter().chain([&self.oldest]).for_each(|gauge| gauge.set(0.0));
    }
}

impl Dispatcher {
    /// Runs until the session ends.
    pub(super) async fn measure(self: Arc<Self>) {
        let mut gauges = HashMap::new();
        loop {
            if let Err(error) = self.set_gauges(&mut gauges) {
                tracing::error!(%error, "the dispatcher cannot measure its queues");
            }
            tokio::time::sleep(MEASURE_EVERY).await;
        }
    }

    fn set_gauges(&self, gauges: &mut HashMap<String, QueueGauges>) -> Result<(), Unavailable> {
        let queues = self.queues_with_tasks(None, QUEUES_MAX)?;
        gauges.retain(|queue, _| queues.contains(queue));
        for queue in queues {
            let backlog = self.backlog(&queue)?;
            let of_queue = gauges.entry(queue).or_insert_with_key(|queue| QueueGauges::of(queue));
            of_queue.tasks.iter().zip(STATUSES).for_each(|(gauge, status)| gauge.set(backlog.count(status) as f64));
            let waited_ms = backlog.oldest_queued_ms.map_or(0, |since_ms| self.shard.now_ms().saturating_sub(since_ms));
            of_queue.oldest.set(waited_ms as f64 / 1000.0);
        }
        Ok(())
    }
}
