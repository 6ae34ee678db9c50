//! Changed rows in a hash table, and an ordered set of keys for range scans.
//!
//! Nearly all rows are written, read and deleted by their whole key. Keys of one kind (the first byte of the key) begin
//! alike, which makes comparisons expensive. So the ordered set contains only the kinds that were scanned often since the
//! last checkpoint. A rare scan looks through all rows instead.
//!
//! All keys and values are in one buffer. With an allocation for each, a checkpoint would miss the processor's cache several
//! times per row.

use bytes::Bytes;
use foldhash::fast::RandomState;
use hashbrown::{HashTable, hash_table::Entry};
use parking_lot::{Mutex, MutexGuard};
use quorate_storage::SharedChange;
use std::{
    collections::{BTreeMap, BTreeSet},
    hash::BuildHasher,
    ops::{Bound, Range},
    sync::Arc,
};

/// Forgotten rows may take this much of the buffer, in addition to the size of the other rows.
const FORGOTTEN_BYTES_MAX: usize = 64 << 10;

/// Number of scans of a kind that look through all rows. Together, they cost about as much as its ordered keys would.
const UNORDERED_SCANS_MAX: u8 = 8;

/// The row's new value, or `None` if it was deleted.
pub type Change<'a> = Option<&'a [u8]>;

#[derive(Default)]
pub struct Changes {
    /// Each key, followed by its value.
    buffer: Vec<u8>,
    rows: HashTable<Row>,
    hasher: RandomState,
    /// Total size of keys and values, counted at each write.
    bytes: usize,
    order: Mutex<Order>,
}

/// The place of a row in the buffer.
#[derive(Clone, Copy)]
struct Row {
    start: usize,
    key_bytes: u32,
    value_bytes: u32,
    kind: u8,
    is_deleted: bool,
    /// The store does not contain the row, so a deletion need not reach the store.
    fresh: bool,
}

/// The ordered keys of some kinds.
#[derive(Default)]
struct Order {
    kinds: BTreeSet<u8>,
    keys: BTreeSet<Box<[u8]>>,
    /// Number of scans, by the kind at which they began.
    scans: BTreeMap<u8, u8>,
}

impl Changes {
    /// Has room for as many rows as `other`: a table that grows moves all its rows each time.
    pub fn with_room_of(other: &Self) -> Self {
        // Without a margin, every second buffer would double just before its checkpoint.
        let (buffer, rows) =
            (Vec::with_capacity(other.buffer.len() / 4 * 5), HashTable::with_capacity(other.rows.len()));
        Self { buffer, rows, ..Self::default() }
    }

    pub fn get(&self, key: &[u8]) -> Option<Change<'_>> {
        let row = self.rows.find(self.hasher.hash_one(key), |row| self.buffer[row.key()] == *key)?;
        Some(row.value().map(|value| &self.buffer[value]))
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// All rows, each kind in the order of the buffer. The order of the table would miss the processor's cache for each row,
    /// and rising keys are quick to sort. Each key gets the prefix. The values keep the whole buffer alive.
    pub fn shared(self: &Arc<Self>, prefix: &[u8]) -> Vec<SharedChange> {
        let buffer = Bytes::from_owner(SharedBuffer(self.clone()));
        let mut rows: Vec<Row> = self.rows.iter().copied().collect();
        rows.sort_unstable_by_key(|row| u64::from(row.kind) << 56 | row.start as u64);
        let key_bytes = |row: &Row| prefix.len() + row.key().len();
        let mut keys = Vec::with_capacity(rows.iter().map(key_bytes).sum());
        for row in &rows {
            keys.extend_from_slice(prefix);
            keys.extend_from_slice(&self.buffer[row.key()]);
        }
        let mut keys = Bytes::from(keys);
        rows.iter().map(|row| (keys.split_to(key_bytes(row)), row.value().map(|value| buffer.slice(value)))).collect()
    }

    /// Deletes a row. A fresh row is forgotten, because the store does not contain it.
    pub fn delete(&mut self, key: &[u8]) {
        let found = self.rows.find_entry(self.hasher.hash_one(key), |row| self.buffer[row.key()] == *key);
        let Some(row) = found.ok().filter(|row| row.get().fresh) else { return self.set(key, None, false) };
        self.bytes -= row.remove().0.whole().len();
        self.order.get_mut().remove(key);
        // Forgotten rows do not lead to a checkpoint, so nothing else would free their memory.
        if self.buffer.len() > 2 * self.bytes + FORGOTTEN_BYTES_MAX {
            self.compact();
        }
    }

