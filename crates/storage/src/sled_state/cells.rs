//! The layout of the state in sled's tree. A *cell* is one pair of that tree.
//!
//! ```text
//! "p" key                                   → further parts u16 | the first part of the value
//! "x" key bytes u16 | key | number u16 be   → a further part, from number 1
//! "s"                                       → epoch u64 | sum u64
//! ```
//!
//! sled splits a page by its number of cells, not by its size, and moves a page that exceeds a quarter of a segment to
//! a file of its own. It never syncs such a file, and deletes it before its successor is durable. Small parts keep
//! every page below that size.

use super::{Layer, Pairs, corrupt};
use crate::{
    Error,
    journal::{engine::failed, record::u64_at},
    pipeline::Poison,
};
use bytes::Bytes;
use parking_lot::RwLock;
use std::{
    ops::{Bound, Range},
    sync::Arc,
};

/// Maximum size of one part of a value.
const PART_BYTES: usize = 8 << 10;
const PAIR: u8 = b'p';
const PART: u8 = b'x';
pub(super) const ROOT: &[u8] = b"s";

/// A put (`Some`) or a deletion (`None`) of a cell.
pub(super) type CellChange = (Vec<u8>, Option<Vec<u8>>);

/// Reads pairs from their cells. Cheap to clone.
#[derive(Clone)]
pub(super) struct Cells {
    /// A rewrite replaces it by one with the same cells, so one read may use both.
    tree: Arc<RwLock<sled::Tree>>,
    /// A failed read closes the store.
    poison: Poison,
}

/// The number of the last write, and a checksum over all pairs.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Root {
    pub epoch: u64,
    /// The wrapping sum of the shares of all pairs.
    sum: u64,
}

impl Cells {
    pub fn new(tree: sled::Tree, poison: Poison) -> Self {
        Self { tree: Arc::new(RwLock::new(tree)), poison }
    }

    pub fn tree(&self) -> sled::Tree {
        self.tree.read().clone()
    }

    pub fn replace_tree(&self, tree: sled::Tree) {
        let old = std::mem::replace(&mut *self.tree.write(), tree);
        // It may flush, so it is dropped without the lock.
        drop(old);
    }

    pub fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let first = self.tree().get(pair_key(key)).map_err(|e| self.unreadable(e))?;
        first.map(|first| self.join(key, &first)).transpose()
    }

    /// Like [`Cells::get`], unless `layer` has the key.
    pub fn get_below(&self, layer: &Layer, key: &[u8]) -> Result<Option<Bytes>, Error> {
        layer.get(key).map_or_else(|| self.get(key), |value| Ok(value.clone()))
    }

    /// Up to `limit` pairs in key order. The cells of a key that `layer` has may be incomplete.
    pub fn scan_below(&self, layer: &Layer, range: Range<&[u8]>, limit: usize) -> Result<Pairs, Error> {
        let mut found = Pairs::new();
        if range.start >= range.end {
            return Ok(found);
        }
        let mut above = layer.range::<[u8], _>((Bound::Included(range.start), Bound::Excluded(range.end))).peekable();
        let mut cells = self.tree().range(pair_key(range.start)..pair_key(range.end));
        let mut next_cell = || cells.next().transpose().map_err(|e| self.unreadable(e));
        let mut cell = next_cell()?;
        while found.len() < limit {
            let stored = cell.as_ref().map(|(key, first)| (&key[1..], first));
            let change = above.next_if(|(key, _)| stored.is_none_or(|(stored, _)| key.as_slice() <= stored));
            match (change, stored) {
                (Some((key, value)), _) => {
                    found.extend(value.clone().map(|value| (key.clone(), value)));
                    if stored.is_none_or(|(stored, _)| stored != key.as_slice()) {
                        continue;
                    }
                }
                (None, Some((key, first))) => found.push((key.to_vec(), self.join(key, first)?)),
                (None, None) => break,
            }
            cell = next_cell()?;
        }
        Ok(found)
    }

    pub fn root(&self) -> Result<Root, Error> {
        match self.tree().get(ROOT).map_err(|e| self.unreadable(e))? {
            None => Ok(Root::default()),
            Some(bytes) if bytes.len() == 16 => Ok(Root { epoch: u64_at(&bytes, 0), sum: u64_at(&bytes, 8) }),
            Some(_) => Err(corrupt("its root is damaged")),
        }
    }

    /// Reads all pairs, and checks that they are those that `root` was made from.
    pub fn check(&self, root: Root) -> Result<(), Error> {
        let mut found = Root::default();
        for cell in self.tree().scan_prefix([PAIR]) {
            let (key, first) = cell.map_err(|e| self.unreadable(e))?;
            found.replace(&key[1..], None, Some(&self.join(&key[1..], &first)?));
        }
        if found.sum == root.sum { Ok(()) } else { Err(corrupt("its pairs are not those that were written")) }
    }

    /// Puts a value together, from its first cell on.
    fn join(&self, key: &[u8], first: &[u8]) -> Result<Bytes, Error> {
        let incomplete = || self.close(corrupt(format!("a part of key {} is missing", key.escape_ascii())));
        let (further, first) = first.split_first_chunk().ok_or_else(incomplete)?;
        let mut value = first.to_vec();
        for number in 1..=u16::from_le_bytes(*further) {
            let part = self.tree().get(part_key(key, number)).map_err(|e| self.unreadable(e))?;
            value.extend_from_slice(&part.ok_or_else(incomplete)?);
        }
        Ok(value.into())
    }

    pub fn unreadable(&self, error: sled::Error) -> Error {
        self.close(match error {
            sled::Error::Io(error) => failed("a read of state", error),
            other => corrupt(other.to_string()),
        })
    }

    fn close(&self, error: Error) -> Error {
        tracing::error!(%error, "state cannot be read; nothing is written any more");
        self.poison.lock().get_or_insert_with(|| error.clone());
        error
    }
}

impl Root {
    /// Adds a pair to the sum, and removes the one that it replaces.
    pub fn replace(&mut self, key: &[u8], old: Option<&[u8]>, new: Option<&[u8]>) {
        let share = |value: &[u8]| {
            let mut hasher = blake3::Hasher::new();
            hasher.update(&(key.len() as u16).to_le_bytes()).update(key).update(value);
            u64_at(hasher.finalize().as_bytes(), 0)
        };
        self.sum = self.sum.wrapping_sub(old.map_or(0, share)).wrapping_add(new.map_or(0, share));
    }

    pub fn encode(&self) -> Vec<u8> {
        [self.epoch.to_le_bytes(), self.sum.to_le_bytes()].concat()
    }
}

/// The changes of cells that replace the `old` value of a key by the `new` one.
pub(super) fn changes(key: &[u8], old: Option<&[u8]>, new: Option<&[u8]>) -> Vec<CellChange> {
    let further = |value: Option<&[u8]>| value.map_or(0, |value| (value.len().saturating_sub(1) / PART_BYTES) as u16);
    let mut parts = new.unwrap_or_default().chunks(PART_BYTES);
    let first = [&further(new).to_le_bytes(), parts.next().unwrap_or_default()].concat();
    let mut changes = vec![(pair_key(key), new.map(|_| first))];
    let numbers = 1..=further(old).max(further(new));
    changes.extend(numbers.map(|number| (part_key(key, number), parts.next().map(<[u8]>::to_vec))));
    changes
}

fn pair_key(key: &[u8]) -> Vec<u8> {
    [&[PAIR], key].concat()
}

fn part_key(key: &[u8], number: u16) -> Vec<u8> {
    [&[PART][..], &(key.len() as u16).to_le_bytes(), key, &number.to_be_bytes()].concat()
}
