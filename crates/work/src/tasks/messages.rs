//! The commands, events, replies and rejections of a task. They are stored in bincode: only append variants.

use super::{Lease, Spec, State, Status};
use crate::json::JsonText;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    Create(Box<Spec>),
    /// Create nothing: another task has the same unique key and has not ended. The answer proves that this was seen by
    /// the owner of the shard, and is kept for the idempotency key.
    Refer {
        to: String,
    },
    Lease {
        worker: String,
        lease_ms: u64,
    },
    Extend {
        token: u64,
        lease_ms: u64,
    },
    Complete {
        token: u64,
        result: Option<JsonText>,
    },
    Fail {
        token: u64,
        error: String,
        retry: bool,
        delay_ms: Option<u64>,
    },
    /// Undo a lease whose attempt has not started.
    Release {
        token: u64,
    },
    Cancel,
    /// A time in the task may have come: of its start, its lease, its deadline or its deletion.
    Wake,
    /// Run a failed task again, with all attempts.
    Retry,
    /// Like [`Command::Lease`], for a request with an idempotency key. The token of the lease names that request. May be
    /// repeated.
    LeaseFor {
        worker: String,
        lease_ms: u64,
        request: u64,
    },
    /// Like [`Command::Wake`], but a task whose deadline has passed while it waited leaves no dead letter.
    WakeWithoutLetter,
    /// Like [`Command::Refer`]. The kept answer includes the other task, which may be deleted before the key is.
    ReferWith(Box<Holder>),
    /// Like [`Command::Create`], with more options.
    CreateWith {
        spec: Box<Spec>,
        /// See [`Later::key`](super::Later::key).
        key: Option<Arc<str>>,
        /// If the task exists, act as [`Command::Claim`]. For an id that follows from the idempotency key alone: the
        /// task is then that of an earlier request, whose key has expired.
        or_claim: bool,
    },
    /// Changes nothing. The idempotency key keeps the reply, which names its request.
    Claim,
    /// Like [`Command::Release`], from a worker that cannot run the task. The task pauses, and goes to the end of its
    /// queue.
    HandBack {
        token: u64,
        reason: String,
    },
    /// Like [`Command::Retry`], but it is refused unless it takes effect.
    RetryFailed {
        /// Another task that has the unique key.
        holder: Option<String>,
    },
    /// Cancel the task if it waits, and has a sequence number below `bound`.
    Purge {
        bound: u64,
    },
    /// Delete an ended task.
    Delete,
}

/// The task that had a unique key when another one asked for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    pub id: String,
    pub version: u64,
    pub state: State,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    pub at_ms: u64,
    pub fact: Fact,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fact {
    Created(Box<Spec>),
    /// Its delay, or the pause after a failed attempt, is over.
    Queued,
    Leased(Lease),
    Extended {
        until_ms: u64,
    },
    /// The attempt failed; the next one may start at `retry_at_ms`.
    AttemptFailed {
        error: String,
        retry_at_ms: u64,
    },
    LeaseLost {
        error: String,
    },
    Released,
    Succeeded {
        result: Option<JsonText>,
    },
    Failed {
        error: String,
    },
    Cancelled,
    Retried {
        deadline_ms: Option<u64>,
    },
    /// Like [`Fact::Created`], with [`Later::key`](super::Later::key).
    CreatedWithKey {
        spec: Box<Spec>,
        key: Arc<str>,
    },
    /// The attempt does not count; the next one may start at `until_ms`.
    HandedBack {
        reason: String,
        until_ms: u64,
    },
    /// Replaces the whole state. `completed_by` is the token of the lease in which the task succeeded.
    Deleted {
        spec: Box<Spec>,
        completed_by: Option<u64>,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    Created(Creation),
    /// The same request created it before.
    CreatedBefore(Creation),
    /// The task that has the unique key.
    Other {
        id: String,
    },
    Leased(Lease),
    /// The task after the change.
    Task(Box<State>),
    Nothing,
    /// Like [`Reply::Other`], with the task as it was then.
    Holder(Box<Holder>),
    /// A random number that names the request.
    Claimed(u64),
}

/// The values chosen at the creation of a task. With the request, they give the first answer again at any time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Creation {
    pub at_ms: u64,
    pub run_at_ms: u64,
    pub deadline_ms: Option<u64>,
    pub attempts_max: u32,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Rejection {
    #[error("there is no such task")]
    NotFound,
    /// The token belongs to no lease of the task, or to one that has run out.
    #[error("the lease is lost; the task is {status}")]
    LeaseLost { status: Status },
    #[error("the task is {status}")]
    Ended { status: Status },
    /// It cannot be leased now.
    #[error("the task is not ready")]
    NotReady,
    /// Only a failed task can be retried.
    #[error("the task is {status}; only a failed task can be retried")]
    NotFailed { status: Status },
    /// Only an ended task can be deleted.
    #[error("the task is {status}; cancel it before you delete it")]
    NotEnded { status: Status },
    /// Another task has its unique key.
    #[error("the task {by} has the same `unique_key`; retry when that one has ended")]
    KeyTaken { by: String },
    /// An entity's job waits for the task, or is a dead letter because of it.
    #[error("the task belongs to a job of {entity}; if it has failed, retry or discard the job's dead letter")]
    OfJob { entity: String },
}
