//! The memory, the reads and the increments of a backup of many entities, or of large ones.

use super::{
    cursor::ROWS_PER_READ_MAX,
    segments::{HISTORY_BYTES_KEPT, SEGMENT_BYTES_MAX},
    *,
};
use crate::replica::{
    applied::{AppliedState, tests::checkpoint},
    rows::{RowKind, encode, keys},
};
use bytes::Bytes;
use parking_lot::Mutex;
use quorate_entity::{EntityKey, GroupId, Versioned};
use quorate_storage::{DiskSpace, Done, EntryRecord, Error, GroupState, MemoryStorage, StateRead, Storage, Write};
use std::{collections::HashSet, ops::Range, sync::Arc};

/// A store in memory that counts the reads of its pins, and can revoke them.
#[derive(Default)]
pub(crate) struct Watched {
    storage: MemoryStorage,
    pub reads: Arc<Mutex<Reads>>,
}

#[derive(Default)]
pub(crate) struct Reads {
    pub is_revoked: bool,
    gets: usize,
    rows: usize,
    bytes: usize,
    rows_at_once_max: usize,
}

struct WatchedPin(Arc<dyn StateRead>, Arc<Mutex<Reads>>);

impl Storage for Watched {
    fn submit(&self, write: Write, done: Done) {
        self.storage.submit(write, done);
    }

    fn group(&self, group: GroupId) -> GroupState {
        self.storage.group(group)
    }

    fn entries(&self, group: GroupId, range: Range<u64>) -> Result<Vec<EntryRecord>, Error> {
        self.storage.entries(group, range)
    }

    fn space(&self) -> &DiskSpace {
        self.storage.space()
    }

    fn outdated(&self, group: GroupId) -> Option<u64> {
        self.storage.outdated(group)
    }

    fn pin(&self, group: GroupId) -> Arc<dyn StateRead> {
        Arc::new(WatchedPin(self.storage.pin(group), self.reads.clone()))
    }
}

impl StateRead for Watched {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.storage.get(key)
    }

    fn scan(&self, start: &[u8], end: &[u8], limit: usize) -> Result<Pairs, Error> {
        self.storage.scan(start, end, limit)
    }
}

impl StateRead for WatchedPin {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.1.lock().gets += 1;
        self.0.get(key)
    }

    fn scan(&self, start: &[u8], end: &[u8], limit: usize) -> Result<Pairs, Error> {
        let mut reads = self.1.lock();
        if reads.is_revoked {
            return Err(Error::Refused { detail: "the disk is nearly full".into() });
        }
        let rows = self.0.scan(start, end, limit)?;
        reads.rows += rows.len();
        reads.bytes += bytes_of(&rows);
        reads.rows_at_once_max = reads.rows_at_once_max.max(rows.len());
        Ok(rows)
    }
}

/// A shard whose rows the test writes directly.
struct Shard {
    state: AppliedState,
    reads: Arc<Mutex<Reads>>,
}

/// The shape of an entity.
#[derive(Clone, Copy)]
struct Size {
    events: u64,
    event_bytes: usize,
    state_bytes: usize,
}

const SMALL: Size = Size { events: 1, event_bytes: 40, state_bytes: 40 };

impl Shard {
    fn new() -> Self {
        let storage = Watched::default();
        let reads = storage.reads.clone();
        Self { state: AppliedState::open(Arc::new(storage), GroupId(1), Arc::default()).expect("opens"), reads }
    }

    /// Adds entities with random ids. Each has its number as the time of its last change.
    fn add(&mut self, numbers: Range<u64>, size: Size) {
        for number in numbers {
            let mut rows = self.state.overlay.local();
            for sequence in 1..=size.events {
                rows.put(keys::history(&entity(number), sequence), vec![7; size.event_bytes]);
            }
            let state = Some(Versioned { version: 1, bytes: vec![7; size.state_bytes] });
            rows.put(keys::entity(&entity(number)), encode(&(size.events, 0_u64, number, state)).expect("encodes"));
        }
        checkpoint(&mut self.state);
    }

