//! The format of a data directory. It is read before anything in the directory changes.
//!
//! An empty file `format-<number>` marks the format, and the highest number counts. An empty file needs no disk space,
//! appears atomically, and has no bytes that could be damaged. A directory without a mark has format 2, unless sled has
//! the settings of format 1.

use super::{
    Error, access,
    recover::{LOCK_FILE, SLED_DIR, unusable},
};
use std::{
    fs::{self, File},
    io::{self, ErrorKind},
    os::unix::fs::OpenOptionsExt as _,
    path::Path,
};

/// The newest format of stored data that this build reads and writes. docs/operate/upgrading.md lists the formats.
pub const FORMAT: u16 = 7;
/// The oldest format of a data directory that this build opens. A new directory begins with it.
pub const FORMAT_MIN: u16 = 2;
/// The oldest format that this build writes. A directory gets this mark before its first write or merge, so an older
/// build refuses it. Until then, the build that wrote the directory can still open it.
pub(super) const FORMAT_WRITTEN_MIN: u16 = 6;

const MARK_PREFIX: &str = "format-";
/// sled's settings file in format 1, with its checksum. Later formats have another segment size.
const SLED_SETTINGS_1: &[u8] = b"segment_size: 8388608\nuse_compression: false\nversion: 0.34\n\x5e\xeb\xc1\xd7";

/// Returns the format of `dir` if this build opens it. Changes nothing.
pub(super) fn check(dir: &Path) -> Result<u16, Error> {
    let detail = match read(dir).map_err(|e| unusable(dir, &e))? {
        format @ FORMAT_MIN..=FORMAT => return Ok(format),
        format @ ..FORMAT_MIN => format!(
            "the data has format {format} (release 0.1.0), which this build takes only as a backup; nothing was changed: \
             start the cluster with that build and run `quorate backup FILE`, then start this build on new, empty \
             directories and run `quorate restore FILE` (docs/operate/upgrading.md)"
        ),
        format => format!(
            "the data has format {format}, and this build reads up to format {FORMAT}; nothing was changed: start this \
             node with the newer build that wrote the data (docs/operate/upgrading.md)"
        ),
    };
    Err(Error::Unusable { path: dir.display().to_string(), detail })
}

/// Marks `dir`, which this process has locked, with a format.
pub(super) fn mark(dir: &Path, format: u16) -> io::Result<()> {
    let mut options = File::options();
    options.write(true).create(true).truncate(false).mode(access::FILE_MODE);
    options.open(dir.join(format!("{MARK_PREFIX}{format}")))?;
    File::open(dir)?.sync_all()?;
    for older in marks(dir)?.into_iter().filter(|older| *older < format) {
        fs::remove_file(dir.join(format!("{MARK_PREFIX}{older}")))?;
    }
    if format > FORMAT_MIN { lock_out_format_2(dir) } else { Ok(()) }
}

/// Moves the lock file into a directory of the same name. Builds of format 2 read no mark. They cannot open a directory
/// as their lock file, so they stop before they change anything. The lock stays held: it belongs to the open file.
pub(super) fn lock_out_format_2(dir: &Path) -> io::Result<()> {
    let (lock, new) = (dir.join(LOCK_FILE), dir.join("lock.new"));
    if lock.is_dir() {
        return Ok(());
    }
    access::create_data_dir(&new)?;
    fs::rename(&lock, new.join(LOCK_FILE))?;
    fs::rename(new, lock)?;
    File::open(dir)?.sync_all()
}

fn read(dir: &Path) -> io::Result<u16> {
    if let Some(marked) = marks(dir)?.into_iter().max() {
        return Ok(marked);
    }
    match fs::read(dir.join(SLED_DIR).join("conf")) {
        Ok(settings) if settings == SLED_SETTINGS_1 => Ok(1),
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        _ => Ok(FORMAT_MIN),
    }
}

