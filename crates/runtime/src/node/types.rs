//! The status of a node, of its cluster's members and of the shards.

pub mod faults;

use quorate_entity::{ClusterId, NodeId, ShardId};
use serde::{Deserialize, Serialize};

/// A member, as `quorate members` shows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = Member))]
pub struct MemberStatus {
    /// The member's id. The cluster never reuses it.
    pub node: NodeId,
    /// The member's configured name.
    pub name: String,
    /// `host:port` of its cluster port, as other nodes reach it.
    pub address: String,
    /// `host:port` of its HTTP port, as other nodes reach it.
    pub http: String,
    /// Its location, such as a rack or an availability zone, if one is configured.
    pub zone: Option<String>,
    /// `alive`, `suspect` or `down` as this node sees it; `alive` for itself.
    pub gossip: String,
    /// True if this node's link to it is up. True for itself. Without a link, a third node may relay the requests.
    pub linked: bool,
    /// True for the node that answers.
    pub is_self: bool,
    /// It is leaving. It is removed once no shard depends on it.
    pub leaving: bool,
    /// It was down for `cluster.replace_after`: other nodes take over its replicas until it is back.
    pub away: bool,
    /// The number of its starts on its data directory.
    pub incarnation: u64,
    /// The version of its software, if gossip has told it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The newest version of the protocol between nodes that it shares with this node, if there was a link. During an
    /// upgrade it is lower for members that still run the former version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protocol: Option<u16>,
    /// The time by which its system clock is ahead of the majority. Negative if it is behind; no value if it could not
    /// be compared.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clock_ahead_ms: Option<i64>,
}

/// A shard, as `quorate shards` shows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = Shard))]
pub struct ShardStatus {
    /// The shard's number, starting with 0.
    pub shard: ShardId,
    /// The intended replicas.
    pub replicas: Vec<NodeId>,
    /// The voters, as this node's replica knows them. They differ from `replicas` while a new replica is being
    /// filled. Empty if this node holds no replica.
    pub voters: Vec<NodeId>,
    /// The owner, if this node knows one.
    pub owner: Option<NodeId>,
    /// The Raft term of this node's replica; 0 if it holds none.
    pub term: u64,
    /// The applied index of this node's replica, if it holds one.
    pub applied_index: Option<u64>,
    /// The index of the first entry that this node's replica keeps in its log, if it holds one. A replica that lacks an
    /// earlier entry needs a snapshot.
    pub first_log_index: Option<u64>,
    /// The index of the last log entry of this node's replica, if it holds one.
    pub last_log_index: Option<u64>,
    /// Effects waiting for delivery (exact on the owner).
    pub outbox: usize,
    /// Entity actors alive on this node.
    pub active_entities: usize,
    /// The time for which it has had no majority of its voters, or no owner. It accepts no writes.
    pub without_quorum_ms: Option<u64>,
    /// The time for which some of its replicas have been down, or have needed a snapshot.
    pub under_replicated_ms: Option<u64>,
}

/// A shard with a problem, as seen from one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ShardProblem {
    /// The shard's number.
    pub shard: ShardId,
    /// The time for which the problem has lasted, in milliseconds.
    pub for_ms: u64,
}

/// A link that is down while both of its nodes run. A third node relays their requests.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct CutLink {
    /// The names of the two nodes.
    pub between: [String; 2],
    /// The name of the node that relays.
    pub via: String,
}

/// A node's own summary, as `quorate status` shows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NodeStatus {
    /// The id of the node's cluster. No value until the node has joined one.
    pub cluster: Option<ClusterId>,
    /// The node's id. No value until the node has joined a cluster.
    pub node: Option<NodeId>,
    /// The node's configured name.
    pub name: String,
    /// The version of the node's software.
    pub version: String,
    /// The format of the stored data. It rises when all members run a build that reads a newer one.
    #[serde(default)]
    pub format: u16,
    /// The names of members that run another version, as during an upgrade.
    pub members_of_other_versions: Vec<String>,
    /// The time since the node started, in milliseconds.
    pub uptime_ms: u64,
    /// The node's phase between start and stop.
    pub phase: Phase,
    /// Shards without a known owner, as seen from this node.
    pub shards_without_owner: Vec<ShardId>,
    /// Shards that accept no writes, as seen from this node.
    pub shards_without_quorum: Vec<ShardProblem>,
    /// Shards with fewer running and filled replicas than intended, as seen from this node.
    pub shards_under_replicated: Vec<ShardProblem>,
    /// Number of shards that this node owns.
    pub shards_owned: usize,
    /// Number of broken invariants that this node has found and that still exist.
    pub violations: usize,
    /// The time by which this machine's clock is ahead of its peers'. Negative if it is behind; no value if it could
    /// not be compared.
    pub clock_ahead_ms: Option<i64>,
    /// True while this node accepts no writes because its disk is full.
    pub disk_full: bool,
}

/// The phase of a node between start and stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub enum Phase {
    /// Waiting for its seeds, or joining.
    Joining,
    /// A member, but its shards are not all caught up.
    Recovering,
    /// It has caught up and serves requests.
    Ready,
    /// It is going to stop. `/readyz` fails, so that load balancers send requests to other nodes.
    Draining,
    /// Permanently removed from the cluster. The node still runs, but serves nothing.
    Left,
}
