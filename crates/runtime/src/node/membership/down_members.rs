//! Moves the replicas of a member that has been down for `cluster.replace_after` to other nodes, until it is back.
//!
//! Every node measures the time, so that a new leader of the catalog does not have to start again; only the leader
//! decides. Gossip reports a member as down after seconds, which costs nothing. This module moves data, so it waits
//! much longer.
//!
//! After a shorter outage, catching up from the log is cheaper than moving the replicas away and back. The node stays a
//! member, because a removed one could return only with an empty directory.

use crate::{
    catalog::{Command, View},
    node::{every_second::every_second, status::members::MemberStatuses, types::MemberStatus},
    routing::InCluster,
};
use quorate_entity::{GroupId, NodeId};
use quorate_net::transport::{LinkView, is_up};
use std::{collections::BTreeMap, time::Duration};
use tokio::time::Instant;

/// After a pause this long, a node does not know which members came back meanwhile, so it starts to measure again.
const STALL_MAX: Duration = Duration::from_secs(10);

/// Watches for members that are down. When the time is up, lets the catalog move their replicas.
pub async fn watch(me: InCluster, members: MemberStatuses, after: Duration) {
    if after.is_zero() {
        return;
    }
    let mut tick = every_second();
    let (mut down_since, mut former) = (BTreeMap::new(), Instant::now());
    loop {
        let now = tick.tick().await;
        if now.duration_since(former) > STALL_MAX {
            down_since.clear();
        }
        former = now;
        let (view, links) = (me.view.get(), me.links());
        note_down(&mut down_since, &down(&members), view.members.len(), now);
        let leads = me.router.host(GroupId::CATALOG).is_some_and(|host| host.is_serving());
        for (member, since) in down_since.iter().filter(|_| leads) {
            let is_due = now.duration_since(*since) >= after;
            let is_known = view.away.contains(member) || view.leaving.contains(member);
            if is_due && !is_known && shards_have_owners(&me, &view, &links, *member) {
                mark_away(&me, &view, *member).await;
            }
        }
    }
}

/// Members that no request reaches, and without recent gossip. So gossip can delay a move, but never cause one.
fn down(members: &MemberStatuses) -> Vec<NodeId> {
    let links = members.roster.links();
    let is_down = |member: &MemberStatus| !is_up(&links, member.node) && member.gossip == "down";
    members.all().into_iter().filter(is_down).map(|member| member.node).collect()
}

/// Measures how long each member has been down. If half of the members or more are down, this node may be the one
/// that is cut off, so all measurements are reset.
fn note_down(down_since: &mut BTreeMap<NodeId, Instant>, down: &[NodeId], members: usize, now: Instant) {
    if down.len() * 2 >= members {
        return down_since.clear();
    }
    down_since.retain(|member, _| down.contains(member));
    for member in down {
        down_since.entry(*member).or_insert(now);
    }
}

/// True if all shards with a replica on the member can be moved. A shard without a quorum needs the member back.
fn shards_have_owners(me: &InCluster, view: &View, links: &LinkView, member: NodeId) -> bool {
    let is_there = |owner| owner == me.node || is_up(links, owner);
    let mut held = view.placements.iter().filter(|placement| placement.is_on(member));
    held.all(|placement| me.router.owner(placement.group).is_some_and(is_there))
}

async fn mark_away(me: &InCluster, view: &View, member: NodeId) {
    let name = view.members.iter().find(|known| known.node == member).map(|known| &known.name);
    match me.ask_catalog(&Command::Away { node: member, incarnation: view.incarnation(member) }).await {
        Ok(_) => tracing::warn!(node = name, "down for `cluster.replace_after`: others take its replicas"),
        Err(error) => tracing::warn!(node = name, error, "its replicas cannot be given to others yet"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_runs_for_who_stays_down_and_only_while_a_majority_is_up() {
        let (mut since, start) = (BTreeMap::new(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut note = |down: &[u64], seconds| {
            note_down(&mut since, &down.iter().copied().map(NodeId).collect::<Vec<_>>(), 5, at(seconds));
            since.iter().map(|(node, since)| (node.0, (*since - start).as_secs())).collect::<Vec<_>>()
        };
        assert_eq!(note(&[4], 1), [(4, 1)]);
        assert_eq!(note(&[4, 5], 2), [(4, 1), (5, 2)]);
        assert_eq!(note(&[5], 3), [(5, 2)], "who is back begins anew");
        assert_eq!(note(&[2, 4, 5], 4), [], "two of five cannot know");
        assert_eq!(note(&[5], 5), [(5, 5)]);
    }
}
