//! Reads the entities of a pinned shard in one pass, and sorts them by age in segments of bounded size.
//!
//! ```text
//! stored, by key:  |-- segment --|---- segment ----|-- segment --|
//! in the backup:    old ─▶ new    old ─────▶ new    old ─▶ new
//! ```
//!
//! New and changed entities are at the ends of their segments. The rest is in the same chunks as in the last backup, so
//! a store has it already. In the order of their keys, new entities would be everywhere.
//!
//! This needs segments that keep their bounds. So a segment ends between the two neighbours whose keys have the
//! shortest common prefix. That bound stays when entities come and go, until the segment outgrows its size and splits.
//!
//! So a store gets one more copy of a shard each time the shard doubles.
//!
//! A sort on disk would need room for a second copy of the shard, and leave personal data in temporary files. One pass
//! for each range of ages would read all states once for each range, and retention would change every block of a range.

use super::cursor::{Cursor, Pair};
use crate::replica::{
    applied::{changed_at_ms, without_state},
    rows::{RowKind, keys, overlay::Overlay},
};
use bytes::Bytes;
use quorate_storage::Error;
use std::collections::VecDeque;

/// Maximum size of the entities in memory, in bytes. One more entity may exceed it.
pub const SEGMENT_BYTES_MAX: usize = 16 << 20;
/// Size of the entities that one step reads, in bytes.
const STEP_BYTES: usize = 512 << 10;
/// A history is kept in memory up to this size, in bytes. The rest is read when it is sent.
pub const HISTORY_BYTES_KEPT: usize = 64 << 10;
/// The memory that an entity and an event take besides their contents, in bytes.
const ENTITY_OVERHEAD_BYTES: usize = 320;
const EVENT_OVERHEAD_BYTES: usize = 64;
/// A state is not kept, but it takes time to read. So its size counts, divided by this.
const STATE_DIVISOR: usize = 8;

/// The entities that are not in a segment yet.
pub struct Segments {
    bytes_max: usize,
    records: Cursor,
    events: Cursor,
    /// The entities that are read, sorted by key.
    window: Vec<Entity>,
    window_bytes: usize,
}

/// An entity as a backup contains it.
pub struct Entity {
    pub key: Box<[u8]>,
    /// The record without its state, which follows from the history in any version of the software.
    pub record: Box<[u8]>,
    /// Size of the record with its state, in bytes.
    pub stored_bytes: usize,
    changed_at_ms: u64,
    /// The first rows of events, each with the sequence number from its key.
    history: VecDeque<([u8; 8], Bytes)>,
    /// The other events of a long history.
    rest: Option<Box<Cursor>>,
    /// The size with which it counts in a segment.
    bytes: usize,
}

impl Segments {
    pub fn new(bytes_max: usize) -> Self {
        let records = Cursor::of(RowKind::Entity);
        let events = Cursor::of(RowKind::Event);
        Self { bytes_max, records, events, window: Vec::new(), window_bytes: 0 }
    }

    /// Reads some entities. Returns the next segment, oldest entity first, or no entities if it needs more steps.
    /// `None` after the last segment.
    pub fn step(&mut self, state: &Overlay) -> Result<Option<Vec<Entity>>, Error> {
        let step_end = self.window_bytes + STEP_BYTES;
        while self.window_bytes <= self.bytes_max {
            if self.window_bytes >= step_end {
                return Ok(Some(Vec::new()));
            }
            let Some(record) = self.records.next(state)? else {
                return Ok((!self.window.is_empty()).then(|| self.take(self.window.len())));
            };
            let entity = Entity::read(record, &mut self.events, state)?;
            self.window_bytes += entity.bytes;
            self.window.push(entity);
        }
        let common_bits_at = |at: &usize| common_bits(&self.window[at - 1].key, &self.window[*at].key);
        let count = (1..self.window.len()).min_by_key(common_bits_at).unwrap_or(1);
        Ok(Some(self.take(count)))
    }

    fn take(&mut self, count: usize) -> Vec<Entity> {
        let rest = self.window.split_off(count);
        let mut segment = std::mem::replace(&mut self.window, rest);
        self.window_bytes = self.window.iter().map(|entity| entity.bytes).sum();
        segment.sort_unstable_by(|one, other| (one.changed_at_ms, &one.key).cmp(&(other.changed_at_ms, &other.key)));
        segment
    }
}

impl Entity {
    /// Histories are stored in the order of their entities, so `events` is at the history of this record.
    fn read((key, stored): Pair, events: &mut Cursor, state: &Overlay) -> Result<Self, Error> {
        let (record, _) = without_state(&stored)?;
        let start = history_key(&key, &[]);
        // A sequence number has eight bytes.
        let end = history_key(&key, &[u8::MAX; 9]);
        let mut history = Vec::new();
        let mut history_bytes = 0;
        let mut rest = None;
        while let Some((event_key, event)) = events.next_before(state, &end)? {
            // An event without a record belongs to no entity.
            let Some(Ok(sequence)) = event_key.strip_prefix(start.as_slice()).map(<[u8; 8]>::try_from) else {
                continue;
            };
            history_bytes += EVENT_OVERHEAD_BYTES + event.len();
            history.push((sequence, event));
            if history_bytes >= HISTORY_BYTES_KEPT {
                rest = Some(Box::new(Cursor::new(&keys::after(&event_key), &end)));
                events.skip_to(&end);
                break;
            }
        }
        history.shrink_to_fit();
        Ok(Self {
            bytes: ENTITY_OVERHEAD_BYTES + key.len() + history_bytes + stored.len() / STATE_DIVISOR,
            changed_at_ms: changed_at_ms(&record)?,
            key: key.into(),
            record: record[..].into(),
            stored_bytes: stored.len(),
            history: history.into(),
            rest,
        })
    }

    /// Removes the oldest row from its history.
    pub fn next_event(&mut self, state: &Overlay) -> Result<Option<Pair>, Error> {
        if let Some((sequence, event)) = self.history.pop_front() {
            return Ok(Some((history_key(&self.key, &sequence), event)));
        }
        self.rest.as_mut().map_or(Ok(None), |rest| rest.next(state))
    }
}

/// A key in the history that belongs to the key of an entity's record.
fn history_key(record_key: &[u8], sequence: &[u8]) -> Vec<u8> {
    [RowKind::Event.prefix(), &record_key[1..], sequence].concat()
}

/// The length of the common prefix of two keys, in bits.
fn common_bits(one: &[u8], other: &[u8]) -> usize {
    let bytes = one.iter().zip(other).take_while(|(one, other)| one == other).count();
    let bits = one.get(bytes).zip(other.get(bytes)).map_or(0, |(one, other)| (one ^ other).leading_zeros());
    8 * bytes + bits as usize
}
