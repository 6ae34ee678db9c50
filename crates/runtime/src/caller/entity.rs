//! [`Call`]: sends a command or a query to one entity, and decodes the reply.

use super::{Answer, AskError, AskOptions, History, Snapshot, Step};
use crate::{
    admission::{self, Door, Work},
    replica::registry::partial,
    request::{
        CausalChain, Cause, CommandReply, CommandRequest, Consistency, Idempotency, Query, QueryReply, QueryRequest,
        StoredState, Unavailable,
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
use tokio::time::Instant;

/// The way to the entity `id` of type `E`, through the admission of this node.
pub struct Call<'a, E> {
    pub door: &'a Door,
    /// See [`Step::begin`].
    pub is_client: bool,
    pub router: &'a Router,
    pub id: &'a str,
    /// Time limit for a query.
    pub timeout: Duration,
    pub entity: PhantomData<fn() -> E>,
}

impl<E: Entity> Call<'_, E> {
    /// `timeout` counts from `started`. Sets `is_done` if the command has taken effect, even if its reply cannot be read.
    pub async fn command(
        &self,
        request: CommandRequest,
        condition: Option<&Condition>,
        started: Instant,
        timeout: Duration,
        is_done: &mut bool,
    ) -> Result<Answer<E::Reply>, AskError<E::Rejection>> {
        let key = request.key.clone();
        let step = self.begin_step("ask", &key, timeout.saturating_sub(started.elapsed())).await?;
        let span = tracing::debug_span!("ask", entity = %request.key);
        let asked = command_if(self.router, request, condition, timeout.saturating_sub(started.elapsed()));
        admission::add_change();
        let reply = Traceparent::run(None, span, asked).await;
        if let CommandReply::Unavailable(why) = &reply {
            step.note_error(why);
        }
        *is_done = matches!(reply, CommandReply::Done { .. });
        if !*is_done && !matches!(reply, CommandReply::Unknown) {
            admission::remove_change();
        }
        counted::<E>(understand::<E>(reply, self.router, &key), started.elapsed())
    }

    pub fn begin_step(
        &self,
        verb: &str,
        key: &EntityKey,
        timeout: Duration,
    ) -> impl Future<Output = Result<Step, Unavailable>> {
        // The step itself reports a `placement` that panics.
        let work = Work { verb, name: E::TYPE, group: self.router.group_of(key).ok() };
        Step::begin(self.door, self.is_client, self.router, work, timeout)
    }

    /// Sends a query that does not wait for a change.
    pub async fn query(&self, query: Query, consistency: Consistency) -> Result<QueryReply, Unavailable> {
        let key = key::<E>(self.id)?;
        let started = Instant::now();
        let _step = self.begin_step("read", &key, self.timeout).await?;
        let request = QueryRequest { key, query, consistency };
        let reply = self.router.query(request, self.timeout.saturating_sub(started.elapsed())).await?;
        admission::memory::count_read(reply.bytes())?;
        Ok(reply)
    }

    pub async fn state(&self, consistency: Consistency) -> Result<Snapshot<E::State>, Unavailable> {
        let QueryReply::State(stored) = self.query(Query::State, consistency).await? else {
            return Err(Unavailable::unexpected_reply());
        };
        self.snapshot(stored, consistency).await
    }

    pub async fn snapshot(
        &self,
        stored: StoredState,
        consistency: Consistency,
    ) -> Result<Snapshot<E::State>, Unavailable> {
        let StoredState { state, version, applied_index, .. } = stored;
        let decode = |bytes: &[u8]| guard("decode", E::TYPE, || codec::decode_as::<E, _>("state", bytes));
        let state = match state.as_ref().and_then(partial::own_state::<E>).map(decode) {
            Some(Ok(Ok(state))) => state,
            // The entity has no events, or the owner runs another build, or cannot encode the state.
            _ => Box::pin(self.refold(version, consistency)).await?,
        };
        Ok(Snapshot { state, version, applied_index })
    }

    /// Computes the state from the history here.
    async fn refold(&self, version: u64, consistency: Consistency) -> Result<E::State, Unavailable> {
        let mut state = guard("default", E::TYPE, E::State::default).map_err(|_| failed::<E>(self.id))?;
        if version > 0 {
            let key = key::<E>(self.id)?;
            // A list can have an entity whose `placement` panics in this build. That is no fault of the request.
            self.router.group_of(&key).map_err(|_| failed::<E>(self.id))?;
            let history = History { router: self.router, key: &key, consistency, timeout: self.timeout };
            let mut evolve = |event: &Versioned| decode_event::<E>(event).map(|event| E::evolve(&mut state, &event));
            history.fold(version, &mut evolve).await?;
        }
        Ok(state)
    }
}

