//! Requests to a shard's owner, in this process or over a node link.

use super::causal_chain::CausalChain;
use crate::request::{Consistency, Idempotency, Receipt, Unavailable};
use quorate_entity::{AskOutcome, EntityKey, GroupId, NodeId, Versioned, codec::VALUE_BYTES_MAX};
use quorate_telemetry::Traceparent;
use serde::{Deserialize, Serialize};

/// Maximum number of events in one answer about a history.
pub const HISTORY_EVENTS_MAX: usize = 1000;
/// Maximum size of the events in one answer about a history, in bytes: what fits into a reply over a link.
pub const HISTORY_BYTES_MAX: usize = VALUE_BYTES_MAX - 16;
/// A smaller answer has room for any further event, so it was not cut short by [`HISTORY_BYTES_MAX`].
pub const HISTORY_CUT_BYTES_MIN: usize = VALUE_BYTES_MAX / 4;

/// A command for one entity.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct CommandRequest {
    pub key: EntityKey,
    pub command: Versioned,
    pub cause: Cause,
    /// The causal chain of the command.
    pub chain: CausalChain,
    pub idempotency: Option<Idempotency>,
    pub if_version: Option<u64>,
    /// The W3C trace context (`traceparent`) of the work that sent the command. Not part of the log.
    pub traceparent: Option<Traceparent>,
}

impl CommandRequest {
    /// A command without conditions.
    pub fn new(key: EntityKey, command: Versioned, cause: Cause, chain: CausalChain) -> Self {
        Self { key, command, cause, chain, idempotency: None, if_version: None, traceparent: None }
    }
}

/// The cause of a command. It is stored in the same entry as the events, so that each cause takes effect once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cause {
    Client,
    /// Effect `number` of the shard `source`. That shard has settled all tells below `done_below`.
    Effect {
        source: GroupId,
        number: u64,
        done_below: u64,
    },
    /// A timer of this shard.
    Timer {
        at_ms: u64,
        number: u64,
    },
    /// The end of a job in this shard's outbox.
    Task {
        number: u64,
        end: JobEnd,
    },
    /// Like `Effect`, for an ask. The receiver sets the outcome when it decides.
    Ask {
        source: GroupId,
        number: u64,
        done_below: u64,
        outcome: AskOutcome,
    },
    /// The replies of a gathering in this shard's outbox. The gathering has stored them all, except those to the `remote`
    /// asks that are still in the outbox.
    Replies {
        number: u64,
        remote: Vec<u64>,
    },
    /// The effect with this index among those of the same log item. An ask has its index in its gathering, and its outcome.
    SameItem {
        effect: u32,
        ask: Option<(u16, AskOutcome)>,
    },
}

/// The end of a job. A job that was given up has its last error. Version 6 reads the first two variants as an `Option`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobEnd {
    Done,
    /// It leaves a dead letter that later ones can push out.
    LimitedLetter(String),
    /// It leaves a dead letter that stays. It needs the feature `KeptLetters`.
    KeptLetter(String),
}

impl Cause {
    /// The source shard and the number of a tell or an ask.
    pub fn effect(&self) -> Option<(GroupId, u64)> {
        match *self {
            Self::Effect { source, number, .. } | Self::Ask { source, number, .. } => Some((source, number)),
            _ => None,
        }
    }

