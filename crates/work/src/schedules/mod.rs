//! Schedules: tasks that are enqueued at certain times.
//!
//! ```text
//! durable timer ─▶ Due ─▶ Ran + effect: enqueue this task ─▶ queue
//!        ▲                  │ one log entry
//!        └── next time ─────┘
//! ```
//!
//! The id of the task follows from the schedule and the time. So each time gives exactly one task, whatever fails in
//! between.

mod catch_up;
mod occurrence;
pub(crate) mod request;
#[cfg(test)]
mod tests;
pub(crate) mod timing;
pub(crate) mod view;
mod wrapping;

pub use occurrence::{HANDLER, Occurrence};
pub use timing::Timing;

use crate::{json, tasks::request::EnqueueTask};
use catch_up::CatchUp;
use quorate_entity::{Codec, Context, Decision, Effect, Entity, Row};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The list of all schedules, sorted by name.
pub const ALL: &str = "all";
const TIMER: &str = "next";
/// The rule for missed times applies if the first task that is due is later than this.
const GRACE_MS: u64 = 60_000;
/// Maximum number of tasks that one decision enqueues.
const RUNS_MAX: usize = 100;
/// Pause between two decisions that make up for missed times. The runtime counts timers with shorter pauses as one chain of
/// effects, and ends that at `shard.chain_max`.
const CATCH_UP_PAUSE_MS: u64 = 100;
/// A schedule that has run for the last time is deleted after this time.
const KEPT_MS: u64 = 24 * 3_600_000;
/// After this number of events, the history begins again with a snapshot.
const EVENTS_MAX: u32 = 1000;

/// The entity that enqueues a task at certain times. Its id is the name of the schedule.
pub struct Schedule;

/// The state of a schedule.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// `None` if there is no schedule.
    pub plan: Option<Plan>,
    /// True while it enqueues no tasks by itself. `Trigger` still works.
    pub paused: bool,
    /// The next time to run, in milliseconds since the epoch; `None` while it is paused, and after the last time.
    pub next_at_ms: Option<u64>,
    /// `None` until it has enqueued a task.
    pub last: Option<Run>,
    /// The time of its creation, in milliseconds since the epoch. A new plan keeps it.
    pub created_at_ms: u64,
    /// The time of its last change or run, in milliseconds since the epoch.
    pub updated_at_ms: u64,
    /// Number of events since the last snapshot.
    events: u32,
}

/// The schedule as a client defined it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The times at which it runs.
    pub timing: Timing,
    /// The rule for times that the cluster has missed.
    pub missed: Missed,
    /// The task to enqueue at each time.
    #[serde(with = "json::text")]
    pub task: EnqueueTask,
}

/// The rule for times at which the cluster could not enqueue the task for more than a minute.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Missed {
    /// Leave them out.
    Skip,
    /// Enqueue one task for all of them.
    #[default]
    Once,
    /// Enqueue a task for each.
    All,
}

/// The last task that was enqueued.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    /// The time for which it was scheduled, or at which it was triggered, in milliseconds since the epoch.
    pub at_ms: u64,
    /// The id of the task.
    pub task: String,
}

/// A command to a schedule.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Command {
    /// Create the schedule, or replace its plan. A paused schedule stays paused.
    Put(Box<Plan>),
    /// Erase the schedule. Tasks that it has enqueued stay.
    Delete,
    /// Enqueue no more tasks until `Resume`.
    Pause,
    /// Continue with the next time from now. Times during the pause get no task.
    Resume,
    /// Enqueue a task now.
    Trigger,
    /// The next time may have come.
    Due,
}

/// A change to a schedule.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Event {
    /// The whole state, after a new plan or after many events.
    Is(Box<State>),
    /// A client paused the schedule.
    Paused {
        /// The time of the change, in milliseconds since the epoch.
        at_ms: u64,
    },
    /// A client resumed the schedule.
    Resumed {
        /// The time of the change, in milliseconds since the epoch.
        at_ms: u64,
        /// The next time to run; `None` if there is none.
        next_at_ms: Option<u64>,
    },
    /// The schedule handled the times that were due, or a client triggered it.
    Ran {
        /// The time of the decision, in milliseconds since the epoch.
        at_ms: u64,
        /// The last task that this decision enqueued; `None` if it skipped all times.
        last: Option<Run>,
        /// The next time to run; `None` if there is none, or if the schedule is paused.
        next_at_ms: Option<u64>,
    },
}

/// A schedule's reply to a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Reply {
    /// The state of a schedule that `Put` has created.
    Created(Box<State>),
    /// The state of an existing schedule after the command.
    Is(Box<State>),
    /// The schedule does not exist any more.
    Deleted,
}

/// The reason why a schedule refused a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum Rejection {
    /// The schedule does not exist, or is due for deletion.
    #[error("there is no such schedule")]
    NotFound,
    /// The plan has no time in the future.
    #[error("its time has passed")]
    Past,
}

impl Entity for Schedule {
    const TYPE: &'static str = "schedule";
    const IS_BUILT_IN: bool = true;
    const HANDLES_ERASURE: bool = true;
    const CODEC: Codec = Codec::MessagePack;
    const LISTS_VERSION: u16 = 1;
    const SKIPS_UNDONE_VERSIONS: bool = true;

    type State = State;
    type Command = Command;
    type Event = Event;
    type Reply = Reply;
    type Rejection = Rejection;

