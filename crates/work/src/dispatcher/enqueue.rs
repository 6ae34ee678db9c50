//! Creates tasks: for clients, for schedules, and for the effects of entities.

use super::{
    Dispatcher, Refused, Reply, Request,
    announce::Announcer,
    commands::{ASK_PAUSE, Commands},
    outlives_keys,
    tracker::Tracker,
    unique::UniqueKeys,
};
use crate::{
    queues::Queue,
    tasks::{self, Extras, Holder, NewTask, Policy, Spec, Task},
};
use futures::future::join_all;
use quorate_entity::SKIPPED_VERSIONS_MIN;
use quorate_runtime::{
    __private::Attempts,
    cluster::{AskOptions, Cluster, Consistency, Idempotency, OwnedShard, Receipt, Unavailable},
};
use serde::{Deserialize, Serialize};
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

/// Tasks for one queue.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Enqueue {
    pub queue: String,
    pub tasks: Vec<NewTask>,
    pub idempotency: Option<Idempotency>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Enqueued {
    Created {
        creation: tasks::Creation,
        replayed: bool,
        receipt: Option<Receipt>,
    },
    /// Another task has the unique key.
    Exists {
        id: String,
        replayed: bool,
    },
    /// Like `Created`, in a restored shard: the first version of the task is not 1.
    CreatedAbove {
        creation: tasks::Creation,
        replayed: bool,
        receipt: Option<Receipt>,
        version: u64,
    },
}

/// Creates tasks in one queue, in this order. After an error, some of them may exist; the same request creates the rest.
pub async fn enqueue(cluster: &Cluster, request: Enqueue, timeout: Duration) -> Result<Vec<Enqueued>, Refused> {
    let queue = request.queue.clone();
    let extras: Vec<_> = request.tasks.iter().map(|task| task.extras.clone()).collect();
    let request = match extras.iter().all(|extras| *extras == Extras::default()) {
        true => Request::Enqueue(request),
        false => Request::EnqueueWith(request, extras),
    };
    let _step = cluster.begin_service_step("task", Some(&queue)).await?;
    match cluster.ask_owner::<Dispatcher>(&queue, &request, timeout).await? {
        Reply::Enqueued(answer) => answer,
        _ => Err(Unavailable::unexpected_reply().into()),
    }
}

pub(super) struct Enqueuer {
    shard: OwnedShard,
    commands: Arc<Commands<Task>>,
    tracker: Arc<Tracker<Task>>,
    keys: Arc<UniqueKeys>,
    announcer: Announcer,
    /// The last sequence number of a task.
    sequence: AtomicU64,
}

impl Enqueuer {
    pub fn new(
        commands: &Arc<Commands<Task>>,
        tracker: &Arc<Tracker<Task>>,
        keys: &Arc<UniqueKeys>,
        announcer: Announcer,
    ) -> Arc<Self> {
        Arc::new(Self {
            shard: tracker.shard.clone(),
            commands: commands.clone(),
            tracker: tracker.clone(),
            keys: keys.clone(),
            announcer,
            sequence: AtomicU64::new(0),
        })
    }

    pub async fn enqueue(self: &Arc<Self>, request: Enqueue) -> Result<Vec<Enqueued>, Refused> {
        let Enqueue { queue, tasks, idempotency } = request;
        let (purge_bound, _enqueuing) =
            self.tracker.with_queue(&queue, |open| (open.purge_bound, open.gathering.enqueue(tasks.len())))?;
        // The owner that began to cancel the waiting tasks may have had a clock that was ahead.
        self.sequence.fetch_max(purge_bound, Ordering::AcqRel);
        let cluster = self.commands.cluster()?;
        // The index learns of new settings only after they are acknowledged, so they are read from the queue itself.
        let settings = self.shard.look::<Queue, _>(&queue, Clone::clone)?;
        let (is_configured, settings) = (settings.is_some(), settings.unwrap_or_default());
        let (first, is_batch) = (self.sequences(tasks.len() as u64), tasks.len() > 1);
        let created = (first..).zip(tasks).map(|(sequence, new)| {
            let policy = settings.policy(new.retry);
            // To store a key with each task of a batch would cost as much as the tasks. A task that exists for as long as
            // the key is kept recognises a repeated request by its id.
            let is_known_by_id = is_batch && new.unique_key.is_none() && outlives_keys(&cluster, &policy);
            // The queue may have had a shorter retention when the request came first.
            let is_kept =
                |key: &Idempotency| is_configured && !matches!(self.shard.kept_reply::<Task>(&new.id, key), Ok(None));
            let idempotency = idempotency.clone().filter(|key| !is_known_by_id || is_kept(key));
            let (enqueuer, cluster, queue) = (self.clone(), cluster.clone(), queue.clone());
            Creation { enqueuer, cluster, queue, idempotency, is_batch }.run(sequence, new, policy)
        });
        self.commands.join_results(join_all(created).await)
    }

