//! The entity types and task handlers of this node, behind uniform interfaces.
//!
//! READ-BACK: an entity's decision is encoded and decoded again before it is proposed. An event that no node can read
//! would make its entity unusable forever.

pub mod app_code;
mod build;
pub mod json;
pub mod partial;
pub mod publisher;
pub mod reading;

use super::{
    entry::EncodedEvents,
    tap::{Tap, Tapped},
    task_queue::TaskQueue,
    transfer::backup::{Convert, TypeVersions},
};
use crate::request::{PartlyRead, Unavailable};
use futures::future::BoxFuture;
use quorate_entity::{
    __private::RowBuffer,
    Context, Decision, Effect, Entity, EntityKey, Row, ShardId, TaskOutcome, TimedTask, Versioned, codec,
    compare::{self, Loss},
    decode_command, decode_event, decode_payload, encode_command, encode_payload,
    wire::Buffer,
};
use quorate_net::__private::supervision::{Backoff, guard};
use serde::{Serialize, de::DeserializeOwned};
use std::{
    any::{Any, TypeId, type_name},
    collections::{BTreeMap, BTreeSet, HashMap},
    marker::PhantomData,
    sync::{Arc, atomic::AtomicBool},
};

/// An entity's state. Only its [`EntityType`] knows the type.
pub type State = Box<dyn Any + Send + Sync>;

/// Decoded events. Only their [`EntityType`] knows the type.
pub type Events = Box<dyn Any + Send>;

/// A decision in encoded form.
pub enum Decided {
    Accept(Accepted),
    Reject(Vec<u8>),
}

pub struct Accepted {
    pub events: EncodedEvents,
    /// The same events, decoded again.
    pub read_back: Events,
    pub effects: Vec<Effect>,
    pub reply: Buffer,
}

