//! Reads the state of a shard at one entry of its log, chunk by chunk.

use super::{
    Part,
    cursor::Cursor,
    segments::{Entity, SEGMENT_BYTES_MAX, Segments},
    types::{CHUNK_BYTES, CHUNK_PAIRS, COPIED_STOP, Pairs, ShardHead, copied_kinds, encode_chunk},
};
use crate::replica::{
    applied::{AppliedState, EventRow},
    rows::{RowKind, decode, encode, overlay::Overlay, wrong_row},
};
use bytes::Bytes;
use parking_lot::Mutex;
use quorate_storage::Error;
use std::collections::VecDeque;

/// A chunk of small pairs has at least this many, if it has room for them.
const CHUNK_PAIRS_MIN: usize = CHUNK_PAIRS / 4;
/// One key in this many may end such a chunk.
const CHUNK_ENDS: usize = 32;
/// Maximum size of the present states of one chunk's entities, in bytes. States that are folded in one step are written
/// in one checkpoint.
const FOLDED_BYTES: usize = 2 << 20;
/// Maximum number of events that are folded in one step. The shard applies nothing else meanwhile.
const FOLDED_EVENTS: u64 = 10_000;

/// A reader of the rows that a backup contains.
///
/// Entities come last, each with its history before it. They are sorted by their last changes, in segments of bounded
/// size. So most of what has not changed since an earlier backup is in the same chunks, and a store has it already.
pub struct Pinned {
    head: ShardHead,
    state: Overlay,
    segment_bytes_max: usize,
    has_stops: bool,
    /// `None` before the first part, after the last one, and after an error.
    reader: Mutex<Option<Reader>>,
}

/// One pass over the rows.
struct Reader {
    /// Number of parts that it has read.
    parts: u64,
    /// The remaining kinds that come before the entities and their histories.
    kinds: VecDeque<Cursor>,
    segments: Segments,
    /// The remaining entities of the present segment.
    segment: VecDeque<Entity>,
    /// Number of events of the first of them that are read.
    events: u64,
    /// The row for which the last chunk had no room.
    waiting: Option<Row>,
}

struct Row {
    key: Vec<u8>,
    value: Bytes,
    folded: Folded,
}

/// The work of folding entities during a restore: the size of their states, and the number of their events.
#[derive(Default)]
struct Folded {
    bytes: usize,
    events: u64,
}

/// A chunk that is being filled.
#[derive(Default)]
struct Chunk {
    pairs: Pairs,
    bytes: usize,
    folded: Folded,
}

impl Pinned {
    /// Pins the present state. Entries that are applied later do not change the result.
    pub fn of(state: &mut AppliedState) -> Result<Self, Error> {
        Self::with_segments(state, SEGMENT_BYTES_MAX)
    }

    pub(super) fn with_segments(state: &mut AppliedState, segment_bytes_max: usize) -> Result<Self, Error> {
        state.settle()?;
        let reader = Mutex::new(None);
        Ok(Self { head: state.head(), state: state.overlay.pin(), segment_bytes_max, has_stops: true, reader })
    }

    /// Leaves out the marks of stopped entities, which a backup of format 6 must not have.
    #[must_use]
    pub fn without_stops(self) -> Self {
        Self { has_stops: false, ..self }
    }

    /// The shard's log position and counters at the time of the pin.
    pub fn head(&self) -> &ShardHead {
        &self.head
    }

    /// The chunk that begins where another one has ended. There are empty ones before each segment of entities.
    ///
    /// Ask for the parts in their order. To go back, the reader has to begin again.
    pub fn part(&self, after: Option<&[u8]>) -> Result<Part, Error> {
        let number: u64 = after.map_or(Ok(0), decode)?;
        let mut kept = self.reader.lock();
        let reader = kept.take().filter(|reader| reader.parts <= number);
        let mut reader = reader.unwrap_or_else(|| Reader::new(self.segment_bytes_max, self.has_stops));
        while let Some(pairs) = reader.next_part(&self.state)? {
            if reader.parts > number {
                let next = Some(encode(&reader.parts)?);
                *kept = Some(reader);
                let chunk = if pairs.is_empty() { Bytes::new() } else { encode_chunk(&pairs).map_err(wrong_row)? };
                return Ok(Part { chunk, pairs: u32::try_from(pairs.len()).unwrap_or(u32::MAX), next });
            }
        }
        Ok(Part { chunk: Bytes::new(), pairs: 0, next: None })
    }
}

