//! Reads the state of a shard at one entry of its log, chunk by chunk.

use super::{
    Part,
    types::{CHUNK_BYTES, CHUNK_PAIRS, Pairs, ShardHead, copied_kinds, encode_chunk},
};
use crate::replica::{
    applied::{AppliedState, changed_at_ms, without_state},
    rows::{RowKind, decode, encode, overlay::Overlay, wrong_row},
};
use bytes::Bytes;
use parking_lot::Mutex;
use quorate_entity::{SKIPPED_VERSIONS_MIN, Versioned};
use quorate_storage::Error;
use serde::{Deserialize, Serialize};

/// A chunk has at least this many pairs, if it has room for them.
const CHUNK_PAIRS_MIN: usize = CHUNK_PAIRS / 4;
/// One key in this many may end a chunk.
const CHUNK_ENDS: u32 = 32;
/// Number of rows read at once. Each may be an entity with a large state.
const ROWS_PER_LOOK: usize = 16;
/// Number of entities that are found in one step.
const ENTITIES_PER_LOOK: usize = 1024;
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
    /// The kinds that come before the entities and their histories.
    kinds: Vec<RowKind>,
    entities: Mutex<Entities>,
}

/// All entities. They are collected in steps, so that no read takes long.
struct Entities {
    /// Sorted when all are found.
    found: Vec<Found>,
    /// Where the search goes on; `None` at its end.
    next: Option<Vec<u8>>,
}

/// An entity, without its history. Entities are sent in another order than they are stored, so each further read of a
/// record would load a block of the store.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Found {
    changed_at_ms: u64,
    key: Box<[u8]>,
    /// The record without its state, which follows from the history in any version of the software.
    record: Box<[u8]>,
    /// Size of the record with its state.
    bytes: usize,
}

/// Rows for a backup, each with the work of folding it in another cluster.
type Rows = Vec<(Vec<u8>, Bytes, Folded)>;

/// A place between two rows.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Place {
    /// The number of the range: first those of [`Pinned::kinds`], then two for each entity, its history and its record.
    range: usize,
    /// The first key after it in this range; `None` at the beginning of the range.
    from: Option<Vec<u8>>,
}

impl Pinned {
    /// Pins the present state. Entries that are applied later do not change the result.
    pub fn of(state: &mut AppliedState) -> Result<Self, Error> {
        state.settle()?;
        let entities = Mutex::new(Entities { found: Vec::new(), next: Some(RowKind::Entity.prefix().to_vec()) });
        let kinds = copied_kinds().filter(|kind| !matches!(kind, RowKind::Entity | RowKind::Event)).collect();
        Ok(Self { head: state.head(), state: state.overlay.pin(), kinds, entities })
    }

    /// The shard's log position and counters at the time of the pin.
    pub fn head(&self) -> &ShardHead {
        &self.head
    }

    /// The chunk that begins where another one has ended. It may be empty before the end, too.
    pub fn part(&self, after: Option<&[u8]>) -> Result<Part, Error> {
        let mut place: Place = after.map_or(Ok(Place::default()), decode)?;
        let mut entities = self.entities.lock();
        if place.range >= self.kinds.len() && entities.next.is_some() {
            entities.find(&self.state)?;
            return part(Vec::new(), Some(&place));
        }
        let mut chunk = Chunk::default();
        while let Some(rows) = self.rows(&place, &entities)? {
            let has_more = rows.len() == ROWS_PER_LOOK;
            for (key, value, folded) in rows {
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
            if place.range == self.kinds.len() && entities.next.is_some() {
                return part(chunk.pairs, Some(&place));
            }
        }
        part(chunk.pairs, None)
    }

    /// The next rows of one range, up to [`ROWS_PER_LOOK`]. `None` after the last range.
    fn rows(&self, Place { range, from }: &Place, entities: &Entities) -> Result<Option<Rows>, Error> {
        let from = from.as_deref();
        let Some(number) = range.checked_sub(self.kinds.len()) else {
            let kind = self.kinds[*range];
            return self.scan(from.unwrap_or(kind.prefix()), kind.end()).map(Some);
        };
        let Some(entity) = entities.found.get(number / 2) else { return Ok(None) };
        Ok(Some(match (number % 2, from) {
            (0, _) => self.history(entity, from)?,
            (_, None) => vec![self.record(entity)?],
            (_, Some(_)) => Vec::new(),
        }))
    }

    fn scan(&self, start: &[u8], end: &[u8]) -> Result<Rows, Error> {
        let portable = |(key, value): (Vec<u8>, Bytes)| {
            // The value of such a row is a position in this cluster's log.
            let value = if key.starts_with(RowKind::AnswerExpiry.prefix()) { Bytes::new() } else { value };
            (key, value, Folded::default())
        };
        Ok(self.state.scan(start, end, ROWS_PER_LOOK)?.into_iter().map(portable).collect())
    }

    /// Reads a short history by its keys. A scan would load a block of every run of the store.
    fn history(&self, entity: &Found, from: Option<&[u8]>) -> Result<Rows, Error> {
        let ((start, end), (forgotten, version)) = (history_of(&entity.key), entity.versions()?);
        let from = from.unwrap_or(&start);
        if version.saturating_sub(forgotten) >= ROWS_PER_LOOK as u64 {
            return self.scan(from, &end);
        }
        let mut rows = Vec::new();
        for sequence in forgotten + 1..=version {
            let key = [start.as_slice(), &sequence.to_be_bytes()].concat();
            if key.as_slice() >= from
                && let Some(event) = self.state.get(&key)?
            {
                rows.push((key, event, Folded::default()));
            }
        }
        Ok(rows)
    }

    fn record(&self, entity: &Found) -> Result<(Vec<u8>, Bytes, Folded), Error> {
        let (forgotten, version) = entity.versions()?;
        let mut events = version.saturating_sub(forgotten);
        // Its history has a gap, so the record does not tell the number.
        if events >= SKIPPED_VERSIONS_MIN {
            let (start, end) = history_of(&entity.key);
            events = self.state.scan(&start, &end, FOLDED_EVENTS as usize + 1)?.len() as u64;
        }
        Ok((entity.key.to_vec(), Bytes::copy_from_slice(&entity.record), Folded { bytes: entity.bytes, events }))
    }
}

impl Found {
    /// The number of the last deleted event, and of the last event.
    fn versions(&self) -> Result<(u64, u64), Error> {
        let (version, forgotten, _at_ms, _state): (u64, u64, u64, Option<Versioned>) = decode(&self.record)?;
        Ok((forgotten, version))
    }
}

impl Entities {
    fn find(&mut self, state: &Overlay) -> Result<(), Error> {
        let Some(from) = self.next.take() else { return Ok(()) };
        for (key, record) in state.scan(&from, RowKind::Entity.end(), ENTITIES_PER_LOOK)? {
            self.next = Some([key.as_slice(), &[0]].concat());
            let (bytes, (record, _)) = (record.len(), without_state(&record)?);
            let changed_at_ms = changed_at_ms(&record)?;
            self.found.push(Found { changed_at_ms, key: key.into(), record: record[..].into(), bytes });
        }
        if self.next.is_none() {
            self.found.sort_unstable();
        }
        Ok(())
    }
}

/// The key range of the history that belongs to the key of an entity's record.
fn history_of(record: &[u8]) -> (Vec<u8>, Vec<u8>) {
    let start = [RowKind::Event.prefix(), &record[1..]].concat();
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
    let chunk = if pairs.is_empty() { Bytes::new() } else { encode_chunk(&pairs).map_err(wrong_row)? };
    Ok(Part { chunk, pairs: count, next: next.map(encode).transpose()? })
}
