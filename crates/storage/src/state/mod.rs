//! The state engine `runs`: sorted files of pairs, which are merged in the background. sled holds the lists of the
//! files. The type of a sorted file is `Run`.
//!
//! The list of a partition has *tiers*, newest last. A tier is a row of *pieces* whose keys do not overlap, and a piece is
//! a sorted file or a part of one.
//!
//! ```text
//! apply(changes) ─▶ a new tier per partition: its file, then the lists and the root in one batch of sled's
//! get ─▶ newest tier ─▶ … ─▶ oldest tier       (filters save reading most of them)
//! compactor: several tiers ─▶ one tier         (a log-structured merge tree: O'Neil et al., 1996)
//!            piece by piece                    (each step frees the input files that it has passed)
//! scrub: reads all files, slowly               (finds damage before the data is needed)
//! pin: keeps a partition's list                (its files stay readable after they are replaced)
//! ```
//!
//! A checkpoint changes thousands of small pairs. As separate pairs in sled, each would cost 5 to 10 µs, and a batch of
//! them would block every reader of the process while it is applied.
//!
//! Only large merges compress with zstd. Other sorted files are soon merged again, so they use LZ4, which is quicker.
//!
//! Invariants:
//! - A sorted file is never changed.
//! - A list names only files that are complete and durable.
//! - A file is deleted only when the list that no longer names it is durable and no reader holds it. A reader
//!   holds its list with all files, so a missing file means damage.
//! - Opening reads the lists, and no sorted file. Every block is checked when it is read.

mod block;
mod compactor;
mod ends;
mod engine;
mod filter;
#[cfg(any(test, fuzzing))]
pub(super) mod fuzzing;
mod gaps;
mod garbage;
mod list_db;
mod manifest;
mod merge;
mod needs;
mod piece;
mod pin;
mod policy;
mod run;
mod run_files;
mod scheduler;
mod scrub;
mod sorted;
mod step;
mod stored;
mod summary;
#[cfg(test)]
mod tests;
mod tier;
mod work;
mod writer;

pub(super) use engine::{Nothing, RunsEngine};
pub(super) use list_db::{ListDb, SEGMENT_BYTES as LISTS_SEGMENT_BYTES};
pub(super) use work::Work;

use super::{Error, Options, journal::engine::failed, pipeline::Poison, recover::unusable};
use block::Codec;
use bytes::Bytes;
use gaps::{GAP_BYTES, Gaps};
use manifest::{Partition, Root, StoredList, decode_list, encode_pieces, list_key, partition};
use merge::Merge;
use parking_lot::{Mutex, RwLock};
use piece::Piece;
use pin::{Pin, Pins};
use quorate_entity::GroupId;
use run::{Run, Source};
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
        atomic::{AtomicU64, Ordering},
    },
};
use tier::Tier;
use writer::Writer;

/// The smallest piece is this part of a segment of the journal. Both bound the room that a small disk must spare.
const PIECES_PER_SEGMENT: u64 = 4;
/// A smaller sorted file is not worth compressing with LZ4.
const LZ4_BYTES_MIN: u64 = 64 << 10;

/// Oldest tier first. A reader keeps the list that it started with, and with it its files.
type List = Arc<Vec<Arc<Tier>>>;

type Pairs = Vec<(Vec<u8>, Bytes)>;

/// The store. Cheap to clone.
#[derive(Debug, Clone)]
pub(super) struct StateStore(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    db: ListDb,
    files: Arc<RunFiles>,
    lists: RwLock<BTreeMap<Partition, List>>,
    /// Locked while lists change.
    root: Mutex<Root>,
    next_run: AtomicU64,
    next_tier: AtomicU64,
    piece_bytes_min: u64,
    pins: Pins,
    gaps: Gaps,
}

