//! Wakes tasks whose time has come.

use super::{Dispatcher, index};
use crate::tasks;
use futures::future::join_all;
use quorate_runtime::cluster::AskOptions;
use std::{sync::Arc, time::Duration};

/// Maximum number of tasks that are woken at once.
pub const WAKE_STEP: usize = 256;
/// Pause after tasks could not be woken.
const WAKE_PAUSE: Duration = Duration::from_millis(100);

impl Dispatcher {
    /// Wakes tasks when their time has come: the end of a delay, a lease, a deadline or a retention.
    pub(super) async fn wake_due(self: Arc<Self>) {
        loop {
            let now_ms = self.shard.now_ms();
            let due = self.index.lock().due(&self.shard, now_ms, WAKE_STEP);
            match due {
                Ok(index::Due::Now(ids)) => {
                    if !self.wake(&ids).await {
                        tokio::time::sleep(WAKE_PAUSE).await;
                    }
                }
                Ok(index::Due::At(Some(at_ms))) => {
                    tokio::select! {
                        () = self.shard.sleep_until(at_ms) => {}
                        () = self.due_changed.notified() => {}
                    }
                }
                Ok(index::Due::At(None)) => self.due_changed.notified().await,
                Err(error) => {
                    tracing::error!(%error, "the dispatcher cannot read the tasks that are due");
                    tokio::time::sleep(WAKE_PAUSE).await;
                }
            }
        }
    }

    /// Returns `false` if some tasks must be woken again.
    pub(super) async fn wake(&self, ids: &[Arc<str>]) -> bool {
        let Ok(cluster) = self.cluster() else { return false };
        let wake = self.wake_command();
        let woken = join_all(ids.iter().map(|id| {
            let woken = self.ask(&cluster, id, wake.clone(), AskOptions::default());
            async { woken.await.is_ok() }
        }));
        let all = woken.await.into_iter().all(|woken| woken);
        // A task that was not woken is due again.
        ids.iter().for_each(|id| self.update(id));
        all
    }

    /// Tasks whose deadline passes while they wait can be very many. They get at most half of the room for dead letters, so
    /// that they push no other letter out.
    pub(super) fn wake_command(&self) -> tasks::Command {
        match self.shard.has_many_dead_letters() {
            true => tasks::Command::WakeWithoutLetter,
            false => tasks::Command::Wake,
        }
    }
}
