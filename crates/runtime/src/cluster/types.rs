//! The inputs and outputs of [`super::Cluster`].

pub use crate::request::{Consistency, Idempotency, Receipt, Unavailable};

use quorate_entity::{ClusterId, EntityKey, NodeId, ShardId};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Options of a command. [`Default`]: no idempotency key, no condition, and the configured timeout
/// (`shard.command_timeout`).
#[derive(Debug, Clone, Default)]
pub struct AskOptions {
    pub idempotency: Option<Idempotency>,
    /// Refuse the command unless the entity is at this version.
    pub if_version: Option<u64>,
    /// Time limit, including retries. `None` uses the configured default.
    pub timeout: Option<Duration>,
}

/// The answer to a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer<R> {
    pub reply: R,
    /// The entity's version after the command.
    pub version: u64,
    /// True if the idempotency key had been used before and this is the first answer again.
    pub replayed: bool,
    /// `None` if the command changed nothing.
    pub receipt: Option<Receipt>,
}

/// The state of an entity.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Snapshot<S> {
    pub state: S,
    /// Number of events; 0 for an entity that does not exist.
    pub version: u64,
    /// Raft log index that the answering replica had applied.
    pub applied_index: u64,
}

/// One event of an entity's history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Recorded<E> {
    /// 1 for the entity's first event, without gaps.
    pub sequence: u64,
    /// The time of the owner's decision, in milliseconds since the epoch.
    pub at_ms: u64,
    pub event: E,
}

/// The reason why a command got no reply. `R` is the entity's own rejection.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AskError<R> {
    /// The entity refused; nothing happened.
    #[error("rejected: {0:?}")]
    Rejected(R),
    /// Like [`AskError::Rejected`], for a key that was used before. It is the first answer again, even if the entity
    /// would decide otherwise now.
    #[error("rejected before: {0:?}")]
    RejectedBefore(R),
    /// The idempotency key was used before with another request; nothing happened.
    #[error("the idempotency key was used before with another request")]
    IdempotencyKeyReused,
    /// The entity is not at the required version; nothing happened.
    #[error("the entity is at version {actual}")]
    VersionMismatch { actual: u64 },
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
}

impl<R> AskError<R> {
    /// The entity's own reason, both for a new rejection and for a repeated one.
    pub fn rejection(&self) -> Option<&R> {
        match self {
            Self::Rejected(reason) | Self::RejectedBefore(reason) => Some(reason),
            Self::IdempotencyKeyReused | Self::VersionMismatch { .. } | Self::Unavailable(_) => None,
        }
    }
}

/// A member, as `quorate members` shows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = Member))]
pub struct MemberStatus {
    pub node: NodeId,
    pub name: String,
    pub address: String,
    pub http: String,
    pub zone: Option<String>,
    /// `alive`, `suspect` or `down` as this node sees it; `alive` for itself.
    pub gossip: String,
    /// True if this node's link to it is up. True for itself. Without a link, a third node may relay the requests.
    pub linked: bool,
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
    pub shard: ShardId,
    /// The intended replicas.
    pub replicas: Vec<NodeId>,
    /// The voters, as this node's replica knows them. They differ from `replicas` while a new replica is being
    /// filled. Empty if this node holds no replica.
    pub voters: Vec<NodeId>,
    /// The owner, if this node knows one.
    pub owner: Option<NodeId>,
    pub term: u64,
    /// The applied index of this node's replica, if it holds one.
    pub applied_index: Option<u64>,
    pub last_log_index: Option<u64>,
    /// Effects waiting for delivery (exact on the owner).
    pub outbox: usize,
    /// Entity actors alive on this node.
    pub active_entities: usize,
    /// The time for which it has had no majority of its voters, or no owner. It accepts no writes.
    pub without_quorum_ms: Option<u64>,
    /// The time for which some of its replicas have been down.
    pub under_replicated_ms: Option<u64>,
}

/// A shard with a problem, as seen from one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ShardProblem {
    pub shard: ShardId,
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
    pub cluster: Option<ClusterId>,
    pub node: Option<NodeId>,
    pub name: String,
    pub version: String,
    /// The format of the stored data. It rises when all members run a build that reads a newer one.
    #[serde(default)]
    pub format: u16,
    /// The names of members that run another version, as during an upgrade.
    pub members_of_other_versions: Vec<String>,
    pub uptime_ms: u64,
    pub phase: Phase,
    /// Shards without a known owner, as seen from this node.
    pub shards_without_owner: Vec<ShardId>,
    /// Shards that accept no writes, as seen from this node.
    pub shards_without_quorum: Vec<ShardProblem>,
    /// Shards with fewer running replicas than intended, as seen from this node.
    pub shards_under_replicated: Vec<ShardProblem>,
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
pub enum Phase {
    /// Waiting for its seeds, or joining.
    Joining,
    /// A member, but its shards are not all caught up.
    Recovering,
    Ready,
    Draining,
    /// Permanently removed from the cluster. The node still runs, but serves nothing.
    Left,
}

/// An entity in raw form, as the admin route and `quorate entity` show it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct EntityStatus {
    pub key: EntityKey,
    pub shard: ShardId,
    pub owner: Option<NodeId>,
    pub version: u64,
    pub applied_index: u64,
    /// True if an operator has stopped it. It then accepts no commands.
    pub stopped: bool,
}
