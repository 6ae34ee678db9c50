//! Tracks shards without a quorum or with missing replicas, and since when.
//!
//! A node judges by its links, its own replicas and the shard map that it knows. So it needs no quorum for this, and
//! other nodes may come to another result.

use super::{
    every_second::{every_second, next_check},
    status,
    types::{ShardProblem, ShardStatus},
};
use crate::{catalog::Member, comparison::requests::replica_statuses, owner::ShardHost, routing::InCluster};
use parking_lot::Mutex;
use quorate_entity::ShardId;
use quorate_net::transport::is_up;
use quorate_telemetry::names;
use std::{collections::HashMap, sync::Arc};
use tokio::time::Instant;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Problem {
    /// Too few voters are up, none of them leads, or the leader cannot commit: the shard accepts no writes.
    WithoutQuorum,
    /// The number of voters that are up is below the intended number of replicas.
    UnderReplicated,
}

/// The start time of each present problem.
#[derive(Clone, Default)]
pub(super) struct Health(Arc<Mutex<HashMap<(ShardId, Problem), Instant>>>);

impl Health {
    /// Records if a shard has a problem now. Returns how long it has had it, in milliseconds.
    pub fn note(&self, shard: ShardId, problem: Problem, stands: bool) -> Option<u64> {
        let mut known = self.0.lock();
        if !stands {
            known.remove(&(shard, problem));
            return None;
        }
        let since = *known.entry((shard, problem)).or_insert_with(Instant::now);
        u64::try_from(since.elapsed().as_millis()).ok()
    }
}

/// The shards with a problem. `for_ms` selects the field with its duration.
pub(super) fn having(shards: &[ShardStatus], for_ms: impl Fn(&ShardStatus) -> Option<u64>) -> Vec<ShardProblem> {
    let problem = |status: &ShardStatus| Some(ShardProblem { shard: status.shard, for_ms: for_ms(status)? });
    shards.iter().filter_map(problem).collect()
}

/// Checks the shards every second and whenever a link changes, until the node stops. So the metrics are current, and
/// the start of a problem does not depend on requests.
pub(super) async fn watch(me: InCluster, health: Health) {
    let (mut tick, mut links) = (every_second(), me.watch_links());
    while next_check(&mut tick, &mut links).await {
        let shards = status::shards(&me, &health);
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
