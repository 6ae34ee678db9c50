//! The state engine `runs`: sorted runs of pairs, one file each, newest last, merged in the background. sled holds the
//! lists of runs.
//!
//! ```text
//! apply(changes) ─▶ a new run per partition: its file, then the lists and the root in one batch of sled's
//! get ─▶ newest run ─▶ … ─▶ oldest run         (filters save reading most of them)
//! compactor: several runs ─▶ one run           (a log-structured merge tree: O'Neil et al., 1996)
//! scrub: reads all runs, slowly                (finds damage before the data is needed)
//! pin: keeps a partition's list                (its runs stay readable after they are replaced)
//! ```
//!
//! A checkpoint changes thousands of small pairs. As separate pairs in sled, each would cost 5 to 10 µs, and a batch of
//! them would block every reader of the process while it is applied.
//!
//! Only large merges compress with zstd. Other runs are soon merged again, so they use LZ4, which is quicker.
//!
//! Invariants:
//! - A run is never changed.
//! - A list names only runs whose files are complete and durable.
//! - A file is deleted only when the list that no longer names it is durable and no reader holds its run. A reader
//!   holds its list with all runs, so a missing file means damage.
//! - Opening reads the lists, and no run. Every block is checked when it is read.

mod block;
mod compactor;
mod ends;
mod engine;
mod filter;
#[cfg(any(test, fuzzing))]
pub(super) mod fuzzing;
mod manifest;
mod merge;
mod pin;
mod run;
mod run_files;
mod scrub;
mod sorted;
mod summary;
#[cfg(test)]
mod tests;
mod writer;

pub(super) use compactor::Work;
pub(super) use engine::{Nothing, RunsEngine};

use super::{Error, journal::engine::failed, pipeline::Poison, recover::unusable};
use crate::__private::lz4;
use block::Codec;
use bytes::Bytes;
use manifest::{Partition, Root, decode_list, encode_list, list_key, partition};
use merge::Merge;
use parking_lot::{Mutex, RwLock};
use pin::Pin;
use quorate_entity::GroupId;
use run::{Cursor, Run, Source};
use run_files::RunFiles;
use sled::{Batch, Tree};
use sorted::{Numbered, SortedPairs, size_of_pairs};
use std::{
    collections::BTreeMap,
    io,
    ops::Range,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU16, AtomicU64, Ordering},
    },
};
use writer::Writer;

/// The first format with blocks of zstd.
const ZSTD_FORMAT: u16 = 3;
/// A smaller run is not worth compressing with LZ4.
const LZ4_BYTES_MIN: u64 = 64 << 10;

/// Oldest run first. A reader keeps the list that it started with, and with it the files of its runs.
type List = Arc<Vec<Arc<Run>>>;

type Pairs = Vec<(Vec<u8>, Bytes)>;

/// The store. Cheap to clone.
#[derive(Debug, Clone)]
pub(super) struct StateStore(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    tree: Tree,
    files: Arc<RunFiles>,
    lists: RwLock<BTreeMap<Partition, List>>,
    /// Locked while lists change.
    root: Mutex<Root>,
    next_run: AtomicU64,
    /// The newest format whose forms new runs may have.
    format: AtomicU16,
}

impl StateStore {
    /// Opens the store whose lists are in `tree` and whose runs are in `dir`. Checks the lists, and that the file of
    /// every run is there. `cache_bytes_max` is the memory for blocks. A damaged block closes the store through `poison`.
    pub fn open(tree: Tree, dir: &Path, cache_bytes_max: u64, poison: Poison) -> Result<Self, Error> {
        let files = RunFiles::open(dir, cache_bytes_max, poison).map_err(|e| unusable(dir, &e))?;
        let stored = read_lists(&tree)?;
        let root = read_root(&tree)?;
        if !root.covers(stored.iter().map(|(partition, list)| (*partition, list.as_slice()))) {
            return Err(corrupt("the lists of its runs are not those that were written".into()));
        }
        let (files, mut lists) = (Arc::new(files), BTreeMap::new());
        for (partition, bytes) in stored {
            let entries = decode_list(&bytes).ok_or_else(|| corrupt(format!("list {partition:02x?} is damaged")))?;
            let runs = entries.into_iter().map(|entry| Run::open(entry, files.clone()));
            lists.insert(partition, Arc::new(runs.collect::<Result<Vec<_>, _>>()?));
        }
        let next_run = AtomicU64::new(root.next_run.max(1));
        let (lists, root, format) = (RwLock::new(lists), Mutex::new(root), AtomicU16::new(0));
        Ok(Self(Arc::new(Inner { tree, files, lists, root, next_run, format })))
    }

