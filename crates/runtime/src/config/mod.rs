//! The options of a node, without those of the crates above the runtime.

mod extremes;
mod memory;
mod rules;
mod secret;
pub(crate) mod sections;

pub use memory::{MemoryShares, memory_needed};
pub use quorate_net::Invalid;
pub use rules::{NODE_NAME_FIX, SECRET_LEN_MIN, is_node_name};
pub use secret::{REDACTED, Secret};
pub use sections::{Cluster, Node, is_loopback, is_unspecified, split_address};

use crate::{replica, replication};
use quorate_net::{membership, transport};
use std::path::PathBuf;

/// The configuration of one node of the runtime.
#[derive(Debug, Clone, Default)]
pub struct Config {
    /// This node: its name, addresses, directory and seeds.
    pub node: Node,
    /// Settings that are equal on every node of the cluster.
    pub cluster: Cluster,
    /// Node links.
    pub transport: transport::Options,
    /// Gossip.
    pub membership: membership::Options,
    /// Journal and state store.
    pub storage: quorate_storage::Options,
    /// Raft timing.
    pub replication: replication::Options,
    /// Entity actors and their bounds.
    pub shard: replica::Options,
}

impl Config {
    /// A cluster of one node: `name` on loopback, with its data in `data_dir`, and itself as its only seed. Set
    /// `node.seeds` to join other nodes.
    #[must_use]
    pub fn for_node(name: impl Into<String>, data_dir: impl Into<PathBuf>) -> Self {
        let mut config = Self::default();
        config.node.name = name.into();
        config.node.data_dir = data_dir.into();
        config.node.seeds = vec![config.node.listen.clone()];
        config
    }
}
