//! Copies all cells into a new database, which then replaces the old one. sled has no other way to get rid of old values.
//!
//! ```text
//! sled.new/: copy, copy, … ─▶ sync ─▶ exchange the names of both directories ─▶ delete sled.new/
//!                 ▲
//!       writes to copied cells
//! ```
//!
//! The exchange is atomic, so `sled/` is always complete, and `sled.new/` can always be deleted. The new database stays
//! open although its path changes: after it is opened, sled needs the path only for large pages, and there are none.

use super::{cells::Cells, redo::RedoFile, writer::open_pairs};
use crate::{
    Error, access, journal::engine::failed, recover::SLED_FILE, set_aside::delete_dir, state_engine::mark_sled,
};
use rustix::fs::{CWD, RenameFlags, renameat_with};
use std::{
    fmt::Display,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

/// Bytes that one step copies. Writes wait meanwhile.
const STEP_BYTES: usize = 1 << 20;

/// The new database. Its errors are [`Error::Refused`], because the store can do without it.
pub(super) struct Rewrite {
    pub db: sled::Db,
    pub tree: sled::Tree,
    pub file: File,
    pub redo: RedoFile,
    /// All cells before this key are copied.
    next: Vec<u8>,
    /// The first write that the copy lacks.
    missed: Option<Error>,
}

impl Rewrite {
    /// Creates an empty database beside the one in `old`.
    pub fn begin(old: &Path, cache_bytes_max: u64) -> Result<Self, Error> {
        let dir = new_dir(old);
        let created = delete_dir(&dir).and_then(|()| access::create_data_dir(&dir)).and_then(|()| mark_sled(&dir));
        created.map_err(refused)?;
        let (db, tree) = open_pairs(&dir, cache_bytes_max).map_err(refused)?;
        let file = File::open(dir.join(SLED_FILE)).map_err(refused)?;
        let (redo, _) = RedoFile::open(&dir).map_err(refused)?;
        Ok(Self { db, tree, file, redo, next: Vec::new(), missed: None })
    }

    /// Repeats a write to the old database.
    pub fn follow(&mut self, cell: &[u8], value: Option<&[u8]>) {
        if cell >= self.next.as_slice() || self.missed.is_some() {
            return;
        }
        let changed = match value {
            Some(value) => self.tree.insert(cell, value),
            None => self.tree.remove(cell),
        };
        self.missed = changed.err().map(refused);
    }

    /// Copies the next cells, and syncs them. Returns `true` if all are copied.
    pub fn copy_more(&mut self, from: &Cells) -> Result<bool, Error> {
        self.missed.clone().map_or(Ok(()), Err)?;
        let (mut bytes, mut is_complete) = (0, true);
        for cell in from.tree().range(self.next.clone()..) {
            let (key, value) = cell.map_err(|e| from.unreadable(e))?;
            if bytes >= STEP_BYTES {
                (self.next, is_complete) = (key.to_vec(), false);
                break;
            }
            bytes += key.len() + value.len();
            self.tree.insert(key, value).map_err(refused)?;
        }
        self.db.flush().map_err(refused)?;
        self.file.sync_data().map_err(refused)?;
        Ok(is_complete)
    }

    /// Durably gives the complete copy the name `old`.
    pub fn take_place_of(&self, old: &Path) -> Result<(), Error> {
        let dir = new_dir(old);
        settle(&dir).map_err(refused)?;
        renameat_with(CWD, dir.as_path(), CWD, old, RenameFlags::EXCHANGE).map_err(refused)?;
        // It is unknown which database a restart would find, so nothing may be written to either.
        let parent = old.parent().unwrap_or(old);
        File::open(parent).and_then(|parent| parent.sync_all()).map_err(|e| failed("a sync of the data directory", e))
    }
}

/// Deletes an unfinished copy of the database in `dir`, or the database that a copy has replaced.
pub(super) fn delete_leftover(dir: &Path) -> io::Result<()> {
    delete_dir(&new_dir(dir))
}

pub(super) fn refused(error: impl Display) -> Error {
    Error::Refused { detail: format!("the state cannot be rewritten: {error}") }
}

fn new_dir(old: &Path) -> PathBuf {
    old.with_extension("new")
}

/// Makes the files of a directory durable, and restricts them to their owner.
fn settle(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        access::restrict(&path)?;
        File::open(path)?.sync_all()?;
    }
    File::open(dir)?.sync_all()
}
