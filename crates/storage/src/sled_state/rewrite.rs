//! Copies all cells into a new database, which then [replaces](crate::sled_copy) the old one.
//!
//! ```text
//! sled.new/: copy, copy, … ─▶ sync ─▶ exchange the names of both directories ─▶ delete sled.new/
//!                 ▲
//!       writes to copied cells
//! ```
//!
//! The new database stays open although its path changes: after it is opened, sled needs the path only for large pages,
//! and there are none.

use super::{cells::Cells, redo::RedoFile, writer::open_pairs};
use crate::{
    Error,
    recover::SLED_FILE,
    sled_copy::{self, refused},
    state_engine::mark_sled,
};
use std::{fs::File, path::Path};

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
        let dir = sled_copy::create(old)?;
        mark_sled(&dir).map_err(refused)?;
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
}
