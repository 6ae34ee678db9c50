//! The owner's part of a rollout: it keeps the way back open, and remembers the things that it cannot read.

use super::session::Session;
use crate::{
    features::Feature,
    replica::{applied::dead_letters::shorten, registry::EntityType},
    request::{Cause, CommandReply, CommandRequest, Unavailable},
};
use parking_lot::Mutex;
use quorate_entity::EntityKey;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, time::Duration};
use tokio::time::Instant;

/// A later build that has taken a shard for a command keeps it for this time.
pub(super) const KEPT_FOR_LATER_BUILD: Duration = Duration::from_secs(60);
/// A new owner with higher versions waits at most this long for its hand-over to a replica with the lower ones.
const HAND_OVER_PATIENCE: Duration = Duration::from_secs(2);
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
pub(super) struct UnreadCommands(Mutex<BTreeMap<(EntityKey, UnreadablePart), (Instant, String)>>);

impl UnreadCommands {
    /// Notes the reply to an attempt.
    pub(super) fn note(&self, receiver: &EntityKey, what: UnreadablePart, reply: &CommandReply) {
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
}

pub(super) fn unreadable(session: &Session) -> Vec<Unreadable> {
    let mut entities: Vec<EntityKey> =
        session.machine.look(|state| state.entities.with_unknown_events().cloned().collect());
    entities.sort_unstable();
    let event = |entity| {
        let error = "the owner's build cannot decode it".into();
        Unreadable { entity, what: UnreadablePart::Event, error }
    };
    let mut found: Vec<_> = entities.into_iter().take(REPORTED_MAX).map(event).collect();
    for ((entity, what), (at, error)) in &*session.unread.0.lock() {
        if at.elapsed() < REFUSAL_KEPT {
            found.push(Unreadable { entity: entity.clone(), what: *what, error: error.clone() });
        }
    }
    found
}

/// The reply to a command of an app's type that this owner must not decide.
pub(super) fn objection(
    session: &Session,
    entity_type: &dyn EntityType,
    request: &CommandRequest,
) -> Option<CommandReply> {
    if session.began.elapsed() < HAND_OVER_PATIENCE && would_lock_out_a_replica(session) {
        return Some(CommandReply::TryAgain);
    }
    // This build has just made that command from the job's outcome.
    if matches!(request.cause, Cause::Task { .. }) {
        return None;
    }
    let read = entity_type.partly_read(&request.command).filter(|_| session.others.supports(Feature::Rollouts))?;
    Some(CommandReply::PartlyRead { read: Box::new(read), build: session.machine.registry().build_id() })
}

/// NOTHING-IS-DROPPED: refuses to delete events that may have values of a later build.
pub(super) fn check_forgetting(session: &Session, key: &EntityKey) -> Result<(), Unavailable> {
    let may_have_successor = || session.others.builds().may_have_successor(session.machine.registry().build_id());
    match session.machine.ignores_values(key) && may_have_successor() {
        true => Err(Unavailable::owner_too_old(key, "it would delete events with fields that it does not know")),
        false => Ok(()),
    }
}

fn would_lock_out_a_replica(session: &Session) -> bool {
    let (builds, me) = (session.others.builds(), session.group.me());
    let mut voters = session.group.voters().into_iter();
    voters.any(|voter| builds.would_lock_out(me, voter) && session.others.hosting_nodes().contains(&voter))
}
