//! Opens the store, and writes to it.
//!
//! sled takes data for stable after `sync_file_range`, which is not an fsync. It notes that point in the header of its
//! next segment, and once that segment is written, it overwrites the pages that the stable data has replaced. So the
//! writer syncs the file whenever that point moves, also in the middle of a write.

use super::{
    Layer, SledState,
    cells::{self, Cells, Root},
    redo::{Record, RedoFile},
    rewrite::Rewrite,
};
use crate::{
    Done, Error,
    faults::Faults,
    journal::{engine::failed, index::Index},
    pipeline::{Backend, Job, Poison, Shared, state_pairs},
    purge::{RewriteRequest, no_room},
    recover::{SLED_FILE, open_sled, sled_error, unusable},
    sled_copy,
    space::DiskSpace,
    state::Nothing,
    state_changes::{Pair, owned},
};
use crossbeam_channel::Receiver;
use std::{
    fs::File,
    path::{Path, PathBuf},
    sync::Arc,
};

/// A quarter of it holds sled's largest page: an index of 256 of the longest keys.
const SEGMENT_BYTES: usize = 4 << 20;
/// Disk space that sled may take before the writer looks again: the present segment and the next one.
pub(crate) const GROWTH_BYTES: u64 = 2 * SEGMENT_BYTES as u64;
/// sled panics if its cache is tiny.
const CACHE_BYTES_MIN: u64 = 64 << 10;

/// Everything the state store's writer thread owns.
pub(crate) struct SledEngine {
    pub writer: Writer,
    pub faults: Faults,
    /// The journal, which notes that a state write is durable.
    pub journal: Arc<Shared<Index>>,
    /// The callers that wait for a rewrite.
    pub rewrites: Receiver<RewriteRequest>,
    /// The caller of the rewrite in progress.
    pub waiting: Option<Done>,
}

/// The only writer of a store. After an error it must not be used again.
pub(crate) struct Writer {
    db: sled::Db,
    state: SledState,
    root: Root,
    redo: RedoFile,
    /// sled's database file, for the sync that sled omits.
    file: File,
    /// The position in sled's log up to which the file is synced.
    synced: i64,
    space: DiskSpace,
    dir: PathBuf,
    cache_bytes_max: u64,
    rewrite: Option<Rewrite>,
}

impl Backend for SledEngine {
    type View = Nothing;

    fn commit(&mut self, jobs: &[(u64, Job)], shared: &Shared<Nothing>) -> Result<(), Error> {
        if jobs.iter().any(|(_, job)| matches!(job, Job::State(_))) {
            self.write(jobs)?;
        }
        if jobs.iter().any(|(_, job)| matches!(job, Job::Rewrite)) && !shared.is_closing() {
            self.continue_rewrite(shared)?;
        }
        Ok(())
    }
}

impl SledEngine {
    /// Takes one step. The next one waits in the queue, behind the writes that have come meanwhile.
    fn continue_rewrite(&mut self, shared: &Shared<Nothing>) -> Result<(), Error> {
        let Some(done) = self.waiting.take().or_else(|| Some(self.rewrites.try_recv().ok()?.done)) else {
            return Ok(());
        };
        match self.writer.rewrite_step() {
            Ok(false) => self.waiting = Some(done),
            Ok(true) => done(Ok(())),
            Err(refused @ Error::Refused { .. }) => done(Err(refused)),
            Err(error) => {
                done(Err(error.clone()));
                return Err(error);
            }
        }
        shared.note(Job::Rewrite);
        Ok(())
    }

    fn write(&mut self, jobs: &[(u64, Job)]) -> Result<(), Error> {
        self.faults.before_write()?;
        let record = self.writer.begin(state_pairs(jobs))?;
        self.faults.before_state_sync()?;
        self.writer.complete(&record)?;
        // Queued before anyone can ask the journal to remove the entries that this state was made from.
        self.journal.note(Job::StateReached(self.writer.epoch()));
        Ok(())
    }
}

impl Writer {
    /// Opens or creates the store in sled's directory `dir`. Completes an interrupted write, and checks all pairs.
    pub fn open(dir: &Path, cache_bytes_max: u64, space: DiskSpace, poison: Poison) -> Result<Self, Error> {
        let (db, tree) = open_pairs(dir, cache_bytes_max)?;
        let cells = Cells::new(tree, poison);
        let file = File::open(dir.join(SLED_FILE)).map_err(|e| unusable(dir, &e))?;
        let (redo, last) = RedoFile::open(dir).map_err(|e| unusable(dir, &e))?;
        let (root, state) = (cells.root()?, SledState::new(cells.clone()));
        // A rewrite must replace the directory, and not a link to it.
        let dir = dir.canonicalize().map_err(|e| unusable(dir, &e))?;
        let mut writer =
            Self { db, state, root, redo, file, synced: i64::MIN, space, dir, cache_bytes_max, rewrite: None };
        if let Some(interrupted) = last.filter(|last| last.epoch() > root.epoch) {
            writer.complete(&interrupted)?;
            writer.root = cells.root()?;
        }
        cells.check(writer.root)?;
        sled_copy::delete_leftover(&writer.dir).map_err(|e| unusable(&writer.dir, &e))?;
        Ok(writer)
    }

