//! The programming model: pure, event-sourced entities.
//!
//! An entity is a type and an id. A *command* goes through [`Entity::decide`], which looks at the
//! state and returns a [`Decision`]: events, effects and a reply, or a rejection. Once the events
//! are durable on a quorum, every replica folds them into its state with [`Entity::evolve`] and
//! the caller gets the reply.
//!
//! ```text
//! command ──▶ decide(&state) ──▶ events + effects + reply ──▶ (replicated) ──▶ evolve(&mut state)
//! ```
//!
//! Both functions are pure: no clock, no randomness, no I/O. Time and randomness come in [`Context`], chosen once by
//! the owner. This crate never waits, stores or sends anything.

#![warn(missing_docs)]

#[doc(hidden)]
pub mod __private;
mod ask;
pub mod codec;
#[doc(hidden)]
pub mod compare;
mod condition;
mod decision;
mod draft;
mod effect;
mod ids;
mod key;
mod list;
mod published;
mod stored;
mod task;
#[doc(hidden)]
pub mod wire;

#[doc(hidden)]
pub use ask::AskOutcome;
pub use ask::{ASK_REPLY_BYTES_MAX, ASK_TAG_BYTES_MAX, ASKS_MAX, Asks, NoReply, Replies};
pub use codec::{Codec, Versioned};
pub use condition::{Condition, Versions};
#[doc(hidden)]
pub use decision::version_floor_after_erasure;
pub use decision::{Context, Decision, SKIPPED_VERSIONS_MIN};
pub use draft::Draft;
pub use effect::Effect;
pub use ids::{ClusterId, GroupId, InstanceId, NodeId, ShardId, bits128};
pub use key::{EntityKey, InvalidId};
pub use list::{Place, Row, newest_first};
pub use published::Published;
pub use task::{Retry, Task, TaskOutcome, TimedTask, decode_payload, encode_payload};

use list::{ListSource, RowBuffer};
use serde::{Serialize, de::DeserializeOwned};
use std::{borrow::Cow, fmt};

