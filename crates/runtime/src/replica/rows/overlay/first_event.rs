//! Stores an entity's state and its kept answers as differences to its first event.
//!
//! The event that creates an entity usually has all its details, such as the lines, addresses and metadata of an order.
//! Its state and every reply repeat them. In the store, such a row can have this form instead:
//!
//! ```text
//! 0xff | sequence of the event u64 | bytes of the row u32 | frame of zstd, with the event's row as its prefix
//! ```
//!
//! No value in bincode begins with `0xff`. The form is local to one node's store: the overlay, the running hash, snapshots
//! and backups have whole rows. So each replica decides for itself.
//!
//! Invariant: a stored difference has its event in the store. The checkpoint that deletes the event also replaces the
//! differences: see [`Overlay::detach_from`].
//!
//! A value below 256 bytes stays whole, because its copy in a compressed block is too small to justify a second read. A
//! replica that has received a snapshot has whole values until their entities change.

use super::{Checkpoint, Overlay};
use crate::replica::rows::{RowKind, keys, wrong_row_at};
use bytes::Bytes;
use foldhash::HashMap;
use quorate_entity::{EntityKey, Versioned, wire};
use quorate_storage::{Error, STATE_VALUE_BYTES_MAX, StateRead};
use zstd::zstd_safe::{CCtx, CParameter, DCtx};

const MARK: u8 = 0xff;
/// Smaller rows and events stay whole. The compression of blocks leaves too little of them to pay for a second read.
const BYTES_MIN: usize = 256;
/// An entity with fewer events stays whole. So one that replaces its history with each change needs no check for that.
pub const EVENTS_MIN: u64 = 2;
/// Answers refer only to the event with this number. Otherwise an entity that often deletes its history would have to
/// read all its answers each time.
const ANSWERS_SEQUENCE: u64 = 1;
/// Number of answers that are read at once.
const SCAN_STEP: usize = 64;

/// The oldest event that an entity keeps.
struct FirstEvent {
    sequence: u64,
    row: Bytes,
}

impl Overlay {
    /// Makes the rows of an entity independent of its first event. Call this before that event is deleted.
    pub fn detach_from(&mut self, entity: &EntityKey, sequence: u64) -> Result<(), Error> {
        // No stored row refers to an event that is not stored yet.
        if self.dirty.get(&keys::history(entity, sequence)).is_some() || self.first_event(entity, sequence)?.is_none() {
            return Ok(());
        }
        if let Some(record) = self.get(&keys::entity(entity))? {
            self.local().put(keys::entity(entity), record);
        }
        if sequence == ANSWERS_SEQUENCE { self.detach_answers(entity) } else { Ok(()) }
    }

    fn detach_answers(&mut self, entity: &EntityKey) -> Result<(), Error> {
        let mut start = keys::answer(entity, "");
        // Idempotency keys are text, which has no byte 0xff.
        let end = [start.as_slice(), &[0xff]].concat();
        loop {
            let answers = self.scan(&start, &end, SCAN_STEP)?;
            let is_last = answers.len() < SCAN_STEP;
            for (key, answer) in answers {
                start = keys::join(&[&key, &[0]]);
                if answer.len() >= BYTES_MIN {
                    self.local().put(key, answer);
                }
            }
            if is_last {
                return Ok(());
            }
        }
    }

    /// Replaces states and answers in the changes of a checkpoint by differences, where that saves space.
    pub(super) fn subtract_first_events(&self, checkpoint: &mut Checkpoint) {
        let mut events: HashMap<EntityKey, FirstEvent> = HashMap::default();
        // The record of an entity names its first event, so records come before answers.
        for kind in [RowKind::Entity, RowKind::Answer] {
            checkpoint.replace_values(kind.prefix()[0], |key, row| {
                if row.len() < BYTES_MIN {
                    return None;
                }
                let (entity, _) = keys::split_entity(kind, key)?;
                if kind == RowKind::Entity {
                    events.extend(self.first_event_in(&entity, row).map(|event| (entity.clone(), event)));
                }
                let event =
                    events.get(&entity).filter(|event| kind == RowKind::Entity || event.sequence == ANSWERS_SEQUENCE);
                subtract(row, event?)
            });
        }
    }

    /// The first event of an entity with this record, if rows may refer to it. A row stays whole after any error.
    fn first_event_in(&self, entity: &EntityKey, record: &[u8]) -> Option<FirstEvent> {
        let (version, forgotten, _at_ms, _state): (u64, u64, u64, Option<Versioned>) =
            wire::decode("entity", record).ok()?;
        if version.saturating_sub(forgotten) < EVENTS_MIN {
            return None;
        }
        self.first_event(entity, forgotten + 1).ok()?
    }

    fn first_event(&self, entity: &EntityKey, sequence: u64) -> Result<Option<FirstEvent>, Error> {
        let row = self.get(&keys::history(entity, sequence))?;
        Ok(row.filter(|row| row.len() >= BYTES_MIN).map(|row| FirstEvent { sequence, row }))
    }
}

/// Returns the whole row for a value that `store` has under `prefix` and `key`.
pub fn whole_row(store: &dyn StateRead, prefix: &[u8], key: &[u8], stored: Bytes) -> Result<Bytes, Error> {
    let [MARK, difference @ ..] = &stored[..] else { return Ok(stored) };
    let Some(kind @ (RowKind::Entity | RowKind::Answer)) = RowKind::of(key) else { return Ok(stored) };
    let corrupt = |detail: &str| wrong_row_at(key, detail);
    let (Some((entity, _)), Some((sequence, rest))) = (keys::split_entity(kind, key), difference.split_first_chunk())
    else {
        return Err(corrupt("it is incomplete"));
    };
    let event_key = [prefix, &keys::history(&entity, u64::from_le_bytes(*sequence))].concat();
    let event = store.get(&event_key)?.ok_or_else(|| corrupt("the event that it refers to is missing"))?;
    add(rest, &event).map(Bytes::from).ok_or_else(|| corrupt("it does not fit the event that it refers to"))
}

/// The stored form of `row`; `None` if it would take more than three quarters of the row.
fn subtract(row: &[u8], event: &FirstEvent) -> Option<Vec<u8>> {
    let mut context = CCtx::try_create()?;
    context.set_parameter(CParameter::CompressionLevel(1)).ok()?;
    context.set_parameter(CParameter::ChecksumFlag(true)).ok()?;
    context.ref_prefix(&event.row).ok()?;
    let mut frame: Vec<u8> = Vec::with_capacity(row.len() / 4 * 3);
    context.compress2(&mut frame, row).ok()?;
    let bytes = u32::try_from(row.len()).ok()?;
    Some([[MARK].as_slice(), &event.sequence.to_le_bytes(), &bytes.to_le_bytes(), &frame].concat())
}

/// The row for its length and its frame; `None` if they are damaged, or were made from another event.
fn add(difference: &[u8], event: &[u8]) -> Option<Vec<u8>> {
    let (bytes, frame) = difference.split_first_chunk()?;
    let bytes = Some(u32::from_le_bytes(*bytes) as usize).filter(|bytes| *bytes <= STATE_VALUE_BYTES_MAX)?;
    let mut context = DCtx::try_create()?;
    context.ref_prefix(event).ok()?;
    let mut row: Vec<u8> = Vec::with_capacity(bytes);
    (context.decompress(&mut row, frame).ok()? == bytes).then_some(row)
}

#[cfg(test)]
mod tests;