/// One registered [`Entity`] implementation. All states passed to it must be its own.
///
/// NO-SILENT-DEATH: the functions that encode or decode a single value return a panic as an error. Call all others that
/// reach the app's code in a [`guard`].
pub trait EntityType: Send + Sync + 'static {
    fn name(&self) -> &'static str;
    /// Id and name of the Rust type that implements it.
    fn rust_type(&self) -> (TypeId, &'static str);
    fn placement<'a>(&self, id: &'a str) -> &'a str;
    /// The versions in which its events and commands are encoded.
    fn versions(&self) -> TypeVersions;
    fn state_version(&self) -> u16;
    /// The versions of its events, commands, states and lists.
    fn all_versions(&self) -> [u16; 4] {
        [self.versions().event, self.versions().command, self.state_version(), self.lists_version()]
    }
    /// See [`Entity::IS_BUILT_IN`].
    fn is_built_in(&self) -> bool;
    fn usage(&self) -> &partial::Usage;
    fn codec(&self) -> codec::Codec;
    fn skips_undone_versions(&self) -> bool;
    /// See [`Entity::HANDLES_ERASURE`].
    fn handles_erasure(&self) -> bool {
        false
    }
    /// See [`Entity::IS_PLAIN_VALUE`].
    fn is_plain_value(&self) -> bool {
        false
    }
    /// See [`Entity::IS_PREDICTABLE`].
    fn is_predictable(&self) -> bool {
        false
    }
    fn has_tap(&self) -> bool {
        false
    }
    fn exists(&self, state: &State, now_ms: u64) -> bool;
    /// See [`Entity::is_in_progress`].
    fn is_in_progress(&self, _state: &State) -> bool {
        false
    }
    fn empty(&self) -> State;
    fn copy(&self, state: &State) -> State;
    /// Encodes a state. Fails if that is impossible or the result is too large; the history is then folded instead.
    fn save(&self, state: &State) -> Result<Versioned, codec::Error> {
        Ok(Versioned { version: self.state_version(), bytes: self.save_in_buffer(state)?.as_ref().to_vec() })
    }
    /// Like `save`, for a caller that does not keep the bytes.
    fn save_in_buffer(&self, state: &State) -> Result<Buffer, codec::Error>;
    /// True if the state has more than this number of levels.
    fn is_deeper(&self, state: &State, levels: u16) -> bool;
    /// True if two states are equal, as far as serde shows.
    fn is_same(&self, a: &State, b: &State) -> bool;
    /// Checks that this build can read an event.
    fn check_event(&self, event: &Versioned) -> Result<(), codec::Error>;
    /// Decodes a state. `None` if it has another version; fold the history instead.
    fn load(&self, stored: &Versioned) -> Result<Option<State>, codec::Error>;
    /// True if the state that was loaded from `stored` has lost or gained a field.
    fn has_other_fields(&self, state: &State, stored: &Versioned) -> bool;
    fn evolve(&self, state: &mut State, event: &Versioned) -> Result<(), codec::Error>;
    /// Like [`EntityType::evolve`]. Returns the part of the event that this build has ignored.
    fn evolve_checked(&self, state: &mut State, event: &Versioned) -> Result<Option<Loss>, codec::Error>;
    /// This build's reading of a command that has unknown fields or a higher version.
    fn partly_read(&self, command: &Versioned) -> Option<PartlyRead>;
    /// True if this build reads two commands as equal.
    fn is_same_command(&self, a: &Versioned, b: &Versioned) -> bool;
    fn decide(&self, state: &State, command: &Versioned, context: &Context<'_>) -> Result<Decided, Unavailable>;
    /// Applies the events that [`EntityType::decide`] returned.
    fn evolve_decided(&self, state: &mut State, events: &Events) -> Result<(), codec::Error>;
    /// Like [`EntityType::evolve_decided`], for the last use of the events.
    fn evolve_owned(&self, state: &mut State, events: Events) -> Result<(), codec::Error>;
    /// True if these events from [`EntityType::decide`] lead to the state without any earlier ones.
    fn follows_from(&self, state: &State, events: &Events) -> bool;
    /// Checks that entities of this type can read a command.
    fn check_command(&self, command: &Versioned) -> Result<(), codec::Error>;
    fn task_finished(&self, outcome: TaskOutcome) -> Result<Option<Versioned>, codec::Error>;
    fn task_discarded(&self, handler: &str, tag: &str) -> Result<Option<Versioned>, codec::Error>;
    fn state_json(&self, stored: &Versioned) -> Result<serde_json::Value, codec::Error>;
    fn json(&self) -> json::JsonForms;
    /// The version of the list rows; 0 for a type without lists.
    fn lists_version(&self) -> u16;
    /// See [`Entity::LIST_QUERY_VERSION`].
    fn list_query_version(&self) -> u16;
    fn rows(&self, state: &State) -> Result<Vec<Row>, codec::Error>;
    /// See [`Entity::write_rows`].
    fn write_rows(&self, state: &State, buffer: &mut RowBuffer) -> Result<(), codec::Error>;
    /// See [`Entity::rows_of_id`].
    fn rows_of_id(&self, id: &str) -> Vec<Row>;
    /// See [`Entity::index_keys`].
    fn index_keys(&self, _definition: &str, _id: &str, _state: &State) -> Vec<Vec<u8>> {
        Vec::new()
    }
    /// Like `save`, for the part of the state that lists contain.
    fn save_listed(&self, state: &State) -> Result<Versioned, codec::Error>;
    /// Checks the invariants of a state.
    fn check(&self, state: &State) -> Result<(), String>;
    /// Encodes a value from a backup of format 1 in the present codec and version.
    fn recode(&self, value: codec::format_1::Value, bytes: &[u8]) -> Result<Versioned, codec::Error>;
}

struct Typed<E> {
    tap: Option<Arc<dyn Tap<E>>>,
    usage: partial::Usage,
    _entity: PhantomData<fn() -> E>,
}

impl<E: Entity> Typed<E> {
    fn new(tap: Option<Arc<dyn Tap<E>>>) -> Self {
        Self { tap, usage: partial::Usage::default(), _entity: PhantomData }
    }

