//! [`Draft`]: builds a decision step by step.

use super::{Decision, Effect, Entity};

/// A decision that is being built. Each event is applied to a copy of the state, so the rest of the decision and its
/// reply see the state *after* the event. To reject, drop the draft and return [`Decision::reject`].
///
/// ```
/// use quorate_entity::{Context, Decision, Draft, Entity};
///
/// struct Points;
///
/// impl Entity for Points {
///     const TYPE: &'static str = "points";
///     type State = u64;
///     type Command = u64;
///     type Event = u64;
///     type Reply = u64;
///     type Rejection = String;
///
///     fn decide(points: &u64, earned: u64, _: &Context<'_>) -> Decision<Self> {
///         let mut draft = Draft::<Self>::new(points);
///         draft.emit(earned);
///         if *points < 100 && draft.state >= 100 {
///             draft.emit(10); // a bonus
///         }
///         draft.accept_with(|points| *points)
///     }
///
///     fn evolve(points: &mut u64, added: &u64) {
///         *points += added;
///     }
/// }
///
/// let context = Context { id: "ada", version: 1, now_ms: 0, random: 0 };
/// assert!(matches!(Points::decide(&95, 5, &context), Decision::Accept { reply: 110, .. }));
/// ```
pub struct Draft<E: Entity> {
    /// The state after the events so far. Only [`Draft::emit`] changes the entity; a change of this copy does not.
    pub state: E::State,
    events: Vec<E::Event>,
    effects: Vec<Effect>,
}

impl<E: Entity> Draft<E> {
    /// Begins a decision on a copy of `state`.
    pub fn new(state: &E::State) -> Self {
        Self { state: state.clone(), events: Vec::new(), effects: Vec::new() }
    }

    /// Adds an event, and applies it to [`Draft::state`].
    pub fn emit(&mut self, event: E::Event) {
        E::evolve(&mut self.state, &event);
        // Few decisions have more than three events, and `push` would make room for four.
        self.events.reserve_exact(if self.events.is_empty() { 3 } else { 0 });
        self.events.push(event);
    }

    /// Adds an effect.
    pub fn effect(&mut self, effect: impl Into<Effect>) {
        // Most decisions have one effect, and `push` would make room for four.
        self.effects.reserve_exact(usize::from(self.effects.is_empty()));
        self.effects.push(effect.into());
    }

    /// Accepts with the events and effects so far.
    pub fn accept(self, reply: E::Reply) -> Decision<E> {
        Decision::Accept { events: self.events, effects: self.effects, reply }
    }

    /// Accepts with a reply made from the state after the events.
    pub fn accept_with(self, reply: impl FnOnce(&E::State) -> E::Reply) -> Decision<E> {
        let reply = reply(&self.state);
        self.accept(reply)
    }
}
