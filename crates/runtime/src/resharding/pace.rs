//! Makes a copy give way to clients, but still gain on their writes.
//!
//! A parent's commits take longer when work piles up anywhere on its nodes. So the sender rests longer while they are
//! late, and less otherwise, as LEDBAT (RFC 6817) does for transfers in the background.
//!
//! A round has two parts. Its *duty* is about twice the rows that clients have written since the last one, so the copy
//! ends under any load. The admission of requests then makes room for it. The rest is *optional*, and shrinks to almost
//! nothing during an overload. The sender does not rest while a round cannot hold its duty.
//!
//! A fixed rate would be too slow for an idle cluster, and too fast for a busy one.

use std::time::Duration;

/// The size of the optional part doubles from the first of these to the second, so that the fastest commit is known
/// before the copy delays any. An overload or a failed round sets it back to the first.
const FIRST_ROUND_BYTES: usize = 4 << 10;
pub(super) const OPTIONAL_BYTES_MAX: usize = 512 << 10;
/// The size of a whole round doubles up to this. Only a failed round sets it back.
pub(super) const ROUND_BYTES_MAX: usize = 2 << 20;
/// The scan reads this many rows for each one that clients add ahead of it.
const GAIN: u64 = 2;
/// A commit is late if it takes this much longer than the fastest one. That leaves room for larger log entries, with
/// which the clients' work gets cheaper.
const DELAY_MAX: Duration = Duration::from_millis(150);
/// A commit that takes this much longer shows an overload.
const OVERLOAD_DELAY: Duration = Duration::from_millis(500);
/// Bounds of a rest, as multiples of its round.
const FACTOR_MIN: f64 = 0.5;
const FACTOR_MAX: f64 = 8.0;
/// The longest rest. A slow round may have waited, and not worked.
const REST_MAX: Duration = Duration::from_secs(5);

pub(super) struct Pace {
    fastest: Duration,
    factor: f64,
    next: RoundSize,
    /// Number of rows that the scan must read to gain on the clients.
    rows_owed: u64,
}

#[derive(Clone, Copy)]
pub(super) struct RoundSize {
    pub optional_bytes: usize,
    pub bytes_max: usize,
}

impl RoundSize {
    const FIRST: Self = Self { optional_bytes: FIRST_ROUND_BYTES, bytes_max: FIRST_ROUND_BYTES };
    pub const LARGEST: Self = Self { optional_bytes: OPTIONAL_BYTES_MAX, bytes_max: ROUND_BYTES_MAX };
}

impl Default for Pace {
    fn default() -> Self {
        Self { fastest: Duration::MAX, factor: 2.0, next: RoundSize::FIRST, rows_owed: 0 }
    }
}

impl Pace {
    pub fn next_round(&mut self) -> RoundSize {
        let optional_bytes = OPTIONAL_BYTES_MAX.min(self.next.optional_bytes * 2);
        let bytes_max = ROUND_BYTES_MAX.min(self.next.bytes_max * 2);
        std::mem::replace(&mut self.next, RoundSize { optional_bytes, bytes_max })
    }

    /// Notes the rows that clients have added ahead of the scan, and the changed rows behind it.
    pub fn note_writes(&mut self, added: u64, changed: u64) {
        self.rows_owed += GAIN * added + changed;
    }

    pub fn note_scanned(&mut self, rows: u64) {
        self.rows_owed = self.rows_owed.saturating_sub(rows);
    }

    pub fn owes_rows(&self) -> bool {
        self.rows_owed > 0
    }

    pub fn note_commit(&mut self, took: Duration) {
        self.fastest = self.fastest.min(took);
        let change = if took > self.fastest + DELAY_MAX { 1.5 } else { 0.85 };
        self.factor = (self.factor * change).clamp(FACTOR_MIN, FACTOR_MAX);
        if took > self.fastest + OVERLOAD_DELAY {
            self.next.optional_bytes = FIRST_ROUND_BYTES;
        }
    }

    /// Makes the rounds begin again with their first size.
    pub fn back_off(&mut self) {
        self.next = RoundSize::FIRST;
    }

    /// The rest after a round that has scanned rows.
    pub fn rest_after(&self, round: Duration) -> Duration {
        if self.owes_rows() { Duration::ZERO } else { round.mul_f64(self.factor).min(REST_MAX) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_slows_down_for_late_commits_but_not_for_distant_nodes() {
        let mut pace = Pace::default();
        let mut rest_ms = |commit_ms| {
            (0..20).for_each(|_| pace.note_commit(Duration::from_millis(commit_ms)));
            pace.rest_after(Duration::from_millis(500)).as_millis()
        };
        assert_eq!([rest_ms(300), rest_ms(500), rest_ms(400)], [250, 4000, 250]);
    }

    /// Each commit takes a second, and clients add 4,000 rows of 150 bytes in that time. All are ahead of the scan.
    #[test]
    fn scan_gains_on_clients_during_an_overload() {
        let (mut pace, round) = (Pace::default(), Duration::from_secs(1));
        pace.note_commit(Duration::from_millis(5));
        let (mut ahead, mut seconds) = (600_000_u64, 0);
        while ahead > 0 {
            let size = pace.next_round();
            let scanned = (pace.rows_owed + size.optional_bytes as u64 / 150).min(size.bytes_max as u64 / 150);
            pace.note_scanned(scanned);
            pace.note_commit(round);
            let passed = (round + pace.rest_after(round)).as_secs();
            pace.note_writes(4000 * passed, 0);
            ahead = if scanned >= ahead { 0 } else { ahead - scanned + 4000 * passed };
            seconds += passed;
            assert!(seconds < 180, "{ahead} rows are left");
        }
    }

    #[test]
    fn optional_part_stays_small_during_an_overload_and_grows_after_it() {
        let mut pace = Pace::default();
        let mut next_kib = |commit_ms| {
            pace.note_commit(Duration::from_millis(commit_ms));
            pace.next_round().optional_bytes >> 10
        };
        assert_eq!([10, 400, 400, 600, 600, 400, 10].map(&mut next_kib), [4, 8, 16, 4, 4, 8, 16]);
    }
}
