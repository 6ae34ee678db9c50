//! The options of a request, and the reasons why there may be no answer.

use quorate_entity::ShardId;
use quorate_telemetry::__private::program;
use serde::{Deserialize, Serialize};

/// The required freshness of a read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Consistency {
    /// Sees every write that was acknowledged before the read began. The shard's owner answers.
    #[default]
    Linearizable,
    /// Reads this node's replica, which may lag. Works without a quorum. If this node holds no replica of the shard,
    /// the nearest node with one answers.
    Local,
}

/// Makes a command take effect once, however often it is sent. The entity's first decision, even a rejection, is the
/// answer to all repetitions.
///
/// The answer is stored with the entity, in the same log entry as its effect, for at least
/// `shard.idempotency_retention`. [`Unavailable`] and `AskError::VersionMismatch` are not decisions and are not
/// stored: the command may take effect when it is sent again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Idempotency {
    /// 1–255 visible ASCII characters.
    pub key: String,
    /// Hash of the request. The same key with another fingerprint is refused.
    pub fingerprint: [u8; 16],
}

/// The reason why the runtime could not answer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Unavailable {
    /// No majority of the shard's replicas can be reached; nothing happened.
    #[error("shard {shard} has no quorum or no owner")]
    NoQuorum {
        /// The shard that the request was for.
        shard: ShardId,
    },
    /// The command was sent, but not answered in time: it may have taken effect. A retry with the same key is safe.
    #[error("the outcome is unknown: no reply has come from shard {shard} in time")]
    OutcomeUnknown {
        /// The shard that the command was sent to.
        shard: ShardId,
    },
    /// A limit was reached; nothing happened. Try again later.
    #[error("overloaded: {limit} is at its limit")]
    Overloaded {
        /// The configuration key of the limit, or a description of it.
        limit: String,
    },
    /// The entity's code panicked; nothing happened, and the entity was restarted. A read or a list that needs such an
    /// entity gets this error, too, and so does a request on which an owner's service panics.
    #[error("entity {key} failed while deciding; it was restarted")]
    EntityFailed {
        /// The entity's type and id.
        key: String,
    },
    /// No such entity type is registered on the owner.
    #[error("no entity type `{entity_type}` is registered")]
    UnknownType {
        /// The name of the type in the request.
        entity_type: String,
    },
    /// The id is not a valid entity id, or a value is too large or cannot be decoded.
    #[error("invalid: {detail}")]
    Invalid {
        /// A description of the problem.
        detail: String,
    },
    /// This node is stopping; nothing happened.
    #[error("this node is shutting down")]
    ShuttingDown,
    /// The stored state of the entity violates its invariants, so it refuses commands; nothing happened.
    #[error("entity {key} is frozen: its state violates an invariant")]
    Frozen {
        /// The entity's type and id.
        key: String,
    },
    /// A backup is being restored into the shard; nothing happened.
    #[error("shard {shard} is being restored from a backup")]
    Restoring {
        /// The shard that the request was for.
        shard: ShardId,
    },
    /// An operator has stopped the entity. It refuses commands until it is resumed; nothing happened.
    #[error("entity {key} was stopped by an operator")]
    Stopped {
        /// The entity's type and id.
        key: String,
    },
    /// The entity's decision cannot be decoded again, or names an invalid entity: a defect of its type. Nothing
    /// happened.
    #[error("the decision of entity {key} cannot be committed: {detail}")]
    InvalidDecision {
        /// The entity's type and id.
        key: String,
        /// A description of the defect.
        detail: String,
    },
    /// The events, effects and stored reply of one command are too large; nothing happened.
    #[error("the decision of entity {key} takes {bytes} bytes; the limit is {limit}")]
    DecisionTooLarge {
        /// The entity's type and id.
        key: String,
        /// Size of the encoded decision.
        bytes: usize,
        /// Maximum size, in bytes.
        limit: usize,
    },
    /// Fewer than a majority of the shard's replicas have free disk space; nothing happened.
    #[error("the disks of shard {shard} are full")]
    DiskFull {
        /// The shard that the request was for.
        shard: ShardId,
    },
    /// A hosted actor has panicked or returned an error after it had begun the request, which may have taken effect.
    #[error("the outcome is unknown: the actor {key} has failed: {cause}")]
    ActorFailed {
        /// The actor's type and id.
        key: String,
        /// The message of the panic, or the error.
        cause: String,
    },
    /// An operator has held the cluster; nothing happened. The request succeeds when the hold has ended.
    #[error("an operator has held the cluster")]
    Held,
    /// A node's build does not know the entity's type, the command, one of the entity's events, the version of a list,
    /// or a hosted actor; nothing happened. The request succeeds when that node is upgraded.
    #[error("{} runs a build that is too old for {detail}", if *.is_owner { "the owner" } else { "the node that was asked" })]
    TooOld {
        /// True if the outdated node is the shard's owner, and false if it is the caller's node.
        is_owner: bool,
        /// The entity or actor, and the thing that the node does not know.
        detail: String,
    },
    /// A hosted actor cannot start, or has not started in time; nothing happened.
    #[error("no instance runs of the actor {key}: {cause}")]
    ActorDown {
        /// The actor's type and id.
        key: String,
        /// The reason, such as the error of its last start.
        cause: String,
    },
    /// A node differs from its cluster in a setting on which the request depends; nothing happened.
    #[error("a node differs from its cluster in the setting `{key}`; `{} status` names the node", program::name())]
    SettingDiffers {
        /// The configuration key of the setting.
        key: String,
    },
    /// A shard's replicas differ, and no majority agrees; nothing happened. An operator must choose between them.
    #[error("replicas differ, and no majority agrees in shard {shard}; `{} status` names them", program::name())]
    ReplicasDiffer {
        /// The shard whose replicas differ.
        shard: ShardId,
    },
    /// The owner cannot decode the command. The caller's node turns this into `TooOld` or `Invalid`.
    #[doc(hidden)]
    #[error("invalid: {detail}")]
    UnknownCommand { detail: String },
}

/// Proof of an acknowledged write. Written `3-2-1047-9c0b7e11`, see [`InvalidReceipt`](crate::cluster::InvalidReceipt).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipt {
    /// The shard whose log contains the write. Each resharding adds 1,024 to these numbers.
    pub shard: ShardId,
    /// The Raft term of the committed entry.
    pub term: u64,
    /// The index of the committed entry in the shard's log.
    pub index: u64,
    /// CRC32C of the committed entry.
    pub entry_hash: u32,
}
