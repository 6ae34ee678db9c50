//! Starts, stops and restarts the actor of one id.
//!
//! Each idle actor has such a Tokio task, so the steps that do not last are boxed.

use super::{
    Actors, HostedActors,
    code::Message,
    lease::Holder,
    mailbox::Cast,
    slot::{InstanceNotes, Phase, Slot},
    stop::{Instance, Stop},
    supervisor::Ended,
    watched::Watcher,
};
use crate::{
    clock::deadline_after, owner::failures::ActorKind, replica::applied::dead_letters::shorten, request::Unavailable,
    routing::Refusal,
};
use futures::future::BoxFuture;
use quorate_entity::EntityKey;
use quorate_net::__private::supervision::{self, Backoff};
use ractor::ActorCell;
use std::{
    convert::Infallible,
    sync::{Arc, OnceLock},
    time::Duration,
};
use tokio::{
    sync::OwnedSemaphorePermit,
    time::{Instant, sleep_until, timeout},
};
use tokio_util::task::AbortOnDropHandle;

/// A `pre_start` that takes longer counts as a failure.
const START_MAX: Duration = Duration::from_secs(60);
/// A hand-over waits this long for the release of a lease, which is impossible on the last node of a cluster.
const RELEASE_MAX: Duration = Duration::from_millis(500);
const RESTARTED: &str = "an operator has restarted it";

pub struct Keeper {
    pub hosted: Arc<HostedActors>,
    pub(super) actors: Arc<Actors>,
    pub slot: Arc<Slot>,
}

/// The end of an instance.
#[derive(PartialEq)]
enum End {
    /// The next instance may start at once.
    Stopped,
    Failed,
}

/// The reason why the actor leaves this session, once it does.
type Leaving = OnceLock<Stop>;

impl Keeper {
    pub fn spawn_always(self, lease: EntityKey) {
        let runtime = self.hosted.session.threads.node.clone();
        supervision::spawn_on(
            &runtime,
            self.hosted.session.running.clone().track_future(async move {
                self.actors.of.node_stopped.run_until_cancelled(Box::pin(self.keep_always(lease))).await;
                self.close();
            }),
        );
    }

    pub fn spawn_on_demand(self, place: OwnedSemaphorePermit) {
        let runtime = self.hosted.session.threads.node.clone();
        supervision::spawn_on(
            &runtime,
            self.hosted.session.running.clone().track_future(async move {
                self.actors.of.node_stopped.run_until_cancelled(Box::pin(self.keep_on_demand())).await;
                self.close();
                drop(place);
                self.actors.slots.lock().remove(&self.slot.key.id);
            }),
        );
    }

    /// ONE-INSTANCE: an actor runs only under a lease, which is released only after its end.
    async fn keep_always(&self, key: EntityKey) {
        let hosted = &*self.hosted;
        let hosting = &self.actors.of.hosting;
        let mut backoff = hosting.backoff.clone();
        let mut lease = Holder::new(hosted, key, hosting.lease);
        while let Some(busy) = hosted.session.stop.run_until_cancelled(hosted.running.begin_after_drain()).await {
            self.slot.lock().leaving = None;
            self.slot.set(Phase::Waiting);
            let leaving = Leaving::new();
            let end = tokio::select! {
                biased;
                never = self.follow_session(&leaving) => match never {},
                end = self.run_under_lease(&mut lease, &leaving) => end,
            };
            drop(busy);
            let before_next = async {
                lease.release().await;
                if end == End::Failed {
                    self.pause(&mut backoff).await;
                }
            };
            // The shard may also leave between two instances.
            let leave = async {
                hosted.until_leaving().await;
                self.close();
                std::future::pending().await
            };
            tokio::select! {
                biased;
                () = leave => {}
                () = before_next => {}
            }
        }
    }

    async fn run_under_lease(&self, lease: &mut Holder<'_>, leaving: &Leaving) -> End {
        let end = match lease.take().await {
            Some(fence) => tokio::select! {
                biased;
                end = self.run(fence, Some(&*lease), leaving) => end,
                never = lease.renew_forever() => match never {},
            },
            None => End::Stopped,
        };
        if leaving.get().is_some() {
            self.close();
        }
        _ = timeout(RELEASE_MAX, lease.release()).await;
        end
    }

    async fn keep_on_demand(&self) {
        let Some(_busy) = self.hosted.running.begin() else { return };
        let leaving = Leaving::new();
        tokio::select! {
            biased;
            never = self.follow_session(&leaving) => match never {},
            () = self.run_on_demand(&leaving) => {}
        }
    }

