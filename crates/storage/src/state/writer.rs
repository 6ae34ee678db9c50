//! Writes a sorted file.
//!
//! ```text
//! data block … data block │ index block │ data block … │ index block │ … │ root block
//! ```
//!
//! All blocks have one format ([`super::block`]). An index block has a pair for each data block before it, and the root
//! block has one for each index block: the first key of the block, and its place. Pairs for data blocks also have a
//! filter of the block's keys. So a reader needs three blocks for any key, however large the sorted file is, and a
//! writer keeps only three blocks in memory. Only data blocks are compressed: the others consist mostly of filters.

use super::{
    block::{BLOCK_BYTES, Builder, Codec, seal},
    filter,
    manifest::{Entry, Extent, Place},
    run::Compressed,
    run_files::RunFiles,
    summary::Summary,
};
use std::{
    cell::Cell,
    fs::File,
    io::{self, BufWriter, Write as _},
};

/// Data, index and root.
pub(super) const LEVELS: usize = 3;
const ROOT: usize = LEVELS - 1;
/// A large sorted file is synced in steps of this size. One large sync would delay those of the journal.
const SYNC_BYTES: u64 = 8 << 20;
/// Maximum size of the buffers that a thread keeps for its next sorted file.
const KEPT_BYTES_MAX: usize = 16 * BLOCK_BYTES;

thread_local! {
    /// The empty builders and hashes of the sorted file that this thread has finished last.
    static BUFFERS: Cell<([Builder; LEVELS], Vec<u64>)> = Cell::default();
}

pub(super) struct Writer<'a> {
    files: &'a RunFiles,
    id: u64,
    file: BufWriter<File>,
    levels: [Builder; LEVELS],
    /// Of the keys in the present data block.
    hashes: Vec<u64>,
    summary: Summary,
    /// The memory for the next pair of an index block.
    index_pair: Vec<u8>,
    /// The block written last.
    last: Place,
    synced: u64,
    plain_bytes: u64,
    codec: Codec,
    /// `None` before the first pair.
    first_key: Option<Vec<u8>>,
    last_key: Vec<u8>,
    has_deletions: bool,
    is_complete: bool,
}

impl<'a> Writer<'a> {
    /// Creates sorted file `id`.
    pub fn new(files: &'a RunFiles, id: u64) -> io::Result<Self> {
        // The buffer joins compressed blocks. Full plain ones bypass it.
        let file = BufWriter::with_capacity(BLOCK_BYTES / 2, files.create(id)?);
        let (levels, hashes) = BUFFERS.take();
        Ok(Self {
            files,
            id,
            file,
            levels,
            hashes,
            summary: Summary::empty(None),
            index_pair: Vec::new(),
            last: Place::default(),
            synced: 0,
            plain_bytes: 0,
            codec: Codec::Plain,
            first_key: None,
            last_key: Vec::new(),
            has_deletions: false,
            is_complete: false,
        })
    }

    /// Size of the blocks that are written so far.
    pub fn bytes(&self) -> u64 {
        self.last.end()
    }

    /// Makes the writer compress its data blocks.
    pub fn compressing(mut self, codec: Codec) -> Self {
        self.codec = codec;
        self
    }

    /// Gives the sorted file a filter in memory for this number of keys. Call it before the first pair.
    pub fn filtering(mut self, keys: usize) -> Self {
        self.summary = Summary::empty(Some(keys));
        self
    }

    /// Adds the next pair in key order.
    pub fn push(&mut self, key: &[u8], value: Option<&[u8]>) -> io::Result<()> {
        self.add(0, key, value)?;
        let hash = filter::hash(key);
        self.hashes.push(hash);
        self.summary.push(key, || hash);
        self.note_keys(key, key);
        self.has_deletions |= value.is_none();
        Ok(())
    }

    fn note_keys(&mut self, first: &[u8], last: &[u8]) {
        self.first_key.get_or_insert_with(|| first.to_vec());
        last.clone_into(&mut self.last_key);
    }

