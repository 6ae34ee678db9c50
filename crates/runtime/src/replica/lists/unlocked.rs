//! Reads list rows while the shard goes on. Services and their gauges read lists that most entities only pass through, so
//! these lists have many deleted rows.

use crate::{
    replica::{ShardMachine, rows::scan::Pairs},
    request::Unavailable,
};
use quorate_storage::Error;

/// After so many checkpoints have disturbed a scan, it keeps the lock.
const ATTEMPTS_MAX: usize = 3;

impl ShardMachine {
    /// Up to `limit` list rows of a type with `start <= key < end`. They show all changes that were applied before the
    /// call. The inner error says that the lists of the type lack an entity.
    pub(crate) fn scan_rows(
        &self,
        entity_type: &str,
        (start, end): (&[u8], &[u8]),
        limit: usize,
    ) -> Result<Result<Pairs, Unavailable>, Error> {
        for _ in 0..ATTEMPTS_MAX {
            let (scan, version, is_whole) = self.look_mut(|state| -> Result<_, Error> {
                state.rebuild_for_rows(start)?;
                state.update_rows();
                let scan = state.overlay.detach_scan(start, end, limit);
                Ok((scan, state.overlay.stored_version(), state.unlisted.check(entity_type)))
            })?;
            let rows = scan.finish()?;
            if self.look(|state| state.overlay.stored_version()) == version {
                return Ok(is_whole.map(|()| rows));
            }
        }
        self.look_mut(|state| {
            let rows = state.scan_rows(start, end, limit)?;
            Ok(state.unlisted.check(entity_type).map(|()| rows))
        })
    }
}
