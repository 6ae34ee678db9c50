//! Metrics of the orders in progress: the age of the oldest one, and the number of those that need an operator.

use crate::{
    Order, Payment,
    order::{Status, lists, payment_id},
    payment,
};
use quorate_entity::{Place, newest_first};
use quorate_runtime::cluster::{OwnedShard, Unavailable};
use std::time::Duration;

const MEASURE_EVERY: Duration = Duration::from_secs(5);
/// Younger orders are not searched for, so that a search costs little as long as nothing is stuck. Also the precision of
/// the measured age.
const AGE_STEP_MS: u64 = 60_000;
/// Maximum number of orders that are counted per shard.
const COUNTED_MAX: usize = 1000;
/// Maximum number of orders with slow payments that one search skips.
const SKIPPED_MAX: usize = 32;
/// The statuses that an order leaves by itself. A backordered one waits for stock.
const IN_PROGRESS: [Status; 4] = [Status::Pending, Status::Reserved, Status::Authorized, Status::Compensating];

/// Runs as long as this node owns the shard.
pub async fn measure(shard: OwnedShard) {
    let oldest = shard.gauge("quorate_orders_oldest_seconds");
    let need_attention = shard.gauge("quorate_orders_needing_attention");
    let mut tick = tokio::time::interval(MEASURE_EVERY);
    loop {
        tick.tick().await;
        // A shard that cannot be read is reported by `places`.
        if let Ok(age_ms) = oldest_ms(|age_ms| youngest_beyond(&shard, age_ms)) {
            oldest.set(Duration::from_millis(age_ms).as_secs_f64());
        }
        if let Ok(found) = shard.places::<Order>(list_of(Status::NeedsAttention), None, COUNTED_MAX) {
            need_attention.set(found.len() as f64);
        }
    }
}

fn list_of(status: Status) -> (&'static str, &'static str) {
    (lists::STATUS, status.name())
}

/// The age of some order in progress that is at least this old. An order with a slow payment does not count, because it
/// would raise an alert for days.
fn youngest_beyond(shard: &OwnedShard, age_ms: u64) -> Result<Option<u64>, Unavailable> {
    let now_ms = shard.now_ms();
    let after = Place { order: newest_first(now_ms.saturating_sub(age_ms)), id: String::new() };
    for status in IN_PROGRESS {
        let is_paying = status == Status::Reserved;
        let limit = if is_paying { SKIPPED_MAX + 1 } else { 1 };
        for found in shard.places::<Order>(list_of(status), Some(&after), limit)? {
            if is_paying && shard.look::<Payment, _>(&payment_id(&found.id), payment::State::is_slow)? == Some(true) {
                continue;
            }
            // `newest_first` is its own inverse.
            return Ok(Some(now_ms.saturating_sub(newest_first(found.order))));
        }
    }
    Ok(None)
}

/// The highest age, up to [`AGE_STEP_MS`] too low; 0 if there is none above that. `beyond` finds any age that is at least
/// as high as its argument. The lists begin with the newest order and cannot be read backwards.
fn oldest_ms<E>(beyond: impl Fn(u64) -> Result<Option<u64>, E>) -> Result<u64, E> {
    let (mut oldest_ms, mut step_ms) = (0, AGE_STEP_MS);
    while step_ms >= AGE_STEP_MS {
        match beyond(oldest_ms + step_ms)? {
            Some(age_ms) => (oldest_ms, step_ms) = (age_ms, step_ms * 2),
            None => step_ms /= 2,
        }
    }
    Ok(oldest_ms)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{collection::vec, prelude::*};
    use std::{cell::Cell, convert::Infallible};

    const YEAR_MS: u64 = 366 * 24 * 3_600_000;

    proptest! {
        #[test]
        fn the_oldest_order_is_found_with_few_reads(ages in vec(prop_oneof![0..600_000_u64, 0..YEAR_MS], 0..50)) {
            let reads = Cell::new(0);
            let found = oldest_ms(|age_ms| {
                reads.set(reads.get() + 1);
                Ok::<_, Infallible>(ages.iter().copied().filter(|age| *age >= age_ms).min())
            });
            let (Ok(found), oldest) = (found, ages.iter().copied().max().unwrap_or(0));
            prop_assert!(found <= oldest && oldest - found < AGE_STEP_MS, "{found} of {oldest}");
            prop_assert!(reads.get() <= 200, "{} reads", reads.get());
        }
    }
}