    pub fn state(&self) -> &SledState {
        &self.state
    }

    /// Number of the last write.
    pub fn epoch(&self) -> u64 {
        self.root.epoch
    }

    /// Shows changes to readers, and makes them durable in the redo file. Of two changes to a key, the later counts.
    pub(super) fn begin<'a>(&mut self, changes: impl IntoIterator<Item = Pair<'a>>) -> Result<Record, Error> {
        let mut layer = Layer::new();
        layer.extend(changes.into_iter().map(owned));
        let layer = Arc::new(layer);
        let pins = self.state.begin_write(layer.clone());
        self.root.epoch += 1;
        let mut record = Record::new(self.root.epoch);
        for (key, new) in layer.iter() {
            let old = self.state.0.cells.get(key)?;
            pins.iter().for_each(|pin| pin.save(key, old.as_ref()));
            self.root.replace(key, old.as_deref(), new.as_deref());
            for (cell, value) in cells::changes(key, old.as_deref(), new.as_deref()) {
                record.push(&cell, value.as_deref());
            }
        }
        // Last, because sled recovers a prefix of its log: if it has the root, it has the whole write.
        record.push(cells::ROOT, Some(&self.root.encode()));
        self.space.make_room(record.bytes() + GROWTH_BYTES);
        self.redo.write(&mut record).map_err(|e| failed("a write of the redo file", e))?;
        Ok(record)
    }

    /// Makes the changes of the redo file durable in sled.
    pub(super) fn complete(&mut self, record: &Record) -> Result<(), Error> {
        record.changes().try_for_each(|(cell, value)| self.set(cell, value))?;
        self.db.flush().map_err(|e| failed("the flush", e))?;
        self.sync_written()?;
        self.state.end_write();
        Ok(())
    }

    pub(super) fn set(&mut self, cell: &[u8], value: Option<&[u8]>) -> Result<(), Error> {
        self.sync_written()?;
        if let Some(rewrite) = &mut self.rewrite {
            rewrite.follow(cell, value);
        }
        let tree = self.state.0.cells.tree();
        let changed = match value {
            Some(value) => tree.insert(cell, value),
            None => tree.remove(cell),
        };
        changed.map(drop).map_err(|e| failed("a write of state", e))
    }

    /// Begins or continues a rewrite. Returns `true` when the old database is deleted. After [`Error::Refused`] the
    /// rewrite is abandoned, and the store works on.
    pub(super) fn rewrite_step(&mut self) -> Result<bool, Error> {
        let step = self.copy_or_replace();
        if matches!(step, Ok(true) | Err(Error::Refused { .. })) {
            sled_copy::delete_leftover(&self.dir).map_err(sled_copy::refused)?;
        }
        step
    }

    fn copy_or_replace(&mut self) -> Result<bool, Error> {
        // A new rewrite needs room for everything. The disk may fill up later, so each step looks again.
        let whole = if self.rewrite.is_some() { 0 } else { self.file.metadata().map_err(sled_copy::refused)?.len() };
        let rewrite = self.rewrite.take();
        if !self.space.has_room(whole + 2 * GROWTH_BYTES) {
            return Err(no_room("a copy of the state"));
        }
        let mut rewrite = rewrite.map_or_else(|| Rewrite::begin(&self.dir, self.cache_bytes_max), Ok)?;
        if !rewrite.copy_more(&self.state.0.cells)? {
            self.rewrite = Some(rewrite);
            return Ok(false);
        }
        sled_copy::exchange(&self.dir)?;
        let Rewrite { db, tree, file, redo, .. } = rewrite;
        self.state.0.cells.replace_tree(tree);
        (self.db, self.file, self.redo, self.synced) = (db, file, redo, i64::MIN);
        Ok(true)
    }

    /// Syncs the file if sled has written to it since the last sync.
    fn sync_written(&mut self) -> Result<(), Error> {
        // These fields are public but undocumented. sled's version is pinned.
        let written = self.db.context.pagecache.log.stable_offset();
        if written != self.synced {
            self.file.sync_data().map_err(|e| failed("fdatasync", e))?;
            self.synced = written;
            self.space.make_room(GROWTH_BYTES);
        }
        Ok(())
    }
}

/// Opens or creates the database in `dir`.
pub(super) fn open_pairs(dir: &Path, cache_bytes_max: u64) -> Result<(sled::Db, sled::Tree), Error> {
    let config = sled::Config::new()
        .path(dir)
        .segment_size(SEGMENT_BYTES)
        .cache_capacity(cache_bytes_max.max(CACHE_BYTES_MIN))
        .flush_every_ms(None);
    let db = open_sled(dir, &config)?;
    let tree = db.open_tree("pairs").map_err(|e| sled_error(dir, e))?;
    Ok((db, tree))
}
