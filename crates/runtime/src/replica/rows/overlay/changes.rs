//! Changed rows in a hash table, and an ordered set of keys for range scans.
//!
//! Nearly all rows are written, read and deleted by their whole key. Keys of one kind (the first byte of the key) begin
//! alike, which makes comparisons expensive. So the ordered set contains only the ranges that were scanned often since the
//! last checkpoint. A rare scan looks through all rows instead.
//!
//! Keys and values share a few pages. With an allocation for each, a checkpoint would miss the processor's cache several
//! times per row.

use super::{order::Order, pages::Pages, spare::Spare};
use crate::replica::rows::keys::PREFIX_BYTES;
use foldhash::fast::RandomState;
use hashbrown::{HashTable, hash_table::Entry};
use parking_lot::{Mutex, MutexGuard};
use quorate_storage::StateChanges;
use std::{collections::BTreeMap, hash::BuildHasher, ops::Range, sync::Arc};

/// Forgotten rows may take this much of the pages, in addition to the size of the other rows.
const FORGOTTEN_BYTES_MAX: usize = 64 << 10;

/// Takes the place of the value's length in a deleted row.
const DELETED: u32 = u32::MAX;

/// The row's new value, or `None` if it was deleted.
pub type Change<'a> = Option<&'a [u8]>;

#[derive(Default)]
pub struct Changes {
    /// The store's prefix for the keys of this replica.
    prefix: [u8; PREFIX_BYTES],
    /// The prefix, the key and the value of each row.
    pages: Pages,
    rows: HashTable<Row>,
    /// The first row makes room for this many, because a table that grows moves all its rows each time.
    expected_rows: usize,
    hasher: RandomState,
    /// Total size of keys and values, counted at each write.
    bytes: usize,
    order: Mutex<Order>,
    spare_table: Spare<HashTable<Row>, 1>,
    /// For the rows of a [`Checkpoint`].
    spare_list: Spare<Vec<Row>, 1>,
}

/// The place of a row in the pages.
#[derive(Clone, Copy)]
struct Row {
    page: u32,
    offset: u16,
    key_bytes: u32,
    value_bytes: u32,
    kind: u8,
    /// The store does not contain the row, so a deletion need not reach the store.
    fresh: bool,
}

impl Changes {
    pub fn new(prefix: &[u8]) -> Self {
        let mut changes = Self::default();
        changes.prefix = prefix.try_into().expect("all prefixes have one length");
        changes
    }

    /// Takes all rows out.
    pub fn take(&mut self) -> Self {
        let mut next = Self::new(&self.prefix);
        (next.expected_rows, next.pages) = (self.rows.len(), self.pages.successor());
        (next.spare_table, next.spare_list) = (self.spare_table.clone(), self.spare_list.clone());
        std::mem::replace(self, next)
    }

    /// Frees the memory that earlier checkpoints have left for further rows.
    pub fn free_spare(&self) {
        self.pages.free_spare();
        self.spare_table.clear();
        self.spare_list.clear();
    }

    pub fn get(&self, key: &[u8]) -> Option<Change<'_>> {
        let row = self.rows.find(self.hasher.hash_one(key), |row| row.key(&self.pages) == key)?;
        Some(row.pair(&self.pages).1)
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Deletes a row. A fresh row is forgotten, because the store does not contain it.
    pub fn delete(&mut self, key: &[u8]) {
        let found = self.rows.find_entry(self.hasher.hash_one(key), |row| row.key(&self.pages) == key);
        let Some(row) = found.ok().filter(|row| row.get().fresh) else { return self.set(key, None, false) };
        self.bytes -= key.len() + row.remove().0.pair(&self.pages).1.map_or(0, <[u8]>::len);
        self.order.get_mut().remove(key);
        // Forgotten rows do not lead to a checkpoint, so nothing else would free their memory.
        if self.pages.bytes() > 2 * (self.bytes + PREFIX_BYTES * self.rows.len()) + FORGOTTEN_BYTES_MAX {
            self.compact();
        }
    }

