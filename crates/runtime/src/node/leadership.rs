//! Moves the leadership of shards to the replicas with the highest priority, and among those to the preferred owners.
//! It moves it away from a node that stops, whose clock is wrong, or whose settings differ. During a rollout, the standing
//! of a replica's build counts before its priority.

use super::{clocks::Comparison, every_second::every_second};
use crate::{
    catalog::{Placement, affinity},
    comparison::{Scans, compare},
    owner::{FINISH_MAX, ShardHost},
    replication::Capacity,
    routing::InCluster,
};
use futures::future::join_all;
use parking_lot::RwLock;
use quorate_entity::NodeId;
use quorate_net::transport::{LinkView, is_up};
use std::{collections::HashMap, sync::Arc, time::Duration};
use tokio::time::Instant;

/// Time limit for asking another node for the owners of shards.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);
/// A preferred owner gets a shard back only after it has been linked for this long.
const SETTLED_AFTER: Duration = Duration::from_secs(3);
/// Until this time after it was linked, it also waits for the comparison of its rows.
const SCAN_PATIENCE: Duration = Duration::from_secs(10);
/// It leaves time for the hand-overs after the waits for jobs, services and hosted actors.
const DRAIN_MAX: Duration = FINISH_MAX.saturating_mul(4);
const HAND_OVER_PATIENCE: Duration = Duration::from_millis(500);
const DRAIN_TICK: Duration = Duration::from_millis(20);

/// Hands each shard to its best replica, once that one is up and almost caught up. A node with a wrong clock or with other
/// settings gets no shards, and hands its own to any replica that can take them. Until then it keeps serving them. With
/// `compares`, a replica is compared before it gets a shard.
pub(super) async fn balance(member: InCluster, clocks: Arc<RwLock<Comparison>>, compares: bool) {
    let settings = &member.router.registry().settings;
    let mut linked_since: HashMap<NodeId, Instant> = HashMap::new();
    let mut tick = every_second();
    for turn in 0_usize.. {
        tick.tick().await;
        note_links(&mut linked_since, &member.links());
        let (clocks, builds) = (clocks.read().clone(), member.router.builds());
        let can_own = |peer: &NodeId| {
            let settled_after = if builds.would_lock_out(member.node, *peer) { Duration::ZERO } else { SETTLED_AFTER };
            let is_settled = linked_since.get(peer).is_some_and(|since| since.elapsed() >= settled_after);
            is_settled && clocks.is_right(*peer) && settings.may_own(*peer)
        };
        for host in member.router.hosts().into_iter().filter(|host| host.is_serving()) {
            let Some(placement) = member.router.placement(host.group().id()) else {
                continue;
            };
            let can_own = |peer: &NodeId| can_own(peer) && host.group().hears(*peer) && !host.group().is_full(*peer);
            let next = if clocks.is_wrong(member.node) || !settings.may_own(member.node) {
                // Take turns, so that a replica that does not take over is not asked first forever.
                let others: Vec<NodeId> = placement.replicas.into_iter().filter(can_own).collect();
                others.get(turn % others.len().max(1)).copied()
            } else if host.is_kept() || host.group().is_sending() {
                None
            } else {
                let is_fit = |peer: &NodeId| can_own(peer) && host.can_take_over(*peer);
                let priority = |node| member.priority_of(node).map(|priority| (builds.standing(node), priority));
                better_owner(&placement, member.node, priority, is_fit)
            };
            let Some(next) = next else { continue };
            if compares {
                let compared = compare(&member, &host).await;
                // The owner decides nothing meanwhile.
                let has_waited = builds.would_lock_out(member.node, next)
                    || linked_since.get(&next).is_some_and(|since| since.elapsed() >= SCAN_PATIENCE);
                if !compared.has_answered(next) || !has_waited && compared.awaits_scan(&member, next) {
                    continue;
                }
            }
            if host.hand_over(next).await {
                tracing::debug!(shard = host.group().id().0, %next, "handing leadership over");
            }
        }
    }
}

/// The replica to which `owner` should hand its shard. All nodes rank the replicas alike, so a shard never goes in circles.
fn better_owner<P: Ord>(
    placement: &Placement,
    owner: NodeId,
    priority: impl Fn(NodeId) -> Option<P>,
    is_fit: impl Fn(&NodeId) -> bool,
) -> Option<NodeId> {
    let Placement { group, replicas, preferred, .. } = placement;
    let rank = |node: NodeId| (priority(node), node == *preferred, affinity(*group, node));
    let own_rank = rank(owner);
    // The shards of a preferred owner with a low priority are spread over the others. Those of one that is only down stay.
    let spreads = priority(*preferred).is_some() && priority(*preferred) < priority(owner);
    let is_worth_it = |node: &NodeId| spreads || node == preferred || priority(*node) > priority(owner);
    let better = replicas.iter().copied().filter(is_worth_it).filter(|node| rank(*node) > own_rank);
    better.filter(is_fit).max_by_key(|node| rank(*node))
}

