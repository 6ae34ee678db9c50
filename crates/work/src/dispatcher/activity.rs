//! Shows the queues of a shard: their names, counts, ages and workers. No cost here grows with the number of tasks.

use super::{Dispatcher, Reply, Request, tracker::Tracker, workers::Worker};
use crate::{
    queues::{
        self, Queue,
        sweep::{Bounds, Sweeps},
    },
    tasks::{
        Status, Task,
        rows::{HANDED_BACK, QUEUE_STATUS, prefix, queue_status},
    },
};
use quorate_entity::Place;
use quorate_runtime::cluster::{Cluster, OwnedShard, Unavailable};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, time::Duration};

/// The tasks and workers of a queue at present.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Activity {
    pub backlog: Backlog,
    pub workers: Vec<Worker>,
    /// Number of waiting tasks that a worker has handed back.
    pub handed_back: u64,
    pub handed_back_reason: Option<String>,
    pub sweeps: Bounds,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Backlog {
    counts: Vec<(Status, u64)>,
    /// The time since which a task waits for a worker, for the one that has waited longest.
    pub oldest_queued_ms: Option<u64>,
}

impl Backlog {
    pub fn count(&self, status: Status) -> u64 {
        self.counts.iter().find(|(of, _)| *of == status).map_or(0, |(_, count)| *count)
    }
}

pub async fn activity(cluster: &Cluster, queue: &str, timeout: Duration) -> Result<Activity, Unavailable> {
    match cluster.ask_owner::<Dispatcher>(queue, &Request::Activity(queue.to_owned()), timeout).await? {
        Reply::Activity(answer) => answer,
        _ => Err(Unavailable::unexpected_reply()),
    }
}

/// Up to `limit` names after `after`, sorted: of the queues that have tasks, settings or workers.
pub async fn queue_names(
    cluster: &Cluster,
    after: Option<String>,
    limit: usize,
    timeout: Duration,
) -> Result<Vec<String>, Unavailable> {
    let mut names = BTreeSet::new();
    for reply in cluster.ask_owners::<Dispatcher>(&Request::QueueNames { after, limit }, timeout).await? {
        let Reply::QueueNames(of_shard) = reply else { return Err(Unavailable::unexpected_reply()) };
        names.extend(of_shard?);
    }
    Ok(names.into_iter().take(limit).collect())
}

/// The owner's part of [`activity`].
pub(super) fn read(tracker: &Tracker<Task>, queue: &str) -> Result<Activity, Unavailable> {
    let shard = &tracker.shard;
    let workers = tracker.workers(queue)?;
    let list = (HANDED_BACK, &*prefix(queue));
    let handed_back = shard.counts::<Task>(list, None, 1)?.pop().map_or(0, |(_, count)| count);
    let handed_back_reason = match shard.places::<Task>(list, None, usize::from(handed_back > 0))?.pop() {
        Some(latest) => shard.look::<Task, _>(&latest.id, |task| task.last_error.clone())?.flatten(),
        None => None,
    };
    let sweeps = shard.look::<Sweeps, _>(queue, Bounds::clone)?.unwrap_or_default();
    Ok(Activity { backlog: backlog(tracker, queue)?, workers, handed_back, handed_back_reason, sweeps })
}

pub(super) fn backlog(tracker: &Tracker<Task>, queue: &str) -> Result<Backlog, Unavailable> {
    let shard = &tracker.shard;
    let found = shard.counts::<Task>((QUEUE_STATUS, &prefix(queue)), None, Status::ALL.len())?;
    let status_of = |of: &str| Status::ALL.into_iter().find(|status| queue_status(queue, *status) == of);
    let counts = found.iter().filter_map(|(of, count)| Some((status_of(of)?, *count))).collect();
    let mut backlog = Backlog { counts, oldest_queued_ms: None };
    if backlog.count(Status::Queued) > 0 {
        backlog.oldest_queued_ms = tracker.with_queue(queue, |open| open.oldest_queued_ms(shard, queue))??;
    }
    Ok(backlog)
}

/// One shard's part of [`queue_names`].
pub(super) fn names(tracker: &Tracker<Task>, after: Option<&str>, limit: usize) -> Result<Vec<String>, Unavailable> {
    let shard = &tracker.shard;
    let mut names = queues_with_tasks(shard, after, limit)?;
    let place = after.map(|name| Place { order: 0, id: name.to_owned() });
    names.extend(shard.places::<Queue>((queues::ALL, ""), place.as_ref(), limit)?.into_iter().map(|place| place.id));
    let index = tracker.index.lock();
    names.extend(index.with_workers(shard.now_ms()).filter(|name| Some(*name) > after).map(str::to_owned));
    Ok(names.into_iter().take(limit).collect())
}

pub(super) fn queues_with_tasks(
    shard: &OwnedShard,
    after: Option<&str>,
    limit: usize,
) -> Result<BTreeSet<String>, Unavailable> {
    // `~` sorts after the name of each status.
    let after = after.map(|name| prefix(name) + "~");
    let found = shard.counts::<Task>((QUEUE_STATUS, ""), after.as_deref(), limit * Status::ALL.len())?;
    let names: BTreeSet<&str> = found.iter().filter_map(|(of, _)| Some(of.split_once(' ')?.0)).collect();
    Ok(names.into_iter().take(limit).map(str::to_owned).collect())
}
