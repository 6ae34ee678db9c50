//! Runs the entity actors of a session on a few workers, as Akka's dispatcher does.
//!
//! ```text
//! command ─▶ its entity's mailbox ─▶ entities with commands, in turn ─▶ a free worker ─▶ the entity decides
//! ```
//!
//! An entity runs on one worker at a time, and gets its commands in the order of their arrival. It is not bound to
//! a worker. The workers are ractor actors. An entity is only a state and a mailbox, because most entities
//! get too few commands to be worth a Tokio task of their own.
//!
//! APP-CODE-NEVER-STALLS-RAFT: a shard gets more workers while entities block some of them. An entity whose state is
//! being rebuilt waits without a worker.
//!
//! A ractor actor costs a Tokio task and four channels, and an order gets only about three commands. One Tokio task for
//! each shard, or a fixed worker for each entity, would let a slow `decide` delay other entities.

use super::{
    Entities,
    actor::{Crash, Delivery, EntityActor},
};
use crate::{
    owner::{
        failures::{ActorKind, Failure, Failures},
        lost::OwnerLost,
        proposer::{Activity, Sender, Ticket},
        session::Session,
    },
    request::{Cause, CommandReply, CommandRequest, Unavailable},
};
use foldhash::HashMap;
use parking_lot::Mutex;
use quorate_entity::EntityKey;
use quorate_net::__private::supervision::{self, Backoff};
use ractor::{Actor, ActorProcessingErr, ActorRef, SupervisionEvent};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    thread::{self, ThreadId},
    time::{Duration, Instant},
};
use tokio::sync::OwnedSemaphorePermit;
use tokio_util::task::task_tracker::TaskTrackerToken;

/// Maximum number of idle workers per shard. There are never more than the runtime has threads.
const IDLE_WORKERS_MAX: usize = 16;
/// Maximum number of workers per shard, with those that entities block.
const WORKERS_MAX: usize = 512;
/// After a burst, the queue of ready entities keeps room for this many.
const READY_ROOM_KEPT: usize = 64;
/// A busy worker lets other tasks run after this time, so that slow entities do not delay heartbeats.
const TIME_SLICE: Duration = Duration::from_millis(2);
/// The pauses of a command that makes its entity panic, unless the app has chosen others.
const BACKOFF: Backoff = Backoff::between(Duration::from_millis(10), Duration::from_secs(10));

pub struct Scheduler {
    state: Mutex<State>,
    supervisor: ActorRef<Never>,
    /// Further workers stop when they become idle.
    idle_workers_max: usize,
    pub activity: Arc<Activity>,
}

#[derive(Default)]
struct State {
    slots: HashMap<EntityKey, Slot>,
    /// The next command of each entity that waits for a worker.
    ready: VecDeque<Delivery>,
    idle_workers: Vec<ActorRef<Run>>,
    /// Number of workers, idle or not.
    workers: usize,
    /// Size of the large states that actors have loaded since idle actors were last dropped for them.
    large_state_bytes: usize,
    failures: Failures,
}

/// One entity on this shard.
struct Slot {
    /// `None` before the first command, after a failure, and while a worker runs it.
    actor: Option<Box<EntityActor>>,
    /// The commands after the next one. Most entities never have any.
    mailbox: VecDeque<Box<Delivery>>,
    /// True while the entity waits for a worker or for its rebuild, or runs on a worker.
    is_scheduled: bool,
    /// Number of commands that are not answered yet.
    in_flight: Arc<AtomicUsize>,
    last_used: Instant,
}

impl Scheduler {
    /// `lost` is told if a worker fails.
    pub async fn start(lost: OwnerLost) -> Result<Self, ractor::SpawnErr> {
        let (supervisor, _) = Actor::spawn(None, Supervisor(lost), ()).await?;
        let workers = tokio::runtime::Handle::current().metrics().num_workers().min(IDLE_WORKERS_MAX);
        let mut state = State { workers, ..State::default() };
        for _ in 0..workers {
            state.idle_workers.push(Actor::spawn_linked(None, Worker, (), supervisor.get_cell()).await?.0);
        }
        Ok(Self { state: Mutex::new(state), supervisor, idle_workers_max: workers, activity: Arc::default() })
    }

