//! [`Owner`]: opens a session, starts its Tokio tasks, and ends it.

use super::{
    attached::Attached,
    delivery,
    drain::{ACTORS_WAIT_MAX, Counted, DRAIN_MAX, Drains, FINISH_MAX},
    entities::{Entities, Scheduler},
    jobs::{Jobs, queues::Queues},
    lost::OwnerLost,
    other_shards::OtherShards,
    outbox::Outbox,
    proposer::{Proposer, SessionStart},
    received,
    session::Session,
    spawner::Spawner,
    threads::Threads,
    timers,
    unreadable::UnreadCommands,
    uptime::Uptime,
};
use crate::{
    clock::ClusterClock,
    replica::{Options, ShardMachine, applied::hold::Stage, transfer::moving::Access},
    replication::Group,
};
use parking_lot::Mutex;
use quorate_entity::{GroupId, NodeId};
use std::{sync::Arc, time::Duration};
use tokio_util::sync::CancellationToken;

/// Interval between searches for idle actors, and between checks of the quorum.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// After a stall of this whole node, its heartbeats get this long to find the quorum again.
const QUORUM_WAIT: Duration = Duration::from_millis(400);
/// A hand-over or a seal has failed if the session still exists this long after it.
const END_TIMEOUT: Duration = Duration::from_secs(2);

/// The handles from which a replica opens its sessions.
pub struct Setup {
    pub group: Arc<Group>,
    pub machine: ShardMachine,
    pub options: Arc<Options>,
    /// The limit for large commands, if the node has a `node.memory_max`.
    pub backlog_bytes_max: Option<usize>,
    pub clock: ClusterClock,
    /// The node's job queues, shared by its shards.
    pub queues: Queues,
    pub threads: Threads,
    pub spawner: Spawner,
}

/// The handles that refer to the router. Only a task of the replica holds them, because the router holds the replica.
pub struct Surroundings {
    pub others: Arc<dyn OtherShards>,
    pub start: Start,
}

/// Starts the tasks of a session before it takes commands: those of the higher parts, and [`Owner::start`].
type Start = Box<dyn Fn(&Arc<Owner>) + Send + Sync>;

/// Everything that runs for a shard in one session.
pub struct Owner {
    pub session: Arc<Session>,
    pub entities: Arc<Entities>,
    pub jobs: Arc<Jobs>,
    pub drains: Drains,
    pub unread: Arc<UnreadCommands>,
    pub uptime: Uptime,
    pub parts: Attached,
    at_close: Mutex<Vec<Box<dyn FnOnce() + Send>>>,
    /// Held during [`Owner::finish_work`].
    finishing: tokio::sync::Mutex<()>,
}

impl Owner {
    pub(super) async fn open(
        setup: &Setup,
        surroundings: &Surroundings,
        number: u64,
        access: Access,
    ) -> Result<Arc<Self>, ractor::SpawnErr> {
        let Setup { group, machine, options, .. } = setup;
        let lost = OwnerLost::default();
        let scheduler = Scheduler::start(lost.clone()).await?;
        let stop = CancellationToken::new();
        let proposer = Proposer {
            group: group.clone(),
            machine: machine.clone(),
            options: options.clone(),
            lost: lost.clone(),
            tasks: setup.spawner.tasks.clone(),
            session: SessionStart { session: number, last_effect: machine.look(|state| state.meta.next_effect) },
            workers: scheduler.activity.clone(),
        };
        let session = Arc::new(Session {
            shard: group.id().shard(),
            group_id: group.id(),
            number,
            submitter: proposer.start(stop.clone()),
            is_held: machine.hold().stage() == Stage::Complete,
            access,
            group: group.clone(),
            machine: machine.clone(),
            others: surroundings.others.clone(),
            options: options.clone(),
            clock: setup.clock.clone(),
            threads: setup.threads.clone(),
            running: setup.spawner.tasks.clone(),
            lost,
            stop,
        });
        let outbox = Arc::new(Outbox::new(options.tells_in_flight));
        let drains = Drains::default();
        let service_requests = drains.service_requests.clone();
        let entities =
            Arc::new(Entities::new(session.clone(), outbox, scheduler, service_requests, setup.backlog_bytes_max));
        let owner = Arc::new(Self {
            jobs: Arc::new(Jobs::new(entities.clone(), setup.queues.clone())),
            uptime: Uptime::new(session.clock.now_ms()),
            session,
            entities,
            drains,
            unread: Arc::default(),
            parts: Attached::default(),
            at_close: Mutex::default(),
            finishing: tokio::sync::Mutex::default(),
        });
        (surroundings.start)(&owner);
        Ok(owner)
    }

