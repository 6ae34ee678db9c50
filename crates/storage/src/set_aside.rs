//! Moves away a store that its cluster refuses, to make room for an empty one.

use super::{
    Error, format,
    journal::head_file::FILE,
    recover::{JOURNAL_DIR, RUNS_DIR, SLED_DIR, lock, unusable},
};
use std::{
    fs,
    io::{self, ErrorKind},
    path::Path,
};

/// Directory inside the store's that holds the store moved last. The next call replaces it, and a purge deletes it.
const SET_ASIDE_DIR: &str = "set-aside";

/// Moves the store in `dir` into a directory inside `dir`. The store must be closed. Other files in `dir` stay.
///
/// # Errors
/// [`Error::InUse`] if it is open, [`Error::Unusable`] if it cannot be moved or has a format that this
/// build does not open.
pub fn set_aside(dir: &Path) -> Result<(), Error> {
    format::check(dir)?;
    let _lock = lock(dir)?;
    let aside = dir.join(SET_ASIDE_DIR);
    delete_dir(&aside).and_then(|()| fs::create_dir(&aside)).map_err(|e| unusable(&aside, &e))?;
    for name in [SLED_DIR, RUNS_DIR, JOURNAL_DIR, FILE] {
        match fs::rename(dir.join(name), aside.join(name)) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(unusable(&aside, &error)),
            _ => {}
        }
    }
    Ok(())
}

pub(super) fn delete_set_aside(dir: &Path) -> io::Result<()> {
    delete_dir(&dir.join(SET_ASIDE_DIR))
}

/// Deletes a directory with its contents, if it exists.
pub(super) fn delete_dir(dir: &Path) -> io::Result<()> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{DiskStorage, Options, Storage, Write};
    use quorate_entity::GroupId;

    #[tokio::test]
    async fn a_store_that_is_set_aside_leaves_an_empty_one_and_what_is_not_its_own() {
        let dir = tempfile::tempdir().expect("a directory");
        let open = || DiskStorage::open(dir.path(), &Options::default());
        fs::write(dir.path().join("notes"), "kept").expect("written");
        for round in 0..2 {
            let store = open().expect("a store");
            assert_eq!(store.group(GroupId(1)).vote, None, "round {round}");
            let vote = Write::Vote { group: GroupId(1), vote: "a vote".into() };
            (&store as &dyn Storage).write(vote).await.expect("written");
            assert!(matches!(set_aside(dir.path()), Err(Error::InUse { .. })));
            drop(store);
            set_aside(dir.path()).expect("set aside");
        }
        let aside = DiskStorage::open(&dir.path().join(SET_ASIDE_DIR), &Options::default()).expect("still a store");
        assert_eq!(aside.group(GroupId(1)).vote.as_deref(), Some(&b"a vote"[..]));
        assert_eq!(fs::read_to_string(dir.path().join("notes")).expect("there"), "kept");
    }
}
