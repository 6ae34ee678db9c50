//! Copies a closed store. Opening a store writes to it, so a store that must not change is read through a copy.

use super::{
    Error, access, format,
    journal::head_file,
    recover::{JOURNAL_DIR, LOCK_FILE, RUNS_DIR, SLED_DIR, unusable},
};
use std::{
    fs::{self, File, TryLockError},
    io::{self, ErrorKind},
    path::Path,
};

/// Copies the store in `from` into the new directory `to`. It only reads `from`, and no node can open it meanwhile.
///
/// # Errors
/// [`Error::InUse`] if the store is open. [`Error::Unusable`] if there is none, if it has a format that this build does
/// not open, or if a file cannot be copied.
pub fn copy_store(from: &Path, to: &Path) -> Result<(), Error> {
    fs::read_dir(from).map_err(|e| unusable(from, &e))?;
    let format = format::check(from)?;
    let _lock = lock_for_reading(from)?;
    let parts: Vec<_> = [head_file::FILE, JOURNAL_DIR, SLED_DIR, RUNS_DIR]
        .into_iter()
        .filter(|part| !matches!(from.join(part).try_exists(), Ok(false)))
        .collect();
    if parts.is_empty() {
        let detail = "this is not the data directory of a node: it has no journal".into();
        return Err(Error::Unusable { path: from.display().to_string(), detail });
    }
    access::create_data_dir(to).map_err(|e| unusable(to, &e))?;
    for part in parts {
        copy(&from.join(part), &to.join(part)).map_err(|error| Error::Unusable {
            path: from.join(part).display().to_string(),
            detail: format!("it cannot be copied to {}: {error}", to.display()),
        })?;
    }
    let marked = File::create(to.join(LOCK_FILE)).and_then(|_| format::mark(to, format));
    marked.map_err(|e| unusable(to, &e))
}

/// `None` if there is no lock file: an open store has one.
fn lock_for_reading(dir: &Path) -> Result<Option<File>, Error> {
    let path = dir.join(LOCK_FILE);
    let path = if path.is_dir() { path.join(LOCK_FILE) } else { path };
    let file = match File::open(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        file => file.map_err(|e| unusable(&path, &e))?,
    };
    match file.try_lock_shared() {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => Err(Error::InUse { path: dir.display().to_string() }),
        Err(TryLockError::Error(e)) => Err(unusable(&path, &e)),
    }
}

/// Copies contents without permissions: the copy of a read-only file must be writable.
fn copy(from: &Path, to: &Path) -> io::Result<()> {
    if !from.is_dir() {
        return io::copy(&mut File::open(from)?, &mut File::create_new(to)?).map(drop);
    }
    access::create_data_dir(to)?;
    fs::read_dir(from)?.try_for_each(|entry| entry.and_then(|entry| copy(&entry.path(), &to.join(entry.file_name()))))
}
