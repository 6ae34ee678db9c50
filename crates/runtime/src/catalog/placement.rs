//! Assigns shards to nodes.
//!
//! Assigning the shards in turn to the sorted nodes would move nearly all of them at each join. The price of balancing
//! after the hashing is that a join moves about twice as many replicas as the new node needs.
//!
//! Zones have no weights, because weights could silently put two replicas of a shard into one zone. They have no
//! hierarchy, because clusters of this size need none.

mod owners;

use super::{Layout, Member, Placement};
use quorate_entity::{GroupId, NodeId};
use std::collections::BTreeMap;

/// How much a node's number of replicas may differ from the average. A smaller value moves more replicas at a join.
const TOLERANCE_PERCENT: usize = 10;

/// Places each of `shards` shards on `replication_factor` of the members, and the catalog on 3 or 5. If there are
/// fewer members, all of them are used.
///
/// Replicas are chosen by rendezvous hashing (Thaler and Ravishankar, 1996), so every node computes the same result,
/// and a change of members moves few replicas. No zone gets a second replica while another zone has none.
///
/// The busiest node limits a cluster, and with few shards per node hashing gives some nodes twice their share. So
/// replicas are then moved towards an even share, where the zones allow it. Preferred owners are balanced, too.
pub fn plan(members: &[Member], shards: u16, replication_factor: usize) -> Vec<Placement> {
    let mut members: Vec<&Member> = members.iter().collect();
    members.sort_unstable_by_key(|member| member.node);
    let mut drafts: Vec<Draft<'_>> =
        (0..shards).map(|shard| Draft::hashed(GroupId(shard), &members, replication_factor.max(1))).collect();
    let total: usize = drafts.iter().map(|draft| draft.replicas.len()).sum();
    let nodes = members.len().max(1);
    even_out(&mut drafts, (total * (100 + TOLERANCE_PERCENT)).div_ceil(100 * nodes));
    even_out(&mut drafts, total * (100 - TOLERANCE_PERCENT) / (100 * nodes));
    let replicas: Vec<Vec<NodeId>> = drafts.iter().map(|draft| ids(&draft.replicas)).collect();
    let preferred = owners::choose(&replicas, replicas.len().div_ceil(nodes));
    let shards = (0..shards).map(GroupId).zip(replicas).zip(preferred);
    let shards = shards.map(|((group, replicas), preferred)| placement(group, replicas, preferred));
    std::iter::once(catalog(&members)).chain(shards).collect()
}

impl Layout {
    /// Like [`plan`], for the groups of this layout.
    pub fn plan(self, members: &[Member], replication_factor: u8) -> Vec<Placement> {
        let all = plan(members, self.shards, usize::from(replication_factor));
        let shards = all.into_iter().filter(|placement| placement.group != GroupId::CATALOG);
        shards.map(|placement| Placement { group: self.group(placement.group.shard()), ..placement }).collect()
    }
}

/// The replicas of a shard while they are chosen.
struct Draft<'a> {
    /// All members, in the order of their hashes with this shard.
    ranked: Vec<&'a Member>,
    replicas: Vec<&'a Member>,
}

impl<'a> Draft<'a> {
    fn hashed(group: GroupId, members: &[&'a Member], count: usize) -> Self {
        let mut ranked = members.to_vec();
        ranked.sort_by_cached_key(|member| std::cmp::Reverse(affinity(group, member.node)));
        Self { replicas: spread(ranked.clone(), count), ranked }
    }

    /// True if `to` has no replica yet, and the replicas would be spread over as many zones as before.
    fn can_move(&self, from: &Member, to: &Member) -> bool {
        let is_in_zone = |member: &Member| member.zone.is_some() && member.zone == to.zone;
        self.replicas.iter().all(|replica| replica.node != to.node)
            && (is_in_zone(from) || !self.replicas.iter().copied().any(is_in_zone))
    }
}

/// Moves replicas from nodes that hold more than `level` to nodes that hold fewer.
fn even_out(drafts: &mut [Draft<'_>], level: usize) {
    let mut held: BTreeMap<NodeId, usize> = BTreeMap::new();
    for replica in drafts.iter().flat_map(|draft| &draft.replicas) {
        *held.entry(replica.node).or_default() += 1;
    }
    for draft in drafts {
        for at in (0..draft.replicas.len()).rev() {
            let from = draft.replicas[at];
            let count = |member: &Member| held.get(&member.node).copied().unwrap_or(0);
            if count(from) > level
                && let Some(to) = draft.ranked.iter().copied().find(|to| count(to) < level && draft.can_move(from, to))
            {
                draft.replicas[at] = to;
                *held.entry(from.node).or_default() -= 1;
                *held.entry(to.node).or_default() += 1;
            }
        }
    }
}

fn catalog(members: &[&Member]) -> Placement {
    let of = |count| ids(&spread(members.to_vec(), count));
    let mut replicas = of(match members.len() {
        count @ 0..=2 => count,
        3..=4 => 3,
        _ => 5,
    });
    // If the other zones are small, three of five voters may be in one zone. With three voters this can be avoided.
    if replicas.len() == 5 && has_majority_in_one_zone(&replicas, members) {
        replicas = Some(of(3)).filter(|three| !has_majority_in_one_zone(three, members)).unwrap_or(replicas);
    }
    let preferred = replicas.first().copied().unwrap_or_default();
    placement(GroupId::CATALOG, replicas, preferred)
}

fn placement(group: GroupId, mut replicas: Vec<NodeId>, preferred: NodeId) -> Placement {
    replicas.sort_unstable();
    Placement { group, replicas, preferred, epoch: 0 }
}

fn has_majority_in_one_zone(voters: &[NodeId], members: &[&Member]) -> bool {
    let zone_of = |voter: &NodeId| members.iter().find(|m| m.node == *voter).and_then(|member| member.zone.as_deref());
    let in_zone = |zone| voters.iter().filter(|voter| zone_of(voter) == Some(zone)).count();
    voters.iter().filter_map(zone_of).any(|zone| in_zone(zone) * 2 > voters.len())
}

/// Selects `count` members (or all, if there are fewer). Each step takes the first member from a zone with the fewest
/// selected members. A member without a zone counts as a separate zone.
fn spread(mut ranked: Vec<&Member>, count: usize) -> Vec<&Member> {
    let mut taken: Vec<&Member> = Vec::with_capacity(count);
    while taken.len() < count {
        let given = |member: &Member| taken.iter().filter(|t| t.zone.is_some() && t.zone == member.zone).count();
        let Some(next) = (0..ranked.len()).min_by_key(|at| given(ranked[*at])) else { break };
        taken.push(ranked.remove(next));
    }
    taken
}

fn ids(members: &[&Member]) -> Vec<NodeId> {
    members.iter().map(|member| member.node).collect()
}

/// The weight of a node for a group in rendezvous hashing.
pub fn affinity(group: GroupId, node: NodeId) -> u64 {
    let mut hasher = blake3::Hasher::new();
    hasher.update(&group.0.to_le_bytes()).update(&node.0.to_le_bytes());
    let mut first = [0; 8];
    first.copy_from_slice(&hasher.finalize().as_bytes()[..8]);
    u64::from_le_bytes(first)
}

#[cfg(test)]
mod tests;
