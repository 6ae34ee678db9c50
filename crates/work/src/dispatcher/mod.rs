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
//! Leasing and waking work for every [`Leasable`] type. A second dispatcher per shard does them for workflows and actors:
//! see [`runs`].

mod activity;
mod announce;
mod complete;
mod enqueue;
mod gathering;
mod gauges;
mod index;
mod keyed_lease;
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
mod turns;
mod unique;
mod wake;
mod window;
mod workers;

pub use activity::{Activity, activity, queue_names};
pub use complete::{Complete, DoneTask, complete};
pub use enqueue::{Enqueue, Enqueued, enqueue};
pub use lease::{LeaseRequest, Leased, LeasedTask, lease};
pub use retry::{Retried, RetryFailed, retry, retry_failed};
pub use runs::settle_runs;
pub use sweep::{BeginSweep, begin_sweep};
pub use wake::settle_tasks;

use crate::{
    queues::{Queue, sweep::Sweeps},
    tasks::{self, Extras, Rejection, Task},
};
use index::Index;
use keyed_locks::KeyedLocks;
use leasable::Leasable;
use parking_lot::Mutex;
use quorate_runtime::{
    __private::{Attempts, after_partial_effect},
    cluster::{
        Answer, AskError, AskOptions, Changed, ChangesOf, Cluster, KeptReplyError, NodeHandle, OwnedShard,
        OwnerService, Unavailable,
    },
};
use serde::{Deserialize, Serialize};
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize},
    },
    time::Duration,
};
use tokio::sync::{Notify, Semaphore, mpsc, oneshot};

/// Maximum number of commands to tasks that are in progress. It is lower than the usual `shard.commands_in_flight`, so
/// that batches wait for their turn, and are not refused in part.
const COMMANDS_MAX: usize = 1024;
/// Maximum time for a command to a task. A large batch on a slow machine needs more than a client's command.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);
/// Pause before a task is asked again after a command with an unknown outcome.
const ASK_PAUSE: Duration = Duration::from_millis(100);

pub struct Dispatcher<E = Task> {
    shard: OwnedShard,
    node: NodeHandle,
    index: Mutex<Index<E>>,
    /// Takes the ids of entities that are being created.
    announced: mpsc::Sender<Arc<str>>,
    due_changed: Notify,
    notes_changed: Notify,
    saving_notes: tokio::sync::Mutex<()>,
    /// The last sequence number of a task.
    sequence: AtomicU64,
    /// Number of lease requests in progress.
    waiting: AtomicUsize,
    /// One permit for each command to a task.
    commands: Semaphore,
    /// One request at a time for each unique key, and for each idempotency key of lease requests.
    locks: KeyedLocks,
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
    LeasedWithPriorities(Result<(Leased, Vec<lease::Rules>), Refused>),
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
        match request {
            Request::Enqueue(request) => Reply::Enqueued(self.enqueue(request).await),
            Request::Lease(request) => Reply::Leased(self.lease(request).await),
            Request::Complete(request) => Reply::Completed(self.complete(request, None).await),
            Request::CompleteOnce(request, name) => Reply::Completed(self.complete(request, Some(&name)).await),
            Request::Retry(id) => Reply::Retried(self.detached(self.clone().retry(id)).await),
            Request::EnqueueWith(mut request, extras) => {
                request.tasks.iter_mut().zip(extras).for_each(|(task, extras)| task.extras = extras);
                Reply::Enqueued(self.enqueue(request).await)
            }
            Request::RetryFailed(request) => {
                Reply::RetriedFailed(self.detached(self.clone().retry_failed(request)).await)
            }
            Request::BeginSweep(request) => Reply::SweepBegun(self.begin_sweep(request).await),
            Request::Activity(queue) => Reply::Activity(self.activity(&queue)),
            Request::QueueNames { after, limit } => Reply::QueueNames(self.queue_names(after.as_deref(), limit)),
            Request::LeaseWith(request) => Reply::LeasedWith(self.lease(request).await.map(Leased::with_attempts_max)),
            Request::LeaseWithPriorities(request) => {
                Reply::LeasedWithPriorities(self.lease(request).await.map(Leased::with_rules))
            }
            Request::Settle => Reply::Settled(self.settle().await),
            Request::Stopping(notice) => Reply::Noted(Box::pin(self.note_stopping(&notice)).await),
            Request::EndWaits(queue) => Reply::Noted(self.end_waits(&queue)),
        }
    }
}

impl Dispatcher {
    pub fn open(shard: OwnedShard, node: NodeHandle) -> Arc<Self> {
        let dispatcher = Self::start(shard.clone(), node);
        shard.spawn(dispatcher.clone().follow_queues(shard.follow::<Sweeps>()));
        shard.spawn(dispatcher.clone().run_sweeps(shard.follow::<Sweeps>()));
        shard.spawn(dispatcher.clone().measure());
        dispatcher
    }
}