    fn state<'a>(&self, state: &'a State) -> Result<&'a E::State, codec::Error> {
        state.downcast_ref().ok_or_else(foreign_state)
    }

    fn state_mut<'a>(&self, state: &'a mut State) -> Result<&'a mut E::State, codec::Error> {
        state.downcast_mut().ok_or_else(foreign_state)
    }
}

fn foreign_state() -> codec::Error {
    codec::Error::Malformed { what: "state", detail: "it belongs to another entity type".into() }
}

impl<E: Entity> EntityType for Typed<E> {
    fn name(&self) -> &'static str {
        E::TYPE
    }

    fn rust_type(&self) -> (TypeId, &'static str) {
        (TypeId::of::<E>(), type_name::<E>())
    }

    fn placement<'a>(&self, id: &'a str) -> &'a str {
        E::placement(id)
    }

    fn versions(&self) -> TypeVersions {
        TypeVersions { event: E::EVENT_VERSION, command: E::COMMAND_VERSION }
    }

    fn state_version(&self) -> u16 {
        E::STATE_VERSION
    }

    fn is_built_in(&self) -> bool {
        E::IS_BUILT_IN
    }

    fn usage(&self) -> &partial::Usage {
        &self.usage
    }

    fn codec(&self) -> codec::Codec {
        E::CODEC
    }

    fn skips_undone_versions(&self) -> bool {
        E::SKIPS_UNDONE_VERSIONS
    }

    fn handles_erasure(&self) -> bool {
        E::HANDLES_ERASURE
    }

    fn is_plain_value(&self) -> bool {
        E::IS_PLAIN_VALUE
    }

    fn is_predictable(&self) -> bool {
        E::IS_PREDICTABLE
    }

    fn has_tap(&self) -> bool {
        self.tap.is_some()
    }

    fn exists(&self, state: &State, now_ms: u64) -> bool {
        self.state(state).is_ok_and(|state| E::exists(state, now_ms))
    }

    fn is_in_progress(&self, state: &State) -> bool {
        self.state(state).is_ok_and(E::is_in_progress)
    }

    fn empty(&self) -> State {
        Box::new(E::State::default())
    }

    fn copy(&self, state: &State) -> State {
        match self.state(state) {
            Ok(state) => Box::new(state.clone()),
            Err(_) => self.empty(),
        }
    }

    fn save_in_buffer(&self, state: &State) -> Result<Buffer, codec::Error> {
        coded::<E, _>("encode", || codec::encode_state_in_buffer::<E>(self.state(state)?))
    }

    fn is_deeper(&self, state: &State, levels: u16) -> bool {
        self.state(state).is_ok_and(|state| codec::is_deeper::<E>(state, levels))
    }

    fn is_same(&self, a: &State, b: &State) -> bool {
        matches!((self.state(a), self.state(b)), (Ok(a), Ok(b)) if compare::same::<E, _>(a, b))
    }

    fn check_event(&self, event: &Versioned) -> Result<(), codec::Error> {
        decode_event::<E>(event).map(drop)
    }

    fn load(&self, stored: &Versioned) -> Result<Option<State>, codec::Error> {
        let Some(bytes) = partial::own_state::<E>(stored) else { return Ok(None) };
        Ok(Some(Box::new(coded::<E, _>("decode", || codec::decode_as::<E, E::State>("state", bytes))?)))
    }

    fn has_other_fields(&self, state: &State, stored: &Versioned) -> bool {
        let differs = || Ok(partial::has_other_fields::<E>(self.state(state)?, &stored.bytes));
        stored.version == E::STATE_VERSION && coded::<E, _>("encode", differs).unwrap_or(false)
    }

    fn evolve_checked(&self, state: &mut State, event: &Versioned) -> Result<Option<Loss>, codec::Error> {
        let decoded = decode_event::<E>(event)?;
        // An upcaster reads the event of an earlier build, and knows its fields.
        let loss = if event.version == E::EVENT_VERSION { partial::loss::<E, _>(&decoded, &event.bytes) } else { None };
        E::evolve_owned(self.state_mut(state)?, decoded);
        Ok(loss)
    }

    fn partly_read(&self, command: &Versioned) -> Option<PartlyRead> {
        guard("decode", E::TYPE, || partial::read_command::<E>(command)).ok()?
    }

    fn is_same_command(&self, a: &Versioned, b: &Versioned) -> bool {
        guard("decode", E::TYPE, || partial::is_same_command::<E>(a, b)).unwrap_or(false)
    }

    fn evolve(&self, state: &mut State, event: &Versioned) -> Result<(), codec::Error> {
        E::evolve_owned(self.state_mut(state)?, decode_event::<E>(event)?);
        Ok(())
    }

    fn decide(&self, state: &State, command: &Versioned, context: &Context<'_>) -> Result<Decided, Unavailable> {
        let command = decode_command::<E>(command).map_err(|error| Unavailable::undecodable_command(&error))?;
        let state = self.state(state).map_err(|error| Unavailable::Invalid { detail: error.to_string() })?;
        match E::decide(state, command, context) {
            Decision::Reject(rejection) => {
                let (rejection, _) = read_back::<E, _>("rejection", &rejection, context.id)?;
                Ok(Decided::Reject(rejection.to_vec()))
            }
            Decision::Accept { mut events, mut effects, reply } => {
                if let Some(tap) = self.tap.as_ref().filter(|_| !events.is_empty()) {
                    effects.extend(tap.effects(&Tapped { context, state, events: &events }));
                }
                let mut encoded = EncodedEvents::new(E::EVENT_VERSION);
                for event in &mut events {
                    let (bytes, decoded) = read_back::<E, E::Event>("event", event, context.id)?;
                    encoded.push(bytes);
                    *event = decoded;
                }
                let (reply, _) = read_back::<E, _>("reply", &reply, context.id)?;
                Ok(Decided::Accept(Accepted { events: encoded, read_back: Box::new(events), effects, reply }))
            }
        }
    }

    fn evolve_decided(&self, state: &mut State, events: &Events) -> Result<(), codec::Error> {
        let state = self.state_mut(state)?;
        let events = events.downcast_ref::<Vec<E::Event>>().ok_or_else(foreign_state)?;
        events.iter().for_each(|event| E::evolve(state, event));
        Ok(())
    }

    fn evolve_owned(&self, state: &mut State, events: Events) -> Result<(), codec::Error> {
        let state = self.state_mut(state)?;
        let events = events.downcast::<Vec<E::Event>>().map_err(|_| foreign_state())?;
        events.into_iter().for_each(|event| E::evolve_owned(state, event));
        Ok(())
    }

    fn follows_from(&self, state: &State, events: &Events) -> bool {
        let mut rebuilt = self.empty();
        self.evolve_decided(&mut rebuilt, events).is_ok() && self.is_same(&rebuilt, state)
    }

    fn check_command(&self, command: &Versioned) -> Result<(), codec::Error> {
        coded::<E, _>("decode", || decode_command::<E>(command).map(drop))
    }

    fn task_finished(&self, outcome: TaskOutcome) -> Result<Option<Versioned>, codec::Error> {
        E::task_finished(outcome).map(|command| encode_command::<E>(&command)).transpose()
    }

    fn task_discarded(&self, handler: &str, tag: &str) -> Result<Option<Versioned>, codec::Error> {
        let Some(command) = E::task_discarded(handler, tag) else { return Ok(None) };
        let command = encode_command::<E>(&command)?;
        self.check_command(&command)?;
        Ok(Some(command))
    }

    fn state_json(&self, stored: &Versioned) -> Result<serde_json::Value, codec::Error> {
        coded::<E, _>("decode", || {
            let json = serde_json::to_value(codec::decode_as::<E, E::State>("state", &stored.bytes)?);
            json.map_err(|e| codec::Error::Malformed { what: "state", detail: e.to_string() })
        })
    }

    fn json(&self) -> json::JsonForms {
        json::JsonForms::of::<E>()
    }

    fn lists_version(&self) -> u16 {
        E::LISTS_VERSION
    }

    fn list_query_version(&self) -> u16 {
        E::LIST_QUERY_VERSION
    }

    fn rows(&self, state: &State) -> Result<Vec<Row>, codec::Error> {
        Ok(E::rows(self.state(state)?))
    }

    fn write_rows(&self, state: &State, buffer: &mut RowBuffer) -> Result<(), codec::Error> {
        self.state(state).map(|state| E::write_rows(state, buffer))
    }

    fn rows_of_id(&self, id: &str) -> Vec<Row> {
        E::rows_of_id(id)
    }

    fn index_keys(&self, definition: &str, id: &str, state: &State) -> Vec<Vec<u8>> {
        self.state(state).map(|state| E::index_keys(definition, id, state)).unwrap_or_default()
    }

    fn save_listed(&self, state: &State) -> Result<Versioned, codec::Error> {
        let bytes = coded::<E, _>("listed", || codec::encode_state::<E>(&E::listed(self.state(state)?)))?;
        Ok(Versioned { version: E::STATE_VERSION, bytes })
    }

    fn check(&self, state: &State) -> Result<(), String> {
        E::check(self.state(state).map_err(|error| error.to_string())?)
    }

    fn recode(&self, value: codec::format_1::Value, bytes: &[u8]) -> Result<Versioned, codec::Error> {
        coded::<E, _>("decode", || codec::format_1::recode::<E>(value, bytes))
    }
}

