//! A sorted file: pairs in key order, in a file that never changes. [`super::writer`] has its format.

use super::{
    block::{BLOCK_BYTES, Block, SMALL_BLOCK_BYTES, is_compressed, is_zstd},
    filter,
    manifest::{Entry, Place},
    run_files::RunFiles,
    summary::Summary,
    writer::LEVELS,
};
use crate::Error;
use bytes::Bytes;
use std::{
    ops::Range,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
};

/// A read of a whole sorted file gets at least this many bytes at once. A compressed block often has only 1 KiB.
const WINDOW_BYTES: usize = BLOCK_BYTES;

/// A sorted file that is named by a list, or still read. It holds little of its data.
#[derive(Debug)]
pub(super) struct Run {
    pub entry: Entry,
    summary: Summary,
    files: Arc<RunFiles>,
    /// Every lookup needs it. It has a pair for about 2 MB of the sorted file.
    root: OnceLock<Block>,
    is_merged: AtomicBool,
}

impl Run {
    /// A sorted file that is complete and durable.
    pub fn new(entry: Entry, summary: Summary, files: Arc<RunFiles>) -> Arc<Self> {
        Arc::new(Self { entry, summary, files, root: OnceLock::new(), is_merged: AtomicBool::new(false) })
    }

    /// Opens a sorted file that the manifest names. Reads it only if damage was found in it before.
    pub fn open(entry: Entry, files: Arc<RunFiles>) -> Result<Arc<Self>, Error> {
        files.check_length(&entry)?;
        let run = Self::new(entry, Summary::default(), files);
        if run.files.is_suspect(entry.id) {
            let mut cursor = Cursor::seek(run.clone(), b"", Source::File)?;
            while cursor.key().is_some() {
                cursor.next_block()?;
            }
            run.files.clear_suspicion(entry.id)?;
        }
        Ok(run)
    }

    /// Deletes the file after the last reader has finished. Call this when no list names the sorted file any more,
    /// durable or in memory.
    pub fn delete_when_unread(&self) {
        self.is_merged.store(true, Ordering::Relaxed);
    }

    /// The data block at this offset of the file, or one near it.
    pub fn block_at(&self, offset: u64) -> Result<Block, Error> {
        let child = |parent: &Block| {
            let places = (0..parent.len()).map(|at| Place::decode(parent.value(at).unwrap_or_default()).0);
            places.reduce(|found, next| if found.end() > offset { found } else { next }).unwrap_or_default()
        };
        let index = self.files.cached(self.entry.id, child(self.root()?))?;
        self.files.read(self.entry.id, child(&index))
    }

    /// Looks up `key`, which has this hash. `None` if the sorted file does not contain it, `Some(None)` if it is
    /// deleted.
    pub fn find(&self, key: &[u8], hash: u64) -> Result<Option<Option<Bytes>>, Error> {
        if !self.summary.may_hold(key, hash) {
            return Ok(None);
        }
        let Some(index) = self.child(self.root()?, key, hash)? else { return Ok(None) };
        let Some(data) = self.child(&index, key, hash)? else { return Ok(None) };
        Ok(data.find(key).map(|value| value.map(Bytes::copy_from_slice)))
    }

    fn root(&self) -> Result<&Block, Error> {
        match self.root.get() {
            Some(root) => Ok(root),
            None => self.files.read(self.entry.id, self.entry.root).map(|root| self.root.get_or_init(|| root)),
        }
    }

    /// The block below `parent` that may lead to the key.
    fn child(&self, parent: &Block, key: &[u8], hash: u64) -> Result<Option<Block>, Error> {
        let Some(at) = parent.last_upto(key) else { return Ok(None) };
        let (place, filter) = Place::decode(parent.value(at).unwrap_or_default());
        filter::may_hold(filter, hash).then(|| self.files.cached(self.entry.id, place)).transpose()
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        if *self.is_merged.get_mut()
            && let Err(error) = self.files.delete(self.entry.id)
        {
            tracing::warn!(%error, "sorted file {} is left until the next start", self.entry.id);
        }
    }
}

/// The place that a cursor reads blocks from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    /// The cache, which also keeps the blocks read.
    Cache,
    /// Always the file: for reads of whole sorted files, which would only fill the cache.
    File,
}

/// Reads a sorted file's pairs in key order, and holds the sorted file.
pub(super) struct Cursor {
    run: Arc<Run>,
    source: Source,
    /// From the root to the data block, each with the present pair. Empty at the end.
    levels: Vec<(Block, usize)>,
    /// The place of the current key in its data block. A merge compares each key several times.
    key: Range<usize>,
    /// The place of its value; `None` for a deletion.
    value: Option<Range<usize>>,
    /// The bytes of the data block that was last read from the file.
    stored: Bytes,
    /// The offset and the bytes of the last read of data blocks.
    window: (u64, Bytes),
    /// The memory of the previous data block.
    spare: Vec<u8>,
}

