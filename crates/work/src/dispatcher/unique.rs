//! Unique keys: a queue has at most one task with a key that has not ended. A task takes its key when it is created, and
//! again when it is retried.

use super::{Refused, commands::Commands, keyed_locks::KeyedLocks, wake::task_wake_command};
use crate::tasks::{
    Holder, State, Task,
    rows::{UNIQUE, unique},
};
use quorate_runtime::cluster::{AskOptions, Cluster};
use std::sync::Arc;
use tokio::sync::OwnedMutexGuard;

pub struct UniqueKeys {
    commands: Arc<Commands<Task>>,
    locks: KeyedLocks,
}

impl UniqueKeys {
    pub fn new(commands: &Arc<Commands<Task>>) -> Arc<Self> {
        Arc::new(Self { commands: commands.clone(), locks: KeyedLocks::default() })
    }

    /// Hold the lock from [`Self::holder`] until the outcome of the command that takes the key is known.
    pub async fn lock(&self, queue: &str, key: &str) -> OwnedMutexGuard<()> {
        self.locks.lock(unique(queue, key)).await
    }

    /// The task that has a unique key. One whose time is up is ended first, and so frees the key.
    pub async fn holder(&self, cluster: &Cluster, queue: &str, key: &str) -> Result<Option<Holder>, Refused> {
        let shard = &self.commands.shard;
        loop {
            let places = shard.places::<Task>((UNIQUE, &unique(queue, key)), None, 1)?;
            let Some(id) = places.into_iter().next().map(|place| place.id) else { return Ok(None) };
            match shard.look_with_version::<Task, _>(&id, State::clone)? {
                Some((version, state)) if !state.at(shard.now_ms()).state.status().has_ended() => {
                    return Ok(Some(Holder { id, version, state }));
                }
                _ => _ = self.commands.ask(cluster, &id, task_wake_command(shard), AskOptions::default()).await?,
            }
        }
    }
}
