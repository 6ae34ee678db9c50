//! [`EntityRef`]: the address of one entity.

mod events;
mod history;
mod once;
mod settle;

pub use events::EventsError;
pub(super) use history::History;
pub use settle::Settling;

use super::{
    handle::Cluster,
    steps::Step,
    types::{Answer, AskError, AskOptions, Recorded, Snapshot},
};
use crate::{
    admission::{self, Work},
    clock::deadline_after,
    request::{
        CausalChain, Cause, CommandReply, CommandRequest, Consistency, HISTORY_CUT_BYTES_MIN, HISTORY_EVENTS_MAX,
        Idempotency, Query, QueryReply, QueryRequest, StoredEvent, StoredState, Unavailable,
    },
    routing::Router,
};
use futures::future::BoxFuture;
use metrics::{counter, histogram};
use quorate_entity::{Condition, Entity, EntityKey, ShardId, Versioned, codec, decode_event, encode_command};
use quorate_net::__private::supervision::guard;
use quorate_telemetry::Traceparent;
use serde::de::DeserializeOwned;
use std::{marker::PhantomData, time::Duration};

/// The address of one entity. Cheap to create and to clone. Like the [`Cluster`] that it comes from, it keeps the node running.
pub struct EntityRef<E> {
    cluster: Cluster,
    id: String,
    _entity: PhantomData<fn() -> E>,
}

impl<E> Clone for EntityRef<E> {
    fn clone(&self) -> Self {
        Self { cluster: self.cluster.clone(), id: self.id.clone(), _entity: PhantomData }
    }
}

impl<E: Entity> EntityRef<E> {
    pub(super) fn new(cluster: Cluster, id: String) -> Self {
        Self { cluster, id, _entity: PhantomData }
    }

    /// The entity's id, without its type.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Sends a command and waits until its events are durable on a quorum.
    pub async fn ask(&self, command: impl Into<E::Command>) -> Result<E::Reply, AskError<E::Rejection>> {
        Ok(self.ask_with(command, AskOptions::default()).await?.reply)
    }

    /// Like [`EntityRef::ask`], with an idempotency key, a condition or a timeout.
    pub async fn ask_with(
        &self,
        command: impl Into<E::Command>,
        options: AskOptions,
    ) -> Result<Answer<E::Reply>, AskError<E::Rejection>> {
        self.send(encode::<E>(command)?, options, None, &mut false).await
    }

    /// Like [`EntityRef::ask_with`], with `condition` in place of `options.if_version`. The entity decides the command
    /// only at a version for which the condition holds. A repeated idempotency key gets its first answer at any version.
    pub async fn ask_if(
        &self,
        command: impl Into<E::Command>,
        options: AskOptions,
        condition: &Condition,
    ) -> Result<Answer<E::Reply>, AskError<E::Rejection>> {
        let options = AskOptions { if_version: condition.if_version(), ..options };
        self.send(encode::<E>(command)?, options, Some(condition), &mut false).await
    }

    /// Sets `is_done` if the command has taken effect, even if its reply cannot be read.
    async fn send(
        &self,
        command: Versioned,
        options: AskOptions,
        condition: Option<&Condition>,
        is_done: &mut bool,
    ) -> Result<Answer<E::Reply>, AskError<E::Rejection>> {
        let (request, timeout) = self.request(command, options)?;
        let started = tokio::time::Instant::now();
        let router = self.cluster.node().router(timeout).await?;
        let key = request.key.clone();
        let step = self.begin_step(&router, "ask", &key, timeout.saturating_sub(started.elapsed())).await?;
        let span = tracing::debug_span!("ask", entity = %request.key);
        let asked = command_if(&router, request, condition, timeout.saturating_sub(started.elapsed()));
        admission::add_change();
        let reply = Traceparent::run(None, span, asked).await;
        if let CommandReply::Unavailable(why) = &reply {
            step.note_error(why);
        }
        *is_done = matches!(reply, CommandReply::Done { .. });
        if !*is_done && !matches!(reply, CommandReply::Unknown) {
            admission::remove_change();
        }
        counted::<E>(understand::<E>(reply, &router, &key), started.elapsed())
    }

    async fn begin_step(
        &self,
        router: &Router,
        verb: &str,
        key: &EntityKey,
        timeout: Duration,
    ) -> Result<Step, Unavailable> {
        // The step itself reports a `placement` that panics.
        let work = Work { verb, name: E::TYPE, group: router.group_of(key).ok() };
        self.cluster.begin_step(router, work, timeout).await
    }

    /// Sends a query that does not wait for a change.
    async fn query(&self, query: Query, consistency: Consistency) -> Result<(Router, QueryReply), Unavailable> {
        let (router, timeout) = self.open().await?;
        let key = self.key()?;
        let started = tokio::time::Instant::now();
        let _step = self.begin_step(&router, "read", &key, timeout).await?;
        let request = QueryRequest { key, query, consistency };
        let reply = router.query(request, timeout.saturating_sub(started.elapsed())).await?;
        admission::memory::count_read(reply.bytes())?;
        Ok((router, reply))
    }

