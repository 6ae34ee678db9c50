//! Watchers that record changes in the feed.

use super::{Feed, MemberSeen};
use crate::{
    node::{status::MemberStatuses, types::MemberStatus},
    replication::{Group, Leadership},
    routing::InCluster,
};
use quorate_entity::NodeId;
use quorate_net::membership;
use std::sync::Arc;
use tokio::sync::watch;

/// Records the members whenever gossip, a link or the member list has changed, until the node stops.
pub(in crate::node) async fn follow_members(feed: Arc<Feed>, members: MemberStatuses) {
    let (mut links, mut gossip) = (members.transport.links(), members.gossip.clone());
    loop {
        // Mark the values as seen first, so that a change during the read causes another read.
        links.mark_unchanged();
        gossip.iter_mut().for_each(watch::Receiver::mark_unchanged);
        feed.note_members(members_seen(&members, feed.boot()));
        tokio::select! {
            changed = links.changed() => if changed.is_err() {
                return;
            },
            () = changed(&mut gossip) => {}
            () = feed.roster_change() => {}
        }
    }
}

/// Never completes if there is no gossip, or if gossip has ended.
async fn changed(gossip: &mut Option<watch::Receiver<membership::View>>) {
    if let Some(view) = gossip
        && view.changed().await.is_ok()
    {
        return;
    }
    std::future::pending().await
}

/// Records the leader of a shard, as the local replica knows it, until that replica stops.
pub(in crate::node) async fn follow_leader(feed: Arc<Feed>, member: InCluster, group: Arc<Group>) {
    let (shard, layout) = (group.id().shard(), group.id().layout().unwrap_or_default());
    let (mut leadership, mut layouts) = (group.leadership(), member.router.layouts());
    // The shards of a move have the numbers of those that still serve.
    _ = layouts.wait_for(|layouts| layouts.serving == layout || layouts.is_retired(layout)).await;
    let is_open = || member.router.host(group.id()).is_some_and(|host| Arc::ptr_eq(host.group(), &group));
    // A replica that was closed on purpose has nothing more to report.
    while is_open() && member.router.layout().has(group.id()) {
        let Leadership { leader, term, .. } = *leadership.borrow_and_update();
        let owner = leader.map(|leader| (leader, name_of(&member, leader)));
        feed.note_leader(shard, owner, term);
        if leadership.changed().await.is_err() {
            return;
        }
    }
}

fn members_seen(members: &MemberStatuses, own_boot_id: u64) -> Vec<MemberSeen> {
    let (links, gossip) = (members.links(), members.gossip());
    let seen = |status: MemberStatus| {
        let by_gossip = gossip.get(&status.node).map(|member| member.record.boot_id);
        let by_link = || links.get(&status.node).filter(|link| link.up).map(|link| link.boot_id);
        // These are no events: the clock difference changes all the time, and the version with the process.
        let status = MemberStatus { clock_ahead_ms: None, version: None, protocol: None, ..status };
        let boot_id = if status.is_self { Some(own_boot_id) } else { by_gossip.or_else(by_link) };
        MemberSeen { status, boot_id }
    };
    members.all().into_iter().map(seen).collect()
}

/// The name of a member. If the member is not in the known member list, its number.
fn name_of(me: &InCluster, node: NodeId) -> String {
    let member = me.view.members().into_iter().find(|member| member.node == node);
    member.map_or_else(|| node.to_string(), |member| member.name)
}
