//! [`Leasable`]: an entity type that the dispatcher gives to workers.

use super::{
    lease::LeaseRequest,
    open_queue::Seen,
    running::SeenLease,
    stopping::Interruption,
    task_lease::{LeasedTask, for_worker},
    wake::task_wake_command,
};
use crate::{
    queues::Settings,
    tasks::{self, Lease, State, Task, id, request::JSON_BYTES_MAX, token},
};
use quorate_entity::Entity;
use quorate_runtime::cluster::{OwnedShard, Unavailable};
use std::sync::Arc;

/// An entity that is in the lists `ready`, `running` and `due`, and shares a shard with its queue.
pub trait Leasable: Entity<Command: Clone + Sync> {
    /// The largest size that [`Leasable::offer`] returns.
    const OFFER_BYTES_MAX: usize;
    /// The result of a lease.
    type Leased: Send;

    fn queue_of(id: &str) -> Option<&str>;

    fn seen(id: &str, state: &Self::State) -> Seen;

    /// The size that a ready entity takes in an answer, and its key. `None` if it must not be leased any more.
    fn offer(state: &Self::State, now_ms: u64, purge_bound: u64) -> Option<(usize, Option<Arc<str>>)>;

    fn lease_command(request: &LeaseRequest, settings: &Settings) -> Self::Command;

    /// `None` if the reply has no lease, or the entity is gone.
    fn leased(shard: &OwnedShard, id: &Arc<str>, reply: Self::Reply) -> Result<Option<Self::Leased>, Unavailable>;

    fn count_leases(count: u64);

    /// The commands that wake these entities.
    fn wake_commands(shard: &OwnedShard, ids: &[Arc<str>]) -> Vec<Self::Command>;

    /// True if its due time is that of its deletion.
    fn has_ended(state: &Self::State) -> bool;
}

impl Leasable for Task {
    const OFFER_BYTES_MAX: usize = JSON_BYTES_MAX;
    type Leased = LeasedTask;

    fn queue_of(id: &str) -> Option<&str> {
        id::queue_of(id)
    }

    fn seen(id: &str, state: &State) -> Seen {
        Seen {
            ready: state.ready_place(),
            key: state.later.key.clone(),
            lease: SeenLease::of(id, state),
            interruption: Interruption::of(state),
            queued_since_ms: state.queued_since_ms(),
            attempt_ended_at_ms: state.later.last_attempt.as_ref().map(|attempt| attempt.ended_at_ms),
            due: state.due_at_ms(),
        }
    }

    fn offer(task: &State, now_ms: u64, purge_bound: u64) -> Option<(usize, Option<Arc<str>>)> {
        let spec = task.spec.as_ref().filter(|spec| spec.deadline_ms.is_none_or(|at_ms| now_ms < at_ms))?;
        (!task.is_purged_by(purge_bound)).then(|| (spec.payload.len(), task.later.key.clone()))
    }

    fn lease_command(request: &LeaseRequest, settings: &Settings) -> tasks::Command {
        tasks::Command::Start {
            worker: request.worker.clone(),
            lease_ms: request.lease_ms.unwrap_or(settings.lease_ms()),
            request: request.idempotency.as_ref().map(token::request),
        }
    }

    fn leased(shard: &OwnedShard, id: &Arc<str>, reply: tasks::Reply) -> Result<Option<LeasedTask>, Unavailable> {
        match reply {
            tasks::Reply::Leased(Lease { token, attempt, until_ms, .. }) => {
                for_worker(shard, id, attempt, token, until_ms)
            }
            _ => Ok(None),
        }
    }

    fn count_leases(count: u64) {
        metrics::counter!("quorate_queue_tasks_total", "event" => "leased").increment(count);
    }

    fn wake_commands(shard: &OwnedShard, ids: &[Arc<str>]) -> Vec<tasks::Command> {
        let (wake, resumed_at_ms) = (task_wake_command(shard), shard.resumed_at_ms());
        let is_renewed = |task: &State| task.renewed_until_ms(resumed_at_ms).is_some();
        let command = |id: &Arc<str>| match shard.look::<Task, _>(id, is_renewed) == Ok(Some(true)) {
            true => tasks::Command::Renew { resumed_at_ms },
            false => wake.clone(),
        };
        ids.iter().map(command).collect()
    }

    fn has_ended(task: &State) -> bool {
        task.status().has_ended()
    }
}