fn marks(dir: &Path) -> io::Result<Vec<u16>> {
    let files = match fs::read_dir(dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        files => files?.collect::<io::Result<Vec<_>>>()?,
    };
    Ok(files.iter().filter_map(|file| file.file_name().to_str()?.strip_prefix(MARK_PREFIX)?.parse().ok()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{DiskStorage, Options, PurgeStep, StateRead as _, Storage as _, Write, conformance, set_aside};
    use quorate_entity::GroupId;

    fn open(dir: &Path) -> Result<DiskStorage, Error> {
        DiskStorage::open(dir, &Options::default())
    }

    fn names(dir: &Path) -> Vec<String> {
        let mut names: Vec<_> =
            fs::read_dir(dir).unwrap().map(|f| f.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names
    }

    #[test]
    fn format_is_raised_and_never_lowered() {
        let dir = tempfile::tempdir().unwrap();
        let store = open(dir.path()).unwrap();
        assert_eq!((store.format(), marks(dir.path()).unwrap()), (Some(2), vec![2]));
        store.raise_format(3).unwrap();
        store.raise_format(2).unwrap();
        assert_eq!((store.format(), marks(dir.path()).unwrap()), (Some(3), vec![3]));
        assert!(matches!(open(dir.path()), Err(Error::InUse { .. })));
        drop(store);
        assert_eq!(open(dir.path()).unwrap().format(), Some(3));
    }

    #[test]
    fn older_directory_is_marked_before_any_kind_of_write_and_not_by_reads() {
        let writes: [fn(&DiskStorage); 4] = [
            |store| conformance::write(store, conformance::append(GroupId(1), 1..2, 1)).unwrap(),
            |store| conformance::write(store, Write::State(vec![(b"key".to_vec(), None)])).unwrap(),
            |store| store.submit_state(Box::new(vec![(b"key".to_vec(), None)]), Box::new(drop)),
            |store| store.purge(PurgeStep::RewriteState, Box::new(drop)),
        ];
        for write in writes {
            let dir = tempfile::tempdir().unwrap();
            open(dir.path()).unwrap().raise_format(5).unwrap();
            let store = open(dir.path()).unwrap();
            assert_eq!(store.get(b"key").unwrap(), None);
            assert_eq!(marks(dir.path()).unwrap(), [5]);
            write(&store);
            assert_eq!((store.format(), marks(dir.path()).unwrap()), (Some(6), vec![6]));
        }
    }

    #[test]
    fn write_is_refused_if_the_directory_cannot_be_marked() {
        let dir = tempfile::tempdir().unwrap();
        let store = open(dir.path()).unwrap();
        fs::create_dir(dir.path().join("format-6")).unwrap();
        let written = conformance::write(&store, Write::State(vec![(b"key".to_vec(), Some("value".into()))]));
        assert!(matches!(written, Err(Error::Unusable { .. })));
        assert_eq!(store.get(b"key").unwrap(), None);
    }

    #[test]
    fn builds_of_format_2_can_open_their_lock_file_until_the_format_is_raised() {
        let dir = tempfile::tempdir().unwrap();
        let open_lock = || File::options().write(true).open(dir.path().join(LOCK_FILE));
        drop(open(dir.path()).unwrap());
        assert!(open_lock().is_ok());
        // A crash has left the mark without the rest.
        fs::write(dir.path().join("format-3"), "").unwrap();
        drop(open(dir.path()).unwrap());
        assert_eq!(open_lock().unwrap_err().kind(), ErrorKind::IsADirectory);
    }

    #[test]
    fn other_formats_are_named_and_neither_opened_nor_set_aside() {
        for (file, content, expected) in [
            ("sled/conf", SLED_SETTINGS_1, ["format 1", "quorate backup"]),
            ("format-99", b"".as_slice(), ["format 99", "newer build"]),
        ] {
            let dir = tempfile::tempdir().unwrap();
            fs::create_dir(dir.path().join(SLED_DIR)).unwrap();
            fs::write(dir.path().join(file), content).unwrap();
            let before = names(dir.path());
            for error in [open(dir.path()).err().unwrap(), set_aside(dir.path()).unwrap_err()] {
                let text = error.to_string();
                assert!(expected.iter().all(|part| text.contains(part)) && !text.contains("corrupt"), "{text}");
            }
            assert_eq!(names(dir.path()), before);
        }
    }

    #[test]
    fn damaged_settings_without_a_mark_are_corrupt() {
        let dir = tempfile::tempdir().unwrap();
        drop(open(dir.path()).unwrap());
        fs::remove_file(dir.path().join("format-2")).unwrap();
        let settings = dir.path().join("sled/conf");
        let mut bytes = fs::read(&settings).unwrap();
        bytes[14] ^= 1;
        fs::write(settings, bytes).unwrap();
        assert!(matches!(open(dir.path()), Err(Error::Corrupt { .. })));
    }
}