    /// Adds workers while code blocks and entities wait. Each round at most doubles their number.
    pub async fn replace_blocked_workers(entities: Arc<Entities>) {
        let scheduler = &entities.scheduler;
        loop {
            entities.session.machine.app_code().blocked().await;
            let missing = {
                let mut state = scheduler.state.lock();
                let unserved = (0..state.ready.len()).filter(|_| !state.wake_worker(&entities)).count();
                unserved.min(state.workers).min(WORKERS_MAX - state.workers)
            };
            for _ in 0..missing {
                // This fails only when the session has ended.
                let Ok((worker, _)) = Actor::spawn_linked(None, Worker, (), scheduler.supervisor.get_cell()).await
                else {
                    return;
                };
                let mut state = scheduler.state.lock();
                state.workers += 1;
                state.idle_workers.push(worker);
                state.wake_worker(&entities);
            }
        }
    }

    /// Drops all actors and their waiting commands, whose senders then try again. Call it after the session's `stop`.
    pub fn close(&self) {
        *self.state.lock() = State::default();
        // The linked workers stop with their supervisor.
        self.supervisor.stop(Some("the session is over".into()));
    }

    pub fn active_entities(&self) -> usize {
        self.state.lock().slots.values().filter(|slot| slot.actor.is_some() || slot.is_scheduled).count()
    }

    pub fn recent_failures(&self, now_ms: u64) -> BTreeMap<EntityKey, Failure> {
        self.state.lock().failures.recent(now_ms)
    }

    /// Adds a command to the mailbox of its entity.
    pub fn deliver(
        &self,
        entities: &Arc<Entities>,
        request: CommandRequest,
        sender: Sender,
        permit: Option<OwnedSemaphorePermit>,
    ) -> Result<(), CommandReply> {
        entities.check_hold(&request)?;
        let overloaded = |limit: &str| CommandReply::Unavailable(Unavailable::Overloaded { limit: limit.into() });
        let (key, options, is_client) = (&request.key, &entities.session.options, request.cause == Cause::Client);
        let state = &mut *self.state.lock();
        // Commands that arrive before `close` has the lock are dropped by it.
        if entities.session.stop.is_cancelled() {
            return Err(CommandReply::TryAgain);
        }
        if state.slots.len() >= options.active_entities && !state.slots.contains_key(key) {
            state.passivate_oldest(options.active_entities * 9 / 10);
            if state.slots.len() >= options.active_entities && is_client {
                return Err(overloaded("shard.active_entities"));
            }
        }
        let now = Instant::now();
        let slot = state.slots.entry(key.clone()).or_insert_with(|| Slot::new(now));
        if state.failures.is_paused(key, &request.command.bytes) {
            return Err(CommandReply::Unavailable(Unavailable::EntityFailed { key: key.to_string() }));
        }
        // A new actor starts from the applied state, which may still lack changes of the failed one.
        if slot.actor.is_none() && !slot.is_scheduled && slot.in_flight.load(Ordering::Acquire) > 0 {
            return Err(CommandReply::TryAgain);
        }
        let in_flight = slot.in_flight.fetch_add(1, Ordering::AcqRel);
        let ticket = Ticket { entity: slot.in_flight.clone(), _shard: permit };
        if in_flight >= options.commands_per_entity && is_client {
            return Err(overloaded("shard.commands_per_entity"));
        }
        slot.last_used = now;
        let delivery = Delivery { request, sender, ticket };
        if std::mem::replace(&mut slot.is_scheduled, true) {
            slot.mailbox.push_back(Box::new(delivery));
        } else {
            state.ready.push_back(delivery);
            state.wake_worker(entities);
        }
        Ok(())
    }

    /// Lends an idle entity to the calling worker, which must [put it back](Scheduler::put_back). Its actor is `None` if it
    /// must be started.
    pub fn borrow(&self, entities: &Entities, key: &EntityKey) -> Option<(Option<Box<EntityActor>>, Ticket)> {
        let session = &entities.session;
        let (actor, ticket) = {
            let (state, now) = (&mut *self.state.lock(), Instant::now());
            if session.stop.is_cancelled() || state.failures.has(key) {
                return None;
            }
            if state.slots.len() >= session.options.active_entities {
                state.passivate_oldest(session.options.active_entities * 9 / 10);
            }
            let slot = state.slots.entry(key.clone()).or_insert_with(|| Slot::new(now));
            if slot.is_scheduled || slot.actor.is_none() && !slot.is_idle() {
                return None;
            }
            (slot.is_scheduled, slot.last_used) = (true, now);
            slot.in_flight.fetch_add(1, Ordering::AcqRel);
            (slot.actor.take(), Ticket { entity: slot.in_flight.clone(), _shard: None })
        };
        if actor.is_none() && session.machine.needs_rebuild(key) {
            self.release(key);
            return None;
        }
        Some((actor, ticket))
    }

