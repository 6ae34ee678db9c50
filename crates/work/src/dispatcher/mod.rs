//! The dispatcher: gives the tasks of a shard to workers. It runs at the shard's owner, as an [`OwnerService`].
//!
//! ```text
//! any node ─▶ Enqueue ─▶ create tasks ──────────▶ task entities ─┐
//! any node ─▶ Complete ▶ complete tasks ─────────▶     "        │ committed changes
//! any node ─▶ Lease ───▶ take ready tasks, lease ─▶     "        │
//!                              ▲                                 ▼
//!                              └───── index: ready · running · due ──▶ wake tasks whose time has come
//! ```
//!
//! The index is in memory and follows the committed changes of the tasks. It is built from the shard's list rows. So a
//! new owner continues where the last one stopped, and no lease is lost: it is part of the task's state. The few facts
//! that are in no task are stored as [`notes`].
//!
//! All tasks of a queue and the queue itself are in one shard. So the owner alone decides about priority, concurrency,
//! rate and unique keys, and they are exact.
//!
//! Leasing and waking work for every [`Leasable`](leasable::Leasable) type. A second service per shard does them for
//! workflows and actors: see [`runs`].

mod activity;
mod announce;
mod commands;
mod complete;
mod enqueue;
mod gathering;
mod gauges;
mod index;
mod keyed_locks;
mod leasable;
mod lease;
pub mod notes;
mod open_queue;
mod rate;
mod retry;
mod running;
pub mod runs;
pub mod stopping;
mod sweep;
mod task_lease;
mod tracker;
mod turns;
mod unique;
mod wake;
mod window;
mod workers;

pub use activity::{Activity, activity, queue_names};
pub use complete::{Complete, DoneTask, complete};
pub use enqueue::{Enqueue, Enqueued, enqueue};
pub use lease::LeaseRequest;
pub use retry::{Retried, RetryFailed, retry, retry_failed};
pub use runs::settle_runs;
pub use sweep::{BeginSweep, begin_sweep};
pub use task_lease::{Leased, LeasedTask, lease};
pub use wake::settle_tasks;

use crate::tasks::{self, Extras, Rejection, Task};
use commands::Commands;
use complete::Completion;
use enqueue::Enqueuer;
use lease::Leases;
use notes::Notes;
use quorate_runtime::cluster::{AskError, Cluster, KeptReplyError, NodeHandle, OwnedShard, OwnerService, Unavailable};
use retry::Retries;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use sweep::Sweeper;
use task_lease::TaskLeases;
use tracker::Tracker;
use unique::UniqueKeys;
use wake::Waker;

/// Passes each request to the part that answers it.
pub struct Dispatcher {
    commands: Arc<Commands<Task>>,
    tracker: Arc<Tracker<Task>>,
    waker: Arc<Waker<Task>>,
    notes: Arc<Notes<Task>>,
    leases: Arc<TaskLeases>,
    enqueuer: Arc<Enqueuer>,
    retries: Arc<Retries>,
    sweeper: Arc<Sweeper>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Request {
    Enqueue(Enqueue),
    Lease(LeaseRequest),
    Complete(Complete),
    /// Like `Complete`, for the request with this name.
    CompleteOnce(Complete, String),
    /// Run the failed task with this id again. Only the node that owns the shard sends it.
    Retry(String),
    /// Like `Enqueue`, with the extras of each task.
    EnqueueWith(Enqueue, Vec<Extras>),
    RetryFailed(RetryFailed),
    BeginSweep(BeginSweep),
    /// The activity of the queue with this name.
    Activity(String),
    /// The first names of the shard's queues.
    QueueNames {
        after: Option<String>,
        limit: usize,
    },
    /// Wake the tasks that are due.
    Settle,
    /// Like `Lease`. The reply also has the `attempts_max` of each task.
    LeaseWith(LeaseRequest),
    Stopping(stopping::Notice),
    /// Answers the lease requests that wait at the queue with this name.
    EndWaits(String),
    /// Like `LeaseWith`. The reply also has the `priority` of each task.
    LeaseWithPriorities(LeaseRequest),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Reply {
    Enqueued(Result<Vec<Enqueued>, Refused>),
    Leased(Result<Leased, Refused>),
    Completed(Result<Vec<Result<(), Rejection>>, Refused>),
    Retried(Result<Retried, Refused>),
    RetriedFailed(Result<retry::Outcome, Refused>),
    SweepBegun(Result<sweep::Begun, Refused>),
    Activity(Result<Activity, Unavailable>),
    QueueNames(Result<Vec<String>, Unavailable>),
    Settled(Result<Option<u64>, Unavailable>),
    LeasedWith(Result<(Leased, Vec<Option<u32>>), Refused>),
    Noted(Result<(), Unavailable>),
    LeasedWithPriorities(Result<(Leased, Vec<task_lease::Rules>), Refused>),
}

/// The reason why a request was not carried out, or not completely.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refused {
    #[error("the idempotency key was used before with another request")]
    KeyReused,
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    /// Only for [`Extras::is_named_by_key`]. The key has been claimed for the request with this number.
    #[error("an earlier task has the id that follows from the idempotency key")]
    IdTaken { request: u64 },
}

/// True if the part of a batch with this result may have changed something.
pub fn may_have_effect<T>(result: &Result<T, Refused>) -> bool {
    match result {
        Ok(_) => true,
        Err(Refused::Unavailable(why)) => why.is_outcome_unknown(),
        Err(_) => false,
    }
}

impl From<KeptReplyError> for Refused {
    fn from(error: KeptReplyError) -> Self {
        match error {
            KeptReplyError::KeyReused => Self::KeyReused,
            KeptReplyError::Unavailable(unavailable) => unavailable.into(),
            other => Unavailable::Invalid { detail: other.to_string() }.into(),
        }
    }
}

impl<R: std::fmt::Display> From<AskError<R>> for Refused {
    fn from(error: AskError<R>) -> Self {
        match error {
            AskError::IdempotencyKeyReused => Self::KeyReused,
            AskError::Unavailable(unavailable) => unavailable.into(),
            AskError::Rejected(reason) | AskError::RejectedBefore(reason) => {
                Unavailable::Invalid { detail: reason.to_string() }.into()
            }
            AskError::VersionMismatch { .. } => Unavailable::Invalid { detail: "it has changed".into() }.into(),
            other => Unavailable::Invalid { detail: other.to_string() }.into(),
        }
    }
}

impl OwnerService for Dispatcher {
    const NAME: &'static str = "tasks";
    type Request = Request;
    type Reply = Reply;

