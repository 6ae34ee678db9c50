//! The inputs and outputs of requests.

use crate::request::{Idempotency, Receipt, Unavailable};
use quorate_entity::{EntityKey, NodeId, ShardId};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Options of a command. [`Default`]: no idempotency key, no condition, and the configured timeout
/// (`shard.command_timeout`).
#[derive(Debug, Clone, Default)]
pub struct AskOptions {
    /// Makes the command take effect once, however often it is sent.
    pub idempotency: Option<Idempotency>,
    /// Refuse the command unless the entity is at this version.
    pub if_version: Option<u64>,
    /// Time limit, including retries. `None` uses the configured default. A resharding can
    /// extend it.
    pub timeout: Option<Duration>,
}

/// The answer to a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer<R> {
    /// The reply from the entity's decision.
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
    /// The state at `version`.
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
    /// The decoded event.
    pub event: E,
}

/// A page of a list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page<T> {
    /// The entries of this page, in the order of the list.
    pub data: Vec<T>,
    /// True if there are more entries after the last one.
    pub has_more: bool,
}

impl<T> Page<T> {
    /// The first `limit` entries.
    pub(crate) fn first(mut data: Vec<T>, limit: usize) -> Self {
        let has_more = data.len() > limit;
        data.truncate(limit);
        Self { data, has_more }
    }
}

/// The reason why a command got no reply. `R` is the entity's own rejection.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum AskError<R> {
    /// The entity refused; nothing happened.
    #[error("rejected: {0}")]
    Rejected(R),
    /// Like [`AskError::Rejected`], for a key that was used before. It is the first answer again, even if the entity
    /// would decide otherwise now.
    #[error("rejected before: {0}")]
    RejectedBefore(R),
    /// The idempotency key was used before with another request; nothing happened.
    #[error("the idempotency key was used before with another request")]
    IdempotencyKeyReused,
    /// The entity is not at the required version; nothing happened.
    #[error("the entity is at version {actual}")]
    VersionMismatch {
        /// The version that the entity has.
        actual: u64,
    },
    /// The runtime could not answer. See `is_outcome_unknown` before a retry.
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

    /// True if the same command may succeed later: see [`Unavailable::is_retryable`]. An answer of the entity is final.
    pub fn is_retryable(&self) -> bool {
        matches!(self, Self::Unavailable(why) if why.is_retryable())
    }

    /// True if the command may have taken effect. After every other error, nothing has happened.
    pub fn is_outcome_unknown(&self) -> bool {
        matches!(self, Self::Unavailable(why) if why.is_outcome_unknown())
    }
}

/// An entity in raw form, as the admin route and `quorate entity` show it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct EntityStatus {
    /// The entity's type and id.
    pub key: EntityKey,
    /// The shard that stores the entity.
    pub shard: ShardId,
    /// The owner of that shard, if this node knows one.
    pub owner: Option<NodeId>,
    /// The entity's version; 0 if it does not exist.
    pub version: u64,
    /// The index of the last log entry that the answering replica had applied.
    pub applied_index: u64,
    /// True if an operator has stopped it. It then accepts no commands.
    pub stopped: bool,
}