    /// Sets a row. `fresh`: the store does not contain the row, unless the row was changed before.
    pub fn set(&mut self, key: &[u8], change: Change<'_>, fresh: bool) {
        let Self { buffer, rows, hasher, bytes, order } = self;
        let value = change.unwrap_or_default();
        let [key_bytes, value_bytes] = [key, value].map(|part| part.len().try_into().expect("rows are below 4 GiB"));
        let new =
            Row { start: buffer.len(), key_bytes, value_bytes, kind: kind(key), is_deleted: change.is_none(), fresh };
        buffer.extend_from_slice(key);
        buffer.extend_from_slice(value);
        *bytes += new.whole().len();
        let key_of = |row: &Row| &buffer[row.key()];
        match rows.entry(hasher.hash_one(key), |row| key_of(row) == key, |row| hasher.hash_one(key_of(row))) {
            Entry::Occupied(mut row) => *row.get_mut() = Row { fresh: row.get().fresh, ..new },
            Entry::Vacant(place) => {
                order.get_mut().add(key);
                place.insert(new);
            }
        }
    }

    /// The rows with `start <= key < end`, in key order.
    pub fn walk<'a>(&'a self, start: &'a [u8], end: &'a [u8]) -> Walk<'a> {
        let mut order = self.order.lock();
        let keys = self.rows.iter().map(|row| &self.buffer[row.key()]);
        if order.is_rare(kind(start)) {
            let kinds = kind(start)..=kind(end);
            let mut keys: Vec<_> =
                keys.filter(|key| kinds.contains(&kind(key)) && (start..end).contains(key)).collect();
            keys.sort_unstable();
            return Walk { changes: self, keys: Keys::Found(keys) };
        }
        order.cover(start, end, keys);
        Walk { changes: self, keys: Keys::Ordered(order, start..end) }
    }

    fn compact(&mut self) {
        let (mut rows, mut end) = (self.rows.iter_mut().collect::<Vec<_>>(), 0);
        rows.sort_unstable_by_key(|row| row.start);
        for row in rows {
            self.buffer.copy_within(row.whole(), end);
            row.start = end;
            end = row.whole().end;
        }
        self.buffer.truncate(end);
        self.buffer.shrink_to(4 * (self.bytes + FORGOTTEN_BYTES_MAX));
    }
}

impl Clone for Changes {
    fn clone(&self) -> Self {
        let (buffer, rows, hasher) = (self.buffer.clone(), self.rows.clone(), self.hasher.clone());
        Self { buffer, rows, hasher, bytes: self.bytes, order: Mutex::default() }
    }
}

struct SharedBuffer(Arc<Changes>);

impl AsRef<[u8]> for SharedBuffer {
    fn as_ref(&self) -> &[u8] {
        &self.0.buffer
    }
}

impl Row {
    fn key(&self) -> Range<usize> {
        self.start..self.start + self.key_bytes as usize
    }

    fn value(&self) -> Option<Range<usize>> {
        (!self.is_deleted).then(|| self.key().end..self.whole().end)
    }

    fn whole(&self) -> Range<usize> {
        self.start..self.key().end + self.value_bytes as usize
    }
}

impl Order {
    fn add(&mut self, key: &[u8]) {
        if self.kinds.contains(&kind(key)) {
            self.keys.insert(key.into());
        }
    }

    fn remove(&mut self, key: &[u8]) {
        if self.kinds.contains(&kind(key)) {
            self.keys.remove(key);
        }
    }

    /// Counts a scan. Returns `true` if the kind's keys are not worth keeping in order yet.
    fn is_rare(&mut self, kind: u8) -> bool {
        let scans = self.scans.entry(kind).or_default();
        *scans = scans.saturating_add(1);
        *scans <= UNORDERED_SCANS_MAX
    }

    /// Adds all missing kinds between `start` and `end`.
    fn cover<'a>(&mut self, start: &[u8], end: &[u8], keys: impl Iterator<Item = &'a [u8]>) {
        let last = match end {
            // A key of one byte comes before all other rows of its kind.
            [next] => next.saturating_sub(1),
            _ => kind(end),
        };
        let missing: BTreeSet<u8> = (kind(start)..=last).filter(|kind| !self.kinds.contains(kind)).collect();
        if !missing.is_empty() {
            self.keys.extend(keys.filter(|key| missing.contains(&kind(key))).map(Box::from));
            self.kinds.extend(missing);
        }
    }
}

fn kind(key: &[u8]) -> u8 {
    key.first().copied().unwrap_or(0)
}

/// The rows of a range. May hold the lock of the ordered keys.
pub struct Walk<'a> {
    changes: &'a Changes,
    keys: Keys<'a>,
}