    /// Adds the next pairs in key order, without compressing them again. None of them may be a deletion.
    pub fn push_block(&mut self, Compressed { block, stored, filter }: &Compressed<'_>) -> io::Result<()> {
        self.end_data_block()?;
        (0..block.len()).map(|at| block.key(at)).for_each(|key| self.summary.push(key, || filter::hash(key)));
        self.note_keys(block.key(0), block.key(block.len() - 1));
        self.plain_bytes += block.size() as u64;
        self.file.write_all(&seal(self.id, self.last.end(), stored.to_vec()))?;
        block.key(0).clone_into(&mut self.index_pair);
        self.note_written(0, stored.len(), filter)
    }

    fn end_data_block(&mut self) -> io::Result<()> {
        if self.hashes.is_empty() { Ok(()) } else { self.write_block(0) }
    }

    /// Makes the content of the sorted file durable, but not its name. `None` if it has no pair.
    pub fn finish(mut self) -> io::Result<Option<(Entry, Summary, Extent)>> {
        let Some(from) = self.first_key.take() else { return Ok(None) };
        self.end_data_block()?;
        (1..LEVELS).try_for_each(|level| self.write_block(level))?;
        self.flushed()?.sync_all()?;
        self.is_complete = true;
        if self.levels.iter().map(Builder::capacity).sum::<usize>() <= KEPT_BYTES_MAX {
            BUFFERS.set((std::mem::take(&mut self.levels), std::mem::take(&mut self.hashes)));
        }
        let entry = Entry { id: self.id, root: self.last, plain_bytes: self.plain_bytes };
        let extent = Extent {
            from,
            end: Some([&self.last_key[..], &[0]].concat()),
            bytes: entry.bytes(),
            is_cut: false,
            is_clean: !self.has_deletions,
            is_lasting: matches!(self.codec, Codec::Zstd(_)),
        };
        Ok(Some((entry, std::mem::take(&mut self.summary), extent)))
    }

    fn flushed(&mut self) -> io::Result<&File> {
        self.file.flush()?;
        Ok(self.file.get_ref())
    }

    fn add(&mut self, level: usize, key: &[u8], value: Option<&[u8]>) -> io::Result<()> {
        let block_bytes = if level == 0 { self.codec.block_bytes() } else { BLOCK_BYTES };
        if level != ROOT && self.levels[level].is_full_for(key.len(), value.map_or(0, <[u8]>::len), block_bytes) {
            self.write_block(level)?;
        }
        self.levels[level].push(key, value);
        Ok(())
    }

    fn write_block(&mut self, level: usize) -> io::Result<()> {
        self.levels[level].first().clone_into(&mut self.index_pair);
        let offset = self.last.end();
        let builder = &mut self.levels[level];
        self.plain_bytes += builder.plain_bytes() as u64;
        let block = match level {
            0 => builder.finish_compressed(self.id, offset, &mut self.codec)?,
            _ => builder.finish(self.id, offset),
        };
        self.file.write_all(block)?;
        let bytes = block.len();
        self.note_written(level, bytes, &[])
    }

    /// Adds the place of a block to the level above it. `index_pair` must have the block's first key. A copied block
    /// brings its filter, and a new data block gets one from `hashes`.
    fn note_written(&mut self, level: usize, bytes: usize, copied_filter: &[u8]) -> io::Result<()> {
        self.last = Place { offset: self.last.end(), bytes: bytes as u32 };
        if self.last.end() - self.synced >= SYNC_BYTES {
            self.flushed()?.sync_data()?;
            self.synced = self.last.end();
        }
        if level == ROOT {
            return Ok(());
        }
        let (key_bytes, mut pair) = (self.index_pair.len(), std::mem::take(&mut self.index_pair));
        pair.extend_from_slice(&self.last.encode());
        pair.extend_from_slice(copied_filter);
        if level == 0 && !self.hashes.is_empty() {
            filter::append(self.hashes.drain(..).as_slice(), &mut pair);
        }
        let (key, value) = pair.split_at(key_bytes);
        self.add(level + 1, key, Some(value))?;
        self.index_pair = pair;
        Ok(())
    }
}

impl Drop for Writer<'_> {
    /// Deletes a sorted file that was not completed. If that fails, the next open does it.
    fn drop(&mut self) {
        if !self.is_complete {
            let _ = self.files.delete(self.id);
        }
    }
}
