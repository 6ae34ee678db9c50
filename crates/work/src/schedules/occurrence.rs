//! [`Occurrence`]: the job that enqueues the task of a schedule.
//!
//! The id of that task contains its time, so `scheduled_for` needs no stored field.

use super::Plan;
use crate::{
    json,
    tasks::{id, request::EnqueueTask},
};
use quorate_entity::{Context, Effect, Retry};
use serde::{Deserialize, Serialize};

/// The name of the handler of these jobs.
pub const HANDLER: &str = "enqueue-scheduled-task";
/// The cluster itself is asked until it answers.
const RETRY: Retry =
    Retry { attempts_max: 10_000, backoff_min_ms: 100, backoff_max_ms: 30_000, attempt_timeout_ms: 30_000 };

/// One time of a schedule.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Occurrence {
    /// Names the time in the whole cluster.
    pub key: String,
    /// The id of its task.
    pub id: String,
    #[serde(with = "json::text")]
    pub(crate) task: EnqueueTask,
}

impl Occurrence {
    /// The occurrence for the time `at_ms`. `created_at_ms` tells the schedule from earlier ones with the same name.
    pub fn at(plan: &Plan, context: &Context<'_>, created_at_ms: u64, at_ms: u64) -> Self {
        Self::named(plan, format!("{}:{created_at_ms}:{at_ms}", context.id), at_ms)
    }

    /// An additional one, for a client.
    pub fn triggered(plan: &Plan, context: &Context<'_>, created_at_ms: u64) -> Self {
        Self::named(plan, format!("{}:{created_at_ms}:trigger:{}", context.id, context.version), context.now_ms)
    }

    fn named(plan: &Plan, key: String, at_ms: u64) -> Self {
        let id = id::of_occurrence(&plan.task.queue, &key, at_ms);
        Self { key, id, task: plan.task.clone() }
    }

    /// The effect that starts the job.
    pub fn effect(self) -> Effect {
        Effect::job_with_retry(HANDLER, self.key.clone(), self, RETRY)
    }
}
