//! Runs the sweeps of the shard's queues, which cancel all waiting tasks or retry all failed ones.
//!
//! A sweep reads a list of tasks in steps, and sends each a command with its bound. It stores no position:
//! a task that is done has left the list, so the next owner begins again with those that are left.
//!
//! Waiting tasks are cancelled and not deleted. So clients that wait for them get a response, and a repeated batch
//! still finds its tasks.

use super::{
    Dispatcher, Refused, Reply, Request,
    commands::Commands,
    retry::{Retries, discard_outdated_letters},
    tracker::Tracker,
};
use crate::{
    queues::sweep::{Command, Kind, Sweeps, UNFINISHED},
    tasks::{
        self, Rejection, Status, Task,
        id::queue_of,
        rows::{QUEUE_STATUS, queue_status},
    },
};
use futures::{StreamExt, future::join_all, stream::FuturesUnordered};
use quorate_entity::Place;
use quorate_runtime::cluster::{AskError, AskOptions, ChangesOf, Cluster, Idempotency, Receipt, Unavailable};
use serde::{Deserialize, Serialize};
use std::{collections::HashSet, sync::Arc, time::Duration};

/// Number of tasks that a sweep changes at once. It leaves half of the dispatcher's commands to workers.
const STEP: usize = 512;
/// Maximum number of sweeps of one kind that run at once in a shard. Others wait.
const RUNNING_MAX: usize = 4;
/// Pause before a sweep that has failed begins again.
const PAUSE: Duration = Duration::from_millis(500);

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct BeginSweep {
    pub queue: String,
    pub kind: Kind,
    pub idempotency: Option<Idempotency>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Begun {
    pub at_ms: u64,
    pub replayed: bool,
    pub receipt: Option<Receipt>,
}

/// Returns when the sweep is stored.
pub async fn begin_sweep(cluster: &Cluster, request: BeginSweep, timeout: Duration) -> Result<Begun, Refused> {
    let queue = request.queue.clone();
    match cluster.ask_owner::<Dispatcher>(&queue, &Request::BeginSweep(request), timeout).await? {
        Reply::SweepBegun(answer) => answer,
        _ => Err(Unavailable::unexpected_reply().into()),
    }
}

pub(super) struct Sweeper {
    commands: Arc<Commands<Task>>,
    tracker: Arc<Tracker<Task>>,
    retries: Arc<Retries>,
}

impl Sweeper {
    pub fn start(commands: &Arc<Commands<Task>>, tracker: &Arc<Tracker<Task>>, retries: &Arc<Retries>) -> Arc<Self> {
        let shard = &tracker.shard;
        let sweeper = Arc::new(Self { commands: commands.clone(), tracker: tracker.clone(), retries: retries.clone() });
        shard.spawn(tracker.clone().follow_queues(shard.follow::<Sweeps>()));
        shard.spawn(sweeper.clone().run(shard.follow::<Sweeps>()));
        sweeper
    }

    /// `bound` is a new sequence number.
    pub async fn begin(&self, request: BeginSweep, bound: u64) -> Result<Begun, Refused> {
        let BeginSweep { queue, kind, idempotency } = request;
        let begin = Command::Begin { kind, bound };
        let options = AskOptions { idempotency, ..AskOptions::default() };
        let answer = self.commands.cluster()?.entity::<Sweeps>(queue.as_str()).ask_with(begin, options).await?;
        // No task that the sweep cancels is leased after the answer.
        self.tracker.index.lock().configure(&self.tracker.shard, &queue)?;
        Ok(Begun { at_ms: answer.reply, replayed: answer.replayed, receipt: answer.receipt })
    }

    async fn run(self: Arc<Self>, mut changes: ChangesOf) {
        let (mut names, mut running) = (HashSet::<(Kind, String)>::new(), FuturesUnordered::new());
        loop {
            for kind in Kind::ALL {
                let unfinished = self.tracker.shard.places::<Sweeps>((UNFINISHED, kind.name()), None, RUNNING_MAX);
                // If the shard cannot be read, the node fails.
                for place in unfinished.unwrap_or_default() {
                    let has_room = names.iter().filter(|(of, _)| *of == kind).count() < RUNNING_MAX;
                    if has_room && names.insert((kind, place.id.clone())) {
                        running.push(self.clone().try_sweep(kind, place.id));
                    }
                }
            }
            tokio::select! {
                Some(ended) = running.next() => { names.remove(&ended); }
                _ = changes.next() => {}
            }
        }
    }

    /// Returns its arguments, whether the sweep has finished or must begin again.
    async fn try_sweep(self: Arc<Self>, kind: Kind, queue: String) -> (Kind, String) {
        if let Err(error) = self.sweep(kind, &queue).await {
            tracing::debug!(%queue, kind = kind.name(), %error, "a sweep is interrupted, and will begin again");
            tokio::time::sleep(PAUSE).await;
        }
        (kind, queue)
    }

    async fn sweep(&self, kind: Kind, queue: &str) -> Result<(), Refused> {
        let cluster = self.commands.cluster()?;
        let bound = self.tracker.shard.look::<Sweeps, _>(queue, |bounds| bounds.get(&kind).copied())?;
        let Some(bound) = bound.flatten() else { return Ok(()) };
        // Scheduled tasks become queued, so they come first.
        let statuses: &[Status] =
            if kind == Kind::Purge { &[Status::Scheduled, Status::Queued] } else { &[Status::Failed] };
        for status in statuses {
            let (list, mut after) = (queue_status(queue, *status), None);
            loop {
                let mut found = self.tracker.shard.places::<Task>((QUEUE_STATUS, &list), after.as_ref(), STEP)?;
                let asked = found.iter().filter(|place| *status != Status::Queued || self.may_be_purged(place, bound));
                let asked: Vec<_> = asked.map(|place| self.sweep_task(&cluster, kind, bound, &place.id)).collect();
                let swept = join_all(asked).await;
                swept.into_iter().collect::<Result<(), Refused>>()?;
                if found.len() < STEP {
                    break;
                }
                after = found.pop();
                tokio::task::yield_now().await;
            }
        }
        if kind == Kind::RetryFailed {
            discard_outdated_letters(&self.tracker.shard, |id| queue_of(id) == Some(queue)).await?;
        }
        cluster.entity::<Sweeps>(queue).ask(Command::Finish { kind, bound }).await?;
        Ok(())
    }

    /// False for a queued task that came after the sweep began. New ones join the end of their list, and the sweep must
    /// pass them faster than they come. Only those are read here, because the command would read the task again.
    fn may_be_purged(&self, queued: &Place, bound: u64) -> bool {
        queued.order.saturating_mul(1000) < bound
            || self.tracker.shard.look::<Task, _>(&queued.id, |task| task.is_purged_by(bound)) != Ok(Some(false))
    }

    async fn sweep_task(&self, cluster: &Cluster, kind: Kind, bound: u64, id: &str) -> Result<(), Refused> {
        let command = match kind {
            Kind::Purge => tasks::Command::Purge { bound },
            Kind::RetryFailed => tasks::Command::RetryBefore { bound },
        };
        let swept = match self.commands.ask(cluster, id, command, AskOptions::default()).await {
            // It has a unique key.
            Err(AskError::Rejected(Rejection::NotReady)) => self.retries.clone().retry(id.to_owned()).await.map(drop),
            Ok(_) | Err(AskError::Rejected(_)) => Ok(()),
            Err(error) => Err(Refused::from(error)),
        };
        match swept {
            // One task that takes no commands must not hold up the others.
            Err(Refused::Unavailable(Unavailable::Stopped { .. } | Unavailable::Frozen { .. })) => Ok(()),
            swept => swept,
        }
    }
}
