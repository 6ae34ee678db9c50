//! Starts, stops and restarts the actor of one id.
//!
//! Each idle actor has such a task, so the steps that do not last are boxed.

use super::{
    Actors,
    code::Started,
    lease::Holder,
    slot::{Phase, Slot},
};
use crate::owner::{failures::ActorKind, session::Session};
use quorate_entity::EntityKey;
use quorate_net::__private::supervision;
use ractor::ActorCell;
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::OwnedSemaphorePermit,
    task::JoinHandle,
    time::{sleep, timeout},
};

/// A `pre_start` that takes longer counts as a failure.
const START_MAX: Duration = Duration::from_secs(60);
/// An actor that leaves has this time for the requests in its mailbox.
const ANSWERS_MAX: Duration = Duration::from_secs(1);
/// An actor is killed this long after it should stop.
const STOP_MAX: Duration = Duration::from_millis(2_500);
/// A hand-over waits this long for the release of a lease, which is impossible on the last node of a cluster.
const RELEASE_MAX: Duration = Duration::from_millis(500);

pub struct Keeper {
    pub session: Arc<Session>,
    pub(super) actors: Arc<Actors>,
    pub slot: Arc<Slot>,
}

/// The reason for which the keeper stops an actor.
#[derive(Clone, Copy)]
enum Stop {
    Leaving,
    Idle,
    LeaseLost,
}

enum End {
    Stopped,
    Failed,
}

/// Kills its actor when it is dropped.
struct Instance {
    actor: ActorCell,
    task: JoinHandle<()>,
}

impl Drop for Instance {
    fn drop(&mut self) {
        self.actor.kill();
    }
}

impl Keeper {
    pub fn spawn_always(self, lease: EntityKey) {
        supervision::spawn(self.session.running.clone().track_future(async move {
            self.actors.of.node_stopped.run_until_cancelled(Box::pin(self.keep_always(lease))).await;
        }));
    }

    pub fn spawn_on_demand(self, place: OwnedSemaphorePermit) {
        supervision::spawn(self.session.running.clone().track_future(async move {
            self.actors.of.node_stopped.run_until_cancelled(Box::pin(self.keep_on_demand())).await;
            drop(place);
            self.actors.slots.lock().remove(&self.slot.id);
            self.slot.set(Phase::Closed);
        }));
    }

    /// ONE-INSTANCE: an actor runs only under a lease, which is released only after its end.
    async fn keep_always(&self, key: EntityKey) {
        let session = &*self.session;
        let hosting = &self.actors.of.hosting;
        let mut backoff = hosting.backoff.clone();
        let mut lease = Holder::new(session, key, hosting.lease);
        while let Some(busy) = session.stop.run_until_cancelled(session.running_actors.begin_after_drain()).await {
            self.slot.set(Phase::Starting);
            let end = match lease.take().await {
                Some(fence) => tokio::select! {
                    biased;
                    end = self.run(fence, Some(&lease)) => end,
                    never = lease.renew_forever() => match never {},
                },
                None => End::Stopped,
            };
            let is_released = timeout(RELEASE_MAX, lease.release()).await.is_ok();
            drop(busy);
            if !is_released {
                lease.release().await;
            }
            if let End::Failed = end {
                self.slot.set(Phase::Restarting);
                _ = timeout(backoff.begin(), session.until_leaving()).await;
            }
        }
    }

    async fn keep_on_demand(&self) {
        let Some(_busy) = self.session.running_actors.begin() else { return };
        let mut backoff = self.actors.of.hosting.backoff.clone();
        while let End::Failed = self.run(0, None).await {
            self.slot.set(Phase::Restarting);
            if Box::pin(timeout(backoff.begin(), self.until_stop(None))).await.is_ok() {
                return;
            }
            self.slot.set(Phase::Starting);
        }
    }

    /// Runs one instance, until it has ended and its state is dropped.
    async fn run(&self, fence: u64, lease: Option<&Holder<'_>>) -> End {
        let _counted = self.actors.of.instances.token();
        let _turn = match self.actors.of.turns.get(&*self.slot.id) {
            Some(turn) => Some(turn.lock().await),
            None => None,
        };
        let mut instance = tokio::select! {
            biased;
            _ = self.until_stop(lease) => return End::Stopped,
            started = Box::pin(self.start(fence)) => match started {
                Ok((actor, task)) => Instance { actor, task },
                Err(error) => return self.fail(&error),
            },
        };
        self.slot.set(Phase::Running { actor: instance.actor.clone(), fence });
        let stop = tokio::select! {
            biased;
            _ = &mut instance.task => None,
            why = self.until_stop(lease) => Some(why),
        };
        self.slot.set(Phase::Stopping);
        if let Some(why) = stop {
            Box::pin(self.stop(&mut instance, why, lease)).await;
        }
        let end = match self.actors.supervisor.take_error(instance.actor.get_id()).await {
            Some(error) => self.fail(&error),
            None if stop.is_none() && lease.is_some() => self.fail("it has stopped by itself"),
            None => End::Stopped,
        };
        if stop.is_some() { End::Stopped } else { end }
    }

    async fn start(&self, fence: u64) -> Result<Started, String> {
        let supervisor = self.actors.supervisor.cell().await.map_err(|error| error.to_string())?;
        let started = timeout(START_MAX, self.actors.of.code.start(&self.slot.id, fence, supervisor)).await;
        started.map_err(|_| format!("it has not started within {START_MAX:?}"))?
    }

    async fn until_stop(&self, lease: Option<&Holder<'_>>) -> Stop {
        tokio::select! {
            biased;
            why = self.until_lost_or_idle(lease) => why,
            () = self.session.until_leaving() => Stop::Leaving,
        }
    }

    async fn until_lost_or_idle(&self, lease: Option<&Holder<'_>>) -> Stop {
        if let Some(lease) = lease {
            lease.until_stop().await;
            Stop::LeaseLost
        } else {
            self.slot.until_idle(self.actors.of.hosting.idle).await;
            Stop::Idle
        }
    }

    async fn stop(&self, Instance { actor, task }: &mut Instance, why: Stop, lease: Option<&Holder<'_>>) {
        let in_order = async {
            match why {
                Stop::Leaving => _ = timeout(ANSWERS_MAX, self.slot.until_answered()).await,
                Stop::LeaseLost => {
                    tracing::warn!(actor = %self.key(), "an actor stops, because its lease is not renewed")
                }
                Stop::Idle => {}
            }
            actor.stop(None);
            _ = (&mut *task).await;
        };
        let too_late = async {
            match lease {
                Some(lease) => _ = timeout(STOP_MAX, lease.until_kill()).await,
                None => sleep(STOP_MAX).await,
            }
        };
        tokio::select! {
            biased;
            () = in_order => return,
            () = too_late => {}
        }
        tracing::warn!(actor = %self.key(), "an actor is killed, because it has not stopped in time");
        actor.kill();
        _ = task.await;
    }

    fn fail(&self, error: &str) -> End {
        let key = self.key();
        let failures = self.actors.failures.lock().note(ActorKind::Hosted, &key, error, self.session.clock.now_ms());
        tracing::error!(actor = %key, error, failures, "a hosted actor has failed");
        End::Failed
    }

    fn key(&self) -> EntityKey {
        EntityKey::unchecked(self.actors.of.name, &*self.slot.id)
    }
}
