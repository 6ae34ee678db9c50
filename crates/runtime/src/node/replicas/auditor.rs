//! The auditor of a node. It continuously checks the applied state of the node's replicas, a few entities at a time. It
//! also reports the differences that `comparison` has found.
//!
//! ```text
//! tick ─▶ every shard: changed entities ───────────┬─▶ invariants hold? ── no ─▶ frozen
//!     └─▶ one shard in turn: the next stored ones ─┘
//! ```
//!
//! The auditor never changes stored data.

use crate::{
    node::{
        audit::{findings, shards, violations},
        events::Feed,
        every_second::every,
    },
    replication::Machine as _,
    routing::InCluster,
};
use std::{sync::Arc, time::Duration};
use tokio::time::Instant;

/// Changed entities checked per shard and tick.
const CHANGED_STEP: usize = 256;
/// Stored entities checked per tick.
const STORED_STEP: usize = 128;
/// The time that those checks may take per tick, for all shards together. Ticks are left out after a longer step.
const STORED_WORK: Duration = Duration::from_millis(4);

/// Runs until the node stops.
pub async fn run(member: InCluster, feed: Arc<Feed>, period: Duration) {
    if period.is_zero() {
        return;
    }
    let mut tick = every(period);
    let mut sweep = Sweep::default();
    loop {
        tick.tick().await;
        let mut hosts = shards(member.router.serving_hosts());
        hosts.retain(|host| !host.machine().is_barred());
        for host in &hosts {
            if let Err(error) = host.machine().audit_changed(CHANGED_STEP) {
                tracing::error!(shard = %host.shard(), %error, "cannot audit changed entities");
            }
            tokio::task::yield_now().await;
        }
        let frozen: usize = hosts.iter().map(|host| host.machine().frozen_count()).sum();
        metrics::gauge!("quorate_entities_frozen").set(frozen as f64);
        if let Some(host) = sweep.next_turn(hosts.len()).map(|turn| &hosts[turn]) {
            let began = Instant::now();
            if let Err(error) = host.machine().audit_stored(STORED_STEP) {
                tracing::error!(shard = %host.shard(), %error, "cannot audit stored entities");
            }
            sweep.owed = began.elapsed();
        }
        let hosts = member.router.serving_hosts();
        if violations(&hosts) > 0 || feed.has_violations() {
            feed.note_violations(findings(hosts));
        }
    }
}

/// Lets the shards take turns in the check of stored entities, and bounds its cost.
#[derive(Default)]
struct Sweep {
    turns: usize,
    /// The work for which the next ticks must pay.
    owed: Duration,
}

impl Sweep {
    /// The index of the shard whose turn it is at this tick.
    fn next_turn(&mut self, shards: usize) -> Option<usize> {
        self.owed = self.owed.saturating_sub(STORED_WORK);
        if shards == 0 || !self.owed.is_zero() {
            return None;
        }
        self.turns += 1;
        Some(self.turns % shards)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shards_take_turns_and_a_long_step_costs_later_ticks() {
        let mut sweep = Sweep::default();
        assert_eq!([(); 4].map(|()| sweep.next_turn(3)), [Some(1), Some(2), Some(0), Some(1)]);
        sweep.owed = STORED_WORK * 250;
        assert_eq!((1..).find(|_| sweep.next_turn(3).is_some()), Some(250));
    }
}
