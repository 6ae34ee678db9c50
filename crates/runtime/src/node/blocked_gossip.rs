//! Notices a firewall that lets TCP pass and drops UDP: a member has a link, but gossip does not hear it.

use super::every_second::every_second;
use crate::routing::InCluster;
use parking_lot::Mutex;
use quorate_entity::NodeId;
use quorate_net::membership::{State, View};
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::watch;

/// Gossip finds a member again within this time after a partition.
const SILENT_SECONDS_MAX: u64 = 15;

/// The number of seconds for which gossip has not heard each linked member.
#[derive(Clone, Default)]
pub(super) struct BlockedGossip(Arc<Mutex<BTreeMap<NodeId, u64>>>);

impl BlockedGossip {
    pub fn is_blocked(&self, member: NodeId) -> bool {
        self.0.lock().get(&member).is_some_and(|seconds| *seconds >= SILENT_SECONDS_MAX)
    }

    /// Runs until the node stops.
    pub async fn watch(self, me: InCluster, gossip: watch::Receiver<View>) {
        let transport = &me.peers.transport;
        let mut tick = every_second();
        loop {
            tick.tick().await;
            let is_silent = |node| gossip.borrow().get(&node).is_none_or(|seen| seen.state == State::Down);
            let mut silent: Vec<NodeId> = me.view.member_ids();
            silent.retain(|node| transport.is_linked(*node) && is_silent(*node));
            let mut all = self.0.lock();
            all.retain(|node, _| silent.contains(node));
            for node in silent {
                let seconds = all.entry(node).or_default();
                *seconds += 1;
                if *seconds == SILENT_SECONDS_MAX {
                    tracing::warn!("{}", warning(&transport.name_of(node)));
                }
            }
        }
    }
}

pub(super) fn warning(name: &str) -> String {
    format!(
        "{name} answers over TCP, but its gossip does not arrive; open the port of `node.listen` for UDP on both machines"
    )
}
