//! A task: work that a program outside the cluster does, in any language.
//!
//! ```text
//!            delay over          leased              completed
//! scheduled ───────────▶ queued ────────▶ running ──────────────▶ succeeded
//!                          ▲  attempt failed, or │  no attempt or time left
//!                          └──── lease lost ─────┴───────────────▶ failed ──▶ dead letter
//! ```
//!
//! Tasks share a shard with their queue. The dispatcher at the owner of that shard sends them
//! [`Command::Lease`] and, when their time has come, [`Command::Wake`]. Workers send the other commands. An ended task
//! keeps its result for the queue's retention, and is then deleted.

pub(crate) mod batch_routes;
pub(crate) mod id;
pub(crate) mod lists;
pub(crate) mod request;
pub(crate) mod routes;
pub(crate) mod state;
#[cfg(test)]
mod tests;
pub(crate) mod view;
pub(crate) mod worker_routes;

pub use state::{End, Lease, Phase, Policy, Spec, State, Status};
pub use view::TaskView;

use crate::{effects, json::JsonText};
use quorate_entity::{Codec, Context, Decision, Effect, Entity, Row, Task as EffectTask};
use serde::{Deserialize, Serialize};

pub struct Task;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    Create(Box<Spec>),
    /// Create nothing: another task has the same unique key and has not ended. The answer proves that this was seen by
    /// the owner of the shard, and is kept for the idempotency key.
    Refer {
        to: String,
    },
    Lease {
        worker: String,
        lease_ms: u64,
    },
    Extend {
        token: u64,
        lease_ms: u64,
    },
    Complete {
        token: u64,
        result: Option<JsonText>,
    },
    Fail {
        token: u64,
        error: String,
        retry: bool,
        delay_ms: Option<u64>,
    },
    /// Undo a lease whose attempt has not started.
    Release {
        token: u64,
    },
    Cancel,
    /// A time in the task may have come: of its start, its lease, its deadline or its deletion.
    Wake,
    /// Run a failed task again, with all attempts.
    Retry,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    pub at_ms: u64,
    pub fact: Fact,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fact {
    Created(Box<Spec>),
    /// Its delay, or the pause after a failed attempt, is over.
    Queued,
    Leased(Lease),
    Extended {
        until_ms: u64,
    },
    /// The attempt failed; the next one may start at `retry_at_ms`.
    AttemptFailed {
        error: String,
        retry_at_ms: u64,
    },
    LeaseLost {
        error: String,
    },
    Released,
    Succeeded {
        result: Option<JsonText>,
    },
    Failed {
        error: String,
    },
    Cancelled,
    Retried {
        deadline_ms: Option<u64>,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    Created(Creation),
    /// The same request created it before.
    CreatedBefore(Creation),
    /// The task that has the unique key.
    Other {
        id: String,
    },
    Leased(Lease),
    /// The task after the change.
    Task(Box<State>),
    Nothing,
}

/// The values chosen at the creation of a task. With the request, they give the first answer again at any time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Creation {
    pub at_ms: u64,
    pub run_at_ms: u64,
    pub deadline_ms: Option<u64>,
    pub attempts_max: u32,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Rejection {
    #[error("there is no such task")]
    NotFound,
    /// The token belongs to no lease of the task, or to one that has run out.
    #[error("the lease is lost; the task is {status}")]
    LeaseLost { status: Status },
    #[error("the task is {status}")]
    Ended { status: Status },
    /// It cannot be leased now.
    #[error("the task is not ready")]
    NotReady,
}

impl Entity for Task {
    const TYPE: &'static str = "task";
    const CODEC: Codec = Codec::Bincode;
    const LISTS_VERSION: u16 = 1;

    type State = State;
    type Command = Command;
    type Event = Event;
    type Reply = Reply;
    type Rejection = Rejection;

    fn placement(id: &str) -> &str {
        id::queue_of(id).unwrap_or(id)
    }

    fn decide(state: &State, command: Command, context: &Context<'_>) -> Decision<Self> {
        let Some(spec) = &state.spec else { return begin(command, context) };
        let now_ms = context.now_ms;
        let step = Step { state, spec, context };
        match command {
            // The id belongs to this one request, which was sent again.
            Command::Create(_) => Decision::reply(Reply::CreatedBefore(spec.creation())),
            Command::Refer { to } => Decision::reply(Reply::Other { id: to }),
            Command::Lease { worker, lease_ms } => step.lease(worker, lease_ms),
            Command::Wake => step.wake(),
            Command::Cancel => match &state.phase {
                Phase::Ended(End::Cancelled) => step.unchanged(),
                Phase::Ended(_) => Decision::reject(Rejection::Ended { status: state.status() }),
                _ => step.change(Fact::Cancelled),
            },
            Command::Retry => match &state.phase {
                Phase::Ended(End::Failed) => {
                    let time_ms = spec.deadline_ms.map(|deadline| deadline.saturating_sub(spec.created_at_ms));
                    step.change(Fact::Retried { deadline_ms: time_ms.map(|time_ms| now_ms.saturating_add(time_ms)) })
                }
                _ => step.unchanged(),
            },
            Command::Complete { token, result } => match step.lease_of(token) {
                Some(_) => step.change(Fact::Succeeded { result }),
                None if state.is_settled_by(token) && state.phase == Phase::Ended(End::Succeeded) => step.unchanged(),
                None => step.lost(),
            },
            Command::Fail { token, error, retry, delay_ms } => match step.lease_of(token) {
                Some(_) => step.fail(error, retry, delay_ms),
                None if state.is_settled_by(token) && state.phase != Phase::Ended(End::Succeeded) => step.unchanged(),
                None => step.lost(),
            },
            Command::Extend { token, lease_ms } => match step.lease_of(token) {
                Some(_) => step.change(Fact::Extended { until_ms: step.lease_end(lease_ms) }),
                None => step.lost(),
            },
            Command::Release { token } => match step.lease_of(token) {
                Some(_) => step.change(Fact::Released),
                None => step.lost(),
            },
        }
    }

    fn evolve(state: &mut State, event: &Event) {
        state.apply(event);
    }

    fn rows(state: &State) -> Vec<Row> {
        state.rows()
    }
}

/// Decides a command to a task that does not exist.
fn begin(command: Command, context: &Context<'_>) -> Decision<Task> {
    let at_ms = context.now_ms;
    match command {
        Command::Create(spec) => {
            let spec = Box::new(Spec { created_at_ms: at_ms, ..*spec });
            let created = Reply::Created(spec.creation());
            Decision::accept(vec![Event { at_ms, fact: Fact::Created(spec) }], created)
        }
        Command::Refer { to } => Decision::reply(Reply::Other { id: to }),
        // It was deleted meanwhile.
        Command::Wake => Decision::reply(Reply::Nothing),
        _ => Decision::reject(Rejection::NotFound),
    }
}

/// A decision on an existing task.
struct Step<'a> {
    state: &'a State,
    spec: &'a Spec,
    context: &'a Context<'a>,
}

