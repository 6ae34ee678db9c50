//! The sections `[node]` and `[cluster]`, which belong to no single component.

use super::{SECRET_LEN_MIN, Secret};
use bytesize::ByteSize;
use serde::{Deserialize, Serialize};
use std::{
    io,
    net::IpAddr,
    path::{Path, PathBuf},
    time::Duration,
};

/// `[node]`: settings that differ on every node.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Node {
    /// Unique in the cluster and stable across restarts: 1–63 of `a-z 0-9 - _ .`
    pub name: String,
    /// `host:port` for node links (TCP) and gossip (UDP).
    pub listen: String,
    /// `host:port` of the HTTP interface.
    pub http: String,
    /// `host:port` at which the other nodes reach `listen`, if it differs (containers, NAT, or when listening on
    /// every interface).
    pub advertise: Option<String>,
    /// Location of the node (rack, availability zone). No zone gets a second replica of a shard while another zone
    /// has none.
    pub zone: Option<String>,
    /// Directory for all durable data of the node. One node per directory.
    pub data_dir: PathBuf,
    /// `host:port` cluster addresses that a new node contacts. The same list on every node. A node that is its only
    /// seed starts a cluster of one.
    pub seeds: Vec<String>,
    /// Lets a node replace the member that had its name, if its directory is empty or was refused as an older copy.
    /// Its shards are filled again from the other replicas. No effect on a directory that is accepted.
    pub replace: bool,
    /// Memory for this node. The sizes of its caches and buffers follow from it, except for those whose options have
    /// other values than their defaults.
    pub memory_max: Option<ByteSize>,
}

impl Default for Node {
    fn default() -> Self {
        Self {
            name: "node-1".into(),
            listen: "127.0.0.1:7101".into(),
            http: "127.0.0.1:8080".into(),
            advertise: None,
            zone: None,
            data_dir: "quorate-data/node".into(),
            seeds: Vec::new(),
            replace: false,
            memory_max: None,
        }
    }
}

impl Node {
    /// `host:port` at which other nodes reach this one.
    #[must_use]
    pub fn advertised(&self) -> &str {
        self.advertise.as_deref().unwrap_or(&self.listen)
    }

    /// True if other machines may reach the HTTP interface.
    #[must_use]
    pub fn serves_others(&self) -> bool {
        split_address(&self.http).is_some_and(|(host, _)| !is_loopback(host))
    }

    /// `host:port` at which others reach the HTTP interface: `http`, with the advertised host if `http` listens on
    /// every interface.
    #[must_use]
    pub fn advertised_http(&self) -> String {
        match (split_address(&self.http), split_address(self.advertised())) {
            (Some((host, port)), Some((advertised, _))) if is_unspecified(host) => format!("{advertised}:{port}"),
            _ => self.http.clone(),
        }
    }
}

/// `[cluster]`: settings that are equal on every node.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Cluster {
    /// Number of shards over which entities are spread. Fixed when the cluster is created.
    pub shards: u16,
    /// Number of nodes that hold each shard: 3 tolerates the loss of one node, 5 of two.
    pub replication_factor: u8,
    /// Time that a member may be down before other nodes take over its replicas, until it is back. 0 turns this off.
    #[serde(with = "humantime_serde")]
    pub replace_after: Duration,
    /// Authenticates the nodes of the cluster and encrypts gossip. At least 16 characters.
    pub secret: Option<Secret>,
    /// A file that contains the secret, instead of `secret`. Surrounding whitespace is removed.
    pub secret_file: Option<PathBuf>,
}

impl Default for Cluster {
    fn default() -> Self {
        Self {
            shards: 6,
            replication_factor: 3,
            replace_after: Duration::from_secs(600),
            secret: None,
            secret_file: None,
        }
    }
}

impl Cluster {
    /// The cluster's secret, from `secret` or from `secret_file`. `None` if neither is set, which
    /// [`super::Config::problems`] allows on loopback only.
    ///
    /// # Errors
    /// One sentence for the operator: `secret_file` cannot be read, or its content is too short.
    pub fn resolve_secret(&self) -> Result<Option<Secret>, String> {
        match &self.secret_file {
            Some(path) => read_secret(path).map(Some),
            None => Ok(self.secret.clone()),
        }
    }
}

fn read_secret(path: &Path) -> Result<Secret, String> {
    let text = quorate_net::files::text::read(path).map_err(|error| unreadable(path, &error))?;
    let secret = text.trim();
    if secret.len() < SECRET_LEN_MIN {
        return Err(format!(
            "`cluster.secret_file` = {}: holds {} characters where at least {SECRET_LEN_MIN} are needed; \
             make one with `openssl rand -hex 32 > {}`",
            path.display(),
            secret.len(),
            path.display()
        ));
    }
    Ok(Secret::new(secret))
}

fn unreadable(path: &Path, error: &io::Error) -> String {
    format!(
        "`cluster.secret_file` = {}: {error}; give a file that this user may read, the same text on every node",
        path.display()
    )
}

/// Splits `host:port`, also `[v6]:port`, into host and port. An IPv6 host keeps its brackets.
pub fn split_address(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    let well_formed = match bare {
        Some(v6) => v6.parse::<std::net::Ipv6Addr>().is_ok(),
        None => !host.is_empty() && !host.contains(|c: char| c == ':' || c == '/' || c.is_whitespace()),
    };
    well_formed.then(|| port.parse().ok()).flatten().map(|port| (host, port))
}

fn ip_of(host: &str) -> Option<IpAddr> {
    host.trim_start_matches('[').trim_end_matches(']').parse().ok()
}

/// True if the host is the wildcard address: `0.0.0.0` or `[::]`.
pub fn is_unspecified(host: &str) -> bool {
    ip_of(host).is_some_and(|ip| ip.is_unspecified())
}

/// True if the host is `localhost` or a loopback address. Names are not resolved.
pub fn is_loopback(host: &str) -> bool {
    host == "localhost" || ip_of(host).is_some_and(|ip| ip.is_loopback())
}
