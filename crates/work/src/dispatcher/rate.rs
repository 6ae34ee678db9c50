//! [`Rate`]: the limit of leases per second.

use std::{sync::Arc, time::Duration};
use tokio::time::Instant;

/// Limits the number of leases per second. It allows small bursts, so that batches stay possible at high rates.
#[derive(Default)]
pub struct Rate {
    tokens: f64,
    at: Option<Instant>,
    /// The tasks whose leases began last, together.
    latest: Vec<Arc<str>>,
}

/// The longest burst, as a part of the leases of one second.
const BURST: f64 = 0.1;

impl Rate {
    /// A rate that allowed no further lease at this time.
    pub fn used_up_at(at: Option<Instant>) -> Self {
        Self { at, ..Self::default() }
    }

    /// The number of leases that may begin now, up to `wanted`. If it is none, the time of the next one.
    pub fn allowed(&mut self, per_second: f64, wanted: usize, now: Instant) -> Result<usize, Instant> {
        let burst = (per_second * BURST).max(1.0);
        let passed = self.at.map_or(f64::INFINITY, |at| now.duration_since(at).as_secs_f64());
        self.tokens = (self.tokens + passed * per_second).min(burst);
        self.at = Some(now);
        match self.tokens {
            tokens if tokens >= 1.0 => Ok(wanted.min(tokens as usize)),
            tokens => Err(now + Duration::from_secs_f64((1.0 - tokens) / per_second)),
        }
    }

    /// Counts the leases of these tasks. [`Rate::allowed`] must have allowed them.
    pub fn spend(&mut self, ids: Vec<Arc<str>>) {
        if !ids.is_empty() {
            self.tokens -= ids.len() as f64;
            self.latest = ids;
        }
    }

    /// Undoes the lease of a task that has not started. Returns `false` if a later lease has begun: the next one would
    /// then come too soon after that one.
    pub fn refund(&mut self, id: &str) -> bool {
        let Some(position) = self.latest.iter().position(|latest| **latest == *id) else { return false };
        self.latest.swap_remove(position);
        self.tokens += 1.0;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_kept_over_any_second() {
        let began = Instant::now();
        for (per_second, most) in [(0.5, 1), (1.0, 2), (20.0, 22), (1000.0, 1100)] {
            let (mut rate, mut now, mut leases) = (Rate::default(), began, Vec::new());
            while now < began + Duration::from_secs(5) {
                match rate.allowed(per_second, 50, now) {
                    Ok(count) => {
                        rate.spend(vec!["task".into(); count]);
                        leases.extend(std::iter::repeat_n(now, count));
                    }
                    Err(at) => now = at.max(now + Duration::from_micros(1)),
                }
            }
            let within = |from: &Instant| {
                leases.iter().filter(|at| (*from..*from + Duration::from_secs(1)).contains(at)).count()
            };
            let busiest = leases.iter().map(within).max().expect("some leases");
            assert!(busiest <= most, "{busiest} in one second at {per_second}");
            assert!(leases.len() as f64 >= 4.9 * per_second, "{} in 5 s at {per_second}", leases.len());
        }
    }

    #[test]
    fn only_the_latest_lease_is_refunded_and_only_once() {
        let mut rate = Rate::default();
        let first = Instant::now();
        let second = first + Duration::from_secs(2);
        for (id, now) in [("first", first), ("second", second)] {
            assert_eq!(rate.allowed(0.5, 5, now), Ok(1));
            rate.spend(vec![id.into()]);
        }
        rate.spend(Vec::new());
        assert!(!rate.refund("first"));
        assert!(rate.allowed(0.5, 5, second).is_err());
        assert!(rate.refund("second") && !rate.refund("second"));
        assert_eq!(rate.allowed(0.5, 5, second + Duration::from_secs(9)), Ok(1));
    }
}
