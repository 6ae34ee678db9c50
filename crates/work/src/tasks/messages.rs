//! The commands, events, replies and rejections of a task. They are stored in bincode: only append variants.

use super::{Lease, Spec, State, Status};
use crate::json::JsonText;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// A command to a task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Command {
    /// Create the task. If it exists, change nothing and reply `CreatedBefore`.
    Create(Box<Spec>),
    /// Create nothing: another task has the same unique key and has not ended. The answer proves that this was seen by
    /// the owner of the shard, and is kept for the idempotency key.
    Refer {
        /// The id of the task that has the unique key.
        to: String,
    },
    /// From the dispatcher: start an attempt, if the task is ready.
    Lease {
        /// The name of the worker that gets the task.
        worker: String,
        /// Duration of the lease, in milliseconds. The task's deadline can shorten it.
        lease_ms: u64,
    },
    /// From a worker: set a new end of its lease.
    Extend {
        /// The token of the current lease.
        token: u64,
        /// The time from now until the lease ends, in milliseconds. The task's deadline can shorten it.
        lease_ms: u64,
    },
    /// From a worker: the attempt succeeded.
    Complete {
        /// The token of the current lease.
        token: u64,
        /// The value that the worker returns, if any.
        result: Option<JsonText>,
    },
    /// From a worker: the attempt failed.
    Fail {
        /// The token of the current lease.
        token: u64,
        /// The worker's description of the failure.
        error: String,
        /// False fails the task, even if it has attempts left.
        retry: bool,
        /// The pause before the next attempt, in milliseconds; `None` uses the task's backoff.
        delay_ms: Option<u64>,
    },
    /// Undo a lease whose attempt has not started.
    Release {
        /// The token of the lease to undo.
        token: u64,
    },
    /// End a task that waits or runs. A running task loses its lease.
    Cancel,
    /// A time in the task may have come: of its start, its lease, its deadline or its deletion.
    Wake,
    /// Run a failed task again, with all attempts.
    Retry,
    /// Like [`Command::Lease`], for a request with an idempotency key. The token of the lease names that request. May be
    /// repeated.
    LeaseFor {
        /// The name of the worker that gets the task.
        worker: String,
        /// Duration of the lease, in milliseconds. The task's deadline can shorten it.
        lease_ms: u64,
        /// The number that names the request. The same number gets the current lease again.
        request: u64,
    },
    /// Like [`Command::Wake`], but a task whose deadline has passed while it waited leaves no dead letter.
    WakeWithoutLetter,
    /// Like [`Command::Refer`]. The kept answer includes the other task, which may be deleted before the key is.
    ReferWith(Box<Holder>),
    /// Like [`Command::Create`], with more options.
    CreateWith {
        /// The data of the new task.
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
        /// The token of the current lease.
        token: u64,
        /// Says why the worker cannot run the task. It becomes `last_error`.
        reason: String,
    },
    /// Like [`Command::Retry`], but it is refused unless it takes effect.
    RetryFailed {
        /// Another task that has the unique key.
        holder: Option<String>,
    },
    /// Cancel the task if it has waited since before the sequence number `bound` was given.
    Purge {
        /// The lowest sequence number that the sweep does not cancel.
        bound: u64,
    },
    /// Delete an ended task.
    Delete,
    /// Like [`Command::LeaseFor`], or without a `request` like [`Command::Lease`]. It stores [`Fact::Started`].
    Start {
        /// The name of the worker that gets the task.
        worker: String,
        /// Duration of the lease, in milliseconds. The task's deadline can shorten it.
        lease_ms: u64,
        /// The number that names a request with an idempotency key.
        request: Option<u64>,
    },
    /// Begin the lease again if an outage or a hold has interrupted it.
    Renew {
        /// The time at which the shard took writes again.
        resumed_at_ms: u64,
    },
    /// Retry the task if it failed before the sequence number `bound` was given, and belongs to no job. A task with a
    /// unique key refuses with [`Rejection::NotReady`]: it needs [`Command::Retry`] under the lock of that key.
    RetryBefore {
        /// The sequence number that was given when the retry of all failed tasks began.
        bound: u64,
    },
    /// From an erasure: delete the task in any status. A running task loses its lease.
    Erase,
    /// Like [`Command::Extend`], from a worker that names the hooks of the task.
    ExtendWithHooks {
        /// The token of the current lease.
        token: u64,
        /// The time from now until the lease ends, in milliseconds. The task's deadline can shorten it.
        lease_ms: u64,
        /// The task's payload, with the hooks in it.
        payload: JsonText,
    },
    /// Like [`Command::CreateWith`], from a run that does not get the task's end.
    CreateDetached {
        /// The data of the new task.
        spec: Box<Spec>,
        /// See [`Later::key`](super::Later::key).
        key: Option<Arc<str>>,
        /// The id of the run.
        parent: Arc<str>,
    },
}

/// The task that had a unique key when another one asked for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    /// The id of that task.
    pub id: String,
    /// Its version at that time.
    pub version: u64,
    /// Its state at that time.
    pub state: State,
}

/// An event of a task: a fact and its time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// The time of the change, in milliseconds since the epoch.
    pub at_ms: u64,
    /// The change to the task.
    pub fact: Fact,
}

