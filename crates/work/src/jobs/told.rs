//! An operator's retry of the dead letter of a tell that a workflow has refused.

use super::effects::again;
use crate::{dispatcher::runs::ask_once, runs::messages::Command};
use quorate_runtime::cluster::{AskOptions, Idempotency, NodeHandle, TaskContext, TaskError};

/// Sends the command again. A refusal makes it a dead letter again.
pub async fn run(node: NodeHandle, context: TaskContext, command: Command) -> Result<(), TaskError> {
    let cluster = node.cluster().ok_or_else(|| again("this node is stopping"))?;
    let idempotency = Some(Idempotency { key: context.idempotency_key.clone(), fingerprint: [0; 16] });
    let options = AskOptions { idempotency, ..AskOptions::default() };
    match ask_once(&cluster, &context.entity_id, command, options, |_| true).await {
        Ok(_) => Ok(()),
        Err(error) if error.rejection().is_some() => Err(TaskError::Fatal(error.to_string())),
        Err(error) => Err(again(error)),
    }
}
