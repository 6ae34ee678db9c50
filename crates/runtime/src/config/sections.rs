//! The sections `[node]` and `[cluster]`, which belong to no single component.

use super::{SECRET_LEN_MIN, Secret};
use bytesize::ByteSize;
use serde::{Deserialize, Deserializer, Serialize, de::Error as _};
use std::{
    io,
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
    time::Duration,
};

pub(crate) const OWNER_PRIORITY_DEFAULT: u32 = 1;

/// `[node]`: settings that differ on every node.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Node {
    /// The name of this node. It must be unique in the cluster, and stay the same across restarts. It has 1 to 63 of
    /// the characters `a-z 0-9 - _ .`.
    pub name: String,
    /// The address (`host:port`) on which this node listens for other nodes. Links use it with TCP, and gossip uses it
    /// with UDP.
    pub listen: String,
    /// The address (`host:port`) on which this node serves the HTTP API.
    pub http: String,
    /// The address (`host:port`) at which other nodes reach `listen`. Set it if the two differ, as in a container or
    /// behind NAT. It is required if `listen` is `0.0.0.0` or `[::]`.
    pub advertise: Option<String>,
    /// The rack or availability zone of this node. No zone gets a second replica of a shard while another zone has
    /// none. See docs/operate/deployment.md#zones.
    pub zone: Option<String>,
    /// The directory for all durable data of this node. Each node needs a directory of its own, and makes it readable
    /// only by the user that runs the node.
    pub data_dir: PathBuf,
    /// The `listen` addresses through which a new node finds its cluster. Use the same list on every node. `quorate
    /// node` needs at least one seed. A node that is its own only seed starts a cluster of one. See
    /// docs/operate/deployment.md#a-cluster.
    pub seeds: Vec<String>,
    /// Lets this node replace the member that had its name, if its data directory is empty or was refused as an older
    /// copy. The node then copies its shards from the other replicas. The key has no effect on a directory that the
    /// cluster accepts. See docs/operate/operations.md#replacing-a-node.
    pub replace: bool,
    /// The memory that this node may use, at least 256 MiB. The node derives the sizes of its caches and buffers from
    /// it. A key that you have set to another value than its default keeps that value. In a container, `quorate node`
    /// takes half of its memory limit by default. See docs/reference/limits.md#memory.
    pub memory_max: Option<ByteSize>,
    /// The reachable replica with the highest priority owns its shard. Give a distant node a lower one, such as 0. See
    /// docs/operate/deployment.md#distant-nodes.
    #[serde(deserialize_with = "whole_number")]
    pub owner_priority: u32,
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
            owner_priority: OWNER_PRIORITY_DEFAULT,
        }
    }
}

fn whole_number<'de, D: Deserializer<'de>>(from: D) -> Result<u32, D::Error> {
    u32::deserialize(from).map_err(|_| D::Error::custom("not a whole number from 0"))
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
    /// The number of shards with which a new cluster is created, from 1 to 1,024. Choose at least its number of nodes.
    /// A loaded configuration with more than three seeds has the default 6. An existing cluster ignores this key:
    /// `quorate grow` gives it more shards. See docs/operate/growing.md.
    pub shards: u16,
    /// The number of nodes that hold a replica of each shard: 1, 3, 5 or 7. With 3, a shard survives the loss of one
    /// node, and with 5 the loss of two. It is fixed when the cluster is created.
    pub replication_factor: u8,
    /// The time for which a member may be down before other nodes take over its replicas. They hold them until the
    /// member is back. `0s` turns this off.
    #[serde(with = "humantime_serde")]
    pub replace_after: Duration,
    /// The shared secret with which nodes authenticate each other and encrypt their traffic. It has at least 16
    /// characters. A secret is required unless `node.listen` is a loopback address.
    pub secret: Option<Secret>,
    /// A file that contains the secret. Set either this key or `secret`. White space around the secret is ignored.
    pub secret_file: Option<PathBuf>,
}

impl Default for Cluster {
    fn default() -> Self {
        Self {
            shards: 3,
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

/// Warns if a host name has bound a port to loopback. Debian gives the machine's own name such an address.
pub fn warn_of_loopback(key: &str, address: &str, bound: SocketAddr) {
    if bound.ip().is_loopback() && split_address(address).is_some_and(|(host, _)| !is_loopback(host)) {
        tracing::warn!(
            "`{key}` = {address} resolves to the loopback address {bound}, which no other machine reaches; correct \
             /etc/hosts, or write the IP address"
        );
    }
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
