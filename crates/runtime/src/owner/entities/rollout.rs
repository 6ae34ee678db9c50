//! The owner's part of a rollout: it drops no field of a command, and keeps the way back open.

use crate::{
    features::Feature,
    owner::session::Session,
    replica::registry::EntityType,
    request::{Cause, CommandReply, CommandRequest, Unavailable},
};
use quorate_entity::EntityKey;
use std::time::Duration;
use tokio::time::Instant;

/// A new owner with higher versions waits at most this long for its hand-over to a replica with the lower ones.
const HAND_OVER_WAIT: Duration = Duration::from_secs(2);

/// The reply to a command of an app's type that this owner must not decide. `began` is the start of its session.
pub(super) fn objection(
    session: &Session,
    began: Instant,
    entity_type: &dyn EntityType,
    request: &CommandRequest,
) -> Option<CommandReply> {
    if began.elapsed() < HAND_OVER_WAIT && would_lock_out_a_replica(session) {
        return Some(CommandReply::TryAgain);
    }
    // This build has just made that command from the job's outcome, or from the replies.
    if matches!(request.cause, Cause::Task { .. } | Cause::Replies { .. }) {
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
    voters.any(|voter| builds.would_lock_out(me, voter) && session.others.linked_nodes().contains(&voter))
}
