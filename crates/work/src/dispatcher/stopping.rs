//! [`Stopping`]: attempts that go on in a worker after their task has ended.
//!
//! A cancellation, a deadline or an erasure ends a task at once, but its worker learns of that later. So the attempt keeps
//! its place in the limits of concurrency until the worker reports its end, or until its lease would have ended.
//!
//! Each has a [note](super::notes) for the next owner. That owner also looks among the newest ended tasks, because the last
//! one may have been lost before it wrote a note.
//!
//! The task cannot hold the note, because it may be deleted or retried meanwhile.

use super::{
    Dispatcher, Request,
    running::{SeenLease, Tally},
    tracker::Tracker,
};
use crate::tasks::{End, Phase, State, Task, id, token};
use quorate_runtime::cluster::{Cluster, Unavailable};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

/// It is long enough for a change of the owner.
const NOTICE_TIMEOUT: Duration = Duration::from_secs(3);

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
    pub at_ms: u64,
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

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt {
    /// The time at which its task has ended.
    pub ended_at_ms: u64,
    /// `None` if it is unknown. Then every token counts.
    token: Option<u64>,
    /// It keeps its place until this time; 0 once it has stopped.
    pub until_ms: u64,
    key: Option<Arc<str>>,
    /// True if the worker has learned that the task has ended.
    is_told: bool,
}

/// Passes a notice to the owner of its queue. If that fails, the attempt keeps its place until its time is over.
pub async fn send(cluster: &Cluster, notice: Notice) {
    let Some(queue) = id::queue_of(&notice.id).map(str::to_owned) else { return };
    if let Err(error) = cluster.ask_owner::<Dispatcher>(&queue, &Request::Stopping(notice), NOTICE_TIMEOUT).await {
        tracing::debug!(queue, %error, "the owner cannot be told about an attempt that stops");
    }
}

/// Returns `false` if the notice is about no attempt that has a place.
pub(super) fn apply_notice(tracker: &Tracker<Task>, notice: &Notice) -> Result<bool, Unavailable> {
    let Some(name) = id::queue_of(&notice.id) else { return Ok(false) };
    let id: Arc<str> = notice.id.as_str().into();
    let mut index = tracker.index.lock();
    // The index may not know yet that the task has ended.
    tracker.update_in(&mut index, &id);
    let queue = index.queue(&tracker.shard, name)?;
    let Some(attempt) = queue.stopping.apply(&id, notice, tracker.shard.now_ms()) else { return Ok(false) };
    queue.changed().notify_one();
    let note = queue.note_of(name, attempt);
    index.unsaved.insert(id, note);
    Ok(true)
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
    pub fn add(&mut self, id: &Arc<str>, end: Interruption, lease: Option<SeenLease>, usual_ms: u64) -> Attempt {
        let known = lease.as_ref().filter(|_| end.attempt > 0);
        let token = known.map(|lease| token::of_request(id, end.attempt, lease.request));
        let until_ms = lease.as_ref().map(|lease| lease.until_ms).filter(|until_ms| *until_ms > end.at_ms);
        let until_ms = until_ms.unwrap_or(end.at_ms.saturating_add(usual_ms));
        let key = lease.map_or(end.key, |lease| lease.key);
        self.expire(end.at_ms);
        let attempt = Attempt { ended_at_ms: end.at_ms, token, until_ms, key, is_told: false };
        self.set(id.clone(), attempt.clone());
        attempt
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
    /// Returns the attempt as it is afterwards.
    fn apply(&mut self, id: &Arc<str>, notice: &Notice, now_ms: u64) -> Option<Attempt> {
        let known =
            self.attempts.get(id).filter(|known| known.token.is_none_or(|token| token == notice.token))?.clone();
        let attempt = match notice.lease_ms {
            None => Attempt { until_ms: 0, key: None, ..known },
            Some(lease_ms) if known.is_told => Attempt { until_ms: now_ms.saturating_add(lease_ms), ..known },
            Some(_) => Attempt { is_told: true, ..known },
        };
        self.set(id.clone(), attempt.clone());
        Some(attempt)
    }

    pub fn set(&mut self, id: Arc<str>, attempt: Attempt) {
        self.remove(&id);
        if attempt.until_ms == 0 {
            return;
        }
        attempt.key.iter().for_each(|key| self.by_key.add(key));
        self.by_end.insert((attempt.until_ms, id.clone()));
        self.attempts.insert(id, attempt);
    }

    fn remove(&mut self, id: &Arc<str>) {
        let Some(attempt) = self.attempts.remove(id) else { return };
        attempt.key.iter().for_each(|key| self.by_key.remove(key));
        self.by_end.remove(&(attempt.until_ms, id.clone()));
    }
}