    /// Reserves numbers that are higher than all before, also than those of earlier owners: they count microseconds.
    pub fn sequences(&self, count: u64) -> u64 {
        let now_us = self.shard.now_ms().saturating_mul(1000);
        let reserve = |last: u64| Some(last.max(now_us) + count);
        // The closure always returns a number.
        let last = self.sequence.try_update(Ordering::AcqRel, Ordering::Acquire, reserve).unwrap_or_default();
        last.max(now_us) + 1
    }
}

/// The error that is true of the last attempt and of those before it.
fn after_attempts(error: impl Into<Refused>, attempts: &mut Attempts) -> Refused {
    match error.into() {
        Refused::Unavailable(why) => attempts.failed(why).into(),
        other => other,
    }
}

struct Creation {
    enqueuer: Arc<Enqueuer>,
    cluster: Cluster,
    queue: String,
    idempotency: Option<Idempotency>,
    is_batch: bool,
}

impl Creation {
    async fn run(self, sequence: u64, new: NewTask, policy: Policy) -> Result<Enqueued, Refused> {
        let id = new.id.clone();
        let is_due = new.run_at_ms <= self.enqueuer.shard.now_ms();
        let is_plain = is_due && new.unique_key.is_none() && new.extras.key.is_none();
        let spec = Box::new(Spec {
            queue: self.queue.clone(),
            payload: new.payload,
            priority: new.priority,
            sequence,
            unique_key: new.unique_key.clone(),
            run_at_ms: new.run_at_ms,
            deadline_ms: new.deadline_ms,
            policy,
            requested_by: new.requested_by,
            created_at_ms: 0,
        });
        let create = match new.extras {
            Extras { key: None, is_named_by_key: false } => tasks::Command::Create(spec),
            Extras { key, is_named_by_key } => tasks::Command::CreateWith { spec, key, or_claim: is_named_by_key },
        };
        if is_plain && !self.is_batch {
            return Box::pin(self.enqueuer.announcer.announcing(&id, self.ask(&id, create))).await;
        }
        let Some(key) = new.unique_key else { return self.ask(&id, create).await };
        // The lock of the key must be kept until the outcome is known.
        self.enqueuer.commands.clone().detached(async move { self.run_unique(&id, &key, create).await }).await
    }

    async fn run_unique(self, id: &str, key: &str, create: tasks::Command) -> Result<Enqueued, Refused> {
        let _one_at_a_time = self.enqueuer.keys.lock(&self.queue, key).await;
        let mut attempts = Attempts::default();
        loop {
            let created = match self.enqueuer.keys.holder(&self.cluster, &self.queue, key).await {
                Ok(Some(holder)) if holder.id != id => self.ask(id, self.refer(holder)).await,
                Ok(_) => self.ask(id, create.clone()).await,
                Err(error) => return Err(after_attempts(error, &mut attempts)),
            };
            match created {
                // The task may still be created. Asking again is harmless, because it has the same id.
                Err(Refused::Unavailable(why)) if why.is_outcome_unknown() => _ = attempts.failed(why),
                known => return known.map_err(|error| after_attempts(error, &mut attempts)),
            }
            tokio::time::sleep(ASK_PAUSE).await;
        }
    }

    fn refer(&self, holder: Holder) -> tasks::Command {
        if self.idempotency.is_some() {
            tasks::Command::ReferWith(Box::new(holder))
        } else {
            tasks::Command::Refer { to: holder.id }
        }
    }

    /// The version at which a task was created that is at version `present`.
    async fn first_version(&self, id: &str, present: u64) -> Result<u64, Unavailable> {
        if present < SKIPPED_VERSIONS_MIN {
            return Ok(1);
        }
        let first = self.cluster.entity::<Task>(id).history(0, 1, Consistency::Linearizable).await?;
        Ok(first.first().map_or(present, |event| event.sequence))
    }

    async fn ask(&self, id: &str, command: tasks::Command) -> Result<Enqueued, Refused> {
        let options = AskOptions { idempotency: self.idempotency.clone(), ..AskOptions::default() };
        let answer = self.enqueuer.commands.ask(&self.cluster, id, command, options).await?;
        let (replayed, receipt) = (answer.replayed, answer.receipt);
        let created = |creation, replayed, version: u64| match version >= SKIPPED_VERSIONS_MIN {
            true => Enqueued::CreatedAbove { creation, replayed, receipt, version },
            false => Enqueued::Created { creation, replayed, receipt },
        };
        match answer.reply {
            tasks::Reply::Created(creation) => {
                metrics::counter!("quorate_queue_tasks_total", "event" => "enqueued").increment(u64::from(!replayed));
                Ok(created(creation, replayed, answer.version))
            }
            tasks::Reply::CreatedBefore(creation) => {
                Ok(created(creation, true, self.first_version(id, answer.version).await?))
            }
            tasks::Reply::Claimed(request) => Err(Refused::IdTaken { request }),
            tasks::Reply::Other { id } => Ok(Enqueued::Exists { id, replayed }),
            tasks::Reply::Holder(holder) => Ok(Enqueued::Exists { id: holder.id, replayed }),
            _ => Err(Unavailable::Invalid { detail: "the task sent an unexpected reply".into() }.into()),
        }
    }
}
