//! A node's place in its cluster. It exists from the start, so its answers are empty until the node has joined.

use super::gossip::Gossip;
use crate::{
    catalog::{Command, View, bootstrap::Hello},
    config::Config,
    owner::ShardHost,
    request::{CommandReply, Consistency},
    routing::{InCluster, KnownView},
};
use quorate_entity::{ClusterId, InstanceId, NodeId};
use quorate_net::transport::{LinkView, Transport, is_up};
use std::{
    collections::BTreeSet,
    sync::{Arc, OnceLock},
};

/// This node, the members that it knows, and its ways to reach them.
pub struct Roster {
    pub config: Arc<Config>,
    pub instance: InstanceId,
    /// The cluster that the data directory belonged to at the start.
    pub stored_cluster: Option<ClusterId>,
    /// Set when the node joins.
    pub member: OnceLock<InCluster>,
    pub view: KnownView,
    pub transport: Arc<dyn Transport>,
    pub gossip: Arc<Gossip>,
}

impl Roster {
    pub fn member_id(&self) -> Option<NodeId> {
        self.member.get().map(|member| member.node)
    }

    pub fn hello(&self) -> Hello {
        let cluster = self.member.get().map(|member| member.peers.cluster);
        hello(&self.config, self.instance, cluster.or(self.stored_cluster))
    }

    pub fn links(&self) -> LinkView {
        self.transport.links().borrow().clone()
    }

    pub fn reaches(&self, member: NodeId) -> bool {
        self.member_id() == Some(member) || is_up(&self.links(), member)
    }

    /// The replicas of the catalog, and of the shards that serve.
    pub fn hosts(&self) -> Vec<Arc<ShardHost>> {
        self.member.get().map(|member| member.router.serving_hosts()).unwrap_or_default()
    }

    pub async fn ask_catalog(&self, command: &Command) -> Result<CommandReply, String> {
        self.member.get().ok_or("not a member yet")?.ask_catalog(command).await
    }

    /// The catalog, read from its owner.
    pub async fn read_catalog(&self) -> Option<View> {
        self.member.get()?.read_catalog(Consistency::Linearizable).await
    }
}

/// The introduction of this node.
pub fn hello(config: &Config, instance: InstanceId, cluster: Option<ClusterId>) -> Hello {
    let node = &config.node;
    let seeds: BTreeSet<String> = match node.seeds.is_empty() {
        true => [node.advertised().to_owned()].into(),
        false => node.seeds.iter().cloned().collect(),
    };
    let (address, http) = (node.advertised().to_owned(), node.advertised_http());
    Hello { name: node.name.clone(), instance, seeds, cluster, address, http, zone: node.zone.clone() }
}
