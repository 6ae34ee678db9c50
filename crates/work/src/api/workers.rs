//! The routes of workers: lease, complete, fail, extend, release.

use super::{
    forwarded,
    long_poll::{self, Leases},
    openapi::{KeyHeader, ProblemResponse, WriteHeaders},
    tasks::change,
};
use crate::{
    dispatcher::{self, LeaseRequest, Leased, LeasedTask, stopping},
    json::JsonText,
    queues::LEASE_DEFAULT,
    tasks::{
        Command, Task, TaskView,
        id::checked,
        request::{
            CompleteTask, ExtendTask, FailTask, LeaseTasks, ReleaseTask, check_size, lease_error, parse_token, shorten,
            token_text,
        },
    },
};
use axum::{
    Extension,
    extract::{Path, State},
    http::Uri,
    response::Response,
};
use futures::future::join_all;
use quorate_http::{
    Api, Draining, Routes,
    change::Change,
    conditions::Conditions,
    extract::{Json, OptionalJson, Params, entity_id},
    problem::{Code, Problem},
    reply, routes,
    time::rfc3339,
};
use quorate_runtime::cluster::Consistency;
use serde::Serialize;
use std::time::Duration;
use utoipa::ToSchema;

pub fn routes() -> Routes {
    routes![lease, complete, fail, extend, release]
}

/// Tasks for a worker; none if there was none within `wait`.
#[derive(Debug, Serialize, ToSchema)]
pub struct LeasedTasks {
    pub tasks: Vec<LeasedTaskView>,
}

#[derive(Debug, Serialize, ToSchema)]
#[schema(as = LeasedTask)]
pub struct LeasedTaskView {
    #[schema(example = "tsk_mail.6h303vaz912sekgbtnhkqjstc6")]
    pub id: String,
    #[schema(value_type = Value)]
    pub payload: JsonText,
    /// Number of this attempt, starting at 1.
    pub attempt: u32,
    /// Maximum number of attempts, including the first.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub attempts_max: Option<u32>,
    /// From 0 to 9. Absent during a rolling upgrade.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub priority: Option<u8>,
    /// For a task of a schedule: the time that it stands for, or at which it was triggered.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime, nullable = false)]
    pub scheduled_for: Option<String>,
    /// Proves that the task is this worker's.
    #[schema(example = "6b1f0f3a9c2d4e58")]
    pub lease_token: String,
    /// Without another request, the task then goes back to its queue.
    #[schema(format = DateTime)]
    pub lease_until: String,
}

impl From<LeasedTask> for LeasedTaskView {
    fn from(task: LeasedTask) -> Self {
        Self {
            scheduled_for: crate::tasks::id::scheduled_for_ms(&task.id).map(rfc3339),
            id: task.id,
            payload: task.payload,
            attempt: task.attempt,
            attempts_max: task.attempts_max,
            priority: task.priority,
            lease_token: token_text(task.token),
            lease_until: rfc3339(task.until_ms),
        }
    }
}

/// Lease tasks of a queue, and wait until there is one.
///
/// A leased task goes to no other worker until the lease ends. Complete it, fail it or extend the lease before that.
/// The list is empty if no task comes in time, or if the node stops. While new tasks arrive within 2 ms of each other,
/// a waiting request collects up to `max` of them, for at most 20 ms.
///
/// A waiting request with an `Idempotency-Key` can be given tasks even after its node has died. Send it again with the
/// same key to get those tasks, except for any that have been deleted.
#[utoipa::path(
    post, operation_id = "lease_tasks", path = "/v1/queues/{queue}/lease", tag = "workers",
    params(("queue" = String, Path, example = "mail"), KeyHeader),
    request_body(content = Option<LeaseTasks>),
    responses((status = 200, description = "The tasks", body = LeasedTasks, headers(("x-forwarded-to-owner" = String)))),
)]
pub async fn lease(
    State(api): State<Api>,
    Path(name): Path<String>,
    uri: Uri,
    draining: Option<Extension<Draining>>,
    conditions: Conditions,
    OptionalJson(Json { value, bytes }): OptionalJson<LeaseTasks>,
) -> Result<Response, Problem> {
    Params::none(&uri)?;
    conditions.refuse_version("a queue's tasks have no common version")?;
    let name = checked("queue", name)?;
    let idempotency = conditions.ask_options(&bytes, &api.options).idempotency;
    let Leased { tasks, replayed } = long_poll::lease(&api, &name, value, idempotency, draining).await?;
    let tasks = tasks.into_iter().map(LeasedTaskView::from).collect();
    let mut response = reply::json(&LeasedTasks { tasks });
    if replayed {
        reply::mark_replayed(&mut response);
    }
    forwarded::mark(&api, &name, &mut response).await;
    Ok(response)
}

impl Leases for Leased {
    async fn ask(api: &Api, request: LeaseRequest, timeout: Duration) -> Result<Self, Problem> {
        Ok(dispatcher::lease(&api.cluster, request, timeout).await?)
    }

    fn is_answer(&self) -> bool {
        !self.tasks.is_empty() || self.replayed
    }

    async fn end_waits(api: &Api, queue: &str) {
        let request = dispatcher::Request::EndWaits(queue.to_owned());
        _ = api.cluster.ask_owner::<dispatcher::Dispatcher>(queue, &request, api.options.write_timeout).await;
    }

    /// Without a key, tasks that are leased for the request later go back to the queue. With a key, the answer is stored
    /// first, so that none is leased later.
    async fn end_early(api: &Api, request: LeaseRequest) -> Result<Self, Problem> {
        match request.idempotency {
            Some(_) => {
                Self::ask(api, LeaseRequest { max: 0, is_last: true, ..request }, api.options.write_timeout).await
            }
            None => Ok(Self::default()),
        }
    }

