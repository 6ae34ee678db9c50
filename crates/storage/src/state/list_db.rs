//! The database of sled that holds the lists of sorted files.
//!
//! A list names keys, and sled keeps old lists in its files. So a purge ends with a rewrite, during which writes wait:
//!
//! ```text
//! copy to sled.new/ ─▶ close both ─▶ sync ─▶ exchange the names ─▶ delete sled.new/ ─▶ open sled/
//! ```
//!
//! Both databases are closed for the exchange, because sled writes and deletes the files of large pages by their paths.

use crate::{
    Error,
    journal::engine::failed,
    purge::no_room,
    recover::{SLED_FILE, open_sled, sled_error, unusable, wait_for_release},
    sled_copy::{self, refused},
    space::DiskSpace,
};
use parking_lot::Mutex;
use sled::{IVec, Tree};
use std::{
    fs::File,
    path::{Path, PathBuf},
};

/// The lists take some kilobytes.
pub(crate) const SEGMENT_BYTES: usize = 512 << 10;
const CACHE_BYTES: u64 = 8 << 20;
/// Disk space that sled may take besides the lists, when it creates or opens a database.
const OPEN_BYTES: u64 = 3 * SEGMENT_BYTES as u64;
/// sled writes a list several times while the page with that list grows and splits.
const COPY_FACTOR: u64 = 4;

#[derive(Debug)]
pub(crate) struct ListDb {
    dir: PathBuf,
    /// The error stays after a failed sync, because the kernel reports lost data only once.
    open: Mutex<Result<Open, Error>>,
}

#[derive(Debug)]
struct Open {
    db: sled::Db,
    tree: Tree,
    /// sled's database file, for the sync that sled omits.
    file: File,
}

impl ListDb {
    /// Opens or creates the database in sled's directory `dir`.
    pub fn open(dir: &Path) -> Result<Self, Error> {
        // A rewrite must replace the directory, and not a link to it.
        let dir = dir.canonicalize().map_err(|e| unusable(dir, &e))?;
        Ok(Self { open: Mutex::new(Ok(Open::new(&dir)?)), dir })
    }

    /// Reads or changes the tree. Changes are durable after the next [`ListDb::sync`].
    pub fn with_tree<T>(&self, access: impl FnOnce(&Tree) -> Result<T, Error>) -> Result<T, Error> {
        access(&self.open.lock().as_ref().map_err(Error::clone)?.tree)
    }

    pub fn sync(&self) -> Result<(), Error> {
        sync(&mut self.open.lock()).map(drop)
    }

    /// Deletes the directory that an interrupted rewrite has left.
    pub fn delete_leftover(&self) -> Result<(), Error> {
        sled_copy::delete_leftover(&self.dir).map_err(|e| unusable(&self.dir, &e))
    }

    /// Replaces the database by one that has only the present lists. After [`Error::Refused`], it works on.
    pub fn rewrite(&self, space: &DiskSpace) -> Result<(), Error> {
        let mut open = self.open.lock();
        if let Err(error) = self.copy(&sync(&mut open)?.tree, space) {
            sled_copy::delete_leftover(&self.dir).map_err(refused)?;
            return Err(error);
        }
        // This closes the database. The error stays unless it is opened again.
        *open = Err(Error::Poisoned { detail: "the rewrite of the lists of runs has failed".into() });
        let exchanged = wait_for_release(&self.dir).map_err(refused).and_then(|()| sled_copy::exchange(&self.dir));
        if !matches!(exchanged, Ok(()) | Err(Error::Refused { .. })) {
            return exchanged;
        }
        let deleted = sled_copy::delete_leftover(&self.dir).map_err(refused);
        space.make_room(OPEN_BYTES);
        let reopened = Open::new(&self.dir).map_err(|e| failed("opening the lists of runs", e))?;
        sled_copy::settle(&self.dir).map_err(|e| failed("a sync of the lists of runs", e))?;
        *open = Ok(reopened);
        exchanged.and(deleted)
    }

    /// Writes and closes the copy. All its errors are [`Error::Refused`].
    fn copy(&self, from: &Tree, space: &DiskSpace) -> Result<(), Error> {
        let pairs: Vec<(IVec, IVec)> = from.iter().collect::<Result<_, _>>().map_err(refused)?;
        let bytes: u64 = pairs.iter().map(|(_, value)| value.len() as u64).sum();
        if !space.has_room(COPY_FACTOR * bytes + OPEN_BYTES) {
            return Err(no_room("a copy of the lists of the state's files"));
        }
        let dir = sled_copy::create(&self.dir)?;
        let copy = Open::new(&dir).map_err(refused)?;
        for (key, value) in pairs {
            copy.tree.insert(key, value).map_err(refused)?;
        }
        copy.sync().map_err(refused)?;
        drop(copy);
        wait_for_release(&dir).map_err(refused)
    }
}

impl Open {
    fn new(dir: &Path) -> Result<Self, Error> {
        let config =
            sled::Config::new().path(dir).segment_size(SEGMENT_BYTES).cache_capacity(CACHE_BYTES).flush_every_ms(None);
        let db = open_sled(dir, &config)?;
        let tree = db.open_tree("state").map_err(|e| sled_error(dir, e))?;
        let file = File::open(dir.join(SLED_FILE)).map_err(|e| unusable(dir, &e))?;
        Ok(Self { db, tree, file })
    }

    fn sync(&self) -> Result<(), Error> {
        self.db.flush().map_err(|e| failed("the flush", e))?;
        self.file.sync_data().map_err(|e| failed("fdatasync", e))
    }
}

/// Syncs the database, and closes it if that fails.
fn sync(open: &mut Result<Open, Error>) -> Result<&Open, Error> {
    if let Some(error) = open.as_ref().ok().and_then(|open| open.sync().err()) {
        *open = Err(error);
    }
    open.as_ref().map_err(Error::clone)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Options, faults::Faults};
    use std::fs;

    #[test]
    fn lists_that_sled_keeps_in_files_of_their_own_survive_rewrites() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("sled");
        fs::create_dir(&dir).unwrap();
        let space = DiskSpace::in_memory(&Options::default(), Faults::none());
        let list = |number: u8| vec![number; SEGMENT_BYTES / 2];
        let db = ListDb::open(&dir).unwrap();
        for number in 0..3 {
            db.rewrite(&space).unwrap();
            db.with_tree(|tree| Ok(tree.insert([number], list(number)).unwrap())).unwrap();
        }
        db.sync().unwrap();
        drop(db);

        assert!(fs::read_dir(dir.join("blobs")).unwrap().count() >= 3);
        let db = ListDb::open(&dir).unwrap();
        for number in 0..3 {
            let found = db.with_tree(|tree| Ok(tree.get([number]).unwrap())).unwrap();
            assert!(found.is_some_and(|found| found == list(number)), "list {number}");
        }
    }
}