/// Hands over the shards that accept no writes because this node's disk is full, if other replicas have space.
pub(super) async fn move_to_free_disks(member: &InCluster) {
    let links = member.links();
    for host in member.router.hosts() {
        let group = host.group();
        if !host.leadership().is_me || group.capacity() != Capacity::Elsewhere {
            continue;
        }
        for to in group.voters().into_iter().filter(|voter| is_up(&links, *voter) && !group.is_full(*voter)) {
            if host.hand_over(to).await {
                break;
            }
        }
    }
}

/// Learns the owners of shards without a local replica. Requests learn them, too, but operators may ask for them
/// before there are any requests. Each tick asks one other node in turn.
pub(super) async fn learn_owners(member: InCluster) {
    let mut tick = every_second();
    let mut last = NodeId::default();
    loop {
        tick.tick().await;
        if member.router.has_all() {
            continue;
        }
        let links = member.links();
        let mut up: Vec<NodeId> = links.iter().filter(|(_, link)| link.up).map(|(peer, _)| *peer).collect();
        up.sort_unstable();
        if let Some(next) = up.iter().find(|peer| **peer > last).or(up.first()) {
            last = *next;
            member.router.ask_owners(last, ASK_TIMEOUT).await;
        }
    }
}

fn note_links(linked_since: &mut HashMap<NodeId, Instant>, links: &LinkView) {
    linked_since.retain(|node, _| is_up(links, *node));
    for (node, _) in links.iter().filter(|(_, link)| link.up) {
        linked_since.entry(*node).or_insert_with(Instant::now);
    }
}

/// Hands every shard that this node leads to another replica, within a bounded time. Peers that go down meanwhile are
/// no longer candidates, because several nodes may be stopping.
pub(super) async fn drain(member: &InCluster) {
    let router = &member.router;
    let links = member.watch_links();
    let (hosts, started) = (router.hosts(), Instant::now());
    hosts.iter().for_each(|host| Scans::of(host).note_node_stopping());
    loop {
        let led: Vec<_> = hosts.iter().filter(|h| h.leadership().is_me).collect();
        if led.is_empty() || started.elapsed() >= DRAIN_MAX {
            if !led.is_empty() {
                tracing::warn!(shards = led.len(), "stopping although some shards could not be handed over");
            }
            return;
        }
        let up: Vec<NodeId> = links.borrow().iter().filter(|(_, link)| link.up).map(|(node, _)| *node).collect();
        // If a replica does not take over within some time, ask the next one.
        let turn = (started.elapsed().as_millis() / HAND_OVER_PATIENCE.as_millis()) as usize;
        let mut hand_overs = Vec::new();
        for host in led {
            let placement = router.placement(host.group().id());
            let mut others = placement.map(|placement| placement.replicas).unwrap_or_default();
            others.retain(|replica| up.contains(replica));
            member.sort_by_priority(&mut others);
            if !others.is_empty() {
                hand_overs.push(hand_over_to_any(host, others, turn));
            }
        }
        if join_all(hand_overs).await.is_empty() {
            return;
        }
        tokio::time::sleep(DRAIN_TICK).await;
    }
}

async fn hand_over_to_any(host: &ShardHost, replicas: Vec<NodeId>, turn: usize) {
    for i in 0..replicas.len() {
        if host.hand_over(replicas[(turn + i) % replicas.len()]).await {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_entity::GroupId;

    /// The owner at which the hand-overs of a shard end. Node 0 is its preferred owner.
    fn last_owner(shard: u16, first: u64, priorities: [u32; 3], down: Option<u64>) -> u64 {
        let replicas = (0..3).map(NodeId).collect();
        let placement = Placement { group: GroupId(shard), replicas, preferred: NodeId(0), epoch: 0 };
        let next = |owner| {
            better_owner(&placement, owner, |node| Some(priorities[node.0 as usize]), |node| Some(node.0) != down)
        };
        let owner = next(NodeId(first)).unwrap_or(NodeId(first));
        assert_eq!(next(owner), None, "one hand-over is enough");
        owner.0
    }

    #[test]
    fn reachable_replica_with_the_highest_priority_owns_the_shard() {
        for shard in 0..16 {
            assert_eq!(last_owner(shard, 1, [1, 1, 1], None), 0);
            assert_eq!(last_owner(shard, 1, [1, 1, 1], Some(0)), 1);
            assert_eq!(last_owner(shard, 0, [1, 2, 3], None), 2);
            assert_eq!(last_owner(shard, 0, [1, 2, 3], Some(2)), 1);
            assert_eq!(last_owner(shard, 2, [1, 1, 0], Some(0)), 1);
        }
    }

    #[test]
    fn shards_of_a_low_priority_are_spread_over_the_others() {
        let at_first = (0..100).filter(|shard| last_owner(*shard, 1, [0, 1, 1], None) == 1).count();
        assert!((35..=65).contains(&at_first), "{at_first}");
    }
}
