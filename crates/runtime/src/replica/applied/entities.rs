//! The applied entities: their events, their cached states, and their rows in checkpoints.
//!
//! [`EntityCache`] owns the states. [`EntityReader`] and [`EntityWriter`] borrow it together with the rows.

mod event_row;
mod history;
mod reader;
mod rebuild;
mod writer;

pub use event_row::EventRow;
pub use reader::EntityReader;
pub use rebuild::Rebuild;
pub use writer::EntityWriter;

use crate::replica::{
    entry::{KeyRef, VersionedRef},
    options::ENTITY_BYTES,
    registry::{EntityType, State, partial},
    rows::{decode, encode, encode_in_buffer},
};
use bytes::Bytes;
use foldhash::HashMap;
use quorate_entity::{EntityKey, Row, Versioned, codec, compare::Loss, wire::Buffer};
use quorate_storage::Error;
use rebuild::{Pending, PendingRebuilds};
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
    outdated_rows: Option<Vec<Row>>,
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

    /// NOTHING-IS-DROPPED: marks an encoded state for a caller, whose build may find more in the events.
    pub(in crate::replica) fn marked_for_caller(&self, entity_type: &dyn EntityType, state: Versioned) -> Versioned {
        let Some(loss) = self.loss else { return state };
        let code = partial::code_of(entity_type.rust_type().1);
        partial::marked(&state.bytes, code, loss)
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

/// The entities that are in memory.
pub struct EntityCache {
    entities: HashMap<EntityKey, Entity>,
    rebuilds: PendingRebuilds,
    /// The event that is being folded.
    event: Versioned,
}

impl Default for EntityCache {
    fn default() -> Self {
        let event = Versioned { version: 0, bytes: Vec::new() };
        Self { entities: HashMap::default(), rebuilds: PendingRebuilds::default(), event }
    }
}

impl EntityCache {
    pub fn get(&self, key: &EntityKey) -> Option<&Entity> {
        self.entities.get(key)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&EntityKey, &Entity)> {
        self.entities.iter()
    }

    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.entities.len()
    }

    /// Drops an entity, with its changes that are not written yet.
    pub fn remove(&mut self, key: &EntityKey) -> Option<Entity> {
        self.entities.remove(key)
    }

    /// Like [`Self::remove`], for all entities.
    pub fn clear(&mut self) {
        self.entities.clear();
    }

    /// The key of an entity, whatever its id. It needs no allocation if the entity is cached.
    pub(crate) fn shared_key(&self, key: KeyRef<'_>) -> EntityKey {
        match self.entities.get_key_value(key.lookup()) {
            Some((cached, _)) => cached.clone(),
            None => EntityKey::unchecked(key.entity_type, key.id),
        }
    }

    /// The size of a cached entity's state at its last checkpoint, in bytes.
    pub fn stored_bytes(&self, key: &EntityKey) -> usize {
        self.entities.get(key).map_or(0, |entity| entity.stored_bytes)
    }

    /// The cached entities that have an event which this build cannot decode.
    pub fn with_unknown_events(&self) -> impl Iterator<Item = &EntityKey> {
        self.entities.iter().filter(|(_, entity)| entity.has_unknown_event).map(|(key, _)| key)
    }

    /// Drops clean entities that were not used since the last call, if there are more than `max`.
    pub fn shrink(&mut self, max: usize) {
        if self.weight() > max {
            self.entities.retain(|_, e| e.dirty || e.needs_rebuild() || std::mem::take(&mut e.used));
        }
        if self.weight() > max {
            self.entities.retain(|_, e| e.dirty || e.needs_rebuild());
        }
    }

    /// The number of cached entities. A large one counts once more for each [`ENTITY_BYTES`].
    fn weight(&self) -> usize {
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
