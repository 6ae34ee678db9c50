//! Metrics of a shard that its owner measures: waiting effects and dead letters.

use crate::{
    owner::Session,
    replica::applied::{AppliedState, Delivery},
};
use quorate_entity::ShardId;
use std::{collections::VecDeque, sync::Arc, time::Duration};
use tokio::time::Instant;

const MEASURE_EVERY: Duration = Duration::from_secs(1);
/// Maximum number of [`TellAges::seen`]. Beyond it, ages are less exact.
const TELL_MARKS_MAX: usize = 3600;
/// Maximum number of steps in which stored dead letters are counted before one measurement.
const COUNT_STEPS_MAX: usize = 256;

/// A metric with the label `shard`. It is 0 once this is dropped, because the next owner reports the value.
pub struct ShardGauge(metrics::Gauge);

impl ShardGauge {
    pub(crate) fn new(name: &'static str, shard: ShardId) -> Self {
        Self(metrics::gauge!(name, "shard" => shard.to_string()))
    }

    /// Replaces the value of the metric.
    pub fn set(&self, value: f64) {
        self.0.set(value);
    }
}

impl Drop for ShardGauge {
    fn drop(&mut self) {
        self.0.set(0.0);
    }
}

/// Runs until the session ends.
pub async fn measure(session: Arc<Session>) {
    let gauge = |name| ShardGauge::new(name, session.shard);
    let (pending, oldest) = (gauge("quorate_outbox_pending"), gauge("quorate_outbox_oldest_seconds"));
    let letters = gauge("quorate_dead_letters");
    let mut ages = TellAges::default();
    let mut tick = tokio::time::interval(MEASURE_EVERY);
    loop {
        tick.tick().await;
        count_letters(&session).await;
        let (waiting, dead, last, first_tell) = session
            .machine
            .look(|state| (state.outbox.len(), state.letters.count(), state.meta.next_effect, ages.first_tell(state)));
        pending.set(waiting as f64);
        letters.set(dead as f64);
        oldest.set(ages.oldest(first_tell, last, Instant::now()).as_secs_f64());
    }
}

/// Continues the count of the dead letters that the replica had when it opened.
async fn count_letters(session: &Session) {
    for _ in 0..COUNT_STEPS_MAX {
        match session.machine.look_mut(|state| state.letters.count_more(&state.overlay)) {
            Ok(true) => tokio::task::yield_now().await,
            Ok(false) => return,
            Err(error) => {
                tracing::warn!(shard = %session.shard, %error, "the dead letters cannot be counted");
                return;
            }
        }
    }
}

/// Measures how long the oldest tell has been in the outbox. Tells have no time of their own, but their numbers grow.
#[derive(Default)]
struct TellAges {
    /// No tell has a lower number.
    from: u64,
    /// The last effect number at some earlier times.
    seen: VecDeque<(u64, Instant)>,
}

impl TellAges {
    fn first_tell(&self, state: &AppliedState) -> Option<u64> {
        let is_tell = |delivery: &Delivery| delivery.tell().is_some();
        state.outbox.range(self.from..).find(|(_, outgoing)| is_tell(&outgoing.delivery)).map(|(number, _)| *number)
    }

    /// The age of `first_tell`. `last` is the last effect number that was given.
    fn oldest(&mut self, first_tell: Option<u64>, last: u64, now: Instant) -> Duration {
        self.from = first_tell.unwrap_or(last + 1);
        while self.seen.front().is_some_and(|(number, _)| *number < self.from) {
            self.seen.pop_front();
        }
        if first_tell.is_some() && self.seen.len() < TELL_MARKS_MAX {
            self.seen.push_back((last, now));
        }
        self.seen.front().map_or(Duration::ZERO, |(_, at)| now - *at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_age_is_that_of_the_oldest_tell_and_not_of_the_backlog() {
        let (mut ages, start) = (TellAges::default(), Instant::now());
        let mut age = |first, last, second| ages.oldest(first, last, start + Duration::from_secs(second)).as_secs();
        assert_eq!(age(None, 7, 0), 0);
        assert_eq!(age(Some(8), 10, 1), 0);
        assert_eq!(age(Some(8), 20, 2), 1);
        assert_eq!(age(Some(8), 20, 5), 4);
        assert_eq!(age(Some(11), 30, 6), 4, "the next one came a second later");
        assert_eq!(age(None, 30, 7), 0);
        assert_eq!(age(Some(31), 31, 8), 0);
    }
}