    /// Deletes entities that have one event.
    fn delete(&mut self, numbers: Range<u64>) {
        for number in numbers {
            self.state.overlay.local().delete(keys::history(&entity(number), 1));
            self.state.overlay.local().delete(keys::entity(&entity(number)));
        }
    }

    /// Returns the chunks of a backup, and the most bytes that were read but not sent at any time.
    fn back_up(&mut self, segment_bytes_max: usize) -> (Vec<Bytes>, usize) {
        *self.reads.lock() = Reads::default();
        let pinned = Pinned::with_segments(&mut self.state, segment_bytes_max).expect("pinned");
        let mut chunks = Vec::new();
        let mut sent_bytes = 0;
        let mut unsent_bytes_max = 0;
        let mut after = None;
        loop {
            let part = pinned.part(after.as_deref()).expect("readable");
            unsent_bytes_max = unsent_bytes_max.max(self.reads.lock().bytes.saturating_sub(sent_bytes));
            if !part.chunk.is_empty() {
                sent_bytes += bytes_of(&decode_chunk(&part.chunk).expect("a chunk"));
                chunks.push(part.chunk);
            }
            after = part.next;
            if after.is_none() {
                return (chunks, unsent_bytes_max);
            }
        }
    }
}

fn entity(number: u64) -> EntityKey {
    EntityKey::new("thing", &blake3::hash(&number.to_be_bytes()).to_hex()[..24]).expect("a name")
}

fn bytes_of(rows: &Pairs) -> usize {
    rows.iter().map(|(_, value)| value.len()).sum()
}

fn pairs_of(chunks: &[Bytes]) -> Pairs {
    chunks.iter().flat_map(|chunk| decode_chunk(chunk).expect("a chunk")).collect()
}

/// The share of the bytes of `after` that `before` lacks, in percent.
fn new_percent(before: &[Bytes], after: &[Bytes]) -> usize {
    let before: HashSet<&Bytes> = before.iter().collect();
    let new: usize = after.iter().filter(|chunk| !before.contains(chunk)).map(Bytes::len).sum();
    100 * new / after.iter().map(Bytes::len).sum::<usize>()
}

#[test]
fn backup_reads_each_row_once_and_holds_one_segment() {
    const SEGMENT_BYTES: usize = 64 << 10;
    for count in [300, 3000] {
        let mut shard = Shard::new();
        shard.add(0..count, Size { events: 3, event_bytes: 200, state_bytes: 0 });
        let (chunks, unsent_bytes_max) = shard.back_up(SEGMENT_BYTES);
        let reads = shard.reads.lock();
        assert_eq!((reads.rows, reads.gets), (4 * count as usize, 0));
        assert_eq!(pairs_of(&chunks).len(), reads.rows);
        assert_eq!(reads.rows_at_once_max, ROWS_PER_READ_MAX);
        assert!(unsent_bytes_max <= SEGMENT_BYTES, "{unsent_bytes_max} bytes with {count} entities");
    }
}

#[test]
fn long_history_is_not_held_in_memory() {
    let mut shard = Shard::new();
    shard.add(0..2, Size { events: 2000, event_bytes: 1000, state_bytes: 0 });
    let (chunks, unsent_bytes_max) = shard.back_up(SEGMENT_BYTES_MAX);
    assert_eq!(pairs_of(&chunks).len(), 2 * 2001);
    assert!(unsent_bytes_max <= 5 * HISTORY_BYTES_KEPT, "{unsent_bytes_max} bytes");
}

#[test]
fn one_part_reads_few_large_states() {
    const STATE_BYTES: usize = 300 << 10;
    let mut shard = Shard::new();
    shard.add(0..60, Size { state_bytes: STATE_BYTES, ..SMALL });
    let pinned = Pinned::of(&mut shard.state).expect("pinned");
    assert!(pinned.part(None).expect("readable").chunk.is_empty());
    let states = shard.reads.lock().bytes / STATE_BYTES;
    assert!((1..=16).contains(&states), "{states} states");
}

