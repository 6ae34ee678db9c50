//! The applied entities: their events, their cached states, and their rows in checkpoints.

mod erased;
mod rebuild;

pub use rebuild::{PendingRebuilds, Rebuild};

use super::AppliedState;
use crate::replica::{
    entry::{self, ChangeRef, KeyRef, VersionedRef},
    options::ENTITY_BYTES,
    registry::{
        EntityType, Registry, State,
        app_code::{Code, under_lock},
        partial,
    },
    rows::{decode, encode, encode_in_buffer, keys},
};
use bytes::Bytes;
use quorate_entity::{__private::invariant, EntityKey, Row, Versioned, codec, compare::Loss, wire::Buffer};
use quorate_net::__private::supervision::guard;
use quorate_storage::Error;
use rebuild::Pending;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// An entity's applied state. `state` is `None` if its type is not registered, if this build cannot read its history,
/// or while its rebuild is pending.
pub struct Entity {
    pub version: u64,
    pub(super) forgotten: u64,
    pub at_ms: u64,
    pub state: Option<State>,
    /// The list rows that were written last, if the entity has changed since. Such an entity is dirty and stays cached.
    pub(in crate::replica) outdated_rows: Option<Vec<Row>>,
    /// True if it has no state because this build cannot decode one of its events.
    pub has_unknown_event: bool,
    /// The part of its events that this build has ignored. Its state is then stored with a mark.
    pub loss: Option<Loss>,
    /// An entity with a pending rebuild stays cached.
    pending: Option<Pending>,
    /// Size of its state when that was last read or written.
    stored_bytes: usize,
    dirty: bool,
    used: bool,
}

impl Entity {
    fn new(version: u64, forgotten: u64, at_ms: u64, state: Option<State>) -> Self {
        let (outdated_rows, pending) = (None, None);
        Self {
            version,
            forgotten,
            at_ms,
            state,
            outdated_rows,
            has_unknown_event: false,
            loss: None,
            pending,
            stored_bytes: 0,
            dirty: false,
            used: true,
        }
    }

    /// True if its state is not there yet.
    pub fn needs_rebuild(&self) -> bool {
        self.pending.is_some()
    }

    /// Its encoded state, with the version of that form. `None` if it has no state.
    fn save(&self, entity_type: Option<&Arc<dyn EntityType>>) -> Result<Option<(u16, Buffer)>, codec::Error> {
        let Some((entity_type, state)) = entity_type.zip(self.state.as_ref()) else { return Ok(None) };
        let mut bytes = entity_type.save_in_buffer(state)?;
        let version = match self.loss {
            Some(loss) => partial::mark(&mut bytes, partial::code_of(entity_type.rust_type().1), loss),
            None => entity_type.state_version(),
        };
        Ok(Some((version, bytes)))
    }

    /// Its state, unless a caller with a later build may find more in the events.
    pub(in crate::replica) fn state_for_callers(&self, registry: &Registry) -> Option<&State> {
        self.state.as_ref().filter(|_| self.loss.is_none() || !registry.has_successor())
    }

    /// Its encoded record, with the result of [`Entity::save`]. Callers leave out a state that cannot be encoded.
    fn record(&self, state: Option<(u16, Buffer)>) -> Result<Buffer, Error> {
        let state = state.as_ref().map(|(version, bytes)| VersionedRef { version: *version, bytes: bytes.as_ref() });
        encode_in_buffer(&EntityRecord { version: self.version, forgotten: self.forgotten, at_ms: self.at_ms, state })
    }

    /// Includes the entity in the next checkpoint.
    pub fn touch(&mut self) {
        self.dirty = true;
    }
}

#[derive(Serialize, Deserialize)]
pub struct EntityRecord<S = Versioned> {
    version: u64,
    /// The first events, up to this number, are deleted.
    forgotten: u64,
    at_ms: u64,
    state: Option<S>,
}

impl EntityRecord {
    /// True for a record as backups contain it: readable and without a state.
    pub fn is_valid(record: &[u8]) -> bool {
        let is_valid =
            |record: Self| record.state.is_none() && record.version < 1 << 62 && record.forgotten <= record.version;
        decode::<Self>(record).is_ok_and(is_valid)
    }
}

#[derive(Serialize, Deserialize)]
pub struct EventRecord<E = Versioned> {
    pub(super) at_ms: u64,
    pub(super) event: E,
}

