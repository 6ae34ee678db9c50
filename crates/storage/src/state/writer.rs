//! Writes the file of a run.
//!
//! ```text
//! data block … data block │ index block │ data block … │ index block │ … │ root block
//! ```
//!
//! All blocks have one format ([`super::block`]). An index block has a pair for each data block before it, and the root
//! block has one for each index block: the first key of the block, and its place. Pairs for data blocks also have a
//! filter of the block's keys. So a reader needs three blocks for any key, however large the run is, and a writer keeps
//! only three blocks in memory. Only data blocks are compressed: the others consist mostly of filters.

use super::{
    block::{BLOCK_BYTES, Builder, SMALL_BLOCK_BYTES, seal},
    ends::Ends,
    filter,
    manifest::{Entry, Place},
    run::Compressed,
    run_files::RunFiles,
};
use std::{
    cell::Cell,
    fs::File,
    io::{self, BufWriter, Write as _},
};
use zstd::bulk::Compressor;

/// Data, index and root.
pub(super) const LEVELS: usize = 3;
const ROOT: usize = LEVELS - 1;
/// A large run is synced in steps of this size. One large sync would delay those of the journal.
const SYNC_BYTES: u64 = 8 << 20;
/// On orders, level 3 saves 2 % more and takes twice as long. Negative levels need at least 20 % more space.
const ZSTD_LEVEL: i32 = 1;
/// Maximum size of the buffers that a thread keeps for its next run.
const KEPT_BYTES_MAX: usize = 16 * BLOCK_BYTES;

thread_local! {
    /// The empty builders and hashes of the run that this thread has finished last.
    static BUFFERS: Cell<([Builder; LEVELS], Vec<u64>)> = Cell::default();
}

pub(super) struct Writer<'a> {
    files: &'a RunFiles,
    id: u64,
    file: BufWriter<File>,
    levels: [Builder; LEVELS],
    /// Of the keys in the present data block.
    hashes: Vec<u64>,
    ends: Ends,
    /// The block written last.
    last: Place,
    synced: u64,
    plain_bytes: u64,
    compressor: Option<Compressor<'static>>,
    is_complete: bool,
}

impl<'a> Writer<'a> {
    /// Creates run `id`.
    pub fn new(files: &'a RunFiles, id: u64) -> io::Result<Self> {
        let ((levels, hashes), last) = (BUFFERS.take(), Place::default());
        // The buffer joins compressed blocks. Full plain ones bypass it.
        let file = BufWriter::with_capacity(BLOCK_BYTES / 2, files.create(id)?);
        let (ends, compressor, is_complete) = (Ends::empty(), None, false);
        Ok(Self { files, id, file, levels, hashes, ends, last, synced: 0, plain_bytes: 0, compressor, is_complete })
    }

    /// Makes the writer compress its data blocks.
    pub fn compressing(mut self) -> io::Result<Self> {
        self.compressor = Some(Compressor::new(ZSTD_LEVEL)?);
        Ok(self)
    }

    /// Adds the next pair in key order.
    pub fn push(&mut self, key: &[u8], value: Option<&[u8]>) -> io::Result<()> {
        self.add(0, key, value)?;
        self.hashes.push(filter::hash(key));
        self.ends.push(key);
        Ok(())
    }

    /// Adds the next pairs in key order, without compressing them again.
    pub fn push_block(&mut self, Compressed { block, stored, filter }: &Compressed<'_>) -> io::Result<()> {
        self.end_data_block()?;
        (0..block.len()).for_each(|at| self.ends.push(block.key(at)));
        self.plain_bytes += block.size() as u64;
        self.file.write_all(&seal(self.id, self.last.end(), stored.to_vec()))?;
        self.note_written(0, stored.len(), block.key(0), filter)
    }

    fn end_data_block(&mut self) -> io::Result<()> {
        if self.hashes.is_empty() { Ok(()) } else { self.write_block(0) }
    }

    /// Makes the content of the run durable, but not the name of its file. `None` if it has no pair.
    pub fn finish(mut self) -> io::Result<Option<(Entry, Ends)>> {
        self.end_data_block()?;
        if self.plain_bytes == 0 {
            return Ok(None);
        }
        (1..LEVELS).try_for_each(|level| self.write_block(level))?;
        self.flushed()?.sync_all()?;
        self.is_complete = true;
        if self.levels.iter().map(Builder::capacity).sum::<usize>() <= KEPT_BYTES_MAX {
            BUFFERS.set((std::mem::take(&mut self.levels), std::mem::take(&mut self.hashes)));
        }
        Ok(Some((
            Entry { id: self.id, root: self.last, plain_bytes: self.plain_bytes },
            std::mem::take(&mut self.ends),
        )))
    }

    fn flushed(&mut self) -> io::Result<&File> {
        self.file.flush()?;
        Ok(self.file.get_ref())
    }

    fn add(&mut self, level: usize, key: &[u8], value: Option<&[u8]>) -> io::Result<()> {
        let block_bytes = if level == 0 && self.compressor.is_some() { SMALL_BLOCK_BYTES } else { BLOCK_BYTES };
        if level != ROOT && self.levels[level].is_full_for(key.len(), value.map_or(0, <[u8]>::len), block_bytes) {
            self.write_block(level)?;
        }
        self.levels[level].push(key, value);
        Ok(())
    }

    fn write_block(&mut self, level: usize) -> io::Result<()> {
        let first = self.levels[level].first().to_vec();
        let offset = self.last.end();
        let builder = &mut self.levels[level];
        self.plain_bytes += builder.plain_bytes() as u64;
        let block = match &mut self.compressor {
            Some(compressor) if level == 0 => builder.finish_compressed(self.id, offset, compressor)?,
            _ => builder.finish(self.id, offset),
        };
        self.file.write_all(block)?;
        let (bytes, filter) = (block.len(), if level == 0 { filter::build(&self.hashes) } else { Vec::new() });
        if level == 0 {
            self.hashes.clear();
        }
        self.note_written(level, bytes, &first, &filter)
    }

    /// Adds the place of a block to the level above it.
    fn note_written(&mut self, level: usize, bytes: usize, first: &[u8], filter: &[u8]) -> io::Result<()> {
        self.last = Place { offset: self.last.end(), bytes: bytes as u32 };
        if self.last.end() - self.synced >= SYNC_BYTES {
            self.flushed()?.sync_data()?;
            self.synced = self.last.end();
        }
        if level == ROOT {
            return Ok(());
        }
        self.add(level + 1, first, Some(&[self.last.encode().as_slice(), filter].concat()))
    }
}

impl Drop for Writer<'_> {
    /// Deletes the file of a run that was not completed. If that fails, the next open does it.
    fn drop(&mut self) {
        if !self.is_complete {
            let _ = self.files.delete(self.id);
        }
    }
}