/// Encodes or decodes a value of `E`, and returns a panic as an error.
fn coded<E: Entity, R>(kind: &'static str, code: impl FnOnce() -> Result<R, codec::Error>) -> Result<R, codec::Error> {
    guard(kind, E::TYPE, code).map_err(|panic| codec::Error::Malformed { what: "value", detail: panic.to_string() })?
}

/// Encodes a value that the entity `id` decided, and decodes it again.
fn read_back<E: Entity, T: Serialize + DeserializeOwned>(
    what: &'static str,
    value: &T,
    id: &str,
) -> Result<(Buffer, T), Unavailable> {
    let encoded = codec::encode_in_buffer::<E, _>(what, value);
    let read = encoded.and_then(|bytes| codec::decode_as::<E, _>(what, bytes.as_ref()).map(|value| (bytes, value)));
    read.map_err(|error| {
        let key = format!("{}/{id}", E::TYPE);
        match error {
            codec::Error::TooLarge { bytes, limit, .. } => Unavailable::DecisionTooLarge { key, bytes, limit },
            error => {
                let value = type_name::<T>();
                let detail = format!(
                    "a value of `{value}` cannot be read again; change the type or its serde attributes: {error}"
                );
                Unavailable::InvalidDecision { key, detail }
            }
        }
    })
}

