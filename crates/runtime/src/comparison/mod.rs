//! Compares each replica of this node with the other replicas of its group, and acts on the result.
//!
//! ```text
//! the peers' evidence ─▶ verdict ─▶ a majority agrees against this replica: bar it ─▶ ask the leader for a refill
//!                               └─▶ replicas differ without a majority: report it, and delete nothing
//! ```
//!
//! Each replica judges only itself. No election waits for a comparison.

mod replicas;
pub mod requests;
pub mod rounds;
mod scans;
#[cfg(test)]
mod tests;
mod turn;
mod verdict;

pub use replicas::{RefillError, Replicas};
pub use scans::Scans;

use crate::{
    clock::now_ms,
    owner::ShardHost,
    probe::{self, Point},
    replica::integrity::standing::{Aspect, Difference, Standing},
    replication::Machine as _,
    resharding::coordinator::cancel_for_barred,
    routing::InCluster,
};
use futures::future::join_all;
use quorate_entity::NodeId;
use quorate_telemetry::names;
use requests::{CompareAnswer, CompareAsk, Evidence};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::time::{Instant, sleep};
use verdict::{Relation, Witnesses};

const ASK_TIMEOUT: Duration = Duration::from_secs(1);
/// Interval of the comparisons while something is wrong or undecided.
const URGENT_INTERVAL: Duration = Duration::from_millis(250);
const ASPECTS: [Aspect; 3] = [Aspect::Hash, Aspect::Rows, Aspect::Derived];

/// Compares one replica in turn with the node's others, and at once after an election, an installation or a scan. Asks
/// for a refill while it is barred. An audit interval of zero turns the comparisons off.
pub async fn watch(member: InCluster, host: Arc<ShardHost>) {
    let interval = member.config.shard.audit_interval;
    let (mut leadership, mut standing) = (host.group().leadership(), host.machine().watch_standing());
    loop {
        standing.mark_unchanged();
        let is_urgent = if host.machine().is_barred() {
            if cancel_for_barred(&member, &host).await {
                ask_for_refill(&member, &host).await;
            }
            true
        } else {
            !interval.is_zero() && compare(&member, &host).await.is_urgent
        };
        let replicas = u32::try_from(member.router.hosts().len()).unwrap_or(u32::MAX);
        let pause = if is_urgent { URGENT_INTERVAL } else { interval.saturating_mul(replicas) };
        tokio::select! {
            () = sleep(pause), if !pause.is_zero() => {}
            Ok(()) = leadership.changed() => {}
            // The machine outlives this Tokio task.
            _ = standing.changed() => {}
        }
    }
}

/// The result of a comparison.
pub struct Comparison {
    evidence: BTreeMap<NodeId, Evidence>,
    /// True if something is wrong, or a result is about to come.
    is_urgent: bool,
}

impl Comparison {
    /// True if the peer's rows can be compared, and were not since they were opened or installed.
    pub fn awaits_scan(&self, member: &InCluster, peer: NodeId) -> bool {
        let has_digest = self.evidence.get(&peer).is_some_and(|theirs| theirs.digest.is_some());
        !has_digest && member.peers.was_linked(peer)
    }

    pub fn has_answered(&self, peer: NodeId) -> bool {
        self.evidence.contains_key(&peer)
    }
}

/// Compares a replica with the voters of its group, and records the result in its standing.
pub async fn compare(member: &InCluster, host: &ShardHost) -> Comparison {
    let (me, voters) = (member.node, host.group().voters());
    let mut evidence = gather(member, host, &voters).await;
    let generation = evidence.entry(me).or_insert(requests::evidence(host)).generation;
    let witnesses = Witnesses { voters: &voters, evidence: &evidence };
    let pairs = evidence.keys().filter(|peer| **peer != me).flat_map(|peer| ASPECTS.map(|aspect| (*peer, aspect)));
    let relations: BTreeMap<_, _> = pairs.map(|(peer, of)| ((peer, of), witnesses.relation(me, peer, of))).collect();
    let is_same = |voter: &NodeId| *voter == me || relations.get(&(*voter, Aspect::Rows)) == Some(&Relation::Same);
    let is_agreed = witnesses.agree_with(me);
    host.machine().change_standing(generation, |standing| {
        note(standing, host, &witnesses, &relations);
        if is_agreed {
            standing.agreed_at = standing.agreed_at.max(evidence[&me].digest.map(|digest| digest.index));
        }
        false
    });
    let against_me = relations.iter().find_map(|((_, aspect), relation)| match relation {
        Relation::Differ { index, wrong } if *wrong == Some(me) => Some((*aspect, *index)),
        _ => None,
    });
    let stored = match against_me {
        Some((aspect, index)) => {
            probe::reached(Point::IsOutvoted, me);
            host.machine().bar(generation, reason(aspect, index)).await
        }
        None if voters.len() > 1 && voters.iter().all(is_same) => host.machine().confirm(generation).await,
        None => Ok(()),
    };
    if let Err(error) = stored {
        tracing::error!(shard = %host.shard(), %error, "the result of a comparison cannot be stored");
    }
    let is_awaited = |theirs: &Evidence| theirs.is_scanning && !Scans::of(host).is_running();
    Comparison {
        is_urgent: host.machine().standing(Standing::knows_of_wrong_rows) || evidence.values().any(is_awaited),
        evidence,
    }
}