/// A type of entity: its state, commands and events, and how it decides.
///
/// Stored values outlive the build that wrote them. If a type changes so that it can no longer read its old values,
/// raise its version and read the old ones in the matching `upcast_*` function. A state needs no upcaster: when
/// `STATE_VERSION` changes, it is rebuilt from its events.
///
/// # Panics in these functions
/// The node and all other entities keep running, and the affected entities recover with a corrected build.
///
/// | the panic is in | result |
/// |---|---|
/// | `decide`, or `evolve` during a decision | The caller gets `EntityFailed`, and nothing is committed. |
/// | `evolve`, for a committed event | That replica cannot serve the entity, or any list of its type. |
/// | `rows` | That replica cannot serve lists of the type while the entity has this state. |
/// | `exists` | The request fails with `EntityFailed`. |
/// | `placement` | Requests for that id fail with `Invalid`. A tell to it finally becomes a dead letter. |
/// | `check` | The entity is frozen. |
/// | `listed`, or the encoding or decoding of a state | The node rebuilds the state from the events. |
/// | `is_in_progress` | `ask_and_settle` returns no events. |
/// | `replied` | The replies are retried, and finally become a dead letter. |
/// | `task_finished` | The job becomes a dead letter. |
/// | `task_discarded` | The entity gets no command. |
///
/// # Slow functions
/// A slow `decide` delays only its own entity on Tokio's multi-thread runtime. `evolve`, `rows` and `check` must always
/// be fast, because their whole shard waits for them. Slow code also delays others in these cases:
///
/// - On Tokio's current-thread runtime, it stalls your other Tokio tasks, and the whole of a node without a network.
/// - The rebuild of a state from a long history stalls its shard during a restore, inside `OwnedShard::look`, and
///   before an entity with lists deletes events.
/// - If code that has always been fast blocks for the first time, one other Tokio task on its thread may have to wait.
/// - The first slow call of `evolve`, `rows` or `check` occupies a worker thread. If such calls occupy all of them, the
///   node stalls.
pub trait Entity: Sized + Send + Sync + 'static {
    /// The name in keys, URLs and metrics: lower-case letters, digits and `_`. Never change it.
    const TYPE: &'static str;
    /// The encoding of all types below. To change it, raise every version and read the old ones with the old codec.
    const CODEC: Codec = Codec::MessagePack;
    /// The version in which this build writes events. `upcast_event` reads older ones.
    const EVENT_VERSION: u16 = 1;
    /// The version in which this build writes commands. `upcast_command` reads older ones.
    const COMMAND_VERSION: u16 = 1;
    /// The version in which this build writes states. A state of another version is rebuilt from its events.
    const STATE_VERSION: u16 = 1;
    /// Version of the lists; 0 means that the type has none. Raise it whenever [`Entity::rows`] or the fields that it
    /// reads change. Each node then writes all rows again when it opens its replicas.
    const LISTS_VERSION: u16 = 0;
    /// The names of the lists in [`Entity::rows`]. If it names any, a query for another list is an error.
    const LISTS: &'static [&'static str] = &[];
    /// Only for Quorate's own types. Nodes answer each other's queries of lists if they agree on this version. It stays
    /// when a new [`Entity::LISTS_VERSION`] only changes [`Entity::list_source`], or only adds a list, which nobody may
    /// query until all nodes have it.
    #[doc(hidden)]
    const LIST_QUERY_VERSION: u16 = Self::LISTS_VERSION;
    /// Versions never repeat, so they skip some numbers after a restore or an erasure. Set this if `decide` needs the
    /// numbers of its own events: [`Context::version`] then includes the skip, and can be above 0 for a new entity.
    const SKIPS_UNDONE_VERSIONS: bool = false;
    /// Only for Quorate's own types. [`Effect::erase`] then leaves the timers, and the versions of new entities. The type
    /// promises that an old timer does no harm, and uses [`Effect::versions_from`] if it needs that.
    #[doc(hidden)]
    const HANDLES_ERASURE: bool = false;
    /// Only for Quorate's own types. It promises that the type has no invariants, that an entity without events decides
    /// every command at once, that a new entity rarely changes again soon, and that only the counts of its counted lists
    /// are read.
    #[doc(hidden)]
    const IS_PLAIN_VALUE: bool = false;
    /// Only for Quorate's own types. It promises that the type's functions log nothing, that its state has a fixed depth,
    /// and that a few kilobytes of events cannot take a small state near [`codec::STATE_BYTES_MAX`].
    #[doc(hidden)]
    const IS_PREDICTABLE: bool = false;
    /// Only for Quorate's own types. The inspector then sends the type no commands, because they would bypass a guard.
    #[doc(hidden)]
    const IS_INTERNAL: bool = false;
    /// Only for Quorate's own types. Their new forms wait for a protocol version, so rollouts of apps leave them out.
    #[doc(hidden)]
    const IS_BUILT_IN: bool = false;

    /// The result of applying all events. The default value is the state before the first event.
    ///
    /// A state that is already above [`codec::STATE_BYTES_MAX`], for example after a change of `evolve`, still accepts
    /// the commands that shrink or delete it. A node does not store a state that is above
    /// [`codec::STATE_STORED_BYTES_MAX`] or cannot be encoded. It rebuilds such a state whenever it needs it.
    type State: Default + Clone + Serialize + DeserializeOwned + Send + Sync + 'static;
    /// A request to the entity, the input of `decide`.
    type Command: Serialize + DeserializeOwned + Send + 'static;
    /// A stored fact, which `evolve` applies to the state.
    type Event: Serialize + DeserializeOwned + Clone + Send + Sync + 'static;
    /// The answer to an accepted command. It has no version. If a node cannot decode a reply, its caller gets the error
    /// `OutcomeUnknown`, also for a reply that an earlier build has stored under an idempotency key.
    type Reply: Serialize + DeserializeOwned + Clone + Send + 'static;
    /// A refusal that the caller is expected to handle. Outages are not rejections.
    type Rejection: fmt::Display + fmt::Debug + Serialize + DeserializeOwned + Clone + Send + 'static;

    /// The part of an id that selects the shard: by default all of it. Entities with the same placement share a shard,
    /// whatever their types, and the effects that they send each other take fewer steps. Never change it: existing
    /// entities would not be found any more, and a node that notices this refuses to start. It must take every id.
    fn placement(id: &str) -> &str {
        id
    }

    /// Decides a command on a state. Pure. A panic restarts the entity from its applied state and returns an internal
    /// error; nothing is written to the log.
    fn decide(state: &Self::State, command: Self::Command, context: &Context<'_>) -> Decision<Self>;

    /// Only for Quorate's own types. The owner calls it in place of [`Entity::decide`] while a member cannot store asks.
    #[doc(hidden)]
    fn decide_without_asks(state: &Self::State, command: Self::Command, context: &Context<'_>) -> Decision<Self> {
        Self::decide(state, command, context)
    }

    /// Applies one event to the state. Pure and total: an event is a fact and cannot be refused.
    fn evolve(state: &mut Self::State, event: &Self::Event);

    /// Like [`Entity::evolve`], with the same result. It may move parts of the event into the state.
    #[doc(hidden)]
    fn evolve_owned(state: &mut Self::State, event: Self::Event) {
        Self::evolve(state, &event);
    }

    /// False if an entity with events counts as absent at this time, for example because it has expired and its timer
    /// has not fired yet. Conditions then see version 0, and lists leave it out. Pure. Lists pass the part of the state
    /// that [`Entity::listed`] returns.
    fn exists(_state: &Self::State, _now_ms: u64) -> bool {
        true
    }

    /// True while the entity goes on by itself, for example because it waits for the answer to a tell. The owner waits
    /// for the end of that in `EntityRef::ask_and_settle`. Pure and quick.
    fn is_in_progress(_state: &Self::State) -> bool {
        false
    }

    /// The list rows of an entity that has events. Pure. A list shows all changes that its replica has applied.
    ///
    /// A node writes a row only when the row has changed, so avoid rows that change with every event.
    fn rows(_state: &Self::State) -> Vec<Row> {
        Vec::new()
    }

    /// Like [`Entity::rows`], into a buffer that is empty.
    #[doc(hidden)]
    fn write_rows(state: &Self::State, buffer: &mut RowBuffer) {
        buffer.rows = Self::rows(state);
    }

    /// Only for Quorate's own types. Further list rows, which an entity has as long as it has any of [`Entity::rows`].
    /// They cost its other changes nothing. Pure and total. No row may occur twice, or be in a counted list.
    #[doc(hidden)]
    fn rows_of_id(_id: &str) -> Vec<Row> {
        Vec::new()
    }

    /// Only for Quorate's own types. It lets a list do without rows of its own. Pure and total. Raise
    /// [`Entity::LISTS_VERSION`] when it changes.
    #[doc(hidden)]
    fn list_source(_list: &str, _of: &str) -> ListSource {
        ListSource::Rows
    }

    /// The keys of an entity in an index that was declared at run time. Pure, and never changed for a `definition`. No key
    /// begins with another one or with 0xff, and none has more than 1,024 bytes.
    #[doc(hidden)]
    fn index_keys(_definition: &str, _id: &str, _state: &Self::State) -> Vec<Vec<u8>> {
        Vec::new()
    }

    /// The part of a state that lists return: by default all of it.
    fn listed(state: &Self::State) -> Cow<'_, Self::State> {
        Cow::Borrowed(state)
    }

    /// Checks the state's conservation laws, such as sums that must always hold. The error names the broken law. Pure.
    /// Every replica runs this check now and then. An entity that fails it is frozen: it takes no commands until a
    /// newer build computes a state that passes. It can still be read, and a repeated idempotency key gets its reply.
    ///
    /// The owner checks an entity whenever it loads it for a command. Each replica checks some entities at the interval
    /// `shard.audit_interval`: changed ones soon, and all stored ones in turn, from a random place after each start.
    fn check(_state: &Self::State) -> Result<(), String> {
        Ok(())
    }

    /// Converts the replies to an [`Effect::ask`] or an [`Effect::ask_all`] into a command to this entity. Pure. `None`
    /// drops the replies.
    ///
    /// The replies arrive even if the entity was erased in the meantime. Their command can arrive before or after a
    /// tell that a receiver has sent in the same decision. If it is rejected or fails, it is treated like a tell.
    fn replied(_replies: Replies) -> Option<Self::Command> {
        None
    }

    /// Converts the outcome of a job into a command to this entity. `None` drops the outcome.
    fn task_finished(_outcome: TaskOutcome) -> Option<Self::Command> {
        None
    }

    /// Converts the discarding of a dead letter into a command to this entity: its job was given up, and an operator
    /// then discarded it. There is no output or error, because the job was not done. `None` sends no command.
    fn task_discarded(_handler: &str, _tag: &str) -> Option<Self::Command> {
        None
    }

    /// Decodes an event written in an older version than [`Entity::EVENT_VERSION`].
    fn upcast_event(version: u16, _bytes: &[u8]) -> Result<Self::Event, codec::Error> {
        Err(codec::Error::UnknownVersion { what: "event", found: version, known: Self::EVENT_VERSION })
    }

    /// Decodes a command (from an outbox or a timer) written in an older version.
    fn upcast_command(version: u16, _bytes: &[u8]) -> Result<Self::Command, codec::Error> {
        Err(codec::Error::UnknownVersion { what: "command", found: version, known: Self::COMMAND_VERSION })
    }
}

