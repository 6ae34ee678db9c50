//! Services of apps: code that runs at the owner of each shard, for as long as it owns the shard.
//!
//! ```text
//! Cluster::ask_owner ─▶ routing ─▶ session of the owner ─▶ OwnerService::answer
//! ```
//!
//! A service keeps its data in memory and builds it from the shard's entities when it is opened. It ends with the
//! session; callers then continue with the next owner. After a panic it is opened again: see [`supervisor`].

mod indexes;
mod offers;
mod supervisor;

pub use indexes::IndexReader;
pub use supervisor::{CallService, Services};

use crate::{
    inspection::{consumers::ConsumerReport, effects::discard_letters, gauges::ShardGauge},
    owner::{Owner, Session},
    replica::{
        applied::{
            dead_letters::{EffectId, LIMITED_MAX, Pool},
            hold::Stage,
        },
        changed_entities::{Changed, ChangedEntities},
        entry::KeyRef,
        lists::{Span, read_counts},
        rows::{keys, scan::Pairs},
    },
    request::{Idempotency, Unavailable},
};
use quorate_entity::{__private::ListSource, Entity, EntityKey, Place, ShardId, codec};
use serde::{Serialize, de::DeserializeOwned};
use std::sync::Arc;
use supervisor::Run;

/// A service that runs at the owner of each shard. Register it with
/// [`Extension::owner_service`](crate::cluster::Extension::owner_service), and send requests with
/// [`Cluster::ask_owner`](crate::cluster::Cluster::ask_owner).
///
/// A request may be carried out more than once: when an owner is lost, the caller sends it to the next one. An owner
/// that was just replaced may not know that yet. Only what it asks entities, or what it reads after that, is certain.
///
/// Requests and replies are encoded with bincode, which cannot read `serde_json::Value`.
pub trait OwnerService: Send + Sync + 'static {
    /// Names the service in requests between nodes.
    const NAME: &'static str;
    /// The message that a caller sends to the owner.
    type Request: Serialize + DeserializeOwned + Send + 'static;
    /// The owner's answer to a request.
    type Reply: Serialize + DeserializeOwned + Send + 'static;

    /// Answers a request. The future is dropped when the session ends, or when the link with the caller's node is lost.
    ///
    /// A planned hand-over and a resharding first wait up to 1.5 s for it, unless it is in [`OwnedShard::idle`].
    fn answer(self: Arc<Self>, request: Self::Request) -> impl Future<Output = Self::Reply> + Send;
}

/// A shard that this node owns, for one session.
#[derive(Clone)]
pub struct OwnedShard(Arc<Owner>, Run);

impl OwnedShard {
    /// The shard's number.
    pub fn id(&self) -> ShardId {
        self.session().shard
    }

    /// A name that no shard with other entities has, also after a resharding or a restore.
    #[doc(hidden)]
    pub fn unique_name(&self) -> String {
        format!("{}-{}", self.session().others.cluster(), self.session().group_id.0)
    }

    /// True if the shard was restored from a backup. A session begins after each restore.
    pub fn is_restored(&self) -> bool {
        self.session().machine.look(|state| state.restores.has_past())
    }

    /// The time at which the shard last went on, in milliseconds since the epoch: with this owner, or after a freeze of
    /// this node, a hold or a restore. Clients may have been unable to write before it.
    pub fn resumed_at_ms(&self) -> u64 {
        let running_since_ms = self.0.uptime.since_ms(self.now_ms());
        self.session().machine.look(|state| {
            let hold_ended_ms = if state.hold.stage() == Stage::Off { state.hold.since_ms() } else { 0 };
            hold_ended_ms.max(state.restores.version_floor() / 1000).max(running_since_ms)
        })
    }

    /// Waits while an operator holds the shard.
    pub async fn until_not_held(&self) {
        self.session().machine.hold().until_off().await;
    }

    /// Marks a long wait in [`OwnerService::answer`], before which the request has changed nothing. A planned hand-over does
    /// not wait for an idle request: it drops it, and the next owner gets it again. Use it once at a time in each request.
    pub fn idle<T>(&self, wait: impl Future<Output = T>) -> impl Future<Output = T> {
        self.0.drains.service_requests.idle(wait)
    }

    /// True if a member of the last release limits the shard's dead letters, and half of that room is used.
    pub fn has_many_dead_letters(&self) -> bool {
        let session = self.session();
        session.letter_pool() == Pool::Limited && session.machine.look(|state| state.letters.count() >= LIMITED_MAX / 2)
    }

