//! The entities of one type: decides their commands, checks the decisions, and stores the events.
//!
//! Each entity has two states. One never leaves memory, and gets the events as `decide` returned them. The other is
//! encoded and decoded after each change, and gets the decoded events. Both must stay equal, and decide alike.

use crate::compare::{EffectTypes, describe, same_decision_in_any_order};
use quorate_entity::{
    AskOutcome, Context, Decision, Effect, Entity, EntityKey, Versioned, codec,
    compare::{same, text},
    decode_command, decode_event, version_floor_after_erasure, wire,
};
use quorate_runtime::{
    cluster::{Tap, Tapped, Unavailable},
    replica::Registry,
};
use serde::{Serialize, de::DeserializeOwned};
use std::{
    any::{Any, type_name},
    collections::BTreeMap,
    sync::Arc,
};

/// Maximum size of the events and effects of one decision, in bytes. A test compares it with the runtime's limit.
const DECISION_BYTES_MAX: usize = 640 << 10;

/// [`Entities`] of any type.
pub trait AnyEntities: Any {
    fn handle(&mut self, input: &Input<'_>) -> Result<Handled, Problem>;
    /// Computes each state again from its stored events. The error describes the first one that differs.
    fn check_histories(&self) -> Result<(), String>;
    fn describer(&self) -> Describer;
}

/// Writes the stored values of one entity type as text.
#[derive(Clone, Copy)]
pub struct Describer {
    pub command: fn(&Versioned) -> String,
    pub event: fn(&Versioned) -> String,
}

/// A command, with all that its decision depends on.
pub struct Input<'a> {
    pub key: &'a EntityKey,
    pub command: &'a Versioned,
    pub now_ms: u64,
    pub random: u64,
    /// True if another entity waits for the reply.
    pub is_ask: bool,
    /// False if the entity must decide without asks.
    pub stores_asks: bool,
    pub registry: &'a Registry,
    pub effect_types: &'a EffectTypes,
}

pub enum Handled {
    Accepted { events: Vec<Versioned>, effects: Vec<Effect>, reply: Vec<u8>, at_ms: u64 },
    Rejected { rejection: Vec<u8>, reason: String },
}

/// The reason why a command has changed nothing.
pub enum Problem {
    /// A cluster refuses the command, too.
    Refused(Unavailable),
    /// The entity's code is wrong, and the test fails.
    Defect(String),
}

/// Gets the state before an event, the event, and the state after it.
pub type EventCheck<E> = Box<dyn Fn(&<E as Entity>::State, &<E as Entity>::Event, &<E as Entity>::State)>;

pub struct Entities<E: Entity> {
    pub all: BTreeMap<String, Stored<E>>,
    pub checks: Vec<EventCheck<E>>,
    pub taps: Vec<Arc<dyn Tap<E>>>,
    /// The highest version that an erased entity has had.
    erased_version: u64,
}

/// One entity.
pub struct Stored<E: Entity> {
    pub state: E::State,
    /// The state as a node has it after a restart.
    reloaded: E::State,
    state_bytes: usize,
    /// The state before the first event of `history`.
    base: E::State,
    pub history: Vec<Versioned>,
    pub version: u64,
    at_ms: u64,
}

impl<E: Entity> Entities<E> {
    pub fn new() -> Self {
        Self { all: BTreeMap::new(), checks: Vec::new(), taps: Vec::new(), erased_version: 0 }
    }

    /// Adds events that no command has decided.
    pub fn append(&mut self, key: &EntityKey, events: &[E::Event]) -> Result<(), Problem> {
        let stored = self.all.entry(key.id.to_string()).or_insert_with(Stored::empty);
        stored.apply(key, events, encode_events::<E>(key, events)?, &[], &[])
    }

    /// Replaces the state. Later events are added to it.
    pub fn set_state(&mut self, id: &str, state: E::State) {
        let stored = self.all.entry(id.to_owned()).or_insert_with(Stored::empty);
        stored.state_bytes = state_bytes::<E>(&state);
        (stored.base, stored.reloaded, stored.state) = (state.clone(), state.clone(), state);
        stored.history.clear();
    }
}

