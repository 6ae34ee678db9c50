//! Gives each member its own time for a purge, without coordination.
//!
//! ```text
//! clock:  0 ────── period ────── 2 × period ──▶
//!         a   b   c   a   b   c   a
//! ```

/// A member's place in the period.
pub(super) struct Slot {
    /// Half of `storage.purge_after`.
    pub period_ms: u64,
    /// The number of members with a lower id.
    pub rank: u64,
    pub members: u64,
}

impl Slot {
    /// The time of the purge after the one that began at `last_ms`; `None` if it is due.
    pub fn wait_until_ms(&self, last_ms: u64, now_ms: u64) -> Option<u64> {
        // A last purge far in the future was timed by a wrong clock, so it may be long ago.
        let earliest_ms = last_ms.saturating_sub(self.period_ms / 2);
        let due_ms = self.due_ms(last_ms, now_ms);
        (earliest_ms..due_ms).contains(&now_ms).then_some(due_ms)
    }

    /// It is at most one and a quarter periods after `last_ms`.
    fn due_ms(&self, last_ms: u64, now_ms: u64) -> u64 {
        let latest_ms = last_ms.saturating_add(self.period_ms);
        if self.members < 2 || self.period_ms == 0 {
            return latest_ms;
        }
        let width_ms = self.period_ms / self.members;
        let offset_ms = width_ms * self.rank.min(self.members - 1);
        let since_slot_ms = last_ms.saturating_sub(offset_ms) % self.period_ms;
        // A node that has just started or purged does not purge at once.
        let due_ms = last_ms.saturating_add((self.period_ms - since_slot_ms).max(width_ms / 2));
        // Nodes miss their slots together if they are stopped, or if the members change.
        let is_missed = now_ms > due_ms.saturating_add(width_ms / 2);
        if is_missed { latest_ms.saturating_add(offset_ms / 4) } else { due_ms }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PERIOD: u64 = 1_200;

    fn slot(rank: u64) -> Slot {
        Slot { period_ms: PERIOD, rank, members: 3 }
    }

    /// The beginning of the next purge of a node that runs from `from` on.
    fn next(slot: &Slot, last: u64, from: u64) -> u64 {
        (from..).find(|now| slot.wait_until_ms(last, *now).is_none()).unwrap()
    }

    #[test]
    fn members_that_began_together_purge_apart_and_within_the_period() {
        for began in (10 * PERIOD..11 * PERIOD).step_by(37) {
            let mut all = Vec::new();
            for rank in 0..3 {
                let mut last = began;
                for _ in 0..4 {
                    let now = next(&slot(rank), last, last);
                    assert!((PERIOD / 6..=PERIOD).contains(&(now - last)), "{last} to {now}");
                    all.push(now);
                    last = now;
                }
                assert_eq!(last % PERIOD, rank * PERIOD / 3);
            }
            all.sort_unstable();
            assert!(all.windows(2).all(|pair| pair[1] - pair[0] >= PERIOD / 6), "{all:?}");
        }
    }

    #[test]
    fn members_that_missed_their_slots_purge_apart_unless_they_are_overdue() {
        let last = 10 * PERIOD + 1_100;
        assert_eq!([0, 1, 2].map(|rank| next(&slot(rank), last, last + 1_150) - last), [1_200, 1_300, 1_400]);
        assert!((0..3).all(|rank| slot(rank).wait_until_ms(last, last + PERIOD * 5 / 4).is_none()));
    }

    #[test]
    fn single_node_waits_a_whole_period_unless_its_clock_was_wrong() {
        let alone = Slot { period_ms: PERIOD, rank: 0, members: 1 };
        assert_eq!(alone.wait_until_ms(5_000, 5_000), Some(6_200));
        assert_eq!(alone.wait_until_ms(5_000, 4_000), None);
    }
}