    /// Runs instances until the actor leaves, or until it has ended and no request waits.
    async fn run_on_demand(&self, leaving: &Leaving) {
        let mut backoff = self.actors.of.hosting.backoff.clone();
        Box::pin(self.wait_for_predecessor()).await;
        while leaving.get().is_none() {
            if self.run(0, None, leaving).await == End::Failed {
                if !Box::pin(self.pause(&mut backoff)).await {
                    break;
                }
            } else if self.close_if_unused() {
                break;
            }
        }
        self.close();
    }

    async fn wait_for_predecessor(&self) {
        let predecessors = &self.hosted.predecessors;
        let gone = async {
            if predecessors.include(&self.slot.key).await {
                self.slot.set(Phase::Waiting);
                predecessors.until_gone(&self.slot.key).await;
            }
        };
        tokio::select! {
            biased;
            () = self.slot.until_leaving() => {}
            () = gone => {}
        }
    }

    /// Makes the slot leave with its shard. From then on, the node names the actor to the next owner.
    async fn follow_session(&self, leaving: &Leaving) -> Infallible {
        self.hosted.until_leaving().await;
        let why = *leaving.get_or_init(|| self.hosted.reason_to_leave());
        let _listed = self.actors.of.list_as_stopping(&self.slot.key.id);
        self.slot.leave(why.casts_until(&self.actors.of.hosting));
        std::future::pending().await
    }

    /// Runs one instance, until it has ended and its state is dropped.
    async fn run(&self, fence: u64, lease: Option<&Holder<'_>>, leaving: &Leaving) -> End {
        let of = &self.actors.of;
        let _counted = of.instances.token();
        let _turn = match of.turns.get(&*self.slot.key.id) {
            Some(turn) => Some(turn.lock().await),
            None => None,
        };
        self.slot.lock().instance = InstanceNotes::default();
        self.slot.set(Phase::Starting);
        let mut instance = match Box::pin(self.start(fence, lease, leaving)).await {
            Ok(instance) => instance,
            Err(end) => return end,
        };
        self.slot.set(Phase::Running { actor: instance.actor.clone(), fence });
        let stop = tokio::select! {
            biased;
            _ = &mut instance.task => None,
            why = self.until_stop(lease, leaving) => Some(why),
            () = self.slot.until_restart() => Some(Stop::Restart),
        };
        if let Some(why) = stop
            && Box::pin(instance.stop(why, &self.slot, &of.hosting, lease)).await
        {
            self.note("it was killed, because it has not stopped in time", End::Stopped);
        }
        self.slot.set(Phase::Stopping);
        let ended = self.actors.supervisor.take_end(instance.actor.get_id()).await;
        self.end_requests(ended.as_ref());
        self.judge(ended, stop.is_some(), lease.is_some())
    }

    /// ONE-INSTANCE: after an error, none of the app's code runs any more.
    async fn start(&self, fence: u64, lease: Option<&Holder<'_>>, leaving: &Leaving) -> Result<Instance, End> {
        let interruption = async {
            tokio::select! {
                biased;
                _ = self.until_stop(lease, leaving) => End::Stopped,
                () = self.slot.until_restart() => self.note(RESTARTED, End::Stopped),
            }
        };
        let mut starting = None;
        let started = async {
            let supervisor = self.actors.supervisor.cell().await.map_err(|error| error.to_string())?;
            let task = supervision::spawn_on(&self.hosted.session.threads.app, self.start_actor(fence, supervisor));
            let ended = starting.insert(AbortOnDropHandle::new(task)).await;
            ended.ok().flatten().ok_or("its start was cancelled")?
        };
        let end = tokio::select! {
            biased;
            end = interruption => end,
            started = started => return started.map_err(|error: String| self.fail_to_start(&error)),
        };
        if let Some(task) = starting {
            task.abort();
            if let Ok(Some(Ok(mut instance))) = task.await {
                instance.actor.kill();
                _ = (&mut instance.task).await;
                self.actors.supervisor.take_end(instance.actor.get_id()).await;
            }
        }
        Err(end)
    }