impl EventRecord {
    pub fn is_readable(record: &[u8]) -> bool {
        decode::<Self>(record).is_ok()
    }
}

impl AppliedState {
    /// The applied entity. Version 0 and an empty state if it has no events. Does a pending rebuild at once.
    pub fn entity(&mut self, key: &EntityKey) -> Result<&mut Entity, Error> {
        if self.entity_without_rebuild(key)?.needs_rebuild() {
            self.rebuild_now(key)?;
        }
        self.entity_without_rebuild(key)
    }

    /// Like [`AppliedState::entity`], but leaves a rebuild pending.
    pub fn entity_without_rebuild(&mut self, key: &EntityKey) -> Result<&mut Entity, Error> {
        if !self.entities.contains_key(key) {
            let loaded = self.load_entity(key)?;
            if loaded.needs_rebuild() {
                self.rebuilds.waiting.insert(key.clone());
            }
            self.entities.insert(key.clone(), loaded);
        }
        match self.entities.get_mut(key) {
            Some(entity) => {
                entity.used = true;
                Ok(entity)
            }
            None => Err(Error::Poisoned { detail: format!("entity {key} vanished from the cache") }),
        }
    }

    /// The key of an entity, whatever its id. It needs no allocation if the entity is cached.
    pub(crate) fn shared_key(&self, key: KeyRef<'_>) -> EntityKey {
        match self.entities.get_key_value(key.lookup()) {
            Some((cached, _)) => cached.clone(),
            None => EntityKey::unchecked(key.entity_type, key.id),
        }
    }

    /// Passes the applied entity to `show`. Does not add it to the cache.
    pub fn with_entity<R>(&self, key: &EntityKey, show: impl FnOnce(&Entity) -> Result<R, Error>) -> Result<R, Error> {
        self.with_entity_without_rebuild(key, |entity| match entity.needs_rebuild() {
            true => show(&self.rebuilt_copy(key, entity)?),
            false => show(entity),
        })
    }

    /// Like [`AppliedState::with_entity`], but an entity that needs a rebuild has no state.
    pub fn with_entity_without_rebuild<R>(
        &self,
        key: &EntityKey,
        show: impl FnOnce(&Entity) -> Result<R, Error>,
    ) -> Result<R, Error> {
        match self.entities.get(key) {
            Some(entity) => show(entity),
            None => show(&self.load_entity(key)?),
        }
    }

    fn load_entity(&self, key: &EntityKey) -> Result<Entity, Error> {
        let record: Option<EntityRecord> = self.overlay.value(&keys::entity(key))?;
        let (version, forgotten, at_ms, stored) =
            record.map_or((0, 0, 0, None), |r| (r.version, r.forgotten, r.at_ms, r.state));
        let Some(entity_type) = self.registry.entity_type(&key.entity_type) else {
            return Ok(Entity::new(version, forgotten, at_ms, None));
        };
        let stored_bytes = stored.as_ref().map_or(0, |state| state.bytes.len());
        let state = match &stored {
            _ if version == 0 => guard("default", entity_type.name(), || entity_type.empty()).ok(),
            Some(stored) => match entity_type.load(stored) {
                // NOTHING-IS-DROPPED: a later build may have added or removed a field.
                Ok(Some(state)) if self.registry.has_successor() && entity_type.has_other_fields(&state, stored) => {
                    None
                }
                Ok(state) => state,
                Err(error) => {
                    tracing::error!(entity = %key, %error, "a stored state cannot be read; folding its history");
                    None
                }
            },
            None => None,
        };
        let pending = state.is_none().then(|| Pending::new(version));
        let loss = stored.as_ref().filter(|_| state.is_some()).and_then(partial::marked_loss);
        Ok(Entity { loss, pending, stored_bytes, ..Entity::new(version, forgotten, at_ms, state) })
    }

    /// The entity's version, the time of its last change, and a copy of its state.
    pub fn copy_of(&mut self, key: &EntityKey) -> Result<(u64, u64, Option<State>), Error> {
        let entity_type = self.registry.entity_type(&key.entity_type).cloned();
        let entity = self.entity(key)?;
        let state = match (&entity_type, &entity.state) {
            (Some(entity_type), Some(state)) => Some(entity_type.copy(state)),
            _ => None,
        };
        Ok((entity.version, entity.at_ms, state))
    }

    /// The size of a cached entity's state at its last checkpoint, in bytes.
    pub fn stored_bytes(&self, key: &EntityKey) -> usize {
        self.entities.get(key).map_or(0, |entity| entity.stored_bytes)
    }

