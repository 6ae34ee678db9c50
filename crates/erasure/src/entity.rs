//! The entity of one erasure. It has one job or one timer at a time.
//!
//! Each event is the whole state, and replaces the history. So the customer's id and the e-mail address are gone when
//! the search has ended.

use crate::kind::{Cursor, Person};
use quorate_entity::{Context, Decision, Effect, Entity, EntityKey, Row, TaskOutcome, newest_first};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub const HANDLER: &str = "quorate:erasure";
/// The list of all erasures, newest first.
pub const LIST: &str = "all";
/// Maximum number of entities in one job, without their parts.
const BATCH_MAX: usize = 100;
/// The search pauses while this many entities wait.
const WAITING_MAX: usize = 1000;
/// The pause before another look at waiting entities grows by this step, up to the maximum.
const PAUSE_STEP_MS: u64 = 500;
const PAUSE_MAX_MS: u64 = 300_000;

/// Its id is `era_…`.
pub struct Erasure;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// `None` until the erasure is requested.
    pub created_at_ms: Option<u64>,
    pub done_at_ms: Option<u64>,
    /// Tells a repeated request from another one with the same idempotency key. Too short to identify a customer.
    checksum: u16,
    search: Option<Search>,
    /// Entities that no job has handled yet.
    pending: Vec<EntityKey>,
    pub waiting: Vec<Waiting>,
    /// Number of records so far.
    parts: u64,
    pub redacted: u64,
    pub erased: u64,
    /// True if it does not wait for goods that are still to ship.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    unshipped: bool,
}

/// The search for a person's entities: first by the customer's id, and then by the e-mail address.
///
/// RELEASED-IS-FOREVER: without an address, it has the bytes of format 3.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Search {
    pub customer_id: Option<String>,
    pub after: Option<Cursor>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub email: Option<String>,
}

/// An entity that cannot be changed yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Waiting {
    pub key: EntityKey,
    pub reason: String,
}

/// The progress of an erasure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// It changes entities.
    Running,
    /// All is done but the entities in `waiting_for`. It goes on by itself.
    Waiting,
    /// All entities are redacted or erased.
    Done,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    Begin {
        customer_id: Option<String>,
        entities: Vec<EntityKey>,
        checksum: u16,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        email: Option<String>,
        /// `true` needs the feature `UnshippedErasure`.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        unshipped: bool,
    },
    /// A job has ended after this number of pauses. It has no report if it was given up.
    Reported { pauses: u64, report: Option<Report> },
    /// From the timer.
    Resume { pauses: u64 },
}

/// The work of one job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    Search(Search),
    /// `part` is the number of their record; `None` if they were recorded before.
    Erase {
        entities: Vec<EntityKey>,
        part: Option<u64>,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        unshipped: bool,
    },
}

/// The result of one job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Report {
    Found { entities: Vec<EntityKey>, rest: Option<Cursor> },
    Handled { entities: Vec<EntityKey>, waiting: Vec<Waiting>, redacted: u64, erased: u64 },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Rejection {
    #[error("an erasure with this id was requested for something else")]
    OtherRequest,
}

impl Entity for Erasure {
    const TYPE: &'static str = "quorate_erasure";
    const IS_BUILT_IN: bool = true;
    const LISTS_VERSION: u16 = 1;

    type State = State;
    type Command = Command;
    type Event = State;
    type Reply = ();
    type Rejection = Rejection;

    fn decide(state: &State, command: Command, context: &Context<'_>) -> Decision<Self> {
        match command {
            Command::Begin { customer_id, entities, checksum, email, unshipped } if state.created_at_ms.is_none() => {
                let search = Search::of(customer_id, email);
                let created_at_ms = Some(context.now_ms);
                let begun = State { created_at_ms, checksum, search, pending: entities, unshipped, ..State::default() };
                go_on(state, begun, 0, context)
            }
            Command::Begin { checksum, .. } if checksum == state.checksum => Decision::reply(()),
            Command::Begin { .. } => Decision::reject(Rejection::OtherRequest),
            Command::Reported { .. } | Command::Resume { .. } if state.done_at_ms.is_some() => Decision::reply(()),
            Command::Reported { pauses, report: Some(report) } => go_on(state, state.after(report), pauses, context),
            Command::Reported { pauses, report: None } => Decision::reply(()).with(pause(pauses, context)),
            Command::Resume { pauses } => Decision::reply(()).with(job(state, pauses)),
        }
    }

    fn evolve(state: &mut State, event: &State) {
        state.clone_from(event);
    }

    fn rows(state: &State) -> Vec<Row> {
        Vec::from_iter(state.created_at_ms.map(|at_ms| Row::new(LIST, "", newest_first(at_ms))))
    }

    fn task_finished(outcome: TaskOutcome) -> Option<Command> {
        let pauses = outcome.tag.parse().unwrap_or_default();
        Some(Command::Reported { pauses, report: outcome.read().ok() })
    }
}