impl StateStore {
    /// Opens the store whose lists are in `db` and whose sorted files are in `dir`. Checks the lists, and that
    /// every sorted file is there. A damaged block closes the store through `poison`.
    pub fn open(db: ListDb, dir: &Path, options: &Options, poison: Poison) -> Result<Self, Error> {
        let files = RunFiles::open(dir, options.cache_bytes_max.as_u64(), poison).map_err(|e| unusable(dir, &e))?;
        let stored = db.with_tree(read_lists)?;
        let root = db.with_tree(read_root)?;
        if !root.covers(stored.iter().map(|(partition, list)| (*partition, list.as_slice()))) {
            return Err(corrupt("the lists of its runs are not those that were written".into()));
        }
        let store = Self(Arc::new(Inner {
            db,
            files: Arc::new(files),
            lists: RwLock::default(),
            root: Mutex::new(root),
            next_run: AtomicU64::new(root.next_run.max(1)),
            next_tier: AtomicU64::new(1),
            piece_bytes_min: options.segment_bytes.as_u64().div_ceil(PIECES_PER_SEGMENT),
            pins: Pins::default(),
            gaps: Gaps::default(),
        }));
        for (partition, bytes) in stored {
            let tiers = decode_list(&bytes).ok_or_else(|| corrupt(format!("list {partition:02x?} is damaged")))?;
            let list = store.open_list(tiers)?;
            store.0.lists.write().insert(partition, list);
        }
        Ok(store)
    }

    fn open_list(&self, stored: StoredList) -> Result<List, Error> {
        let mut tiers = Vec::new();
        for tier in stored {
            let mut pieces: Vec<Arc<Piece>> = Vec::new();
            for (entry, extent) in tier {
                let run = match pieces.last().filter(|last| last.run.entry.id == entry.id) {
                    Some(last) => last.run.clone(),
                    None => Run::open(entry, self.0.files.clone())?,
                };
                pieces.push(Arc::new(Piece { run, extent }));
            }
            tiers.extend(Tier::new(self.next_tier(), pieces));
        }
        Ok(Arc::new(tiers))
    }

    /// The size of the files that a merge of this partition writes.
    fn piece_bytes(&self, list: &[Arc<Tier>]) -> u64 {
        let partition_bytes = list.iter().map(|tier| tier.bytes).sum();
        policy::piece_bytes(partition_bytes, self.0.piece_bytes_min)
    }

    fn piece_bytes_min(&self) -> u64 {
        self.0.piece_bytes_min
    }

    /// Deletes the files that no list names: those being written, merged or read when the process ended. Call this
    /// before anything is written, and only if the lists are known to be the newest.
    pub fn delete_unnamed(&self) -> io::Result<()> {
        self.0.files.delete_unnamed(&self.runs().iter().map(|run| run.entry.id).collect())
    }