    /// Starts the tasks for entities, effects and timers.
    pub fn start(self: &Arc<Self>) {
        let session = &self.session;
        session.spawn(self.clone().sweep_forever());
        session.spawn(Scheduler::replace_blocked_workers(self.entities.clone()));
        session.spawn(end_with_hold(session.clone()));
        if !session.is_held {
            session.spawn(delivery::run(self.entities.clone(), self.jobs.clone(), self.unread.clone()));
            session.spawn(timers::run(session.clone(), self.unread.clone()));
            session.spawn(timers::forget_answers(session.clone()));
            session.spawn(received::forget_settled(session.clone()));
        }
    }

    /// Has `close` called at the end of the session. A part whose state refers to this owner drops that state then.
    pub fn at_close(&self, close: impl FnOnce() + Send + 'static) {
        self.at_close.lock().push(Box::new(close));
    }

    /// Keeps drains in force while the session is expected to end.
    pub fn keep_until_end(&self, drains: Vec<Counted>) {
        self.session.spawn(async move {
            tokio::time::sleep(END_TIMEOUT).await;
            drop(drains);
        });
    }

    /// Lets running jobs finish, and then services and hosted actors. None begins again until the result is dropped.
    pub(super) async fn finish_work(&self, can_commit: bool) -> Vec<Counted> {
        let _one_at_a_time = self.finishing.lock().await;
        // The work has had its time in an earlier attempt to hand over.
        let wait = if self.jobs.attempts.is_draining() { Duration::ZERO } else { FINISH_MAX };
        let jobs = self.jobs.attempts.drain();
        self.jobs.wait_for_attempts(wait, || !can_commit).await;
        let services = self.drains.last_work.drain_within(wait).await;
        vec![jobs, services, self.drains.running_actors.drain_within(wait.min(ACTORS_WAIT_MAX)).await]
    }

    /// Hands the shard over, after the clients' requests in progress have got their replies.
    pub(super) async fn drain_and_transfer(&self, to: NodeId) {
        let _drain = self.drains.service_requests.drain();
        let answered = async {
            // The services come first, because they send commands.
            self.drains.service_requests.until_drained().await;
            self.entities.stop_admitting().await
        };
        let _all_permits = tokio::time::timeout(DRAIN_MAX, self.session.stop.run_until_cancelled(answered)).await;
        self.session.group.transfer(to).await;
    }

    /// Ends the session: stops its actors, and tells waiting callers to try again.
    pub(super) fn close(&self) {
        self.session.stop.cancel();
        self.entities.scheduler.close();
        let parts = std::mem::take(&mut *self.at_close.lock());
        parts.into_iter().for_each(|close| close());
    }

    async fn sweep_forever(self: Arc<Self>) {
        let session = &self.session;
        let mut tick = tokio::time::interval(SWEEP_INTERVAL);
        loop {
            tick.tick().await;
            self.uptime.since_ms(session.clock.now_ms());
            self.entities.scheduler.passivate(session.options.idle_timeout);
            // Another node may own the shard by now, and run the same services and jobs.
            if session.group_id != GroupId::CATALOG && !session.group.hears_quorum() {
                tokio::time::sleep(QUORUM_WAIT).await;
                if !session.group.hears_quorum() {
                    session.lost.tell();
                }
            }
        }
    }
}

/// Ends the session when the hold becomes complete, or when a complete hold ends.
async fn end_with_hold(session: Arc<Session>) {
    session.machine.hold().until(|stage| (stage == Stage::Complete) != session.is_held).await;
    session.lost.tell();
}
