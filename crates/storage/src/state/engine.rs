//! Writes to the state store on its own thread, so that a checkpoint never delays the journal. Each group of writes
//! takes one flush and one fdatasync.
//!
//! On Linux, sled's own flush uses `sync_file_range`, which is not an fsync. Without the fdatasync, a power cut loses
//! acknowledged data. See docs/internals/design.md#sled.

use super::{
    StateStore, Work,
    compactor::Compactor,
    sorted::{SortedPairs, size_of_pairs},
};
use crate::{
    Error,
    admission::Bounds,
    faults::Faults,
    journal::index::Index,
    pipeline::{Backend, Job, Shared, View, state_pairs},
    space::DiskSpace,
};
use quorate_entity::GroupId;
use std::sync::Arc;

/// Disk space that a sorted file of this many bytes may need, with its index and the change of its list in sled.
pub(super) fn grown_by(bytes: u64) -> u64 {
    const LIST: u64 = 1 << 20;
    bytes.saturating_add(bytes / 4).saturating_add(LIST)
}

/// Everything the state store's writer thread owns.
pub(crate) struct RunsEngine {
    store: StateStore,
    space: DiskSpace,
    faults: Faults,
    /// The journal, which notes that a state write is durable.
    journal: Arc<Shared<Index>>,
    compactor: Compactor,
}

/// The view of the state store's pipeline. It is empty, because nobody reads queued state.
pub(crate) struct Nothing;

impl View for Nothing {
    fn bounds(&self, _: GroupId) -> Bounds {
        Bounds { entries: 0..0, purged: None }
    }

    fn admit(&mut self, _: u64, _: &Job) {}
}

impl RunsEngine {
    pub fn start(work: Work, faults: Faults, journal: Arc<Shared<Index>>) -> Result<Self, Error> {
        let (store, space) = (work.store.clone(), work.space.clone());
        let compactor = Compactor::start(work)?;
        Ok(Self { store, space, faults, journal, compactor })
    }
}

impl Backend for RunsEngine {
    type View = Nothing;

    fn commit(&mut self, jobs: &[(u64, Job)], _: &Shared<Nothing>) -> Result<(), Error> {
        if jobs.iter().all(|(_, job)| matches!(job, Job::Rewrite)) {
            self.compactor.wake();
            return Ok(());
        }
        self.faults.before_write()?;
        self.compactor.wait_while_behind();
        let changes: SortedPairs<'_> = state_pairs(jobs).collect();
        self.space.make_room(grown_by(size_of_pairs(changes.as_slice())));
        self.store.apply(changes)?;
        let epoch = self.store.epoch();
        self.faults.before_state_sync()?;
        self.store.db().sync()?;
        // Queued before anyone can ask the journal to remove the entries that this state was made from.
        self.journal.note(Job::StateReached(epoch));
        self.compactor.wake();
        Ok(())
    }
}
