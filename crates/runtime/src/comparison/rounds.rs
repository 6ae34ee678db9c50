//! Makes the replicas of a group scan their rows at the same log entry, so that their digests can be compared.
//!
//! ```text
//! choose an entry that is just ahead ─▶ every replica pins its rows there ─▶ every replica scans them
//! ```
//!
//! A round writes nothing to the log, so an idle group stays at rest. Any replica may begin one. It is postponed
//! while one of the nodes scans another shard, because a result counts most if all replicas have one.

use super::{
    ASK_TIMEOUT, ask, compare, gather,
    requests::{self, CompareAnswer, CompareAsk, Evidence},
    scans::{LastScan, PIN_WAIT, Scans},
    turn::ScanTurn,
};
use crate::{
    owner::ShardHost,
    probe::{self, Point},
    replication::Machine as _,
    resharding::shard::awaits_comparison,
    routing::InCluster,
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
/// A node begins no round for this many intervals after one was postponed. The pins of that round end meanwhile.
const POSTPONED_INTERVALS: u32 = 20;
/// A resharding repeats a scan that has failed after this time.
const MOVE_RETRY_PAUSE: Duration = Duration::from_secs(2);

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Round {
    Ended,
    /// A node scans another shard.
    Postponed,
}

/// Begins the rounds that are due, one after the other.
pub async fn run(member: InCluster) {
    let interval = member.config.shard.audit_interval;
    let turn = ScanTurn::of(&member.router);
    while !interval.is_zero() {
        // The random part keeps the nodes from beginning the same round together.
        sleep(interval.mul_f64(0.5 + rand::random::<f64>())).await;
        let mut groups: Vec<_> = member.router.hosts().iter().map(|host| host.group().id()).collect();
        groups.sort_unstable();
        let replicas = u32::try_from(groups.len()).unwrap_or(u32::MAX);
        for group in groups {
            if let Some(host) = member.router.host(group).filter(|host| is_due(host, &turn, interval, replicas)) {
                if round(&member, &host).await == Round::Postponed {
                    sleep(interval.saturating_mul(POSTPONED_INTERVALS)).await;
                }
                while Scans::of(&host).is_running() && !host.is_stopped() {
                    drop(turn.take().await);
                    sleep(interval.min(Duration::from_millis(50))).await;
                }
            }
        }
    }
}

/// Compares the replicas of the shards that a resharding has copied from this node.
pub async fn run_for_moves(member: InCluster) {
    let mut layouts = member.router.layouts();
    while layouts.wait_for(|layouts| layouts.next.is_some()).await.is_ok() {
        sleep(MOVE_TICK).await;
        let hosts = member.router.serving_hosts();
        join_all(hosts.iter().map(|host| compare_parent(&member, host))).await;
    }
}

/// Collects the result of the last round, and begins another one if that is not enough.
async fn compare_parent(member: &InCluster, host: &ShardHost) {
    let has_just_failed = |last: LastScan| last.has_failed && last.ended.elapsed() < MOVE_RETRY_PAUSE;
    let scans = Scans::of(host);
    if scans.is_running() || scans.last().is_some_and(has_just_failed) || !awaits_comparison(host) {
        return;
    }
    let is_undecided = compare(member, host).await.is_urgent;
    if !is_undecided && awaits_comparison(host) {
        round(member, host).await;
    }
}

/// A replica's rows are compared when it has opened or installed them, and then regularly.
fn is_due(host: &ShardHost, turn: &ScanTurn, interval: Duration, replicas: u32) -> bool {
    let has_digest = host.machine().standing(|standing| standing.digest.is_some());
    let scans = Scans::of(host);
    let has_rested =
        scans.last().is_none_or(|last| last.ended.elapsed() >= pause_after(last, has_digest, interval, replicas));
    let is_free = !scans.is_running() && !turn.is_taken();
    has_rested && is_free && !host.machine().is_barred() && host.leadership().leader.is_some()
}

/// The pauses leave each node without a scan for most of the time, so that every group finds all its nodes free.
fn pause_after(last: LastScan, has_digest: bool, interval: Duration, replicas: u32) -> Duration {
    if !has_digest && !last.has_failed {
        return last.worked;
    }
    let pause = last.took.saturating_mul(SCAN_SHARE - 1).saturating_mul(replicas);
    pause.max(interval.saturating_mul(INTERVALS))
}

pub(super) async fn round(member: &InCluster, host: &ShardHost) -> Round {
    let links = member.links();
    let mut peers = host.group().voters();
    peers.retain(|peer| is_up(&links, *peer));
    let mut evidence = gather(member, host, &peers).await;
    evidence.retain(|_, theirs| !theirs.is_barred);
    if evidence.is_empty() || evidence.values().any(|theirs| theirs.is_scanning) {
        return Round::Ended;
    }
    evidence.insert(member.node, requests::evidence(host));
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
        let answered = |wanted: CompareAnswer| {
            let alike = nodes.iter().zip(&answers).filter(|(_, answer)| answer.as_ref() == Some(&wanted));
            alike.map(|(node, _)| *node).collect::<Vec<NodeId>>()
        };
        let (pinned, declined) = (answered(CompareAnswer::Done), answered(CompareAnswer::Declined));
        // A replica that has the entry declines because of another scan. One that is behind is left out, and begins a
        // round of its own later.
        let has_entry = |theirs: &Evidence| theirs.hash.now.index >= index && !theirs.is_barred;
        let is_busy = declined.contains(&member.node) && has_entry(&requests::evidence(host));
        if is_busy || gather(member, host, &declined).await.values().any(has_entry) {
            return Round::Postponed;
        }
        if pinned.len() > 1 && pinned.contains(&member.node) {
            probe::pause(Point::ScansRows, member.node).await;
            join_all(pinned.into_iter().map(|node| ask(member, host, node, CompareAsk::Scan { index }, ASK_TIMEOUT)))
                .await;
        }
        break;
    }
    Round::Ended
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scans_leave_a_node_free_for_most_of_the_time_also_after_a_revoked_pin() {
        let (second, hour) = (Duration::from_secs(1), Duration::from_secs(3600));
        let last = LastScan { ended: tokio::time::Instant::now(), worked: second, took: hour, has_failed: false };
        assert_eq!(pause_after(last, true, second, 6), hour * 24);
        assert_eq!(pause_after(last, false, second, 6), second, "its rows were replaced");
        assert_eq!(pause_after(LastScan { has_failed: true, ..last }, false, second, 6), hour * 24);
    }
}
