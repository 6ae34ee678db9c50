//! Admits the commands of a session, and has their entities decide them.

mod actor;
mod bulk_writes;
mod large_commands;
mod large_decisions;
mod local_tells;
mod replies;
mod rollout;
mod scheduler;

pub use actor::RETENTION_KEY;
pub use local_tells::send_local_tell;
pub use replies::{answer_ask, send_replies};
pub use scheduler::Scheduler;

use super::{
    drain::InProgress,
    outbox::{LocalTell, Outbox},
    proposer::{InFlight, Sender},
    retry_limit,
    session::Session,
};
use crate::{
    probe::{self, Point},
    replica::{applied::hold::Stage, rows::keys::LEASE_TYPE},
    request::{Cause, CommandReply, CommandRequest, Unavailable},
};
use futures::future::Either;
use large_commands::LargeCommands;
use large_decisions::LargeDecisions;
use std::sync::Arc;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit, oneshot},
    time::Instant,
};

/// Maximum size of the payloads in a shard's outbox, which each replica keeps in memory.
const OUTBOX_BYTES_MAX: usize = 256 << 20;

/// The entities of one session.
pub struct Entities {
    pub session: Arc<Session>,
    pub outbox: Arc<Outbox>,
    pub scheduler: Scheduler,
    in_flight: InFlight,
    began: Instant,
    /// One permit for each command of a client.
    admission: Arc<Semaphore>,
    /// A hand-over drains these before it takes all permits.
    service_requests: InProgress,
    /// Maximum size of the changes that wait for a checkpoint. Clients wait if there are more.
    dirty_bytes_max: usize,
    /// Maximum size of the payloads in the outbox. Clients are refused if there are more.
    outbox_bytes_max: usize,
    /// `None` without `node.memory_max`.
    large_commands: Option<LargeCommands>,
    large_decisions: LargeDecisions,
}

impl Entities {
    /// `backlog_bytes_max` is the limit for [large commands](large_commands), if there is one.
    pub fn new(
        session: Arc<Session>,
        outbox: Arc<Outbox>,
        scheduler: Scheduler,
        service_requests: InProgress,
        backlog_bytes_max: Option<usize>,
    ) -> Self {
        let dirty_bytes_in_share = backlog_bytes_max.map_or(usize::MAX, LargeCommands::dirty_bytes_max);
        let dirty_bytes_max = session.options.dirty_bytes_max().min(dirty_bytes_in_share);
        Self {
            admission: Arc::new(Semaphore::new(session.options.commands_in_flight)),
            session,
            outbox,
            scheduler,
            in_flight: InFlight::default(),
            began: Instant::now(),
            service_requests,
            dirty_bytes_max,
            outbox_bytes_max: dirty_bytes_in_share.min(OUTBOX_BYTES_MAX),
            large_commands: backlog_bytes_max.map(LargeCommands::new),
            large_decisions: LargeDecisions::new(dirty_bytes_max),
        }
    }

