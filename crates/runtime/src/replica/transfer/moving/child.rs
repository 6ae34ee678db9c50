//! A child takes the rows of its parent, and derives its lists and indexes from them.
//!
//! ONE-WRITER: a child ignores a chunk unless it follows the last one. So the late chunk of a former owner cannot replace
//! the newer rows that the next owner has sent.
//!
//! A count or an index row cannot be divided by its key, so the child computes those. Unlike a restore, it gets the
//! stored states, so that a busy entity's history is not folded again and again.

use super::{Moving, Row};
use crate::replica::{
    applied::{Entity, EntityWriter, without_state},
    lists::Indexes,
    rows::{
        RowKind, decode, encode, keys,
        overlay::{Overlay, first_event},
        wrong_row,
    },
};
use bytes::Bytes;
use quorate_entity::{EntityKey, wire};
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
    /// The encoded list. A replica borrows the rows from it.
    rows: Bytes,
}

/// A child's progress.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Intake {
    last: ChunkId,
    is_open: bool,
    /// The highest keys of an event and of a record that it has taken. A row with a higher key replaces nothing.
    last_event: Vec<u8>,
    last_record: Vec<u8>,
}

impl Chunk {
    pub fn new(id: ChunkId, rows: &[Row]) -> Result<Self, Error> {
        Ok(Self { id, rows: encode(&rows)?.into() })
    }
}

impl Intake {
    /// `None` for an open shard.
    pub(super) fn load(rows: &Overlay) -> Result<Option<Intake>, Error> {
        if rows.group().layout().is_none_or(|layout| layout == 0) {
            return Ok(None);
        }
        let intake: Intake = rows.value(keys::INTAKE)?.unwrap_or_default();
        Ok((!intake.is_open).then_some(intake))
    }

    /// Notes a row. Returns `true` if it is an event or a record that the child cannot have yet.
    fn note_new(&mut self, key: &[u8], value: Option<&[u8]>) -> bool {
        let last = match (RowKind::of(key), value) {
            (Some(RowKind::Event), Some(_)) => &mut self.last_event,
            (Some(RowKind::Entity), Some(_)) => &mut self.last_record,
            _ => return false,
        };
        let is_new = key > last.as_slice();
        if is_new {
            key.clone_into(last);
        }
        is_new
    }
}

impl Moving {
    /// The last chunk that a child has taken; `None` if it is open.
    pub fn last_chunk(&self) -> Option<ChunkId> {
        self.intake.as_ref().map(|intake| intake.last)
    }

    fn store_intake(&mut self, rows: &mut Overlay, intake: Intake) -> Result<(), Error> {
        rows.replicated().put(keys::INTAKE, encode(&intake)?);
        self.intake = (!intake.is_open).then_some(intake);
        Ok(())
    }

    /// Ends the intake of a child that has taken its inheritance.
    pub(super) fn end_intake(&mut self, rows: &mut Overlay, last: ChunkId) -> Result<(), Error> {
        self.store_intake(rows, Intake { last, is_open: true, ..Intake::default() })?;
        self.effects.clear();
        Ok(())
    }
}

/// Applies the chunks that a child gets.
pub(crate) struct ChunkWriter<'a> {
    pub moving: &'a mut Moving,
    pub entities: EntityWriter<'a>,
    pub indexes: &'a mut Indexes,
}

