//! The broken invariants of a node's replicas: the entities that the auditor has frozen, and the differences that
//! `comparison` has found.

use crate::{
    owner::ShardHost,
    replica::{StateHash, integrity::audit::Broken},
};
use quorate_entity::{EntityKey, GroupId, NodeId, ShardId};
use std::{collections::BTreeMap, sync::Arc};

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

/// The replicas without that of the catalog, sorted by shard.
pub fn shards(mut hosts: Vec<Arc<ShardHost>>) -> Vec<Arc<ShardHost>> {
    hosts.retain(|host| host.group().id() != GroupId::CATALOG);
    hosts.sort_unstable_by_key(|host| host.group().id());
    hosts
}

pub fn state_hashes(hosts: Vec<Arc<ShardHost>>) -> Vec<ShardHash> {
    let hash = |host: &Arc<ShardHost>| ShardHash { shard: host.shard(), hash: host.machine().state_hash() };
    shards(hosts).iter().map(hash).collect()
}

pub fn findings(mut hosts: Vec<Arc<ShardHost>>) -> Vec<Finding> {
    hosts.sort_unstable_by_key(|host| host.group().id());
    let frozen =
        hosts.iter().flat_map(|host| host.machine().frozen().into_iter().map(|one| finding(host.shard(), one)));
    frozen.chain(hosts.iter().flat_map(|host| differences(host))).collect()
}

pub fn violations(hosts: &[Arc<ShardHost>]) -> usize {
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
