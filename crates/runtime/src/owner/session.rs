//! A session of an owner: everything that runs for a shard while this node leads it in one term.

use super::{
    OtherShards, Threads,
    actor::InFlight,
    bulk_writes,
    consumers::Consumers,
    drain::{ACTORS_WAIT_MAX, Counted, DRAIN_MAX, FINISH_MAX, InProgress},
    feed::{self, OwnedFeed},
    gauges,
    host::OwnerLost,
    hosted::{HostedActors, is_lease},
    jobs::{self, queues::Queues},
    large_commands::LargeCommands,
    large_decisions::LargeDecisions,
    local_tells::LocalTell,
    moving::Sending,
    outbox::{self, Outbox},
    proposer::{self, Proposer, Sender, SessionStart, Submitter},
    received, retry_limit,
    rollout::UnreadCommands,
    scheduler::Scheduler,
    services::{OpenServices, Services},
    timers,
    uptime::Uptime,
};
use crate::{
    clock::ClusterClock,
    probe::{self, Point},
    replica::{Options, ShardMachine, applied::hold::Stage, transfer::moving::Access},
    replication::Group,
    request::{Cause, CommandReply, CommandRequest, Unavailable},
};
use futures::future::{BoxFuture, Either};
use parking_lot::Mutex;
use quorate_entity::{GroupId, NodeId, ShardId};
use quorate_net::__private::supervision;
use std::{any::type_name, sync::Arc, time::Duration};
use tokio::sync::{Semaphore, oneshot};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// Interval between searches for idle actors, and between checks of the quorum.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// After a stall of this whole node, its heartbeats get this long to find the quorum again.
const QUORUM_PATIENCE: Duration = Duration::from_millis(400);
/// Time between the panic of a task and the end of its session.
const RESTART_PAUSE: Duration = Duration::from_secs(1);
/// A hand-over or a seal has failed if the session still exists this long after it.
const END_PATIENCE: Duration = Duration::from_secs(2);
/// Maximum size of the payloads in a shard's outbox, which each replica keeps in memory.
const OUTBOX_BYTES_MAX: usize = 256 << 20;

pub struct Session {
    pub shard: ShardId,
    pub group_id: GroupId,
    pub group: Arc<Group>,
    pub machine: ShardMachine,
    pub submitter: Submitter,
    pub others: Arc<dyn OtherShards>,
    pub options: Arc<Options>,
    pub clock: ClusterClock,
    pub queues: Queues,
    pub outbox: Outbox,
    pub tasks: jobs::RunningTasks,
    /// Held during an operator's change, so that there is only one at a time.
    pub by_operator: tokio::sync::Mutex<()>,
    pub stop: CancellationToken,
    pub(super) threads: Threads,
    /// True if the hold of the shard was complete when the session began: see [`super::hold`].
    pub(super) is_held: bool,
    /// The shard's access when the session began: see [`super::moving`].
    pub(super) access: Access,
    pub(super) number: u64,
    pub(super) sending: Sending,
    pub(super) feed: OwnedFeed,
    pub(super) running: TaskTracker,
    pub(super) scheduler: Scheduler,
    pub(super) in_flight: InFlight,
    /// Empty before they are opened and after the session has ended.
    pub(super) services: Mutex<OpenServices>,
    pub(super) service_requests: InProgress,
    /// No attempt of a job begins during a drain of this.
    pub(super) job_attempts: InProgress,
    /// The services that have something to finish before a hand-over.
    pub(super) last_work: InProgress,
    /// Hosted actors stop during a drain of this. They come last, because the other work may ask them.
    pub(super) running_actors: InProgress,
    /// Held during [`Session::finish_work`].
    finishing: tokio::sync::Mutex<()>,
    pub(super) actors: HostedActors,
    pub(super) consumers: Consumers,
    pub(super) began: tokio::time::Instant,
    pub(super) uptime: Uptime,
    pub(super) unread: UnreadCommands,
    lost: OwnerLost,
    admission: Arc<Semaphore>,
    /// Maximum size of the changes that wait for a checkpoint. Clients wait if there are more.
    dirty_bytes_max: usize,
    /// Maximum size of the payloads in the outbox. Clients are refused if there are more.
    outbox_bytes_max: usize,
    /// `None` without `node.memory_max`.
    large_commands: Option<LargeCommands>,
    pub(super) large_decisions: LargeDecisions,
}

