//! Records the leaders of shards in the feed.

use super::Feed;
use crate::{
    replication::{Group, Leadership},
    routing::InCluster,
};
use quorate_entity::NodeId;
use std::sync::Arc;

/// Records the leader of a shard, as the local replica knows it, until that replica stops.
pub(in crate::node) async fn follow_leader(feed: Arc<Feed>, member: InCluster, group: Arc<Group>) {
    let (shard, layout) = (group.id().shard(), group.id().layout().unwrap_or_default());
    let (mut leadership, mut layouts) = (group.leadership(), member.router.layouts());
    // The shards of a resharding have the numbers of those that still serve.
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

/// The name of a member. If the member is not in the known member list, its number.
fn name_of(me: &InCluster, node: NodeId) -> String {
    let member = me.view.members().into_iter().find(|member| member.node == node);
    member.map_or_else(|| node.to_string(), |member| member.name)
}