/// Information for a task handler about the present attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskContext {
    /// The same for all attempts, also after failovers and restarts. Pass it on to the services that the handler calls.
    pub idempotency_key: String,
    /// The number of the attempt, starting at 1.
    pub attempt: u32,
    /// The entity that requested the task.
    pub entity_type: String,
    /// The id of the entity that requested the job.
    pub entity_id: String,
}

/// The reason why an attempt failed, which decides about a retry.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TaskError {
    /// Another attempt may succeed. The job runs again if its retry policy allows it.
    #[error("{0}")]
    Retry(String),
    /// A retry cannot help, so the task fails permanently.
    #[error("{0}")]
    Fatal(String),
    /// Like `Retry`, but the next attempt waits at least `seconds`, or longer if the retry policy says so.
    #[error("{reason}; the next attempt waits at least {seconds} s")]
    RetryAfter {
        /// The reason why the attempt failed.
        reason: String,
        /// Minimum pause before the next attempt.
        seconds: u32,
    },
    /// Only for Quorate's own handlers. The called service has done nothing because of its rate limit. The attempt does
    /// not count, and the tasks of its kind slow down.
    #[doc(hidden)]
    #[error("the rate limit is reached")]
    RateLimited {
        /// The time in which no task of this kind starts.
        pause: std::time::Duration,
    },
    /// Only for Quorate's own handlers. The called service has done nothing, for a reason that concerns only this task.
    /// The attempt does not count.
    #[doc(hidden)]
    #[error("{0}")]
    Postponed(String),
}

