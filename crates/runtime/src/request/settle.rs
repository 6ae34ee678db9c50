//! Requests that wait at an owner until an entity has settled.

use super::{CommandReply, CommandRequest, StoredEvent};
use quorate_entity::EntityKey;
use serde::{Deserialize, Serialize};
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
    pub events: Option<Vec<StoredEvent>>,
    /// The time between the command's reply and this one.
    pub waited: Duration,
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
