//! Sweeps: the cancellation of a queue's waiting tasks (`purge`), and the retry of its failed tasks.
//!
//! This entity only stores that a sweep has begun and not finished. The dispatcher does the work, so the next owner of
//! the shard continues it.

use super::Never;
use quorate_entity::{Context, Decision, Effect, Entity, Row};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The queues with an unfinished sweep, by [`Kind::name`].
pub const UNFINISHED: &str = "unfinished";

/// Its id is the name of its queue.
pub struct Sweeps;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Kind {
    /// Cancels the waiting tasks that were created before the bound.
    Purge,
    /// Retries the tasks that failed before the bound.
    RetryFailed,
}

/// The bounds of the unfinished sweeps. A bound is a sequence number of tasks, and so a time in microseconds.
pub type Bounds = BTreeMap<Kind, u64>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    Begin {
        kind: Kind,
        bound: u64,
    },
    /// Does nothing if the sweep has begun again with a higher bound.
    Finish {
        kind: Kind,
        bound: u64,
    },
}

impl Kind {
    pub const ALL: [Self; 2] = [Self::Purge, Self::RetryFailed];

    pub fn name(self) -> &'static str {
        match self {
            Self::Purge => "purge",
            Self::RetryFailed => "retry-failed",
        }
    }
}

impl Entity for Sweeps {
    const TYPE: &'static str = "queue_sweeps";
    const IS_BUILT_IN: bool = true;
    const IS_INTERNAL: bool = true;
    const HANDLES_ERASURE: bool = true;
    const LISTS_VERSION: u16 = 1;

    type State = Bounds;
    type Command = Command;
    type Event = Bounds;
    /// The time of the decision.
    type Reply = u64;
    type Rejection = Never;

    fn decide(state: &Bounds, command: Command, context: &Context<'_>) -> Decision<Self> {
        let (mut bounds, at_ms) = (state.clone(), context.now_ms);
        match command {
            Command::Begin { kind, bound } => {
                _ = bounds.insert(kind, state.get(&kind).map_or(bound, |old| bound.max(*old)))
            }
            Command::Finish { kind, bound } if state.get(&kind) == Some(&bound) => _ = bounds.remove(&kind),
            Command::Finish { .. } => return Decision::reply(at_ms),
        }
        match bounds.is_empty() {
            true => Decision::reply(at_ms).with(Effect::erase()),
            false => Decision::accept(vec![bounds], at_ms).with(Effect::forget_history()),
        }
    }

    fn evolve(state: &mut Bounds, event: &Bounds) {
        state.clone_from(event);
    }

    fn rows(state: &Bounds) -> Vec<Row> {
        state.keys().map(|kind| Row::new(UNFINISHED, kind.name(), 0)).collect()
    }
}
