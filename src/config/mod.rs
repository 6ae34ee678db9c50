//! Configuration: composes and validates the options that each component owns.
//!
//! ```text
//! defaults ◀ file (TOML) ◀ environment (QUORATE__SECTION__KEY) ◀ flags
//!      └────────── the source of each value is recorded ─────────────┘
//!                                 │
//!               unknown keys ─▶ types ─▶ rules across keys ─▶ Config (+ Sources for `config show`)
//! ```
//!
//! Invariants:
//! - A value is never silently ignored: an unknown key is an error, in every section.
//! - Every error names the key, its value, the source of the value, and the fix.
//! - A secret is never printed.
//!
//! This module does not interpret options; the component that owns them does.

#[cfg(feature = "program")]
pub(crate) mod container;
mod error;
mod load;
#[cfg(feature = "http")]
mod memory;
#[cfg(feature = "program")]
mod open_files;
mod schema;
mod secret;
mod show;
mod source;
mod validate;

#[cfg(test)]
mod tests;

pub use error::{Error, Problem};
#[cfg(feature = "program")]
pub(crate) use load::{CONFIG_DIR, default_shards, given_values, is_empty_value};
pub use load::{Loaded, Override};
pub use quorate_runtime::config::{Cluster, Invalid, Node, Secret};
#[cfg(all(feature = "program", feature = "otlp"))]
pub(crate) use secret::without_credentials;
pub use source::{Source, Sources};

use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// The refusal of an address that other machines reach, after that address.
#[cfg(feature = "http")]
pub(crate) const EXPOSED: &str = "serves the network, and the node has no access tokens; set `http.tokens`, or set \
    `http.open = true` if everybody who reaches the port may read and change all data (docs/operate/security.md#without-tokens)";

/// The configuration of one node.
///
/// Every field is public and has a default. To embed a node, start from [`Config::for_node`] and change what differs.
///
/// ```
/// let mut config = quorate::Config::for_node("till-1", "/tmp/till-1");
/// config.cluster.shards = 4;
/// config.validate().unwrap();
/// ```
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// The name, the addresses and the data directory of this node. Most of these keys differ from node to node.
    pub node: Node,
    /// The properties of the whole cluster. Use the same values on every node.
    pub cluster: Cluster,
    /// The links between nodes. A link is the TCP connection from this node to another node, its peer.
    pub transport: quorate_net::transport::Options,
    /// Gossip, the protocol with which nodes find each other and notice that a member is down.
    pub membership: quorate_net::membership::Options,
    /// The files of this node. The journal holds the Raft logs of its shards, and the state store holds their data.
    pub storage: quorate_storage::Options,
    /// Raft, the protocol that copies each write to the replicas of its shard.
    pub replication: quorate_runtime::replication::Options,
    /// The limits of each shard and of its entities. An entity is one stored object, such as a task or an order.
    pub shard: quorate_runtime::replica::options::Options,
    /// The HTTP API.
    #[cfg(feature = "http")]
    pub http: quorate_http::Options,
    /// The card gateway that the shop uses for payments. Use the same values on every node.
    #[cfg(feature = "shop")]
    pub gateway: quorate_shop::gateway::Options,
    /// The shop. Use the same values on every node.
    #[cfg(feature = "shop")]
    pub shop: quorate_shop::Options,
    /// The requests that this node sends to card gateways and webhook receivers.
    #[cfg(feature = "shop")]
    pub outbound: quorate_client::outbound::Options,
    /// The backups that the nodes take on a schedule.
    #[cfg(feature = "program")]
    pub backup: quorate_backup::Options,
    /// The log and the traces of this node.
    #[cfg(feature = "program")]
    pub telemetry: quorate_telemetry::Options,
}

impl Config {
    /// A cluster of one node: `name` on loopback, with its data in `data_dir`, and itself as its only seed. Set
    /// `node.seeds` to join other nodes.
    #[must_use]
    pub fn for_node(name: impl Into<String>, data_dir: impl Into<PathBuf>) -> Self {
        Self::of(quorate_runtime::Config::for_node(name, data_dir))
    }

    /// Reads a TOML file, and then the variables `QUORATE__SECTION__KEY` of the environment, which override it.
    ///
    /// # Errors
    /// As [`Config::load`].
    pub fn from_file_and_env(file: impl AsRef<Path>) -> Result<Self, Error> {
        // `std::env::vars` panics if any variable of the process is not Unicode.
        let text = |value: std::ffi::OsString| value.to_string_lossy().into_owned();
        Self::load(Some(file.as_ref()), std::env::vars_os().map(|(name, value)| (text(name), text(value))), [])
    }

    /// Reads `file` (if given), the environment and the overrides on top of the defaults, and checks the result.
    ///
    /// # Errors
    /// The file cannot be read or parsed, a key is unknown, a value has the wrong type, or values contradict each
    /// other. The error contains all problems.
    pub fn load(
        file: Option<&Path>,
        env: impl Iterator<Item = (String, String)>,
        overrides: impl IntoIterator<Item = Override>,
    ) -> Result<Self, Error> {
        Ok(Loaded::load(file, env, overrides)?.config)
    }

    /// Checks the rules that types cannot express: ranges, and values that contradict each other.
    ///
    /// # Errors
    /// [`Error::Invalid`] with every problem found.
    pub fn validate(&self) -> Result<(), Error> {
        validate::check(self, &Sources::in_code(self))
    }

    /// Refuses a node that would give its data to the whole network by default.
    #[cfg(feature = "http")]
    pub(crate) fn check_exposure(&self) -> Result<(), String> {
        if self.node.serves_others() && self.http.is_closed() {
            return Err(format!("`node.http` = {:?} {EXPOSED}", self.node.http));
        }
        Ok(())
    }

    /// The sections of the runtime.
    pub(crate) fn runtime(&self) -> quorate_runtime::Config {
        quorate_runtime::Config {
            node: self.node.clone(),
            cluster: self.cluster.clone(),
            transport: self.transport.clone(),
            membership: self.membership.clone(),
            storage: self.storage.clone(),
            replication: self.replication.clone(),
            shard: self.shard.clone(),
        }
    }

    /// Combines a runtime configuration with defaults for the other sections.
    #[cfg_attr(not(feature = "http"), expect(clippy::needless_update, reason = "features add the other fields"))]
    pub(crate) fn of(runtime: quorate_runtime::Config) -> Self {
        let quorate_runtime::Config { node, cluster, transport, membership, storage, replication, shard } = runtime;
        Self { node, cluster, transport, membership, storage, replication, shard, ..Self::default() }
    }
}