    /// Allows the forms of `format` in new runs. Call this only when the directory is marked with it.
    pub fn allow_format(&self, format: u16) {
        self.0.format.fetch_max(format, Ordering::Relaxed);
    }

    /// The compression for a new run of about this size. A lasting run will not be merged again soon.
    fn codec(&self, plain_bytes: u64, is_lasting: bool) -> io::Result<Codec> {
        match self.0.format.load(Ordering::Relaxed) {
            ZSTD_FORMAT.. if is_lasting => Codec::zstd(),
            lz4::FORMAT.. if plain_bytes >= LZ4_BYTES_MIN => Ok(Codec::Lz4),
            _ => Ok(Codec::Plain),
        }
    }

    /// Deletes the files that no list names: those being written, merged or read when the process ended. Call this
    /// before anything is written, and only if the lists are known to be the newest.
    pub fn delete_unnamed(&self) -> io::Result<()> {
        self.0.files.delete_unnamed(&self.runs().iter().map(|run| run.entry.id).collect())
    }

    /// Number of the last write.
    pub fn epoch(&self) -> u64 {
        self.0.root.lock().epoch
    }

    pub fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        find(&self.list(partition(key)), key)
    }

    /// Up to `limit` pairs in key order.
    pub fn scan(&self, range: Range<&[u8]>, limit: usize) -> Result<Pairs, Error> {
        if range.start >= range.end {
            return Ok(Vec::new());
        }
        let partitions = partition(range.start)..=partition(range.end);
        let lists: Vec<List> = self.0.lists.read().range(partitions).map(|(_, list)| list.clone()).collect();
        let mut found = Vec::new();
        // Partitions are in key order.
        for list in &lists {
            collect(list, &range, limit, &mut found)?;
        }
        Ok(found)
    }

    /// A view of the group's partition as it is now, unaffected by later writes and merges.
    pub fn pin(&self, group: GroupId) -> Pin {
        let partition = group.0.to_be_bytes();
        Pin { partition, list: self.list(partition) }
    }

    /// Applies changes atomically. They are durable after the next sync of sled.
    pub fn apply(&self, pairs: SortedPairs<'_>) -> Result<(), Error> {
        let partition_of = |((key, _), _): &Numbered<'_>| partition(key);
        let mut fresh = Vec::new();
        for pairs in pairs.as_slice().chunk_by(|one, other| partition_of(one) == partition_of(other)) {
            fresh.push((partition_of(&pairs[0]), self.write(pairs).map_err(|e| failed("a run of state", e))?));
        }
        self.replace(1, || {
            let grown = fresh.into_iter().map(|(partition, run)| {
                let runs = self.list(partition).iter().cloned().chain(run).collect();
                (partition, Arc::new(runs))
            });
            grown.collect()
        })
    }

    /// Writes a run of sorted pairs.
    fn write(&self, pairs: &[Numbered<'_>]) -> io::Result<Option<Arc<Run>>> {
        let codec = self.codec(size_of_pairs(pairs), false)?;
        let mut writer = self.writer()?.compressing(codec).filtering(pairs.len());
        pairs.iter().try_for_each(|((key, value), _)| writer.push(key, *value))?;
        self.finish(writer)
    }

    fn writer(&self) -> io::Result<Writer<'_>> {
        Writer::new(&self.0.files, self.0.next_run.fetch_add(1, Ordering::Relaxed))
    }

    /// Completes a new run. `None` if it has no pair.
    fn finish(&self, writer: Writer<'_>) -> io::Result<Option<Arc<Run>>> {
        Ok(writer.finish()?.map(|(entry, summary)| Run::new(entry, summary, self.0.files.clone())))
    }

    fn list(&self, partition: Partition) -> List {
        self.0.lists.read().get(&partition).cloned().unwrap_or_default()
    }

    fn partitions(&self) -> Vec<Partition> {
        self.0.lists.read().keys().copied().collect()
    }

    /// All runs that the lists name.
    fn runs(&self) -> Vec<Arc<Run>> {
        self.0.lists.read().values().flat_map(|list| list.iter().cloned()).collect()
    }

    /// Makes the names of new files durable, then replaces lists in memory and in sled, in one batch, and adds `writes`
    /// to the epoch. No list changes while the closure runs.
    fn replace(&self, writes: u64, lists: impl FnOnce() -> Vec<(Partition, List)>) -> Result<(), Error> {
        self.0.files.sync_names().map_err(|e| failed("a sync of the directory of runs", e))?;
        let mut root = self.0.root.lock();
        let lists = lists();
        let mut new_root = *root;
        new_root.epoch += writes;
        new_root.next_run = self.0.next_run.load(Ordering::Relaxed);
        let encode = |list: &List| encode_list(list.iter().map(|run| run.entry));
        let mut batch = Batch::default();
        for (partition, list) in &lists {
            let old = self.0.lists.read().get(partition).map(encode);
            let new = encode(list);
            new_root.replace(*partition, old.as_deref(), Some(&new));
            batch.insert(&list_key(*partition), new);
        }
        batch.insert(manifest::ROOT, new_root.encode());
        self.0.tree.apply_batch(batch).map_err(|e| failed("a batch of state", e))?;
        self.0.lists.write().extend(lists);
        *root = new_root;
        Ok(())
    }

    #[cfg(test)]
    pub fn tree(&self) -> &Tree {
        &self.0.tree
    }
}

