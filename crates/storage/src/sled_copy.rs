//! Replaces sled's directory by a copy. sled has no other way to get rid of old keys and values.
//!
//! The exchange of the two names is atomic, so `sled/` is always complete, and `sled.new/` can always be deleted.

use super::{Error, access, journal::engine::failed, set_aside::delete_dir};
use rustix::fs::{CWD, RenameFlags, renameat_with};
use std::{
    fmt::Display,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

/// Creates the empty directory for a copy of the database in `dir`.
pub(super) fn create(dir: &Path) -> Result<PathBuf, Error> {
    let copy = copy_dir(dir);
    delete_dir(&copy).and_then(|()| access::create_data_dir(&copy)).map_err(refused)?;
    Ok(copy)
}

/// Durably gives the complete copy the name `dir`. After [`Error::Refused`], the old database still has that name.
pub(super) fn exchange(dir: &Path) -> Result<(), Error> {
    let copy = copy_dir(dir);
    settle(&copy).map_err(refused)?;
    renameat_with(CWD, copy.as_path(), CWD, dir, RenameFlags::EXCHANGE)
        .map_err(|e| refused(format!("{} and its copy cannot exchange their names: {e}", dir.display())))?;
    // It is unknown which database a restart would find, so nothing may be written to either.
    let parent = dir.parent().unwrap_or(dir);
    File::open(parent).and_then(|parent| parent.sync_all()).map_err(|e| failed("a sync of the data directory", e))
}

/// Deletes an unfinished copy of the database in `dir`, or the database that a copy has replaced.
pub(super) fn delete_leftover(dir: &Path) -> io::Result<()> {
    delete_dir(&copy_dir(dir))
}

/// Makes a file, or a directory with all its contents, durable, and restricts it to its owner.
pub(super) fn settle(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        fs::read_dir(path)?.try_for_each(|entry| settle(&entry?.path()))?;
    }
    access::restrict(path)?;
    File::open(path)?.sync_all()
}

/// The error of a copy. The store works on without it.
pub(super) fn refused(error: impl Display) -> Error {
    Error::Refused { detail: format!("the state cannot be rewritten: {error}") }
}

fn copy_dir(dir: &Path) -> PathBuf {
    dir.with_extension("new")
}
