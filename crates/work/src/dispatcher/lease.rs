//! Leases tasks to workers.

use super::{
    Dispatcher, Refused, Reply, Request, keyed_lease::Once, leasable::Leasable, notes, open_queue::Taken,
    wake::WAKE_STEP,
};
use crate::{
    json::JsonText,
    queues::Settings,
    tasks::{self, Spec, Task, id::is_hook},
};
use futures::future::join_all;
use quorate_runtime::{
    __private::Feature,
    cluster::{AskError, AskOptions, Cluster, Idempotency, OwnedShard, Unavailable},
};
use serde::{Deserialize, Serialize};
use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::time::Instant;

/// Maximum number of lease requests in progress per shard.
pub const WAITING_MAX: usize = 4096;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LeaseRequest {
    pub queue: String,
    pub worker: String,
    /// 0 leases nothing, and so only ends a request with an idempotency key.
    pub max: usize,
    /// Time to wait for a first task.
    pub wait_ms: u64,
    /// Duration of the leases; `None`: the queue's.
    pub lease_ms: Option<u64>,
    pub idempotency: Option<Idempotency>,
    /// False if the client goes on waiting after an empty answer. Such an answer is not kept for its idempotency key.
    pub is_last: bool,
}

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
    pub(super) fn of(id: &str, spec: &Spec, attempt: u32, token: u64, until_ms: u64) -> Self {
        let (attempts_max, priority) = (Some(spec.policy.retry.attempts_max), Some(spec.priority));
        Self { id: id.to_owned(), payload: spec.payload.clone(), attempt, token, until_ms, attempts_max, priority }
    }
}

/// Counts a request in progress until it is dropped.
struct Waiting<'a>(&'a AtomicUsize);

impl<'a> Waiting<'a> {
    fn begin(count: &'a AtomicUsize) -> Result<Self, Unavailable> {
        let waiting = Self(count);
        match count.fetch_add(1, Ordering::AcqRel) < WAITING_MAX {
            true => Ok(waiting),
            false => Err(Unavailable::Overloaded { limit: "the number of workers that wait at one shard".into() }),
        }
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::AcqRel);
    }
}

/// The result of one try to lease tasks.
pub(super) enum Try<T> {
    Leased(Vec<T>),
    /// No task is free. If the rate is the reason, there may be one at this time.
    Nothing(Option<Instant>),
}

impl Dispatcher {
    pub(super) async fn lease(self: &Arc<Self>, request: LeaseRequest) -> Result<Leased, Refused> {
        let request = &request;
        let try_once = |is_over: bool| async move {
            let Some(key) = request.idempotency.clone() else { return Ok(Once::First(self.try_lease(request).await?)) };
            let this = self.clone();
            let request = request.clone();
            // Its leases must be stored under the key even if the caller is lost, because it may ask again.
            self.detached(Box::pin(
                async move { this.try_lease_once(&request, &key, is_over && request.is_last).await },
            ))
            .await
        };
        let (tasks, replayed) = self.wait_for_leases(request, try_once).await?;
        Ok(Leased { tasks, replayed })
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
    let leased = |task: &tasks::State| {
        let spec = task.spec.as_ref().filter(|_| !task.later.is_deleted && !task.at(now_ms).has_expired)?;
        Some(LeasedTask::of(id, spec, attempt, token, until_ms))
    };
    Ok(shard.look::<Task, _>(id, leased)?.flatten())
}

impl<E: Leasable> Dispatcher<E> {
    /// Calls `try_once` whenever there may be something to lease, and with `true` when the wait is over. Returns the
    /// leases, and `true` if they are those of an earlier request.
    pub(super) async fn wait_for_leases<Tried: Future<Output = Result<Once<E::Leased>, Refused>>>(
        &self,
        request: &LeaseRequest,
        try_once: impl Fn(bool) -> Tried,
    ) -> Result<(Vec<E::Leased>, bool), Refused> {
        let _waiting = Waiting::begin(&self.waiting)?;
        let deadline = Instant::now() + Duration::from_millis(request.wait_ms);
        let (changed, waits_ended, gathering) = {
            let mut index = self.index.lock();
            let queue = index.queue(&self.shard, &request.queue)?;
            queue.workers.see(&request.worker, self.shard.now_ms());
            (queue.changed(), queue.waits_ended.clone(), queue.gathering.clone())
        };
        self.end_leases_that_ran_out(&request.queue).await?;
        loop {
            gathering.wait(request.max, deadline).await;
            let is_over = Instant::now() >= deadline;
            let tried = try_once(is_over).await;
            // This request may have been notified in place of another one.
            let next = match tried.inspect_err(|_| changed.notify_one())? {
                Once::Replayed(tasks) => {
                    changed.notify_one();
                    return Ok((tasks, true));
                }
                Once::First(Try::Leased(tasks)) => return Ok((tasks, false)),
                Once::First(Try::Nothing(_)) if is_over => return Ok((Vec::new(), false)),
                Once::First(Try::Nothing(at)) => at.map_or(deadline, |at| at.min(deadline)),
            };
            let goes_on = async {
                tokio::select! {
                    () = changed.notified() => true,
                    () = tokio::time::sleep_until(next) => true,
                    () = waits_ended.notified() => false,
                }
            };
            if !self.shard.idle(goes_on).await {
                return Ok((Vec::new(), false));
            }
        }
    }

