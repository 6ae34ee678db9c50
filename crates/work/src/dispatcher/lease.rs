//! [`Leases`]: lets workers wait, and leases tasks or runs to them.

use super::{
    Refused,
    commands::Commands,
    leasable::Leasable,
    notes::{self, Notes},
    open_queue::Taken,
    tracker::Tracker,
    wake::{WAKE_STEP, Waker},
};
use crate::{queues::Settings, tasks::id::is_hook};
use futures::future::join_all;
use quorate_runtime::cluster::{AskError, AskOptions, Cluster, Idempotency, OwnedShard, Unavailable};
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
    /// The request is a repetition, and these are its earlier leases.
    Replayed(Vec<T>),
    /// No task is free. If the rate is the reason, there may be one at this time.
    Nothing(Option<Instant>),
}

pub(super) struct Leases<E> {
    shard: OwnedShard,
    commands: Arc<Commands<E>>,
    tracker: Arc<Tracker<E>>,
    waker: Arc<Waker<E>>,
    notes: Arc<Notes<E>>,
    /// Number of lease requests in progress.
    waiting: AtomicUsize,
}

impl<E: Leasable> Leases<E> {
    pub fn new(
        commands: &Arc<Commands<E>>,
        tracker: &Arc<Tracker<E>>,
        waker: &Arc<Waker<E>>,
        notes: &Arc<Notes<E>>,
    ) -> Self {
        Self {
            shard: tracker.shard.clone(),
            commands: commands.clone(),
            tracker: tracker.clone(),
            waker: waker.clone(),
            notes: notes.clone(),
            waiting: AtomicUsize::new(0),
        }
    }

    /// Calls `try_once` whenever there may be something to lease, and with `true` when the wait is over. Returns the
    /// leases, and `true` if they are those of an earlier request.
    pub async fn wait_for_leases<Tried: Future<Output = Result<Try<E::Leased>, Refused>>>(
        &self,
        request: &LeaseRequest,
        try_once: impl Fn(bool) -> Tried,
    ) -> Result<(Vec<E::Leased>, bool), Refused> {
        let _waiting = Waiting::begin(&self.waiting)?;
        let deadline = Instant::now() + Duration::from_millis(request.wait_ms);
        let (changed, waits_ended, gathering) = self.tracker.with_queue(&request.queue, |queue| {
            queue.workers.see(&request.worker, self.shard.now_ms());
            (queue.changed(), queue.waits_ended.clone(), queue.gathering.clone())
        })?;
        self.end_leases_that_ran_out(&request.queue).await?;
        loop {
            gathering.wait(request.max, deadline).await;
            let is_over = Instant::now() >= deadline;
            let tried = try_once(is_over).await;
            // This request may have been notified in place of another one.
            let next = match tried.inspect_err(|_| changed.notify_one())? {
                Try::Replayed(tasks) => {
                    changed.notify_one();
                    return Ok((tasks, true));
                }
                Try::Leased(tasks) => return Ok((tasks, false)),
                Try::Nothing(_) if is_over => return Ok((Vec::new(), false)),
                Try::Nothing(at) => at.map_or(deadline, |at| at.min(deadline)),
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

    /// Frees these tasks and their places, even if many other tasks wait to be woken before them.
    async fn end_leases_that_ran_out(&self, queue: &str) -> Result<(), Unavailable> {
        let ids = self.tracker.with_queue(queue, |open| open.running.run_out(self.shard.now_ms(), WAKE_STEP))?;
        if !ids.is_empty() {
            self.waker.wake(&ids).await;
        }
        Ok(())
    }

    pub async fn try_lease(&self, request: &LeaseRequest) -> Result<Try<E::Leased>, Unavailable> {
        loop {
            let (taken, settings) = {
                let mut index = self.tracker.index.lock();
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
                    self.tracker.index.lock().unsaved.insert(notes::rate_id(&request.queue), note);
                    Box::pin(self.notes.save()).await;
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
        let _taken = TakenTasks { tracker: &self.tracker, queue: &request.queue, ids: &ids };
        let cluster = self.commands.cluster()?;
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
            true => self.commands.ask_until_known(cluster, id, command, AskOptions::default()).await,
            false => self.commands.ask(cluster, id, command, AskOptions::default()).await,
        };
        answer.map(|answer| answer.reply)
    }
}

/// Tasks that are being leased. When it is dropped, the index gets their present state.
struct TakenTasks<'a, E: Leasable> {
    tracker: &'a Tracker<E>,
    queue: &'a str,
    ids: &'a [Arc<str>],
}

impl<E: Leasable> Drop for TakenTasks<'_, E> {
    fn drop(&mut self) {
        // One lock for both, so that the limits of the queue count these tasks at all times.
        let mut index = self.tracker.index.lock();
        index.leased(self.queue, self.ids);
        self.ids.iter().for_each(|id| self.tracker.update_in(&mut index, id));
    }
}
