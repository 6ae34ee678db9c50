//! Remembers the stored things that an owner's build cannot read, for the status of a rollout.

use crate::{
    replica::{ShardMachine, applied::dead_letters::shorten},
    request::{CommandReply, Unavailable},
};
use parking_lot::Mutex;
use quorate_entity::EntityKey;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, time::Duration};
use tokio::time::Instant;

/// A refused timer or tell is tried again sooner than this. Otherwise it has been delivered or given up.
const REFUSAL_KEPT: Duration = Duration::from_secs(15);
/// Maximum number of entities, and of timers and tells, that a shard reports.
const REPORTED_MAX: usize = 5;

/// A stored thing that an owner's build cannot read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unreadable {
    /// The entity with the event, or the receiver of the timer or tell.
    pub entity: EntityKey,
    /// The kind of the thing.
    pub what: UnreadablePart,
    /// The cause.
    pub error: String,
}

/// The kind of a thing that an owner cannot read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub enum UnreadablePart {
    /// An event of the entity.
    Event,
    /// The command of a timer.
    Timer,
    /// The command of a tell.
    Tell,
}

/// The timers and tells that a shard could not deliver lately, because their receivers cannot read them.
#[derive(Default)]
pub struct UnreadCommands(Mutex<BTreeMap<(EntityKey, UnreadablePart), (Instant, String)>>);

impl UnreadCommands {
    /// Notes the reply to an attempt.
    pub fn note(&self, receiver: &EntityKey, what: UnreadablePart, reply: &CommandReply) {
        use Unavailable::{Invalid, TooOld, UnknownCommand, UnknownType};
        if let CommandReply::Unavailable(
            why @ (Invalid { .. } | TooOld { .. } | UnknownCommand { .. } | UnknownType { .. }),
        ) = reply
        {
            let (mut unread, key) = (self.0.lock(), (receiver.clone(), what));
            unread.retain(|_, (at, _)| at.elapsed() < REFUSAL_KEPT);
            if unread.len() < REPORTED_MAX || unread.contains_key(&key) {
                unread.insert(key, (Instant::now(), shorten(why.to_string())));
            }
        }
    }

    /// These commands, and some entities with events that the build cannot read.
    pub fn report(&self, machine: &ShardMachine) -> Vec<Unreadable> {
        let mut entities: Vec<EntityKey> = machine.look(|state| state.with_unknown_events().cloned().collect());
        entities.sort_unstable();
        let event = |entity| {
            let error = "the owner's build cannot decode it".into();
            Unreadable { entity, what: UnreadablePart::Event, error }
        };
        let mut found: Vec<_> = entities.into_iter().take(REPORTED_MAX).map(event).collect();
        for ((entity, what), (at, error)) in &*self.0.lock() {
            if at.elapsed() < REFUSAL_KEPT {
                found.push(Unreadable { entity: entity.clone(), what: *what, error: error.clone() });
            }
        }
        found
    }
}
