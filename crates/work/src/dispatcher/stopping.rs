//! [`Stopping`]: attempts that go on in a worker after their task has ended.
//!
//! A cancellation, a deadline or an erasure ends a task at once, but its worker learns of that later. So the attempt keeps
//! its place in the limits of concurrency until the worker reports its end, or until its lease would have ended.
//!
//! These attempts are only in memory. A new owner finds them among the newest ended tasks.

use super::{
    Dispatcher, Request,
    running::{SeenLease, Tally},
};
use crate::tasks::{End, Phase, State, id, token};
use quorate_runtime::cluster::{Cluster, Unavailable};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

/// The protocol version of [`Request::Stopping`].
const PROTOCOL: u16 = 4;
const NOTICE_TIMEOUT: Duration = Duration::from_secs(1);

/// A worker has sent a request about a lease that is lost.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Notice {
    pub id: String,
    pub token: u64,
    /// The further time that the worker has asked for; `None` if the attempt has stopped.
    pub lease_ms: Option<u64>,
}

/// The end of a task in the middle of an attempt.
#[derive(Debug)]
pub struct Interruption {
    at_ms: u64,
    /// 0 if the task is erased.
    attempt: u32,
    key: Option<Arc<str>>,
}

#[derive(Default)]
pub struct Stopping {
    attempts: HashMap<Arc<str>, Attempt>,
    by_end: BTreeSet<(u64, Arc<str>)>,
    pub by_key: Tally,
}

struct Attempt {
    /// `None` if it is unknown. Then every token counts.
    token: Option<u64>,
    until_ms: u64,
    key: Option<Arc<str>>,
    /// True if the worker has learned that the task has ended.
    is_told: bool,
}

/// Passes a notice to the owner of its queue. If that fails, the attempt keeps its place until its time is over.
pub async fn send(cluster: &Cluster, notice: Notice) {
    let Some(queue) = id::queue_of(&notice.id).map(str::to_owned) else { return };
    if cluster.common_protocol() >= PROTOCOL
        && let Err(error) = cluster.ask_owner::<Dispatcher>(&queue, &Request::Stopping(notice), NOTICE_TIMEOUT).await
    {
        tracing::debug!(queue, %error, "the owner cannot be told about an attempt that stops");
    }
}

impl Dispatcher {
    pub(super) fn note_stopping(&self, notice: &Notice) -> Result<(), Unavailable> {
        let Some(name) = id::queue_of(&notice.id) else { return Ok(()) };
        let mut index = self.index.lock();
        // The index may not know yet that the task has ended.
        self.update_in(&mut index, &notice.id.as_str().into());
        let queue = index.queue(&self.shard, name)?;
        queue.stopping.note(notice, self.shard.now_ms());
        queue.changed().notify_one();
        Ok(())
    }
}

impl Interruption {
    pub fn of(task: &State) -> Option<Self> {
        let at_ms = task.updated_at_ms;
        let was_running = task.later.last_attempt.as_ref().is_some_and(|attempt| attempt.ended_at_ms == at_ms);
        let is_interrupted = match task.phase {
            _ if task.later.is_deleted => task.settled_token.is_none(),
            Phase::Ended(End::Cancelled) => was_running,
            Phase::Ended(End::Failed) => was_running && task.spec.as_ref()?.deadline_ms? <= at_ms,
            _ => false,
        };
        is_interrupted.then(|| Self { at_ms, attempt: task.attempts, key: task.later.key.clone() })
    }
}

impl Stopping {
    pub fn count(&self) -> usize {
        self.attempts.len()
    }

    /// `usual_ms` is the time for an attempt whose `lease` is unknown, or was shortened by the deadline.
    pub fn add(&mut self, id: &Arc<str>, end: Interruption, lease: Option<SeenLease>, usual_ms: u64) {
        let known = lease.as_ref().filter(|_| end.attempt > 0);
        let token = known.map(|lease| token::of_request(id, end.attempt, lease.request));
        let until_ms = lease.as_ref().map(|lease| lease.until_ms).filter(|until_ms| *until_ms > end.at_ms);
        let until_ms = until_ms.unwrap_or(end.at_ms.saturating_add(usual_ms));
        let key = lease.map_or(end.key, |lease| lease.key);
        self.expire(end.at_ms);
        self.remove(id);
        self.insert(id.clone(), Attempt { token, until_ms, key, is_told: false });
    }

    /// Frees the places whose time is over. Returns the time of the next one.
    pub fn expire(&mut self, now_ms: u64) -> Option<u64> {
        loop {
            let (until_ms, id) = self.by_end.first()?.clone();
            if until_ms > now_ms {
                return Some(until_ms);
            }
            self.remove(&id);
        }
    }

    /// The first refused extension only tells the worker to stop. A further one shows that the attempt still runs.
    fn note(&mut self, notice: &Notice, now_ms: u64) {
        let id: Arc<str> = notice.id.as_str().into();
        if self.attempts.get(&id).is_none_or(|attempt| attempt.token.is_some_and(|token| token != notice.token)) {
            return;
        }
        if let (Some(attempt), Some(lease_ms)) = (self.remove(&id), notice.lease_ms) {
            let until_ms = if attempt.is_told { now_ms.saturating_add(lease_ms) } else { attempt.until_ms };
            self.insert(id, Attempt { until_ms, is_told: true, ..attempt });
        }
    }

    fn insert(&mut self, id: Arc<str>, attempt: Attempt) {
        attempt.key.iter().for_each(|key| self.by_key.add(key));
        self.by_end.insert((attempt.until_ms, id.clone()));
        self.attempts.insert(id, attempt);
    }

    fn remove(&mut self, id: &Arc<str>) -> Option<Attempt> {
        let attempt = self.attempts.remove(id)?;
        attempt.key.iter().for_each(|key| self.by_key.remove(key));
        self.by_end.remove(&(attempt.until_ms, id.clone()));
        Some(attempt)
    }
}