    /// Gives the waiting requests of a queue an empty answer. Those of nodes that go on are sent again.
    pub(super) fn end_waits(&self, queue: &str) -> Result<(), Unavailable> {
        self.index.lock().queue(&self.shard, queue)?.waits_ended.notify_waiters();
        Ok(())
    }

    /// Frees these tasks and their places, even if many other tasks wait to be woken before them.
    async fn end_leases_that_ran_out(&self, queue: &str) -> Result<(), Unavailable> {
        let ids = self.index.lock().queue(&self.shard, queue)?.running.run_out(self.shard.now_ms(), WAKE_STEP);
        if !ids.is_empty() {
            self.wake(&ids).await;
        }
        Ok(())
    }

    pub(super) async fn try_lease(&self, request: &LeaseRequest) -> Result<Try<E::Leased>, Unavailable> {
        loop {
            let (taken, settings) = {
                let mut index = self.index.lock();
                let queue = index.queue(&self.shard, &request.queue)?;
                (queue.take::<E>(&self.shard, &request.queue, request.max)?, queue.settings.clone())
            };
            let ids = match taken {
                Taken::Tasks(ids) => ids,
                Taken::Nothing(at) => return Ok(Try::Nothing(at)),
            };
            let uses_rate = !ids.iter().all(|id| is_hook(id));
            let leased = self.lease_all(request, ids, &settings).await?;
            if !leased.is_empty() {
                if uses_rate && let Some(note) = notes::of_lease(&self.shard, &request.queue, &settings) {
                    self.index.lock().unsaved.insert(notes::rate_id(&request.queue), note);
                    Box::pin(self.save_notes()).await;
                }
                return Ok(Try::Leased(leased));
            }
            tokio::task::yield_now().await;
        }
    }

    /// Leases tasks that were taken from the queue. Leaves out those that were cancelled meanwhile.
    async fn lease_all(
        &self,
        request: &LeaseRequest,
        ids: Vec<Arc<str>>,
        settings: &Settings,
    ) -> Result<Vec<E::Leased>, Unavailable> {
        let _taken = TakenTasks { dispatcher: self, queue: &request.queue, ids: &ids };
        let cluster = self.cluster()?;
        let (command, is_keyed) = (E::lease_command(request, settings), request.idempotency.is_some());
        let asks: Vec<_> = ids.iter().map(|id| self.ask_for_lease(&cluster, id, command.clone(), is_keyed)).collect();
        let answers = join_all(asks).await;
        let (mut leased, mut failed) = (Vec::with_capacity(ids.len()), None);
        for (id, answer) in ids.iter().zip(answers) {
            match answer {
                Ok(reply) => leased.extend(E::leased(&self.shard, id, reply)?),
                Err(AskError::Rejected(_) | AskError::RejectedBefore(_)) => {}
                Err(AskError::Unavailable(unavailable)) => failed = Some(unavailable),
                Err(error) => failed = Some(Unavailable::Invalid { detail: error.to_string() }),
            }
        }
        E::count_leases(leased.len() as u64);
        match failed {
            Some(unavailable) if leased.is_empty() => Err(unavailable),
            _ => Ok(leased),
        }
    }

    async fn ask_for_lease(
        &self,
        cluster: &Cluster,
        id: &str,
        command: E::Command,
        is_keyed: bool,
    ) -> Result<E::Reply, AskError<E::Rejection>> {
        let answer = match is_keyed {
            true => self.ask_until_known(cluster, id, command, AskOptions::default()).await,
            false => self.ask(cluster, id, command, AskOptions::default()).await,
        };
        answer.map(|answer| answer.reply)
    }
}

/// Tasks that are being leased. When it is dropped, the index gets their present state.
struct TakenTasks<'a, E: Leasable> {
    dispatcher: &'a Dispatcher<E>,
    queue: &'a str,
    ids: &'a [Arc<str>],
}

impl<E: Leasable> Drop for TakenTasks<'_, E> {
    fn drop(&mut self) {
        // One lock for both, so that the limits of the queue count these tasks at all times.
        let mut index = self.dispatcher.index.lock();
        index.leased(self.queue, self.ids);
        self.ids.iter().for_each(|id| self.dispatcher.update_in(&mut index, id));
    }
}