/// Encodes an event in the version this build writes.
pub fn encode_event<E: Entity>(event: &E::Event) -> Result<Versioned, codec::Error> {
    Ok(Versioned { version: E::EVENT_VERSION, bytes: codec::encode_in_buffer::<E, _>("event", event)?.to_vec() })
}

/// Decodes an event of any version this build knows.
pub fn decode_event<E: Entity>(stored: &Versioned) -> Result<E::Event, codec::Error> {
    decode_event_bytes::<E>(stored.version, &stored.bytes)
}

/// Like [`decode_event`], for bytes that are not in a [`Versioned`].
#[doc(hidden)]
pub fn decode_event_bytes<E: Entity>(version: u16, bytes: &[u8]) -> Result<E::Event, codec::Error> {
    if version == E::EVENT_VERSION { codec::decode_as::<E, _>("event", bytes) } else { E::upcast_event(version, bytes) }
}

/// Encodes a command in the version this build writes.
pub fn encode_command<E: Entity>(command: &E::Command) -> Result<Versioned, codec::Error> {
    let bytes = codec::encode_in_buffer::<E, _>("command", command)?.to_vec();
    Ok(Versioned { version: E::COMMAND_VERSION, bytes })
}

/// Decodes a command of any version this build knows.
pub fn decode_command<E: Entity>(stored: &Versioned) -> Result<E::Command, codec::Error> {
    if stored.version == E::COMMAND_VERSION {
        codec::decode_as::<E, _>("command", &stored.bytes)
    } else {
        E::upcast_command(stored.version, &stored.bytes)
    }
}
