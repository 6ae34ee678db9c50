//! Documents: JSON under a name, in collections.
//!
//! An event holds the whole document, so only the latest one is kept. A deleted document leaves nothing behind; if it is
//! created again, its versions are higher than all before.

pub(crate) mod batch;
pub(crate) mod collections;
pub(crate) mod operations;
mod patch;
pub(crate) mod projection;
mod published;
#[cfg(test)]
mod tests;

use crate::json::JsonText;
use operations::Outcome;
use patch::merge;
use quorate_entity::{Codec, Context, Decision, Effect, Entity, Row};
use serde::{Deserialize, Serialize};

/// The list of a collection, sorted by id.
pub const COLLECTION: &str = "collection";
const EXPIRY: &str = "expiry";
/// The largest document, in bytes.
pub const DOCUMENT_BYTES_MAX: usize = 256 << 10;

/// Its id is `<collection>:<id>`.
pub struct Document;

/// The state of a document.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// The name of its collection; empty if there is no document.
    pub collection: String,
    /// `None` if there is no document.
    pub json: Option<JsonText>,
    /// The time of its expiry, in milliseconds since the epoch; `None` if it stays.
    pub expires_at_ms: Option<u64>,
    /// The time of its creation, in milliseconds since the epoch. Replacing the document keeps it.
    pub created_at_ms: u64,
    /// The time of its last change, in milliseconds since the epoch.
    pub updated_at_ms: u64,
}

/// A command to a document.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Command {
    /// Create the document, or replace it and its expiry.
    Put {
        /// The whole new content.
        json: JsonText,
        /// The time from now until it expires, in milliseconds; `None` if it stays.
        ttl_ms: Option<u64>,
    },
    /// A merge patch (RFC 7396). It keeps the expiry.
    Patch {
        /// The members to change. A member that is `null` is removed.
        patch: JsonText,
    },
    /// Erase the document and its history.
    Delete,
    /// Its time may be over.
    Expire,
    /// Like `Put`, with the time of the expiry.
    PutUntil {
        /// The whole new content.
        json: JsonText,
        /// The time of its expiry, in milliseconds since the epoch.
        expires_at_ms: u64,
    },
    /// A JSON Patch (RFC 6902). It keeps the expiry.
    ///
    /// The reply is `Patched`, with `{"applied": <the document>}`, or with `{"refused": <the reason>}` if the patch has
    /// changed nothing. It is no [`Rejection`], because stored replies have this form.
    JsonPatch {
        /// The list of operations.
        operations: JsonText,
    },
}

/// The whole document after a change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// The time of the change, in milliseconds since the epoch.
    pub at_ms: u64,
    /// The name of its collection.
    pub collection: String,
    /// The whole new content.
    pub json: JsonText,
    /// The time of its expiry, in milliseconds since the epoch; `None` if it stays.
    pub expires_at_ms: Option<u64>,
    /// The time of its creation, in milliseconds since the epoch.
    pub created_at_ms: u64,
}

/// A document's reply to a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Reply {
    /// To `Put`: there was no document before.
    Created,
    /// To `Put`: the document was replaced. Also the reply to an `Expire` that does nothing.
    Changed,
    /// The whole document after the patch.
    Patched(JsonText),
    /// To `Delete` and `Expire`: the document was erased.
    Deleted,
}

/// The reason why a document refused a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum Rejection {
    /// The document does not exist, or has expired.
    #[error("there is no such document")]
    NotFound,
    /// The patched document would exceed `DOCUMENT_BYTES_MAX`.
    #[error("the document would take {bytes} bytes; the limit is {DOCUMENT_BYTES_MAX}")]
    TooLarge {
        /// The size that it would have.
        bytes: usize,
    },
}

impl Entity for Document {
    const TYPE: &'static str = "document";
    const IS_BUILT_IN: bool = true;
    const HANDLES_ERASURE: bool = true;
    const CODEC: Codec = Codec::Bincode;
    const LISTS_VERSION: u16 = 2;
    const SKIPS_UNDONE_VERSIONS: bool = true;
    const IS_PLAIN_VALUE: bool = true;

    type State = State;
    type Command = Command;
    type Event = Event;
    type Reply = Reply;
    type Rejection = Rejection;