/// The arguments for a session.
pub struct Opening {
    pub shard: ShardId,
    pub group: Arc<Group>,
    pub machine: ShardMachine,
    pub others: Arc<dyn OtherShards>,
    pub options: Arc<Options>,
    pub clock: ClusterClock,
    pub queues: Queues,
    pub services: Services,
    pub tasks: TaskTracker,
    pub lost: OwnerLost,
    pub backlog_bytes_max: Option<usize>,
    /// The number of the session.
    pub number: u64,
    pub access: Access,
}

impl Session {
    pub async fn open(opening: Opening) -> Result<Arc<Self>, ractor::SpawnErr> {
        let Opening {
            shard,
            group,
            machine,
            others,
            options,
            clock,
            queues,
            services,
            tasks: running,
            lost,
            backlog_bytes_max,
            number,
            access,
        } = opening;
        let scheduler = Scheduler::start(lost.clone()).await?;
        let stop = CancellationToken::new();
        let group_id = group.id();
        let pack = proposer::Options {
            pack_count: options.pack_count,
            pack_bytes: usize::try_from(options.pack_bytes.as_u64()).unwrap_or(usize::MAX),
            entries_in_flight: options.entries_in_flight,
        };
        let start = SessionStart { session: number, last_effect: machine.look(|state| state.meta.next_effect) };
        let proposer = Proposer {
            shard,
            group: group.clone(),
            machine: machine.clone(),
            options: pack,
            lost: lost.clone(),
            tasks: running.clone(),
            session: start,
            workers: scheduler.activity.clone(),
        };
        let submitter = proposer.start(stop.clone());
        let (outbox, delivered) = Outbox::new(options.tells_in_flight);
        let is_held = machine.hold().stage() == Stage::Complete;
        let dirty_bytes_in_share = backlog_bytes_max.map_or(usize::MAX, LargeCommands::dirty_bytes_max);
        let dirty_bytes_max = options.dirty_bytes_max().min(dirty_bytes_in_share);
        let session = Arc::new(Self {
            shard,
            group_id,
            group,
            machine,
            submitter,
            others,
            admission: Arc::new(Semaphore::new(options.commands_in_flight)),
            dirty_bytes_max,
            outbox_bytes_max: dirty_bytes_in_share.min(OUTBOX_BYTES_MAX),
            large_decisions: LargeDecisions::new(dirty_bytes_max),
            large_commands: backlog_bytes_max.map(LargeCommands::new),
            options,
            uptime: Uptime::new(clock.now_ms()),
            clock,
            queues,
            outbox,
            tasks: jobs::RunningTasks::default(),
            by_operator: tokio::sync::Mutex::default(),
            stop,
            threads: services.threads(),
            is_held,
            access,
            number,
            sending: Sending::default(),
            feed: OwnedFeed::default(),
            running,
            scheduler,
            in_flight: InFlight::default(),
            services: Mutex::default(),
            service_requests: InProgress::default(),
            job_attempts: InProgress::default(),
            last_work: InProgress::default(),
            running_actors: InProgress::default(),
            finishing: tokio::sync::Mutex::default(),
            actors: HostedActors::new(&services.hosted),
            consumers: Consumers::default(),
            began: tokio::time::Instant::now(),
            unread: UnreadCommands::default(),
            lost: lost.clone(),
        });
        if group_id != GroupId::CATALOG {
            session.spawn(session.clone().end_with_access(lost.clone()));
            session.spawn(session.clone().follow_moves());
            if access != Access::Open {
                return Ok(session);
            }
            services.open(&session);
            session.actors.start(&session);
        }
        session.spawn(session.clone().sweep_forever());
        session.spawn(Scheduler::replace_blocked_workers(session.clone()));
        session.spawn(session.clone().end_with_hold(lost));
        if !is_held {
            session.spawn(outbox::run(session.clone(), delivered));
            session.spawn(timers::run(session.clone()));
            session.spawn(timers::forget_answers(session.clone()));
            session.spawn(received::forget_settled(session.clone()));
            session.spawn(feed::trim(session.clone()));
        }
        session.spawn(gauges::measure(session.clone()));
        Ok(session)
    }