    /// Ends the loan of an entity without an actor.
    fn release(&self, key: &EntityKey) {
        let state = &mut *self.state.lock();
        if let Some(slot) = state.slots.get_mut(key) {
            slot.schedule_next(&mut state.ready);
        }
    }

    /// Drops the actors that were idle for this long.
    pub fn passivate(&self, idle: Duration) {
        let now = Instant::now();
        let mut state = self.state.lock();
        state.ready.shrink_to(READY_ROOM_KEPT);
        state.slots.retain(|_, slot| now.duration_since(slot.last_used) < idle || !slot.is_idle());
    }

    /// Drops the actors of these entities, if they are idle.
    pub fn passivate_now<'a>(&self, keys: impl Iterator<Item = &'a EntityKey>) {
        let slots = &mut self.state.lock().slots;
        for key in keys {
            if slots.get(key).is_some_and(Slot::can_be_dropped_early) {
                slots.remove(key);
            }
        }
    }

    /// Counts a large state that an actor has loaded. Drops the idle actors each time that those exceed `bytes_max`,
    /// because the limit on active entities counts only their number.
    pub fn add_large_state(&self, bytes: usize, bytes_max: usize) {
        let mut state = self.state.lock();
        state.large_state_bytes += bytes;
        if state.large_state_bytes > bytes_max {
            state.large_state_bytes = bytes;
            state.slots.retain(|_, slot| !slot.can_be_dropped_early());
        }
    }

    /// Takes the next command and the actor of its entity. If there is none, the worker becomes idle.
    fn take(&self, worker: &ActorRef<Run>) -> Option<(Option<Box<EntityActor>>, Delivery)> {
        let mut state = self.state.lock();
        let Some(delivery) = state.ready.pop_front() else {
            if state.idle_workers.len() < self.idle_workers_max {
                state.idle_workers.push(worker.clone());
            } else {
                state.workers = state.workers.saturating_sub(1);
                worker.stop(None);
            }
            self.activity.set_busy(state.idle_workers.len() < state.workers);
            return None;
        };
        let slot = state.slots.get_mut(&delivery.request.key).expect("a scheduled entity is not passivated");
        Some((slot.actor.take(), delivery))
    }

    /// Returns a command to its mailbox, and makes the entity ready when its state is rebuilt.
    fn wait_for_rebuild(&self, entities: &Arc<Entities>, key: EntityKey, delivery: Delivery) {
        match self.state.lock().slots.get_mut(&key) {
            Some(slot) => slot.mailbox.push_front(Box::new(delivery)),
            None => return,
        }
        let waiting = entities.clone();
        entities.session.spawn(async move {
            waiting.session.machine.rebuilt(&key).await;
            let mut state = waiting.scheduler.state.lock();
            if let Some(next) = state.slots.get_mut(&key).and_then(|slot| slot.mailbox.pop_front()) {
                state.ready.push_back(*next);
                state.wake_worker(&waiting);
            }
        });
    }

    /// Returns an actor after a command. If it has failed, the next command starts a new one from the applied state.
    /// The actor is `None` after a failure on a command that the outbox sends again, and that is reported then.
    pub fn put_back(&self, session: &Session, key: EntityKey, actor: Result<Option<Box<EntityActor>>, Crash>) {
        let state = &mut *self.state.lock();
        // The session may have ended.
        let Some(slot) = state.slots.get_mut(&key) else { return };
        match actor {
            Ok(Some(actor)) => slot.actor = Some(actor),
            Ok(None) => slot.mailbox.clear(),
            Err(Crash { error, command, answer }) => {
                answer.send(CommandReply::Unavailable(Unavailable::EntityFailed { key: key.to_string() }));
                // The senders of waiting commands try again.
                slot.mailbox.clear();
                let failures = state.failures.note(ActorKind::Entity, &key, &error, session.clock.now_ms());
                let backoff = session.machine.registry().backoffs.get(&*key.entity_type).cloned();
                state.failures.pause(&key, command.as_deref(), backoff.unwrap_or(BACKOFF));
                tracing::error!(entity = %key, error, failures, "an entity failed and will be restarted");
            }
        }
        slot.schedule_next(&mut state.ready);
    }
}