    /// The database with the lists.
    pub fn db(&self) -> &ListDb {
        &self.0.db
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
            collect(list, &range, limit, &mut found, Some(&self.0.gaps))?;
        }
        Ok(found)
    }

    /// A view of the group's partition as it is now, unaffected by later writes and merges.
    pub fn pin(&self, group: GroupId) -> Arc<Pin> {
        let partition = group.0.to_be_bytes();
        self.0.pins.add(partition, self.list(partition))
    }

    /// Applies changes atomically. They are durable after the next sync of sled.
    pub fn apply(&self, pairs: SortedPairs<'_>) -> Result<(), Error> {
        let partition_of = |((key, _), _): &Numbered<'_>| partition(key);
        let mut fresh = Vec::new();
        for pairs in pairs.as_slice().chunk_by(|one, other| partition_of(one) == partition_of(other)) {
            let partition = partition_of(&pairs[0]);
            let piece = self.write(pairs, &self.list(partition)).map_err(|e| failed("a run of state", e))?;
            fresh.push((partition, Tier::new(self.next_tier(), Vec::from_iter(piece))));
        }
        self.replace(1, || {
            let grown = fresh.into_iter().map(|(partition, tier)| {
                let tiers = self.list(partition).iter().cloned().chain(tier).collect();
                (partition, Arc::new(tiers))
            });
            grown.collect()
        })
    }

    /// Writes a sorted file, for the end of this list.
    fn write(&self, pairs: &[Numbered<'_>], list: &[Arc<Tier>]) -> io::Result<Option<Arc<Piece>>> {
        let plain_bytes = size_of_pairs(pairs);
        // The large writes of a snapshot come in key order. They overlap nothing, so merges keep their files.
        let ((first_key, _), _) = pairs[0];
        let last_piece = list.last().and_then(|tier| tier.pieces.last());
        let is_lasting =
            plain_bytes >= self.0.piece_bytes_min / 2 && last_piece.is_some_and(|piece| piece.ends_before(first_key));
        let mut writer = self.writer()?.compressing(codec(plain_bytes, is_lasting)?);
        if !is_lasting {
            writer = writer.filtering(pairs.len());
        }
        pairs.iter().try_for_each(|((key, value), _)| writer.push(key, *value))?;
        self.finish(writer)
    }

    fn next_tier(&self) -> u64 {
        self.0.next_tier.fetch_add(1, Ordering::Relaxed)
    }

    fn writer(&self) -> io::Result<Writer<'_>> {
        Writer::new(&self.0.files, self.0.next_run.fetch_add(1, Ordering::Relaxed))
    }

    /// Completes a new sorted file. `None` if it has no pair.
    fn finish(&self, writer: Writer<'_>) -> io::Result<Option<Arc<Piece>>> {
        let Some((entry, summary, extent)) = writer.finish()? else { return Ok(None) };
        Ok(Some(Arc::new(Piece { run: Run::new(entry, summary, self.0.files.clone()), extent })))
    }

    fn list(&self, partition: Partition) -> List {
        self.0.lists.read().get(&partition).cloned().unwrap_or_default()
    }

    fn partitions(&self) -> Vec<Partition> {
        self.0.lists.read().keys().copied().collect()
    }

    fn lists(&self) -> Vec<(Partition, List)> {
        self.0.lists.read().iter().map(|(partition, list)| (*partition, list.clone())).collect()
    }

    /// All sorted files that the lists name.
    fn runs(&self) -> Vec<Arc<Run>> {
        self.0.lists.read().values().flat_map(|list| list.iter()).flat_map(|tier| tier.runs()).cloned().collect()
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
        self.0.db.with_tree(|tree| {
            let mut batch = Batch::default();
            for (partition, list) in &lists {
                let old = tree.get(list_key(*partition)).map_err(|e| failed("a list of runs", e))?;
                let new = encode(list);
                new_root.replace(*partition, old.as_deref(), Some(&new));
                batch.insert(&list_key(*partition), new);
            }
            batch.insert(manifest::ROOT, new_root.encode());
            tree.apply_batch(batch).map_err(|e| failed("a batch of state", e))
        })?;
        self.0.lists.write().extend(lists);
        *root = new_root;
        Ok(())
    }

    #[cfg(test)]
    pub fn tree(&self) -> Tree {
        self.0.db.with_tree(|tree| Ok(tree.clone())).unwrap()
    }
}

/// The compression for a new sorted file of about this size. A lasting sorted file will not be merged again soon.
fn codec(plain_bytes: u64, is_lasting: bool) -> io::Result<Codec> {
    if is_lasting {
        Codec::zstd()
    } else if plain_bytes >= LZ4_BYTES_MIN {
        Ok(Codec::Lz4)
    } else {
        Ok(Codec::Plain)
    }
}

fn encode(list: &[Arc<Tier>]) -> Vec<u8> {
    let pieces = list.iter().flat_map(|tier| tier.pieces.iter().enumerate());
    encode_pieces(pieces.map(|(position, piece)| (position, piece.run.entry, &piece.extent)))
}

/// Looks up a key in the tiers of a list.
fn find(list: &[Arc<Tier>], key: &[u8]) -> Result<Option<Bytes>, Error> {
    let hash = filter::hash(key);
    for tier in list.iter().rev() {
        if let Some(found) = tier.find(key, hash)? {
            return Ok(found);
        }
    }
    Ok(None)
}

/// Adds the pairs of a list that are in `range` to `found`, until `found` has `limit` pairs. Notes the gaps that it passes.
fn collect(
    list: &List,
    range: &Range<&[u8]>,
    limit: usize,
    found: &mut Pairs,
    gaps: Option<&Gaps>,
) -> Result<(), Error> {
    let mut pairs = Merge::seek(list, range.start, Source::Cache)?;
    let mut gap_bytes = 0;
    while found.len() < limit
        && let Some((key, value)) = pairs.pair()
        && key < range.end
    {
        if let Some(value) = value {
            found.push((key.to_vec(), Bytes::copy_from_slice(value)));
            gap_bytes = 0;
        } else if let Some(gaps) = gaps.filter(|_| gap_bytes < GAP_BYTES) {
            gap_bytes += pairs.cost_bytes();
            if gap_bytes >= GAP_BYTES {
                let after_last = found.last().map(|(last, _)| [&last[..], &[0]].concat());
                gaps.note(key, after_last.as_deref().unwrap_or(range.start));
            }
        }
        pairs.advance()?;
    }
    Ok(())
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
