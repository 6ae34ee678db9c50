//! [`Workers`]: the workers of a queue, by the names that they give.
//!
//! They are only in memory. A new owner finds busy workers in their leases, and idle ones ask it within seconds.

use super::running::Tally;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Maximum number of workers that are kept per queue.
const WORKERS_MAX: usize = 1000;
/// A worker without a task is shown for this time after its last request.
const RECENT_MS: u64 = 60_000;

/// The time at which each worker last asked for tasks, or extended a lease.
#[derive(Default)]
pub struct Workers(BTreeMap<String, u64>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Worker {
    pub name: String,
    pub last_seen_ms: u64,
    pub running: usize,
}

impl Workers {
    pub fn see(&mut self, name: &str, at_ms: u64) {
        if let Some(seen_ms) = self.0.get_mut(name) {
            *seen_ms = at_ms.max(*seen_ms);
            return;
        }
        self.0.insert(name.to_owned(), at_ms);
        self.truncate(WORKERS_MAX);
    }

    /// Drops the workers that have been silent longest.
    pub fn truncate(&mut self, workers_max: usize) {
        while self.0.len() > workers_max
            && let Some(oldest) = self.0.iter().min_by_key(|(_, seen_ms)| **seen_ms).map(|(name, _)| name.clone())
        {
            self.0.remove(&oldest);
        }
    }

    pub fn has_recent(&self, now_ms: u64) -> bool {
        self.0.values().any(|seen_ms| is_recent(*seen_ms, now_ms))
    }

    /// The workers that have a task or were seen of late, sorted by name.
    pub fn present(&self, running: &Tally, now_ms: u64) -> Vec<Worker> {
        let all = self.0.iter().map(|(name, at_ms)| Worker {
            name: name.clone(),
            last_seen_ms: *at_ms,
            running: running.get(name),
        });
        all.filter(|worker| worker.running > 0 || is_recent(worker.last_seen_ms, now_ms)).collect()
    }
}

fn is_recent(seen_ms: u64, now_ms: u64) -> bool {
    now_ms < seen_ms.saturating_add(RECENT_MS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn worker_that_was_silent_longest_makes_room() {
        let mut workers = Workers::default();
        (0..=WORKERS_MAX as u64).for_each(|number| workers.see(&number.to_string(), number));
        let present = workers.present(&Tally::default(), 2000);
        assert_eq!((present.len(), present[0].name.as_str()), (WORKERS_MAX, "1"));
        workers.truncate(1);
        assert_eq!(Vec::from_iter(workers.0.into_values()), [WORKERS_MAX as u64]);
    }
}
