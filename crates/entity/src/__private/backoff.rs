//! The one formula for pauses that grow with each failure.

use std::time::Duration;

/// The pause `first`, doubled this many times, and at most `max`.
pub fn backoff(first: Duration, max: Duration, doublings: u32) -> Duration {
    first.saturating_mul(2_u32.saturating_pow(doublings)).min(max)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_doubles_up_to_its_maximum_and_never_overflows() {
        let pause = |doublings| backoff(Duration::from_millis(5), Duration::from_millis(30), doublings).as_millis();
        assert_eq!([0, 1, 2, 3, 32, u32::MAX].map(pause), [5, 10, 20, 30, 30, 30]);
        assert_eq!(backoff(Duration::MAX, Duration::MAX, 1), Duration::MAX);
    }
}