    /// Runs a task until the session ends. If it panics, a new session begins after a pause.
    pub fn spawn<F: Future<Output = ()> + Send + 'static>(&self, task: F) {
        self.spawn_boxed(type_name::<F>(), Box::pin(task));
    }

    /// The task is boxed, because the futures that wrap it would otherwise copy it.
    fn spawn_boxed(&self, name: &'static str, task: BoxFuture<'static, ()>) {
        let (stop, lost) = (self.stop.clone(), self.lost.clone());
        supervision::spawn_on(
            &self.threads.node,
            self.running.track_future(async move {
                tokio::select! {
                    () = stop.cancelled() => return,
                    ended = supervision::watch(supervision::TASK, name, task) => if ended.is_ok() { return },
                }
                // The rest of the session serves meanwhile.
                if Box::pin(tokio::time::timeout(RESTART_PAUSE, stop.cancelled())).await.is_err() {
                    lost.tell();
                }
            }),
        );
    }

    /// Lets running jobs finish, and then services and hosted actors. None begins again until the result is dropped.
    pub(super) async fn finish_work(&self, can_commit: bool) -> Vec<Counted> {
        let _one_at_a_time = self.finishing.lock().await;
        // The work has had its time in an earlier attempt to hand over.
        let wait = if self.job_attempts.is_draining() { Duration::ZERO } else { FINISH_MAX };
        let jobs = self.job_attempts.drain();
        self.wait_for_jobs(wait, || !can_commit).await;
        let services = self.last_work.drain_within(wait).await;
        vec![jobs, services, self.running_actors.drain_within(wait.min(ACTORS_WAIT_MAX)).await]
    }

    /// Keeps drains in force while the session is expected to end.
    pub(super) fn keep_until_end(&self, drains: Vec<Counted>) {
        self.spawn(async move {
            tokio::time::sleep(END_PATIENCE).await;
            drop(drains);
        });
    }

    /// Hands the shard over, after the clients' requests in progress have got their replies.
    pub(super) async fn drain_and_transfer(&self, to: NodeId) {
        let _drain = self.service_requests.drain();
        let answered = async {
            // The services come first, because they send commands.
            self.service_requests.until_drained().await;
            self.admission.acquire_many(u32::try_from(self.options.commands_in_flight).unwrap_or(u32::MAX)).await
        };
        let _all_permits = tokio::time::timeout(DRAIN_MAX, self.stop.run_until_cancelled(answered)).await;
        self.group.transfer(to).await;
    }

    /// Ends the session: stops its actors, and tells waiting callers to try again.
    pub fn close(&self) {
        self.stop.cancel();
        self.scheduler.close();
        // Dropped without the lock, and under a guard: it runs the code of apps.
        let services = std::mem::take(&mut *self.services.lock());
        for (name, service) in services {
            _ = supervision::guard("drop", name, || drop(service));
        }
    }

    /// Passes a command to its entity's actor. The returned future waits for the answer. It does not hold the command,
    /// because many other futures contain it.
    pub fn command(self: &Arc<Self>, request: CommandRequest) -> impl Future<Output = CommandReply> {
        let waits_for_merges = bulk_writes::is_bulk(&request) && self.group.is_outgrowing_merges();
        if waits_for_merges || self.limit_for(&request).is_some() {
            Either::Right(Box::pin(self.command_after_waits(request)))
        } else {
            Either::Left(reply_of(self.begin(request)))
        }
    }

    /// The limit of memory for which a command must wait.
    fn limit_for(&self, request: &CommandRequest) -> Option<&LargeCommands> {
        self.large_commands.as_ref().filter(|_| LargeCommands::must_wait(request))
    }

    /// Returns at once unless [bulk writes](bulk_writes) must wait.
    pub(super) async fn wait_for_merges(&self) {
        bulk_writes::wait_for_merges(|| self.group.is_outgrowing_merges(), self.options.command_timeout).await;
    }

    async fn command_after_waits(self: &Arc<Self>, request: CommandRequest) -> CommandReply {
        self.wait_for_merges().await;
        let Some(large) = self.limit_for(&request) else {
            return reply_of(self.begin(request)).await;
        };
        match large.room(self, request.command.bytes.len()).await {
            Ok(_room) => reply_of(self.begin(request)).await,
            Err(_) => self.overloaded(&request, "node.memory_max"),
        }
    }

    fn begin(self: &Arc<Self>, request: CommandRequest) -> Result<oneshot::Receiver<CommandReply>, CommandReply> {
        let permit = self.admit(&request).map_err(|limit| self.overloaded(&request, limit))?;
        if self.machine.registry().entity_type(&request.key.entity_type).is_none() {
            let entity_type = request.key.entity_type.to_string();
            let unknown = CommandReply::Unavailable(Unavailable::UnknownType { entity_type });
            return Err(self.unless_received(&request.cause, unknown));
        }
        let (caller, answered) = oneshot::channel();
        let cause = request.cause.clone();
        let delivered = self.scheduler.deliver(self, request, Sender::Caller(caller), permit);
        delivered.map(|()| answered).map_err(|refused| self.unless_received(&cause, refused))
    }

    fn overloaded(&self, request: &CommandRequest, limit: &str) -> CommandReply {
        // A hand-over takes all permits.
        if self.service_requests.is_draining() {
            return CommandReply::TryAgain;
        }
        let overloaded = CommandReply::Unavailable(Unavailable::Overloaded { limit: limit.into() });
        self.check_hold(request).err().unwrap_or(overloaded)
    }

    /// Like [`Session::command`]. `None` if the command is refused, or would have to wait for room.
    pub fn offer(self: &Arc<Self>, request: CommandRequest) -> Option<oneshot::Receiver<CommandReply>> {
        if self.limit_for(&request).is_some() {
            return None;
        }
        let (permit, (caller, answered)) = (self.admit(&request).ok()?, oneshot::channel());
        self.scheduler.deliver(self, request, Sender::Caller(caller), permit).ok().map(|()| answered)
    }

    /// Passes an effect of this shard to its entity's actor. If that is impossible now, `tell` is dropped, which leaves
    /// the effect to the outbox.
    pub fn tell(self: &Arc<Self>, request: CommandRequest, tell: LocalTell) {
        if self.machine.registry().entity_type(&request.key.entity_type).is_some()
            && let Err(refused) = self.scheduler.deliver(self, request, Sender::Outbox(tell), None)
        {
            tracing::debug!(shard = %self.shard, ?refused, "a tell waits for its commit");
        }
    }

    /// Returns `Duplicate` instead of a refusal if the cause has taken effect before. Callers rely on that: they give
    /// up an effect after repeated refusals.
    fn unless_received(&self, cause: &Cause, refusal: CommandReply) -> CommandReply {
        match cause {
            Cause::Effect { source, number, .. }
                if retry_limit::refusal(&refusal).is_some() && self.machine.has_received(*source, *number) =>
            {
                CommandReply::Duplicate
            }
            _ => refusal,
        }
    }

    /// Applies the limits for clients. Commands from the cluster itself are always admitted, because otherwise it could
    /// not finish what it has begun.
    fn admit(&self, request: &CommandRequest) -> Result<Option<tokio::sync::OwnedSemaphorePermit>, &'static str> {
        if request.cause != Cause::Client || is_lease(&request.key) {
            return Ok(None);
        }
        if self.machine.look(|state| state.outbox.is_full(self.options.outbox, self.outbox_bytes_max)) {
            return Err("shard.outbox");
        }
        if self.machine.dirty_bytes() >= self.dirty_bytes_max {
            probe::reached(Point::CheckpointsAreBehind, self.group.me());
            return Err("shard.checkpoint_bytes");
        }
        self.admission.clone().try_acquire_owned().map(Some).map_err(|_| "shard.commands_in_flight")
    }

    async fn sweep_forever(self: Arc<Self>) {
        let mut tick = tokio::time::interval(SWEEP_INTERVAL);
        loop {
            tick.tick().await;
            self.uptime.since_ms(self.clock.now_ms());
            self.scheduler.passivate(self.options.idle_timeout);
            // Another node may own the shard by now, and run the same services and jobs.
            if self.group_id != GroupId::CATALOG && !self.group.hears_quorum() {
                tokio::time::sleep(QUORUM_PATIENCE).await;
                if !self.group.hears_quorum() {
                    self.lost.tell();
                }
            }
        }
    }
}

async fn reply_of(begun: Result<oneshot::Receiver<CommandReply>, CommandReply>) -> CommandReply {
    match begun {
        // An answer that is dropped unsent belongs to work that was not proposed: see `Proposer::start`.
        Ok(answered) => answered.await.unwrap_or(CommandReply::TryAgain),
        Err(refused) => refused,
    }
}
