//! Selects the tiers to merge by their sizes, and sets the pace of merges. All functions are pure.

use std::{ops::Range, time::Duration};

/// Minimum number of tiers for a merge.
const TIERS_MIN: usize = 4;
/// The same during a burst of writes. Each pair is then rewritten less often, and a read looks at more filters.
const BURST_TIERS_MIN: usize = 12;
/// A partition has a burst while its newest tier has at least this size, and the next one is not overdue.
const BURST_BYTES: u64 = 256 << 10;
/// The next tier is overdue after the time that the last ones took together, within these bounds. With many shards, each
/// one gets a tier only now and then, however busy the node is.
const BURST_PAUSE: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(60)];
/// A store with more partitions than this rests between merges. Partitions that fill at one rate are all due at once, and
/// their merges would take a whole processor for minutes.
const FEW_PARTITIONS: usize = 16;
/// A rest lasts this many times as long as the merge before it, and at most for `REST_MAX`.
const REST_FACTOR: u32 = 2;
const REST_MAX: Duration = Duration::from_secs(5);
/// There is no rest while a merge of this number of tiers is due.
const OVERDUE_TIERS: usize = 2 * BURST_TIERS_MIN;
/// A merged tier is not lasting if its partition is more than this many times as large.
const LASTING_SHARE: u64 = 32;
/// Writes of state wait a little while a merge of this number of tiers is due.
pub(super) const BEHIND_TIERS: usize = 2 * OVERDUE_TIERS;
/// A merge divides its partition into about this many pieces, so it needs room for a small share of it.
const PIECES: u64 = 64;
const PIECE_BYTES_MAX: u64 = 128 << 20;

/// The size of the files that a merge writes.
pub(super) fn piece_bytes(partition_bytes: u64, piece_bytes_min: u64) -> u64 {
    (partition_bytes / PIECES).min(PIECE_BYTES_MAX).max(piece_bytes_min)
}

/// Selects the tiers to merge next, from their sizes, oldest first (tiered compaction). These are the newest tiers, as
/// long as the next older one is not larger than all of them together. So each pair is rewritten only about as often
/// as the store's size triples. The first two may differ by a factor of two, or tiers that get smaller would pile up.
pub(super) fn pick(sizes: &[u64]) -> Option<Range<usize>> {
    let mut sum = 0;
    let mut start = sizes.len();
    while let Some(older) = start.checked_sub(1) {
        let older_max = match sizes.len() - start {
            0 => u64::MAX,
            1 => 2 * sum,
            _ => sum,
        };
        if sizes[older] > older_max {
            break;
        }
        sum += sizes[older];
        start = older;
    }
    (sizes.len() - start >= TIERS_MIN).then_some(start..sizes.len())
}

/// Returns `true` if a merge of this number of tiers should wait for more. `ages` are those of the partition's last tiers,
/// oldest first.
pub(super) fn should_wait(tiers: usize, newest_bytes: u64, ages: [Duration; TIERS_MIN]) -> bool {
    let ([oldest, .., newest], [shortest, longest]) = (ages, BURST_PAUSE);
    tiers < BURST_TIERS_MIN
        && newest_bytes >= BURST_BYTES
        && newest <= oldest.saturating_sub(newest).clamp(shortest, longest)
}

/// The rest after a merge that took this long. `partitions` has the sizes of each partition's tiers.
pub(super) fn rest_after(merge: Duration, partitions: &[Vec<u64>]) -> Duration {
    let is_overdue = |sizes: &Vec<u64>| pick(sizes).is_some_and(|due| due.len() >= OVERDUE_TIERS);
    if partitions.len() <= FEW_PARTITIONS || partitions.iter().any(is_overdue) {
        return Duration::ZERO;
    }
    REST_MAX.min(merge * REST_FACTOR)
}

/// Returns `true` if the merge of these tiers is worth the time of zstd. A small tier takes little of the disk, and is soon
/// merged again.
pub(super) fn is_lasting(sizes: &[u64], merged: Range<usize>) -> bool {
    sizes[merged].iter().sum::<u64>() >= sizes.iter().sum::<u64>() / LASTING_SHARE
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_small_share_of_a_partition_is_not_lasting() {
        assert!(is_lasting(&[1, 1, 1, 1], 0..4));
        assert!(is_lasting(&[100, 1, 1, 1, 1], 1..5));
        assert!(!is_lasting(&[1000, 1, 1, 1, 1], 1..5));
    }

    #[test]
    fn a_merge_waits_only_while_large_tiers_keep_coming_and_are_few() {
        let (large, now, later) = (BURST_BYTES, [Duration::ZERO; 4], [Duration::from_secs(3); 4]);
        assert!(should_wait(11, large, now));
        assert!(!should_wait(12, large, now) && !should_wait(4, large - 1, now) && !should_wait(4, large, later));
    }

    #[test]
    fn a_merge_waits_longer_for_tiers_that_come_slowly_but_not_beyond_a_minute() {
        let waits = |ages: [u64; 4]| should_wait(4, BURST_BYTES, ages.map(Duration::from_secs));
        assert!(waits([60, 50, 40, 30]) && !waits([61, 51, 41, 31]));
        assert!(waits([900, 600, 300, 60]) && !waits([900, 600, 300, 61]));
    }

    #[test]
    fn merges_rest_only_with_many_partitions_and_while_none_is_overdue() {
        let rest_s = |merge_s, partitions: usize, tiers_of_last| {
            let mut sizes = vec![vec![1; 12]; partitions - 1];
            sizes.push(vec![1; tiers_of_last]);
            rest_after(Duration::from_secs(merge_s), &sizes).as_secs()
        };
        assert_eq!([rest_s(1, 17, 23), rest_s(60, 17, 23), rest_s(1, 16, 23), rest_s(1, 17, 24)], [2, 5, 0, 0]);
    }

    #[test]
    fn tiers_of_a_size_are_merged_and_much_larger_ones_left_alone() {
        assert_eq!(pick(&[]), None);
        assert_eq!(pick(&[1, 1, 1]), None);
        assert_eq!(pick(&[1, 1, 1, 1]), Some(0..4));
        assert_eq!(pick(&[64, 1, 1, 1, 1]), Some(1..5));
        assert_eq!(pick(&[64, 7, 1, 1, 1]), None);
        assert_eq!(pick(&[64, 16, 4, 1, 1, 2]), Some(2..6));
        assert_eq!(pick(&[13, 12, 11, 10]), Some(0..4));
    }

    /// Writing `n` tiers of one size leaves few tiers, and rewrites each pair only a few times.
    #[test]
    fn the_number_of_tiers_and_the_work_stay_logarithmic() {
        let (mut sizes, mut written) = (Vec::new(), 0u64);
        for _ in 0..4096 {
            sizes.push(1u64);
            while let Some(range) = pick(&sizes) {
                let merged = sizes.drain(range).sum();
                written += merged;
                sizes.push(merged);
            }
            assert!(sizes.len() < 24, "{sizes:?}");
        }
        assert!(written < 4096 * 7, "{written} pairs written for 4096");
    }
}