impl State {
    /// Returns `false` if no worker is idle.
    fn wake_worker(&mut self, entities: &Arc<Entities>) -> bool {
        let Some(worker) = self.idle_workers.pop() else { return false };
        entities.scheduler.activity.set_busy(true);
        let run = Run {
            entities: entities.clone(),
            sent_on: thread::current().id(),
            _running: entities.session.running.token(),
        };
        // An idle worker stops only with its session.
        let _ = worker.cast(run);
        true
    }

    /// Drops idle actors, least recently used first, until about `keep` are left.
    fn passivate_oldest(&mut self, keep: usize) {
        let mut used = Vec::with_capacity(self.slots.len());
        used.extend(self.slots.values().filter(|slot| slot.is_idle()).map(|slot| slot.last_used));
        let Some(last) = self.slots.len().saturating_sub(keep).min(used.len()).checked_sub(1) else { return };
        let newest_dropped = *used.select_nth_unstable(last).1;
        self.slots.retain(|_, slot| slot.last_used > newest_dropped || !slot.is_idle());
    }
}

impl Slot {
    fn new(last_used: Instant) -> Self {
        let (mailbox, in_flight) = Default::default();
        Self { actor: None, mailbox, is_scheduled: false, in_flight, last_used }
    }

    fn schedule_next(&mut self, ready: &mut VecDeque<Delivery>) {
        self.is_scheduled = !self.mailbox.is_empty();
        ready.extend(self.mailbox.pop_front().map(|next| *next));
    }

    /// The actor of an erased entity stays, because it has the time from which new versions must be numbered.
    fn can_be_dropped_early(&self) -> bool {
        self.is_idle() && self.actor.as_ref().is_some_and(|actor| actor.has_events())
    }

    /// True if a new actor from the applied state would behave the same.
    fn is_idle(&self) -> bool {
        !self.is_scheduled && self.in_flight.load(Ordering::Acquire) == 0
    }
}

struct Worker;

/// Makes a worker run entities until none is ready.
struct Run {
    entities: Arc<Entities>,
    /// A worker that gets the message on this thread has waited for it.
    sent_on: ThreadId,
    /// A stopping node waits for this, because the session uses the storage.
    _running: TaskTrackerToken,
}

impl ractor::Message for Run {}

#[cfg_attr(feature = "async-trait", ractor::async_trait)]
impl Actor for Worker {
    type Msg = Run;
    type State = ();
    type Arguments = ();

    async fn pre_start(&self, _me: ActorRef<Run>, (): ()) -> Result<(), ActorProcessingErr> {
        Ok(())
    }

    async fn handle(&self, me: ActorRef<Run>, run: Run, (): &mut ()) -> Result<(), ActorProcessingErr> {
        let scheduler = &run.entities.scheduler;
        let mut yielded_at = Instant::now();
        let mut may_have_woken = run.sent_on != thread::current().id();
        while let Some((actor, delivery)) = scheduler.take(&me) {
            let key = delivery.request.key.clone();
            if actor.is_none() && run.entities.session.machine.needs_rebuild(&key) {
                scheduler.wait_for_rebuild(&run.entities, key, delivery);
            } else {
                let actor = EntityActor::run(actor, &run.entities, delivery, may_have_woken).await;
                scheduler.put_back(&run.entities.session, key, actor);
            }
            may_have_woken = true;
            if yielded_at.elapsed() >= TIME_SLICE {
                quorate_net::yielding::yield_now().await;
                yielded_at = Instant::now();
            }
        }
        Ok(())
    }
}

/// Ends the session if a worker fails. Workers catch the panics of entities, so that is a defect of the runtime.
struct Supervisor(OwnerLost);

/// The supervisor takes no messages.
enum Never {}

impl ractor::Message for Never {}

#[cfg_attr(feature = "async-trait", ractor::async_trait)]
impl Actor for Supervisor {
    type Msg = Never;
    type State = ();
    type Arguments = ();

    async fn pre_start(&self, _me: ActorRef<Never>, (): ()) -> Result<(), ActorProcessingErr> {
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        _me: ActorRef<Never>,
        event: SupervisionEvent,
        (): &mut (),
    ) -> Result<(), ActorProcessingErr> {
        if let SupervisionEvent::ActorFailed(_, error) = event {
            tracing::error!(%error, "a worker of entities failed; its shard restarts all actors");
            supervision::report(supervision::TASK, "worker of entities", &error.to_string());
            self.0.tell();
        }
        Ok(())
    }
}