    /// The request for a command, and its time limit.
    fn request(&self, command: Versioned, options: AskOptions) -> Result<(CommandRequest, Duration), Unavailable> {
        check_idempotency(options.idempotency.as_ref())?;
        let request = CommandRequest {
            idempotency: options.idempotency,
            if_version: options.if_version,
            ..CommandRequest::new(self.key()?, command, Cause::Client, CausalChain::default())
        };
        Ok((request, options.timeout.unwrap_or(self.cluster.node().config().shard.command_timeout)))
    }

    /// The entity's state; the default state at version 0 if it has no events.
    pub async fn state(&self, consistency: Consistency) -> Result<Snapshot<E::State>, Unavailable> {
        let (router, reply) = self.query(Query::State, consistency).await?;
        match reply {
            QueryReply::State(stored) => self.snapshot(&router, stored, consistency).await,
            _ => Err(Unavailable::unexpected_reply()),
        }
    }

    /// Events after number `after`, oldest first, at most `limit` (and at most 1,000). A shorter result is the end of the
    /// history. Large events take several requests to the owner.
    pub async fn history(
        &self,
        after: u64,
        limit: usize,
        consistency: Consistency,
    ) -> Result<Vec<Recorded<E::Event>>, Unavailable> {
        let first = self.history_page(after, limit, consistency).await?;
        self.complete(first, limit, consistency).await
    }

    async fn history_page(
        &self,
        after: u64,
        limit: usize,
        consistency: Consistency,
    ) -> Result<Vec<StoredEvent>, Unavailable> {
        let limit = u32::try_from(limit).unwrap_or(u32::MAX);
        match self.query(Query::History { after, limit }, consistency).await?.1 {
            QueryReply::History(stored) => Ok(stored),
            _ => Err(Unavailable::unexpected_reply()),
        }
    }

    /// Adds further pages to the first one, as long as the last one may have been cut short because of its size.
    async fn complete(
        &self,
        mut page: Vec<StoredEvent>,
        limit: usize,
        consistency: Consistency,
    ) -> Result<Vec<Recorded<E::Event>>, Unavailable> {
        let limit = limit.min(HISTORY_EVENTS_MAX);
        let mut events: Vec<Recorded<E::Event>> = Vec::new();
        loop {
            let may_be_cut = page.iter().map(StoredEvent::bytes).sum::<usize>() >= HISTORY_CUT_BYTES_MIN;
            events.extend(self.recorded(page)?);
            let last = events.last().map(|last| last.sequence).filter(|_| may_be_cut && events.len() < limit);
            let Some(after) = last else { return Ok(events) };
            page = self.history_page(after, limit - events.len(), consistency).await?;
        }
    }

    /// Waits at the owner until the version is above `after`, but no longer than `timeout`. Then returns a committed
    /// state. It is not linearizable: a new owner may already have a later one.
    ///
    /// It also returns when the entity is deleted during the wait. The version is then 0, or that of a new entity.
    /// An earlier deletion looks like an entity that has not reached `after` yet: [`EntityRef::events`] notices it.
    pub async fn changed(&self, after: u64, timeout: Duration) -> Result<Snapshot<E::State>, Unavailable> {
        let (router, reply) = self.wait(after, timeout, |timeout_ms| Query::Changed { after, timeout_ms }).await?;
        match reply {
            QueryReply::State(stored) => self.snapshot(&router, stored, Consistency::Linearizable).await,
            QueryReply::Erased => Box::pin(self.state(Consistency::Linearizable)).await,
            _ => Err(Unavailable::unexpected_reply()),
        }
    }

    /// Waits like [`EntityRef::changed`]. Then returns the events after number `after` like [`EntityRef::history`], or
    /// none if the time is up or the entity is deleted. [`EntityRef::events`] tells these two apart.
    pub async fn new_events(
        &self,
        after: u64,
        limit: usize,
        timeout: Duration,
    ) -> Result<Vec<Recorded<E::Event>>, Unavailable> {
        let events = u32::try_from(limit).unwrap_or(u32::MAX);
        let query = |timeout_ms| Query::NewEvents { after, limit: events, timeout_ms };
        match self.wait(after, timeout, query).await?.1 {
            QueryReply::History(first) => self.complete(first, limit, Consistency::Linearizable).await,
            // The owner runs an older build.
            QueryReply::State(stored) if stored.version > after => {
                self.history(after, limit, Consistency::Linearizable).await
            }
            QueryReply::State(_) | QueryReply::Erased => Ok(Vec::new()),
            _ => Err(Unavailable::unexpected_reply()),
        }
    }