/// Updates the differences. One stands until a comparison shows none, or the other replica has other rows or is gone.
fn note(
    standing: &mut Standing,
    host: &ShardHost,
    Witnesses { voters, evidence }: &Witnesses<'_>,
    relations: &BTreeMap<(NodeId, Aspect), Relation>,
) {
    let (me, shard) = (host.group().me(), host.shard());
    let is_barred = |peer: &NodeId| evidence.get(peer).map_or(standing.barred_peers.contains(peer), |e| e.is_barred);
    standing.barred_peers = voters.iter().copied().filter(|voter| *voter != me && is_barred(voter)).collect();
    standing.differences.retain(|(peer, aspect), known| {
        let has_same_rows = evidence.get(peer).is_none_or(|theirs| theirs.generation == known.generation);
        voters.contains(peer) && has_same_rows && relations.get(&(*peer, *aspect)) != Some(&Relation::Same)
    });
    for (&(peer, aspect), relation) in relations {
        let Relation::Differ { index, wrong } = *relation else { continue };
        // An app whose `evolve` is not deterministic has no majority, and no backup contains its states.
        if aspect == Aspect::Derived && wrong.is_none() {
            continue;
        }
        if !standing.differs_from(peer) {
            metrics::counter!(names::INVARIANT_VIOLATIONS, "invariant" => "state_hash").increment(1);
            let peer = host.group().name_of(peer);
            tracing::error!(%shard, peer, index, ?aspect, "this node's replica and its peer's differ");
        }
        let generation = evidence.get(&peer).map_or(0, |theirs| theirs.generation);
        let found = Difference { index, found_at_ms: now_ms(), generation, is_decided: false };
        standing.differences.entry((peer, aspect)).or_insert(found).is_decided |= wrong == Some(peer);
    }
    for ((peer, _), known) in &mut standing.differences {
        known.is_decided |= standing.barred_peers.contains(peer);
    }
    if standing.is_disputed() {
        probe::reached(Point::Disputes, None);
    }
}

fn reason(aspect: Aspect, index: u64) -> String {
    let what = match aspect {
        Aspect::Hash => "running hash differs",
        Aspect::Rows => "rows differ",
        Aspect::Derived => "states, lists or indexes differ",
    };
    format!("its {what} from the majority's after entry {index}")
}

/// The evidence of the other nodes among `voters`, as far as they answer.
async fn gather(member: &InCluster, host: &ShardHost, voters: &[NodeId]) -> BTreeMap<NodeId, Evidence> {
    let evidence_of = async |peer: NodeId| match ask(member, host, peer, CompareAsk::Look, ASK_TIMEOUT).await? {
        CompareAnswer::Evidence(evidence) => Some((peer, evidence)),
        _ => None,
    };
    let peers = voters.iter().copied().filter(|voter| *voter != member.node);
    join_all(peers.map(evidence_of)).await.into_iter().flatten().collect()
}

async fn ask_for_refill(member: &InCluster, host: &ShardHost) {
    if let Some(leader) = host.not_owner() {
        ask(member, host, leader, CompareAsk::Refill { to: member.node }, ASK_TIMEOUT).await;
    }
}

/// Asks a node, which may be this one, about its replica of the host's group. `None` if it does not answer.
async fn ask(
    member: &InCluster,
    host: &ShardHost,
    node: NodeId,
    ask: CompareAsk,
    timeout: Duration,
) -> Option<CompareAnswer> {
    member.router.ask_node(node, host.group().id(), ask, Instant::now() + timeout).await.ok()
}
