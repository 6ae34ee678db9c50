//! The times of a schedule that are due, and their tasks.

use super::{Event, GRACE_MS, Missed, Occurrence, Plan, RUNS_MAX, Run, Schedule, State};
use quorate_entity::{Context, Effect, Entity};

/// The result of running the times that are due.
pub struct CatchUp {
    /// The state after `ran`.
    pub state: State,
    /// `None` if no time is due.
    pub ran: Option<Event>,
    /// One effect for each task.
    pub effects: Vec<Effect>,
}

impl CatchUp {
    pub fn of(state: &State, plan: &Plan, context: &Context<'_>) -> Self {
        let (mut state, now_ms) = (state.clone(), context.now_ms);
        let Some(first_ms) = state.next_at_ms.filter(|first_ms| *first_ms <= now_ms) else {
            return Self { state, ran: None, effects: Vec::new() };
        };
        let (times, next_at_ms) = times(plan, first_ms, now_ms);
        let runs: Vec<_> =
            times.iter().map(|at_ms| Occurrence::at(plan, context, state.created_at_ms, *at_ms)).collect();
        let last = times.last().zip(runs.last()).map(|(at_ms, run)| Run { at_ms: *at_ms, task: run.id.clone() });
        let ran = Event::Ran { at_ms: now_ms, last, next_at_ms };
        Schedule::evolve(&mut state, &ran);
        Self { state, ran: Some(ran), effects: runs.into_iter().map(Occurrence::effect).collect() }
    }
}

/// The times from `first_ms` to `now_ms` that get a task, and the next time after them.
fn times(plan: &Plan, first_ms: u64, now_ms: u64) -> (Vec<u64>, Option<u64>) {
    if plan.missed == Missed::All || now_ms - first_ms <= GRACE_MS {
        let (mut times, mut next) = (Vec::new(), Some(first_ms));
        while let Some(at_ms) = next.filter(|at_ms| *at_ms <= now_ms && times.len() < RUNS_MAX) {
            times.push(at_ms);
            next = plan.timing.next(at_ms);
        }
        return (times, next);
    }
    let last_ms = plan.timing.last(now_ms).map_or(first_ms, |last_ms| last_ms.max(first_ms));
    let gets_task = plan.missed == Missed::Once || now_ms - last_ms <= GRACE_MS;
    (gets_task.then_some(last_ms).into_iter().collect(), plan.timing.next(now_ms))
}