    /// Asks the owner until it answers with something after `after`, or until the time is up. Waits in steps, so that the
    /// loss of an owner costs one step and not the whole wait. An owner that hands the shard over answers at once.
    async fn wait(
        &self,
        after: u64,
        timeout: Duration,
        query: impl Fn(u64) -> Query,
    ) -> Result<(Router, QueryReply), Unavailable> {
        admission::begin_long_wait();
        let deadline = deadline_after(timeout);
        let mut seen = 0;
        loop {
            let (router, margin) = self.open().await?;
            let left = deadline.saturating_duration_since(tokio::time::Instant::now());
            let step = left.min(STEP);
            let query = query(u64::try_from(step.as_millis()).unwrap_or(u64::MAX));
            let request = QueryRequest { key: self.key()?, query, consistency: Consistency::Linearizable };
            let reply = router.query(request, step + margin).await?;
            let is_new = match &reply {
                QueryReply::State(stored) => {
                    let before = std::mem::replace(&mut seen, stored.version);
                    seen > after || seen < before
                }
                QueryReply::History(events) => !events.is_empty(),
                _ => true,
            };
            if is_new || deadline.saturating_duration_since(tokio::time::Instant::now()) < TICK {
                admission::memory::count_read(reply.bytes())?;
                return Ok((router, reply));
            }
        }
    }

    async fn open(&self) -> Result<(Router, Duration), Unavailable> {
        let timeout = self.cluster.node().config().shard.command_timeout;
        Ok((self.cluster.node().router(timeout).await?, timeout))
    }

    fn key(&self) -> Result<EntityKey, Unavailable> {
        let key = EntityKey::new(E::TYPE, self.id.as_str());
        key.map_err(|e| Unavailable::Invalid { detail: e.to_string() })
    }

    pub(super) async fn snapshot(
        &self,
        router: &Router,
        stored: StoredState,
        consistency: Consistency,
    ) -> Result<Snapshot<E::State>, Unavailable> {
        let StoredState { state, version, applied_index, .. } = stored;
        let decode = |state: Versioned| guard("decode", E::TYPE, || codec::decode_as::<E, _>("state", &state.bytes));
        let state = match state.filter(|state| state.version == E::STATE_VERSION).map(decode) {
            Some(Ok(Ok(state))) => state,
            // The entity has no events, or the owner runs another build, or cannot encode the state.
            _ => Box::pin(self.refold(router, version, consistency)).await?,
        };
        Ok(Snapshot { state, version, applied_index })
    }

    /// Computes the state from the history here.
    async fn refold(&self, router: &Router, version: u64, consistency: Consistency) -> Result<E::State, Unavailable> {
        let mut state = guard("default", E::TYPE, E::State::default).map_err(|_| self.failed())?;
        if version > 0 {
            let timeout = self.cluster.node().config().shard.command_timeout;
            let key = self.key()?;
            // A list can have an entity whose `placement` panics in this build. That is no fault of the request.
            router.group_of(&key).map_err(|_| self.failed())?;
            let history = History { router, key: &key, consistency, timeout };
            let mut evolve = |event: &Versioned| decode_event::<E>(event).map(|event| E::evolve(&mut state, &event));
            history.fold(version, &mut evolve).await?;
        }
        Ok(state)
    }

    fn recorded(&self, stored: Vec<StoredEvent>) -> Result<Vec<Recorded<E::Event>>, Unavailable> {
        let recorded = stored.into_iter().map(|stored| {
            let event = decode_event::<E>(&stored.event)?;
            Ok(Recorded { sequence: stored.sequence, at_ms: stored.at_ms, event })
        });
        let decoded = guard("decode", E::TYPE, || recorded.collect::<Result<_, codec::Error>>());
        let too_old = |error| Unavailable::caller_too_old(format_args!("{}/{}", E::TYPE, self.id), error);
        decoded.map_err(|_| self.failed())?.map_err(too_old)
    }

    /// The error after a panic of the entity's code on this node.
    pub(super) fn failed(&self) -> Unavailable {
        Unavailable::EntityFailed { key: format!("{}/{}", E::TYPE, self.id) }
    }
}

/// Sends a command. The owner compares one version, so if it refuses at another one for which `condition` holds, the
/// command is sent again for that version.
fn command_if<'a>(
    router: &'a Router,
    mut request: CommandRequest,
    condition: Option<&'a Condition>,
    timeout: Duration,
) -> BoxFuture<'a, CommandReply> {
    let Some(condition) = condition.filter(|_| request.if_version.is_some()) else {
        return router.command(request, timeout);
    };
    let started = tokio::time::Instant::now();
    Box::pin(async move {
        loop {
            match router.command(request.clone(), timeout.saturating_sub(started.elapsed())).await {
                CommandReply::VersionMismatch { actual } if condition.holds(actual) => {
                    request.if_version = Some(actual)
                }
                reply => return reply,
            }
            // The last attempt needs time, too: without an answer, its outcome would be unknown.
            let now = tokio::time::Instant::now();
            let time_left = timeout.saturating_sub(now - started).max(router.extend_for_switch(now) - now);
            if time_left <= timeout / 2 {
                let limit = "the time for a condition on an entity that keeps changing".into();
                return CommandReply::Unavailable(Unavailable::Overloaded { limit });
            }
        }
    })
}

