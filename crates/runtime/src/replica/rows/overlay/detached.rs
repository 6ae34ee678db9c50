//! A scan that reads the store without the lock of the applied state, because it may pass any number of deleted rows.
//!
//! ```text
//! lock: copy the changes in the range ─▶ no lock: read the store ─▶ lock: check that no checkpoint has begun
//! ```

use super::{Overlay, Pairs, merge};
use quorate_storage::{Error, StateChange, StateRead};
use std::sync::Arc;

pub struct DetachedScan<'a> {
    store: Arc<dyn StateRead>,
    prefix: Vec<u8>,
    range: (&'a [u8], &'a [u8]),
    limit: usize,
    changes: Vec<StateChange>,
}

impl Overlay {
    /// The rows in the store. Later checkpoints change them.
    pub(crate) fn without_changes(&self) -> Self {
        Self::at(self.storage.clone(), self.group, self.generation)
    }

    /// Begins [`Overlay::scan_as_stored`]. Its result is valid if [`Overlay::stored_version`] has not changed by its end.
    pub(crate) fn detach_scan<'a>(&self, start: &'a [u8], end: &'a [u8], limit: usize) -> DetachedScan<'a> {
        let changes = self.changes(start, end, limit);
        DetachedScan { store: self.reads.clone(), prefix: self.prefix.clone(), range: (start, end), limit, changes }
    }

    /// Changes before the store gets rows that this overlay does not have yet.
    pub(crate) fn stored_version(&self) -> (u32, u64) {
        (self.generation, self.checkpoints)
    }
}

impl DetachedScan<'_> {
    pub fn finish(self) -> Result<Pairs, Error> {
        let merged = merge((&*self.store, &self.prefix), self.range, self.limit, self.changes)?;
        Ok(merged.map(|(key, (value, _))| (key, value)).collect())
    }
}
