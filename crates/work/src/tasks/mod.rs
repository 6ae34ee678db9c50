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

pub(crate) mod dead_letter;
pub(crate) mod id;
mod new_task;
mod overdue;
pub(crate) mod request;
pub(crate) mod retry;
pub(crate) mod state;
#[cfg(test)]
mod tests;
pub(crate) mod token;
pub(crate) mod view;

pub(crate) use new_task::NewTask;
pub use state::{End, Lease, Phase, Policy, Spec, State, Status};
pub use view::TaskView;

use crate::json::JsonText;
use overdue::Present;
use quorate_entity::{Codec, Context, Decision, Effect, Entity, Row};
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
    /// Like [`Command::Lease`], for a request with an idempotency key. The token of the lease names that request. May be
    /// repeated.
    LeaseFor {
        worker: String,
        lease_ms: u64,
        request: u64,
    },
    /// Like [`Command::Wake`], but a task whose deadline has passed while it waited leaves no dead letter.
    WakeWithoutLetter,
    /// Like [`Command::Refer`]. The kept answer includes the other task, which may be deleted before the key is.
    ReferWith(Box<Holder>),
}

/// The task that had a unique key when another one asked for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    pub id: String,
    pub state: State,
    pub version: u64,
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
    /// Like [`Reply::Other`], with the task as it was then.
    Holder(Box<Holder>),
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
    const SKIPS_UNDONE_VERSIONS: bool = true;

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
        let present = state.at(now_ms);
        let step = Step { state, present: &present, spec, context };
        match command {
            // The id belongs to this one request, which was sent again.
            Command::Create(_) => Decision::reply(Reply::CreatedBefore(spec.creation())),
            Command::Refer { .. } | Command::ReferWith(_) => begin(command, context),
            Command::Wake => step.wake(true),
            Command::WakeWithoutLetter => step.wake(!present.ends_waiting),
            _ if present.has_expired => Decision::reject(Rejection::NotFound),
            Command::Lease { worker, lease_ms } => step.lease(worker, lease_ms, context.random),
            Command::LeaseFor { worker, lease_ms, request } => match &state.phase {
                Phase::Running(lease) if token::request_of(context.id, lease) == request => {
                    Decision::reply(Reply::Leased(lease.clone()))
                }
                _ => step.lease(worker, lease_ms, token::of_request(context.id, state.attempts + 1, request)),
            },
            Command::Cancel => match &present.state.phase {
                Phase::Ended(End::Cancelled) => step.unchanged(),
                Phase::Ended(_) => Decision::reject(Rejection::Ended { status: present.state.status() }),
                _ => step.change(Fact::Cancelled),
            },
            Command::Retry => match &present.state.phase {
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
        Command::ReferWith(holder) => Decision::reply(Reply::Holder(holder)),
        // It was deleted meanwhile.
        Command::Wake | Command::WakeWithoutLetter => Decision::reply(Reply::Nothing),
        _ => Decision::reject(Rejection::NotFound),
    }
}

/// A decision on an existing task.
struct Step<'a> {
    /// The stored state.
    state: &'a State,
    present: &'a Present<'a>,
    spec: &'a Spec,
    context: &'a Context<'a>,
}

impl Step<'_> {
    /// Stores the overdue events, and then `fact`.
    fn change(&self, fact: Fact) -> Decision<Task> {
        let event = Event { at_ms: self.context.now_ms, fact };
        let mut after = State::clone(&self.present.state);
        after.apply(&event);
        Decision::accept(self.present.overdue.iter().cloned().chain([event]).collect(), Reply::Task(Box::new(after)))
    }

    fn unchanged(&self) -> Decision<Task> {
        Decision::reply(Reply::Task(Box::new(self.state.clone())))
    }

    fn lost(&self) -> Decision<Task> {
        let ended = Some(self.present.state.status()).filter(|status| status.has_ended());
        Decision::reject(Rejection::LeaseLost { status: ended.unwrap_or(self.state.status()) })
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

    fn lease(&self, worker: String, lease_ms: u64, token: u64) -> Decision<Task> {
        if self.state.phase != Phase::Ready || self.is_too_late(self.context.now_ms) {
            return Decision::reject(Rejection::NotReady);
        }
        let until_ms = self.lease_end(lease_ms);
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

    /// Stores the overdue events, or deletes an expired task.
    fn wake(&self, leaves_letter: bool) -> Decision<Task> {
        let Present { overdue, state, has_expired, .. } = self.present;
        let Some(last) = overdue.last() else {
            return Decision::reply(Reply::Nothing).with_all(has_expired.then(Effect::erase));
        };
        let letter = match &last.fact {
            Fact::Failed { error } if leaves_letter => self.dead_letter(error.clone()),
            _ => None,
        };
        Decision::accept(overdue.clone(), Reply::Task(Box::new(State::clone(state)))).with_all(letter)
    }

    fn give_up(&self, error: String) -> Decision<Task> {
        self.change(Fact::Failed { error: error.clone() }).with_all(self.dead_letter(error))
    }

    /// `None` if an entity requested the task: that request becomes a dead letter itself.
    fn dead_letter(&self, error: String) -> Option<Effect> {
        let letter = || dead_letter::effect(self.context.id, self.spec, self.state.attempts, error);
        self.spec.requested_by.is_none().then(letter)
    }
}
