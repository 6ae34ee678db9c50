//! The dead letters of clients' tasks, and an operator's retry of one.
//!
//! A letter outlives its task. So it contains the queue, the payload and the unique key, from which the task is created
//! again.

use crate::{
    dispatcher::{self, Enqueue, Enqueued, NewTask, Retried},
    effects::{TIMEOUT, again, new_task},
    json::JsonText,
    tasks::Spec,
};
use quorate_entity::{Effect, Task as EffectTask, TimedTask};
use quorate_runtime::cluster::{Cluster, TaskContext, TaskError};

/// The prefix of the handler name. No handler in Rust has such a name, so none gets the payload of a client.
const QUEUE_PREFIX: &str = "queue:";
/// Separates the id of the task from its unique key in the tag. Operators see a tag only up to this character.
const KEY_SEPARATOR: char = '\0';

/// The effect that leaves the dead letter of a task.
pub fn effect(id: &str, spec: &Spec, attempts: u32, error: String) -> Effect {
    let tag = spec.unique_key.as_ref().map_or_else(|| id.to_owned(), |key| format!("{id}{KEY_SEPARATOR}{key}"));
    let task = EffectTask::new(format!("{QUEUE_PREFIX}{}", spec.queue), tag, spec.payload.as_str().as_bytes().to_vec());
    Effect::dead_letter(task, attempts, error)
}

/// Runs the task of a dead letter again. If another task has its unique key, the error makes it a dead letter again.
pub async fn retry(cluster: &Cluster, context: &TaskContext, letter: TimedTask) -> Result<(), TaskError> {
    let queue = letter.task.handler.strip_prefix(QUEUE_PREFIX).unwrap_or(&letter.task.handler);
    let holder = match dispatcher::retry(cluster, queue, &context.entity_id, TIMEOUT).await.map_err(again)? {
        Retried::Done => None,
        Retried::KeyTaken { by } => Some(by),
        Retried::NotFound => create_again(cluster, queue, context, &letter).await?,
    };
    holder.map_or(Ok(()), |id| {
        Err(TaskError::Fatal(format!(
            "not retried: the task {id} has the same `unique_key`; retry when that one has ended"
        )))
    })
}

/// Creates a task in place of a deleted one, or returns the id of the task that has its unique key.
async fn create_again(
    cluster: &Cluster,
    queue: &str,
    context: &TaskContext,
    letter: &TimedTask,
) -> Result<Option<String>, TaskError> {
    let text = String::from_utf8(letter.task.payload.clone()).map_err(|error| TaskError::Fatal(error.to_string()))?;
    let unique_key = letter.task.tag.split_once(KEY_SEPARATOR).map(|(_, key)| key.to_owned());
    let new = NewTask { unique_key, ..new_task(queue, context, letter, JsonText::from_checked(text)) };
    let request = Enqueue { queue: queue.to_owned(), tasks: vec![new], idempotency: None };
    match dispatcher::enqueue(cluster, request, TIMEOUT).await.map_err(again)?.pop() {
        Some(Enqueued::Exists { id, .. }) => Ok(Some(id)),
        _ => Ok(None),
    }
}
