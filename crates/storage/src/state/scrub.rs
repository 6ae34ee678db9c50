//! Checks all sorted files again and again, a part at a time, because damage to data that nobody reads would stay
//! unnoticed until the other replicas are lost, too.

use super::{
    StateStore,
    run::{Cursor, Run, Source},
};
use crate::Error;
use std::sync::atomic::Ordering;

/// Bytes per step.
const STEP_BYTES: usize = 1 << 20;

/// The place of a scrub: it goes through the sorted files by id, and through each in key order.
#[derive(Debug, Default)]
pub(super) struct Scrub {
    run: u64,
    /// The next key of this sorted file.
    from: Vec<u8>,
    /// The present round ends at this id. Newer sorted files are left for the next round, so that every round ends.
    end: u64,
}

impl Scrub {
    /// The place that a scrub would have reached after this many steps. With the seconds of the wall clock as the steps,
    /// a scrub continues after a restart, and nothing is stored for that.
    pub fn after(steps: u64, store: &StateStore) -> Self {
        let mut runs = store.runs();
        runs.sort_by_key(|run| run.entry.id);
        let steps_of = |run: &Run| run.entry.plain_bytes.div_ceil(STEP_BYTES as u64);
        let mut left = steps.checked_rem(runs.iter().map(|run| steps_of(run)).sum()).unwrap_or(0);
        let reached = runs.iter().find(|run| left.checked_sub(steps_of(run)).map(|rest| left = rest).is_none());
        let run = reached.map_or(0, |run| run.entry.id);
        Self { run, from: Vec::new(), end: store.0.next_run.load(Ordering::Relaxed) }
    }

    /// Checks the next part.
    pub fn step(&mut self, store: &StateStore) -> Result<(), Error> {
        let runs = store.runs().into_iter().filter(|run| (self.run..self.end).contains(&run.entry.id));
        let Some(run) = runs.min_by_key(|run| run.entry.id) else {
            *self = Self { end: store.0.next_run.load(Ordering::Relaxed), ..Self::default() };
            return Ok(());
        };
        let id = run.entry.id;
        if id != self.run {
            self.from.clear();
        }
        let mut cursor = Cursor::seek(run, &self.from, Source::File)?;
        let mut bytes = 0;
        while bytes < STEP_BYTES && cursor.key().is_some() {
            bytes += cursor.block_bytes();
            cursor.next_block()?;
        }
        (self.run, self.from) = match cursor.key() {
            Some(key) => (id, key.to_vec()),
            None => (id + 1, Vec::new()),
        };
        Ok(())
    }
}
