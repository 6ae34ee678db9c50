//! Makes a copy give way to clients.
//!
//! A parent's commits take longer when work piles up anywhere on its nodes. So the sender rests longer while they are
//! late, and less otherwise, as LEDBAT (RFC 6817) does for transfers in the background. While they show an overload, it
//! sends almost nothing.

use std::time::Duration;

/// A round ends when its rows have a certain size. It doubles from the first of these to the second, so that the fastest
/// commit is known before the copy delays any. An overload or a failed round sets it back to the first.
const FIRST_ROUND_BYTES: usize = 4 << 10;
pub(super) const ROUND_BYTES_MAX: usize = 512 << 10;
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
    round_bytes: usize,
}

impl Default for Pace {
    fn default() -> Self {
        Self { fastest: Duration::MAX, factor: 2.0, round_bytes: FIRST_ROUND_BYTES }
    }
}

impl Pace {
    pub fn next_round_bytes(&mut self) -> usize {
        let next = ROUND_BYTES_MAX.min(self.round_bytes * 2);
        std::mem::replace(&mut self.round_bytes, next)
    }

    pub fn note_commit(&mut self, took: Duration) {
        self.fastest = self.fastest.min(took);
        let change = if took > self.fastest + DELAY_MAX { 1.5 } else { 0.85 };
        self.factor = (self.factor * change).clamp(FACTOR_MIN, FACTOR_MAX);
        if took > self.fastest + OVERLOAD_DELAY {
            self.back_off();
        }
    }

    /// Makes the rounds begin again with their first size.
    pub fn back_off(&mut self) {
        self.round_bytes = FIRST_ROUND_BYTES;
    }

    pub fn rest_after(&self, round: Duration) -> Duration {
        round.mul_f64(self.factor).min(REST_MAX)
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

    #[test]
    fn rounds_stay_small_during_an_overload_and_grow_after_it() {
        let mut pace = Pace::default();
        let mut next_kib = |commit_ms| {
            pace.note_commit(Duration::from_millis(commit_ms));
            pace.next_round_bytes() >> 10
        };
        assert_eq!([10, 400, 400, 600, 600, 400, 10].map(&mut next_kib), [4, 8, 16, 4, 4, 8, 16]);
    }
}