    async fn answer(self: Arc<Self>, request: Request) -> Reply {
        let Self { commands, tracker, waker, notes, leases, enqueuer, retries, sweeper } = &*self;
        let completion = Completion { commands, notes };
        match request {
            Request::Enqueue(request) => Reply::Enqueued(enqueuer.enqueue(request).await),
            Request::Lease(request) => Reply::Leased(leases.lease(request).await),
            Request::Complete(request) => Reply::Completed(completion.complete(request, None).await),
            Request::CompleteOnce(request, name) => Reply::Completed(completion.complete(request, Some(&name)).await),
            Request::Retry(id) => Reply::Retried(commands.detached(retries.clone().retry(id)).await),
            Request::EnqueueWith(mut request, extras) => {
                request.tasks.iter_mut().zip(extras).for_each(|(task, extras)| task.extras = extras);
                Reply::Enqueued(enqueuer.enqueue(request).await)
            }
            Request::RetryFailed(request) => {
                Reply::RetriedFailed(commands.detached(retries.clone().retry_failed(request)).await)
            }
            Request::BeginSweep(request) => Reply::SweepBegun(sweeper.begin(request, enqueuer.sequences(1)).await),
            Request::Activity(queue) => Reply::Activity(activity::read(tracker, &queue)),
            Request::QueueNames { after, limit } => {
                Reply::QueueNames(activity::names(tracker, after.as_deref(), limit))
            }
            Request::LeaseWith(request) => {
                Reply::LeasedWith(leases.lease(request).await.map(Leased::with_attempts_max))
            }
            Request::LeaseWithPriorities(request) => {
                Reply::LeasedWithPriorities(leases.lease(request).await.map(Leased::with_rules))
            }
            Request::Settle => Reply::Settled(waker.settle().await),
            Request::Stopping(notice) => Reply::Noted(Box::pin(notes.note_stopping(&notice)).await),
            Request::EndWaits(queue) => Reply::Noted(tracker.end_waits(&queue)),
        }
    }
}

impl Dispatcher {
    pub fn open(shard: OwnedShard, node: NodeHandle) -> Arc<Self> {
        let commands = Commands::new(&shard, &node);
        let (tracker, announcer) = Tracker::start(&shard);
        let waker = Waker::start(&commands, &tracker);
        let notes = Notes::start(node, &tracker);
        let leases = TaskLeases::new(&commands, &tracker, Leases::new(&commands, &tracker, &waker, &notes));
        let keys = UniqueKeys::new(&commands);
        let enqueuer = Enqueuer::new(&commands, &tracker, &keys, announcer);
        let retries = Retries::new(&commands, keys);
        let sweeper = Sweeper::start(&commands, &tracker, &retries);
        shard.spawn(gauges::measure(tracker.clone()));
        Arc::new(Self { commands, tracker, waker, notes, leases, enqueuer, retries, sweeper })
    }
}

/// True if a task with this policy exists for as long as an idempotency key is kept.
fn outlives_keys(cluster: &Cluster, policy: &tasks::Policy) -> bool {
    u128::from(policy.retention_ms) >= cluster.config().shard.idempotency_retention.as_millis()
}