/// A data block that another sorted file can take as it is.
pub(super) struct Compressed<'a> {
    pub block: &'a Block,
    pub stored: &'a [u8],
    pub filter: &'a [u8],
}

impl Cursor {
    /// Starts at the first pair whose key is not below `from`.
    pub fn seek(run: Arc<Run>, from: &[u8], source: Source) -> Result<Self, Error> {
        let mut cursor = Self {
            run,
            source,
            levels: Vec::with_capacity(LEVELS),
            key: 0..0,
            stored: Bytes::new(),
            value: None,
            window: Default::default(),
            spare: Vec::new(),
        };
        cursor.descend(from)?;
        Ok(cursor)
    }

    /// The current key; `None` at the end.
    pub fn key(&self) -> Option<&[u8]> {
        self.levels.last().map(|(block, _)| block.bytes(self.key.clone()))
    }

    /// The current value; `None` for a deletion.
    pub fn value(&self) -> Option<&[u8]> {
        Some(self.levels.last()?.0.bytes(self.value.clone()?))
    }

    /// Size of the current data block.
    pub fn block_bytes(&self) -> usize {
        self.levels.last().map_or(0, |(block, _)| block.size())
    }

    /// The place of the current data block; `None` at the end.
    pub fn place(&self) -> Option<Place> {
        let [.., (index, at), _] = self.levels.as_slice() else { return None };
        Some(Place::decode(index.value(*at)?).0)
    }

    /// The current data block, if it is compressed with zstd, and the cursor is at its first pair.
    pub fn compressed(&self) -> Option<Compressed<'_>> {
        let [.., (index, at), (block, 0)] = self.levels.as_slice() else { return None };
        let (_, filter) = Place::decode(index.value(*at)?);
        is_zstd(&self.stored).then_some(Compressed { block, stored: &self.stored, filter })
    }

    pub fn advance(&mut self) -> Result<(), Error> {
        match self.levels.last_mut() {
            Some((block, at)) if *at + 1 < block.len() => {
                *at += 1;
                (self.key, self.value) = block.ranges(*at);
            }
            _ => self.next_block()?,
        }
        Ok(())
    }

    /// Moves to the first pair of the next data block.
    pub fn next_block(&mut self) -> Result<(), Error> {
        self.spare = self.levels.pop().map(|(block, _)| block.into_spare()).unwrap_or_default();
        while let Some((index, at)) = self.levels.last_mut() {
            *at += 1;
            if *at < index.len() {
                return self.descend(b"");
            }
            self.levels.pop();
        }
        Ok(())
    }

    /// Reads a data block from the file, unless the last read has it.
    fn read_data(&mut self, place: Place) -> Result<Block, Error> {
        let ((offset, window), Run { files, entry, .. }) = (&mut self.window, &*self.run);
        if place.offset < *offset || place.end() > *offset + window.len() as u64 {
            // The buffer can be used again only if nothing else refers to it.
            self.stored = Bytes::new();
            let buffer = std::mem::take(window).try_into_mut().ok().filter(|old| old.capacity() <= WINDOW_BYTES);
            let wanted = WINDOW_BYTES.saturating_sub(place.bytes as usize) as u64;
            let ahead = entry.bytes().saturating_sub(place.end()).min(wanted) as usize;
            *window = files.read_stored(entry.id, place, ahead, buffer.unwrap_or_default().into())?;
            *offset = place.offset;
        }
        self.stored = window.slice((place.offset - *offset) as usize..(place.end() - *offset) as usize);
        if is_compressed(&self.stored) {
            // Blocks differ in size, and each larger one would need a new buffer.
            self.spare.reserve_exact(SMALL_BLOCK_BYTES.saturating_sub(self.spare.len()));
        }
        files.check(entry.id, place, self.stored.clone(), std::mem::take(&mut self.spare))
    }

    /// Opens the blocks below the present one, down to the first pair whose key is not below `from`.
    fn descend(&mut self, from: &[u8]) -> Result<(), Error> {
        while self.levels.len() < LEVELS {
            let child = |(parent, at): &(Block, usize)| Place::decode(parent.value(*at).unwrap_or_default()).0;
            let place = self.levels.last().map_or(self.run.entry.root, child);
            let is_data = self.levels.len() + 1 == LEVELS;
            let block = match self.source {
                Source::Cache => self.run.files.cached(self.run.entry.id, place)?,
                Source::File if is_data => self.read_data(place)?,
                Source::File => self.run.files.read(self.run.entry.id, place)?,
            };
            let at = if is_data { block.lower_bound(from) } else { block.last_upto(from).unwrap_or(0) };
            (self.key, self.value) = block.ranges(at);
            self.levels.push((block, at));
        }
        // Every key of the data block is below `from`.
        if self.levels.last().is_some_and(|(block, at)| *at >= block.len()) { self.next_block() } else { Ok(()) }
    }
}
