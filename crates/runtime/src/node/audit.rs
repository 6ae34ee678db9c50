//! The auditor of a node. It continuously checks the applied state of the node's replicas, a few entities at a time,
//! and compares their running hashes with those of its peers.
//!
//! ```text
//! tick ─▶ every shard: changed entities ─▶ invariants hold? ── no ─▶ frozen
//!     └─▶ one shard in turn: the next stored entities, and its hash ─▶ equal on the peers? ── no ─▶ reported
//! ```
//!
//! A difference between replicas belongs to no single entity, so nothing is frozen for it. The auditor never changes
//! stored data.

use super::{Node, events::Feed, parts::InCluster};
use crate::{
    clock::now_ms,
    owner::ShardHost,
    replica::{StateHash, audit::Broken, running_hash::Compared},
};
use parking_lot::Mutex;
use quorate_entity::{EntityKey, GroupId, NodeId, ShardId};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// Changed entities checked per shard and tick.
const CHANGED_STEP: usize = 256;
/// Stored entities checked per tick.
const STORED_STEP: usize = 128;
const PEER_TIMEOUT: Duration = Duration::from_secs(2);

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

/// Differences that still exist, by shard and peer: the first entry after which each was seen, and the time.
#[derive(Clone, Default)]
pub(super) struct Differences(Arc<Mutex<ByReplica>>);

type ByReplica = BTreeMap<(ShardId, NodeId), (u64, u64)>;

impl Differences {
    /// Records the result of a comparison with a peer.
    fn note(&self, shard: ShardId, peer: NodeId, compared: Compared) {
        let mut known = self.0.lock();
        match compared {
            Compared::Incomparable => {}
            Compared::Same => drop(known.remove(&(shard, peer))),
            Compared::DifferAt(index) => {
                known.entry((shard, peer)).or_insert_with(|| {
                    metrics::counter!("quorate_invariant_violations_total", "invariant" => "state_hash").increment(1);
                    tracing::error!(%shard, %peer, index, "this node's replica and its peer's differ");
                    (index, now_ms())
                });
            }
        }
    }
}

/// Removes the differences of replicas that no longer exist, on this node or on the peer.
fn remove_stale(member: &InCluster, differences: &Differences) {
    let is_there = |shard: &ShardId, peer: &NodeId| {
        let placement = member.router.placement(GroupId(shard.0));
        member.router.host(GroupId(shard.0)).is_some() && placement.is_some_and(|placement| placement.is_on(*peer))
    };
    differences.0.lock().retain(|(shard, peer), _| is_there(shard, peer));
}

/// Runs until the node stops.
pub(super) async fn run(member: InCluster, differences: Differences, feed: Arc<Feed>, period: Duration) {
    if period.is_zero() {
        return;
    }
    let mut tick = tokio::time::interval(period);
    tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    for turn in 0.. {
        tick.tick().await;
        let hosts = shards(member.router.hosts());
        for host in &hosts {
            if let Err(error) = host.machine().audit_changed(CHANGED_STEP) {
                tracing::error!(shard = %shard_of(host), %error, "cannot audit changed entities");
            }
            tokio::task::yield_now().await;
        }
        let frozen: usize = hosts.iter().map(|host| host.machine().frozen_count()).sum();
        metrics::gauge!("quorate_entities_frozen").set(frozen as f64);
        if let Some(host) = hosts.get(turn % hosts.len().max(1)) {
            if let Err(error) = host.machine().audit_stored(STORED_STEP) {
                tracing::error!(shard = %shard_of(host), %error, "cannot audit stored entities");
            }
            compare(&member, &differences, host).await;
        }
        remove_stale(&member, &differences);
        let hosts = shards(member.router.hosts());
        if violations(&hosts, &differences) > 0 || feed.has_violations() {
            feed.note_violations(findings(&hosts, &differences));
        }
    }
}

async fn compare(member: &InCluster, differences: &Differences, host: &ShardHost) {
    let Some(placement) = member.router.placement(host.group().id()) else { return };
    for peer in placement.replicas.into_iter().filter(|peer| *peer != member.node) {
        let theirs = member.router.state_hash_at(peer, host.group().id(), PEER_TIMEOUT).await;
        // A peer that does not answer is asked again in the next turn.
        if let Some(theirs) = theirs {
            differences.note(shard_of(host), peer, host.machine().state_hash().compare(&theirs));
        }
    }
}

/// The replicas without that of the catalog, sorted by shard.
fn shards(mut hosts: Vec<Arc<ShardHost>>) -> Vec<Arc<ShardHost>> {
    hosts.retain(|host| host.group().id() != GroupId::CATALOG);
    hosts.sort_unstable_by_key(|host| host.group().id());
    hosts
}

fn shard_of(host: &ShardHost) -> ShardId {
    ShardId(host.group().id().0)
}

impl Node {
    pub fn findings(&self) -> Vec<Finding> {
        findings(&shards(self.hosts()), &self.differences)
    }

    pub fn violations(&self) -> usize {
        violations(&shards(self.hosts()), &self.differences)
    }

    pub fn state_hashes(&self) -> Vec<ShardHash> {
        let hash = |host: &Arc<ShardHost>| ShardHash { shard: shard_of(host), hash: host.machine().state_hash() };
        shards(self.hosts()).iter().map(hash).collect()
    }
}

fn findings(hosts: &[Arc<ShardHost>], differences: &Differences) -> Vec<Finding> {
    let mut findings = Vec::new();
    for host in hosts {
        let shard = shard_of(host);
        findings.extend(host.machine().frozen().into_iter().map(|broken| finding(shard, broken)));
    }
    let differences = differences.0.lock();
    findings.extend(differences.iter().map(|((shard, peer), (index, found_at_ms))| Finding {
        shard: *shard,
        violation: Violation::StateHash { peer: *peer, index: *index },
        found_at_ms: *found_at_ms,
    }));
    findings
}

fn violations(hosts: &[Arc<ShardHost>], differences: &Differences) -> usize {
    let frozen: usize = hosts.iter().map(|host| host.machine().frozen_count()).sum();
    frozen + differences.0.lock().len()
}

fn finding(shard: ShardId, broken: Broken) -> Finding {
    let Broken { entity, version, detail, found_at_ms } = broken;
    Finding { shard, violation: Violation::Conservation { entity, version, detail }, found_at_ms }
}

#[cfg(test)]
mod tests;
