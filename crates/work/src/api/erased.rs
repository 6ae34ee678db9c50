//! Keeps erased data out of the responses to repeated requests. A reply under an idempotency key outlasts its entity.
//!
//! A task that has only expired keeps its first response, so an erasure marks its tasks. The mark is itself a reply under
//! a key. It therefore outlasts all earlier replies, whatever the retention of the task is.

use crate::{
    runs::{Run, state::State},
    tasks::{Command, Task},
};
use quorate_entity::Condition;
use quorate_http::problem::{Code, Problem};
use quorate_runtime::cluster::{AskError, AskOptions, Cluster, Consistency, Idempotency};
use std::fmt::Display;

/// The key of the mark. No client can send it, because it has a space.
const MARK_KEY: &str = "erased task";

/// Marks a task as erased. The task need not exist.
pub async fn mark_task(cluster: &Cluster, id: &str) -> Result<(), Problem> {
    cluster.entity::<Task>(id).ask_with(Command::Claim, mark_options(None)).await?;
    Ok(())
}

/// True if the task has the mark.
pub(super) async fn is_task_marked(cluster: &Cluster, id: &str) -> Result<bool, Problem> {
    // Only a kept reply passes this condition.
    let options = mark_options(Some(Condition::NEVER));
    match Box::pin(cluster.entity::<Task>(id).ask_with(Command::Claim, options)).await {
        Ok(_) => Ok(true),
        Err(AskError::VersionMismatch { .. }) => Ok(false),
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

fn mark_options(if_version: Option<u64>) -> AskOptions {
    let idempotency = Idempotency { key: MARK_KEY.to_owned(), fingerprint: [0; 16] };
    AskOptions { idempotency: Some(idempotency), if_version, ..AskOptions::default() }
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
