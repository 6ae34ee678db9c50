//! Leases tasks to workers. A request with an idempotency key takes this path:
//!
//! ```text
//! answer kept? ─ no ─▶ leases with its tokens? ─ no ─▶ lease tasks ─▶ keep the answer under the key
//!                                 └─ yes: an earlier try ended halfway ─────▶ "
//! ```
//!
//! The leases and the answer are separate changes. The tokens connect them (`tasks::token`), so a repeated request gets
//! the tasks that were leased for it, wherever the first try ended.

use super::{
    Dispatcher, LeaseRequest, Refused, Reply, Request,
    commands::Commands,
    keyed_locks::KeyedLocks,
    lease::{Leases, Try},
    tracker::Tracker,
};
use crate::{
    json::JsonText,
    queues::{self, KeptLease, Queue},
    tasks::{self, Lease, Phase, Spec, State, Task, token},
};
use futures::future::join_all;
use quorate_runtime::{
    __private::Feature,
    cluster::{AskOptions, Cluster, Idempotency, OwnedShard, Unavailable},
};
use serde::{Deserialize, Serialize};
use std::{sync::Arc, time::Duration};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leased {
    pub tasks: Vec<LeasedTask>,
    /// True if it is the first answer to the idempotency key again.
    pub replayed: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeasedTask {
    pub id: String,
    pub payload: JsonText,
    pub attempt: u32,
    pub token: u64,
    pub until_ms: u64,
    /// Sent beside the task, in the reply to `LeaseWith`.
    #[serde(skip)]
    pub attempts_max: Option<u32>,
    /// Sent beside the task, in the reply to `LeaseWithPriorities`.
    #[serde(skip)]
    pub priority: Option<u8>,
}

/// The `attempts_max` and the `priority` of a leased task.
pub type Rules = (Option<u32>, Option<u8>);

/// Leases tasks at the owner of their queue.
pub async fn lease(cluster: &Cluster, request: LeaseRequest, timeout: Duration) -> Result<Leased, Refused> {
    let form =
        if cluster.supports(Feature::LeasePriorities) { Request::LeaseWithPriorities } else { Request::LeaseWith };
    let waiting = |wait_ms| form(LeaseRequest { wait_ms, ..request.clone() });
    match cluster.wait_at_owner::<Dispatcher>(&request.queue, request.wait_ms, waiting, timeout).await? {
        Reply::LeasedWith(answer) => {
            let (mut leased, attempts_max) = answer?;
            leased.tasks.iter_mut().zip(attempts_max).for_each(|(task, attempts_max)| task.attempts_max = attempts_max);
            Ok(leased)
        }
        Reply::LeasedWithPriorities(answer) => {
            let (mut leased, rules) = answer?;
            leased.tasks.iter_mut().zip(rules).for_each(|(task, rules)| (task.attempts_max, task.priority) = rules);
            Ok(leased)
        }
        _ => Err(Unavailable::unexpected_reply().into()),
    }
}

impl Leased {
    pub(super) fn with_attempts_max(self) -> (Self, Vec<Option<u32>>) {
        let attempts_max = self.tasks.iter().map(|task| task.attempts_max).collect();
        (self, attempts_max)
    }

    pub(super) fn with_rules(self) -> (Self, Vec<Rules>) {
        let rules = self.tasks.iter().map(|task| (task.attempts_max, task.priority)).collect();
        (self, rules)
    }
}

impl LeasedTask {
    fn of(id: &str, spec: &Spec, attempt: u32, token: u64, until_ms: u64) -> Self {
        let (attempts_max, priority) = (Some(spec.policy.retry.attempts_max), Some(spec.priority));
        Self { id: id.to_owned(), payload: spec.payload.clone(), attempt, token, until_ms, attempts_max, priority }
    }
}

pub(super) struct TaskLeases {
    commands: Arc<Commands<Task>>,
    tracker: Arc<Tracker<Task>>,
    leases: Leases<Task>,
    /// One request at a time for each idempotency key.
    locks: KeyedLocks,
}

impl TaskLeases {
    pub fn new(commands: &Arc<Commands<Task>>, tracker: &Arc<Tracker<Task>>, leases: Leases<Task>) -> Arc<Self> {
        Arc::new(Self { commands: commands.clone(), tracker: tracker.clone(), leases, locks: KeyedLocks::default() })
    }

    pub async fn lease(self: &Arc<Self>, request: LeaseRequest) -> Result<Leased, Refused> {
        let request = &request;
        let try_once = |is_over: bool| async move {
            let Some(key) = request.idempotency.clone() else { return Ok(self.leases.try_lease(request).await?) };
            let this = self.clone();
            let request = request.clone();
            // Its leases must be stored under the key even if the caller is lost, because it may ask again.
            let once = Box::pin(async move { this.try_lease_once(&request, &key, is_over && request.is_last).await });
            self.commands.detached(once).await
        };
        let (tasks, replayed) = self.leases.wait_for_leases(request, try_once).await?;
        Ok(Leased { tasks, replayed })
    }

    /// Tries to lease tasks, and keeps them as the answer. An empty answer is kept only if it `is_final`.
    async fn try_lease_once(
        &self,
        request: &LeaseRequest,
        key: &Idempotency,
        is_final: bool,
    ) -> Result<Try<LeasedTask>, Refused> {
        let queue = request.queue.as_str();
        let _one_at_a_time = self.locks.lock(format!("{queue} {}", key.key)).await;
        if let Some(queues::Reply::Leases(kept)) = self.tracker.shard.kept_reply::<Queue>(queue, key)? {
            return self.replay(queue, key, kept).await;
        }
        let tried = match self.leased_for(queue, key)? {
            tasks if tasks.is_empty() => self.leases.try_lease(request).await?,
            tasks => Try::Leased(tasks),
        };
        let leases = match &tried {
            Try::Leased(tasks) | Try::Replayed(tasks) => tasks.iter().map(KeptLease::of).collect(),
            Try::Nothing(_) if is_final => Vec::new(),
            Try::Nothing(_) => return Ok(tried),
        };
        let options = AskOptions { idempotency: Some(key.clone()), ..AskOptions::default() };
        let keep = queues::Command::KeepLeases(leases);
        let answer = self.commands.cluster()?.entity::<Queue>(queue).ask_with(keep, options).await?;
        match answer.reply {
            // The answer of an earlier try was still on its way.
            queues::Reply::Leases(kept) if answer.replayed => self.replay(queue, key, kept).await,
            _ => Ok(tried),
        }
    }

    /// The tasks of a kept answer, without deleted ones. Other tasks that are leased for the request go back to the queue.
    async fn replay(&self, queue: &str, key: &Idempotency, kept: Vec<KeptLease>) -> Result<Try<LeasedTask>, Refused> {
        let (cluster, mut unsent) = (self.commands.cluster()?, self.leased_for(queue, key)?);
        unsent.retain(|task| kept.iter().all(|kept| kept.token != task.token));
        let release = |token| tasks::Command::Release { token };
        let asks =
            unsent.iter().map(|task| self.commands.ask(&cluster, &task.id, release(task.token), AskOptions::default()));
        // Where that fails, the lease runs out.
        join_all(asks).await;
        let mut tasks = Vec::with_capacity(kept.len());
        for KeptLease { task, attempt, token, until_ms } in kept {
            let id = format!("tsk_{queue}.{task}");
            tasks.extend(for_worker(&self.tracker.shard, &id, attempt, token, until_ms)?);
        }
        Ok(Try::Replayed(tasks))
    }

    /// The tasks that are leased for a request at present, in the order of the queue.
    fn leased_for(&self, queue: &str, key: &Idempotency) -> Result<Vec<LeasedTask>, Unavailable> {
        let (request, now_ms) = (token::request(key), self.tracker.shard.now_ms());
        let leased = |id: &Arc<str>, task: &State| match (&task.spec, &task.phase) {
            (Some(spec), Phase::Running(lease))
                if now_ms < lease.until_ms && token::request_of(id, lease) == request =>
            {
                let Lease { attempt, token, until_ms, .. } = *lease;
                Some((spec.place(), LeasedTask::of(id, spec, attempt, token, until_ms)))
            }
            _ => None,
        };
        let mut found = self.tracker.leased_for(queue, request, leased)?;
        found.sort_unstable_by_key(|(place, _)| *place);
        Ok(found.into_iter().map(|(_, task)| task).collect())
    }
}

/// A task as its worker gets it. `None` if the task is deleted, or has expired.
pub(super) fn for_worker(
    shard: &OwnedShard,
    id: &str,
    attempt: u32,
    token: u64,
    until_ms: u64,
) -> Result<Option<LeasedTask>, Unavailable> {
    let now_ms = shard.now_ms();
    let leased = |task: &State| {
        let spec = task.spec.as_ref().filter(|_| !task.later.is_deleted && !task.at(now_ms).has_expired)?;
        Some(LeasedTask::of(id, spec, attempt, token, until_ms))
    };
    Ok(shard.look::<Task, _>(id, leased)?.flatten())
}

impl KeptLease {
    fn of(leased: &LeasedTask) -> Self {
        let task = leased.id.rsplit_once('.').map_or("", |(_, task)| task).to_owned();
        Self { task, attempt: leased.attempt, token: leased.token, until_ms: leased.until_ms }
    }
}
