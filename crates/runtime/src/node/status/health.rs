//! Tracks shards without a quorum or with missing replicas, and since when.
//!
//! A node judges by its links, its own replicas and the shard map that it knows. So it needs no quorum for this, and
//! other nodes may come to another result.

use crate::{
    catalog::{Member, Placement},
    clock::millis,
    comparison::requests::replica_statuses,
    node::{
        every_second::{every_second, next_check},
        types::{ShardProblem, ShardStatus},
    },
    owner::ShardHost,
    routing::InCluster,
};
use parking_lot::Mutex;
use quorate_entity::{NodeId, ShardId};
use quorate_net::transport::is_up;
use quorate_telemetry::names;
use std::{collections::HashMap, sync::Arc};
use tokio::time::Instant;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Problem {
    /// Too few voters are up, none of them leads, or the leader cannot commit: the shard accepts no writes.
    WithoutQuorum,
    /// The number of voters that are up is below the intended number of replicas.
    UnderReplicated,
}

/// The start time of each present problem.
#[derive(Clone, Default)]
pub struct Health(Arc<Mutex<HashMap<(ShardId, Problem), Instant>>>);

impl Health {
    /// Records if a shard has a problem now. Returns how long it has had it, in milliseconds.
    fn note(&self, shard: ShardId, problem: Problem, stands: bool) -> Option<u64> {
        let mut known = self.0.lock();
        if !stands {
            known.remove(&(shard, problem));
            return None;
        }
        let since = *known.entry((shard, problem)).or_insert_with(Instant::now);
        Some(millis(since.elapsed()))
    }
}

/// The status of every shard. Records in `health` when a problem begins or ends.
pub fn shards(member: &InCluster, health: &Health) -> Vec<ShardStatus> {
    let (routes, view, links) = (member.router.routes(), member.view.get(), member.links());
    let mut placements: Vec<&Placement> = routes.placements.values().filter(|p| routes.layout.has(p.group)).collect();
    placements.sort_unstable_by_key(|p| p.group);
    // In a cluster smaller than the replication factor, every node has a replica.
    let staying = view.members.len().saturating_sub(view.leaving.len());
    let replicas_wanted = usize::from(view.replication_factor).min(staying);
    let status = |placement: &Placement| {
        let group = placement.group;
        let mut status = shard_status(placement, member.router.owner(group), member.router.host(group));
        let voters = if status.voters.is_empty() { &status.replicas } else { &status.voters };
        let host = member.router.host(group);
        let reached = || voters.iter().filter(|voter| **voter == member.node || is_up(&links, **voter));
        let up = reached().count();
        let needs_snapshot = |voter: NodeId| host.as_ref().is_some_and(|host| host.group().needs_snapshot(voter));
        let filled = reached().filter(|voter| !needs_snapshot(**voter)).count();
        let is_stalled = host.as_ref().is_some_and(|host| host.group().is_stalled());
        let has_quorum = up * 2 > voters.len() && !is_stalled && (status.voters.is_empty() || status.owner.is_some());
        let note = |problem, stands| health.note(status.shard, problem, stands);
        let without_quorum_ms = note(Problem::WithoutQuorum, !has_quorum);
        let under_replicated_ms = note(Problem::UnderReplicated, filled < replicas_wanted);
        (status.without_quorum_ms, status.under_replicated_ms) = (without_quorum_ms, under_replicated_ms);
        status
    };
    placements.into_iter().map(status).collect()
}

fn shard_status(placement: &Placement, owner: Option<NodeId>, host: Option<Arc<ShardHost>>) -> ShardStatus {
    let lag = host.as_ref().map(|h| h.lag());
    ShardStatus {
        shard: placement.group.shard(),
        replicas: placement.replicas.clone(),
        voters: host.as_ref().map_or_else(Vec::new, |h| h.group().voters()),
        owner,
        term: host.as_ref().map_or(0, |h| h.leadership().term),
        applied_index: lag.as_ref().map(|l| l.applied_index),
        first_log_index: host.as_ref().map(|h| h.group().purged_index().map_or(0, |purged| purged + 1)),
        last_log_index: lag.as_ref().map(|l| l.last_log_index),
        outbox: host.as_ref().map_or(0, |h| h.machine().outbox_len()),
        active_entities: host.as_ref().map_or(0, |h| h.active_entities()),
        without_quorum_ms: None,
        under_replicated_ms: None,
    }
}

/// The shards with a problem. `for_ms` selects the field with its duration.
pub fn having(shards: &[ShardStatus], for_ms: impl Fn(&ShardStatus) -> Option<u64>) -> Vec<ShardProblem> {
    let problem = |status: &ShardStatus| Some(ShardProblem { shard: status.shard, for_ms: for_ms(status)? });
    shards.iter().filter_map(problem).collect()
}

/// Checks the shards every second and whenever a link changes, until the node stops. So the metrics are current, and
/// the start of a problem does not depend on requests.
pub async fn watch(me: InCluster, health: Health) {
    let (mut tick, mut links) = (every_second(), me.watch_links());
    while next_check(&mut tick, &mut links).await {
        let shards = shards(&me, &health);
        let count = |has: &dyn Fn(&ShardStatus) -> bool| shards.iter().filter(|shard| has(shard)).count() as f64;
        metrics::gauge!(names::SHARDS_WITHOUT_QUORUM).set(count(&|shard| shard.without_quorum_ms.is_some()));
        metrics::gauge!(names::SHARDS_UNDER_REPLICATED).set(count(&|shard| shard.under_replicated_ms.is_some()));
        metrics::gauge!(names::SHARDS_OWNED).set(count(&|shard| shard.owner == Some(me.node)));
        let is_held = me.router.serving_hosts().iter().any(|host| host.machine().hold().is_set());
        metrics::gauge!(names::HELD).set(u8::from(is_held));
        let replicas = replica_statuses(&me.router);
        metrics::gauge!(names::REPLICAS_BARRED).set(replicas.iter().filter(|one| one.bar.is_some()).count() as f64);
        metrics::gauge!(names::REPLICAS_DISPUTED).set(replicas.iter().filter(|one| one.is_disputed).count() as f64);
        let is_down = |member: &Member| member.node != me.node && !me.peers.transport.is_linked(member.node);
        let links_down = me.view.members().into_iter().filter(is_down).count();
        metrics::gauge!(names::LINKS_DOWN).set(links_down as f64);
        metrics::gauge!(names::REPLICATION_LAG).set(replication_lag(&me) as f64);
    }
}

/// The highest number of log entries that a linked replica of this node's shards lacks. New replicas do not count until
/// they vote.
fn replication_lag(me: &InCluster) -> u64 {
    let links = me.links();
    let lag = |host: &Arc<ShardHost>| {
        let (lag, voters) = (host.lag(), host.group().voters());
        let followers = lag.matched.iter().filter(|(peer, _)| voters.contains(peer) && is_up(&links, **peer));
        followers.map(|(_, matched)| lag.last_log_index.saturating_sub(*matched)).max()
    };
    me.router.hosts().iter().filter_map(lag).max().unwrap_or(0)
}