fn encode<E: Entity>(command: impl Into<E::Command>) -> Result<Versioned, Unavailable> {
    encode_command::<E>(&command.into()).map_err(invalid)
}

pub(super) fn check_idempotency(idempotency: Option<&Idempotency>) -> Result<(), Unavailable> {
    let fits = |key: &str| (1..=255).contains(&key.len()) && key.bytes().all(|b| b.is_ascii_graphic());
    match idempotency {
        Some(given) if !fits(&given.key) => {
            Err(Unavailable::Invalid { detail: "an idempotency key has 1 to 255 visible ASCII characters".into() })
        }
        _ => Ok(()),
    }
}

/// Length of one step of a long wait for a change.
const STEP: Duration = Duration::from_secs(5);
/// Owners count the time of a wait in milliseconds.
const TICK: Duration = Duration::from_millis(1);

fn understand<E: Entity>(
    reply: CommandReply,
    router: &Router,
    key: &EntityKey,
) -> Result<Answer<E::Reply>, AskError<E::Rejection>> {
    let shard = || router.group_of(key).map_or(ShardId(0), |group| group.shard());
    let rejection =
        |bytes: &[u8]| decode::<E, _>("rejection", bytes).map_err(|why| Unavailable::caller_too_old(key, why));
    match reply {
        CommandReply::Done { reply, version, replayed, receipt } => match decode::<E, _>("reply", &reply) {
            Ok(reply) => Ok(Answer { reply, version, replayed, receipt }),
            // Every other error would say that nothing has happened.
            Err(error) => {
                tracing::error!(entity = %key, error, "a command has taken effect, but this build cannot read its reply");
                Err(Unavailable::OutcomeUnknown { shard: shard() }.into())
            }
        },
        CommandReply::Rejected(bytes) => Err(AskError::Rejected(rejection(&bytes)?)),
        CommandReply::RejectedBefore(bytes) => Err(AskError::RejectedBefore(rejection(&bytes)?)),
        CommandReply::IdempotencyKeyReused => Err(AskError::IdempotencyKeyReused),
        CommandReply::VersionMismatch { actual } => Err(AskError::VersionMismatch { actual }),
        CommandReply::Unavailable(why) => Err(why.into()),
        CommandReply::Unknown => Err(Unavailable::OutcomeUnknown { shard: shard() }.into()),
        CommandReply::NotOwner { .. }
        | CommandReply::TryAgain
        | CommandReply::Duplicate
        | CommandReply::PartlyRead { .. } => Err(Unavailable::NoQuorum { shard: shard() }.into()),
    }
}

fn decode<E: Entity, T: DeserializeOwned>(what: &'static str, bytes: &[u8]) -> Result<T, String> {
    let decoded = guard("decode", E::TYPE, || codec::decode_as::<E, T>(what, bytes));
    decoded.map_err(|_| format!("the decoding of its {what} has panicked"))?.map_err(|error| error.to_string())
}

/// Records the outcome and the duration of a command in the metrics.
fn counted<E: Entity>(
    answer: Result<Answer<E::Reply>, AskError<E::Rejection>>,
    took: Duration,
) -> Result<Answer<E::Reply>, AskError<E::Rejection>> {
    let outcome = answer.as_ref().err().map_or("done", outcome_label);
    counter!("quorate_commands_total", "type" => E::TYPE, "outcome" => outcome).increment(1);
    histogram!("quorate_command_seconds", "type" => E::TYPE).record(took.as_secs_f64());
    answer
}

fn outcome_label<R>(error: &AskError<R>) -> &'static str {
    match error {
        AskError::Rejected(_) | AskError::RejectedBefore(_) => "rejected",
        AskError::IdempotencyKeyReused => "key_reused",
        AskError::VersionMismatch { .. } => "version_mismatch",
        AskError::Unavailable(Unavailable::NoQuorum { .. }) => "no_quorum",
        AskError::Unavailable(Unavailable::OutcomeUnknown { .. }) => "unknown",
        AskError::Unavailable(Unavailable::Held) => "held",
        AskError::Unavailable(Unavailable::Overloaded { .. }) => "overloaded",
        AskError::Unavailable(_) => "unavailable",
    }
}

fn invalid(error: codec::Error) -> Unavailable {
    Unavailable::Invalid { detail: error.to_string() }
}