impl Step<'_> {
    fn change(&self, fact: Fact) -> Decision<Task> {
        let event = Event { at_ms: self.context.now_ms, fact };
        let mut after = self.state.clone();
        after.apply(&event);
        Decision::accept(vec![event], Reply::Task(Box::new(after)))
    }

    fn unchanged(&self) -> Decision<Task> {
        Decision::reply(Reply::Task(Box::new(self.state.clone())))
    }

    fn lost(&self) -> Decision<Task> {
        Decision::reject(Rejection::LeaseLost { status: self.state.status() })
    }

    /// The present lease, if it has this token and has not run out.
    fn lease_of(&self, token: u64) -> Option<&Lease> {
        match &self.state.phase {
            Phase::Running(lease) if lease.token == token && self.context.now_ms < lease.until_ms => Some(lease),
            _ => None,
        }
    }

    fn is_too_late(&self, at_ms: u64) -> bool {
        self.spec.deadline_ms.is_some_and(|deadline_ms| deadline_ms <= at_ms)
    }

    /// The end of a lease that starts now. No attempt goes on after the deadline.
    fn lease_end(&self, lease_ms: u64) -> u64 {
        let until_ms = self.context.now_ms.saturating_add(lease_ms);
        self.spec.deadline_ms.map_or(until_ms, |deadline_ms| deadline_ms.min(until_ms))
    }

    fn lease(&self, worker: String, lease_ms: u64) -> Decision<Task> {
        if self.state.phase != Phase::Ready || self.is_too_late(self.context.now_ms) {
            return Decision::reject(Rejection::NotReady);
        }
        let (token, until_ms) = (self.context.random, self.lease_end(lease_ms));
        let lease = Lease { token, worker, attempt: self.state.attempts + 1, until_ms };
        let event = Event { at_ms: self.context.now_ms, fact: Fact::Leased(lease.clone()) };
        Decision::accept(vec![event], Reply::Leased(lease))
    }

    fn fail(&self, error: String, retry: bool, delay_ms: Option<u64>) -> Decision<Task> {
        let policy = self.spec.policy.retry;
        if !retry || self.state.attempts >= policy.attempts_max {
            return self.give_up(error);
        }
        let pause_ms = delay_ms.unwrap_or_else(|| {
            let mean_ms = policy.backoff(self.state.attempts + 1).as_millis() as f64;
            // ±50 %, so that tasks that failed together are not tried again together.
            (mean_ms * (0.5 + self.context.random as f64 / u64::MAX as f64)) as u64
        });
        let retry_at_ms = self.context.now_ms.saturating_add(pause_ms);
        if self.is_too_late(retry_at_ms) {
            return self.give_up(format!("not done by its deadline; the last attempt: {error}"));
        }
        self.change(Fact::AttemptFailed { error, retry_at_ms })
    }

    fn wake(&self) -> Decision<Task> {
        let now_ms = self.context.now_ms;
        let too_late = || match &self.state.last_error {
            Some(error) => format!("not done by its deadline; the last attempt: {error}"),
            None => "its deadline passed before its first attempt".to_owned(),
        };
        match &self.state.phase {
            Phase::Ended(_) if self.state.delete_at_ms() <= now_ms => {
                Decision::reply(Reply::Nothing).with(Effect::erase())
            }
            Phase::Waiting { .. } | Phase::Ready if self.is_too_late(now_ms) => self.give_up(too_late()),
            Phase::Waiting { until_ms } if *until_ms <= now_ms => self.change(Fact::Queued),
            Phase::Running(lease) if lease.until_ms <= now_ms => {
                let error = format!("the lease of worker `{}` ran out", lease.worker);
                match self.state.attempts >= self.spec.policy.retry.attempts_max || self.is_too_late(now_ms) {
                    true => self.give_up(error),
                    false => self.change(Fact::LeaseLost { error }),
                }
            }
            _ => Decision::reply(Reply::Nothing),
        }
    }

    /// Ends the task. An operator finds it among the dead letters, unless an entity requested it: that request becomes a
    /// dead letter itself.
    fn give_up(&self, error: String) -> Decision<Task> {
        let failed = self.change(Fact::Failed { error: error.clone() });
        if self.spec.requested_by.is_some() {
            return failed;
        }
        let handler = format!("{}{}", effects::QUEUE_PREFIX, self.spec.queue);
        let task = EffectTask::new(handler, self.context.id, self.spec.payload.as_str().as_bytes().to_vec());
        failed.with(Effect::dead_letter(task, self.state.attempts, error))
    }
}
