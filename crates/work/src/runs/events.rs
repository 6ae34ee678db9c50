//! [`Events`]: the events of a decision that is being built, and the state after them.

use super::{
    journal::Workflow,
    mailbox::Actor,
    messages::{Event, Fact, Rejection, Reply},
    state::State,
};
use quorate_entity::Context;

pub(super) type Outcome = Result<Reply, Rejection>;

/// Unlike a `Draft`, it knows the numbers of its events, and can replace them by a snapshot.
pub(super) struct Events {
    /// The state after the events so far.
    pub state: State,
    pub list: Vec<Event>,
    pub now_ms: u64,
    /// The version before the first event.
    base: u64,
}

impl Events {
    pub fn new(stored: &State, context: &Context<'_>) -> Self {
        let mut base = context.version;
        if stored.run_type().is_none() {
            // A run that is created again must not get the versions of the one before.
            base = base.max(context.now_ms.saturating_mul(1000));
        }
        Self { state: stored.clone(), list: Vec::new(), now_ms: context.now_ms, base }
    }

    pub fn emit(&mut self, fact: Fact) {
        let event = Event { at_ms: self.now_ms, fact };
        self.state.apply(&event);
        self.list.push(event);
    }

    /// The number that the next event gets.
    pub fn next_sequence(&self) -> u64 {
        self.base + self.list.len() as u64 + 1
    }

    pub fn summary(&self, is_new: bool) -> Reply {
        Reply::Run { summary: Box::new(self.state.summary(true)), is_new }
    }

    pub fn workflow(&self) -> &Workflow {
        self.state.workflow.as_deref().expect("only a workflow gets here")
    }

    pub fn actor(&self) -> &Actor {
        self.state.actor.as_deref().expect("only an actor gets here")
    }
}