pub fn key<E: Entity>(id: &str) -> Result<EntityKey, Unavailable> {
    EntityKey::new(E::TYPE, id).map_err(|error| Unavailable::Invalid { detail: error.to_string() })
}

/// The request for a client's command.
pub fn request<E: Entity>(id: &str, command: Versioned, options: AskOptions) -> Result<CommandRequest, Unavailable> {
    check_idempotency(options.idempotency.as_ref())?;
    Ok(CommandRequest {
        idempotency: options.idempotency,
        if_version: options.if_version,
        ..CommandRequest::new(key::<E>(id)?, command, Cause::Client, CausalChain::default())
    })
}

/// The error after a panic of the entity's code on this node.
pub fn failed<E: Entity>(id: &str) -> Unavailable {
    Unavailable::EntityFailed { key: format!("{}/{id}", E::TYPE) }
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
    let started = Instant::now();
    Box::pin(async move {
        loop {
            match router.command(request.clone(), timeout.saturating_sub(started.elapsed())).await {
                CommandReply::VersionMismatch { actual } if condition.holds(actual) => {
                    request.if_version = Some(actual)
                }
                reply => return reply,
            }
            // The last attempt needs time, too: without an answer, its outcome would be unknown.
            let now = Instant::now();
            let time_left = timeout.saturating_sub(now - started).max(router.extend_for_switch(now) - now);
            if time_left <= timeout / 2 {
                let limit = "the time for a condition on an entity that keeps changing".into();
                return CommandReply::Unavailable(Unavailable::Overloaded { limit });
            }
        }
    })
}

pub fn encode<E: Entity>(command: impl Into<E::Command>) -> Result<Versioned, Unavailable> {
    encode_command::<E>(&command.into()).map_err(invalid)
}

pub fn check_idempotency(idempotency: Option<&Idempotency>) -> Result<(), Unavailable> {
    let fits = |key: &str| (1..=255).contains(&key.len()) && key.bytes().all(|b| b.is_ascii_graphic());
    match idempotency {
        Some(given) if !fits(&given.key) => {
            Err(Unavailable::Invalid { detail: "an idempotency key has 1 to 255 visible ASCII characters".into() })
        }
        _ => Ok(()),
    }
}

pub fn understand<E: Entity>(
    reply: CommandReply,
    router: &Router,
    key: &EntityKey,
) -> Result<Answer<E::Reply>, AskError<E::Rejection>> {
    let shard = || router.group_of(key).map_or(ShardId(0), |group| group.shard());
    // Every other error would say that nothing has happened.
    let unreadable = |error: String| {
        tracing::error!(entity = %key, error, "a command has taken effect, but this build cannot read its reply");
        Unavailable::OutcomeUnknown { shard: shard() }
    };
    let read_reply = |bytes: &[u8]| decode::<E, _>("reply", bytes).map_err(unreadable);
    let read_rejection =
        |bytes: &[u8]| decode::<E, _>("rejection", bytes).map_err(|why| Unavailable::caller_too_old(key, why));
    answer_of(reply, shard, read_reply, read_rejection)
}

/// Converts the last reply to a command, with decoders for the entity's own reply and rejection.
pub fn answer_of<T, R>(
    reply: CommandReply,
    shard: impl FnOnce() -> ShardId,
    read_reply: impl FnOnce(&[u8]) -> Result<T, Unavailable>,
    read_rejection: impl FnOnce(&[u8]) -> Result<R, Unavailable>,
) -> Result<Answer<T>, AskError<R>> {
    match reply {
        CommandReply::Done { reply, version, replayed, receipt } => {
            Ok(Answer { reply: read_reply(&reply)?, version, replayed, receipt })
        }
        CommandReply::Rejected(bytes) => Err(AskError::Rejected(read_rejection(&bytes)?)),
        CommandReply::RejectedBefore(bytes) => Err(AskError::RejectedBefore(read_rejection(&bytes)?)),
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
pub fn counted<E: Entity>(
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

pub fn invalid(error: codec::Error) -> Unavailable {
    Unavailable::Invalid { detail: error.to_string() }
}
