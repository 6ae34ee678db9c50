//! Reads the state of a shard at one entry of its log, chunk by chunk.

use super::{
    Part,
    types::{CHUNK_BYTES, CHUNK_PAIRS, Pairs, ROWS, ShardHead, encode_chunk},
};
use crate::replica::{
    applied::{AppliedState, changed_at_ms, corrupt, decode, encode, without_state},
    overlay::Overlay,
};
use bytes::Bytes;
use parking_lot::Mutex;
use quorate_entity::SKIPPED_VERSIONS_MIN;
use quorate_storage::Error;
use serde::{Deserialize, Serialize};

/// A chunk has at least this many pairs, if it has room for them.
const CHUNK_PAIRS_MIN: usize = CHUNK_PAIRS / 4;
/// One key in this many may end a chunk.
const CHUNK_ENDS: u32 = 32;
/// Number of rows read at once. Each may be an entity with a large state.
const ROWS_PER_LOOK: usize = 16;
/// Number of entities that are found in one step.
const ENTITIES_PER_LOOK: usize = 4096;
/// Maximum size of the present states of one chunk's entities, in bytes. States that are folded in one step are written
/// in one checkpoint.
const FOLDED_BYTES: usize = 2 << 20;
/// Maximum number of events that are folded in one step. The shard applies nothing else meanwhile.
const FOLDED_EVENTS: u64 = 10_000;

/// A reader of the rows that a backup contains.
///
/// Entities come last, each with its history before it, in the order of their last changes. So what has not changed since
/// an earlier backup is in the same chunks, and a store has it already. In the order of their ids, new entities would be
/// everywhere.
pub struct Pinned {
    head: ShardHead,
    state: Overlay,
    entities: Mutex<Entities>,
}

/// The keys of all entities. They are collected in steps, so that no read takes long.
struct Entities {
    /// With the time of the last change; sorted when all are found.
    found: Vec<(u64, Vec<u8>)>,
    /// Where the search goes on; `None` at its end.
    next: Option<Vec<u8>>,
}

/// A place between two rows.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Place {
    /// The number of the range: first those of [`ROWS`], then two for each entity, its history and its record.
    range: usize,
    /// The first key after it in this range; `None` at the beginning of the range.
    from: Option<Vec<u8>>,
}

impl Pinned {
    /// Pins the present state. Entries that are applied later do not change the result.
    pub fn of(state: &mut AppliedState) -> Result<Self, Error> {
        state.settle()?;
        let entities = Mutex::new(Entities { found: Vec::new(), next: Some(b"e".to_vec()) });
        Ok(Self { head: state.head(), state: state.overlay.pin(), entities })
    }

    /// The shard's log position and counters at the time of the pin.
    pub fn head(&self) -> &ShardHead {
        &self.head
    }

    /// The chunk that begins where another one has ended. It may be empty before the end, too.
    pub fn part(&self, after: Option<&[u8]>) -> Result<Part, Error> {
        let mut place: Place = after.map_or(Ok(Place::default()), decode)?;
        let mut entities = self.entities.lock();
        if place.range >= ROWS.len() && entities.next.is_some() {
            entities.find(&self.state)?;
            return part(Vec::new(), Some(&place));
        }
        let mut chunk = Chunk::default();
        while let Some((start, end)) = range(place.range, &entities) {
            let rows = self.state.scan(place.from.as_ref().unwrap_or(&start), &end, ROWS_PER_LOOK)?;
            let has_more = rows.len() == ROWS_PER_LOOK;
            for (key, value) in rows {
                let (value, folded) = portable(&self.state, &key, value)?;
                let (may_end, next) = (may_end(&key), [key.as_slice(), &[0]].concat());
                if !chunk.take(key, value, folded) {
                    return part(chunk.pairs, Some(&place));
                }
                place.from = Some(next);
                if may_end && chunk.pairs.len() >= CHUNK_PAIRS_MIN {
                    return part(chunk.pairs, Some(&place));
                }
            }
            if !has_more {
                place = Place { range: place.range + 1, from: None };
            }
            if place.range == ROWS.len() && entities.next.is_some() {
                return part(chunk.pairs, Some(&place));
            }
        }
        part(chunk.pairs, None)
    }
}

