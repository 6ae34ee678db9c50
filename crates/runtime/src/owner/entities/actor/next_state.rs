//! Applies a decision's events to the actor's state, unless that would leave the entity in a dead end: with a state that
//! is too large or nested too deeply, or with a history from which its state cannot be rebuilt.

use super::EntityActor;
use crate::{
    replica::{
        entry::{Change, EncodedEvents},
        registry::{Events, State},
    },
    request::Unavailable,
};
use quorate_entity::{
    Effect,
    codec::{self, LEVELS_MAX, STATE_BYTES_MAX},
};

/// A state up to this size is measured with every change, in bytes.
const SMALL_BYTES: usize = 4 << 10;
/// A larger state is measured after changes of this fraction of its size, so the cost per change is constant.
const MEASURE_DIVISOR: usize = 4;
/// The estimate assumes at least this growth of the state per byte of its changes.
const GROWTH_MIN: usize = 2;
/// Every state is measured after this number of changes, because small ones can add a level each.
const UNMEASURED_MAX: usize = 256;
/// A state with more levels is measured with every change.
const SHALLOW_LEVELS: u16 = 32;

/// Estimates the encoded size of a state between two measurements.
#[derive(Default)]
pub struct StateSize {
    measured_bytes: usize,
    /// Size of the changes since the measurement.
    changed_bytes: usize,
    /// Recent growth of the state per byte of its changes.
    growth: usize,
    /// Number of changes since the measurement.
    changes: usize,
    is_deep: bool,
    /// True until the first measurement of a state that had events when its actor started.
    is_unknown: bool,
}

impl StateSize {
    pub fn of_version(version: u64) -> Self {
        Self { is_unknown: version > 0, ..Self::default() }
    }

    /// True if the state was small, and has changed little since. See [`quorate_entity::Entity::IS_PREDICTABLE`].
    fn stays_small(&self, added_bytes: usize) -> bool {
        !self.is_unknown && self.measured_bytes + self.changed_bytes + added_bytes <= SMALL_BYTES
    }

    fn is_due(&self, added_bytes: usize) -> bool {
        let changed_bytes = self.changed_bytes + added_bytes;
        self.measured_bytes <= SMALL_BYTES
            || self.is_deep
            || self.changes >= UNMEASURED_MAX
            || changed_bytes >= self.measured_bytes / MEASURE_DIVISOR
            || self.measured_bytes.saturating_add(changed_bytes.saturating_mul(self.growth)) > STATE_BYTES_MAX
    }

    fn record(&mut self, measured_bytes: usize, added_bytes: usize) {
        let growth = measured_bytes.saturating_sub(self.measured_bytes) / (self.changed_bytes + added_bytes).max(1);
        *self = Self {
            measured_bytes,
            growth: (growth * GROWTH_MIN).max(self.growth / 2).max(GROWTH_MIN),
            ..Self::default()
        };
    }

    fn skip(&mut self, added_bytes: usize) {
        self.changed_bytes += added_bytes;
        self.changes += 1;
    }
}

