//! Enqueues the task of a schedule.

use super::effects::TIMEOUT;
use crate::{
    dispatcher::{Enqueue, enqueue},
    schedules::Occurrence,
    tasks::NewTask,
};
use quorate_runtime::cluster::{Idempotency, NodeHandle, TaskError};

/// Enqueues the task. Repetitions find it under its id.
#[doc(hidden)]
pub async fn run(node: NodeHandle, occurrence: Occurrence) -> Result<(), TaskError> {
    let again = |why: String| TaskError::Retry(why);
    let cluster = node.cluster().ok_or_else(|| again("this node is stopping".into()))?;
    let Occurrence { key, id, task } = occurrence;
    let (queue, mut errors) = (task.queue.clone(), Vec::new());
    let new = task.into_new("", cluster.now_ms(), &mut errors);
    let new = NewTask { id, ..new.map_err(|problem| TaskError::Fatal(problem.detail))? };
    if let Some(error) = errors.first() {
        return Err(TaskError::Fatal(format!("{}: {}", error.field, error.detail)));
    }
    let idempotency = Some(Idempotency { key, fingerprint: [0; 16] });
    let request = Enqueue { queue, tasks: vec![new], idempotency };
    enqueue(&cluster, request, TIMEOUT).await.map(drop).map_err(|refused| again(refused.to_string()))
}