    /// The outcome of an ask.
    pub fn outcome_mut(&mut self) -> Option<&mut AskOutcome> {
        match self {
            Self::Ask { outcome, .. } | Self::SameItem { ask: Some((_, outcome)), .. } => Some(outcome),
            _ => None,
        }
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum CommandReply {
    Done {
        #[serde(with = "serde_bytes")]
        reply: Vec<u8>,
        version: u64,
        replayed: bool,
        receipt: Option<Receipt>,
    },
    Rejected(Vec<u8>),
    IdempotencyKeyReused,
    VersionMismatch {
        actual: u64,
    },
    /// The cause has taken effect before.
    Duplicate,
    /// Nothing happened. Ask the other node, if one is given.
    NotOwner {
        hint: Option<NodeId>,
    },
    /// Nothing happened; ask again.
    TryAgain,
    /// The command may have taken effect, or may still do so.
    Unknown,
    Unavailable(Unavailable),
    /// The first answer under this idempotency key was a rejection. The command has no effect.
    RejectedBefore(Vec<u8>),
    /// Nothing happened, because the owner with this build would ignore a part of the command. It needs
    /// `Feature::Rollouts`. The router never returns it.
    PartlyRead {
        read: Box<PartlyRead>,
        build: u64,
    },
}

/// The reading of a command by a build that does not know all of it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PartlyRead {
    /// The part that it knows, in its own version.
    pub command: Versioned,
    pub loss: quorate_entity::compare::Loss,
}

impl CommandReply {
    /// True if the tell with this reply needs no further delivery.
    pub(crate) fn settles_tell(&self) -> bool {
        matches!(self, Self::Done { .. } | Self::Rejected(_) | Self::Duplicate)
    }

    /// The reply to a cause that has taken effect before. An ask has its stored outcome.
    pub(crate) fn repeated(stored: Option<AskOutcome>) -> Self {
        match stored {
            Some(AskOutcome::Replied(reply)) => Self::Done { reply, version: 0, replayed: true, receipt: None },
            Some(AskOutcome::Rejected(reason)) => Self::Rejected(reason),
            Some(AskOutcome::Lost) | None => Self::Duplicate,
        }
    }

    /// The outcome of an ask that is settled with this reply.
    pub(crate) fn into_outcome(self) -> AskOutcome {
        match self {
            Self::Done { reply, .. } => AskOutcome::Replied(reply),
            Self::Rejected(reason) => AskOutcome::Rejected(reason),
            _ => AskOutcome::Lost,
        }
    }
}

/// A question about one entity.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct QueryRequest {
    pub key: EntityKey,
    pub query: Query,
    pub consistency: Consistency,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Query {
    State,
    /// Events after number `after`, oldest first, up to [`HISTORY_EVENTS_MAX`] and [`HISTORY_BYTES_MAX`].
    History {
        after: u64,
        limit: u32,
    },
    /// Waits until the version is above `after`, at most `timeout_ms`, then answers like `State`.
    Changed {
        after: u64,
        timeout_ms: u64,
    },
    /// Waits like `Changed`, then answers like `History`.
    NewEvents {
        after: u64,
        limit: u32,
        timeout_ms: u64,
    },
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum QueryReply {
    State(StoredState),
    History(Vec<StoredEvent>),
    NotOwner {
        hint: Option<NodeId>,
    },
    Unavailable(Unavailable),
    /// The entity was deleted during a wait.
    Erased,
}

impl QueryReply {
    /// Size of its state or its events, in bytes.
    pub fn bytes(&self) -> usize {
        match self {
            Self::State(stored) => stored.bytes(),
            Self::History(events) => events.iter().map(StoredEvent::bytes).sum(),
            Self::NotOwner { .. } | Self::Unavailable(_) | Self::Erased => 0,
        }
    }
}

/// An entity's state, encoded.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct StoredState {
    /// `None` for an entity without events.
    pub state: Option<Versioned>,
    pub version: u64,
    pub applied_index: u64,
    /// True if an operator has stopped the entity. Always false in lists.
    pub stopped: bool,
}

impl StoredState {
    /// Size in an answer, in bytes.
    pub fn bytes(&self) -> usize {
        self.state.as_ref().map_or(0, |state| state.bytes.len())
    }
}

/// One event of a history, encoded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredEvent {
    pub sequence: u64,
    pub at_ms: u64,
    pub event: Versioned,
}

impl StoredEvent {
    /// Maximum size of the sequence, the time, the version and the length, in bytes.
    pub(crate) const HEAD_BYTES_MAX: usize = 9 + 9 + 3 + 5;

    /// An upper bound of its size in an answer, in bytes.
    pub fn bytes(&self) -> usize {
        Self::HEAD_BYTES_MAX + self.event.bytes.len()
    }
}