impl Reader {
    fn new(segment_bytes_max: usize, has_stops: bool) -> Self {
        let kinds = copied_kinds().filter(|kind| !matches!(kind, RowKind::Entity | RowKind::Event));
        let kinds = kinds.filter(|kind| has_stops || *kind != RowKind::Stopped);
        Self {
            parts: 0,
            kinds: kinds.map(Cursor::of).collect(),
            segments: Segments::new(segment_bytes_max),
            segment: VecDeque::new(),
            events: 0,
            waiting: None,
        }
    }

    /// The pairs of the next chunk, or no pairs after a step that has read entities. `None` at the end.
    fn next_part(&mut self, state: &Overlay) -> Result<Option<Pairs>, Error> {
        self.parts += 1;
        let pairs = self.next_chunk(state)?;
        if pairs.is_empty() {
            // Frees the memory of the last segment before the next one is read.
            self.segment.shrink_to_fit();
            let Some(segment) = self.segments.step(state)? else { return Ok(None) };
            self.segment = segment.into();
        }
        Ok(Some(pairs))
    }

    fn next_chunk(&mut self, state: &Overlay) -> Result<Pairs, Error> {
        let mut chunk = Chunk::default();
        while let Some(row) = self.next_row(state)? {
            if !chunk.has_room_for(&row) {
                self.waiting = Some(row);
                break;
            }
            let is_last = chunk.ends_with(&row);
            chunk.add(row);
            if is_last {
                break;
            }
        }
        Ok(chunk.pairs)
    }

    /// `None` before the first segment, and at the end of each.
    fn next_row(&mut self, state: &Overlay) -> Result<Option<Row>, Error> {
        if let Some(row) = self.waiting.take() {
            return Ok(Some(row));
        }
        while let Some(kind) = self.kinds.front_mut() {
            if let Some((key, value)) = kind.next(state)? {
                let value = match RowKind::of(&key) {
                    // The value of such a row is a position in this cluster's log.
                    Some(RowKind::AnswerExpiry) => Bytes::new(),
                    Some(RowKind::Stopped) => Bytes::from_static(COPIED_STOP),
                    _ => value,
                };
                return Ok(Some(Row { key, value, folded: Folded::default() }));
            }
            self.kinds.pop_front();
        }
        if let Some(entity) = self.segment.front_mut()
            && let Some((key, value)) = entity.next_event(state)?
        {
            // A restore refuses a damaged row.
            self.events += EventRow::decode(&value).map_or(1, |row| row.events.len() as u64);
            return Ok(Some(Row { key, value, folded: Folded::default() }));
        }
        let Some(entity) = self.segment.pop_front() else { return Ok(None) };
        let folded = Folded { bytes: entity.stored_bytes, events: std::mem::take(&mut self.events) };
        Ok(Some(Row { key: entity.key.into(), value: entity.record.into(), folded }))
    }
}

impl Row {
    fn bytes(&self) -> usize {
        self.key.len() + self.value.len()
    }
}

impl Chunk {
    /// An empty chunk has room for any row.
    fn has_room_for(&self, row: &Row) -> bool {
        let fits = self.pairs.len() < CHUNK_PAIRS && self.bytes + row.bytes() <= CHUNK_BYTES;
        let folds = self.folded.bytes + row.folded.bytes <= FOLDED_BYTES
            && self.folded.events + row.folded.events <= FOLDED_EVENTS;
        (fits && folds) || self.pairs.is_empty()
    }

    /// True if the chunk should end after this row. The hash of the key decides, so that a change reaches only the
    /// chunks around it. A chunk has room for few large rows, so the chance grows with the size of the row.
    fn ends_with(&self, row: &Row) -> bool {
        let hash = crc32c::crc32c(&row.key) as usize;
        let has_enough_pairs = self.pairs.len() + 1 >= CHUNK_PAIRS_MIN;
        (has_enough_pairs && hash.is_multiple_of(CHUNK_ENDS)) || hash % CHUNK_BYTES < row.value.len()
    }

    fn add(&mut self, row: Row) {
        self.bytes += row.bytes();
        self.folded.bytes += row.folded.bytes;
        self.folded.events += row.folded.events;
        self.pairs.push((row.key, row.value));
    }
}
