//! The choice of the engine that keeps a directory's state. It is made once, when the directory is created.
//!
//! An empty file in sled's directory marks the engine `sled`. So the mark is copied, moved and lost together with the
//! state. A directory without it has the engine `runs`.

use super::{access, format, recover::SLED_DIR};
use serde::{Deserialize, Serialize};
use std::{
    fmt,
    fs::{self, File},
    io,
    os::unix::fs::OpenOptionsExt as _,
    path::Path,
};

const SLED_MARK: &str = "engine-sled";

/// The engine of the state store. Nodes with different engines form one cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum StateEngine {
    /// Sorted files, which are merged in the background. This is the faster engine.
    #[default]
    Runs,
    /// Every event and every state is a pair in sled.
    Sled,
}

impl fmt::Display for StateEngine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Runs => "runs",
            Self::Sled => "sled",
        })
    }
}

/// Returns the engine of `dir`, which this process has locked. A new store gets the `wanted` one.
pub(super) fn choose(dir: &Path, wanted: StateEngine, has_journal: bool) -> io::Result<StateEngine> {
    let sled_dir = dir.join(SLED_DIR);
    let is_marked = is_sled(dir)?;
    let is_new = !has_journal && fs::read_dir(&sled_dir)?.next().is_none();
    let engine = match (is_new, is_marked) {
        (true, _) => wanted,
        (false, true) => StateEngine::Sled,
        (false, false) => StateEngine::Runs,
    };
    if engine == StateEngine::Sled {
        // Builds of format 2 know only the engine `runs`. The format stays, because it tells what the cluster has
        // stored.
        format::lock_out_format_2(dir)?;
        if !is_marked {
            mark_sled(&sled_dir)?;
        }
    }
    if engine != wanted {
        tracing::warn!(
            "`storage.state_engine` is \"{wanted}\", but {} was created with \"{engine}\" and keeps that engine: set \
             \"{engine}\", or start this node on an empty directory with --replace to change the engine",
            dir.display()
        );
    }
    Ok(engine)
}

/// Durably marks a directory of sled as the one with the state.
pub(super) fn mark_sled(sled_dir: &Path) -> io::Result<()> {
    File::options().write(true).create_new(true).mode(access::FILE_MODE).open(sled_dir.join(SLED_MARK))?;
    File::open(sled_dir)?.sync_all()
}

/// Returns `true` if `dir` has a store with the engine `sled`.
pub(super) fn is_sled(dir: &Path) -> io::Result<bool> {
    dir.join(SLED_DIR).join(SLED_MARK).try_exists()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        DiskStorage, Error, Options, StateRead as _, Storage as _, Write, conformance::write, copy_store,
        recover::LOCK_FILE, set_aside,
    };
    use StateEngine::{Runs, Sled};

    fn open(dir: &Path, state_engine: StateEngine) -> Result<DiskStorage, Error> {
        DiskStorage::open(dir, &Options { state_engine, ..Options::default() })
    }

    fn create(dir: &Path, engine: StateEngine) {
        write(&open(dir, engine).unwrap(), Write::State(vec![(b"key".to_vec(), Some("value".into()))])).unwrap();
    }

    #[test]
    fn directory_and_its_copy_keep_their_engine_until_the_store_is_set_aside() {
        for (engine, other) in [(Runs, Sled), (Sled, Runs)] {
            let root = tempfile::tempdir().unwrap();
            let (dir, copy) = (root.path().join("data"), root.path().join("copy"));
            create(&dir, engine);
            copy_store(&dir, &copy).unwrap();
            for dir in [&dir, &copy] {
                let store = open(dir, other).unwrap();
                assert_eq!((store.state_engine(), store.get(b"key").unwrap()), (engine, Some("value".into())));
            }
            set_aside(&dir).unwrap();
            let store = open(&dir, other).unwrap();
            assert_eq!((store.state_engine(), store.get(b"key").unwrap()), (other, None));
        }
    }

    #[test]
    fn builds_of_format_2_cannot_open_the_lock_file_of_a_sled_directory() {
        let dir = tempfile::tempdir().unwrap();
        let store = open(dir.path(), Sled).unwrap();
        assert_eq!(store.format(), Some(2));
        assert!(matches!(open(dir.path(), Sled), Err(Error::InUse { .. })));
        let refused = File::options().write(true).open(dir.path().join(LOCK_FILE)).unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::IsADirectory);
    }

    #[test]
    fn smallest_reserve_holds_a_segment_of_a_sled_directory_whatever_the_setting() {
        let dir = tempfile::tempdir().unwrap();
        create(dir.path(), Sled);
        // Opening fills up the first segment.
        drop(open(dir.path(), Sled).unwrap());
        let taken = fs::metadata(dir.path().join("sled/db")).unwrap().len();
        assert!(taken > 1 << 20 && taken < crate::any_state::open_bytes(dir.path(), &Options::default()), "{taken}");
    }

    #[test]
    fn sled_directory_without_its_mark_is_corrupt_and_not_empty() {
        let dir = tempfile::tempdir().unwrap();
        create(dir.path(), Sled);
        fs::remove_file(dir.path().join(SLED_DIR).join(SLED_MARK)).unwrap();
        assert!(matches!(open(dir.path(), Sled), Err(Error::Corrupt { .. })));
    }
}
