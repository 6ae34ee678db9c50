//! Wakes tasks whose time has come.

use super::{Dispatcher, Reply, Request, commands::Commands, index, leasable::Leasable, tracker::Tracker};
use crate::tasks::{self, rows::DUE};
use futures::future::join_all;
use quorate_runtime::cluster::{AskOptions, Cluster, OwnedShard, Unavailable};
use std::{sync::Arc, time::Duration};

/// Maximum number of tasks that are woken at once.
pub const WAKE_STEP: usize = 256;
/// Pause after tasks could not be woken.
const WAKE_PAUSE: Duration = Duration::from_millis(100);

/// Wakes all tasks that are due, for tests that move the clock. Returns the next time at which a delay, a pause, a lease
/// or a deadline ends, in milliseconds since the epoch. The end of a retention does not count.
///
/// # Errors
/// The owner of a shard did not finish within `timeout`.
pub async fn settle_tasks(cluster: &Cluster, timeout: Duration) -> Result<Option<u64>, Unavailable> {
    let mut times_ms = Vec::new();
    for reply in cluster.ask_owners::<Dispatcher>(&Request::Settle, timeout).await? {
        let Reply::Settled(next_ms) = reply else { return Err(Unavailable::unexpected_reply()) };
        times_ms.extend(next_ms?);
    }
    Ok(times_ms.into_iter().min())
}

pub struct Waker<E> {
    shard: OwnedShard,
    commands: Arc<Commands<E>>,
    tracker: Arc<Tracker<E>>,
}

impl<E: Leasable> Waker<E> {
    pub fn start(commands: &Arc<Commands<E>>, tracker: &Arc<Tracker<E>>) -> Arc<Self> {
        let waker =
            Arc::new(Self { shard: tracker.shard.clone(), commands: commands.clone(), tracker: tracker.clone() });
        waker.shard.spawn(waker.clone().wake_due());
        waker
    }

    /// One shard's part of [`settle_tasks`].
    pub async fn settle(&self) -> Result<Option<u64>, Unavailable> {
        let (now_ms, mut after) = (self.shard.now_ms(), None);
        loop {
            let mut found = self.shard.places::<E>((DUE, ""), after.as_ref(), WAKE_STEP)?;
            let due = found.iter().take_while(|place| place.order <= now_ms);
            let due: Vec<Arc<str>> = due.map(|place| place.id.as_str().into()).collect();
            if !due.is_empty() {
                if !self.wake(&due).await {
                    return Err(Unavailable::OutcomeUnknown { shard: self.shard.id() });
                }
                continue;
            }
            for place in &found {
                if self.shard.look::<E, _>(&place.id, E::has_ended)? == Some(false) {
                    return Ok(Some(place.order));
                }
            }
            if found.len() < WAKE_STEP {
                return Ok(None);
            }
            after = found.pop();
        }
    }

    /// Wakes tasks when their time has come: the end of a delay, a lease, a deadline or a retention.
    async fn wake_due(self: Arc<Self>) {
        loop {
            self.shard.until_not_held().await;
            let now_ms = self.shard.now_ms();
            let due = self.tracker.index.lock().due(&self.shard, now_ms, WAKE_STEP);
            match due {
                Ok(index::Due::Now(ids)) => {
                    if !self.wake(&ids).await {
                        tokio::time::sleep(WAKE_PAUSE).await;
                    }
                }
                Ok(index::Due::At(Some(at_ms))) => {
                    tokio::select! {
                        () = self.shard.sleep_until(at_ms) => {}
                        () = self.tracker.due_changed.notified() => {}
                    }
                }
                Ok(index::Due::At(None)) => self.tracker.due_changed.notified().await,
                Err(error) => {
                    tracing::error!(%error, "the dispatcher cannot read the tasks that are due");
                    tokio::time::sleep(WAKE_PAUSE).await;
                }
            }
        }
    }

    /// Returns `false` if some tasks must be woken again.
    pub async fn wake(&self, ids: &[Arc<str>]) -> bool {
        let Ok(cluster) = self.commands.cluster() else { return false };
        let asks = ids.iter().zip(E::wake_commands(&self.shard, ids));
        let asks: Vec<_> =
            asks.map(|(id, command)| self.commands.ask(&cluster, id, command, AskOptions::default())).collect();
        let all = join_all(asks).await.iter().all(Result::is_ok);
        // A task that was not woken is due again.
        ids.iter().for_each(|id| self.tracker.update(id));
        all
    }
}

/// Tasks whose deadline passes while they wait can be very many. While a member of the last release limits the dead
/// letters, they get at most half of the room, so that they push no other letter out.
pub(super) fn task_wake_command(shard: &OwnedShard) -> tasks::Command {
    match shard.has_many_dead_letters() {
        true => tasks::Command::WakeWithoutLetter,
        false => tasks::Command::Wake,
    }
}