impl Entities {
    fn find(&mut self, state: &Overlay) -> Result<(), Error> {
        let Some(from) = self.next.take() else { return Ok(()) };
        for (key, record) in state.scan(&from, b"f", ENTITIES_PER_LOOK)? {
            self.next = Some([key.as_slice(), &[0]].concat());
            self.found.push((changed_at_ms(&record)?, key));
        }
        if self.next.is_none() {
            self.found.sort_unstable();
        }
        Ok(())
    }
}

/// The first and the last key of a range; `None` after the last range.
fn range(number: usize, entities: &Entities) -> Option<(Vec<u8>, Vec<u8>)> {
    let Some(number) = number.checked_sub(ROWS.len()) else {
        let (start, end) = ROWS[number];
        return Some((start.to_vec(), end.to_vec()));
    };
    let (_, record) = entities.found.get(number / 2)?;
    Some(match number % 2 {
        0 => history_of(record),
        _ => (record.clone(), [record.as_slice(), &[0]].concat()),
    })
}

/// The key range of the history that belongs to the key of an entity's record.
fn history_of(record: &[u8]) -> (Vec<u8>, Vec<u8>) {
    let start = [b"h", &record[1..]].concat();
    // A sequence number has eight bytes.
    let end = [start.as_slice(), &[u8::MAX; 9]].concat();
    (start, end)
}

/// True for one key in [`CHUNK_ENDS`]. Chunks end at such keys if they can, so that a new entity changes only the chunks
/// around it. A store of backups keeps the others once.
fn may_end(key: &[u8]) -> bool {
    crc32c::crc32c(key).is_multiple_of(CHUNK_ENDS)
}

/// A chunk that is being filled.
#[derive(Default)]
struct Chunk {
    pairs: Pairs,
    bytes: usize,
    folded: Folded,
}

/// The work of folding a chunk's entities during a restore: the size of their states, and the number of their events.
#[derive(Default)]
struct Folded {
    bytes: usize,
    events: u64,
}

impl Chunk {
    /// Adds a pair if there is room. An empty chunk accepts any pair.
    fn take(&mut self, key: Vec<u8>, value: Bytes, folded: Folded) -> bool {
        self.bytes += key.len() + value.len();
        self.folded.bytes += folded.bytes;
        self.folded.events = self.folded.events.saturating_add(folded.events);
        let fits = self.pairs.len() < CHUNK_PAIRS && self.bytes <= CHUNK_BYTES;
        let folds = self.folded.bytes <= FOLDED_BYTES && self.folded.events <= FOLDED_EVENTS;
        let has_room = (fits && folds) || self.pairs.is_empty();
        if has_room {
            self.pairs.push((key, value));
        }
        has_room
    }
}

fn part(pairs: Pairs, next: Option<&Place>) -> Result<Part, Error> {
    let count = u32::try_from(pairs.len()).unwrap_or(u32::MAX);
    let chunk = if pairs.is_empty() { Bytes::new() } else { encode_chunk(&pairs).map_err(corrupt)? };
    Ok(Part { chunk, pairs: count, next: next.map(encode).transpose()? })
}

/// The part of a value that is valid in another cluster, and the work of folding it there.
fn portable(state: &Overlay, key: &[u8], value: Bytes) -> Result<(Bytes, Folded), Error> {
    match key.first() {
        // The state follows from the history, in any version of the software.
        Some(b'e') => {
            let (record, mut events) = without_state(&value)?;
            // Its history has a gap, so the record does not tell the number.
            if events >= SKIPPED_VERSIONS_MIN {
                let (start, end) = history_of(key);
                events = state.scan(&start, &end, FOLDED_EVENTS as usize + 1)?.len() as u64;
            }
            Ok((record, Folded { bytes: value.len(), events }))
        }
        // The value is a position in this cluster's log.
        Some(b'x') => Ok((Bytes::new(), Folded::default())),
        _ => Ok((value, Folded::default())),
    }
}
