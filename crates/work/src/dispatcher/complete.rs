//! Completes several tasks of a queue.

use super::{Dispatcher, Refused, Reply, Request, commands::Commands, notes::Notes, outlives_keys, stopping::Notice};
use crate::{
    json::JsonText,
    tasks::{self, Rejection, Task},
};
use futures::future::join_all;
use quorate_runtime::cluster::{AskError, AskOptions, Cluster, Idempotency, Unavailable};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Tasks of one queue that their worker has done.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Complete {
    pub queue: String,
    pub tasks: Vec<DoneTask>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DoneTask {
    pub id: String,
    pub token: u64,
    pub result: Option<JsonText>,
}

/// Completes tasks, each by itself. The results are in the order of the request. After an error, some of them may be
/// completed; the same request completes the rest. `name` names a request that has an idempotency key.
pub async fn complete(
    cluster: &Cluster,
    request: Complete,
    name: Option<String>,
    timeout: Duration,
) -> Result<Vec<Result<(), Rejection>>, Refused> {
    let queue = request.queue.clone();
    let request = match name {
        Some(name) => Request::CompleteOnce(request, name),
        None => Request::Complete(request),
    };
    match cluster.ask_owner::<Dispatcher>(&queue, &request, timeout).await? {
        Reply::Completed(answer) => answer,
        _ => Err(Unavailable::unexpected_reply().into()),
    }
}

/// The owner's handler of a [`Complete`].
pub(super) struct Completion<'a> {
    pub commands: &'a Commands<Task>,
    pub notes: &'a Notes<Task>,
}

impl Completion<'_> {
    pub async fn complete(&self, request: Complete, name: Option<&str>) -> Result<Vec<Result<(), Rejection>>, Refused> {
        let cluster = self.commands.cluster()?;
        let completed = request.tasks.into_iter().map(|task| self.complete_one(&cluster, task, name));
        self.commands.join_results(join_all(completed).await)
    }

    async fn complete_one(
        &self,
        cluster: &Cluster,
        task: DoneTask,
        name: Option<&str>,
    ) -> Result<Result<(), Rejection>, Refused> {
        let is_deleted_since = |state: &tasks::State| state.later.is_deleted && state.is_settled_by(task.token);
        if name.is_some() && self.commands.shard.look::<Task, _>(&task.id, is_deleted_since)? == Some(true) {
            return Ok(Ok(()));
        }
        // A task recognises a repetition by its token. The answer is stored only if the task may be deleted before the key.
        let stays = |task: &tasks::State| task.spec.as_ref().is_some_and(|spec| outlives_keys(cluster, &spec.policy));
        let idempotency = match name {
            Some(name) if self.commands.shard.look::<Task, _>(&task.id, stays)? != Some(true) => {
                Some(Idempotency { key: format!("{name}-{:x}", task.token), fingerprint: [0; 16] })
            }
            _ => None,
        };
        let command = tasks::Command::Complete { token: task.token, result: task.result };
        match self.commands.ask(cluster, &task.id, command, AskOptions { idempotency, ..AskOptions::default() }).await {
            Ok(answer) => {
                metrics::counter!("quorate_queue_tasks_total", "event" => "completed")
                    .increment(u64::from(!answer.replayed));
                Ok(Ok(()))
            }
            Err(AskError::Rejected(rejection) | AskError::RejectedBefore(rejection)) => {
                let notice = Notice { id: task.id, token: task.token, lease_ms: None };
                Box::pin(self.notes.note_stopping(&notice)).await?;
                Ok(Err(rejection))
            }
            Err(error) => Err(error.into()),
        }
    }
}
