//! The limits of a journal that is kept beyond `journal_kept` and `journal_kept_for`, because a replica needs it.
//!
//! The limits are sizes and ages, because the sizes of entries differ by a factor of a thousand. If a node kept
//! everything that a replica lacks, one dead node would fill the disks of the others.

use crate::Options;

/// The journal grows to at most this many times `journal_kept`. A start reads all of it.
const FACTOR: u64 = 16;
/// A smaller `journal_kept` is the operator's limit. `node.memory_max` never lowers it this far.
const KEPT_BYTES_MIN: u64 = 16 << 20;
/// The memory for one run of entries, in all tables of the journal.
const RUN_BYTES: u64 = 90;

#[derive(Debug)]
pub(crate) struct Extension {
    bytes_max: u64,
    /// The index takes no more memory than it may for `journal_kept`, which is half of that size.
    runs_max: u64,
}

impl Extension {
    /// `disk_bytes` is the journal's share of the disk.
    pub fn new(options: &Options, disk_bytes: u64) -> Self {
        let kept = options.journal_kept.as_u64();
        let is_limited = kept < KEPT_BYTES_MIN || options.journal_kept_for < Options::default().journal_kept_for;
        let bytes_max = if is_limited { 0 } else { kept.saturating_mul(FACTOR).min(disk_bytes) };
        Self { bytes_max, runs_max: kept / 2 / RUN_BYTES }
    }

    /// True if a journal of this size is within the limits, and smaller than the state that snapshots would move.
    pub fn allows(&self, journal_bytes: u64, runs: usize, state_bytes: u64) -> bool {
        journal_bytes < self.bytes_max.min(state_bytes) && (runs as u64) < self.runs_max
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytesize::{ByteSize, GIB};
    use std::time::Duration;

    #[test]
    fn journal_grows_within_the_state_the_disk_the_time_of_a_start_and_the_memory() {
        let on_disk = |disk_bytes| Extension::new(&Options::default(), disk_bytes);
        let large = on_disk(100 * GIB);
        assert!(large.allows(2 * GIB - 1, 700_000, 50 * GIB));
        assert!(!large.allows(2 * GIB, 0, 50 * GIB));
        assert!(!large.allows(GIB, 750_000, 50 * GIB));
        assert!(!large.allows(GIB, 0, GIB));
        assert!(!large.allows(0, 0, 0), "the size of the state is unknown");
        assert!(!on_disk(GIB).allows(GIB, 0, 50 * GIB));
    }

    #[test]
    fn small_settings_stay_limits() {
        let allows = |options: Options| Extension::new(&options, GIB).allows(0, 0, GIB);
        assert!(allows(Options { journal_kept: ByteSize::mib(16), ..Options::default() }));
        assert!(!allows(Options { journal_kept: ByteSize::mib(15), ..Options::default() }));
        assert!(!allows(Options { journal_kept_for: Duration::from_secs(60), ..Options::default() }));
    }
}
