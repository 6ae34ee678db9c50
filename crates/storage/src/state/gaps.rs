//! Finds gaps: long ranges of keys that are all deleted.
//!
//! A scan must pass each deletion, and the values that it hides. Queues leave many of them in one place, which can be a
//! small share of the partition. So the compactor cuts a gap out of all tiers, and the next scan passes nothing there.
//!
//! Scans, merges and the estimates of garbage note where a gap may begin. New deletions are soon merged, so a gap of many
//! small rows is cut before it grows long, even if nobody scans it.

use super::{
    manifest::{Partition, partition},
    merge::{Merge, PAIR_COST_BYTES},
    run::Source,
    tier::Tier,
};
use crate::Error;
use parking_lot::Mutex;
use std::{collections::BTreeSet, sync::Arc};

/// Deletions in a row are a gap if passing them costs this much: see [`Merge::cost_bytes`].
pub(super) const GAP_BYTES: u64 = 256 << 10;
/// So many deletions in a row are a gap, unless an older tier has live pairs between them.
const GAP_DELETIONS: u64 = GAP_BYTES / (2 * PAIR_COST_BYTES);
/// A longer gap is cut in several steps.
const STEP_BYTES_MAX: u64 = 64 << 20;
/// Further keys are dropped. The next scan notes them again.
const NOTED_MAX: usize = 64;

/// The keys at which a gap may begin.
#[derive(Debug, Default)]
pub(super) struct Gaps(Mutex<BTreeSet<(Partition, Vec<u8>)>>);

/// The end of a gap, or of its first part.
pub(super) struct End {
    /// The first key after it; `None` if the partition has none.
    pub key: Option<Vec<u8>>,
    /// True if that key is deleted, too.
    pub continues: bool,
}

impl Gaps {
    /// Notes that a gap may begin at `from`, in the partition of the `deleted` key.
    pub fn note(&self, deleted: &[u8], from: &[u8]) {
        let mut noted = self.0.lock();
        if noted.len() < NOTED_MAX {
            noted.insert((partition(deleted), from.to_vec()));
        }
    }

    pub fn take(&self) -> Option<(Partition, Vec<u8>)> {
        self.0.lock().pop_first()
    }
}

/// Counts the consecutive deletions that a merge writes, and notes a possible gap when they are many.
#[derive(Default)]
pub(super) struct DeletionsInRow {
    first: Vec<u8>,
    count: u64,
}

impl DeletionsInRow {
    pub fn add(&mut self, key: &[u8], is_deletion: bool, gaps: &Gaps) {
        self.count = if is_deletion { self.count + 1 } else { 0 };
        if self.count == 1 {
            key.clone_into(&mut self.first);
        } else if self.count > GAP_DELETIONS {
            gaps.note(key, &self.first);
            self.count = 0;
        }
    }
}

/// The end of the gap that begins at `from`; `None` if no gap begins there.
pub(super) fn find_end(tiers: &[Arc<Tier>], from: &[u8]) -> Result<Option<End>, Error> {
    let mut pairs = Merge::seek(tiers, from, Source::File)?;
    let mut passed_bytes = 0;
    while passed_bytes < STEP_BYTES_MAX && matches!(pairs.pair(), Some((_, None))) {
        passed_bytes += pairs.cost_bytes();
        pairs.advance()?;
    }
    let key = pairs.pair().map(|(key, _)| key.to_vec());
    Ok((passed_bytes >= GAP_BYTES).then(|| End { key, continues: matches!(pairs.pair(), Some((_, None))) }))
}
