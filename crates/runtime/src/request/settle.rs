//! Requests that wait at an owner until an entity has settled.

use super::{CommandReply, CommandRequest, short_list};
use quorate_entity::EntityKey;
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;
use std::time::Duration;

/// A command, and the wait for its consequences.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SettleRequest {
    pub command: CommandRequest,
    /// The owner also waits for the entity's tells to entities of this type.
    pub receivers: String,
    /// The wait ends this long after the request has arrived.
    pub wait_ms: u64,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SettleReply {
    pub reply: CommandReply,
    /// The events after the command. `None` unless the entity and its tells are known to have settled.
    pub events: Option<Vec<LaterEvent>>,
    /// The time between the command's reply and this one.
    pub waited: Duration,
}

/// Has the bytes of a [`super::StoredEvent`]. Most events after a command are a few bytes long.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LaterEvent {
    pub sequence: u64,
    pub at_ms: u64,
    pub version: u16,
    #[serde(with = "short_list")]
    pub bytes: SmallVec<u8, 16>,
}

/// Waits for the tells that an entity has sent to entities of the type `receivers`, up to its `version`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ToldRequest {
    pub from: EntityKey,
    pub version: u64,
    pub receivers: String,
    pub wait_ms: u64,
}

impl From<CommandReply> for SettleReply {
    fn from(reply: CommandReply) -> Self {
        Self { reply, events: None, waited: Duration::ZERO }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::request::StoredEvent;
    use quorate_entity::{Versioned, wire};

    #[test]
    fn later_event_has_the_bytes_of_a_stored_one() {
        for bytes in [vec![], vec![255; 3], (0..=255).collect()] {
            let stored = StoredEvent { sequence: 300, at_ms: 1 << 40, event: Versioned { version: 2, bytes } };
            let sent = wire::encode("event", &stored).unwrap();
            let later: LaterEvent = wire::decode("event", &sent).unwrap();
            assert_eq!((later.sequence, later.version, &later.bytes[..]), (300, 2, &stored.event.bytes[..]));
            assert_eq!(wire::encode("event", &later).unwrap(), sent);
        }
    }
}