impl<E: Entity> AnyEntities for Entities<E> {
    fn handle(&mut self, input: &Input<'_>) -> Result<Handled, Problem> {
        let key = input.key;
        let stored = self.all.entry(key.id.to_string()).or_insert_with(Stored::empty);
        let at_ms = input.now_ms.max(stored.at_ms);
        let base = if stored.version == 0 { version_floor_after_erasure(self.erased_version) } else { stored.version };
        let version = if E::SKIPS_UNDONE_VERSIONS { base } else { stored.version };
        let context = Context { id: &key.id, version, now_ms: at_ms, random: input.random };
        let (events, mut effects, reply) = match stored.decide(input, &context)? {
            Decision::Accept { events, effects, reply } => (events, effects, reply),
            Decision::Reject(reason) => {
                let rejection = read_back::<E, _>(key, "rejection", &reason)?;
                if input.is_ask {
                    check_outcome(key, &AskOutcome::Rejected(rejection.clone()))?;
                }
                return Ok(Handled::Rejected { rejection, reason: reason.to_string() });
            }
        };
        for tap in self.taps.iter().filter(|_| !events.is_empty()) {
            effects.extend(tap.effects(&Tapped { context: &context, state: &stored.state, events: &events }));
        }
        let (encoded, reply) = (encode_events::<E>(key, &events)?, read_back::<E, _>(key, "reply", &reply)?);
        if input.is_ask {
            check_outcome(key, &AskOutcome::Replied(reply.clone()))?;
        }
        if !input.stores_asks && effects.iter().any(|effect| matches!(effect, Effect::Ask(_))) {
            return Err(Problem::Defect(format!("{key} has decided an ask in a world that cannot store asks")));
        }
        let checked = effects.iter().try_for_each(|effect| input.registry.check_effect(key, effect));
        checked.map_err(|detail| Problem::Defect(format!("an effect of {key} cannot be carried out: {detail}")))?;
        let bytes = wire::encode_any_size("decision", &(key, &encoded, &effects)).map_or(0, |bytes| bytes.len());
        if bytes > DECISION_BYTES_MAX {
            return Err(too_large(key, bytes, DECISION_BYTES_MAX));
        }
        if !events.is_empty() {
            if base > stored.version {
                effects.push(Effect::StartVersion(base));
            }
            stored.apply(key, &events, encoded.clone(), &effects, &self.checks)?;
        }
        stored.at_ms = at_ms;
        if effects.contains(&Effect::Erase) {
            if !E::HANDLES_ERASURE {
                effects.insert(0, Effect::Retire);
                self.erased_version = self.erased_version.max(stored.version);
            }
            *stored = Stored { at_ms: at_ms + 1, ..Stored::empty() };
        }
        Ok(Handled::Accepted { events: encoded, effects, reply, at_ms })
    }

    fn check_histories(&self) -> Result<(), String> {
        self.all.iter().try_for_each(|(id, stored)| {
            let key = format!("{}/{id}", E::TYPE);
            let replayed = fold::<E>(stored.base.clone(), &stored.history)?;
            ensure_same::<E>(&key, &stored.state, &replayed)?;
            ensure_same::<E>(&key, &stored.state, &stored.reloaded)
        })
    }

    fn describer(&self) -> Describer {
        Describer {
            command: |command| decode_command::<E>(command).map_or_else(|e| format!("<{e}>"), |command| text(&command)),
            event: |event| decode_event::<E>(event).map_or_else(|e| format!("<{e}>"), |event| text(&event)),
        }
    }
}

impl<E: Entity> Stored<E> {
    fn empty() -> Self {
        let (state, reloaded, base) = Default::default();
        Self { state, reloaded, state_bytes: 0, base, history: Vec::new(), version: 0, at_ms: 0 }
    }

