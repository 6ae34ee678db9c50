//! Completes several tasks of a queue.

use super::{Dispatcher, Refused, Reply, Request};
use crate::{
    json::JsonText,
    tasks::{self, Rejection},
};
use futures::future::join_all;
use quorate_runtime::cluster::{AskError, AskOptions, Cluster, Unavailable};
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
/// completed; the same request completes the rest.
pub async fn complete(
    cluster: &Cluster,
    request: Complete,
    timeout: Duration,
) -> Result<Vec<Result<(), Rejection>>, Refused> {
    let queue = request.queue.clone();
    match cluster.ask_owner::<Dispatcher>(&queue, &Request::Complete(request), timeout).await? {
        Reply::Completed(answer) => answer,
        _ => Err(Unavailable::mixed_up().into()),
    }
}

impl Dispatcher {
    pub(super) async fn complete(&self, request: Complete) -> Result<Vec<Result<(), Rejection>>, Refused> {
        let cluster = self.cluster()?;
        let completed = request.tasks.into_iter().map(|task| self.complete_one(&cluster, task));
        join_all(completed).await.into_iter().collect()
    }

    async fn complete_one(&self, cluster: &Cluster, task: DoneTask) -> Result<Result<(), Rejection>, Refused> {
        let command = tasks::Command::Complete { token: task.token, result: task.result };
        match self.ask(cluster, &task.id, command, AskOptions::default()).await {
            Ok(_) => {
                metrics::counter!("quorate_queue_tasks_total", "event" => "completed").increment(1);
                Ok(Ok(()))
            }
            Err(AskError::Rejected(rejection)) => Ok(Err(rejection)),
            Err(error) => Err(error.into()),
        }
    }
}