impl TaskError {
    /// Creates a [`TaskError::RetryAfter`].
    pub fn retry_after(why: impl std::fmt::Display, seconds: u32) -> Self {
        Self::RetryAfter { reason: why.to_string(), seconds }
    }

    /// The pause of a [`TaskError::RetryAfter`], in milliseconds. It is 0 for other errors.
    pub fn pause_min_ms(&self) -> u64 {
        match self {
            Self::RetryAfter { seconds, .. } => u64::from(*seconds) * 1000,
            Self::Retry(_) | Self::Fatal(_) | Self::RateLimited { .. } | Self::Postponed(_) => 0,
        }
    }
}

/// Reads the kind of a task from its payload. Under a service's rate limit, each kind has its own rate and its own line.
pub type TaskKind = fn(&[u8]) -> &'static str;

pub type TaskHandler =
    Arc<dyn Fn(TaskContext, Vec<u8>) -> BoxFuture<'static, Result<Vec<u8>, TaskError>> + Send + Sync>;

/// Has the tasks done that have no handler in this program: see
/// [`Extension::task_fallback`](crate::cluster::Extension::task_fallback).
pub type TaskFallback =
    Arc<dyn Fn(TaskContext, TimedTask) -> BoxFuture<'static, Result<Vec<u8>, TaskError>> + Send + Sync>;

/// Prepares a payload from a backup of format 1 for its handler.
pub type RecodePayload = fn(&[u8]) -> Result<Vec<u8>, codec::Error>;

/// All entity types and task handlers of this node. They are the same on all nodes of a cluster, except during a
/// rolling upgrade.
#[derive(Default, Clone)]
pub struct Registry {
    types: HashMap<&'static str, Arc<dyn EntityType>, foldhash::fast::FixedState>,
    handlers: HashMap<String, TaskHandler>,
    payloads: HashMap<String, RecodePayload>,
    /// Converts backups of format 1.
    pub(crate) convert: Option<Convert>,
    /// The types that the feed can show.
    pub(crate) publishers: BTreeMap<&'static str, publisher::Publisher>,
    fallback: Option<TaskFallback>,
    queues: HashMap<String, TaskQueue>,
    /// By handler.
    pub(crate) task_kinds: HashMap<String, TaskKind>,
    /// The first two types with the same name.
    ambiguous: Option<AmbiguousType>,
    app_version: Option<String>,
    has_successor: Arc<AtomicBool>,
    /// True if new shards serve nothing until a backup is restored.
    pub(crate) awaits_restore: bool,
    /// The types whose stored entities never prevent a start.
    pub(crate) misread_accepted: BTreeSet<String>,
    pub(crate) settings: crate::catalog::SharedSettings,
    /// The pauses that the app has chosen for the failed commands of entity types.
    pub(crate) backoffs: BTreeMap<&'static str, Backoff>,
}

/// Two Rust types have the same entity type name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("two entity types are called `{name}`: `{first}` and `{second}`; give one of them another `Entity::TYPE`")]
pub struct AmbiguousType {
    pub name: &'static str,
    pub first: &'static str,
    pub second: &'static str,
}

impl Registry {
    /// See [`Entity::IS_PLAIN_VALUE`].
    pub(crate) fn is_plain_value(&self, key: &EntityKey) -> bool {
        self.entity_type(&key.entity_type).is_some_and(|entity_type| entity_type.is_plain_value())
    }

    /// Registers an entity type under its `Entity::TYPE`.
    pub fn add_entity<E: Entity>(&mut self) {
        self.add::<E>(None);
    }