#[test]
fn segments_of_any_size_have_each_history_before_its_record() {
    let mut shard = Shard::new();
    shard.add(0..100, SMALL);
    shard.add(100..110, Size { events: 0, ..SMALL });
    shard.add(110..120, Size { events: 70, event_bytes: 1000, ..SMALL });
    shard.add(120..125, Size { event_bytes: HISTORY_BYTES_KEPT, ..SMALL });
    let stored = [RowKind::Entity, RowKind::Event].map(|kind| shard.state.overlay.scan_all(kind).expect("readable"));
    let stored: Vec<Vec<u8>> = stored.into_iter().flatten().map(|(key, _)| key).collect();
    // This event has no record.
    shard.state.overlay.local().put(keys::history(&entity(125), 1), [7]);
    for segment_bytes_max in [0, 2000, 200_000, SEGMENT_BYTES_MAX] {
        let mut sent: Vec<Vec<u8>> =
            pairs_of(&shard.back_up(segment_bytes_max).0).into_iter().map(|(key, _)| key).collect();
        for rows in sent.split_inclusive(|key| RowKind::Entity.has(key)) {
            let (record, history) = rows.split_last().expect("a record");
            let entity = keys::parse_entity(record).expect("an entity");
            assert!((1..).zip(history).all(|(sequence, key)| **key == *keys::history(&entity, sequence)), "{entity}");
        }
        sent.sort();
        assert_eq!(sent, stored, "with segments of {segment_bytes_max} bytes");
    }
}

#[test]
fn increment_is_small_when_entities_come_and_go_in_every_segment() {
    // Each shard has about ten segments.
    let large = Size { event_bytes: 10_000, ..SMALL };
    for (size, count, segment_bytes_max) in [(SMALL, 20_000, 1400 << 10), (large, 3000, 5 << 20)] {
        let mut shard = Shard::new();
        shard.add(0..count, size);
        let (first, _) = shard.back_up(segment_bytes_max);
        shard.add(count..count + count / 100, size);
        let (second, _) = shard.back_up(segment_bytes_max);
        shard.delete(0..count / 100);
        let (third, _) = shard.back_up(segment_bytes_max);
        let percents = [new_percent(&first, &second), new_percent(&second, &third)];
        assert!(percents.iter().all(|percent| *percent <= 5), "{percents:?} % for 1 % of {count} entities");
    }
}

#[test]
fn parts_can_be_read_again_in_any_order() {
    let mut shard = Shard::new();
    shard.add(0..50, SMALL);
    let pinned = Pinned::with_segments(&mut shard.state, 5000).expect("pinned");
    let first = (None, pinned.part(None).expect("readable"));
    let read = std::iter::successors(Some(first), |(_, last)| {
        Some((last.next.clone(), pinned.part(Some(last.next.as_deref()?)).expect("readable")))
    });
    let read: Vec<(Option<Vec<u8>>, Part)> = read.collect();
    assert!(read.len() > 8, "{} parts", read.len());
    for (after, part) in read.iter().rev().chain(read.iter().step_by(3)) {
        assert_eq!(pinned.part(after.as_deref()).expect("readable"), *part);
    }
}

#[test]
fn batches_have_all_parts_in_order_when_their_requests_overtake_each_other() {
    const BYTES_MAX: usize = 100_000;
    let mut shard = Shard::new();
    shard.add(0..300, Size { event_bytes: 3000, ..SMALL });
    shard.add(300..302, Size { event_bytes: 2 * BYTES_MAX, ..SMALL });
    let (expected, _) = shard.back_up(500_000);
    let pinned = Pinned::with_segments(&mut shard.state, 500_000).expect("pinned");
    let mut batches = super::Batches::default();
    let mut take = |number| batches.take(&pinned, number, BYTES_MAX).expect("readable");
    assert_eq!(take(3), None, "it is too far ahead");
    let mut chunks = Vec::new();
    for first in (0..99).step_by(3) {
        let [third, second, first] = [first + 2, first + 1, first].map(&mut take);
        for batch in [first, second, third].into_iter().flatten() {
            assert!(batch.len() == 1 || batch.iter().map(|part| part.chunk.len()).sum::<usize>() <= BYTES_MAX);
            chunks.extend(batch.into_iter().map(|part| part.chunk).filter(|chunk| !chunk.is_empty()));
        }
    }
    assert_eq!(take(0), None, "it was taken");
    assert!(chunks == expected && batches.is_done());
}