    /// The cached entities that have an event which this build cannot decode.
    pub fn with_unknown_events(&self) -> impl Iterator<Item = &EntityKey> {
        self.entities.iter().filter(|(_, entity)| entity.has_unknown_event).map(|(key, _)| key)
    }

    /// Passes an entity's state to `look`, without adding it to the cache. Returns the version and the result. `None`
    /// if the entity has no events or no readable state.
    pub fn with_state<R>(&self, key: &EntityKey, look: impl FnOnce(&State) -> R) -> Result<Option<(u64, R)>, Error> {
        self.with_entity(key, |entity| {
            Ok(entity.state.as_ref().filter(|_| entity.version > 0).map(|state| (entity.version, look(state))))
        })
    }

    /// The applied state in encoded form. `None` if the entity has no events, or if its state cannot be encoded; the
    /// caller then folds the history.
    pub fn encoded_state(&mut self, key: &EntityKey) -> Result<(u64, Option<Versioned>), Error> {
        let registry = self.registry.clone();
        let entity = self.entity(key)?;
        let state = match (registry.entity_type(&key.entity_type), entity.state_for_callers(&registry)) {
            (Some(entity_type), Some(state)) if entity.version > 0 => entity_type.save(state).ok(),
            _ => None,
        };
        Ok((entity.version, state))
    }

    /// The version of an entity, and its record as the next checkpoint would have it.
    pub(in crate::replica) fn record(&self, key: &EntityKey) -> Result<(u64, Option<Bytes>), Error> {
        let record = match self.entities.get(key).filter(|entity| entity.dirty) {
            Some(entity) => {
                let state = entity.save(self.registry.entity_type(&key.entity_type)).unwrap_or(None);
                Some(Bytes::copy_from_slice(entity.record(state)?.as_ref()))
            }
            None => self.overlay.get(&keys::entity(key))?,
        };
        let version = record.as_deref().map(decode::<EntityRecord>).transpose()?.map_or(0, |record| record.version);
        Ok((version, record))
    }

    /// Appends the events to the history and folds them into the state.
    pub(super) fn fold(&mut self, change: &mut ChangeRef<'_>) -> Result<u64, Error> {
        let entity_type = self.registry.entity_type(&change.key.entity_type).cloned();
        invariant!(
            self.takes_changes(),
            "HELD-MEANS-STILL, ONE-LAYOUT-SERVES: {} changes in a closed shard",
            change.key
        );
        let floor = self.restores.version_floor();
        let start = entry::start_version(change.base_version, floor, change.events.len(), change.wanted_start());
        let mut version = start;
        for event in &change.events {
            version += 1;
            let record = EventRecord { at_ms: change.at_ms, event };
            self.overlay.replicated().put_new(keys::history(&change.key, version), encode_in_buffer(&record)?);
        }
        let Some(entity) = self.entities.get_mut(&change.key) else { return Ok(version) };
        invariant!(entity.version == change.base_version, "GAPLESS: {} has another version", change.key);
        if let (Some(entity_type), Some(state), None) = (&entity_type, &entity.state, &entity.outdated_rows)
            && !change.events.is_empty()
        {
            entity.outdated_rows = Some(self.unlisted.rows_before(entity_type, &change.key, entity.version, state));
            self.unwritten_rows.add(&change.key);
        }
        if let (Some(entity_type), Some(state), false) = (&entity_type, &mut entity.state, change.events.is_empty()) {
            let (buffer, loss) = (&mut self.event, &mut entity.loss);
            let evolve = || match change.decoded.take() {
                Some(events) => entity_type.evolve_owned(state, events),
                None => change.events.iter().try_for_each(|event| {
                    *loss = entity_type.evolve_checked(state, event.copy_into(buffer))?.max(*loss);
                    Ok(())
                }),
            };
            let folded = under_lock::run(Code::Evolve, &change.key, || guard("evolve", entity_type.name(), evolve));
            if !matches!(folded, Ok(Ok(()))) {
                tracing::error!(entity = %change.key, version, "an event cannot be folded; the entity is closed");
                (entity.state, entity.has_unknown_event) = (None, folded.is_ok());
            }
        }
        if self.event.bytes.capacity() > ENTITY_BYTES {
            self.event.bytes = Vec::new();
        }
        entity.version = version;
        if change.base_version == 0 {
            entity.forgotten = start;
        }
        // An entity without events needs no row.
        if version > 0 {
            entity.at_ms = entity.at_ms.max(change.at_ms);
            entity.dirty = true;
        }
        if entity.state.is_none() && !change.events.is_empty() {
            match entity.needs_rebuild() {
                true => self.rows_wait_for_rebuild(&change.key),
                false => self.entity_is_lost(&change.key),
            }
        }
        Ok(version)
    }