    /// With an idempotency key the tasks stay leased, because the client may ask for them again.
    async fn give_back(self, api: &Api, request: &LeaseRequest) {
        if request.idempotency.is_some() {
            return;
        }
        let released = self.tasks.into_iter().map(|LeasedTask { id, token, .. }| {
            let task = api.cluster.entity::<Task>(id);
            async move { task.ask(Command::Release { token }).await }
        });
        join_all(released).await;
    }
}

/// Complete a task.
///
/// May be repeated with the same token.
#[utoipa::path(
    post, operation_id = "complete_task", path = "/v1/tasks/{id}/complete", tag = "workers",
    params(("id" = String, Path, example = "tsk_mail.6h303vaz912sekgbtnhkqjstc6"), WriteHeaders),
    request_body = CompleteTask,
    responses(
        (status = 200, description = "The task", body = TaskView),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn complete(Path(id): Path<String>, task: Change<CompleteTask>) -> Result<Response, Problem> {
    if let Some(result) = &task.value.result {
        check_size("result", result)?;
    }
    let complete =
        |CompleteTask { lease_token, result }| Command::Complete { token: parse_token(&lease_token), result };
    let completed = report(id, task.map(complete)).await?;
    metrics::counter!("quorate_queue_tasks_total", "event" => "completed").increment(1);
    Ok(completed)
}

/// Report that an attempt has failed.
///
/// The task is tried again after a pause, unless `retry` is false or no attempt is left. May be repeated with the same
/// token.
#[utoipa::path(
    post, operation_id = "fail_task", path = "/v1/tasks/{id}/fail", tag = "workers",
    params(("id" = String, Path, example = "tsk_mail.6h303vaz912sekgbtnhkqjstc6"), WriteHeaders),
    request_body = FailTask,
    responses(
        (status = 200, description = "The task", body = TaskView),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn fail(Path(id): Path<String>, task: Change<FailTask>) -> Result<Response, Problem> {
    let fail = |failed: FailTask| Command::Fail {
        token: parse_token(&failed.lease_token),
        error: shorten(&failed.error),
        retry: failed.retry,
        delay_ms: failed.delay.map(|delay| delay.ms),
    };
    let failed = report(id, task.map(fail)).await?;
    metrics::counter!("quorate_queue_tasks_total", "event" => "failed").increment(1);
    Ok(failed)
}

/// Extend a lease.
#[utoipa::path(
    post, operation_id = "extend_task", path = "/v1/tasks/{id}/extend", tag = "workers",
    params(("id" = String, Path, example = "tsk_mail.6h303vaz912sekgbtnhkqjstc6"), WriteHeaders),
    request_body = ExtendTask,
    responses(
        (status = 200, description = "The task", body = TaskView),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn extend(Path(id): Path<String>, task: Change<ExtendTask>) -> Result<Response, Problem> {
    let ExtendTask { lease_token, lease, hooks } = &task.value;
    if let Some(error) = lease_error("lease", *lease) {
        return Err(Problem::validation(vec![error]));
    }
    let token = parse_token(lease_token);
    let lease_ms = lease.unwrap_or(LEASE_DEFAULT).ms;
    let mut command = Command::Extend { token, lease_ms };
    if let Some(hooks) = hooks {
        let entity = task.api.cluster.entity::<Task>(entity_id("task", id.clone())?);
        let state = entity.state(Consistency::Linearizable).await?.state;
        // A task that is gone refuses the plain command.
        if !state.later.is_deleted
            && let Some(spec) = state.spec
        {
            let payload = hooks.put_into(&spec.payload).map_err(|error| Problem::validation(vec![error]))?;
            command = Command::ExtendWithHooks { token, lease_ms, payload };
        }
    }
    report(id, task.map(|_| command)).await
}

/// Return a task that was not started.
///
/// The task goes back to its queue at once, and the attempt does not count. With a `reason`, it is handed back: it
/// pauses for 0.5 to 30 s, so that another worker can get it. The pause is a tenth of the time since the task was first
/// handed back.
///
/// The lease does not count against `rate_per_second`, unless a later lease has begun or the queue has a new owner.
#[utoipa::path(
    post, operation_id = "release_task", path = "/v1/tasks/{id}/release", tag = "workers",
    params(("id" = String, Path, example = "tsk_mail.6h303vaz912sekgbtnhkqjstc6"), WriteHeaders),
    request_body = ReleaseTask,
    responses(
        (status = 200, description = "The task", body = TaskView),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn release(Path(id): Path<String>, task: Change<ReleaseTask>) -> Result<Response, Problem> {
    let release = |ReleaseTask { lease_token, reason }| match (parse_token(&lease_token), reason) {
        (token, Some(reason)) => Command::HandBack { token, reason: shorten(&reason) },
        (token, None) => Command::Release { token },
    };
    report(id, task.map(release)).await
}

/// Sends a worker's command to its task. If the lease is lost, the attempt may still have a place in the queue's limits.
async fn report(id: String, task: Change<Command>) -> Result<Response, Problem> {
    let (token, lease_ms) = match task.value {
        Command::Extend { token, lease_ms } | Command::ExtendWithHooks { token, lease_ms, .. } => {
            (token, Some(lease_ms))
        }
        Command::Complete { token, .. }
        | Command::Fail { token, .. }
        | Command::Release { token }
        | Command::HandBack { token, .. } => (token, None),
        _ => return change(id, task).await,
    };
    let cluster = task.api.cluster.clone();
    let answer = change(id.clone(), task).await;
    if answer.as_ref().is_err_and(|problem| matches!(problem.code, Code::LeaseLost | Code::NotFound)) {
        stopping::send(&cluster, stopping::Notice { id, token, lease_ms }).await;
    }
    answer
}
