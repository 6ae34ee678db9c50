//! Decides when a node that has started becomes ready. A ready node stays ready until it drains.

use super::{Node, deploy, types::Phase};
use crate::{owner::ShardHost, replication::Machine as _};
use quorate_entity::GroupId;
use std::{sync::Arc, time::Duration};

const READY_TICK: Duration = Duration::from_millis(20);
/// A node becomes ready after this time even if its settings are not compared yet.
const SETTINGS_PATIENCE: Duration = Duration::from_secs(3);

impl Node {
    pub(super) async fn become_ready(self: Arc<Self>) {
        while !self.is_counted() || !self.is_caught_up() {
            tokio::time::sleep(READY_TICK).await;
        }
        if let Some(member) = self.member.get().filter(|_| self.stored_cluster.is_none()) {
            let (storage, registry, view) = (&self.storage, &*self.registry, &self.view());
            if let Err(why) = (deploy::Stored { storage, registry, node: member.node, view }).check_join().await {
                return self.fail(why);
            }
        }
        // Nodes without gossip are in one process, and have the same settings.
        let has_gossip = self.gossip.lock().is_some();
        if has_gossip && let Some(member) = self.member.get() {
            let began = tokio::time::Instant::now();
            while self.awaits_settings(member.node) && began.elapsed() < SETTINGS_PATIENCE {
                tokio::time::sleep(READY_TICK).await;
            }
        }
        self.tokens.set_complete();
        self.phase.send_if_modified(|phase| {
            let recovered = *phase == Phase::Recovering;
            if recovered {
                tracing::info!(node = self.config().node.name, "ready for requests");
                *phase = Phase::Ready;
            }
            recovered
        });
    }

    /// True if each replica of this node votes, has an owner, and has caught up with it.
    ///
    /// The node must vote in the new shards of a move, too, or the next lost disk could end their quorum. They need no
    /// owner, so that a stuck move does not keep a restarted node from serving.
    fn is_caught_up(&self) -> bool {
        let Some(member) = self.member.get() else { return false };
        let routes = member.router.routes();
        let is_here = |group: &GroupId| routes.placements.get(group).is_some_and(|wanted| wanted.is_on(member.node));
        let votes_in_new_shards = (routes.layouts.next.iter().flat_map(|next| next.to.groups()).filter(is_here))
            .all(|group| member.router.host(group).is_some_and(|host| votes(&host)));
        let hosts = member.router.serving_hosts();
        let replicas_fine = hosts.iter().filter(|host| is_here(&host.group().id())).all(|host| is_ready(host));
        // A node without replicas is ready if it reaches another node.
        let has_use = !member.router.hosts().is_empty() || self.links().values().any(|link| link.up);
        replicas_fine && votes_in_new_shards && has_use && !routes.placements.is_empty()
    }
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
