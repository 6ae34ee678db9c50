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
//! [`Command::Start`] and, when their time has come, [`Command::Wake`]. Workers send the other commands. An ended task
//! keeps its result for the queue's retention, and is then deleted.

pub(crate) mod dead_letter;
pub(crate) mod hooks;
pub(crate) mod id;
mod messages;
mod new_task;
mod overdue;
pub(crate) mod parent;
mod renewal;
pub(crate) mod request;
pub(crate) mod retry;
pub(crate) mod rows;
pub(crate) mod state;
#[cfg(test)]
mod tests;
pub(crate) mod token;
pub(crate) mod view;

pub use messages::{Command, Creation, Event, Fact, Holder, Rejection, Reply};
pub(crate) use new_task::{Extras, NewTask};
pub use state::{Attempt, End, HandedBack, Later, Lease, Phase, Policy, Spec, State, Status};
pub use view::{AttemptView, TaskView};

use crate::json::JsonText;
use overdue::Present;
use quorate_entity::{Codec, Context, Decision, Effect, Entity, Row};
use std::sync::Arc;

/// Bounds of the pause after a hand-back. Between them, it is a tenth of the time since the first one.
const HAND_BACK_PAUSE_MS: (u64, u64) = (500, 30_000);

/// The entity of one item of a queue, which a worker outside the cluster leases.
pub struct Task;

impl Entity for Task {
    const TYPE: &'static str = "task";
    const IS_BUILT_IN: bool = true;
    const HANDLES_ERASURE: bool = true;
    const CODEC: Codec = Codec::Bincode;
    const LISTS_VERSION: u16 = 3;
    const LIST_QUERY_VERSION: u16 = 2;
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
        let decision = decide(state, command, context);
        let Some(spec) = &state.spec else { return decision };
        let decision = hooks::enqueue_at_end(decision, spec, context);
        match &spec.requested_by {
            Some(requested_by) if !state.status().has_ended() => parent::tell_end(decision, context.id, requested_by),
            _ => decision,
        }
    }

    fn evolve(state: &mut State, event: &Event) {
        state.apply(event);
    }

    fn exists(state: &State, _: u64) -> bool {
        !state.later.is_deleted
    }

    fn rows(state: &State) -> Vec<Row> {
        rows::of(state)
    }
}