    /// Adds a tap for the decisions of an entity type.
    pub fn add_tap<E: Entity>(&mut self, tap: Arc<dyn Tap<E>>) {
        self.add(Some(tap));
    }

    fn add<E: Entity>(&mut self, tap: Option<Arc<dyn Tap<E>>>) {
        let added = Typed::<E>::new(tap);
        let (id, second) = added.rust_type();
        let before = self.types.insert(E::TYPE, Arc::new(added)).map(|before| before.rust_type());
        if let Some((_, first)) = before.filter(|(before, _)| *before != id) {
            self.ambiguous.get_or_insert(AmbiguousType { name: E::TYPE, first, second });
        }
    }

    /// Sets the version of the app. An empty one counts as none.
    pub fn set_app_version(&mut self, version: String) {
        self.app_version = Some(version).filter(|version| !version.is_empty());
    }

    /// The version of the app, if it gives one.
    pub fn app_version(&self) -> Option<&str> {
        self.app_version.as_deref()
    }

    /// An error if two types have the same name.
    pub fn check(&self) -> Result<(), AmbiguousType> {
        self.ambiguous.clone().map_or(Ok(()), Err)
    }

    /// Checks that an effect can be carried out once it is committed. A tell to an unknown type passes, because the
    /// receiver's node may know the type.
    pub fn check_effect(&self, from: &EntityKey, effect: &Effect) -> Result<(), String> {
        match effect {
            Effect::Tell { entity_type, id, command } => {
                let receiver = || format!("a tell to `{entity_type}/{id}`");
                EntityKey::check_id(id).map_err(|error| format!("{}: {error}", receiver()))?;
                self.check_command(entity_type, command).map_err(|error| format!("{}: {error}", receiver()))
            }
            Effect::Schedule { name, command, .. } => {
                check_schedule_name(name)?;
                let checked = self.check_command(&from.entity_type, command);
                checked.map_err(|error| format!("the schedule `{name}`: {error}"))
            }
            Effect::CancelSchedule { name } => check_schedule_name(name),
            Effect::Task(_) | Effect::TimedTask(_) | Effect::DeadLetter { .. } | Effect::TaskLetter { .. } => Ok(()),
            Effect::StartVersion(version @ VERSIONS_END..) => {
                Err(format!("versions cannot begin at {version}; give `Effect::versions_from` the present time"))
            }
            Effect::Erase | Effect::ForgetHistory | Effect::StartVersion(_) | Effect::Retire => Ok(()),
        }
    }

    /// Turns an owner's refusal into [`Unavailable::TooOld`], if this build knows the type or the command that the
    /// owner does not.
    pub fn explain_refusal(&self, key: &EntityKey, command: &Versioned, refusal: Unavailable) -> Unavailable {
        let known = self.entity_type(&key.entity_type);
        match refusal {
            Unavailable::UnknownType { .. } if known.is_some() => Unavailable::owner_too_old(key, refusal),
            Unavailable::UnknownCommand { detail }
                if known.is_some_and(|known| known.check_command(command).is_ok()) =>
            {
                Unavailable::owner_too_old(key, detail)
            }
            Unavailable::UnknownCommand { detail } => Unavailable::Invalid { detail },
            other => other,
        }
    }

    fn check_command(&self, entity_type: &str, command: &Versioned) -> Result<(), codec::Error> {
        self.entity_type(entity_type).map_or(Ok(()), |known| known.check_command(command))
    }

    /// Registers a job handler. It replaces an earlier one of the same name.
    pub fn add_handler(&mut self, name: &str, handler: TaskHandler) {
        self.handlers.insert(name.to_owned(), handler);
    }

