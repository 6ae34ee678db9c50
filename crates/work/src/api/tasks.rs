//! `/v1/tasks`: for programs that have work done.

use super::{
    erased, expiry, forwarded,
    keys::{self, Claim},
    openapi::{ConsistencyParam, KeyHeader, ProblemResponse, WaitHeader, WriteHeaders},
};
use crate::{
    dispatcher::{self, Enqueue, Enqueued, Refused},
    tasks::{self, Command, NewTask, Rejection, Reply, Task, TaskView, id, parent, request::EnqueueTask},
};
use axum::{
    body::Bytes,
    extract::{Path, State},
    http::{HeaderMap, HeaderValue, StatusCode, Uri},
    response::Response,
};
use quorate_http::{
    __private::{Area, Rights},
    Api, Routes,
    change::{Change, OptionalChange},
    conditions::Conditions,
    extract::{Json, Nothing, Params, entity_id},
    headers::prefer_wait,
    problem::{Code, Problem},
    reply,
    resource::{self, Get, OWNER_PAUSE, add_location, add_waited},
    routes,
};
use quorate_runtime::cluster::{AskOptions, Consistency, Idempotency, Snapshot, Unavailable};
use serde_json::json;
use std::time::Duration;
use tokio::time::Instant;

pub fn routes() -> Routes {
    routes![enqueue, read, cancel]
}

impl From<Refused> for Problem {
    fn from(refused: Refused) -> Self {
        match refused {
            Refused::KeyReused => Self::key_reused(),
            Refused::Unavailable(unavailable) => unavailable.into(),
            Refused::IdTaken { .. } => Self::new(Code::Internal, refused.to_string()),
        }
    }
}

/// Enqueue a task.
///
/// 201 once it is durable on a quorum. If the queue has a task with the same `unique_key` that has not ended, the answer
/// is 200 with that one.
///
/// The header `idempotency-key-prefix` has a beginning for the keys of later tasks in this queue. A request with such a
/// key takes one log entry instead of two. Such a key also determines the task's id, which is `tsk_QUEUE.` and a hash.
/// The hash is BLAKE3's `derive_key` with the context `quorate 2026 entity id from idempotency key`, of the text `keys`
/// and the key, each after its length in 8 little-endian bytes. Its first 16 bytes are written as a big-endian number,
/// with 26 digits of Crockford's base 32 in lower case.
///
/// A request that is repeated with its key gets the status of the first response, even if the task has been deleted
/// since, or if the request names other hooks. If the first response showed an existing task with the `unique_key`, the
/// repeated one shows that task as it is now, or as it was at first if it has been deleted. After an erasure of the
/// task, `payload` is `null`, and `result`, `last_error`, `unique_key` and `key` are absent.
#[utoipa::path(
    post, operation_id = "enqueue_task", path = "/v1/tasks", tag = "tasks", params(KeyHeader),
    request_body = EnqueueTask,
    responses(
        (status = 201, description = "The task", body = TaskView, headers(("location" = String), ("idempotency-key-prefix" = String), ("x-forwarded-to-owner" = String))),
        (status = 200, description = "The task that has the unique key", body = TaskView),
    )
)]
pub async fn enqueue(
    State(api): State<Api>,
    uri: Uri,
    rights: Rights,
    conditions: Conditions,
    Json { value, bytes }: Json<EnqueueTask>,
) -> Result<Response, Problem> {
    rights.require(Area::Queues, &value.queue)?;
    Params::none(&uri)?;
    conditions.refuse_version("a new task has no version")?;
    let mut errors = Vec::new();
    let queue = value.queue.clone();
    let new = value.into_new("", api.cluster.now_ms(), &mut errors)?;
    let claim_and_create = async |body: Bytes| {
        let (claim, mut new) =
            (keys::claim_for_task(&api, &conditions, &body, errors.clone(), &queue).await?, new.clone());
        let answer = create(&api, &queue, &mut new, claim.as_ref()).await?;
        Ok((claim, new, answer))
    };
    let (claim, new, answer) = keys::ignoring_hooks(&api, &conditions, bytes, claim_and_create).await?;
    let idempotency = claim.map(|claim| claim.idempotency);
    match with_view(&api, &queue, new, idempotency.as_ref(), answer).await? {
        (Enqueued::Created { replayed, receipt, .. } | Enqueued::CreatedAbove { replayed, receipt, .. }, view) => {
            // Without a key, only the cluster itself repeated the request.
            let replayed = replayed && conditions.key.is_some();
            let mut response = reply::written(StatusCode::CREATED, &view, view.version, replayed);
            add_location(&mut response, "/v1/tasks", &view.id);
            if let Ok(prefix) = HeaderValue::try_from(keys::prefix(&queue)) {
                response.headers_mut().insert("idempotency-key-prefix", prefix);
            }
            forwarded::mark(&api, &queue, &mut response).await;
            Ok(reply::with_receipt(response, receipt))
        }
        (Enqueued::Exists { replayed, .. }, view) => Ok(reply::written(StatusCode::OK, &view, view.version, replayed)),
    }
}