fn decide(state: &State, command: Command, context: &Context<'_>) -> Decision<Task> {
    let Some(spec) = &state.spec else { return begin(command, context) };
    let now_ms = context.now_ms;
    let present = match command {
        Command::Wake | Command::WakeWithoutLetter => state.woken_at(now_ms),
        _ => state.at(now_ms),
    };
    let step = Step { state, present: &present, spec, context };
    match command {
        // The id belongs to this one request, which was sent again.
        Command::Create(_) | Command::CreateWith { or_claim: false, .. } | Command::CreateDetached { .. } => {
            Decision::reply(Reply::CreatedBefore(spec.creation()))
        }
        Command::CreateWith { or_claim: true, .. } => begin(Command::Claim, context),
        Command::Refer { .. } | Command::ReferWith(_) | Command::Claim => begin(command, context),
        Command::Wake => step.wake(true),
        Command::Renew { resumed_at_ms } => {
            let renewed = state.renewed_until_ms(resumed_at_ms).map(|until_ms| Fact::Extended { until_ms });
            Decision::accept(renewed.into_iter().map(|fact| Event { at_ms: now_ms, fact }).collect(), Reply::Nothing)
        }
        Command::WakeWithoutLetter => step.wake(!present.ends_waiting),
        _ if present.has_expired || state.later.is_deleted => Decision::reject(Rejection::NotFound),
        Command::Lease { worker, lease_ms } => step.lease(worker, lease_ms, None, Fact::Leased),
        Command::LeaseFor { worker, lease_ms, request } => step.lease(worker, lease_ms, Some(request), Fact::Leased),
        Command::Start { worker, lease_ms, request } => step.lease(worker, lease_ms, request, Fact::Started),
        Command::Cancel => match &present.state.phase {
            Phase::Ended(End::Cancelled) => step.unchanged(),
            Phase::Ended(_) => Decision::reject(Rejection::Ended { status: present.state.status() }),
            _ => step.change(Fact::Cancelled),
        },
        Command::Retry if present.state.phase == Phase::Ended(End::Failed) => step.change(step.retried()),
        Command::Retry => step.unchanged(),
        Command::RetryFailed { holder } => match (present.state.status(), &spec.requested_by, holder) {
            (Status::Failed, Some(entity), _) => Decision::reject(Rejection::OfJob { entity: entity.clone() }),
            (Status::Failed, None, Some(by)) => Decision::reject(Rejection::KeyTaken { by }),
            (Status::Failed, None, None) => step.change(step.retried()),
            (status, ..) => Decision::reject(Rejection::NotFailed { status }),
        },
        Command::RetryBefore { bound } if state.is_retried_by(bound) => match spec.unique_key {
            Some(_) => Decision::reject(Rejection::NotReady),
            None => step.change_silently(step.retried()),
        },
        Command::Purge { bound } if present.state.is_purged_by(bound) => step.change_silently(Fact::Cancelled),
        Command::RetryBefore { .. } | Command::Purge { .. } => Decision::reply(Reply::Nothing),
        Command::Delete => step.delete(),
        Command::Erase => step.erase(),
        Command::HandBack { token, reason } => match step.lease_of(token) {
            Some(_) => step.hand_back(reason),
            None => step.lost(),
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
        Command::ExtendWithHooks { token, lease_ms, payload } => match step.lease_of(token) {
            Some(_) => step.change(Fact::ExtendedWithHooks { until_ms: step.lease_end(lease_ms), payload }),
            None => step.lost(),
        },
        Command::Release { token } => match step.lease_of(token) {
            Some(_) => step.change(Fact::Released),
            None => step.lost(),
        },
    }
}

/// Decides a command to a task that does not exist.
fn begin(command: Command, context: &Context<'_>) -> Decision<Task> {
    match command {
        Command::Create(spec) => create(*spec, None, None, context.now_ms),
        Command::CreateWith { spec, key, .. } => create(*spec, key, None, context.now_ms),
        Command::CreateDetached { spec, key, parent } => create(*spec, key, Some(parent), context.now_ms),
        Command::Claim => Decision::reply(Reply::Claimed(context.random)),
        Command::Refer { to } => Decision::reply(Reply::Other { id: to }),
        Command::ReferWith(holder) => Decision::reply(Reply::Holder(holder)),
        // It was deleted meanwhile.
        Command::Wake | Command::WakeWithoutLetter => Decision::reply(Reply::Nothing),
        _ => Decision::reject(Rejection::NotFound),
    }
}

fn create(spec: Spec, key: Option<Arc<str>>, parent: Option<Arc<str>>, at_ms: u64) -> Decision<Task> {
    let mut spec = Box::new(Spec { created_at_ms: at_ms, ..spec });
    if hooks::Hooks::of(&spec.payload).is_some() {
        spec.retain_for_hooks();
    }
    let created = Reply::Created(spec.creation());
    let fact = match (key, parent) {
        (key, Some(parent)) => Fact::CreatedDetached { spec, key, parent },
        (Some(key), None) => Fact::CreatedWithKey { spec, key },
        (None, None) => Fact::Created(spec),
    };
    Decision::accept(vec![Event { at_ms, fact }], created)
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

    /// Like [`Step::change`], without the state in the reply.
    fn change_silently(&self, fact: Fact) -> Decision<Task> {
        let event = Event { at_ms: self.context.now_ms, fact };
        Decision::accept(self.present.overdue.iter().cloned().chain([event]).collect(), Reply::Nothing)
    }

    fn unchanged(&self) -> Decision<Task> {
        Decision::reply(Reply::Task(Box::new(self.state.clone())))
    }

    fn lost(&self) -> Decision<Task> {
        let ended = Some(self.present.state.status()).filter(|status| status.has_ended());
        Decision::reject(Rejection::LeaseLost { status: ended.unwrap_or(self.state.status()) })
    }

    /// The present lease, if it has this token. A lease that has run out counts until the task is woken.
    fn lease_of(&self, token: u64) -> Option<&Lease> {
        match &self.state.phase {
            Phase::Running(lease) if lease.token == token && !self.is_too_late(self.context.now_ms) => Some(lease),
            _ => None,
        }
    }

    fn is_too_late(&self, at_ms: u64) -> bool {
        self.state.is_past_deadline(at_ms)
    }

    /// The end of a lease that starts now. No attempt goes on after the deadline.
    fn lease_end(&self, lease_ms: u64) -> u64 {
        let until_ms = self.context.now_ms.saturating_add(lease_ms);
        self.spec.deadline_ms.map_or(until_ms, |deadline_ms| deadline_ms.min(until_ms))
    }

    /// A `request` that has the present lease gets it again.
    fn lease(&self, worker: String, lease_ms: u64, request: Option<u64>, fact: fn(Lease) -> Fact) -> Decision<Task> {
        let id = self.context.id;
        if let Phase::Running(lease) = &self.state.phase
            && request.is_some_and(|request| token::request_of(id, lease) == request)
        {
            return Decision::reply(Reply::Leased(lease.clone()));
        }
        if self.state.phase != Phase::Ready || self.is_too_late(self.context.now_ms) {
            return Decision::reject(Rejection::NotReady);
        }
        let (attempt, until_ms) = (self.state.attempts + 1, self.lease_end(lease_ms));
        let token = request.map_or(self.context.random, |request| token::of_request(id, attempt, request));
        let lease = Lease { token, worker, attempt, until_ms };
        let event = Event { at_ms: self.context.now_ms, fact: fact(lease.clone()) };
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

    /// The task gets as much time as it had at first.
    fn retried(&self) -> Fact {
        let time_ms = self.spec.deadline_ms.map(|deadline| deadline.saturating_sub(self.spec.created_at_ms));
        Fact::Retried { deadline_ms: time_ms.map(|time_ms| self.context.now_ms.saturating_add(time_ms)) }
    }

    fn hand_back(&self, reason: String) -> Decision<Task> {
        let (now_ms, (pause_min_ms, pause_max_ms)) = (self.context.now_ms, HAND_BACK_PAUSE_MS);
        let waited_ms = self.state.later.handed_back.map_or(0, |back| now_ms.saturating_sub(back.since_ms));
        let until_ms = now_ms.saturating_add((waited_ms / 10).clamp(pause_min_ms, pause_max_ms));
        self.change(Fact::HandedBack { reason, until_ms })
    }

    fn delete(&self) -> Decision<Task> {
        let status = self.present.state.status();
        if !status.has_ended() {
            return Decision::reject(Rejection::NotEnded { status });
        }
        if let Some(entity) = self.spec.requested_by.clone() {
            return Decision::reject(Rejection::OfJob { entity });
        }
        self.erase()
    }

    /// Drops payload, result and history. A small rest stays for the retention: a batch is recognised by the ids of its
    /// tasks, and must not create this one again.
    fn erase(&self) -> Decision<Task> {
        let spec = Box::new(Spec { payload: JsonText::from_checked("null"), unique_key: None, ..self.spec.clone() });
        let completed_by = self.state.settled_token.filter(|_| self.present.state.status() == Status::Succeeded);
        let event = Event { at_ms: self.context.now_ms, fact: Fact::Deleted { spec, completed_by } };
        Decision::accept(vec![event], Reply::Nothing).with(Effect::forget_history())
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
