//! Makes the replicas of a group scan their rows at the same log entry, so that their digests can be compared.
//!
//! ```text
//! choose an entry that is just ahead ─▶ every replica pins its rows there ─▶ every replica scans them
//! ```
//!
//! A round writes nothing to the log, so an idle group stays at rest. Any replica may begin one.

use super::{ASK_TIMEOUT, ask, compare, gather};
use crate::{
    node::parts::InCluster,
    owner::{
        ShardHost,
        comparison::{CompareAnswer, CompareAsk, PIN_WAIT, REST_FACTOR},
    },
    probe::{self, Point},
    replication::Machine as _,
};
use futures::future::join_all;
use quorate_entity::NodeId;
use quorate_net::transport::is_up;
use std::time::Duration;
use tokio::time::sleep;

/// The rows of a group are compared after this many times `shard.audit_interval`, at the earliest.
const INTERVALS: u32 = 60;
/// Scans run for at most one in this many parts of the time.
const SCAN_SHARE: u32 = 5;
/// Number of entries that one round tries. Each is further ahead.
const ATTEMPTS: usize = 4;
const MOVE_TICK: Duration = Duration::from_millis(100);

/// Begins the rounds that are due, one after the other.
pub(in crate::node) async fn run(member: InCluster, interval: Duration) {
    while !interval.is_zero() {
        // The random part keeps the nodes from beginning the same round together.
        sleep(interval.mul_f64(0.5 + rand::random::<f64>())).await;
        let mut groups: Vec<_> = member.router.hosts().iter().map(|host| host.group().id()).collect();
        groups.sort_unstable();
        let replicas = u32::try_from(groups.len()).unwrap_or(u32::MAX);
        for group in groups {
            if let Some(host) = member.router.host(group).filter(|host| is_due(host, interval, replicas)) {
                round(&member, &host).await;
                while host.scans().is_running() && !host.is_stopped() {
                    sleep(interval.min(Duration::from_millis(50))).await;
                }
            }
        }
    }
}

/// Compares the replicas of the shards that a move to more shards has copied from this node.
pub(in crate::node) async fn run_for_moves(member: InCluster) {
    let mut layouts = member.router.layouts();
    while layouts.wait_for(|layouts| layouts.next.is_some()).await.is_ok() {
        sleep(MOVE_TICK).await;
        let hosts = member.router.serving_hosts();
        join_all(hosts.iter().map(|host| compare_parent(&member, host))).await;
    }
}

/// Collects the result of the last round, and begins another one if that is not enough.
async fn compare_parent(member: &InCluster, host: &ShardHost) {
    if host.scans().is_running() || !host.awaits_comparison() {
        return;
    }
    let is_undecided = compare(member, host).await.is_urgent;
    if !is_undecided && host.awaits_comparison() {
        round(member, host).await;
    }
}

/// A replica's rows are compared when it has opened or installed them, and then regularly.
fn is_due(host: &ShardHost, interval: Duration, replicas: u32) -> bool {
    let has_digest = host.machine().standing(|standing| standing.digest.is_some());
    let has_rested = host.scans().last().is_none_or(|(ended, worked)| {
        let for_work = worked.saturating_mul((REST_FACTOR + 1) * (SCAN_SHARE - 1)).saturating_mul(replicas);
        ended.elapsed() >= if has_digest { for_work.max(interval.saturating_mul(INTERVALS)) } else { worked }
    });
    has_rested && !host.scans().is_running() && !host.machine().is_barred() && host.leadership().leader.is_some()
}

pub(super) async fn round(member: &InCluster, host: &ShardHost) {
    let links = member.links();
    let mut peers = host.group().voters();
    peers.retain(|peer| is_up(&links, *peer));
    let mut evidence = gather(member, host, &peers).await;
    evidence.retain(|_, theirs| !theirs.is_barred);
    if evidence.is_empty() || evidence.values().any(|theirs| theirs.is_scanning) {
        return;
    }
    evidence.insert(member.node, host.evidence());
    let mut index = evidence.values().map(|theirs| theirs.hash.now.index).max().unwrap_or(0);
    let nodes: Vec<NodeId> = evidence.into_keys().collect();
    for _ in 0..ATTEMPTS {
        let pins = nodes.iter().map(|node| ask(member, host, *node, CompareAsk::Pin { index }, PIN_WAIT + ASK_TIMEOUT));
        let answers = join_all(pins).await;
        let passed = answers.iter().filter_map(|answer| match answer {
            Some(CompareAnswer::Passed(applied)) => Some(*applied),
            _ => None,
        });
        if let Some(applied) = passed.max() {
            probe::reached(Point::PinsFurtherAhead, None);
            index = applied + 2 * applied.saturating_sub(index);
            continue;
        }
        // A replica that is behind is left out. It begins a round of its own later.
        let pinned = nodes.iter().zip(answers).filter(|(_, answer)| *answer == Some(CompareAnswer::Done));
        let pinned: Vec<NodeId> = pinned.map(|(node, _)| *node).collect();
        if pinned.len() > 1 && pinned.contains(&member.node) {
            probe::pause(Point::ScansRows, member.node).await;
            join_all(pinned.into_iter().map(|node| ask(member, host, node, CompareAsk::Scan { index }, ASK_TIMEOUT)))
                .await;
        }
        return;
    }
}
