//! Lease requests with an idempotency key.
//!
//! ```text
//! answer kept? ─ no ─▶ leases with its tokens? ─ no ─▶ lease tasks ─▶ keep the answer under the key
//!                                 └─ yes: an earlier try ended halfway ─────▶ "
//! ```
//!
//! The leases and the answer are separate changes. The tokens connect them (`tasks::token`), so a repeated request gets
//! the tasks that were leased for it, wherever the first try ended.

use super::{
    Dispatcher, LeaseRequest, LeasedTask, Refused,
    lease::{Try, for_worker},
};
use crate::{
    queues::{self, KeptLease, Queue},
    tasks::{self, Lease, Phase, State, Task, token},
};
use futures::future::join_all;
use quorate_runtime::cluster::{AskOptions, Idempotency, Unavailable};

/// The result of one try of a request that may be a repetition.
pub(super) enum Once<T = LeasedTask> {
    First(Try<T>),
    Replayed(Vec<T>),
}

impl Dispatcher {
    /// Tries to lease tasks, and keeps them as the answer. An empty answer is kept only if it `is_final`.
    pub(super) async fn try_lease_once(
        &self,
        request: &LeaseRequest,
        key: &Idempotency,
        is_final: bool,
    ) -> Result<Once, Refused> {
        let queue = request.queue.as_str();
        let _one_at_a_time = self.locks.lock(format!("lease {queue} {}", key.key)).await;
        if let Some(queues::Reply::Leases(kept)) = self.shard.kept_reply::<Queue>(queue, key)? {
            return self.replay(queue, key, kept).await;
        }
        let tried = match self.leased_for(queue, key)? {
            tasks if tasks.is_empty() => self.try_lease(request).await?,
            tasks => Try::Leased(tasks),
        };
        let leases = match &tried {
            Try::Leased(tasks) => tasks.iter().map(KeptLease::of).collect(),
            Try::Nothing(_) if is_final => Vec::new(),
            Try::Nothing(_) => return Ok(Once::First(tried)),
        };
        let options = AskOptions { idempotency: Some(key.clone()), ..AskOptions::default() };
        let answer =
            self.cluster()?.entity::<Queue>(queue).ask_with(queues::Command::KeepLeases(leases), options).await?;
        match answer.reply {
            // The answer of an earlier try was still on its way.
            queues::Reply::Leases(kept) if answer.replayed => self.replay(queue, key, kept).await,
            _ => Ok(Once::First(tried)),
        }
    }

    /// The tasks of a kept answer, without deleted ones. Other tasks that are leased for the request go back to the queue.
    async fn replay(&self, queue: &str, key: &Idempotency, kept: Vec<KeptLease>) -> Result<Once, Refused> {
        let (cluster, mut unsent) = (self.cluster()?, self.leased_for(queue, key)?);
        unsent.retain(|task| kept.iter().all(|kept| kept.token != task.token));
        let release = |token| tasks::Command::Release { token };
        // Where that fails, the lease runs out.
        join_all(unsent.iter().map(|task| self.ask(&cluster, &task.id, release(task.token), AskOptions::default())))
            .await;
        let mut tasks = Vec::with_capacity(kept.len());
        for KeptLease { task, attempt, token, until_ms } in kept {
            let id = format!("tsk_{queue}.{task}");
            tasks.extend(for_worker(&self.shard, &id, attempt, token, until_ms)?);
        }
        Ok(Once::Replayed(tasks))
    }

    /// The tasks that are leased for a request at present, in the order of the queue.
    fn leased_for(&self, queue: &str, key: &Idempotency) -> Result<Vec<LeasedTask>, Unavailable> {
        let (request, now_ms) = (token::request(key), self.shard.now_ms());
        let ids = self.index.lock().queue(&self.shard, queue)?.running.of_request(request);
        let mut found = Vec::with_capacity(ids.len());
        for id in ids {
            let leased = |task: &State| match (&task.spec, &task.phase) {
                (Some(spec), Phase::Running(lease))
                    if now_ms < lease.until_ms && token::request_of(&id, lease) == request =>
                {
                    let Lease { attempt, token, until_ms, .. } = *lease;
                    Some((spec.place(), LeasedTask::of(&id, spec, attempt, token, until_ms)))
                }
                _ => None,
            };
            found.extend(self.shard.look::<Task, _>(&id, leased)?.flatten());
        }
        found.sort_unstable_by_key(|(place, _)| *place);
        Ok(found.into_iter().map(|(_, task)| task).collect())
    }
}

impl KeptLease {
    fn of(leased: &LeasedTask) -> Self {
        let task = leased.id.rsplit_once('.').map_or("", |(_, task)| task).to_owned();
        Self { task, attempt: leased.attempt, token: leased.token, until_ms: leased.until_ms }
    }
}
