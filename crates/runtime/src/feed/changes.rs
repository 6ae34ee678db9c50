//! The items of the feed, as consumers get them.

use serde::{Deserialize, Deserializer, Serialize, Serializer, de::DeserializeOwned, ser::Error as _};
use serde_json::value::RawValue;

/// Upper bounds of the JSON around the texts of a change and of an event, in bytes.
const CHANGE_FRAME_BYTES: usize = 256;
const EVENT_FRAME_BYTES: usize = 64;

/// One committed command of an entity, or one entity of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FeedChange {
    /// The name of the entity's type.
    pub entity_type: String,
    /// The entity's [public id](quorate_entity::Published::public_id).
    pub id: String,
    /// The kind of the change.
    pub kind: ChangeKind,
    /// The entity's version after the change. For an erased entity, the last version that it had.
    pub version: u64,
    /// The time of the change, in milliseconds since the epoch.
    pub at_ms: u64,
    /// The public events of the change, if the read asked for them.
    pub events: Vec<FeedEvent>,
    /// True if events were asked for, and some cannot be delivered. Usually the entity has deleted them.
    pub events_missing: bool,
    /// The state when the page was read, if the read asked for it and the entity exists. It may be newer than
    /// `version`.
    pub state: Option<FeedJson>,
    /// The version of that state; `None` if it was not asked for, or if the entity does not exist.
    pub state_version: Option<u64>,
    /// True if the entity exists, but its state is too large for a page, or the app's code has failed on it.
    pub state_missing: bool,
}

/// The kind of a [`FeedChange`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub enum ChangeKind {
    /// The entity existed during the snapshot.
    Snapshot,
    /// The entity has new events.
    Updated,
    /// The entity has new events, and has deleted all earlier ones. Delete your copies of them.
    Rewritten,
    /// The entity was deleted with its events.
    Erased,
}

/// One event of a [`FeedChange`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FeedEvent {
    /// Its number in the entity's history.
    pub sequence: u64,
    /// The type that [`Published::event`](quorate_entity::Published::event) has given it.
    pub event_type: String,
    /// The data that this function has given it.
    pub data: FeedJson,
}

/// Well-formed JSON, with all digits of its numbers. In JSON it is serialized as the value itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FeedJson(Box<str>);

impl FeedChange {
    /// An upper bound of its size as JSON, in bytes.
    pub(super) fn bytes(&self) -> usize {
        let event = |event: &FeedEvent| EVENT_FRAME_BYTES + escaped_bytes(&event.event_type) + event.data.0.len();
        let state = self.state.as_ref().map_or(0, |state| state.0.len());
        let names = escaped_bytes(&self.entity_type) + escaped_bytes(&self.id);
        CHANGE_FRAME_BYTES + names + state + self.events.iter().map(event).sum::<usize>()
    }

    /// Leaves out the events, and then the state, until the change fits.
    pub(super) fn cut_to(&mut self, bytes: usize) {
        if self.bytes() > bytes && !self.events.is_empty() {
            (self.events, self.events_missing) = (Vec::new(), true);
        }
        if self.bytes() > bytes {
            (self.state, self.state_missing) = (None, true);
        }
    }
}

fn escaped_bytes(text: &str) -> usize {
    text.bytes().map(|byte| if byte < b' ' || byte == b'"' || byte == b'\\' { 6 } else { 1 }).sum()
}

impl FeedJson {
    /// The JSON as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Reads the JSON, for example as a [`serde_json::Value`].
    ///
    /// # Errors
    /// It does not have the shape of `T`.
    pub fn parse<T: DeserializeOwned>(&self) -> Result<T, serde_json::Error> {
        serde_json::from_str(&self.0)
    }
}

impl From<Box<RawValue>> for FeedJson {
    fn from(json: Box<RawValue>) -> Self {
        Self(json.into())
    }
}

impl Serialize for FeedJson {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match serializer.is_human_readable() {
            true => serde_json::from_str::<&RawValue>(&self.0).map_err(S::Error::custom)?.serialize(serializer),
            false => serializer.serialize_str(&self.0),
        }
    }
}

impl<'de> Deserialize<'de> for FeedJson {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match deserializer.is_human_readable() {
            true => Box::<RawValue>::deserialize(deserializer).map(Self::from),
            false => Box::<str>::deserialize(deserializer).map(Self),
        }
    }
}