/// A change to a task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Fact {
    /// The task was enqueued.
    Created(Box<Spec>),
    /// Its delay, or the pause after a failed attempt, is over.
    Queued,
    /// An attempt started under this lease.
    Leased(Lease),
    /// The worker set a new end of its lease.
    Extended {
        /// The new end of the lease, in milliseconds since the epoch.
        until_ms: u64,
    },
    /// The attempt failed; the next one may start at `retry_at_ms`.
    AttemptFailed {
        /// The worker's description of the failure.
        error: String,
        /// The end of the pause, in milliseconds since the epoch.
        retry_at_ms: u64,
    },
    /// The lease ran out. The attempt counts, and the task is ready again.
    LeaseLost {
        /// The text that becomes `last_error`.
        error: String,
    },
    /// The lease was undone. The attempt does not count, and the task is ready again.
    Released,
    /// The worker completed the task.
    Succeeded {
        /// The value that the worker returned, if any.
        result: Option<JsonText>,
    },
    /// The task was given up: no attempt or no time is left, or the worker asked for no retry.
    Failed {
        /// The text that becomes `last_error`.
        error: String,
    },
    /// The task was cancelled before it ended.
    Cancelled,
    /// The failed task is ready again, with all its attempts.
    Retried {
        /// The new deadline, in milliseconds since the epoch; `None` if the task has none.
        deadline_ms: Option<u64>,
    },
    /// Like [`Fact::Created`], with [`Later::key`](super::Later::key).
    CreatedWithKey {
        /// The data of the new task.
        spec: Box<Spec>,
        /// The customer or tenant in whose turn the task runs.
        key: Arc<str>,
    },
    /// The attempt does not count; the next one may start at `until_ms`.
    HandedBack {
        /// Says why the worker could not run the task.
        reason: String,
        /// The end of the pause, in milliseconds since the epoch.
        until_ms: u64,
    },
    /// Replaces the whole state. `completed_by` is the token of the lease in which the task succeeded.
    Deleted {
        /// The data of the task, without its payload and its unique key.
        spec: Box<Spec>,
        /// The token of the lease in which the task succeeded; `None` if it did not succeed.
        completed_by: Option<u64>,
    },
    /// Like [`Fact::Leased`]. The state also keeps the worker and the times of the attempt, which format 2 cannot.
    Started(Lease),
    /// Like [`Fact::Extended`]. The worker has also named the hooks of the task.
    ExtendedWithHooks {
        /// The new end of the lease, in milliseconds since the epoch.
        until_ms: u64,
        /// The task's payload, with the hooks in it.
        payload: JsonText,
    },
    /// Like [`Fact::Created`], with [`Later::detached_from`](super::Later::detached_from).
    CreatedDetached {
        /// The data of the new task.
        spec: Box<Spec>,
        /// The customer or tenant in whose turn the task runs.
        key: Option<Arc<str>>,
        /// The id of the run that has started the task.
        parent: Arc<str>,
    },
}

/// A task's reply to a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Reply {
    /// This command created the task.
    Created(Creation),
    /// The same request created it before.
    CreatedBefore(Creation),
    /// The task that has the unique key.
    Other {
        /// The id of that task.
        id: String,
    },
    /// To `Lease`, `LeaseFor` and `Start`: the lease that the worker gets.
    Leased(Lease),
    /// The task after the change.
    Task(Box<State>),
    /// The command had nothing to do, or it deleted the task.
    Nothing,
    /// Like [`Reply::Other`], with the task as it was then.
    Holder(Box<Holder>),
    /// A random number that names the request.
    Claimed(u64),
}

/// The values chosen at the creation of a task. With the request, they give the first answer again at any time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Creation {
    /// The time of the creation, in milliseconds since the epoch.
    pub at_ms: u64,
    /// Earliest time of the first attempt, in milliseconds since the epoch.
    pub run_at_ms: u64,
    /// The time at which the task is given up, in milliseconds since the epoch; `None` if it has no deadline.
    pub deadline_ms: Option<u64>,
    /// Maximum number of attempts, from the task, its queue or the default.
    pub attempts_max: u32,
}

/// The reason why a task refused a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum Rejection {
    /// The task was never created, was deleted, or is past its retention.
    #[error("there is no such task")]
    NotFound,
    /// The token belongs to no lease of the task, or to one that has ended.
    #[error("the lease is lost; the task is {status}")]
    LeaseLost {
        /// The status of the task.
        status: Status,
    },
    /// The task cannot be cancelled, because it has succeeded or failed.
    #[error("the task is {status}")]
    Ended {
        /// The status in which it ended.
        status: Status,
    },
    /// It cannot be leased now.
    #[error("the task is not ready")]
    NotReady,
    /// Only a failed task can be retried.
    #[error("the task is {status}; only a failed task can be retried")]
    NotFailed {
        /// The current status of the task.
        status: Status,
    },
    /// Only an ended task can be deleted.
    #[error("the task is {status}; cancel it before you delete it")]
    NotEnded {
        /// The current status of the task.
        status: Status,
    },
    /// Another task has its unique key.
    #[error("the task {by} has the same `unique_key`; retry when that one has ended")]
    KeyTaken {
        /// The id of the task that has the unique key.
        by: String,
    },
    /// An entity's job waits for the task, or is a dead letter because of it.
    #[error("the task belongs to a job of {entity}; if it has failed, retry or discard the job's dead letter")]
    OfJob {
        /// The entity that requested the job.
        entity: String,
    },
}