    /// The state that the history alone leads to. A given state is not part of it.
    pub fn folded(&self) -> Result<E::State, codec::Error> {
        fold::<E>(E::State::default(), &self.history)
            .map_err(|detail| codec::Error::Malformed { what: "event", detail })
    }

    /// Decides on both states, and compares the decisions.
    fn decide(&self, input: &Input<'_>, context: &Context<'_>) -> Result<Decision<E>, Problem> {
        let key = input.key;
        let decide = |state: &E::State| match decode_command::<E>(input.command) {
            Ok(command) if input.stores_asks => Ok(E::decide(state, command, context)),
            Ok(command) => Ok(E::decide_without_asks(state, command, context)),
            Err(error) => Err(undecodable::<E::Command>(key, "command", &error)),
        };
        let (first, second) = (decide(&self.state)?, decide(&self.reloaded)?);
        if input.effect_types.same_decision(&first, &second) {
            return Ok(first);
        }
        let again = decide(&self.state)?;
        let (other, hint) = match input.effect_types.same_decision(&first, &again) {
            // The hash maps of the two states have different orders.
            true if same_decision_in_any_order(&first, &second) => return Ok(first),
            true => (second, ", or it reads a part of the state that is not stored"),
            false => (again, ""),
        };
        Err(Problem::Defect(format!(
            "`decide` of {key} is not pure{hint}. Take the time and random numbers from its `Context`.\n  \
             first:  {}\n  second: {}",
            describe(&first),
            describe(&other)
        )))
    }

    /// Adds the events of a decision. After an error, the entity is unchanged.
    fn apply(
        &mut self,
        key: &EntityKey,
        events: &[E::Event],
        encoded: Vec<Versioned>,
        effects: &[Effect],
        checks: &[EventCheck<E>],
    ) -> Result<(), Problem> {
        let state = evolve::<E>(self.state.clone(), events, checks);
        let start = if self.version == 0 { Effect::start_version(effects) } else { self.version };
        let version = start + encoded.len() as u64;
        if effects.contains(&Effect::Erase) {
            self.version = version;
            return Ok(());
        }
        let replayed = fold::<E>(self.reloaded.clone(), &encoded).map_err(Problem::Defect)?;
        let saved = codec::encode_state::<E>(&replayed);
        if saved.is_err() || saved != codec::encode_state::<E>(&state) {
            ensure_same::<E>(&key.to_string(), &state, &replayed).map_err(Problem::Defect)?;
        }
        E::check(&state).map_err(|law| Problem::Defect(format!("the state of {key} fails its `check`: {law}")))?;
        let (reloaded, bytes) = self.reload(key, replayed, saved)?;
        if effects.contains(&Effect::ForgetHistory) {
            let remaining = fold::<E>(E::State::default(), &encoded).map_err(Problem::Defect)?;
            if !same::<E, _>(&state, &remaining) {
                let detail = "it has `Effect::forget_history`, but its events alone lead to another state than the \
                              whole history does; add an event that contains the whole state";
                return Err(Problem::Refused(Unavailable::InvalidDecision {
                    key: key.to_string(),
                    detail: detail.into(),
                }));
            }
            (self.base, self.history) = (E::State::default(), Vec::new());
        }
        self.version = version;
        self.history.extend(encoded);
        (self.state, self.reloaded, self.state_bytes) = (state, reloaded, bytes);
        Ok(())
    }

