//! Several tasks in one request: `POST /v1/tasks/batch` and `POST /v1/queues/{queue}/complete`.

use super::{
    keys,
    openapi::KeyHeader,
    tasks::{new_id, rejected, with_view},
};
use crate::{
    dispatcher::{self, Complete, DoneTask, Enqueue, Refused},
    json::JsonText,
    tasks::{
        NewTask, Rejection, Status, TaskView, id,
        request::{BATCH_MAX, CompleteTasks, CompletedTask, EnqueueTasks, check_size, parse_token},
    },
};
use axum::{
    Json as JsonBody,
    body::Bytes,
    extract::{Path, State},
    http::{StatusCode, Uri},
    response::{IntoResponse, Response},
};
use futures::{StreamExt, TryStreamExt, future::join_all, stream};
use quorate_entity::EntityKey;
use quorate_http::{
    __private::{Area, Rights},
    Api, Routes,
    conditions::Conditions,
    extract::{Json, Params},
    problem::{FieldError, Problem},
    reply, routes,
};
use quorate_runtime::{__private::add_change, cluster::Idempotency};
use serde::Serialize;
use std::{collections::BTreeMap, time::Duration};
use utoipa::ToSchema;

pub fn routes() -> Routes {
    routes![enqueue, complete]
}

/// Maximum size of the payloads that are sent to a queue at once. One message between nodes has room for twice as much.
const SEND_BYTES_MAX: usize = 512 << 10;

/// Number of tasks of a repeated batch that are looked up at the same time.
const VIEWS_IN_PROGRESS: usize = 32;

/// Room for a task in such a message, without its payload or its result.
const TASK_BYTES: usize = 512;

/// Maximum time for a part of a batch. It has more to do than a single write.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The tasks of a batch, in the order of the request.
#[derive(Debug, Serialize, ToSchema)]
pub struct EnqueuedTasks {
    pub tasks: Vec<TaskView>,
}

/// Enqueue up to 1,000 tasks.
///
/// If one of them is invalid, none is enqueued. Each is answered as by `POST /v1/tasks`, in the same order. They are not
/// one transaction: after an error other than 4xx some may exist. Send the request again with the same
/// `Idempotency-Key`, and the rest is enqueued.
#[utoipa::path(
    post, operation_id = "enqueue_tasks", path = "/v1/tasks/batch", tag = "tasks", params(KeyHeader),
    request_body = EnqueueTasks,
    responses((status = 201, description = "The tasks", body = EnqueuedTasks)),
)]
pub async fn enqueue(
    State(api): State<Api>,
    uri: Uri,
    rights: Rights,
    conditions: Conditions,
    Json { value, bytes }: Json<EnqueueTasks>,
) -> Result<Response, Problem> {
    value.tasks.iter().try_for_each(|task| rights.require(Area::Queues, &task.queue))?;
    Params::none(&uri)?;
    conditions.refuse_version("new tasks have no version")?;
    check_count(value.tasks.len())?;
    let (mut errors, mut tasks, now_ms) = (Vec::new(), Vec::new(), api.cluster.now_ms());
    for (number, task) in value.tasks.into_iter().enumerate() {
        let queue = task.queue.clone();
        tasks.push((queue, task.into_new(&format!("tasks[{number}]."), now_ms, &mut errors)?));
    }
    let claim = async |body: Bytes| keys::claim(&api, &conditions, &body, errors.clone()).await;
    let claim = keys::ignoring_hooks(&api, &conditions, bytes, claim).await?;
    let mut queues = BTreeMap::<String, Vec<(usize, NewTask)>>::new();
    for (number, (queue, mut new)) in tasks.into_iter().enumerate() {
        new.id = new_id(&queue, claim.as_ref(), number);
        queues.entry(queue).or_default().push((number, new));
    }
    let replayed = claim.as_ref().is_some_and(|claim| claim.is_repeated);
    let idempotency = claim.map(|claim| claim.idempotency);
    let sent = queues.into_iter().map(|(queue, tasks)| enqueue_all(&api, queue, tasks, idempotency.clone()));
    let mut enqueued = Vec::new();
    for tasks in join_all(sent).await {
        enqueued.extend(tasks?);
    }
    enqueued.sort_unstable_by_key(|(number, _)| *number);
    let tasks = enqueued.into_iter().map(|(_, view)| view).collect();
    let mut response = (StatusCode::CREATED, JsonBody(EnqueuedTasks { tasks })).into_response();
    if replayed {
        reply::mark_replayed(&mut response);
    }
    Ok(response)
}

fn check_count(count: usize) -> Result<(), Problem> {
    match (1..=BATCH_MAX).contains(&count) {
        true => Ok(()),
        false => {
            let detail = format!("must have 1 to {BATCH_MAX} entries, has {count}");
            Err(Problem::validation(vec![FieldError { field: "tasks".into(), detail }]))
        }
    }
}

/// Enqueues tasks in one queue. Returns each with its number.
async fn enqueue_all(
    api: &Api,
    queue: String,
    tasks: Vec<(usize, NewTask)>,
    idempotency: Option<Idempotency>,
) -> Result<Vec<(usize, TaskView)>, Problem> {
    let mut done = Vec::with_capacity(tasks.len());
    for part in parts(tasks, |(_, task)| task.payload.len() + TASK_BYTES) {
        let (numbers, tasks): (Vec<_>, Vec<_>) = part.into_iter().unzip();
        let request = Enqueue { queue: queue.clone(), tasks: tasks.clone(), idempotency: idempotency.clone() };
        let answers = counted(dispatcher::enqueue(&api.cluster, request, TIMEOUT).await)?;
        let each = tasks.into_iter().zip(answers);
        let views: Vec<_> =
            each.map(|(new, answer)| with_view(api, &queue, new, idempotency.as_ref(), answer)).collect();
        let views: Vec<_> = stream::iter(views).buffered(VIEWS_IN_PROGRESS).try_collect().await?;
        done.extend(numbers.into_iter().zip(views).map(|(number, (_, view))| (number, view)));
    }
    Ok(done)
}

