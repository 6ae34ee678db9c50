//! Tracks if a group can accept commands: a majority of its replicas needs disk space for them.
//!
//! ```text
//! follower: answers an append with "disk full" ─▶ leader: Capacity ─▶ refuses commands, or hands the group over
//!                                                          └─▶ network: sends no entries to that follower
//! ```
//!
//! A leader sends heartbeats to a follower without disk space. It sends it no entries as long as the other replicas
//! are a majority. Otherwise the leader refuses commands and sends the few remaining entries to all followers, so
//! that they are committed and reads continue. The catalog's group always accepts commands: there are few of them,
//! and adding a node is one way to get more space.
//!
//! The leader decides this. If followers refused appends themselves, a new leader could not commit its first entry, and
//! so could not even serve reads.

use super::types::Types;
use openraft::{RaftMetrics, alias::WatchReceiverOf, async_runtime::watch::WatchReceiver};
use parking_lot::RwLock;
use quorate_entity::{GroupId, NodeId};
use quorate_net::transport::{LinkView, is_up};
use quorate_storage::DiskSpace;
use std::{
    collections::BTreeSet,
    sync::{Arc, OnceLock},
};
use tokio::sync::watch;

/// The disk space for more commands of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Capacity {
    /// Enough replicas have space, including this one.
    Enough,
    /// Enough replicas have space, but not this one: another should lead.
    Elsewhere,
    /// Fewer than a majority of the replicas have space.
    None,
}

/// The disk space of a group's replicas, as far as this replica knows. Cheap to clone.
#[derive(Clone)]
pub(super) struct Replicas(Arc<Inner>);

struct Inner {
    group: GroupId,
    me: NodeId,
    space: DiskSpace,
    links: watch::Receiver<LinkView>,
    /// Followers that had no space when they last answered. Only a leader gets these answers.
    full: RwLock<BTreeSet<NodeId>>,
    metrics: OnceLock<WatchReceiverOf<Types, RaftMetrics<Types>>>,
}

impl Replicas {
    pub fn new(group: GroupId, me: NodeId, space: DiskSpace, links: watch::Receiver<LinkView>) -> Self {
        Self(Arc::new(Inner { group, me, space, links, full: RwLock::default(), metrics: OnceLock::new() }))
    }

    /// Sets the source of the voters. Until then the capacity is [`Capacity::Enough`].
    pub fn follow(&self, metrics: WatchReceiverOf<Types, RaftMetrics<Types>>) {
        // Set only once: there is one replica of the group on this node.
        let _ = self.0.metrics.set(metrics);
    }

    /// True if this replica's node refuses writes.
    pub fn is_full_here(&self) -> bool {
        self.0.space.is_read_only()
    }

    /// True if this node will soon refuse writes.
    pub fn is_low_here(&self) -> bool {
        self.0.space.is_low()
    }

    pub fn space_here(&self) -> &DiskSpace {
        &self.0.space
    }

    /// Records a follower's report about its disk.
    pub fn heard(&self, follower: NodeId, is_full: bool) {
        if self.0.group == GroupId::CATALOG || self.is_full(follower) == is_full {
            return;
        }
        let mut full = self.0.full.write();
        _ = if is_full { full.insert(follower) } else { full.remove(&follower) };
    }

    pub fn is_full(&self, follower: NodeId) -> bool {
        self.0.full.read().contains(&follower)
    }

    /// True if a follower gets no entries for now.
    pub fn is_spared(&self, follower: NodeId) -> bool {
        self.is_full(follower) && self.capacity() == Capacity::Enough
    }

    /// Passes the voters to `with`: one set, or two during a change of voters.
    pub fn with_voters(&self, with: impl FnOnce(&[BTreeSet<u64>])) {
        if let Some(metrics) = self.0.metrics.get() {
            with(metrics.borrow_watched().membership_config.membership().get_joint_config());
        }
    }

    pub fn capacity(&self) -> Capacity {
        let (me, full, is_full_here) = (self.0.me, self.0.full.read(), self.is_full_here());
        if self.0.group == GroupId::CATALOG || !is_full_here && full.is_empty() {
            return Capacity::Enough;
        }
        let Some(metrics) = self.0.metrics.get() else { return Capacity::Enough };
        let metrics = metrics.borrow_watched();
        let links = self.0.links.borrow();
        let has_space = |node: NodeId| match node == me {
            true => !is_full_here,
            false => !full.contains(&node) && is_up(&links, node),
        };
        match (has_majority(metrics.membership_config.membership().get_joint_config(), has_space), is_full_here) {
            (true, false) => Capacity::Enough,
            (true, true) => Capacity::Elsewhere,
            (false, _) => Capacity::None,
        }
    }
}

/// True if a majority of each set of voters has space. There are two sets during a change of voters.
fn has_majority(voters: &[BTreeSet<u64>], has_space: impl Fn(NodeId) -> bool) -> bool {
    voters.iter().all(|set| set.iter().filter(|node| has_space(NodeId(**node))).count() > set.len() / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_set_of_voters_needs_a_majority_with_space() {
        let [old, new] = [BTreeSet::from([1, 2, 3]), BTreeSet::from([3, 4, 5])];
        let with_space = |voters: &[BTreeSet<u64>], nodes: &[u64]| has_majority(voters, |node| nodes.contains(&node.0));
        assert!(with_space(std::slice::from_ref(&old), &[1, 3]));
        assert!(!with_space(std::slice::from_ref(&old), &[1, 4, 5]));
        assert!(!with_space(&[old.clone(), new.clone()], &[1, 2, 3]));
        assert!(with_space(&[old, new], &[1, 3, 4]));
    }
}
