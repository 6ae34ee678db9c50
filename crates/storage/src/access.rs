//! Restricts the data directory to its owner. The journal contains secrets, such as webhook signing keys.
//!
//! Modes are set explicitly, independent of the process's umask.

use std::{
    fs::{self, DirBuilder, Permissions},
    io,
    os::unix::fs::{DirBuilderExt as _, PermissionsExt as _},
    path::Path,
};

/// Mode of every file in the data directory.
pub(super) const FILE_MODE: u32 = 0o600;
const DIR_MODE: u32 = 0o700;
const GROUP_AND_OTHERS: u32 = 0o077;
const OTHERS: u32 = 0o007;

/// Creates a data directory and its missing parents. An existing directory is not changed.
pub fn create_data_dir(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(DIR_MODE).create(dir)
}

/// Removes all access to a file or directory for everybody but its owner.
pub(super) fn restrict(path: &Path) -> io::Result<()> {
    let mode = fs::metadata(path)?.permissions().mode();
    if mode & GROUP_AND_OTHERS == 0 {
        return Ok(());
    }
    fs::set_permissions(path, Permissions::from_mode(mode & !GROUP_AND_OTHERS))
}

/// Restricts a data directory that another program or user may have created.
pub(super) fn restrict_data_dir(dir: &Path) {
    let place = dir.display();
    let was_open = fs::metadata(dir).is_ok_and(|metadata| metadata.permissions().mode() & OTHERS != 0);
    match restrict(dir) {
        Ok(()) if was_open => {
            tracing::warn!("other users could read {place}, which holds secrets: now only its owner can");
        }
        Ok(()) => {}
        // The directory belongs to another user, as the root of a mounted volume may. Its contents do not.
        Err(error) => tracing::warn!(%error, "the access to {place} cannot be restricted to this user"),
    }
}

#[cfg(test)]
mod tests {
    use crate::{
        DiskStorage, Options, Write,
        conformance::{append, write},
    };
    use quorate_entity::GroupId;
    use std::{
        fs::{self, Permissions},
        os::unix::fs::PermissionsExt as _,
        path::Path,
    };

    /// Collects the paths, from `path` down, that other users can read or write.
    fn open_to_others(path: &Path, found: &mut Vec<String>) {
        let metadata = fs::metadata(path).unwrap();
        if metadata.permissions().mode() & 0o077 != 0 {
            found.push(format!("{} {:o}", path.display(), metadata.permissions().mode()));
        }
        if metadata.is_dir() {
            fs::read_dir(path).unwrap().for_each(|item| open_to_others(&item.unwrap().path(), found));
        }
    }

    #[test]
    fn only_the_owner_may_read_the_data_directory() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        let options = Options { segment_bytes: bytesize::ByteSize::kib(4), ..Options::default() };
        let write_some = |from: u64| {
            let store = DiskStorage::open(&data, &options).unwrap();
            (from..from + 100).for_each(|index| write(&store, append(GroupId(1), index..index + 1, 1)).unwrap());
            write(&store, Write::State(vec![(vec![1; 9], None)])).unwrap();
            let mut found = Vec::new();
            open_to_others(&data, &mut found);
            assert_eq!(found, [""; 0]);
        };
        write_some(1);
        // A directory that other users can read.
        for path in [
            &data,
            &data.join("journal"),
            &data.join("sled"),
            &data.join("runs"),
            &data.join("sled/db"),
            &data.join("lock"),
        ] {
            let mode = if path.is_dir() { 0o755 } else { 0o644 };
            fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
        }
        write_some(101);
    }
}
