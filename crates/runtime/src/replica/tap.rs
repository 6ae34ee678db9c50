//! Taps: they add effects to a decision before the owner proposes it.
//!
//! Only the owner calls a tap, and its effects become part of the log entry, like the time and the random bits. So
//! apply stays deterministic, and the effects are committed together with the events.

use quorate_entity::{Context, Effect, Entity};

/// Called for the decisions of one entity type, on the node that makes them.
pub trait Tap<E: Entity>: Send + Sync + 'static {
    /// Returns effects to commit in the same entry as the events. Called between `decide` and the log, for every
    /// accepted command with events. It must not block. A panic in it counts as a panic in `decide`.
    fn effects(&self, decided: &Tapped<'_, E>) -> Vec<Effect>;
}

/// A decision that is not committed yet and may never be.
pub struct Tapped<'a, E: Entity> {
    /// The context that `decide` got. `version` is the number of events before these.
    pub context: &'a Context<'a>,
    /// The state before the events.
    pub state: &'a E::State,
    /// The events of the decision, in order.
    pub events: &'a [E::Event],
}