    /// Sets a row. `fresh`: the store does not contain the row, unless the row was changed before.
    pub fn set(&mut self, key: &[u8], change: Change<'_>, fresh: bool) {
        let Self { prefix, pages, rows, expected_rows, hasher, bytes, order, spare_table, .. } = self;
        let value = change.unwrap_or_default();
        let [key_bytes, value_bytes] = [key, value].map(|part| part.len().try_into().expect("rows are below 4 GiB"));
        let (page, offset) = pages.push([prefix, key, value]);
        let value_bytes = change.map_or(DELETED, |_| value_bytes);
        let new = Row { page, offset, key_bytes, value_bytes, kind: kind(key), fresh };
        *bytes += key.len() + value.len();
        if *expected_rows > 0 {
            let expected = std::mem::take(expected_rows);
            // Each checkpoint and some scans go through the whole table.
            let spare = spare_table.take().filter(|table| (expected..=4 * expected).contains(&table.capacity()));
            *rows = spare.unwrap_or_else(|| HashTable::with_capacity(expected));
        }
        let key_of = |row: &Row| row.key(pages);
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
        let kinds = kind(start)..=kind(end);
        let keys = self.rows.iter().filter(|row| kinds.contains(&row.kind)).map(|row| row.key(&self.pages));
        if order.is_rare(start) {
            let mut keys: Vec<_> = keys.filter(|key| (start..end).contains(key)).collect();
            keys.sort_unstable();
            return Walk { changes: self, keys: Keys::Found(keys) };
        }
        order.cover(start, end, keys);
        Walk { changes: self, keys: Keys::Ordered(order, start..end) }
    }

    fn compact(&mut self) {
        let new = self.pages.successor();
        let (mut rows, old) = (self.rows.iter_mut().collect::<Vec<_>>(), std::mem::replace(&mut self.pages, new));
        rows.sort_unstable_by_key(|row| row.rank());
        for row in rows {
            (row.page, row.offset) =
                self.pages.push([&self.prefix, row.key(&old), row.pair(&old).1.unwrap_or_default()]);
        }
    }
}

impl Clone for Changes {
    fn clone(&self) -> Self {
        let (pages, rows, hasher) = (self.pages.clone(), self.rows.clone(), self.hasher.clone());
        let (order, spare_table, spare_list) = Default::default();
        Self { pages, rows, hasher, order, spare_table, spare_list, ..*self }
    }
}

impl Drop for Changes {
    fn drop(&mut self) {
        self.rows.clear();
        self.spare_table.keep(std::mem::take(&mut self.rows));
    }
}

/// The rows of a checkpoint, which the store reads in place.
pub struct Checkpoint {
    changes: Arc<Changes>,
    /// Each kind is in the order of the pages. The order of the table would miss the processor's cache for each row, and
    /// rising keys are quick to sort.
    rows: Vec<Row>,
    /// The values that are stored in another form, by their index in `rows`.
    replaced: BTreeMap<usize, Vec<u8>>,
}

impl Checkpoint {
    pub fn of(changes: Arc<Changes>) -> Self {
        let mut rows = changes.spare_list.take().unwrap_or_default();
        rows.extend(changes.rows.iter().copied());
        rows.sort_unstable_by_key(Row::rank);
        Self { changes, rows, replaced: BTreeMap::new() }
    }

    /// Passes the key and the value of each row of a kind to `replace`, which may return another value for the store.
    pub fn replace_values(&mut self, kind: u8, mut replace: impl FnMut(&[u8], &[u8]) -> Option<Vec<u8>>) {
        let pages = &self.changes.pages;
        for (at, row) in self.rows.iter().enumerate().filter(|(_, row)| row.kind == kind) {
            if let Some(other) = row.pair(pages).1.and_then(|value| replace(row.key(pages), value)) {
                self.replaced.insert(at, other);
            }
        }
    }
}

impl Drop for Checkpoint {
    fn drop(&mut self) {
        self.rows.clear();
        self.changes.spare_list.keep(std::mem::take(&mut self.rows));
    }
}

