//! Leases tasks to workers.

use super::{Dispatcher, Refused, index::Taken};
use crate::{
    json::JsonText,
    queues::{self, KeptLease, Queue},
    tasks::{self, Lease, Task},
};
use futures::future::join_all;
use quorate_runtime::cluster::{AskError, AskOptions, Idempotency, Unavailable};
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

impl Dispatcher {
    pub(super) async fn lease(self: &Arc<Self>, request: LeaseRequest) -> Result<Leased, Refused> {
        let Some(idempotency) = request.idempotency.clone() else {
            let _waiting = Waiting::begin(&self.waiting)?;
            return Ok(Leased { tasks: self.wait_and_lease(&request).await?, replayed: false });
        };
        // Its leases must be stored under the key even if the caller is lost, because it may ask again.
        self.detached(self.clone().lease_once(request, idempotency)).await
    }

    async fn lease_once(self: Arc<Self>, request: LeaseRequest, idempotency: Idempotency) -> Result<Leased, Refused> {
        let _waiting = Waiting::begin(&self.waiting)?;
        let _one_at_a_time = self.locks.lock(format!("lease {} {}", request.queue, idempotency.key)).await;
        if let Some(queues::Reply::Leases(kept)) = self.shard.kept_reply::<Queue>(&request.queue, &idempotency)? {
            return Ok(Leased { tasks: self.leased_before(&request.queue, kept)?, replayed: true });
        }
        let tasks = self.wait_and_lease(&request).await?;
        if !tasks.is_empty() || request.is_last {
            let kept = tasks.iter().map(KeptLease::of).collect();
            let options = AskOptions { idempotency: Some(idempotency), ..AskOptions::default() };
            let queue = self.cluster()?.entity::<Queue>(request.queue.as_str());
            queue.ask_with(queues::Command::KeepLeases(kept), options).await?;
        }
        Ok(Leased { tasks, replayed: false })
    }

    /// The tasks of an earlier answer. Deleted ones are left out.
    fn leased_before(&self, queue: &str, kept: Vec<KeptLease>) -> Result<Vec<LeasedTask>, Unavailable> {
        let again = kept.into_iter().map(|KeptLease { task, attempt, token, until_ms }| {
            let id = format!("tsk_{queue}.{task}");
            let payload = self.payload(&id)?;
            Ok(payload.map(|payload| LeasedTask { id, payload, attempt, token, until_ms }))
        });
        again.filter_map(Result::transpose).collect()
    }

    fn payload(&self, id: &str) -> Result<Option<JsonText>, Unavailable> {
        let payload = self.shard.look::<Task, _>(id, |task| task.spec.as_ref().map(|spec| spec.payload.clone()))?;
        Ok(payload.flatten())
    }

    async fn wait_and_lease(&self, request: &LeaseRequest) -> Result<Vec<LeasedTask>, Unavailable> {
        let deadline = Instant::now() + Duration::from_millis(request.wait_ms);
        loop {
            let (taken, lease_ms, changed) = {
                let mut index = self.index.lock();
                let queue = index.queue(&self.shard, &request.queue)?;
                let lease_ms = request.lease_ms.unwrap_or(queue.settings.lease_ms());
                (queue.take(&self.shard, &request.queue, request.max)?, lease_ms, queue.changed())
            };
            let next = match taken {
                Taken::Tasks(ids) => {
                    let leased = self.lease_all(&request.queue, ids, &request.worker, lease_ms).await?;
                    if !leased.is_empty() {
                        return Ok(leased);
                    }
                    continue;
                }
                Taken::Nothing(at) => at.map_or(deadline, |at| at.min(deadline)),
            };
            if Instant::now() >= deadline {
                return Ok(Vec::new());
            }
            tokio::select! {
                () = changed.notified() => {}
                () = tokio::time::sleep_until(next) => {}
            }
        }
    }

    /// Leases tasks that were taken from the queue. Leaves out those that were cancelled meanwhile.
    async fn lease_all(
        &self,
        queue: &str,
        ids: Vec<Arc<str>>,
        worker: &str,
        lease_ms: u64,
    ) -> Result<Vec<LeasedTask>, Unavailable> {
        let _taken = TakenTasks { dispatcher: self, queue, ids: &ids };
        let cluster = self.cluster()?;
        let asked = join_all(ids.iter().map(|id| {
            let command = tasks::Command::Lease { worker: worker.to_owned(), lease_ms };
            self.ask(&cluster, id, command, AskOptions::default())
        }));
        let (mut leased, mut failed) = (Vec::with_capacity(ids.len()), None);
        for (id, answer) in ids.iter().zip(asked.await) {
            match answer.map(|answer| answer.reply) {
                Ok(tasks::Reply::Leased(Lease { token, attempt, until_ms, .. })) => {
                    if let Some(payload) = self.payload(id)? {
                        leased.push(LeasedTask { id: id.to_string(), payload, attempt, token, until_ms });
                    }
                }
                Ok(_) | Err(AskError::Rejected(_) | AskError::RejectedBefore(_)) => {}
                Err(AskError::Unavailable(unavailable)) => failed = Some(unavailable),
                Err(error) => failed = Some(Unavailable::Invalid { detail: error.to_string() }),
            }
        }
        metrics::counter!("quorate_queue_tasks_total", "event" => "leased").increment(leased.len() as u64);
        match failed {
            Some(unavailable) if leased.is_empty() => Err(unavailable),
            _ => Ok(leased),
        }
    }
}

/// Tasks that are being leased. When it is dropped, the index gets their present state.
struct TakenTasks<'a> {
    dispatcher: &'a Dispatcher,
    queue: &'a str,
    ids: &'a [Arc<str>],
}

impl Drop for TakenTasks<'_> {
    fn drop(&mut self) {
        self.dispatcher.index.lock().leased(self.queue, self.ids);
        self.ids.iter().for_each(|id| self.dispatcher.update(id));
    }
}

impl KeptLease {
    fn of(leased: &LeasedTask) -> Self {
        let task = leased.id.rsplit_once('.').map_or("", |(_, task)| task).to_owned();
        Self { task, attempt: leased.attempt, token: leased.token, until_ms: leased.until_ms }
    }
}