/// Gives the task its id, and enqueues it.
async fn create(api: &Api, queue: &str, new: &mut NewTask, claim: Option<&Claim>) -> Result<Enqueued, Refused> {
    let (named, idempotency) = (claim.and_then(|claim| claim.task.clone()), claim.map(|claim| &claim.idempotency));
    new.extras.is_named_by_key = named.is_some();
    new.id = named.unwrap_or_else(|| new_id(queue, claim, 0));
    match (enqueue_one(api, queue, new, idempotency).await, idempotency) {
        (Err(Refused::IdTaken { request }), Some(key)) => {
            new.extras.is_named_by_key = false;
            new.id = new_id(queue, Some(&Claim::of_request(key.clone(), request, false)), 0);
            enqueue_one(api, queue, new, idempotency).await
        }
        (answer, _) => answer,
    }
}

async fn enqueue_one(
    api: &Api,
    queue: &str,
    new: &NewTask,
    idempotency: Option<&Idempotency>,
) -> Result<Enqueued, Refused> {
    let request = Enqueue { queue: queue.to_owned(), tasks: vec![new.clone()], idempotency: idempotency.cloned() };
    let enqueued = dispatcher::enqueue(&api.cluster, request, api.options.write_timeout).await?;
    enqueued.into_iter().next().ok_or_else(|| Unavailable::unexpected_reply().into())
}

/// Adds the task that the client sees to the dispatcher's answer: the new one, or the one that has the unique key.
pub async fn with_view(
    api: &Api,
    queue: &str,
    new: NewTask,
    idempotency: Option<&Idempotency>,
    mut answer: Enqueued,
) -> Result<(Enqueued, TaskView), Problem> {
    let view = loop {
        let id = match &answer {
            Enqueued::Created { creation, .. } => break TaskView::created(queue, new, *creation),
            Enqueued::CreatedAbove { creation, version, .. } => {
                break TaskView { version: *version, ..TaskView::created(queue, new, *creation) };
            }
            Enqueued::Exists { id, .. } => id,
        };
        let found = api.cluster.entity::<Task>(id.as_str()).state(Consistency::Linearizable).await?;
        match (TaskView::at(id, &found.state, found.version, api.cluster.now_ms()), idempotency) {
            (Some(view), _) => break view,
            (None, Some(idempotency)) => break kept_holder(api, &new.id, id, idempotency).await?,
            // The other task was deleted just now, so the unique key is free.
            (None, None) => answer = enqueue_one(api, queue, &new, None).await?,
        }
    };
    let (Enqueued::Created { replayed, .. }
    | Enqueued::CreatedAbove { replayed, .. }
    | Enqueued::Exists { replayed, .. }) = answer;
    if replayed && erased::is_task_marked(&api.cluster, &view.id).await? {
        return Ok((answer, view.redacted()));
    }
    Ok((answer, view))
}

/// The deleted task `holder` as it was when the request for the task `id` first met it.
async fn kept_holder(api: &Api, id: &str, holder: &str, idempotency: &Idempotency) -> Result<TaskView, Problem> {
    let options = AskOptions { idempotency: Some(idempotency.clone()), ..AskOptions::default() };
    let kept = api.cluster.entity::<Task>(id).ask_with(Command::Refer { to: holder.to_owned() }, options).await;
    let view = match kept.map_err(Refused::from)?.reply {
        Reply::Holder(kept) => TaskView::of(&kept.id, &kept.state, kept.version),
        // An answer of format 2 has only the id.
        _ => None,
    };
    view.ok_or_else(|| Problem::not_found("task", holder))
}

/// Read a task.
///
/// With `Prefer: wait=30` the answer comes when the task has ended, or after that time with the task as it is then.
#[utoipa::path(
    get, operation_id = "read_task", path = "/v1/tasks/{id}", tag = "tasks",
    params(("id" = String, Path, example = "tsk_mail.6h303vaz912sekgbtnhkqjstc6"), ConsistencyParam, WaitHeader),
    responses(
        (status = 200, description = "The task", body = TaskView),
        (status = 304, description = "The client has this version"),
        (status = 404, response = ProblemResponse),
    )
)]
pub async fn read(Path(id): Path<String>, headers: HeaderMap, get: Get) -> Result<Response, Problem> {
    let id = entity_id("task", id)?;
    let mut found = get.api.cluster.entity::<Task>(id.as_str()).state(get.consistency).await?;
    let shown = |found: &Snapshot<crate::tasks::State>| {
        TaskView::at(&id, &found.state, found.version, get.api.cluster.now_ms())
    };
    let mut view = shown(&found).ok_or_else(|| Problem::not_found("task", &id))?;
    let wait = prefer_wait(&headers, get.api.options.prefer_wait_max);
    if let Some(wait) = wait.filter(|_| !view.status.has_ended()) {
        found = until_ended(&get.api, &id, found, wait).await;
        // A client that has waited gets the result, however short the retention is.
        view = shown(&found).or_else(|| TaskView::of(&id, &found.state, found.version)).unwrap_or(view);
    }
    let mut response = get.respond(&view, view.version, found.applied_index);
    add_waited(&mut response, wait);
    Ok(response)
}

