//! Unique keys: a queue has at most one task with a key that has not ended. A task takes its key when it is created, and
//! again when it is retried.

use super::{Dispatcher, Refused, Reply, Request};
use crate::tasks::{
    self, End, Holder, Phase, Rejection, State, Task,
    state::{UNIQUE, unique},
};
use quorate_runtime::cluster::{AskError, AskOptions, Cluster, Unavailable};
use serde::{Deserialize, Serialize};
use std::{sync::Arc, time::Duration};
use tokio::sync::OwnedMutexGuard;

/// The result of a retry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Retried {
    /// The task is queued again, or had not failed.
    Done,
    /// The task stays failed, because another one has its unique key.
    KeyTaken {
        by: String,
    },
    NotFound,
}

/// Runs a failed task again, with all attempts.
pub async fn retry(cluster: &Cluster, queue: &str, id: &str, timeout: Duration) -> Result<Retried, Refused> {
    match cluster.ask_owner::<Dispatcher>(queue, &Request::Retry(id.to_owned()), timeout).await? {
        Reply::Retried(answer) => answer,
        _ => Err(Unavailable::mixed_up().into()),
    }
}

impl Dispatcher {
    /// Hold the lock from [`Dispatcher::holder`] until the outcome of the command that takes the key is known.
    pub(super) async fn lock_unique(&self, queue: &str, key: &str) -> OwnedMutexGuard<()> {
        self.locks.lock(format!("unique {}", unique(queue, key))).await
    }

    /// The task that has a unique key. One whose time is up is ended first, and so frees the key.
    pub(super) async fn holder(&self, cluster: &Cluster, queue: &str, key: &str) -> Result<Option<Holder>, Refused> {
        loop {
            let places = self.shard.places::<Task>((UNIQUE, &unique(queue, key)), None, 1)?;
            let Some(id) = places.into_iter().next().map(|place| place.id) else { return Ok(None) };
            match self.shard.look_with_version::<Task, _>(&id, State::clone)? {
                Some((version, state)) if !state.at(self.shard.now_ms()).state.status().has_ended() => {
                    return Ok(Some(Holder { id, state, version }));
                }
                _ => _ = self.ask(cluster, &id, self.wake_command(), AskOptions::default()).await?,
            }
        }
    }

    pub(super) async fn retry(self: Arc<Self>, id: String) -> Result<Retried, Refused> {
        let cluster = self.cluster()?;
        let spec = self.shard.look::<Task, _>(&id, |task| task.spec.clone())?.flatten();
        let mut _one_at_a_time = None;
        if let Some(tasks::Spec { queue, unique_key: Some(key), .. }) = &spec {
            _one_at_a_time = Some(self.lock_unique(queue, key).await);
            if let Some(holder) = self.holder(&cluster, queue, key).await?.filter(|holder| holder.id != id) {
                let has_failed = self.shard.look::<Task, _>(&id, |task| task.phase == Phase::Ended(End::Failed))?;
                return Ok(if has_failed == Some(false) { Retried::Done } else { Retried::KeyTaken { by: holder.id } });
            }
        }
        match self.ask_until_known(&cluster, &id, tasks::Command::Retry).await {
            Ok(_) => Ok(Retried::Done),
            Err(AskError::Rejected(Rejection::NotFound)) => Ok(Retried::NotFound),
            Err(error) => Err(error.into()),
        }
    }
}