    /// Adds a handler that takes payloads of type `P`.
    pub(crate) fn add_handler_of<P: DeserializeOwned + 'static>(&mut self, name: &str, handler: TaskHandler) {
        self.payloads.insert(name.to_owned(), codec::format_1::payload::<P>);
        self.add_handler(name, handler);
    }

    #[doc(hidden)]
    pub fn recode_payload(&self, handler: &str) -> Option<RecodePayload> {
        self.payloads.get(handler).copied()
    }

    /// Sets the function that runs the jobs without a registered handler.
    pub fn set_fallback(&mut self, fallback: TaskFallback) {
        self.fallback = Some(fallback);
    }

    /// Sets the queue for the jobs of the handler `name`.
    pub fn add_queue(&mut self, name: &str, queue: TaskQueue) {
        self.queues.insert(name.to_owned(), queue);
    }

    /// The entity type with this name, if it is registered.
    pub fn entity_type(&self, name: &str) -> Option<&Arc<dyn EntityType>> {
        self.types.get(name)
    }

    /// True if `E` itself is registered, and not another type with its name.
    pub fn has_entity<E: Entity>(&self) -> bool {
        self.entity_type(E::TYPE).is_some_and(|known| known.rust_type().0 == TypeId::of::<E>())
    }

    /// The part of the entity's id that selects its shard.
    pub fn placement<'a>(&self, key: &'a EntityKey) -> &'a str {
        self.entity_type(&key.entity_type).map_or(&*key.id, |known| known.placement(&key.id))
    }

    /// The entity's shard, out of `shards`. Fails if its `placement` panics.
    pub(crate) fn shard_of(&self, key: &EntityKey, shards: u16) -> Result<ShardId, Unavailable> {
        match guard("placement", &key.entity_type, || self.placement(key)) {
            Ok(placement) => Ok(ShardId::of(placement, shards)),
            Err(_) => Err(Unavailable::Invalid { detail: format!("`Entity::placement` panics for {key}") }),
        }
    }

    /// All registered entity types.
    pub fn entity_types(&self) -> impl Iterator<Item = &Arc<dyn EntityType>> {
        self.types.values()
    }

    /// The job handler with this name, if it is registered.
    pub fn handler(&self, name: &str) -> Option<&TaskHandler> {
        self.handlers.get(name)
    }

    /// The function that runs the jobs without a registered handler, if one is set.
    pub fn fallback(&self) -> Option<&TaskFallback> {
        self.fallback.as_ref()
    }

    /// The queue that was set for the handler `name`, if any.
    pub fn queue(&self, name: &str) -> Option<&TaskQueue> {
        self.queues.get(name)
    }

    /// All queues that were set, each with the name of its handler.
    pub fn queues(&self) -> impl Iterator<Item = (&str, &TaskQueue)> {
        self.queues.iter().map(|(name, queue)| (name.as_str(), queue))
    }
}

/// A backup has only lower versions.
const VERSIONS_END: u64 = 1 << 62;

/// Maximum length of a schedule's name, in bytes.
const SCHEDULE_NAME_MAX: usize = 255;

fn check_schedule_name(name: &str) -> Result<(), String> {
    match name.len() <= SCHEDULE_NAME_MAX {
        true => Ok(()),
        false => Err(format!("the name of a schedule has {} bytes; the limit is {SCHEDULE_NAME_MAX}", name.len())),
    }
}

/// Turns a handler of typed values into a handler of bytes.
pub fn typed_handler<P, R, F, Fut>(handler: F) -> TaskHandler
where
    P: DeserializeOwned + Send + 'static,
    R: Serialize + Send + 'static,
    F: Fn(TaskContext, P) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = Result<R, TaskError>> + Send + 'static,
{
    Arc::new(move |context, bytes| {
        let begun = decode_payload(bytes).map(|payload| handler(context, payload));
        Box::pin(async move {
            // A payload that cannot be decoded now cannot be decoded at the next attempt either.
            let begun = begun.map_err(|e| TaskError::Fatal(format!("the payload cannot be read: {e}")))?;
            let output = begun.await?;
            encode_payload(output).map_err(|e| TaskError::Fatal(format!("done, but its result cannot be kept: {e}")))
        })
    })
}