/// Follows a task until it has ended, at most for `wait`. Returns its last known state.
async fn until_ended(api: &Api, id: &str, mut found: Snapshot<tasks::State>, wait: Duration) -> Snapshot<tasks::State> {
    let (task, deadline) = (api.cluster.entity::<Task>(id), Instant::now() + wait);
    while !found.state.status().has_ended() && Instant::now() < deadline {
        match task.changed(found.version, deadline - Instant::now()).await {
            // It was deleted: show how it ended as far as it is known.
            Ok(now) if now.version == 0 => break,
            Ok(now) => found = now,
            Err(error) => {
                tracing::debug!(%id, %error, "a task cannot be followed just now");
                tokio::time::sleep(OWNER_PAUSE).await;
            }
        }
    }
    found
}

/// Cancel a task.
///
/// A running attempt is not interrupted, but its result is refused. It counts against the queue's limits of concurrency
/// until its worker reports, or its lease ends. Cancelling again is 200, too.
///
/// The same holds for an attempt that a deadline or an erasure ends. After a deadline, it counts for at most the
/// queue's `lease`. The first `extend` after the end is refused. Each further one is refused, too, but keeps the
/// attempt counted for the time that it asks for. A new owner of the queue also looks for such attempts among the
/// newest 1,024 cancelled and 1,024 failed tasks, and counts each for the queue's `lease` after its end.
#[utoipa::path(
    post, operation_id = "cancel_task", path = "/v1/tasks/{id}/cancel", tag = "tasks",
    params(("id" = String, Path, example = "tsk_mail.6h303vaz912sekgbtnhkqjstc6"), WriteHeaders),
    request_body(content = Option<Nothing>, example = json!({})),
    responses(
        (status = 200, description = "The task", body = TaskView),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn cancel(
    Path(id): Path<String>,
    OptionalChange(task): OptionalChange<Nothing>,
) -> Result<Response, Problem> {
    change(id, task.map(|_| Command::Cancel)).await
}

/// Sends a command to a task, and answers with the task after it.
pub async fn change(id: String, change: Change<Command>) -> Result<Response, Problem> {
    let shown = |reply| match reply {
        Reply::Task(state) => Some((StatusCode::OK, *state)),
        _ => None,
    };
    let id = entity_id("task", id)?;
    expiry::wake_for_condition::<Task>(&change.api, &change.headers, &id, Command::Wake).await?;
    let cluster = change.api.cluster.clone();
    let response = resource::write::<Task>(&id, change, shown, rejected).await?;
    if response.headers().contains_key("idempotent-replayed") {
        Box::pin(erased::check_task(&cluster, &id)).await?;
    }
    Ok(response)
}

pub fn rejected(id: &str, reason: &Rejection) -> Problem {
    match reason {
        Rejection::NotFound => Problem::not_found("task", id),
        Rejection::LeaseLost { status } => {
            Problem::new(Code::LeaseLost, format!("{reason}")).with("state", json!(status))
        }
        Rejection::Ended { status } => Problem::illegal_transition("be cancelled", status.name(), &[]),
        Rejection::NotFailed { status } | Rejection::NotEnded { status } => {
            Problem::new(Code::Conflict, reason.to_string()).with("state", json!(status))
        }
        Rejection::OfJob { entity } if let Some(run) = parent::run_of(entity) => {
            let detail = format!("the task reports its outcome to the run {run}, so it cannot be retried or deleted");
            Problem::new(Code::Conflict, detail)
        }
        Rejection::NotReady | Rejection::KeyTaken { .. } | Rejection::OfJob { .. } => {
            Problem::new(Code::Conflict, reason.to_string())
        }
    }
}

/// The id of the new task number `number` of a request. It is the same when a request with a key is repeated.
pub fn new_id(queue: &str, claim: Option<&Claim>, number: usize) -> String {
    match claim {
        Some(claim) => id::derived(queue, "/v1/tasks", &claim.request, number),
        None => id::random(queue),
    }
}
