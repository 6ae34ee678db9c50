//! [`EntityType`]: the interface through which the runtime calls an app's entities.

use super::{json, partial};
use crate::{
    replica::{entry::EncodedEvents, transfer::backup::TypeVersions},
    request::{PartlyRead, Unavailable},
};
use quorate_entity::{
    __private::{ListSource, RowBuffer},
    Context, Effect, Replies, Row, TaskOutcome, Versioned, codec,
    compare::Loss,
    wire::Buffer,
};
use std::any::{Any, TypeId};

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

/// One registered `Entity` implementation. All states passed to it must be its own.
///
/// NO-SILENT-DEATH: the functions that encode or decode a single value return a panic as an error. Call all others that
/// reach the app's code in a `supervision::guard`.
pub trait EntityType: Any + Send + Sync {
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
    /// See `Entity::IS_BUILT_IN`.
    fn is_built_in(&self) -> bool;
    fn usage(&self) -> &partial::Usage;
    fn codec(&self) -> codec::Codec;
    fn skips_undone_versions(&self) -> bool;
    /// See `Entity::HANDLES_ERASURE`.
    fn handles_erasure(&self) -> bool;
    /// See `Entity::IS_PLAIN_VALUE`.
    fn is_plain_value(&self) -> bool;
    /// See `Entity::IS_PREDICTABLE`.
    fn is_predictable(&self) -> bool;
    fn has_tap(&self) -> bool;
    fn exists(&self, state: &State, now_ms: u64) -> bool;
    /// See `Entity::is_in_progress`.
    fn is_in_progress(&self, state: &State) -> bool;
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
    /// Without `may_ask`, this calls `Entity::decide_without_asks`.
    fn decide(
        &self,
        state: &State,
        command: &Versioned,
        context: &Context<'_>,
        may_ask: bool,
    ) -> Result<Decided, Unavailable>;
    /// Applies the events that [`EntityType::decide`] returned.
    fn evolve_decided(&self, state: &mut State, events: &Events) -> Result<(), codec::Error>;
    /// Like [`EntityType::evolve_decided`], for the last use of the events.
    fn evolve_owned(&self, state: &mut State, events: Events) -> Result<(), codec::Error>;
    /// True if these events from [`EntityType::decide`] lead to the state without any earlier ones.
    fn follows_from(&self, state: &State, events: &Events) -> bool;
    /// Checks that entities of this type can read a command.
    fn check_command(&self, command: &Versioned) -> Result<(), codec::Error>;
    fn replied(&self, replies: Replies) -> Result<Option<Versioned>, codec::Error>;
    fn task_finished(&self, outcome: TaskOutcome) -> Result<Option<Versioned>, codec::Error>;
    fn task_discarded(&self, handler: &str, tag: &str) -> Result<Option<Versioned>, codec::Error>;
    fn state_json(&self, stored: &Versioned) -> Result<serde_json::Value, codec::Error>;
    fn json(&self) -> json::JsonForms;
    /// The version of the list rows; 0 for a type without lists.
    fn lists_version(&self) -> u16;
    /// See `Entity::LIST_QUERY_VERSION`.
    fn list_query_version(&self) -> u16;
    /// See `Entity::write_rows`.
    fn write_rows(&self, state: &State, buffer: &mut RowBuffer) -> Result<(), codec::Error>;
    /// See `Entity::rows_of_id`.
    fn rows_of_id(&self, id: &str) -> Vec<Row>;
    /// See `Entity::list_source`.
    fn list_source(&self, list: &str, of: &str) -> ListSource;
    /// See `Entity::index_keys`.
    fn index_keys(&self, definition: &str, id: &str, state: &State) -> Vec<Vec<u8>>;
    /// Like `save`, for the part of the state that lists contain.
    fn save_listed(&self, state: &State) -> Result<Versioned, codec::Error>;
    /// Checks the invariants of a state.
    fn check(&self, state: &State) -> Result<(), String>;
    /// Encodes a value from a backup of format 1 in the present codec and version.
    fn recode(&self, value: codec::format_1::Value, bytes: &[u8]) -> Result<Versioned, codec::Error>;
}
