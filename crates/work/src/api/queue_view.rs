//! A queue as the API shows it.

use crate::{
    dispatcher::Activity,
    duration::HumanDuration,
    queues::{Queue, RetrySettings, Settings, sweep::Kind},
    tasks::Status,
};
use quorate_http::{resource::Shown, time::rfc3339};
use serde::Serialize;
use utoipa::ToSchema;

/// The members that are no settings. Clients send back what they have read, so a `PUT` ignores them.
pub const READ_ONLY: [&str; 9] = [
    "name",
    "version",
    "counts",
    "oldest_queued_at",
    "workers",
    "handed_back",
    "handed_back_reason",
    "purging",
    "retrying_failed",
];

/// A queue: its settings and, in a read, its tasks and workers. `version` is that of the settings.
///
/// The members after `version` are absent in a local read that the owner does not answer.
#[derive(Debug, Default, Serialize, ToSchema)]
#[schema(as = Queue)]
pub struct QueueView {
    #[schema(example = "mail")]
    pub name: String,
    pub paused: bool,
    pub concurrency: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub concurrency_per_key: Option<u32>,
    pub rate_per_second: Option<f64>,
    pub lease: Option<HumanDuration>,
    pub retry: RetrySettings,
    pub retention: Option<HumanDuration>,
    pub version: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub counts: Option<TaskCounts>,
    /// The time since which a task waits for a worker, for the one that has waited longest; `null` if none waits. Delays and
    /// the pauses between attempts do not count.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = DateTime)]
    pub oldest_queued_at: Option<Option<String>>,
    /// Those that have a task, or were seen in the last minute. The list has at most 1,000, and fewer if the shard has
    /// more than 32 queues.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub workers: Option<Vec<WorkerView>>,
    /// Number of queued tasks that a worker has handed back, because it cannot run them.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub handed_back: Option<u64>,
    /// The reason for one of the latest of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub handed_back_reason: Option<Option<String>>,
    /// True until the route `purge` has cancelled all waiting tasks.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub purging: Option<bool>,
    /// True until a retry of the failed tasks has finished.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub retrying_failed: Option<bool>,
}

/// The number of tasks with each status.
#[derive(Debug, Default, PartialEq, Eq, Serialize, ToSchema)]
pub struct TaskCounts {
    pub scheduled: u64,
    pub queued: u64,
    pub running: u64,
    pub failed: u64,
}

#[derive(Debug, Serialize, ToSchema)]
#[schema(as = Worker)]
pub struct WorkerView {
    /// As in its lease requests; empty if it gives none.
    #[schema(example = "worker-1")]
    pub name: String,
    /// The time at which it last asked for tasks, or extended a lease.
    #[schema(format = DateTime)]
    pub last_seen: String,
    /// Number of tasks that it has leased.
    pub running: usize,
}

impl Shown for Queue {
    type View = QueueView;
    const NAMED: &'static str = "queue";

    /// A queue exists without settings, with the defaults.
    fn view(name: &str, settings: &Settings, version: u64) -> Option<QueueView> {
        let Settings { paused, concurrency, concurrency_per_key, rate_per_second, lease, retry, retention } = *settings;
        let name = name.to_owned();
        Some(QueueView {
            name,
            paused,
            concurrency,
            concurrency_per_key,
            rate_per_second,
            lease,
            retry,
            retention,
            version,
            ..QueueView::default()
        })
    }
}

impl QueueView {
    pub fn with(self, activity: Activity) -> Self {
        let Activity { backlog, workers, handed_back, handed_back_reason, sweeps } = activity;
        let [scheduled, queued, running, failed] =
            [Status::Scheduled, Status::Queued, Status::Running, Status::Failed].map(|status| backlog.count(status));
        let workers = workers.into_iter().map(|worker| WorkerView {
            name: worker.name,
            last_seen: rfc3339(worker.last_seen_ms),
            running: worker.running,
        });
        Self {
            counts: Some(TaskCounts { scheduled, queued, running, failed }),
            oldest_queued_at: Some(backlog.oldest_queued_ms.map(rfc3339)),
            workers: Some(workers.collect()),
            handed_back: Some(handed_back),
            handed_back_reason: Some(handed_back_reason),
            purging: Some(sweeps.contains_key(&Kind::Purge)),
            retrying_failed: Some(sweeps.contains_key(&Kind::RetryFailed)),
            ..self
        }
    }

    /// True if it shows tasks or workers, which its version does not cover.
    pub fn is_active(&self) -> bool {
        self.counts.as_ref().is_some_and(|counts| *counts != TaskCounts::default())
            || self.workers.as_ref().is_some_and(|workers| !workers.is_empty())
    }
}
