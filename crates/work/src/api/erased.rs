//! Keeps erased data out of the responses to repeated requests. A reply under an idempotency key outlasts its entity.
//!
//! A task that has only expired keeps its first response, so an erasure marks its tasks. The mark is itself a reply under
//! a key. It therefore outlasts all earlier replies, whatever the retention of the task is.

use super::keys::RequestKey;
use crate::{
    queues::Never,
    runs::{Run, state::State},
    tasks::Task,
};
use quorate_entity::{Condition, Entity};
use quorate_http::problem::{Code, Problem};
use quorate_runtime::cluster::{AskError, AskOptions, Cluster, Consistency, Idempotency, Unavailable};
use std::fmt::Display;

/// Marks a task as erased. The task need not exist.
pub async fn mark_task(cluster: &Cluster, id: &str) -> Result<(), Problem> {
    Ok(ask_for_mark(cluster, id, None).await?)
}

/// True if the task has the mark.
pub(super) async fn is_task_marked(cluster: &Cluster, id: &str) -> Result<bool, Problem> {
    // Only a kept reply passes this condition.
    match Box::pin(ask_for_mark(cluster, id, Some(Condition::NEVER))).await {
        Ok(()) => Ok(true),
        // An owner looks for a kept reply before it refuses a command for these reasons.
        Err(
            AskError::VersionMismatch { .. }
            | AskError::Unavailable(
                Unavailable::Held | Unavailable::DiskFull { .. } | Unavailable::SettingDiffers { .. },
            ),
        ) => Ok(false),
        Err(error) => Err(unreadable(error)),
    }
}

/// Refuses a repeated request about a task that was erased.
pub(super) async fn check_task(cluster: &Cluster, id: &str) -> Result<(), Problem> {
    if is_task_marked(cluster, id).await? {
        return Err(gone(&format!("the task `{id}` was erased")));
    }
    Ok(())
}

/// Removes the values from the kept summary of a run that is gone, also if another run has its id now. A summary with a
/// result is refused, because the client would take it for one with the result `null`.
pub(super) async fn redact_run(cluster: &Cluster, id: &str, summary: &mut State) -> Result<(), Problem> {
    let mut redacted = summary.clone();
    redacted.error = None;
    if let Some(actor) = &mut redacted.actor {
        actor.timers.clear();
    }
    let mut has_result = false;
    if let Some(workflow) = &mut redacted.workflow {
        workflow.progress = None;
        has_result = workflow.result.take().is_some();
    }
    if redacted == *summary {
        return Ok(());
    }
    let present = cluster.entity::<Run>(id).state(Consistency::Linearizable).await.map_err(unreadable)?.state;
    if present.exists() && present.created_at_ms == summary.created_at_ms {
        return Ok(());
    }
    if has_result {
        return Err(gone(&format!("the run `{id}` was deleted or replaced")));
    }
    *summary = redacted;
    Ok(())
}

/// The key of a mark is the task's id. Its entity is named like the queue, so it is in the task's shard, and no client's key
/// leads to it.
async fn ask_for_mark(cluster: &Cluster, id: &str, if_version: Option<u64>) -> Result<(), AskError<Never>> {
    let idempotency = Idempotency { key: id.to_owned(), fingerprint: [0; 16] };
    let options = AskOptions { idempotency: Some(idempotency), if_version, ..AskOptions::default() };
    cluster.entity::<RequestKey>(Task::placement(id)).ask_with((), options).await?;
    Ok(())
}

fn gone(reason: &str) -> Problem {
    let detail = format!("the request has taken effect, but {reason} since");
    Problem { is_decision: true, replayed: true, ..Problem::new(Code::NotFound, detail) }
}

/// The error of a read says that nothing has happened, but the request has taken effect.
fn unreadable(error: impl Display) -> Problem {
    let detail = format!("the request has taken effect, but its result cannot be read now: {error}");
    Problem::new(Code::OutcomeUnknown, detail).retry_after(1)
}