    fn start_actor(&self, fence: u64, supervisor: ActorCell) -> BoxFuture<'static, Result<Instance, String>> {
        let watcher = Watcher { slot: self.slot.clone(), app_code: self.hosted.session.threads.app_code.clone() };
        let of = self.actors.of.clone();
        Box::pin(async move {
            let started = timeout(START_MAX, of.code.start(watcher, fence, supervisor)).await;
            let (actor, task) = started.map_err(|_| format!("it has not started within {START_MAX:?}"))??;
            Ok(Instance { actor, task })
        })
    }

    async fn until_stop(&self, lease: Option<&Holder<'_>>, leaving: &Leaving) -> Stop {
        tokio::select! {
            biased;
            () = self.slot.until_leaving() => *leaving.get().unwrap_or(&Stop::ShardLost),
            why = self.until_lost_or_idle(lease) => why,
        }
    }

    async fn until_lost_or_idle(&self, lease: Option<&Holder<'_>>) -> Stop {
        if let Some(lease) = lease {
            lease.until_stop().await;
            Stop::LeaseLost
        } else {
            self.slot.until_idle(self.actors.of.hosting.idle).await;
            Stop::Planned { began: Instant::now() }
        }
    }

    /// Answers the requests that an instance has begun before its end, and takes the others back.
    fn end_requests(&self, ended: Option<&Ended>) {
        let refusal = match ended {
            Some(Ended::Failed(error)) => {
                let key = self.slot.key.to_string();
                Unavailable::ActorFailed { key, cause: shorten(error.clone()) }.into()
            }
            Some(Ended::Stopped(_)) | None => Refusal::Unknown,
        };
        let mut state = self.slot.lock();
        state.mailbox.answer_open(&Err(refusal));
        state.mailbox.take_back(|cast| self.remake(cast));
    }

    /// Notes the failure of an instance that has ended, if there is one.
    fn judge(&self, ended: Option<Ended>, was_stopped: bool, is_singleton: bool) -> End {
        let state = self.slot.lock();
        let InstanceNotes { has_begun_request, must_restart, .. } = state.instance;
        let child_end = state.instance.child_end.clone();
        let has_queued = state.mailbox.has_queued();
        drop(state);
        // An actor that stops before its first request must not start again and again.
        let is_in_vain = has_queued && !has_begun_request;
        let after_own_stop = if is_singleton || is_in_vain { End::Failed } else { End::Stopped };
        match (ended, child_end) {
            _ if must_restart => self.note(RESTARTED, End::Stopped),
            (Some(Ended::Failed(error)), _) => self.note(&error, if was_stopped { End::Stopped } else { End::Failed }),
            _ if was_stopped => End::Stopped,
            (_, Some(child_end)) => self.note(&child_end, after_own_stop),
            _ if after_own_stop == End::Stopped => End::Stopped,
            (Some(Ended::Stopped(why)), None) => self.note(&format!("it has stopped by itself: {why}"), End::Failed),
            (None, None) => self.note("it has stopped by itself", End::Failed),
        }
    }

    /// Waits before the next instance. Returns `false` if the actor has become idle, or leaves.
    async fn pause(&self, backoff: &mut Backoff) -> bool {
        let hosting = &self.actors.of.hosting;
        // A bad request must not lengthen the pause of the good ones.
        if self.slot.lock().instance.has_begun_request {
            *backoff = hosting.backoff.clone();
        }
        let at = deadline_after(backoff.begin());
        self.slot.set(Phase::Restarting { at });
        tokio::select! {
            biased;
            () = self.slot.until_leaving() => false,
            () = self.slot.until_restart() => true,
            () = self.slot.until_idle(hosting.idle), if hosting.ids.is_none() => false,
            () = sleep_until(at) => true,
        }
    }

    fn remake(&self, cast: &mut Cast) -> Option<Message> {
        let prepared = self.actors.of.code.prepare(&cast.request, cast.time).ok()?;
        cast.reply = prepared.reply.later();
        Some(prepared.message)
    }

    /// Returns `false` if a request waits for the next instance.
    fn close_if_unused(&self) -> bool {
        let mut state = self.slot.lock();
        let is_unused = !state.mailbox.has_queued();
        if is_unused {
            state.leaving.get_or_insert_with(Instant::now);
        }
        is_unused
    }

    /// Sends all requests that have not begun to the next instance.
    fn close(&self) {
        self.actors.of.forward(&self.hosted.router, &self.slot.key.id, self.slot.close());
    }

    fn fail_to_start(&self, error: &str) -> End {
        let refusal = Unavailable::actor_is_down(&self.slot.key, &shorten(error.to_owned()));
        self.slot.lock().start_error = Some(Box::new(refusal));
        self.note(error, End::Failed)
    }

    /// Shows a failure to operators, and returns `end`.
    fn note(&self, error: &str, end: End) -> End {
        let key = &self.slot.key;
        let failures =
            self.actors.failures.lock().note(ActorKind::Hosted, key, error, self.hosted.session.clock.now_ms());
        tracing::error!(actor = %key, error, failures, "a hosted actor has failed");
        end
    }
}