/// Looks up a key in the runs of a list.
fn find(list: &[Arc<Run>], key: &[u8]) -> Result<Option<Bytes>, Error> {
    let hash = filter::hash(key);
    for run in list.iter().rev() {
        if let Some(found) = run.find(key, hash)? {
            return Ok(found);
        }
    }
    Ok(None)
}

/// Adds the pairs of a list that are in `range` to `found`, until `found` has `limit` pairs.
fn collect(list: &List, range: &Range<&[u8]>, limit: usize, found: &mut Pairs) -> Result<(), Error> {
    let mut pairs = merged(list, range.start, Source::Cache)?;
    while found.len() < limit
        && let Some((key, value)) = pairs.pair()
        && key < range.end
    {
        found.extend(value.map(|value| (key.to_vec(), Bytes::copy_from_slice(value))));
        pairs.advance()?;
    }
    Ok(())
}

/// The pairs of some runs, oldest first, from the key `from` on.
fn merged(runs: &[Arc<Run>], from: &[u8], source: Source) -> Result<Merge, Error> {
    let newest_first = runs.iter().rev().map(|run| Cursor::seek(run.clone(), from, source));
    Ok(Merge::new(newest_first.collect::<Result<_, _>>()?))
}

fn read_lists(tree: &Tree) -> Result<BTreeMap<Partition, Vec<u8>>, Error> {
    let pairs = tree.scan_prefix([manifest::LIST]).map(|pair| {
        let (key, list) = pair.map_err(|e| corrupt(e.to_string()))?;
        match key.as_ref() {
            [_, a, b] => Ok(([*a, *b], list.to_vec())),
            other => Err(corrupt(format!("unknown key {other:02x?}"))),
        }
    });
    pairs.collect()
}

fn read_root(tree: &Tree) -> Result<Root, Error> {
    match tree.get(manifest::ROOT).map_err(|e| corrupt(e.to_string()))? {
        Some(bytes) => Root::decode(&bytes).ok_or_else(|| corrupt("its root is damaged".into())),
        None => Ok(Root::default()),
    }
}

fn corrupt(detail: String) -> Error {
    Error::Corrupt { place: "the state store".to_owned(), detail }
}