impl Search {
    /// `None` if there is nothing to search for.
    pub fn of(customer_id: Option<String>, email: Option<String>) -> Option<Self> {
        (customer_id.is_some() || email.is_some()).then_some(Self { customer_id, after: None, email })
    }

    /// The value that the next step searches for.
    pub fn person(&self) -> Person<'_> {
        let by_email = || Person::Email(self.email.as_deref().unwrap_or_default());
        self.customer_id.as_deref().map_or_else(by_email, Person::Customer)
    }

    /// The search after a step that has left this rest; `None` at its end.
    pub fn continued(self, rest: Option<Cursor>) -> Option<Self> {
        match rest {
            Some(_) => Some(Self { after: rest, ..self }),
            None => self.customer_id.and(Self::of(None, self.email)),
        }
    }
}

impl State {
    pub fn status(&self) -> Status {
        if !self.pending.is_empty() || self.next_search().is_some() {
            Status::Running
        } else if self.waiting.is_empty() {
            Status::Done
        } else {
            Status::Waiting
        }
    }

    fn next_search(&self) -> Option<&Search> {
        self.search.as_ref().filter(|_| self.waiting.len() < WAITING_MAX)
    }

    fn next_step(&self) -> Step {
        if !self.pending.is_empty() {
            let entities = self.pending.iter().take(BATCH_MAX).cloned().collect();
            return Step::Erase { entities, part: Some(self.parts), unshipped: self.unshipped };
        }
        if let Some(search) = self.next_search() {
            return Step::Search(search.clone());
        }
        let entities = self.waiting.iter().take(BATCH_MAX).map(|waiting| waiting.key.clone()).collect();
        Step::Erase { entities, part: None, unshipped: self.unshipped }
    }

    fn after(&self, report: Report) -> Self {
        let mut next = self.clone();
        match report {
            Report::Found { entities, rest } => {
                next.pending.extend(entities);
                next.search = next.search.and_then(|search| search.continued(rest));
            }
            Report::Handled { entities, waiting, redacted, erased } => {
                next.parts += u64::from(!next.pending.is_empty());
                next.pending.retain(|key| !entities.contains(key));
                // Those that still wait go to the end, so that all get their turn.
                next.waiting.retain(|waiting| !entities.contains(&waiting.key));
                next.waiting.extend(waiting);
                next.redacted += redacted;
                next.erased += erased;
            }
        }
        next
    }
}

/// Stores the state `next`, and begins the step that follows from it.
fn go_on(before: &State, mut next: State, pauses: u64, context: &Context<'_>) -> Decision<Erasure> {
    let effect = match next.status() {
        Status::Running => Some(job(&next, 0)),
        Status::Waiting => Some(pause(pauses, context)),
        Status::Done => {
            next.done_at_ms = Some(context.now_ms);
            None
        }
    };
    match next == *before {
        true => Decision::reply(()).with_all(effect),
        false => Decision::accept(vec![next], ()).with(Effect::forget_history()).with_all(effect),
    }
}

fn job(state: &State, pauses: u64) -> Effect {
    Effect::job(HANDLER, pauses.to_string(), state.next_step())
}

fn pause(pauses: u64, context: &Context<'_>) -> Effect {
    let pauses = pauses.saturating_add(1);
    let at_ms = context.now_ms + PAUSE_STEP_MS.saturating_mul(pauses).min(PAUSE_MAX_MS);
    Effect::schedule::<Erasure>("resume", at_ms, &Command::Resume { pauses })
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_entity::Place;

    fn keys(count: usize) -> Vec<EntityKey> {
        (0..count).map(|number| EntityKey::new("order", number.to_string()).expect("an id")).collect()
    }

    fn all_wait(step: Step) -> Report {
        let Step::Erase { entities, .. } = step else { panic!("{step:?}") };
        let waiting = entities.iter().map(|key| Waiting { key: key.clone(), reason: "busy".into() }).collect();
        Report::Handled { entities, waiting, redacted: 0, erased: 0 }
    }

    #[test]
    fn search_pauses_at_the_limit_and_each_waiting_entity_gets_its_turn() {
        let search = Search::of(Some("ada".into()), None);
        let rest = Some(("order".to_owned(), Place { order: 1, id: "a".into() }));
        let mut state = State { search, ..State::default() }.after(Report::Found { entities: keys(WAITING_MAX), rest });
        while state.status() == Status::Running {
            state = state.after(all_wait(state.next_step()));
        }
        assert_eq!((state.status(), state.parts, state.search.is_some()), (Status::Waiting, 10, true));

        let second = state.after(all_wait(state.next_step())).next_step();
        assert_eq!(
            second,
            Step::Erase { entities: keys(2 * BATCH_MAX).split_off(BATCH_MAX), part: None, unshipped: false }
        );
        let freed = state.after(Report::Handled { entities: keys(1), waiting: Vec::new(), redacted: 1, erased: 0 });
        assert!(matches!(freed.next_step(), Step::Search(_)), "{:?}", freed.next_step());
    }
}