    /// Decodes the next state from `saved`, and returns its size, too. Refuses a state that grows past the limit.
    fn reload(
        &self,
        key: &EntityKey,
        next: E::State,
        saved: Result<Vec<u8>, codec::Error>,
    ) -> Result<(E::State, usize), Problem> {
        let defect = |error: codec::Error| undecodable::<E::State>(key, "state", &error);
        let (reloaded, bytes) = match saved {
            Ok(bytes) => (codec::decode_as::<E, _>("state", &bytes).map_err(defect)?, bytes.len()),
            Err(codec::Error::TooLarge { bytes, .. }) => (next, bytes),
            // A cluster does not store such a state, and computes it from the events.
            Err(codec::Error::Ambiguous { .. }) => (next, 0),
            Err(error) if error.is_too_deep() => {
                return Err(Problem::Refused(Unavailable::Invalid { detail: codec::too_deep(key) }));
            }
            Err(error) => return Err(defect(error)),
        };
        if bytes > codec::STATE_BYTES_MAX.max(self.state_bytes) {
            let detail =
                format!("the state of {key} would take {bytes} bytes; the limit is {}", codec::STATE_BYTES_MAX);
            return Err(Problem::Refused(Unavailable::Invalid { detail }));
        }
        Ok((reloaded, bytes))
    }
}

fn evolve<E: Entity>(mut state: E::State, events: &[E::Event], checks: &[EventCheck<E>]) -> E::State {
    for event in events {
        let before = (!checks.is_empty()).then(|| state.clone());
        E::evolve(&mut state, event);
        if let Some(before) = before {
            checks.iter().for_each(|check| check(&before, event, &state));
        }
    }
    state
}

fn fold<E: Entity>(mut state: E::State, events: &[Versioned]) -> Result<E::State, String> {
    for event in events {
        let event =
            decode_event::<E>(event).map_err(|e| format!("an event of `{}` cannot be decoded: {e}", E::TYPE))?;
        E::evolve(&mut state, &event);
    }
    Ok(state)
}

fn ensure_same<E: Entity>(key: &str, live: &E::State, replayed: &E::State) -> Result<(), String> {
    if same::<E, _>(live, replayed) {
        return Ok(());
    }
    Err(format!(
        "the state of {key} differs from its history: `evolve` is not pure, or an event or the state loses a field \
         when it is stored.\n  in memory:    {}\n  from storage: {}",
        text(live),
        text(replayed)
    ))
}

fn state_bytes<E: Entity>(state: &E::State) -> usize {
    match codec::encode_state::<E>(state) {
        Ok(bytes) => bytes.len(),
        Err(codec::Error::TooLarge { bytes, .. }) => bytes,
        Err(_) => 0,
    }
}

fn encode_events<E: Entity>(key: &EntityKey, events: &[E::Event]) -> Result<Vec<Versioned>, Problem> {
    let versioned = |bytes| Versioned { version: E::EVENT_VERSION, bytes };
    events.iter().map(|event| read_back::<E, _>(key, "event", event).map(versioned)).collect()
}

/// READ-BACK: encodes a value, and checks that it can be decoded.
fn read_back<E: Entity, T: Serialize + DeserializeOwned>(
    key: &EntityKey,
    what: &'static str,
    value: &T,
) -> Result<Vec<u8>, Problem> {
    let encoded = codec::encode_in_buffer::<E, T>(what, value).map(|bytes| bytes.to_vec());
    encoded.and_then(|bytes| codec::decode_as::<E, T>(what, &bytes).map(|_| bytes)).map_err(|error| match error {
        codec::Error::TooLarge { bytes, limit, .. } => too_large(key, bytes, limit),
        codec::Error::Ambiguous { .. } => {
            Problem::Refused(Unavailable::InvalidDecision { key: key.to_string(), detail: error.to_string() })
        }
        error => undecodable::<T>(key, what, &error),
    })
}

fn check_outcome(key: &EntityKey, outcome: &AskOutcome) -> Result<(), Problem> {
    outcome.check().map_err(|detail| Problem::Refused(Unavailable::InvalidDecision { key: key.to_string(), detail }))
}

fn too_large(key: &EntityKey, bytes: usize, limit: usize) -> Problem {
    Problem::Refused(Unavailable::DecisionTooLarge { key: key.to_string(), bytes, limit })
}

fn undecodable<T>(key: &EntityKey, what: &str, error: &codec::Error) -> Problem {
    let name = type_name::<T>();
    Problem::Defect(format!("the {what} of {key} cannot be decoded; change `{name}` or its serde attributes: {error}"))
}
