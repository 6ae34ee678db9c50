//! The lists that a task is in. Shards count the rows of those whose names begin with `#`.
//!
//! A space separates a queue from what follows it in a value. It sorts before all characters of a queue's name.
//!
//! So the counts of a queue need no scan, even after a failover. The times at which tasks are due are rows, too,
//! because a timer would add writes to every lease.

use super::{Phase, State, Status, parent, state::rank_of};
use quorate_entity::{Row, newest_first};

/// Lists for clients, newest task first.
pub const ALL: &str = "all";
pub const QUEUE: &str = "queue";
pub const STATUS: &str = "status";
/// By [`queue_status`]. Queued tasks are sorted by [`State::queued_since_ms`], others as in [`ALL`].
pub const QUEUE_STATUS: &str = "#queue_status";
/// Waiting tasks that a worker has handed back, by [`prefix`], the latest first.
pub const HANDED_BACK: &str = "#handed_back";
/// Tasks without a key that can be leased, in the order in which they are, by queue.
pub const READY: &str = "ready";
/// The same for tasks with a key, by [`lane`].
pub const READY_WITH_KEY: &str = "#ready_with_key";
/// Leased tasks, by queue.
pub const RUNNING: &str = "running";
/// Tasks that [`super::Command::Wake`] must reach at a time: the order of the row.
pub const DUE: &str = "due";
/// The task that has a unique key and has not ended.
pub const UNIQUE: &str = "unique";
/// Tasks and workflows, by the id of the run that has started them. All rows have the order 0.
pub const PARENT: &str = "parent";

/// A leased task has this many rows.
const USUAL_ROWS: usize = 6;

pub(super) fn of(state: &State) -> Vec<Row> {
    let Some(spec) = &state.spec else { return Vec::new() };
    let due = state.due_at_ms().map(|at_ms| Row::new(DUE, "", at_ms));
    if state.later.is_deleted {
        return Vec::from_iter(due);
    }
    let (queue, status, newest) = (&spec.queue, state.status(), u64::MAX - spec.sequence);
    let mut rows = Vec::with_capacity(USUAL_ROWS);
    rows.extend([
        Row::new(ALL, "", newest),
        Row::new(QUEUE, queue.clone(), newest),
        Row::new(STATUS, status.name(), newest),
        Row::new(QUEUE_STATUS, queue_status(queue, status), state.queued_since_ms().unwrap_or(newest)),
    ]);
    rows.extend(due);
    rows.extend(state.ready_place().map(|place| match &state.later.key {
        Some(key) => Row::new(READY_WITH_KEY, lane(queue, rank_of(place), key), place),
        None => Row::new(READY, queue.clone(), place),
    }));
    if matches!(state.phase, Phase::Running(_)) {
        rows.push(Row::new(RUNNING, queue.clone(), 0));
    } else if let Some(back) = state.later.handed_back {
        rows.push(Row::new(HANDED_BACK, prefix(queue), newest_first(back.until_ms)));
    }
    if let (Some(key), false) = (&spec.unique_key, status.has_ended()) {
        rows.push(Row::new(UNIQUE, unique(queue, key), 0));
    }
    let parent = spec.requested_by.as_deref().and_then(parent::run_of).or(state.later.detached_from.as_deref());
    rows.extend(parent.map(|run| Row::new(PARENT, run.to_owned(), 0)));
    rows
}

/// The beginning of all values of a queue in the counted lists.
pub fn prefix(queue: &str) -> String {
    format!("{queue} ")
}

pub fn queue_status(queue: &str, status: Status) -> String {
    [queue, " ", status.name()].concat()
}

/// Names the ready tasks of a queue that have one priority and one key.
pub fn lane(queue: &str, rank: usize, key: &str) -> String {
    format!("{queue} {rank} {key}")
}

/// The value of a unique key's row: queues that share a shard do not share their keys.
pub fn unique(queue: &str, key: &str) -> String {
    format!("{queue}:{key}")
}