    fn decide(state: &State, command: Command, context: &Context<'_>) -> Decision<Self> {
        let at_ms = context.now_ms;
        let Some(plan) = state.plan.as_ref().filter(|_| !state.has_expired(at_ms)) else {
            return match command {
                Command::Put(plan) => put(&State::default(), *plan, context),
                Command::Due if state.plan.is_some() => erase(),
                // It was deleted meanwhile.
                Command::Due => Decision::reply(Reply::Deleted),
                _ => Decision::reject(Rejection::NotFound),
            };
        };
        // A command may come before a late timer. The times that are due by then still get their tasks.
        let due = || CatchUp::of(state, plan, context);
        match command {
            Command::Put(new) if plan.is_same(&new) => unchanged(state),
            Command::Put(new) => {
                let due = due();
                put(&due.state, *new, context).with_all(due.effects)
            }
            Command::Delete => erase(),
            Command::Pause if state.paused => unchanged(state),
            Command::Pause => change(due(), Some(Event::Paused { at_ms })),
            Command::Resume if !state.paused => unchanged(state),
            Command::Resume => change(due(), Some(Event::Resumed { at_ms, next_at_ms: plan.timing.next(at_ms) })),
            Command::Trigger => {
                let (due, occurrence) = (due(), Occurrence::triggered(plan, context, state.created_at_ms));
                let last = Some(Run { at_ms, task: occurrence.id.clone() });
                let ran = Event::Ran { at_ms, last, next_at_ms: due.state.next_at_ms };
                change(due, Some(ran)).with(occurrence.effect())
            }
            Command::Due => change(due(), None),
        }
    }

    fn evolve(state: &mut State, event: &Event) {
        state.events += 1;
        match event {
            Event::Is(whole) => *state = State { events: 0, ..(**whole).clone() },
            Event::Paused { at_ms } => (state.paused, state.next_at_ms, state.updated_at_ms) = (true, None, *at_ms),
            Event::Resumed { at_ms, next_at_ms } => {
                (state.paused, state.next_at_ms, state.updated_at_ms) = (false, *next_at_ms, *at_ms);
            }
            Event::Ran { at_ms, last, next_at_ms } => {
                (state.next_at_ms, state.updated_at_ms) = (*next_at_ms, *at_ms);
                if last.is_some() {
                    state.last.clone_from(last);
                }
            }
        }
    }

    fn rows(_: &State) -> Vec<Row> {
        vec![Row::new(ALL, "", 0)]
    }
}

fn put(state: &State, plan: Plan, context: &Context<'_>) -> Decision<Schedule> {
    let at_ms = context.now_ms;
    // A plan that keeps its timing keeps its times, also those that it still has to make up for.
    let kept = state.plan.as_ref().map(|old| &old.timing).filter(|old| old.is_same(&plan.timing));
    let plan = Plan { timing: kept.cloned().unwrap_or_else(|| plan.timing.starting(at_ms)), ..plan };
    let next_at_ms = kept.and(state.next_at_ms).or_else(|| plan.timing.next(at_ms));
    if next_at_ms.is_none() {
        return Decision::reject(Rejection::Past);
    }
    let is_new = state.plan.is_none();
    let whole = Box::new(State {
        plan: Some(plan),
        paused: state.paused,
        next_at_ms: next_at_ms.filter(|_| !state.paused),
        last: state.last.clone(),
        created_at_ms: if is_new { at_ms } else { state.created_at_ms },
        updated_at_ms: at_ms,
        events: 0,
    });
    let reply = if is_new { Reply::Created(whole.clone()) } else { Reply::Is(whole.clone()) };
    let timer = timer(&whole);
    let decision = Decision::accept(vec![Event::Is(whole)], reply).with(timer);
    decision.with(Effect::forget_history()).with(Effect::versions_from(at_ms))
}

fn unchanged(state: &State) -> Decision<Schedule> {
    Decision::reply(Reply::Is(Box::new(state.clone())))
}

fn erase() -> Decision<Schedule> {
    Decision::reply(Reply::Deleted).with(Effect::cancel_schedule(TIMER)).with(Effect::erase())
}

/// Records the times that were due, and then `event`.
fn change(due: CatchUp, event: Option<Event>) -> Decision<Schedule> {
    let CatchUp { mut state, ran, effects } = due;
    event.iter().for_each(|event| Schedule::evolve(&mut state, event));
    let events: Vec<_> = ran.into_iter().chain(event).collect();
    if events.is_empty() {
        return unchanged(&state);
    }
    let timer = timer(&state);
    let whole = Box::new(state);
    let decision = match whole.events < EVENTS_MAX {
        true => Decision::accept(events, Reply::Is(whole)),
        false => Decision::accept(vec![Event::Is(whole.clone())], Reply::Is(whole)).with(Effect::forget_history()),
    };
    decision.with(timer).with_all(effects)
}

/// The timer for the next time, or for the deletion after the last one.
fn timer(state: &State) -> Effect {
    match state.next_at_ms {
        Some(at_ms) if at_ms <= state.updated_at_ms => {
            Effect::schedule::<Schedule>(TIMER, state.updated_at_ms + CATCH_UP_PAUSE_MS, &Command::Due)
        }
        Some(at_ms) => Effect::schedule::<Schedule>(TIMER, at_ms, &Command::Due),
        None if state.paused => Effect::cancel_schedule(TIMER),
        None => Effect::schedule::<Schedule>(TIMER, state.updated_at_ms.saturating_add(KEPT_MS), &Command::Due),
    }
}

impl State {
    /// True if the schedule has run for the last time and is due for deletion. It counts as absent then.
    pub fn has_expired(&self, now_ms: u64) -> bool {
        !self.paused && self.next_at_ms.is_none() && now_ms >= self.updated_at_ms.saturating_add(KEPT_MS)
    }
}

impl Plan {
    /// True if a client asks for the same again.
    fn is_same(&self, other: &Self) -> bool {
        self.timing.is_same(&other.timing) && self.missed == other.missed && self.task == other.task
    }
}
