//! The state store of a directory, whichever [`StateEngine`] it has.

use super::{
    Error, Options, StateEngine, StateRead,
    faults::Faults,
    journal::index::Index,
    pipeline::{Pipeline, Poison, Shared},
    purge::RewriteRequest,
    recover::{RUNS_DIR, SLED_DIR, unusable},
    sled_state::{self, SledEngine, SledState},
    space::DiskSpace,
    state::{LISTS_SEGMENT_BYTES, ListDb, Nothing, RunsEngine, StateStore, Work},
    state_engine,
};
use bytes::Bytes;
use crossbeam_channel::Receiver;
use quorate_entity::GroupId;
use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

const SNAPSHOT_BYTES: u64 = 1 << 20;

/// A state store that is open and checked, but has no writer thread yet.
pub(super) enum OpenedState {
    Runs { store: StateStore, runs_dir: PathBuf },
    Sled(sled_state::Writer),
}

/// Reads a state store.
pub(super) enum AnyState {
    Runs(StateStore),
    Sled(SledState),
}

/// Disk space that sled may take when the store in `dir` is opened: it fills up its last segment and writes a snapshot.
/// The engine `sled` may also have to complete a write.
pub(super) fn open_bytes(dir: &Path, options: &Options) -> u64 {
    let may_be_sled = options.state_engine == StateEngine::Sled || state_engine::is_sled(dir).unwrap_or(false);
    SNAPSHOT_BYTES + if may_be_sled { sled_state::GROWTH_BYTES } else { LISTS_SEGMENT_BYTES as u64 }
}

impl OpenedState {
    /// Opens or creates the state store of the data directory `dir`.
    pub fn open(
        dir: &Path,
        engine: StateEngine,
        options: &Options,
        space: &DiskSpace,
        poison: Poison,
    ) -> Result<Self, Error> {
        let (sled_dir, runs_dir) = (dir.join(SLED_DIR), dir.join(RUNS_DIR));
        let cache_bytes_max = options.cache_bytes_max.as_u64();
        if engine == StateEngine::Sled {
            return sled_state::Writer::open(&sled_dir, cache_bytes_max, space.clone(), poison).map(Self::Sled);
        }
        let store = StateStore::open(ListDb::open(&sled_dir)?, &runs_dir, options, poison)?;
        Ok(Self::Runs { store, runs_dir })
    }

    /// Number of the last write.
    pub fn epoch(&self) -> u64 {
        match self {
            Self::Runs { store, .. } => store.epoch(),
            Self::Sled(writer) => writer.epoch(),
        }
    }

    /// Deletes the files that the store does not need. Call this only if its state is known to be the newest.
    pub fn delete_leftovers(&self) -> Result<(), Error> {
        match self {
            Self::Runs { store, runs_dir } => {
                store.db().delete_leftover()?;
                store.delete_unnamed().map_err(|e| unusable(runs_dir, &e))
            }
            Self::Sled(_) => Ok(()),
        }
    }

    /// Starts the writer thread. It notes every durable write in the `journal`, and rewrites the state for each of the
    /// `rewrites`.
    pub fn start(
        self,
        options: &Options,
        space: DiskSpace,
        faults: Faults,
        journal: Arc<Shared<Index>>,
        rewrites: Receiver<RewriteRequest>,
        poison: Poison,
    ) -> Result<(AnyState, Pipeline<Nothing>), Error> {
        const THREAD: &str = "storage-state";
        match self {
            Self::Runs { store, .. } => {
                let closing = Arc::default();
                let work = Work { store: store.clone(), space, rewrites, poison: poison.clone(), closing };
                let engine = RunsEngine::start(work, faults, journal)?;
                Ok((AnyState::Runs(store), Pipeline::start(THREAD, Nothing, options, poison, engine)?))
            }
            Self::Sled(writer) => {
                let state = AnyState::Sled(writer.state().clone());
                let engine = SledEngine { writer, faults, journal, rewrites, waiting: None };
                Ok((state, Pipeline::start(THREAD, Nothing, options, poison, engine)?))
            }
        }
    }
}

impl AnyState {
    pub fn engine(&self) -> StateEngine {
        match self {
            Self::Runs(_) => StateEngine::Runs,
            Self::Sled(_) => StateEngine::Sled,
        }
    }

    pub fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        match self {
            Self::Runs(store) => store.get(key),
            Self::Sled(state) => state.get(key),
        }
    }

    pub fn scan(&self, start: &[u8], end: &[u8], limit: usize) -> Result<Vec<(Vec<u8>, Bytes)>, Error> {
        match self {
            Self::Runs(store) => store.scan(start..end, limit),
            Self::Sled(state) => state.scan(start..end, limit),
        }
    }

    pub fn pin(&self, group: GroupId) -> Arc<dyn StateRead> {
        match self {
            Self::Runs(store) => store.pin(group),
            Self::Sled(state) => state.pin(group),
        }
    }

    /// sled's tree, for tests that damage it.
    #[cfg(test)]
    pub fn tree(&self) -> sled::Tree {
        match self {
            Self::Runs(store) => store.tree(),
            Self::Sled(state) => state.tree(),
        }
    }
}