/// Counts a part that may have taken effect, so that the refusal of another part does not become that of the request.
fn counted<T>(part: Result<T, Refused>) -> Result<T, Refused> {
    if dispatcher::may_have_effect(&part) {
        add_change();
    }
    part
}

/// Splits tasks or documents into parts that fit into a message between nodes. `size` is in bytes.
pub fn parts<T>(tasks: Vec<T>, size: impl Fn(&T) -> usize) -> Vec<Vec<T>> {
    let (mut parts, mut part_bytes) = (Vec::<Vec<T>>::new(), 0);
    for task in tasks {
        let bytes = size(&task);
        match parts.last_mut().filter(|_| part_bytes + bytes <= SEND_BYTES_MAX) {
            Some(part) => {
                part.push(task);
                part_bytes += bytes;
            }
            None => {
                parts.push(vec![task]);
                part_bytes = bytes;
            }
        }
    }
    parts
}

/// The results of a batch, in the order of the request.
#[derive(Debug, Serialize, ToSchema)]
pub struct CompletedTasks {
    pub tasks: Vec<CompletedTaskView>,
}

/// One completed task, or the reason why it was refused.
#[derive(Debug, Serialize, ToSchema)]
pub struct CompletedTaskView {
    pub id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(inline, nullable = false)]
    pub status: Option<Status>,
    /// The code of the problem, for example `lease-lost`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub code: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub detail: Option<String>,
}

/// Complete up to 1,000 tasks of a queue.
///
/// Each is completed or refused by itself, as by `POST /v1/tasks/{id}/complete`. A refused one has a `code` instead of a
/// `status`.
#[utoipa::path(
    post, operation_id = "complete_tasks", path = "/v1/queues/{queue}/complete", tag = "workers",
    params(("queue" = String, Path, example = "mail"), KeyHeader),
    request_body = CompleteTasks,
    responses((status = 200, description = "The results", body = CompletedTasks)),
)]
pub async fn complete(
    State(api): State<Api>,
    Path(name): Path<String>,
    uri: Uri,
    conditions: Conditions,
    Json { value, bytes }: Json<CompleteTasks>,
) -> Result<Response, Problem> {
    Params::none(&uri)?;
    conditions.refuse_version("several tasks have no common version")?;
    let name = id::checked("queue", name)?;
    check_count(value.tasks.len())?;
    let (mut errors, mut tasks) = (Vec::new(), Vec::with_capacity(value.tasks.len()));
    for (number, CompletedTask { id, lease_token, result, .. }) in value.tasks.into_iter().enumerate() {
        if id::queue_of(&id) != Some(name.as_str()) || EntityKey::check_id(&id).is_err() {
            let detail = format!("names no task of the queue `{name}`");
            errors.push(FieldError { field: format!("tasks[{number}].id"), detail });
        }
        if let Some(result) = &result {
            check_size(&format!("tasks[{number}].result"), result)?;
        }
        tasks.push(DoneTask { id, token: parse_token(&lease_token), result });
    }
    let claim = async |body: Bytes| keys::claim(&api, &conditions, &body, errors.clone()).await;
    let claim = keys::ignoring_hooks(&api, &conditions, bytes, claim).await?;
    let claimed = claim.as_ref().map(|claim| claim.request.clone());
    let mut completed = Vec::with_capacity(tasks.len());
    for tasks in parts(tasks, |task| task.result.as_ref().map_or(0, JsonText::len) + TASK_BYTES) {
        let request = Complete { queue: name.clone(), tasks: tasks.clone() };
        let results = counted(dispatcher::complete(&api.cluster, request, claimed.clone(), TIMEOUT).await)?;
        completed.extend(tasks.into_iter().zip(results).map(|(task, result)| CompletedTaskView::of(task.id, result)));
    }
    let mut response = JsonBody(CompletedTasks { tasks: completed }).into_response();
    if claim.is_some_and(|claim| claim.is_repeated) {
        reply::mark_replayed(&mut response);
    }
    Ok(response)
}

impl CompletedTaskView {
    fn of(id: String, result: Result<(), Rejection>) -> Self {
        match result {
            Ok(()) => Self { id, status: Some(Status::Succeeded), code: None, detail: None },
            Err(reason) => {
                let problem = rejected(&id, &reason);
                Self { id, status: None, code: Some(problem.code.as_str()), detail: Some(problem.detail) }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_batch_is_sent_in_parts_and_keeps_its_order() {
        let sizes = [10, SEND_BYTES_MAX, 1, SEND_BYTES_MAX / 2, SEND_BYTES_MAX / 4, SEND_BYTES_MAX / 4];
        let parts = parts(sizes.to_vec(), |size| *size + TASK_BYTES);
        assert_eq!(parts.concat(), sizes);
        assert_eq!(parts.iter().map(Vec::len).collect::<Vec<_>>(), [1, 1, 3, 1]);
    }
}