    /// Waits until the commands of clients are answered. No further one is admitted until the result is dropped.
    pub async fn stop_admitting(&self) -> Option<SemaphorePermit<'_>> {
        let all = u32::try_from(self.session.options.commands_in_flight).unwrap_or(u32::MAX);
        self.admission.acquire_many(all).await.ok()
    }

    /// Passes a command to its entity's actor. The returned future waits for the answer. It does not hold the command,
    /// because many other futures contain it.
    pub fn command(self: &Arc<Self>, request: CommandRequest) -> impl Future<Output = CommandReply> {
        let waits_for_merges = bulk_writes::is_bulk(&request) && self.session.group.is_outgrowing_merges();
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
    pub async fn wait_for_merges(&self) {
        bulk_writes::wait_for_merges(
            || self.session.group.is_outgrowing_merges(),
            self.session.options.command_timeout,
        )
        .await;
    }

    async fn command_after_waits(self: &Arc<Self>, request: CommandRequest) -> CommandReply {
        self.wait_for_merges().await;
        let Some(large) = self.limit_for(&request) else {
            return reply_of(self.begin(request)).await;
        };
        match large.room(&self.session, &self.scheduler, request.command.bytes.len()).await {
            Ok(_room) => reply_of(self.begin(request)).await,
            Err(_) => self.overloaded(&request, "node.memory_max"),
        }
    }

    fn begin(self: &Arc<Self>, request: CommandRequest) -> Result<oneshot::Receiver<CommandReply>, CommandReply> {
        let permit = self.admit(&request).map_err(|limit| self.overloaded(&request, limit))?;
        if self.session.machine.registry().entity_type(&request.key.entity_type).is_none() {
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

    /// Like [`Entities::command`]. `None` if the command is refused, or would have to wait for room.
    pub fn offer(self: &Arc<Self>, request: CommandRequest) -> Option<oneshot::Receiver<CommandReply>> {
        if self.limit_for(&request).is_some() {
            return None;
        }
        let (permit, (caller, answered)) = (self.admit(&request).ok()?, oneshot::channel());
        self.scheduler.deliver(self, request, Sender::Caller(caller), permit).ok().map(|()| answered)
    }

    /// Passes an effect of this shard to its entity's actor. If that is impossible now, `tell` is dropped, which leaves
    /// the effect to the outbox.
    fn tell(self: &Arc<Self>, request: CommandRequest, tell: LocalTell) {
        if self.session.machine.registry().entity_type(&request.key.entity_type).is_some()
            && let Err(refused) = self.scheduler.deliver(self, request, Sender::Outbox(tell), None)
        {
            tracing::debug!(shard = %self.session.shard, ?refused, "a tell waits for its commit");
        }
    }

    /// Replaces a refusal if the tell or the ask has taken effect before. Callers rely on that: they give up an effect after
    /// repeated refusals.
    fn unless_received(&self, cause: &Cause, refusal: CommandReply) -> CommandReply {
        if cause.effect().is_none() || retry_limit::refusal(&refusal).is_none() {
            return refusal;
        }
        self.reply_if_settled(cause).ok().flatten().unwrap_or(refusal)
    }

    /// The reply to a cause that has taken effect before.
    fn reply_if_settled(&self, cause: &Cause) -> Result<Option<CommandReply>, quorate_storage::Error> {
        self.session.machine.look(|state| {
            let outcome = || cause.effect().and_then(|(source, number)| state.received.outcome(source, number));
            Ok(state.is_settled(cause)?.then(|| CommandReply::repeated(outcome())))
        })
    }

    /// Applies the limits for clients. Commands from the cluster itself are always admitted, because otherwise it could
    /// not finish what it has begun.
    fn admit(&self, request: &CommandRequest) -> Result<Option<OwnedSemaphorePermit>, &'static str> {
        if request.cause != Cause::Client || *request.key.entity_type == *LEASE_TYPE {
            return Ok(None);
        }
        if self.session.machine.look(|state| state.outbox.is_full(self.session.options.outbox, self.outbox_bytes_max)) {
            return Err("shard.outbox");
        }
        if self.session.machine.dirty_bytes() >= self.dirty_bytes_max {
            probe::reached(Point::CheckpointsAreBehind, self.session.group.me());
            return Err("shard.checkpoint_bytes");
        }
        self.admission.clone().try_acquire_owned().map(Some).map_err(|_| "shard.commands_in_flight")
    }

    /// Refuses a command that must wait for the end of a hold.
    fn check_hold(&self, request: &CommandRequest) -> Result<(), CommandReply> {
        if !self.session.is_held && !self.session.machine.hold().is_set() || self.has_kept_answer(request) {
            return Ok(());
        }
        match (self.session.machine.hold().stage(), &request.cause) {
            (Stage::Complete, _) | (Stage::Begun, Cause::Client | Cause::Timer { .. }) => {
                Err(CommandReply::Unavailable(Unavailable::Held))
            }
            // TELLS-IN-ORDER: this session has not read the outbox, and is about to end.
            _ if self.session.is_held => Err(CommandReply::TryAgain),
            _ => Ok(()),
        }
    }

    /// True if the command only repeats an answer.
    fn has_kept_answer(&self, request: &CommandRequest) -> bool {
        let kept = request.idempotency.as_ref().map(|given| self.session.machine.answer(&request.key, &given.key));
        matches!(kept, Some(Ok(Some(_))))
    }
}

async fn reply_of(begun: Result<oneshot::Receiver<CommandReply>, CommandReply>) -> CommandReply {
    match begun {
        // An answer that is dropped unsent belongs to work that was not proposed: see `Proposer::start`.
        Ok(answered) => answered.await.unwrap_or(CommandReply::TryAgain),
        Err(refused) => refused,
    }
}
