//! Fits the size of requests to the speed of a link. A request that fills a slow link for a second makes it look dead,
//! and small requests waste a fast one.

use std::time::Duration;

const BYTES_MIN: usize = 4 << 10;
/// The size is halved if a request takes this much longer than the quickest one, and doubled below a third of that.
const DELAY_MAX: Duration = Duration::from_millis(300);

#[derive(Debug)]
pub(super) struct StepSize {
    bytes: usize,
    bytes_max: usize,
    /// It stands for the round trip, which no size can shorten.
    quickest: Duration,
}

impl StepSize {
    pub fn new(bytes: usize, bytes_max: usize) -> Self {
        Self { bytes, bytes_max, quickest: Duration::MAX }
    }

    pub fn get(&self) -> usize {
        self.bytes
    }

    /// Records a request that was answered.
    pub fn took(&mut self, bytes: usize, time: Duration) {
        self.quickest = self.quickest.min(time);
        let delay = time - self.quickest;
        if delay > DELAY_MAX {
            self.failed();
        } else if delay < DELAY_MAX / 3 {
            self.bytes = self.bytes.max(bytes.saturating_mul(2)).min(self.bytes_max);
        }
    }

    pub fn failed(&mut self) {
        self.bytes = (self.bytes / 2).max(BYTES_MIN).min(self.bytes_max);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The size after many requests over a link with this round trip and rate.
    fn settled(round_trip_ms: u64, bytes_per_ms: usize) -> usize {
        let mut size = StepSize::new(32 << 10, 1 << 20);
        size.took(0, Duration::from_millis(round_trip_ms));
        for _ in 0..20 {
            size.took(size.get(), Duration::from_millis(round_trip_ms + (size.get() / bytes_per_ms) as u64));
        }
        size.get()
    }

    #[test]
    fn size_follows_the_rate_of_a_link_and_not_its_round_trip() {
        assert_eq!([1, 700].map(|round_trip_ms| settled(round_trip_ms, 100_000)), [1 << 20; 2]);
        assert_eq!([1, 700].map(|round_trip_ms| settled(round_trip_ms, 250)), [32 << 10; 2]);
        assert_eq!(settled(1, 30), 8 << 10);
    }
}
