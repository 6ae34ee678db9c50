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
    is_overloaded: bool,
}

impl Default for Pace {
    fn default() -> Self {
        Self { fastest: Duration::MAX, factor: 2.0, round_bytes: FIRST_ROUND_BYTES, is_overloaded: false }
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
        self.is_overloaded = took > self.fastest + OVERLOAD_DELAY;
        if self.is_overloaded {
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

    /// The rest after a round that has sent only changes. They pile up during a rest, and would fill every round.
    pub fn rest_after_changes(&self, round: Duration) -> Duration {
        if self.is_overloaded { self.rest_after(round) } else { round.mul_f64(FACTOR_MIN).min(REST_MAX) }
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
    fn changes_wait_long_only_during_an_overload() {
        let mut pace = Pace::default();
        let mut rests = |commit_ms| {
            pace.note_commit(Duration::from_millis(commit_ms));
            pace.rest_after_changes(Duration::from_millis(500)).as_millis() > 250
        };
        assert_eq!([rests(10), rests(300), rests(600), rests(300)], [false, false, true, false]);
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
