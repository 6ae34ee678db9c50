//! Decides when a node that has started becomes ready. A ready node stays ready until it drains.

use super::starts::ThisStart;
use crate::{
    catalog::KnownTokens,
    node::{agreements::settings, directory::deploy, lifecycle::Lifecycle, peers::roster::Roster},
    owner::ShardHost,
    replication::Machine as _,
    routing::InCluster,
};
use quorate_entity::GroupId;
use quorate_storage::Storage;
use std::{sync::Arc, time::Duration};

const READY_TICK: Duration = Duration::from_millis(20);
/// A node becomes ready after this time even if its settings are not compared yet.
const SETTINGS_WAIT_MAX: Duration = Duration::from_secs(3);

pub async fn become_ready(
    member: InCluster,
    start: Arc<ThisStart>,
    roster: Arc<Roster>,
    storage: Arc<dyn Storage>,
    tokens: Arc<KnownTokens>,
    lifecycle: Arc<Lifecycle>,
) {
    let registry = member.router.registry();
    while !start.is_counted() || !is_caught_up(&member) {
        tokio::time::sleep(READY_TICK).await;
    }
    if roster.stored_cluster.is_none() {
        let stored = deploy::Stored { storage: &storage, registry, node: member.node, view: &member.view.get() };
        if let Err(why) = stored.check_join().await {
            return lifecycle.fail(why);
        }
    }
    // Nodes without gossip are in one process, and have the same settings.
    if roster.gossip.watch().is_some() {
        let began = tokio::time::Instant::now();
        while !settings::is_agreed(&registry.settings, member.node) && began.elapsed() < SETTINGS_WAIT_MAX {
            tokio::time::sleep(READY_TICK).await;
        }
    }
    tokens.set_complete();
    lifecycle.become_ready();
}

/// True if each replica of this node votes, has an owner, and has caught up with it.
///
/// The node must vote in the new shards of a resharding, too, or the next lost disk could end their quorum. They need
/// no owner, so that a stuck resharding does not keep a restarted node from serving.
fn is_caught_up(member: &InCluster) -> bool {
    let routes = member.router.routes();
    let is_here = |group: &GroupId| routes.placements.get(group).is_some_and(|wanted| wanted.is_on(member.node));
    let votes_in_new_shards = (routes.layouts.next.iter().flat_map(|next| next.to.groups()).filter(is_here))
        .all(|group| member.router.host(group).is_some_and(|host| votes(&host)));
    let hosts = member.router.serving_hosts();
    let replicas_fine = hosts.iter().filter(|host| is_here(&host.group().id())).all(|host| is_ready(host));
    // A node without replicas is ready if it reaches another node.
    let has_use = !member.router.hosts().is_empty() || member.links().values().any(|link| link.up);
    replicas_fine && votes_in_new_shards && has_use && !routes.placements.is_empty()
}

fn is_ready(host: &ShardHost) -> bool {
    let leadership = host.leadership();
    let applied_term = host.machine().progress().borrow().0;
    // An owner has all earlier commits once it has applied an entry of its own term.
    let has_data = if leadership.is_me {
        host.is_serving() || host.machine().is_restoring()
    } else {
        // A node with a full disk gets no entries, and must still serve reads.
        host.group().has_caught_up() || host.group().is_full_here()
    };
    leadership.leader.is_some() && applied_term >= leadership.term && has_data && votes(host)
}

/// A barred replica may have lost the list of voters, and its refill may need the next node's upgrade.
fn votes(host: &ShardHost) -> bool {
    host.group().is_voter() || host.machine().is_barred()
}
