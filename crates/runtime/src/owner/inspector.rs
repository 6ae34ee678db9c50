//! The owner's part of the inspector: it answers questions about entities, and records their rejected tells.

use super::{
    inspection::{PAGE_MAX, TaskStatus, job_status},
    session::Session,
};
use crate::{
    features::Feature,
    replica::{
        applied::{AppliedState, Delivery, ListedId, RejectedTell, Timers, dead_letters::shorten},
        entry::{Change, Item},
        registry::{EntityType, json::variant_name},
    },
};
use quorate_entity::{EntityKey, Versioned};
use quorate_storage::Error;
use serde::{Deserialize, Serialize};

/// Maximum number of timers, of tells and of jobs that are shown for an entity. An answer has one more, to show that
/// the list is cut.
pub const PENDING_MAX: usize = 50;
/// A larger command is not shown, so that an answer fits into one message.
const COMMAND_BYTES_MAX: usize = 4 << 10;

/// A question of the inspector. It needs [`Feature::Inspector`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum InspectorAsk {
    /// The ids of a type that follow `after`.
    Ids {
        entity_type: String,
        after: String,
        limit: u32,
    },
    Refusals(EntityKey),
    /// Every shard gets it, because each may have tells to the entity.
    Pending(EntityKey),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum InspectorAnswer {
    Ids(Vec<ListedId>),
    Refusals(Refusals),
    Pending(StoredPending),
}

/// The reasons why commands to an entity have had no effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusals {
    /// True if its state violates an invariant.
    pub is_frozen: bool,
    /// True if an operator has stopped it.
    pub is_stopped: bool,
    /// The last tells that it has rejected, newest first.
    pub rejected_tells: Vec<RejectedTell>,
}

/// The timers, tells and jobs of an entity in one shard.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct StoredPending {
    pub timers: Vec<PendingTimer<Versioned>>,
    pub tells: Vec<PendingTell<Versioned>>,
    pub jobs: Vec<TaskStatus>,
}

/// A timer that has not fired. `C` is the form of its command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingTimer<C> {
    /// Identifies the timer within its entity.
    pub name: String,
    /// The due time, in milliseconds since the epoch.
    pub at_ms: u64,
    /// `None` if the command cannot be shown.
    pub command: Option<C>,
}

/// A tell that waits for its delivery. `C` is the form of its command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingTell<C> {
    /// The sender.
    pub from: EntityKey,
    /// The receiver.
    pub to: EntityKey,
    /// `None` if the command cannot be shown.
    pub command: Option<C>,
}

pub(super) fn answer(session: &Session, ask: InspectorAsk) -> Result<InspectorAnswer, Error> {
    let machine = &session.machine;
    Ok(match ask {
        InspectorAsk::Ids { entity_type, after, limit } => {
            InspectorAnswer::Ids(ListedId::after(machine, &entity_type, &after, (PAGE_MAX + 1).min(limit as usize))?)
        }
        InspectorAsk::Refusals(key) => InspectorAnswer::Refusals(Refusals {
            is_frozen: machine.auditor().is_frozen(&key),
            is_stopped: machine.is_stopped(&key),
            rejected_tells: machine.look(|state| state.rejected_tells.of(&state.overlay, &key))?,
        }),
        InspectorAsk::Pending(key) => {
            let (mut pending, jobs) = machine.look(|state| pending(state, &key))?;
            pending.jobs.extend(jobs.into_iter().filter_map(|number| job_status(session, number)));
            InspectorAnswer::Pending(pending)
        }
    })
}

/// The log item of a rejected tell. `change` is the empty change that settles the tell.
pub(super) fn rejected_tell(
    session: &Session,
    entity_type: &dyn EntityType,
    change: Change,
    command: &Versioned,
    rejection: &[u8],
) -> Item {
    if !session.others.supports(Feature::Inspector) {
        return Item::Change(change);
    }
    let json = entity_type.json();
    let tell = RejectedTell {
        at_ms: session.clock.now_ms(),
        command: json.command(command).ok().as_ref().and_then(variant_name),
        reason: shorten(json.reason(rejection)),
    };
    Item::RejectedTell { change, tell }
}

/// The timers and tells of an entity, and the numbers of its jobs.
fn pending(state: &AppliedState, key: &EntityKey) -> Result<(StoredPending, Vec<u64>), Error> {
    let mut found = StoredPending::default();
    let mut jobs = Vec::new();
    for (at_ms, timer) in Timers::of(&state.overlay, key, PENDING_MAX + 1)? {
        let command = shown_command(state, key, &timer.command)?;
        found.timers.push(PendingTimer { name: timer.name, at_ms, command });
    }
    for (number, outgoing) in state.outbox.iter() {
        let from = &outgoing.from;
        match &outgoing.delivery {
            Delivery::Tell { to, command } if (from == key || to == key) && found.tells.len() <= PENDING_MAX => {
                let command = shown_command(state, from, command)?;
                found.tells.push(PendingTell { from: from.clone(), to: to.clone(), command });
            }
            Delivery::Task(_) if from == key && jobs.len() <= PENDING_MAX => jobs.push(*number),
            Delivery::Tell { .. } | Delivery::Task(_) => {}
        }
    }
    Ok((found, jobs))
}

/// The effects of an erased entity can outlive it, and their commands may have its data.
fn shown_command(state: &AppliedState, sender: &EntityKey, command: &Versioned) -> Result<Option<Versioned>, Error> {
    let is_shown = command.bytes.len() <= COMMAND_BYTES_MAX && state.entity_reader().version_of(sender)? > 0;
    Ok(is_shown.then(|| command.clone()))
}
