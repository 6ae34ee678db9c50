//! A node's gossip. It notices a firewall that drops only UDP: a member has a link, but gossip does not hear it.

use crate::{catalog::Member, node::every_second::every_second, routing::InCluster};
use parking_lot::Mutex;
use quorate_entity::NodeId;
use quorate_net::membership::{Membership, State, View};
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::watch;

/// Gossip finds a member again within this time after a partition.
const SILENT_SECONDS_MAX: u64 = 15;

/// Nodes that share one process have no gossip.
#[derive(Default)]
pub struct Gossip {
    running: Mutex<Option<Membership>>,
    /// The number of seconds for which gossip has not heard each linked member.
    silent: Mutex<BTreeMap<NodeId, u64>>,
}

impl Gossip {
    pub fn set(&self, running: Membership) {
        *self.running.lock() = Some(running);
    }

    /// The gossip ends when the result is dropped.
    pub fn take(&self) -> Option<Membership> {
        self.running.lock().take()
    }

    /// `None` while no gossip runs.
    pub fn watch(&self) -> Option<watch::Receiver<View>> {
        self.running.lock().as_ref().map(|running| running.view())
    }

    pub fn view(&self) -> View {
        self.watch().map(|view| view.borrow().clone()).unwrap_or_default()
    }

    pub fn remember(&self, members: &[Member]) {
        if let Some(running) = self.running.lock().as_ref() {
            running.remember(members.iter().map(|member| member.address.clone()));
        }
    }

    pub fn is_blocked(&self, member: NodeId) -> bool {
        self.silent.lock().get(&member).is_some_and(|seconds| *seconds >= SILENT_SECONDS_MAX)
    }

    /// A warning for each of the members whose gossip is blocked.
    pub fn warnings(&self, members: &[Member]) -> Vec<String> {
        members.iter().filter(|member| self.is_blocked(member.node)).map(|member| warning(&member.name)).collect()
    }

    /// Runs until the node stops.
    pub async fn find_blocked(self: Arc<Self>, me: InCluster, gossip: watch::Receiver<View>) {
        let transport = &me.peers.transport;
        let mut tick = every_second();
        loop {
            tick.tick().await;
            let is_silent = |node| gossip.borrow().get(&node).is_none_or(|seen| seen.state == State::Down);
            let mut silent: Vec<NodeId> = me.view.member_ids();
            silent.retain(|node| transport.is_linked(*node) && is_silent(*node));
            let mut all = self.silent.lock();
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

fn warning(name: &str) -> String {
    format!(
        "{name} answers over TCP, but its gossip does not arrive; open the port of `node.listen` for UDP on both machines"
    )
}
