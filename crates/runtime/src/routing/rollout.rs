//! Settles a command of which its owner knows only a part.
//!
//! NOTHING-IS-DROPPED: an owner never ignores a field. It returns its reading of the command, and the sender decides:
//!
//! | the rest of the command | the sender |
//! |---|---|
//! | has only default values, or was removed by a later build | sends the owner's reading |
//! | needs a later build that may own the shard | moves the shard there, and sends the command again |
//! | is stored, and has only blank values of a build that no member runs any more | warns, and sends the owner's reading |
//! | needs a build with higher versions, or that no replica runs | reports `TooOld` |
//!
//! The sender decides, because only it knows whether the missing fields have their defaults. A timer or a tell does not
//! name the build that has stored it. So after a rollback, a build cannot tell a field that it has removed from one
//! that its successor has added. It holds back such a command unless the field is blank. The next deploy ends that.

use super::{
    router::Router,
    shard_requests::{HandOver, KeepForLaterBuild},
};
use crate::{
    catalog::{Builds, CATALOG_ID, Catalog},
    request::{Cause, CommandRequest, Consistency, PartlyRead, Query, QueryReply, QueryRequest},
};
use quorate_entity::{Entity, EntityKey, GroupId, Versioned, codec, compare::Loss};
use std::sync::Arc;
use tokio::time::Instant;

/// The next step for a command that was read in part.
pub(super) enum Next {
    Send(Versioned),
    /// The same command may succeed soon.
    Repeat,
    Refuse,
}

/// `build` is that of the owner.
pub(super) async fn settle_reading(
    router: &Router,
    group: GroupId,
    request: &CommandRequest,
    (read, build): (PartlyRead, u64),
    deadline: Instant,
) -> Next {
    let (command, known) = (&request.command, router.registry().entity_type(&request.key.entity_type));
    // Any build may have stored a timer or a tell.
    let judge = known.filter(|known| request.cause == Cause::Client || known.partly_read(command).is_none());
    if judge.is_some_and(|known| known.is_same_command(command, &read.command)) {
        return Next::Send(read.command);
    }
    let Some(builds) = latest_builds(router, deadline).await else { return Next::Repeat };
    let Some(later) = builds.after(build) else { return Next::Repeat };
    let own = router.registry().build_id();
    let is_removed = match judge {
        Some(_) => later.iter().all(|later| later.id != own),
        None => !builds.may_have_successor(build),
    };
    if is_removed && read.command.version == command.version {
        return Next::Send(read.command);
    }
    let (linked, replicas) = (router.linked_nodes(), router.placement(group).map(|placement| placement.replicas));
    let standing = builds.running().find(|running| running.id == build).map(|owner| builds.standing_of(owner));
    let candidates = replicas.unwrap_or_default().into_iter().filter(|node| linked.contains(node));
    let newest = candidates
        .filter(|node| Some(builds.standing(*node)) >= standing && router.registry().settings.may_own(*node))
        .filter_map(|node| Some((later.iter().position(|later| builds.of(node) == Some(later))?, node)))
        .max();
    let Some((_, to)) = newest else {
        if judge.is_some() || read.loss == Loss::Values || builds.runs_successor(build) {
            return Next::Refuse;
        }
        tracing::warn!(entity = %request.key, "a timer or a tell loses the blank fields of a build that was taken back");
        return Next::Send(read.command);
    };
    _ = router.ask_node(to, group, KeepForLaterBuild, deadline).await;
    _ = router.try_owner(group, &HandOver { to }, 0, deadline).await;
    Next::Repeat
}

/// A copy of the catalog may lack a build that has just started.
async fn latest_builds(router: &Router, deadline: Instant) -> Option<Arc<Builds>> {
    let key = EntityKey::new(Catalog::TYPE, CATALOG_ID).ok()?;
    let request = QueryRequest { key, query: Query::State, consistency: Consistency::Linearizable };
    let timeout = deadline.saturating_duration_since(Instant::now());
    let Ok(QueryReply::State(stored)) = router.query(request, timeout).await else { return None };
    let state = codec::decode_as::<Catalog, <Catalog as Entity>::State>("state", &stored.state?.bytes).ok()?;
    Some(router.with_own_build(state.later.builds.clone()))
}