impl EntityActor {
    /// Applies the events of a change, whose encoded size is `bytes`. After an error the state is unchanged.
    pub(super) fn evolve(
        &mut self,
        change: &Change<EncodedEvents>,
        events: &Events,
        bytes: usize,
    ) -> Result<(), Unavailable> {
        const SAME_TYPE: &str = "state and events have the actor's type";
        if change.effects.contains(&Effect::Erase) {
            self.entity_type.evolve_decided(&mut self.state, events).expect(SAME_TYPE);
            (self.state, self.size) = (self.entity_type.empty(), StateSize::default());
            return Ok(());
        }
        if change.events.is_empty() {
            return Ok(());
        }
        let forgets = change.base_version > 0 && change.effects.contains(&Effect::ForgetHistory);
        let stays_small = self.entity_type.is_predictable() && self.size.stays_small(bytes);
        if !forgets && (stays_small || !self.size.is_due(bytes)) {
            self.entity_type.evolve_decided(&mut self.state, events).expect(SAME_TYPE);
            self.size.skip(bytes);
            return Ok(());
        }
        let mut next = self.entity_type.copy(&self.state);
        self.entity_type.evolve_decided(&mut next, events).expect(SAME_TYPE);
        if forgets && !self.entity_type.follows_from(&next, events) {
            let detail = "it has `Effect::forget_history`, but its events alone lead to another state than the whole \
                          history does; add an event that contains the whole state";
            return Err(Unavailable::InvalidDecision { key: self.key.to_string(), detail: detail.into() });
        }
        let Some(next_bytes) = self.measure(&next) else { return self.take_if_no_deeper(next) };
        // An earlier build may have left a state above the limit. That one must be able to shrink.
        if next_bytes > STATE_BYTES_MAX && self.measure(&self.state).is_none_or(|before| next_bytes > before) {
            let key = &self.key;
            let detail = format!("the state of {key} would take {next_bytes} bytes; the limit is {STATE_BYTES_MAX}");
            return Err(Unavailable::Invalid { detail });
        }
        self.size.record(next_bytes, bytes);
        self.size.is_deep = next_bytes > SMALL_BYTES && self.entity_type.is_deeper(&next, SHALLOW_LEVELS);
        self.state = next;
        Ok(())
    }

    /// Refuses a state that is nested too deeply. If the present one is as deep, the entity may go on and shrink.
    fn take_if_no_deeper(&mut self, next: State) -> Result<(), Unavailable> {
        let all: Vec<u16> = (0..=LEVELS_MAX).collect();
        let levels = |state| all.partition_point(|levels| self.entity_type.is_deeper(state, *levels));
        if self.measure(&self.state).is_some() || levels(&next) > levels(&self.state).min(LEVELS_MAX.into()) {
            return Err(Unavailable::Invalid { detail: codec::too_deep(&self.key) });
        }
        (self.state, self.size) = (next, StateSize::default());
        Ok(())
    }

    /// `None` if the state is nested too deeply.
    fn measure(&self, state: &State) -> Option<usize> {
        match self.entity_type.save_in_buffer(state) {
            Ok(saved) => Some(saved.as_ref().len()),
            Err(codec::Error::TooLarge { bytes, .. }) => Some(bytes),
            Err(error) if error.is_too_deep() => None,
            // A state that cannot be encoded is never stored, so it has no limit. This size makes attempts rare.
            Err(_) => Some(STATE_BYTES_MAX / 2),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Grows a state by equal changes up to the limit. Returns the number of changes and of measurements.
    fn fill(change_bytes: usize, growth_bytes: usize) -> (usize, usize) {
        let (mut size, mut measurements) = (StateSize::default(), 0);
        let changes = STATE_BYTES_MAX / growth_bytes;
        for change in 1..=changes {
            match size.is_due(change_bytes) {
                true => {
                    size.record(change * growth_bytes, change_bytes);
                    measurements += 1;
                }
                false => size.skip(change_bytes),
            }
        }
        assert!(size.is_due(change_bytes), "the change that crosses the limit is measured");
        (changes, measurements)
    }

    #[test]
    fn large_state_is_rarely_measured_but_always_at_the_limit() {
        let (changes, measurements) = fill(120, 50);
        assert!(measurements * 50 < changes, "{measurements} of {changes}");
        fill(60, 1_000);
        fill(60, 100_000);
    }

    #[test]
    fn state_counts_as_small_only_if_it_is_new_or_was_measured() {
        assert!(StateSize::of_version(0).stays_small(100));
        let mut size = StateSize::of_version(7);
        assert!(!size.stays_small(1));
        size.record(1000, 1);
        size.skip(3000);
        assert!(size.stays_small(96) && !size.stays_small(97));
    }
}
