//! The auditor of a node. It continuously checks the applied state of the node's replicas, a few entities at a time. It
//! also reports the differences that `comparison` has found.
//!
//! ```text
//! tick ─▶ every shard: changed entities ───────────┬─▶ invariants hold? ── no ─▶ frozen
//!     └─▶ one shard in turn: the next stored ones ─┘
//! ```
//!
//! The auditor never changes stored data.

use super::{Node, events::Feed};
use crate::{
    owner::ShardHost,
    replica::{StateHash, integrity::audit::Broken},
    replication::Machine as _,
    routing::InCluster,
};
use quorate_entity::{EntityKey, GroupId, NodeId, ShardId};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::time::Instant;

/// Changed entities checked per shard and tick.
const CHANGED_STEP: usize = 256;
/// Stored entities checked per tick.
const STORED_STEP: usize = 128;
/// The time that those checks may take per tick, for all shards together. Ticks are left out after a longer step.
const STORED_WORK: Duration = Duration::from_millis(4);

/// A broken invariant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Violation {
    /// CONSERVATION: the state of an entity is inconsistent. The entity is frozen.
    Conservation {
        /// The frozen entity.
        entity: EntityKey,
        /// The entity's version at the check.
        version: u64,
        /// The error from `Entity::check`.
        detail: String,
    },
    /// DETERMINISTIC-APPLY: another node's replica differs from this one's.
    StateHash {
        /// The node with the other replica.
        peer: NodeId,
        /// The first compared log entry after which the hashes differ.
        index: u64,
    },
}

/// A broken invariant that this node has found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The shard in which the invariant is broken.
    pub shard: ShardId,
    /// The invariant, with the details.
    pub violation: Violation,
    /// In milliseconds since the epoch.
    pub found_at_ms: u64,
}

/// The running hash of one of this node's replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShardHash {
    /// The shard of the replica.
    pub shard: ShardId,
    /// The hashes after its last applied entry and after some earlier ones.
    pub hash: StateHash,
}

/// Runs until the node stops.
pub(super) async fn run(member: InCluster, feed: Arc<Feed>, period: Duration) {
    if period.is_zero() {
        return;
    }
    let mut tick = tokio::time::interval(period);
    tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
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

/// The replicas without that of the catalog, sorted by shard.
fn shards(mut hosts: Vec<Arc<ShardHost>>) -> Vec<Arc<ShardHost>> {
    hosts.retain(|host| host.group().id() != GroupId::CATALOG);
    hosts.sort_unstable_by_key(|host| host.group().id());
    hosts
}

impl Node {
    pub fn findings(&self) -> Vec<Finding> {
        findings(self.hosts())
    }

    pub fn violations(&self) -> usize {
        violations(&self.hosts())
    }

    pub fn state_hashes(&self) -> Vec<ShardHash> {
        let hash = |host: &Arc<ShardHost>| ShardHash { shard: host.shard(), hash: host.machine().state_hash() };
        shards(self.hosts()).iter().map(hash).collect()
    }
}

fn findings(mut hosts: Vec<Arc<ShardHost>>) -> Vec<Finding> {
    hosts.sort_unstable_by_key(|host| host.group().id());
    let frozen =
        hosts.iter().flat_map(|host| host.machine().frozen().into_iter().map(|one| finding(host.shard(), one)));
    frozen.chain(hosts.iter().flat_map(|host| differences(host))).collect()
}

fn violations(hosts: &[Arc<ShardHost>]) -> usize {
    hosts.iter().map(|host| host.machine().frozen_count() + differences(host).len()).sum()
}

/// One finding for each replica that differs from this one.
fn differences(host: &ShardHost) -> Vec<Finding> {
    let mut by_peer = BTreeMap::new();
    for ((peer, _), difference) in host.machine().standing(|standing| standing.differences.clone()) {
        let violation = Violation::StateHash { peer, index: difference.index };
        by_peer.entry(peer).or_insert(Finding { shard: host.shard(), violation, found_at_ms: difference.found_at_ms });
    }
    by_peer.into_values().collect()
}

fn finding(shard: ShardId, broken: Broken) -> Finding {
    let Broken { entity, version, detail, found_at_ms } = broken;
    Finding { shard, violation: Violation::Conservation { entity, version, detail }, found_at_ms }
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
