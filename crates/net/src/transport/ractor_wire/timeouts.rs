//! Lets the timeout of introductions grow for an address that needs more time, such as that of a distant node with TLS.

use parking_lot::Mutex;
use std::{collections::BTreeMap, time::Duration};
use tokio::time::Instant;

/// An introduction takes four round trips, and a link does not work with a round trip of over a second.
const GROWN_MAX: Duration = Duration::from_secs(4);
/// Maximum number of addresses that are remembered. A further one clears the list.
const ADDRESSES_MAX: usize = 1024;

/// The duration of the last introduction at each address.
#[derive(Default)]
pub(super) struct Timeouts(Mutex<BTreeMap<String, Duration>>);

/// Records its duration when it is dropped, so also after a timeout.
pub(super) struct Attempt<'a> {
    timeouts: &'a Timeouts,
    address: &'a str,
    began: Instant,
}

impl Timeouts {
    pub fn of(&self, address: &str, least: Duration) -> Duration {
        let last = self.0.lock().get(address).copied().unwrap_or_default();
        (2 * last).min(GROWN_MAX).max(least)
    }

    pub fn begin<'a>(&'a self, address: &'a str) -> Attempt<'a> {
        Attempt { timeouts: self, address, began: Instant::now() }
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        let mut durations = self.timeouts.0.lock();
        if durations.len() >= ADDRESSES_MAX {
            durations.clear();
        }
        durations.insert(self.address.to_owned(), self.began.elapsed());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeout_doubles_up_to_its_limit_and_returns_after_a_quick_answer() {
        let timeouts = Timeouts::default();
        for (last, next) in [(1, 2), (2, 4), (4, 4), (0, 1)] {
            timeouts.0.lock().insert("far:1".into(), Duration::from_secs(last));
            assert_eq!(timeouts.of("far:1", Duration::from_secs(1)), Duration::from_secs(next));
        }
    }
}