    /// Writes the rows and the record of the entity that has changed last, and drops it from the cache. At the next
    /// checkpoint, that would take longer, because the processor's cache would no longer have the entity.
    pub(super) fn write_through(&mut self, key: &EntityKey) -> Result<(), Error> {
        let has_changed = self.entities.get(key).is_some_and(|entity| entity.dirty && entity.state.is_some());
        if !has_changed || !self.unwritten_rows.take_last(key) {
            return Ok(());
        }
        self.update_rows_of(key);
        let Some(entity) = self.entities.remove(key) else { return Ok(()) };
        let state = entity.save(self.registry.entity_type(&key.entity_type)).unwrap_or(None);
        self.overlay.local().put(keys::entity(key), entity.record(state)?);
        Ok(())
    }

    /// Deletes an entity. The next command finds it without events.
    pub(in crate::replica) fn erase(&mut self, key: &EntityKey) -> Result<(), Error> {
        self.forget_history(key, u64::MAX)?;
        let entity_type = self.registry.entity_type(&key.entity_type).cloned();
        let entity = self.entities.remove(key);
        match (entity_type, entity) {
            (Some(entity_type), Some(Entity { version, state: Some(state), outdated_rows, .. })) => {
                let rows =
                    outdated_rows.unwrap_or_else(|| self.unlisted.rows_before(&entity_type, key, version, &state));
                self.move_rows(key, &rows, &[]);
                self.unlisted.remove(key);
            }
            (_, entity) => self.rows_are_wrong(key, entity.is_some_and(|entity| entity.has_unknown_event)),
        }
        self.overlay.local().delete(keys::entity(key));
        Ok(())
    }

    /// Writes changed entities into the overlay. A state that cannot be encoded is left out; it is folded from its
    /// history when the entity is next loaded.
    pub(super) fn write_entities(&mut self) -> Result<(), Error> {
        let mut unstored = Vec::new();
        for (key, entity) in self.entities.iter_mut().filter(|(_, e)| e.dirty) {
            let state = entity.save(self.registry.entity_type(&key.entity_type)).unwrap_or_else(|error| {
                unstored.push((key.clone(), error));
                None
            });
            entity.stored_bytes = state.as_ref().map_or(0, |(_, bytes)| bytes.as_ref().len());
            self.overlay.local().put(keys::entity(key), entity.record(state)?);
            entity.dirty = false;
        }
        // One log line per checkpoint, not one per entity.
        if let Some((entity, error)) = unstored.iter().min_by_key(|(entity, _)| entity) {
            let states = unstored.len();
            tracing::error!(%entity, %error, states, "a state cannot be stored; its history is folded when it is needed");
        }
        Ok(())
    }

    /// Drops clean entities that were not used since the last call, if there are more than `max`.
    pub fn shrink_cache(&mut self, max: usize) {
        if self.cache_weight() > max {
            self.entities.retain(|_, e| e.dirty || e.needs_rebuild() || std::mem::take(&mut e.used));
        }
        if self.cache_weight() > max {
            self.entities.retain(|_, e| e.dirty || e.needs_rebuild());
        }
    }

    /// The number of cached entities. A large one counts once more for each [`ENTITY_BYTES`].
    fn cache_weight(&self) -> usize {
        self.entities.values().map(|entity| 1 + entity.stored_bytes / ENTITY_BYTES).sum()
    }
}

/// An entity's record without its state, which follows from the history, and the number of its events. That number
/// includes the versions that were skipped after a restore.
pub fn without_state(record: &[u8]) -> Result<(Bytes, u64), Error> {
    let record: EntityRecord = EntityRecord { state: None, ..decode(record)? };
    Ok((encode(&record)?.into(), record.version.saturating_sub(record.forgotten)))
}

/// The time of an entity's last change, in its record.
pub fn changed_at_ms(record: &[u8]) -> Result<u64, Error> {
    Ok(decode::<EntityRecord>(record)?.at_ms)
}