impl<E: Leasable> Dispatcher<E> {
    /// Begins to follow the entities and their queues, and to wake them.
    fn start(shard: OwnedShard, node: NodeHandle) -> Arc<Self> {
        let (announced, announcements) = mpsc::channel(announce::ANNOUNCED_MAX);
        let dispatcher = Arc::new(Self {
            shard: shard.clone(),
            node,
            index: Mutex::default(),
            announced,
            due_changed: Notify::new(),
            notes_changed: Notify::new(),
            saving_notes: tokio::sync::Mutex::default(),
            sequence: AtomicU64::new(0),
            waiting: AtomicUsize::new(0),
            commands: Semaphore::new(COMMANDS_MAX),
            locks: KeyedLocks::default(),
        });
        // Follow the changes before the first row is read, so that none is missed.
        let (entities, queues) = (shard.follow::<E>(), shard.follow::<Queue>());
        shard.spawn(dispatcher.clone().follow_entities(entities, announcements));
        shard.spawn(dispatcher.clone().follow_queues(queues));
        shard.spawn(dispatcher.clone().wake_due());
        shard.spawn(dispatcher.clone().keep_notes_saved());
        dispatcher
    }

    fn cluster(&self) -> Result<Cluster, Unavailable> {
        self.node.cluster().ok_or(Unavailable::ShuttingDown)
    }

    /// Joins the results for the tasks of a batch. The batch is refused only if none of them has had an effect.
    fn join_results<T>(&self, results: Vec<Result<T, Refused>>) -> Result<Vec<T>, Refused> {
        let has_effect = results.iter().any(may_have_effect);
        match results.into_iter().collect::<Result<Vec<T>, Refused>>() {
            Err(Refused::Unavailable(why)) if has_effect => Err(after_partial_effect(why, self.shard.id()).into()),
            joined => joined,
        }
    }

    /// Runs `work` in a task of its own, so that it goes on if the caller gives up.
    async fn detached<T: Send + 'static>(
        &self,
        work: impl Future<Output = Result<T, Refused>> + Send + 'static,
    ) -> Result<T, Refused> {
        let (answer, answered) = oneshot::channel();
        self.shard.spawn(async move { _ = answer.send(work.await) });
        answered.await.unwrap_or(Err(Unavailable::OutcomeUnknown { shard: self.shard.id() }.into()))
    }

    /// Sends a command to a task of this shard, when there is a permit for it.
    async fn ask(
        &self,
        cluster: &Cluster,
        id: &str,
        command: E::Command,
        options: AskOptions,
    ) -> Result<Answer<E::Reply>, AskError<E::Rejection>> {
        // The semaphore is never closed.
        let _permit = self.commands.acquire().await;
        let options = AskOptions { timeout: Some(COMMAND_TIMEOUT), ..options };
        cluster.entity::<E>(id).ask_with(command, options).await
    }

    /// Like [`Dispatcher::ask`], for a command that may be repeated. After an unknown outcome, it asks until the task has
    /// answered. The caller can so hold a lock until the command cannot take effect any more.
    async fn ask_until_known(
        &self,
        cluster: &Cluster,
        id: &str,
        command: E::Command,
        options: AskOptions,
    ) -> Result<Answer<E::Reply>, AskError<E::Rejection>> {
        let mut attempts = Attempts::default();
        loop {
            match self.ask(cluster, id, command.clone(), options.clone()).await {
                Err(AskError::Unavailable(why)) if why.is_outcome_unknown() => _ = attempts.failed(why),
                Err(AskError::Unavailable(why)) => return Err(attempts.failed(why).into()),
                known => return known,
            }
            tokio::time::sleep(ASK_PAUSE).await;
        }
    }

    async fn follow_entities(self: Arc<Self>, mut changes: ChangesOf, mut announcements: mpsc::Receiver<Arc<str>>) {
        loop {
            let changed = tokio::select! {
                // An announced task must not overtake one whose creation is acknowledged.
                biased;
                changed = changes.next() => changed,
                Some(id) = announcements.recv() => {
                    self.index.lock().announce(id);
                    continue;
                }
            };
            match changed {
                Changed::Entities(ids) => ids.iter().for_each(|id| self.update(id)),
                Changed::TooMany => {
                    self.index.lock().forget();
                    self.due_changed.notify_one();
                }
            }
        }
    }

    async fn follow_queues(self: Arc<Self>, mut changes: ChangesOf) {
        loop {
            match changes.next().await {
                Changed::Entities(names) => {
                    for name in names {
                        if let Err(error) = self.index.lock().configure(&self.shard, &name) {
                            tracing::error!(%name, %error, "the dispatcher cannot read a queue");
                        }
                    }
                }
                Changed::TooMany => self.index.lock().forget(),
            }
        }
    }

    /// Brings the index up to date with a task.
    fn update(&self, id: &Arc<str>) {
        // Locked before the task is read: an older state must not replace a newer one.
        self.update_in(&mut self.index.lock(), id);
    }

    fn update_in(&self, index: &mut Index<E>, id: &Arc<str>) {
        match self.shard.look::<E, _>(id, |state| E::seen(id, state)) {
            Ok(seen) => {
                if index.update(&self.shard, id, seen.unwrap_or_default()) {
                    self.due_changed.notify_one();
                }
                if !index.unsaved.is_empty() {
                    self.notes_changed.notify_one();
                }
            }
            // The node fails, too, and the next owner reads everything again.
            Err(error) => tracing::error!(%id, %error, "the dispatcher cannot read an entity"),
        }
    }
}

/// True if a task with this policy exists for as long as an idempotency key is kept.
fn outlives_keys(cluster: &Cluster, policy: &tasks::Policy) -> bool {
    u128::from(policy.retention_ms) >= cluster.config().shard.idempotency_retention.as_millis()
}
