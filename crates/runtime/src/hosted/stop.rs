//! Stops one instance.
//!
//! ```text
//! the requests that have begun, and accepted casts ─▶ the actor's own messages ─▶ post_stop ─▶ kill
//! ```

use super::{
    Hosting,
    lease::Holder,
    marker::Marker,
    slot::{Phase, Slot},
};
use crate::clock::deadline_after;
use ractor::ActorCell;
use std::{pin::pin, time::Duration};
use tokio::{
    task::JoinHandle,
    time::{Instant, sleep, sleep_until, timeout, timeout_at},
};

/// The time for `post_stop`. By default, the work before it gets at least as long.
const STOP_TIME: Duration = Duration::from_millis(2_500);
/// By default, the work ends after this time, however long its callers wait. A node has 30 s for its whole stop.
const WORK_MAX: Duration = Duration::from_secs(25);
/// By default, an actor begins casts for this time. Other requests wait meanwhile, by default for 10 s.
const CASTS_TIME: Duration = Duration::from_secs(5);
/// The part of [`STOP_TIME`] that the work gets if the shard is lost.
const LOST_WORK_TIME: Duration = Duration::from_secs(1);

/// The reason for which the keeper stops an instance.
#[derive(Clone, Copy)]
pub enum Stop {
    /// A hand-over, a resharding, the stop of the node, or idleness.
    Planned {
        began: Instant,
    },
    /// The session has ended without a warning, so another node may start the actor.
    ShardLost,
    LeaseLost,
    /// An operator has asked for a restart.
    Restart,
}

/// Kills its actor when it is dropped.
pub struct Instance {
    pub actor: ActorCell,
    pub task: JoinHandle<()>,
}

impl Drop for Instance {
    fn drop(&mut self) {
        self.actor.kill();
    }
}

impl Stop {
    /// The time until which the instance may begin accepted casts. The next instance gets the rest.
    pub fn casts_until(self, hosting: &Hosting) -> Instant {
        match self {
            Self::Planned { began } => began + hosting.stop_timeout.map_or(CASTS_TIME, |time| time / 2),
            Self::ShardLost | Self::LeaseLost | Self::Restart => Instant::now(),
        }
    }
}

impl Hosting {
    /// The longest time for the work at a planned stop.
    pub(super) fn work_max(&self) -> Duration {
        self.stop_timeout.unwrap_or(WORK_MAX)
    }

    /// The longest time until an instance that stops is killed.
    pub(super) fn stop_max(&self) -> Duration {
        self.work_max() + STOP_TIME
    }
}

impl Instance {
    /// Returns after the end of the actor's Tokio task: `true` if it was killed for lack of time.
    pub async fn stop(&mut self, why: Stop, slot: &Slot, hosting: &Hosting, lease: Option<&Holder<'_>>) -> bool {
        let actor = &self.actor;
        let is_late = tokio::select! {
            biased;
            _ = &mut self.task => return false,
            () = slot.until_restart() => false,
            () = stop_with_lease(actor, slot, lease) => true,
            () = stop_in_order(actor, slot, why, hosting) => true,
        };
        actor.kill();
        _ = (&mut self.task).await;
        is_late
    }
}

/// Returns when the actor must be killed.
async fn stop_in_order(actor: &ActorCell, slot: &Slot, why: Stop, hosting: &Hosting) {
    let mut kill_at = deadline_after(STOP_TIME);
    match why {
        Stop::Planned { began } => {
            let is_finished = finish_in_time(actor, slot, began, hosting).await;
            if !is_finished && slot.lock().mailbox.handled().is_some() {
                return;
            }
            kill_at = deadline_after(STOP_TIME).max(began + hosting.stop_timeout.unwrap_or_default());
        }
        Stop::ShardLost => _ = timeout(LOST_WORK_TIME, slot.until_finished()).await,
        Stop::LeaseLost => {}
        Stop::Restart => return,
    }
    slot.set(Phase::Stopping);
    actor.stop(None);
    sleep_until(kill_at).await;
}

/// ONE-INSTANCE: the lease limits every stop. Returns when the actor must be killed.
async fn stop_with_lease(actor: &ActorCell, slot: &Slot, lease: Option<&Holder<'_>>) {
    let Some(lease) = lease else { return std::future::pending().await };
    lease.until_stop().await;
    tracing::warn!(actor = %slot.key, "an actor stops, because its lease is not renewed");
    slot.set(Phase::Stopping);
    actor.stop(None);
    tokio::select! {
        biased;
        () = lease.until_kill() => {}
        () = sleep(STOP_TIME) => {}
    }
}

/// Returns `false` if the time for the work is up.
async fn finish_in_time(actor: &ActorCell, slot: &Slot, began: Instant, hosting: &Hosting) -> bool {
    let mut finished = pin!(async {
        slot.until_finished().await;
        match Marker::send(actor) {
            Some(marker) => marker.until_passed().await,
            // The actor drains its mailbox, or stops by itself.
            None => std::future::pending().await,
        }
    });
    let work_end = || {
        let last_deadline = slot.lock().mailbox.in_use().map(|times| times.deadline).max().unwrap_or(began);
        let by_default = last_deadline.clamp(began + STOP_TIME, began + WORK_MAX);
        hosting.stop_timeout.map_or(by_default, |time| began + time)
    };
    // Callers leave and casts begin, so the end moves both ways.
    while Instant::now() < work_end() {
        if timeout_at(work_end().min(deadline_after(STOP_TIME)), &mut finished).await.is_ok() {
            return true;
        }
    }
    false
}