    fn decide(state: &State, command: Command, context: &Context<'_>) -> Decision<Self> {
        let now_ms = context.now_ms;
        let exists = state.exists_at(now_ms);
        match (command, &state.json) {
            (Command::Put { json, ttl_ms }, _) => {
                put(state, context, json, ttl_ms.map(|ttl_ms| now_ms.saturating_add(ttl_ms)))
            }
            (Command::PutUntil { json, expires_at_ms }, _) => put(state, context, json, Some(expires_at_ms)),
            (Command::Patch { patch }, Some(json)) if exists => {
                let merged = merge(Some(json.as_str()), patch.as_str());
                if merged.len() > DOCUMENT_BYTES_MAX {
                    return Decision::reject(Rejection::TooLarge { bytes: merged.len() });
                }
                let merged = JsonText::from_checked(merged);
                let reply = Reply::Patched(merged.clone());
                save(state, context, merged, state.expires_at_ms, state.created_at_ms, reply)
            }
            (Command::JsonPatch { operations }, Some(json)) if exists => {
                let outcome = Outcome::of(json, &operations);
                let reply = Reply::Patched(outcome.to_json());
                match outcome {
                    Outcome::Applied(json) => {
                        save(state, context, json, state.expires_at_ms, state.created_at_ms, reply)
                    }
                    Outcome::Refused(_) => Decision::reply(reply),
                }
            }
            (Command::Delete, Some(_)) if exists => erase(),
            (Command::Patch { .. } | Command::JsonPatch { .. } | Command::Delete, _) => {
                Decision::reject(Rejection::NotFound)
            }
            (Command::Expire, Some(_)) if !exists => erase(),
            (Command::Expire, _) => Decision::reply(Reply::Changed),
        }
    }

    fn evolve(state: &mut State, event: &Event) {
        *state = State {
            collection: event.collection.clone(),
            json: Some(event.json.clone()),
            expires_at_ms: event.expires_at_ms,
            created_at_ms: event.created_at_ms,
            updated_at_ms: event.at_ms,
        };
    }

    fn exists(state: &State, now_ms: u64) -> bool {
        state.exists_at(now_ms)
    }

    fn index_keys(definition: &str, id: &str, state: &State) -> Vec<Vec<u8>> {
        if state.json.is_none() {
            return Vec::new();
        }
        collections::index::keys(definition, collections::field::Entry { key: id, state })
    }

    fn rows(state: &State) -> Vec<Row> {
        vec![
            Row::new(COLLECTION, state.collection.clone(), 0),
            Row::new(collections::SIZES, state.collection.clone(), 0),
        ]
    }
}

impl State {
    /// True if there is a document. One that has expired is gone, even before its timer fires.
    pub fn exists_at(&self, now_ms: u64) -> bool {
        self.json.is_some() && self.expires_at_ms.is_none_or(|expires_at_ms| now_ms < expires_at_ms)
    }

    /// True if the document, which has the version `present`, was created after another one had the version `earlier`.
    pub(crate) fn is_created_after(&self, earlier: u64, present: u64) -> bool {
        let start = Effect::start_version(&[Effect::versions_from(self.created_at_ms)]);
        (earlier..present).contains(&start)
    }
}

fn put(state: &State, context: &Context<'_>, json: JsonText, expires_at_ms: Option<u64>) -> Decision<Document> {
    match state.exists_at(context.now_ms) {
        true => save(state, context, json, expires_at_ms, state.created_at_ms, Reply::Changed),
        false => save(state, context, json, expires_at_ms, context.now_ms, Reply::Created),
    }
}

fn save(
    state: &State,
    context: &Context<'_>,
    json: JsonText,
    expires_at_ms: Option<u64>,
    created_at_ms: u64,
    reply: Reply,
) -> Decision<Document> {
    let collection = collection_of(context.id).to_owned();
    let event = Event { at_ms: context.now_ms, collection, json, expires_at_ms, created_at_ms };
    let timer = match (state.expires_at_ms, expires_at_ms) {
        (before, after) if before == after => None,
        (_, Some(at_ms)) => Some(Effect::schedule::<Document>(EXPIRY, at_ms, &Command::Expire)),
        (_, None) => Some(Effect::cancel_schedule(EXPIRY)),
    };
    let decision = Decision::accept(vec![event], reply).with_all(timer);
    decision.with(Effect::forget_history()).with(Effect::versions_from(context.now_ms))
}

fn erase() -> Decision<Document> {
    Decision::reply(Reply::Deleted).with(Effect::cancel_schedule(EXPIRY)).with(Effect::erase())
}

/// The id of a document in the id of its entity.
pub(crate) fn id_of(key: &str) -> &str {
    key.split_once(':').map_or(key, |(_, id)| id)
}

/// The collection in an id.
fn collection_of(id: &str) -> &str {
    id.split_once(':').map_or(id, |(collection, _)| collection)
}
