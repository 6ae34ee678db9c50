//! A child takes the rows of its parent, and derives its lists and indexes from them.
//!
//! ONE-WRITER: a child ignores a chunk unless it follows the last one. So the late chunk of a former owner cannot replace
//! the newer rows that the next owner has sent.

use super::Row;
use crate::replica::{
    applied::{AppliedState, Entity, decode, encode, without_state},
    keys, lists,
    overlay::first_event,
};
use bytes::Bytes;
use quorate_entity::EntityKey;
use quorate_storage::Error;
use serde::{Deserialize, Serialize};

/// Orders the chunks of a parent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ChunkId {
    /// The session of the parent's owner. It begins at the last stored position, and so repeats what may have been lost.
    pub session: u64,
    pub number: u64,
}

/// Rows for one child, in the order in which it applies them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Chunk {
    pub id: ChunkId,
    pub rows: Vec<Row>,
}

/// A child's progress.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Intake {
    last: ChunkId,
    is_open: bool,
}

impl AppliedState {
    /// The last chunk that a child has taken; `None` if it is open.
    pub fn last_chunk(&self) -> Option<ChunkId> {
        self.moving.intake.map(|intake| intake.last)
    }

    /// `None` for an open shard.
    pub(super) fn stored_intake(&self) -> Result<Option<Intake>, Error> {
        if self.overlay.group().layout().is_none_or(|layout| layout == 0) {
            return Ok(None);
        }
        let intake = self.overlay.get(keys::INTAKE)?.map_or(Ok(Intake::default()), |row| decode(&row))?;
        Ok((!intake.is_open).then_some(intake))
    }

    /// Returns `false` if the child lacks its inheritance.
    pub fn open_child(&mut self, at_ms: u64) -> Result<bool, Error> {
        let Some(intake) = self.moving.intake else { return Ok(true) };
        let has_inherited = self.inherit(at_ms)?;
        if has_inherited {
            self.store_intake(Intake { is_open: true, ..intake })?;
        }
        Ok(has_inherited)
    }

    pub(super) fn take_rows(&mut self, Chunk { id, rows }: Chunk) -> Result<(), Error> {
        if self.last_chunk().is_none_or(|last| id <= last) {
            return Ok(());
        }
        for (key, value) in rows {
            self.take_row(&key, value)?;
        }
        // This stores the states that were folded. Nothing reads the entities before the switch.
        self.settle()?;
        self.entities.clear();
        self.store_intake(Intake { last: id, is_open: false })
    }

    fn store_intake(&mut self, intake: Intake) -> Result<(), Error> {
        self.overlay.replicated().put(keys::INTAKE, encode(&intake)?);
        self.moving.intake = (!intake.is_open).then_some(intake);
        Ok(())
    }

    fn take_row(&mut self, key: &[u8], value: Option<Bytes>) -> Result<(), Error> {
        if let Some(entity) = keys::parse_entity(key) {
            return self.keeping_indexes(&entity, |state| state.take_record(&entity, value));
        }
        match (key.first(), value) {
            (Some(b'q'), Some(scope)) => self.copy_scope(&scope)?,
            (Some(b'n'), value) => self.take_timer(key, value)?,
            // Every child gets such a deletion.
            (Some(b'd' | b'o'), None) if self.overlay.get(key)?.is_none() => {}
            (_, value) => {
                if let Some((entity, sequence)) = keys::parse_history(key) {
                    self.overlay.detach_from(&entity, sequence)?;
                }
                self.set_row(key, value);
            }
        }
        Ok(())
    }

    /// Replaces both rows of a timer. Only the one with its name tells the key of the other.
    fn take_timer(&mut self, key: &[u8], value: Option<Bytes>) -> Result<(), Error> {
        let timer_key = |name: &[u8]| decode(name).map(|(at_ms, number)| keys::timer(at_ms, number));
        if let Some(name) = self.overlay.get(key)? {
            self.set_row(&timer_key(&name)?, None);
        }
        let (name, timer): (Option<Bytes>, Option<Option<Bytes>>) =
            value.map(|both| decode(&both)).transpose()?.unzip();
        if let Some(name) = &name {
            self.set_row(&timer_key(name)?, timer.flatten());
        }
        self.set_row(key, name);
        Ok(())
    }

    fn take_record(&mut self, key: &EntityKey, record: Option<Bytes>) -> Result<(), Error> {
        // An entity with one event is not expected to have answers that refer to it.
        if record.as_deref().map(without_state).transpose()?.is_some_and(|(_, events)| events < first_event::EVENTS_MIN)
        {
            self.overlay.detach_from(key, 1)?;
        }
        let known = self.registry.entity_type(&key.entity_type).filter(|known| known.lists_version() > 0).cloned();
        let Some(known) = known else {
            self.entities.remove(key);
            self.set_row(&keys::entity(key), record);
            return Ok(());
        };
        self.entity(key)?;
        let before = match self.entities.remove(key) {
            Some(Entity { version, state: Some(state), .. }) => self.unlisted.rows_before(&known, key, version, &state),
            closed => {
                self.rows_are_wrong(key, closed.is_some_and(|entity| entity.has_unknown_event));
                Vec::new()
            }
        };
        self.set_row(&keys::entity(key), record);
        let is_folded = self.entity_without_rebuild(key)?.needs_rebuild();
        let entity = self.entity(key)?;
        if is_folded {
            entity.touch();
        }
        let has_unknown_event = entity.has_unknown_event;
        match entity.state.as_ref().map(|state| lists::of(&known, key, entity.version, state)) {
            Some(after) => self.set_rows(key, &before, after),
            None => self.rows_are_wrong(key, has_unknown_event),
        }
        Ok(())
    }

    fn set_row(&mut self, key: &[u8], value: Option<Bytes>) {
        match value {
            Some(value) => self.overlay.replicated().put(key, value),
            None => self.overlay.replicated().delete(key),
        }
    }
}