    /// The cluster's time, as entities get it.
    pub fn now_ms(&self) -> u64 {
        self.session().clock.now_ms()
    }

    /// Waits until the cluster's time reaches `at_ms`, in milliseconds since the epoch.
    pub async fn sleep_until(&self, at_ms: u64) {
        self.session().clock.sleep_until(at_ms).await;
    }

    /// Runs a Tokio task until the session ends. If it panics, all tasks of its service end, and the service is opened
    /// again.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.1.spawn(self.session(), Box::pin(task));
    }

    /// Calls `finish` before a planned hand-over or stop, while the shard still takes commands. The owner waits up to 3 s
    /// for it, or 0.5 s in a resharding. If the shard stays after all, it is called again the next time.
    pub fn before_hand_over<Fut>(&self, mut finish: impl FnMut() -> Fut + Send + 'static)
    where
        Fut: Future<Output = ()> + Send,
    {
        let last_work = self.0.drains.last_work.clone();
        self.spawn(async move {
            loop {
                let _busy = last_work.begin_after_drain().await;
                last_work.until_draining().await;
                finish().await;
            }
        });
    }

    /// Runs a step that a planned hand-over waits for. It does not begin during one.
    pub(crate) async fn finishing<T>(&self, step: impl Future<Output = T>) -> T {
        let _busy = self.0.drains.last_work.begin_after_drain().await;
        step.await
    }

    /// Shows a consumer in the operators' list.
    pub(crate) fn report_consumer(&self, name: &str) -> ConsumerReport {
        ConsumerReport::new(&self.0, name)
    }

    /// The metric `name` of this shard.
    pub fn gauge(&self, name: &'static str) -> ShardGauge {
        ShardGauge::new(name, self.id())
    }

    /// Reports the entities of type `E` in this shard that change from now on.
    pub fn follow<E: Entity>(&self) -> ChangesOf {
        ChangesOf(self.session().machine.follow(E::TYPE))
    }

    /// Passes the committed state of an entity to `look`. `None` if the entity has no events. Keep it short: the shard
    /// applies nothing meanwhile.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn look<E: Entity, R>(&self, id: &str, look: impl FnOnce(&E::State) -> R) -> Result<Option<R>, Unavailable> {
        Ok(self.look_with_version::<E, R>(id, look)?.map(|(_, seen)| seen))
    }

    /// Like [`OwnedShard::look`], and returns the entity's version, too.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn look_with_version<E: Entity, R>(
        &self,
        id: &str,
        look: impl FnOnce(&E::State) -> R,
    ) -> Result<Option<(u64, R)>, Unavailable> {
        EntityKey::check_id(id).map_err(invalid)?;
        let found = self.session().machine.look(|state| {
            let key = state.entities.shared_key(KeyRef { entity_type: E::TYPE, id });
            state.entity_reader().with_entity(&key, |entity| {
                Ok(match &entity.state {
                    _ if entity.version == 0 => Ok(None),
                    Some(state) => Ok(state.downcast_ref::<E::State>().map(|state| (entity.version, look(state)))),
                    None => Err(Unavailable::closed(&key, entity.has_unknown_event)),
                })
            })
        });
        found.map_err(unreadable)?
    }

    /// Up to `limit` positions in one list of the entities of type `E` in this shard, beginning after `after`.
    ///
    /// # Errors
    /// The list cannot be read.
    pub fn places<E: Entity>(
        &self,
        list: (&str, &str),
        after: Option<&Place>,
        limit: usize,
    ) -> Result<Vec<Place>, Unavailable> {
        self.places_up_to::<E>(list, after, u64::MAX, limit)
    }

    /// Like [`OwnedShard::places`], and ends with the order `last`. It does not read the rows after that, which takes
    /// time even if they are deleted.
    ///
    /// # Errors
    /// The list cannot be read.
    pub fn places_up_to<E: Entity>(
        &self,
        (list, of): (&str, &str),
        after: Option<&Place>,
        last: u64,
        limit: usize,
    ) -> Result<Vec<Place>, Unavailable> {
        if E::list_source(list, of) != ListSource::Rows {
            let span = Span { orders: (0, last), after };
            return self.session().machine.places(E::TYPE, (list, of), span, limit).map_err(unreadable)?;
        }
        let list = keys::list(E::TYPE, list, of);
        let start = after.map_or_else(|| list.clone(), |after| keys::place(&list, after.order, &after.id));
        let start = if after.is_some() { [start, vec![0]].concat() } else { start };
        // Ids are ASCII.
        let end = [keys::place(&list, last, ""), vec![0xff]].concat();
        if start >= end {
            return Ok(Vec::new());
        }
        let rows = self.scan_lists(E::TYPE, (&start, &end), limit)?;
        let places = rows.iter().filter_map(|(key, _)| keys::parse_place(&list, key));
        Ok(places.map(|(order, id)| Place { order, id: id.to_owned() }).collect())
    }

    /// Up to `limit` values of a [counted](quorate_entity::Row::is_counted) list in this shard, each with its number of
    /// rows. They begin with `prefix`, come after `after`, and are sorted by their bytes.
    ///
    /// # Errors
    /// The list cannot be read.
    pub fn counts<E: Entity>(
        &self,
        (list, prefix): (&str, &str),
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<(String, u64)>, Unavailable> {
        read_counts((E::TYPE, list), prefix, after, |start, end| self.scan_lists(E::TYPE, (start, end), limit))
    }

    fn session(&self) -> &Session {
        &self.0.session
    }

    /// Fails if the lists of the type lack an entity.
    fn scan_lists(&self, entity_type: &str, range: (&[u8], &[u8]), limit: usize) -> Result<Pairs, Unavailable> {
        self.session().machine.scan_rows(entity_type, range, limit).map_err(unreadable)?
    }

    /// Up to `limit` dead letters of this shard after `after`: each with its entity, and the time at which it was given up.
    ///
    /// # Errors
    /// A letter cannot be read.
    pub fn dead_letters(
        &self,
        after: Option<EffectId>,
        limit: usize,
    ) -> Result<Vec<(EffectId, EntityKey, u64)>, Unavailable> {
        let after = after.map_or(0, |after| after.number);
        let letters = self
            .session()
            .machine
            .look(|state| state.letters.after(&state.overlay, after, limit))
            .map_err(unreadable)?;
        let id = |number| EffectId { shard: self.id(), number };
        Ok(letters.into_iter().map(|(number, letter)| (id(number), letter.outgoing.from, letter.at_ms)).collect())
    }

    /// Discards dead letters of this shard, in as few log entries as possible. It ignores letters that are gone.
    ///
    /// # Errors
    /// The shard is held, or the owner was lost. Some letters may be discarded then.
    pub async fn discard_dead_letters(&self, letters: &[EffectId]) -> Result<(), Unavailable> {
        let numbers: Vec<_> = letters.iter().filter(|id| id.shard == self.id()).map(|id| id.number).collect();
        discard_letters(&self.0, &numbers).await.map_err(unreadable)?
    }

    /// The reply that an entity of this shard keeps under an idempotency key, if there is one.
    ///
    /// # Errors
    /// The reply cannot be read, or the key was used with another request.
    pub fn kept_reply<E: Entity>(
        &self,
        id: &str,
        idempotency: &Idempotency,
    ) -> Result<Option<E::Reply>, KeptReplyError> {
        let kept = self.session().machine.answer(&key_of::<E>(id)?, &idempotency.key).map_err(unreadable)?;
        match kept {
            None => Ok(None),
            Some(kept) if kept.answer.fingerprint != idempotency.fingerprint => Err(KeptReplyError::KeyReused),
            Some(kept) if kept.rejected => Ok(None),
            Some(kept) => Ok(Some(codec::decode_as::<E, _>("reply", &kept.answer.reply).map_err(invalid)?)),
        }
    }
}

/// The reason why there is no kept reply to show.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum KeptReplyError {
    /// The idempotency key was used before with another request.
    #[error("the idempotency key was used before with another request")]
    KeyReused,
    /// The runtime could not answer.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
}

/// The entities that change: see [`OwnedShard::follow`].
pub struct ChangesOf(Arc<ChangedEntities>);

impl ChangesOf {
    /// Waits until at least one entity has changed since the last call.
    pub async fn next(&mut self) -> Changed {
        self.0.next().await
    }
}

fn key_of<E: Entity>(id: &str) -> Result<EntityKey, Unavailable> {
    EntityKey::new(E::TYPE, id).map_err(invalid)
}

fn invalid(error: impl ToString) -> Unavailable {
    Unavailable::Invalid { detail: error.to_string() }
}

fn unreadable(error: quorate_storage::Error) -> Unavailable {
    tracing::error!(%error, "a shard cannot be read for a service");
    Unavailable::Invalid { detail: "the shard cannot be read".into() }
}