impl ChunkWriter<'_> {
    pub fn take_rows(&mut self, Chunk { id, rows }: Chunk) -> Result<(), Error> {
        if self.moving.last_chunk().is_none_or(|last| id <= last) {
            return Ok(());
        }
        let mut intake = self.moving.intake.clone().unwrap_or_default();
        let rows: Vec<(&[u8], Option<&[u8]>)> = wire::decode_borrowed("chunk", &rows).map_err(wrong_row)?;
        let mut last_version = None;
        for (key, value) in rows {
            let is_new = intake.note_new(key, value);
            match RowKind::of(key) {
                Some(RowKind::Event) if !is_new => self.release_event(key, &mut last_version)?,
                // A record may change the version.
                _ => last_version = None,
            }
            self.take_row(key, value, is_new)?;
        }
        // This stores the states that were folded. Nothing reads the entities before the switch.
        self.entities.settle()?;
        self.entities.cache.clear();
        self.moving.store_intake(self.entities.overlay, Intake { last: id, ..intake })
    }

    fn take_row(&mut self, key: &[u8], value: Option<&[u8]>, is_new: bool) -> Result<(), Error> {
        if let Some(entity) = keys::parse_entity(key) {
            if !self.indexes.cover(&entity) {
                return self.take_record(&entity, value, is_new);
            }
            let before = self.indexes.rows_before(&mut self.entities, &entity)?;
            self.take_record(&entity, value, is_new)?;
            return self.indexes.replace_rows(&mut self.entities, &entity, &before);
        }
        match (RowKind::of(key), value) {
            (Some(RowKind::IndexScope), Some(scope)) => self.indexes.copy_scope(&mut self.entities, scope)?,
            (Some(RowKind::TimerName), value) => self.take_timer(key, value)?,
            (Some(RowKind::Outbox), Some(_)) => {
                self.moving.effects.insert(key.to_vec());
                self.set_row(key, value);
            }
            // Every child gets such a deletion.
            (Some(RowKind::Outbox), None) if !self.moving.effects.remove(key) => {}
            (Some(RowKind::DeadLetter), None) if self.entities.overlay.get(key)?.is_none() => {}
            _ => self.set_row(key, value),
        }
        Ok(())
    }

    /// Makes sure that no row refers to an event which is about to change. None refers to an event that the entity's
    /// record does not count yet. `last_version` keeps the record's version for the next event of the same entity.
    fn release_event(&mut self, key: &[u8], last_version: &mut Option<(EntityKey, u64)>) -> Result<(), Error> {
        let Some((entity, sequence)) = keys::parse_history(key) else { return Ok(()) };
        let version = match last_version.take() {
            Some((last, version)) if last == entity => version,
            _ => self.entities.reader().record(&entity)?.0,
        };
        if sequence <= version {
            self.entities.overlay.detach_from(&entity, sequence)?;
        }
        *last_version = Some((entity, version));
        Ok(())
    }

    /// Replaces both rows of a timer. Only the one with its name tells the key of the other.
    fn take_timer(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), Error> {
        let timer_key = |name: &[u8]| decode(name).map(|(at_ms, number)| keys::timer(at_ms, number));
        if let Some(name) = self.entities.overlay.get(key)? {
            self.set_row(&timer_key(&name)?, None);
            self.set_row(key, None);
        }
        if let Some(both) = value {
            let (name, timer): (Bytes, Option<Bytes>) = decode(both)?;
            self.set_row(&timer_key(&name)?, timer.as_deref());
            self.set_row(key, Some(&name));
        }
        Ok(())
    }

    fn take_record(&mut self, key: &EntityKey, record: Option<&[u8]>, is_new: bool) -> Result<(), Error> {
        let replacing = record.filter(|_| !is_new).map(without_state).transpose()?;
        // An entity with one event or none is not expected to have answers that refer to it.
        if record.is_none() || replacing.is_some_and(|(_, events)| events < first_event::EVENTS_MIN) {
            self.entities.overlay.detach_from(key, 1)?;
        }
        let known = self.entities.registry.entity_type(&key.entity_type).filter(|known| known.lists_version() > 0);
        let Some(known) = known else {
            self.entities.cache.remove(key);
            self.set_row(&keys::entity(key), record);
            return Ok(());
        };
        if !is_new {
            self.entities.entity(key)?;
        }
        let before = match self.entities.cache.remove(key) {
            _ if is_new => Vec::new(),
            Some(Entity { version, state: Some(state), .. }) => {
                self.entities.lists.unlisted.rows_before(known, key, version, &state)
            }
            closed => {
                self.entities.list_writer().rows_are_wrong(key, closed.is_some_and(|entity| entity.has_unknown_event));
                Vec::new()
            }
        };
        self.set_row(&keys::entity(key), record);
        let is_folded = self.entities.entity_without_rebuild(key)?.needs_rebuild();
        if is_folded {
            self.entities.entity(key)?.touch();
        }
        self.entities.list_copied(key, &before)
    }

    fn set_row(&mut self, key: &[u8], value: Option<&[u8]>) {
        match value {
            Some(value) => self.entities.overlay.replicated().put(key, value),
            None => self.entities.overlay.replicated().delete(key),
        }
    }
}