impl StateChanges for Checkpoint {
    fn pairs(&self) -> Box<dyn Iterator<Item = (&[u8], Change<'_>)> + '_> {
        Box::new(self.rows.iter().enumerate().map(|(at, row)| {
            let (key, value) = row.pair(&self.changes.pages);
            (key, self.replaced.get(&at).map(Vec::as_slice).or(value))
        }))
    }
}

impl Row {
    fn key<'a>(&self, pages: &'a Pages) -> &'a [u8] {
        &pages.at(self.page, self.offset)[PREFIX_BYTES..PREFIX_BYTES + self.key_bytes as usize]
    }

    /// The key with its prefix, and the value.
    fn pair<'a>(&self, pages: &'a Pages) -> (&'a [u8], Change<'a>) {
        let (key, rest) = pages.at(self.page, self.offset).split_at(PREFIX_BYTES + self.key_bytes as usize);
        (key, (self.value_bytes != DELETED).then(|| &rest[..self.value_bytes as usize]))
    }

    /// Sorts rows by their kind, and then by their place.
    fn rank(&self) -> u64 {
        u64::from(self.kind) << 48 | u64::from(self.page) << 16 | u64::from(self.offset)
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
            Keys::Ordered(order, range) => Box::new(order.range(range.start, range.end)),
        };
        keys.filter_map(|key| Some((key, self.changes.get(key)?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::rows::overlay::order::UNORDERED_SCANS_MAX;

    fn ordered_keys(changes: &Changes) -> usize {
        changes.order.lock().range(b"", &[0xff]).count()
    }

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
        assert_eq!(ordered_keys(&changes), 3, "nobody has walked the others");
        assert_eq!(keys(&changes, b"a1", b"b2"), all[2..4]);
        assert_eq!(keys(&changes, b"", b"d"), all);
        assert_eq!(keys(&changes, b"c", b"c1"), all[6..7]);
        assert_eq!(keys(&changes, b"", b"a"), all[..1]);
    }

    #[test]
    fn scans_of_one_entity_type_keep_no_ordered_keys_of_another() {
        let mut changes = Changes::default();
        changes.set(b"l\x04task1", Some(b""), false);
        changes.set(b"l\x05order1", Some(b""), false);
        assert_eq!(keys(&changes, b"l\x04task", b"l\x04tasl"), [b"l\x04task1"]);
        changes.set(b"l\x04task2", Some(b""), false);
        changes.set(b"l\x05order2", Some(b""), false);
        assert_eq!(ordered_keys(&changes), 2);
        assert_eq!(keys(&changes, b"l\x04task", b"m").len(), 4);
    }

    #[test]
    fn every_range_has_its_rows_whatever_was_scanned_before() {
        let words = |length| (0..3_usize.pow(length)).map(move |n| (0..length).map(move |at| n / 3_usize.pow(at) % 3));
        let mut all: Vec<Vec<u8>> =
            (0..5).flat_map(words).map(|word| word.map(|at| [0, 1, 255][at]).collect()).collect();
        all.sort();
        for seed in 0..40 {
            let (mut changes, mut model) = (Changes::default(), std::collections::BTreeSet::new());
            for step in 0..30_u8 {
                let hash = blake3::hash(&[seed, step]);
                let [one, other, added @ ..] = hash.as_bytes().map(|byte| &all[usize::from(byte) % all.len()]);
                for key in &added[..4] {
                    changes.set(key, Some(b""), false);
                    model.insert((*key).clone());
                }
                let (start, end) = (one.min(other), one.max(other));
                let expected: Vec<_> = model.range(start.clone()..end.clone()).cloned().collect();
                assert_eq!(keys(&changes, start, end), expected, "seed {seed}, step {step}");
            }
        }
    }

    #[test]
    fn rare_scans_keep_no_ordered_keys() {
        let mut changes = Changes::default();
        changes.set(b"k1", Some(b""), false);
        assert_eq!(changes.walk(b"k", b"l").rows().count(), 1);
        assert_eq!(ordered_keys(&changes), 0);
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
        assert!(changes.pages.bytes() < 2 * FORGOTTEN_BYTES_MAX);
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
            assert_eq!(ordered_keys(&changes), 0, "walked before: {walked}");
        }
    }
}
