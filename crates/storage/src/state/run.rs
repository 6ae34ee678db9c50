//! A run: sorted pairs in a file that never changes. [`super::writer`] has its format.

use super::{
    block::Block,
    filter,
    manifest::{Entry, Place},
    run_files::RunFiles,
    writer::LEVELS,
};
use crate::Error;
use bytes::Bytes;
use std::{
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

/// A run that is named by a list, or still read. It holds no data.
#[derive(Debug)]
pub(super) struct Run {
    pub entry: Entry,
    files: Arc<RunFiles>,
    is_merged: AtomicBool,
    is_clean: AtomicBool,
}

impl Run {
    /// A run whose file is complete and durable.
    pub fn new(entry: Entry, files: Arc<RunFiles>) -> Arc<Self> {
        Arc::new(Self { entry, files, is_merged: AtomicBool::new(false), is_clean: AtomicBool::new(false) })
    }

    /// Opens a run that the manifest names. Reads it only if damage was found in it before.
    pub fn open(entry: Entry, files: Arc<RunFiles>) -> Result<Arc<Self>, Error> {
        files.check_length(&entry)?;
        let run = Self::new(entry, files);
        if run.files.is_suspect(entry.id) {
            let mut cursor = Cursor::seek(run.clone(), b"", Source::File)?;
            while cursor.key().is_some() {
                cursor.next_block()?;
            }
            run.files.clear_suspicion(entry.id)?;
        }
        Ok(run)
    }

    /// Deletes the file after the last reader has finished. Call this when no list names the run any more, durable or
    /// in memory.
    pub fn delete_when_unread(&self) {
        self.is_merged.store(true, Ordering::Relaxed);
    }

    /// Records that this is the oldest run of its list, and has no deletions.
    pub fn set_clean(&self) {
        self.is_clean.store(true, Ordering::Relaxed);
    }

    pub fn is_clean(&self) -> bool {
        self.is_clean.load(Ordering::Relaxed)
    }

    /// Looks up `key`, which has this hash. `None` if the run does not contain it, `Some(None)` if it is deleted.
    pub fn find(&self, key: &[u8], hash: u64) -> Result<Option<Option<Bytes>>, Error> {
        let mut place = self.entry.root;
        for _ in 1..LEVELS {
            let index = self.files.cached(self.entry.id, place)?;
            let Some(at) = index.last_upto(key) else { return Ok(None) };
            let (child, filter) = Place::decode(index.value(at).unwrap_or_default());
            if !filter::may_hold(filter, hash) {
                return Ok(None);
            }
            place = child;
        }
        let found = self.files.cached(self.entry.id, place)?;
        Ok(found.find(key).map(|value| value.map(Bytes::copy_from_slice)))
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        if *self.is_merged.get_mut()
            && let Err(error) = self.files.delete(self.entry.id)
        {
            tracing::warn!(%error, "the file of run {} is left until the next start", self.entry.id);
        }
    }
}

/// The place that a cursor reads blocks from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    /// The cache, which also keeps the blocks read.
    Cache,
    /// Always the file: for reads of whole runs, which would only fill the cache.
    File,
}

/// Reads a run's pairs in key order, and holds the run.
pub(super) struct Cursor {
    run: Arc<Run>,
    source: Source,
    /// From the root to the data block, each with the present pair. Empty at the end.
    levels: Vec<(Block, usize)>,
    /// The place of the current key in its data block. A merge compares each key several times.
    key: Range<usize>,
}

impl Cursor {
    /// Starts at the first pair whose key is not below `from`.
    pub fn seek(run: Arc<Run>, from: &[u8], source: Source) -> Result<Self, Error> {
        let mut cursor = Self { run, source, levels: Vec::with_capacity(LEVELS), key: 0..0 };
        cursor.descend(from)?;
        Ok(cursor)
    }

    /// The current key; `None` at the end.
    pub fn key(&self) -> Option<&[u8]> {
        self.levels.last().map(|(block, _)| block.bytes(self.key.clone()))
    }

    /// The current value; `None` for a deletion.
    pub fn value(&self) -> Option<&[u8]> {
        self.levels.last().and_then(|(block, at)| block.value(*at))
    }

    /// Size of the current data block.
    pub fn block_bytes(&self) -> usize {
        self.levels.last().map_or(0, |(block, _)| block.size())
    }

    pub fn advance(&mut self) -> Result<(), Error> {
        match self.levels.last_mut() {
            Some((block, at)) if *at + 1 < block.len() => {
                *at += 1;
                self.key = block.key_range(*at);
            }
            _ => self.next_block()?,
        }
        Ok(())
    }

    /// Moves to the first pair of the next data block.
    pub fn next_block(&mut self) -> Result<(), Error> {
        self.levels.pop();
        while let Some((index, at)) = self.levels.last_mut() {
            *at += 1;
            if *at < index.len() {
                return self.descend(b"");
            }
            self.levels.pop();
        }
        Ok(())
    }

    /// Opens the blocks below the present one, down to the first pair whose key is not below `from`.
    fn descend(&mut self, from: &[u8]) -> Result<(), Error> {
        while self.levels.len() < LEVELS {
            let child = self.value().map(|value| Place::decode(value).0);
            let place = if self.levels.is_empty() { self.run.entry.root } else { child.unwrap_or_default() };
            let block = match self.source {
                Source::Cache => self.run.files.cached(self.run.entry.id, place)?,
                Source::File => self.run.files.read(self.run.entry.id, place)?,
            };
            let is_data = self.levels.len() + 1 == LEVELS;
            let at = if is_data { block.lower_bound(from) } else { block.last_upto(from).unwrap_or(0) };
            self.key = block.key_range(at);
            self.levels.push((block, at));
        }
        // Every key of the data block is below `from`.
        if self.levels.last().is_some_and(|(block, at)| *at >= block.len()) { self.next_block() } else { Ok(()) }
    }
}
