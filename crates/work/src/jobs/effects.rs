//! Tasks of entities ([`Effect::job`](quorate_entity::Effect::job)) without a handler in this program: a queue of that
//! name, which workers outside serve.
//!
//! ```text
//! entity ─▶ effect ─▶ fallback: create the queue's task, wait ─▶ worker ─▶ result ─▶ Entity::task_finished
//! ```
//!
//! The id of the queue's task follows from the effect, so the next owner of the entity waits for the same task. Payload
//! and result are MessagePack for the entity and JSON for the worker.

use super::dead_letters;
use crate::{
    dispatcher::{Enqueue, enqueue},
    json::JsonText,
    tasks::{End, Extras, NewTask, Phase, State, Task, id, request::JSON_BYTES_MAX},
};
use quorate_entity::{Entity, TimedTask, codec};
use quorate_runtime::cluster::{Cluster, Consistency, NodeHandle, TaskContext, TaskError};
use serde_json::Value;
use std::time::Duration;

pub const TIMEOUT: Duration = Duration::from_secs(10);
/// Length of one wait for a change of the task.
const WAIT: Duration = Duration::from_secs(60);

pub fn again(why: impl ToString) -> TaskError {
    TaskError::Retry(why.to_string())
}

/// Sends an entity's job to a queue, and waits for its result.
pub async fn run(node: NodeHandle, context: TaskContext, timed: TimedTask) -> Result<Vec<u8>, TaskError> {
    let cluster = node.cluster().ok_or_else(|| again("this node is stopping"))?;
    if context.entity_type == Task::TYPE {
        return dead_letters::retry(&cluster, &context, timed).await.map(|()| Vec::new());
    }
    let queue = timed.task.handler.clone();
    if !id::is_queue(&queue) {
        return Err(TaskError::Fatal(format!("no task handler `{queue}` is registered, and no queue has such a name")));
    }
    let payload = payload(&timed.task.payload)?;
    let requested_by = Some(format!("{}/{}", context.entity_type, context.entity_id));
    let new = NewTask { requested_by, ..new_task(&queue, &context, &timed, payload) };
    let id = new.id.clone();
    enqueue(&cluster, Enqueue { queue, tasks: vec![new], idempotency: None }, TIMEOUT).await.map_err(again)?;
    until_ended(&cluster, &id).await
}

/// The payload as JSON. Bytes are JSON text.
fn payload(bytes: &[u8]) -> Result<JsonText, TaskError> {
    let read = codec::decode::<Value>("task payload", bytes).or_else(|_| serde_json::from_slice(bytes));
    let value = read.map_err(|error| TaskError::Fatal(format!("the payload cannot be written as JSON: {error}")))?;
    let payload = JsonText::from_checked(value.to_string());
    match payload.len() {
        0..=JSON_BYTES_MAX => Ok(payload),
        size => Err(TaskError::Fatal(format!("the payload takes {size} bytes as JSON; the limit is {JSON_BYTES_MAX}"))),
    }
}

/// The task of a queue that does the work of an effect.
pub fn new_task(queue: &str, context: &TaskContext, timed: &TimedTask, payload: JsonText) -> NewTask {
    NewTask {
        id: id::derived(queue, "effects", &context.idempotency_key, 0),
        payload,
        run_at_ms: timed.run_at_ms,
        deadline_ms: timed.deadline_ms,
        priority: 0,
        unique_key: None,
        retry: timed.task.retry,
        requested_by: None,
        extras: Extras::default(),
    }
}

async fn until_ended(cluster: &Cluster, id: &str) -> Result<Vec<u8>, TaskError> {
    let task = cluster.entity::<Task>(id);
    let mut found = task.state(Consistency::Linearizable).await.map_err(again)?;
    loop {
        match (&found.state, found.version) {
            (_, 0) => return Err(TaskError::Fatal("the task was deleted before its result was read".into())),
            (State { phase: Phase::Ended(end), result, last_error, .. }, _) => {
                return match end {
                    End::Succeeded => output(id, result.as_ref()),
                    End::Failed => Err(TaskError::Fatal(last_error.clone().unwrap_or_default())),
                    End::Cancelled => Err(TaskError::Fatal("the task was cancelled".into())),
                };
            }
            _ => found = task.changed(found.version, WAIT).await.map_err(again)?,
        }
    }
}

/// The result for the entity. MessagePack cannot hold all JSON that a worker may report.
fn output(id: &str, result: Option<&JsonText>) -> Result<Vec<u8>, TaskError> {
    let value: Value = serde_json::from_str(result.map_or("null", JsonText::as_str)).map_err(|error| {
        TaskError::Fatal(format!("the task {id} has succeeded, but an entity cannot read its result: {error}"))
    })?;
    codec::encode("task result", &value).map_err(|error| TaskError::Fatal(error.to_string()))
}
