//! An operator's retry of the dead letter of a task.

use super::effects::{TIMEOUT, again, new_task};
use crate::{
    dispatcher::{self, Enqueue, Enqueued, Retried},
    json::JsonText,
    tasks::{
        NewTask,
        dead_letter::{KEY_SEPARATOR, QUEUE_PREFIX},
    },
};
use quorate_entity::TimedTask;
use quorate_runtime::cluster::{Cluster, TaskContext, TaskError};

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
