//! [`EntityRef`]: the address of one entity.

mod events;
mod once;
mod settle;

pub use events::EventsError;
pub use settle::Settling;

use super::handle::Cluster;
use crate::{
    admission,
    caller::{
        Answer, AskError, AskOptions, Recorded, Snapshot,
        entity::{Call, encode, failed, key, request},
    },
    clock::deadline_after,
    request::{
        Consistency, HISTORY_CUT_BYTES_MIN, HISTORY_EVENTS_MAX, Query, QueryReply, QueryRequest, StoredEvent,
        Unavailable,
    },
    routing::Router,
};
use quorate_entity::{Condition, Entity, Versioned, codec, decode_event};
use quorate_net::__private::supervision::guard;
use std::{marker::PhantomData, time::Duration};

/// Length of one step of a long wait for a change.
const STEP: Duration = Duration::from_secs(5);
/// Owners count the time of a wait in milliseconds.
const TICK: Duration = Duration::from_millis(1);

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
    ///
    /// ```
    #[doc = include_str!("entity_ref/example.txt")]
    /// let sum = counter.ask(2_u64).await?;
    /// # Ok(()) }
    /// ```
    pub async fn ask(&self, command: impl Into<E::Command>) -> Result<E::Reply, AskError<E::Rejection>> {
        Ok(self.ask_with(command, AskOptions::default()).await?.reply)
    }

    /// Like [`EntityRef::ask`], with an idempotency key, a condition or a timeout.
    ///
    /// ```
    #[doc = include_str!("entity_ref/example.txt")]
    /// let options = AskOptions { timeout: Some(Duration::from_secs(1)), ..AskOptions::default() };
    /// let answer = counter.ask_with(2_u64, options).await?;
    /// println!("{} at version {}", answer.reply, answer.version);
    /// # Ok(()) }
    /// ```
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
        let timeout = options.timeout.unwrap_or(self.cluster.command_timeout());
        let request = request::<E>(&self.id, command, options)?;
        let started = tokio::time::Instant::now();
        let router = self.cluster.node().router(timeout).await?;
        self.call(&router).command(request, condition, started, timeout, is_done).await
    }

    pub(super) fn call<'a>(&'a self, router: &'a Router) -> Call<'a, E> {
        let Self { cluster, id, .. } = self;
        let timeout = cluster.command_timeout();
        Call { door: &cluster.node().door, is_client: cluster.is_client, router, id, timeout, entity: PhantomData }
    }

    /// The entity's state; the default state at version 0 if it has no events.
    ///
    /// ```
    #[doc = include_str!("entity_ref/example.txt")]
    /// let now = counter.state(Consistency::Linearizable).await?;
    /// println!("{} at version {}", now.state, now.version);
    /// # Ok(()) }
    /// ```
    pub async fn state(&self, consistency: Consistency) -> Result<Snapshot<E::State>, Unavailable> {
        let (router, _) = self.cluster.way().await?;
        self.call(&router).state(consistency).await
    }

    /// Events after number `after`, oldest first, at most `limit` (and at most 1,000). A shorter result is the end of the
    /// history. Large events take several requests to the owner.
    ///
    /// ```
    #[doc = include_str!("entity_ref/example.txt")]
    /// for recorded in counter.history(0, 100, Consistency::Linearizable).await? {
    ///     println!("event {}: {}", recorded.sequence, recorded.event);
    /// }
    /// # Ok(()) }
    /// ```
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
        let (router, _) = self.cluster.way().await?;
        match self.call(&router).query(Query::History { after, limit }, consistency).await? {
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
    ///
    /// ```
    #[doc = include_str!("entity_ref/example.txt")]
    /// let seen = counter.state(Consistency::Linearizable).await?;
    /// let next = counter.changed(seen.version, Duration::from_secs(30)).await?;
    /// let has_changed = next.version != seen.version;
    /// # Ok(()) }
    /// ```
    pub async fn changed(&self, after: u64, timeout: Duration) -> Result<Snapshot<E::State>, Unavailable> {
        let (router, reply) = self.wait(after, timeout, |timeout_ms| Query::Changed { after, timeout_ms }).await?;
        match reply {
            QueryReply::State(stored) => self.call(&router).snapshot(stored, Consistency::Linearizable).await,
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
            let (router, margin) = self.cluster.way().await?;
            let left = deadline.saturating_duration_since(tokio::time::Instant::now());
            let step = left.min(STEP);
            let query = query(u64::try_from(step.as_millis()).unwrap_or(u64::MAX));
            let request = QueryRequest { key: key::<E>(&self.id)?, query, consistency: Consistency::Linearizable };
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

    fn recorded(&self, stored: Vec<StoredEvent>) -> Result<Vec<Recorded<E::Event>>, Unavailable> {
        let recorded = stored.into_iter().map(|stored| {
            let event = decode_event::<E>(&stored.event)?;
            Ok(Recorded { sequence: stored.sequence, at_ms: stored.at_ms, event })
        });
        let decoded = guard("decode", E::TYPE, || recorded.collect::<Result<_, codec::Error>>());
        let too_old = |error| Unavailable::caller_too_old(format_args!("{}/{}", E::TYPE, self.id), error);
        decoded.map_err(|_| failed::<E>(&self.id))?.map_err(too_old)
    }
}
