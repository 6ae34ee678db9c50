//! All sorted files, and a cache of their blocks.
//!
//! ```text
//! runs/17.run       sorted file 17; `writer` has its bytes
//! runs/17.suspect   empty; a read has found damage in it
//! ```
//!
//! A file is open only while a block is read: there can be thousands of sorted files, and open files are limited.

use super::{
    block::{Block, SMALL_BLOCK_BYTES},
    manifest::{Entry, Place},
};
use crate::{Error, access, pipeline::Poison, recover::unusable};
use bytes::Bytes;
use quick_cache::{Weighter, sync::Cache};
use rustix::{
    buffer::spare_capacity,
    io::{pread, retry_on_intr},
};
use std::{
    collections::HashSet,
    fmt::Display,
    fs::{self, File},
    io::{self, ErrorKind},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
};

/// File and offset of a block.
type Key = (u64, u64);

#[derive(Debug)]
pub(super) struct RunFiles {
    dir: PathBuf,
    cache: Cache<Key, Block, ByBytes>,
    poison: Poison,
}

#[derive(Debug, Clone)]
struct ByBytes;

impl Weighter<Key, Block> for ByBytes {
    fn weight(&self, _: &Key, block: &Block) -> u64 {
        block.size() as u64
    }
}

impl RunFiles {
    /// Creates the directory if it is missing. `cache_bytes_max` is the size of the cache. A damaged block closes the
    /// store through `poison`.
    pub fn open(dir: &Path, cache_bytes_max: u64, poison: Poison) -> io::Result<Self> {
        access::create_data_dir(dir)?;
        access::restrict(dir)?;
        let blocks = usize::try_from(cache_bytes_max).unwrap_or(usize::MAX) / SMALL_BLOCK_BYTES;
        Ok(Self { dir: dir.to_owned(), cache: Cache::with_weighter(blocks, cache_bytes_max, ByBytes), poison })
    }

    /// Creates a new sorted file.
    pub fn create(&self, run: u64) -> io::Result<File> {
        create_new(&self.path(run))
    }

    /// Makes the names of new files durable.
    pub fn sync_names(&self) -> io::Result<()> {
        File::open(&self.dir)?.sync_all()
    }

    pub fn delete(&self, run: u64) -> io::Result<()> {
        fs::remove_file(self.path(run))
    }

    /// Deletes all sorted files that are not in `named`.
    pub fn delete_unnamed(&self, named: &HashSet<u64>) -> io::Result<()> {
        for file in fs::read_dir(&self.dir)? {
            let path = file?.path();
            let run = path.file_stem().and_then(|stem| stem.to_str()?.parse().ok());
            if run.is_some_and(|run| !named.contains(&run)) {
                fs::remove_file(path)?;
            }
        }
        Ok(())
    }

    /// Checks that a sorted file exists and is complete, without reading it.
    pub fn check_length(&self, entry: &Entry) -> Result<(), Error> {
        let (path, expected) = (self.path(entry.id), entry.bytes());
        match fs::metadata(&path) {
            Ok(found) if found.len() == expected => Ok(()),
            Ok(found) => Err(broken(entry.id, format!("its file has {} bytes instead of {expected}", found.len()))),
            Err(error) if error.kind() == ErrorKind::NotFound => Err(broken(entry.id, "its file is missing")),
            Err(error) => Err(unusable(&path, &error)),
        }
    }

    /// Returns `true` if a read has found damage in the sorted file.
    pub fn is_suspect(&self, run: u64) -> bool {
        self.suspect_path(run).exists()
    }

    pub fn clear_suspicion(&self, run: u64) -> Result<(), Error> {
        let path = self.suspect_path(run);
        fs::remove_file(&path).map_err(|e| unusable(&path, &e))
    }

    /// Returns a block from the cache, or reads and keeps it.
    pub fn cached(&self, run: u64, place: Place) -> Result<Block, Error> {
        let key = (run, place.offset);
        if let Some(block) = self.cache.get(&key) {
            return Ok(block);
        }
        let block = self.read(run, place)?;
        self.cache.insert(key, block.clone());
        Ok(block)
    }

    /// Reads a block from its file and checks it.
    pub fn read(&self, run: u64, place: Place) -> Result<Block, Error> {
        self.check(run, place, self.read_stored(run, place, 0, Vec::new())?, Vec::new())
    }

    /// Reads a block and the next `ahead` bytes, without checking them. The result uses the memory of `buffer`.
    pub fn read_stored(&self, run: u64, place: Place, ahead: usize, buffer: Vec<u8>) -> Result<Bytes, Error> {
        let path = self.path(run);
        let file = match File::open(&path) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(unusable(&path, &error)),
            file => file,
        };
        let read = file.and_then(|file| read_at(&file, place.offset, place.bytes as usize + ahead, buffer));
        read.map(Bytes::from).map_err(|error| self.damaged(run, place, error))
    }

    pub fn check(&self, run: u64, place: Place, stored: Bytes, spare: Vec<u8>) -> Result<Block, Error> {
        Block::open(run, place.offset, stored, spare)
            .ok_or_else(|| self.damaged(run, place, "the checksum does not match"))
    }

    /// Closes the store because of a damaged block, and marks the sorted file, so that the next open reads all of it.
    fn damaged(&self, run: u64, place: Place, detail: impl Display) -> Error {
        let error = broken(run, format!("the block at byte {}: {detail}", place.offset));
        tracing::error!(%error, "state is damaged; nothing is written any more");
        self.poison.lock().get_or_insert_with(|| error.clone());
        // Without the mark, the next read or check finds the damage again.
        let _ = create_new(&self.suspect_path(run)).and_then(|_| self.sync_names());
        error
    }

    #[cfg(test)]
    pub fn cached_bytes(&self) -> u64 {
        self.cache.weight()
    }

    fn path(&self, run: u64) -> PathBuf {
        self.dir.join(format!("{run}.run"))
    }

    fn suspect_path(&self, run: u64) -> PathBuf {
        self.dir.join(format!("{run}.suspect"))
    }
}

/// Reads without a zeroed buffer. jemalloc zeroes a large one by returning its pages to the kernel, which is slow.
fn read_at(file: &File, offset: u64, length: usize, mut bytes: Vec<u8>) -> io::Result<Vec<u8>> {
    bytes.clear();
    bytes.reserve_exact(length);
    while bytes.len() < length {
        let at = offset + bytes.len() as u64;
        if retry_on_intr(|| pread(file, spare_capacity(&mut bytes), at))? == 0 {
            return Err(ErrorKind::UnexpectedEof.into());
        }
    }
    bytes.truncate(length);
    Ok(bytes)
}

fn create_new(path: &Path) -> io::Result<File> {
    File::options().write(true).create_new(true).mode(access::FILE_MODE).open(path)
}

/// The error for a damaged sorted file. It is never deleted while a reader holds it, so a missing file is damage.
fn broken(run: u64, detail: impl Into<String>) -> Error {
    Error::Corrupt { place: format!("run {run} of the state store"), detail: detail.into() }
}
