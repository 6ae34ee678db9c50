//! Unique keys: a queue has at most one task with a key that has not ended. A task takes its key when it is created, and
//! again when it is retried.

use super::{Dispatcher, Refused};
use crate::tasks::{
    Holder, State, Task,
    rows::{UNIQUE, unique},
};
use quorate_runtime::cluster::{AskOptions, Cluster};
use tokio::sync::OwnedMutexGuard;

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
                    return Ok(Some(Holder { id, version, state }));
                }
                _ => {
                    _ = self
                        .ask(cluster, &id, super::wake::task_wake_command(&self.shard), AskOptions::default())
                        .await?
                }
            }
        }
    }
}