enum Keys<'a> {
    Found(Vec<&'a [u8]>),
    Ordered(MutexGuard<'a, Order>, Range<&'a [u8]>),
}

impl Walk<'_> {
    pub fn rows(&self) -> impl Iterator<Item = (&[u8], Change<'_>)> {
        let keys: Box<dyn Iterator<Item = &[u8]>> = match &self.keys {
            Keys::Found(keys) => Box::new(keys.iter().copied()),
            Keys::Ordered(order, range) => {
                let range = (Bound::Included(range.start), Bound::Excluded(range.end));
                Box::new(order.keys.range::<[u8], _>(range).map(|key| &**key))
            }
        };
        keys.filter_map(|key| Some((key, self.changes.get(key)?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(changes: &Changes, start: &[u8], end: &[u8]) -> Vec<Vec<u8>> {
        let walk = || changes.walk(start, end).rows().map(|(key, _)| key.to_vec()).collect::<Vec<_>>();
        let first = walk();
        (0..UNORDERED_SCANS_MAX).for_each(|_| assert_eq!(walk(), first, "both ways to scan agree"));
        first
    }

    #[test]
    fn a_range_has_the_rows_of_all_its_kinds_and_no_others() {
        let mut changes = Changes::default();
        for key in ["", "a", "a1", "b2", "b1", "c", "c1"] {
            changes.set(key.as_bytes(), Some(b""), false);
        }
        changes.delete(b"b3");
        let all: Vec<&[u8]> = vec![b"", b"a", b"a1", b"b1", b"b2", b"b3", b"c", b"c1"];
        assert_eq!(keys(&changes, b"b", b"c"), all[3..6]);
        assert_eq!(changes.order.lock().kinds, [b'b'].into(), "nobody has walked the others");
        assert_eq!(keys(&changes, b"a1", b"b2"), all[2..4]);
        assert_eq!(keys(&changes, b"", b"d"), all);
        assert_eq!(keys(&changes, b"c", b"c1"), all[6..7]);
        assert_eq!(keys(&changes, b"", b"a"), all[..1]);
    }

    #[test]
    fn rare_scans_keep_no_ordered_keys() {
        let mut changes = Changes::default();
        changes.set(b"k1", Some(b""), false);
        assert_eq!(changes.walk(b"k", b"l").rows().count(), 1);
        assert!(changes.order.lock().keys.is_empty());
    }

    #[test]
    fn a_row_that_is_gone_is_in_no_range_and_one_that_came_back_is_there_once() {
        let mut changes = Changes::default();
        let fresh = |changes: &mut Changes, key: &str| changes.set(key.as_bytes(), Some(b"value"), true);
        ["k1", "k2", "k3"].iter().for_each(|key| fresh(&mut changes, key));
        changes.delete(b"k1");
        assert_eq!(keys(&changes, b"k", b"l"), [b"k2", b"k3"]);
        changes.delete(b"k2");
        fresh(&mut changes, "k1");
        changes.delete(b"k1");
        fresh(&mut changes, "k1");
        assert_eq!(keys(&changes, b"k", b"l"), [b"k1", b"k3"]);
        assert_eq!(changes.bytes(), 2 * 7);
        assert_eq!(changes.rows.len(), 2);
    }

    #[test]
    fn the_memory_of_forgotten_rows_is_freed_and_other_rows_stay() {
        let mut changes = Changes::default();
        changes.delete(b"deleted");
        for number in 0..=255 {
            changes.set(b"forgotten", Some(&[0; 4096]), true);
            changes.set(&[number], Some(&[number; 2]), true);
            changes.delete(b"forgotten");
        }
        assert!(changes.buffer.len() < 2 * FORGOTTEN_BYTES_MAX);
        assert_eq!((changes.get(b"deleted"), changes.get(b"forgotten")), (Some(None), None));
        assert!((0..=255).all(|number| changes.get(&[number]) == Some(Some(&[number; 2]))));
    }

    #[test]
    fn rows_that_come_and_go_leave_nothing_behind() {
        let mut changes = Changes::default();
        for walked in [false, true] {
            for number in 0..1000_u32 {
                let key = [b"o".as_slice(), &number.to_be_bytes()].concat();
                changes.set(&key, Some(b""), true);
                changes.delete(&key);
            }
            assert_eq!((changes.bytes(), changes.rows.len(), keys(&changes, b"o", b"p").len()), (0, 0, 0));
            assert!(changes.order.lock().keys.is_empty(), "walked before: {walked}");
        }
    }
}
