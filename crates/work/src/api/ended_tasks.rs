//! The retry and the deletion of one task that has ended.

use super::{
    erased, expiry,
    openapi::{ProblemResponse, WriteHeaders},
    tasks::rejected,
};
use crate::{
    dispatcher::{self, RetryFailed},
    tasks::{Command, Reply, Task, TaskView, id::queue_of},
};
use axum::{extract::Path, http::StatusCode, response::Response};
use quorate_entity::{Condition, Entity};
use quorate_http::{
    Api, Routes,
    change::OptionalChange,
    extract::{Nothing, entity_id},
    identity::random_id,
    problem::Problem,
    reply,
    resource::no_answer,
    routes,
};
use quorate_runtime::cluster::{Consistency, Idempotency};
use serde::Serialize;
use utoipa::ToSchema;

pub fn routes() -> Routes {
    routes![retry, delete]
}

#[derive(Debug, Serialize, ToSchema)]
pub struct DeletedTask {
    #[schema(example = "tsk_mail.6h303vaz912sekgbtnhkqjstc6")]
    pub id: String,
    /// Always true.
    pub deleted: bool,
}

/// Run a failed task again.
///
/// It gets all its attempts again, and as much time as it had at first. Its dead letter is discarded. 409 if the task
/// has not failed, if it reports to a workflow, an actor or a job, or if another task has its `unique_key`. In the last
/// case, an operator's retry of the dead letter makes a new dead letter, whose error names the other task.
#[utoipa::path(
    post, operation_id = "retry_task", path = "/v1/tasks/{id}/retry", tag = "tasks",
    params(("id" = String, Path, example = "tsk_mail.6h303vaz912sekgbtnhkqjstc6"), WriteHeaders),
    request_body(content = Option<Nothing>, example = json!({})),
    responses(
        (status = 200, description = "The task", body = TaskView),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn retry(
    Path(id): Path<String>,
    OptionalChange(change): OptionalChange<Nothing>,
) -> Result<Response, Problem> {
    let (api, id) = (&change.api, entity_id("task", id)?);
    let queue = queue_of(&id).ok_or_else(|| Problem::not_found("task", &id))?;
    expiry::wake_for_condition::<Task>(api, &change.headers, &id, Command::Wake).await?;
    let if_version = required_version(api, &id, &change.conditions.condition()).await?;
    // The cluster may repeat the request, so it needs a key even if the client has none.
    let own_key = || Idempotency { key: random_id("retry_"), fingerprint: [0; 16] };
    let idempotency = change.ask_options().idempotency.unwrap_or_else(own_key);
    let request = RetryFailed { id: id.clone(), idempotency, if_version };
    let asked = dispatcher::retry_failed(&api.cluster, queue, request, api.options.write_timeout).await?;
    let answer = asked.map_err(|error| Problem::of_ask(error, |reason| rejected(&id, &reason)))?;
    if answer.replayed {
        Box::pin(erased::check_task(&api.cluster, &id)).await?;
    }
    let view = match &answer.reply {
        Reply::Task(state) => TaskView::of(&id, state, answer.version),
        _ => None,
    };
    let view = view.ok_or_else(|| no_answer::<Task>(&id))?;
    let replayed = answer.replayed && change.conditions.key.is_some();
    Ok(reply::with_receipt(reply::written(StatusCode::OK, &view, answer.version, replayed), answer.receipt))
}

/// Turns a condition into one version: the present one, if the condition holds for it.
async fn required_version(api: &Api, id: &str, condition: &Condition) -> Result<Option<u64>, Problem> {
    if *condition == Condition::default() {
        return Ok(None);
    }
    let found = api.cluster.entity::<Task>(id).state(Consistency::Linearizable).await?;
    let version = if Task::exists(&found.state, api.cluster.now_ms()) { found.version } else { 0 };
    Ok(Some(if condition.holds(version) { version } else { Condition::NEVER }))
}

/// Delete a task that has ended, with its payload and result.
///
/// Its dead letter stays, with a copy of the payload. The status is 409 if the task has not ended, or if it reports to
/// a workflow, an actor or a job.
#[utoipa::path(
    delete, operation_id = "delete_task", path = "/v1/tasks/{id}", tag = "tasks",
    params(("id" = String, Path, example = "tsk_mail.6h303vaz912sekgbtnhkqjstc6"), WriteHeaders),
    responses(
        (status = 200, description = "It is gone", body = DeletedTask),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn delete(
    Path(id): Path<String>,
    OptionalChange(change): OptionalChange<Nothing>,
) -> Result<Response, Problem> {
    let (api, id) = (&change.api, entity_id("task", id)?);
    expiry::wake_for_condition::<Task>(api, &change.headers, &id, Command::Wake).await?;
    let (options, condition) = (change.ask_options(), change.conditions.condition());
    let asked = api.cluster.entity::<Task>(id.as_str()).ask_if(Command::Delete, options, &condition).await;
    let answer = asked.map_err(|error| Problem::of_ask(error, |reason| rejected(&id, &reason)))?;
    Ok(reply::deleted(&DeletedTask { id, deleted: true }, answer.replayed, answer.receipt))
}
