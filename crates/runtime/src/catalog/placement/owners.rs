//! Chooses the preferred owner of each shard among its replicas.

use quorate_entity::NodeId;
use std::collections::{BTreeMap, BTreeSet};

/// The owner of each shard. No node owns more than `owned_max` shards, if the replicas allow that.
pub(super) fn choose(replicas: &[Vec<NodeId>], owned_max: usize) -> Vec<NodeId> {
    let mut choice = Choice { replicas, owned_max, owners: Vec::new(), owned: BTreeMap::new() };
    for nodes in replicas {
        let least = nodes.iter().copied().min_by_key(|node| choice.owned_by(*node)).unwrap_or_default();
        choice.owners.push(least);
        *choice.owned.entry(least).or_default() += 1;
    }
    for node in choice.owned.clone().into_keys() {
        while choice.owned_by(node) > owned_max && choice.pass_one_on(node, &mut BTreeSet::from([node])) {}
    }
    choice.owners
}

struct Choice<'a> {
    replicas: &'a [Vec<NodeId>],
    owned_max: usize,
    owners: Vec<NodeId>,
    owned: BTreeMap<NodeId, usize>,
}

impl Choice<'_> {
    fn owned_by(&self, node: NodeId) -> usize {
        self.owned.get(&node).copied().unwrap_or(0)
    }

    /// Gives one shard of `from` to another replica, which may have to pass one of its own on first. This is the search
    /// for an augmenting path in a bipartite matching. It tries each node once.
    fn pass_one_on(&mut self, from: NodeId, tried: &mut BTreeSet<NodeId>) -> bool {
        let replicas = self.replicas;
        let own = replicas.iter().enumerate().filter(|(shard, _)| self.owners[*shard] == from);
        let mut moves: Vec<(usize, NodeId)> =
            own.flat_map(|(shard, nodes)| nodes.iter().map(move |to| (shard, *to))).collect();
        // A node with room comes first, because each step of a longer path changes an owner.
        moves.sort_by_key(|(_, to)| self.owned_by(*to));
        for (shard, to) in moves {
            if tried.insert(to) && (self.owned_by(to) < self.owned_max || self.pass_one_on(to, tried)) {
                self.owners[shard] = to;
                *self.owned.entry(from).or_default() -= 1;
                *self.owned.entry(to).or_default() += 1;
                return true;
            }
        }
        false
    }
}
