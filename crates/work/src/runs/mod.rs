//! Workflows and actors. Both are *runs*: work that a program outside the cluster leases like a task, and that can be
//! parked.
//!
//! ```text
//! queued ─lease─▶ running ─park─▶ waiting ─signal, message, time, child─▶ queued
//!                   ├─▶ succeeded | failed | cancelled     (workflows)
//!                   └─▶ blocked ─resume─▶ queued           (wrong code, or 10 attempts without progress)
//! ```
//!
//! A worker commits under the token of its lease: journal entries for a workflow, a turn for an actor. The values of
//! entries, signals and messages are only in events. The state has their sequence numbers, so it stays small.
//!
//! Other entities reach runs with [`start_workflow`], [`signal_workflow`] and [`tell_actor`].

mod actor;
mod carry;
mod change;
mod children;
pub(crate) mod commit;
mod entries;
mod events;
pub(crate) mod id;
pub(crate) mod journal;
pub(crate) mod limits;
pub(crate) mod mailbox;
pub(crate) mod messages;
mod output;
mod published;
mod questions;
pub(crate) mod request;
mod reuse;
pub(crate) mod rows;
pub(crate) mod state;
mod tells;
mod unset;
pub(crate) mod view;
mod workflow;

pub use tells::{Invalid, signal_workflow, start_workflow, tell_actor};

use crate::{json::JsonText, tasks::parent::RUN_TYPE};
use change::Change;
use messages::{Command, Event, Rejection, Reply};
use quorate_entity::{Context, Decision, Effect, Entity, Row, Task as Job};
use state::{Phase, State};
use std::{borrow::Cow, sync::Arc};

/// The handler of the dead letter of a refused tell. It sends the command again.
pub(crate) const RETELL_HANDLER: &str = "quorate:tell-run";

/// Well-formed JSON. MessagePack cannot hold a [`JsonText`].
type Json = Arc<str>;

/// The entity of a workflow or an actor.
pub struct Run;

impl Entity for Run {
    const TYPE: &'static str = RUN_TYPE;
    const IS_BUILT_IN: bool = true;
    const HANDLES_ERASURE: bool = true;
    const LISTS_VERSION: u16 = 2;
    const LIST_QUERY_VERSION: u16 = 1;
    const SKIPS_UNDONE_VERSIONS: bool = true;

    type State = State;
    type Command = Command;
    type Event = Event;
    type Reply = Reply;
    type Rejection = Rejection;

    fn placement(id: &str) -> &str {
        id::parse(id).map_or(id, |(_, kind, _)| kind)
    }

    fn decide(state: &State, command: Command, context: &Context<'_>) -> Decision<Self> {
        let Command::Told(command) = command else {
            return Change::decide(state, command, context).unwrap_or_else(Decision::Reject);
        };
        // The runtime takes a rejected tell for delivered, so it would be lost.
        match Change::decide(state, (*command).clone(), context) {
            Ok(decision) => decision,
            Err(Rejection::Ended { .. }) => Change::count_missed_signal(state, context),
            Err(rejection) => {
                let job = Job::new(RETELL_HANDLER, context.id, *command);
                Decision::reply(Reply::Nothing).with(Effect::dead_letter(job, 1, rejection.to_string()))
            }
        }
    }

    fn evolve(state: &mut State, event: &Event) {
        state.apply(event);
    }

    fn exists(state: &State, _: u64) -> bool {
        state.exists()
    }

    fn rows(state: &State) -> Vec<Row> {
        rows::of(state)
    }

    fn listed(state: &State) -> Cow<'_, State> {
        Cow::Owned(state.summary(false))
    }

    fn check(state: &State) -> Result<(), String> {
        match (&state.phase, &state.workflow, &state.actor) {
            (Phase::Waiting, Some(workflow), _) if !workflow.can_be_woken() => {
                Err("a waiting workflow has no open wait, child or retry time".into())
            }
            (Phase::Waiting, _, Some(actor)) if actor.waiting() > 0 => Err("a waiting actor has messages".into()),
            _ => Ok(()),
        }
    }
}

fn kept(json: &JsonText) -> Json {
    json.as_str().into()
}

fn shown(json: &Json) -> JsonText {
    JsonText::from_checked(json.clone())
}

fn null() -> Json {
    "null".into()
}

/// An error of the server, as a JSON string.
fn text(error: &str) -> Json {
    serde_json::Value::from(error).to_string().into()
}
