//! Compares the system clocks of the members, and sets this node's [`ClusterClock`] to
//! the time that the majority of them shows.
//!
//! ```text
//! every second: ask each linked peer for its system clock ─▶ Comparison
//!   a majority agrees, including this node ─▶ use this node's system clock
//!   a majority agrees, without this node   ─▶ use their time, report it, hand the shards over (`leadership`)
//!   no majority                            ─▶ continue with the monotonic clock
//! ```
//!
//! A cluster of one node has no clock to compare with. It accepts a jump of its system clock that lasts.
//!
//! Nodes compare their system clocks, because corrected times would let them confirm each other's error for ever. They
//! ask over the links, because gossip has no round trip from which to measure the delay.

use super::distance::Distance;
use crate::{
    clock::{Clock, ClusterClock, difference_ms},
    node::every_second::{every_second, next_check},
    replication::Service,
    routing::InCluster,
};
use bytes::Bytes;
use futures::{FutureExt as _, future::join_all};
use parking_lot::RwLock;
use quorate_entity::NodeId;
use quorate_net::transport::{Class, is_up};
use quorate_telemetry::names;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::time::Instant;

/// Clocks that differ by more than this do not agree.
const TOLERANCE_MS: u64 = 1000;
/// A node whose clock was wrong gets shards again once its clock differs by no more than this.
const SETTLED_MS: u64 = 500;
/// Smaller differences are not corrected.
const CORRECTION_MIN_MS: u64 = 50;
/// Longer answers are ignored: half of the time for the answer is the possible error of the reading.
const ANSWER_MS_MAX: u64 = 500;
/// Maximum time that owners wait for the first comparison. After it they use this node's system clock.
const FIRST_COMPARISON_MAX: Duration = Duration::from_secs(3);
/// Time for which the system clock of a single node must show another time before it is accepted.
const LASTING: Duration = Duration::from_secs(60);

/// The system clocks of the members that answered, this node's included.
#[derive(Debug, Clone, Default)]
pub struct Comparison {
    /// The difference between each system clock and this node's monotonic clock.
    offsets_ms: BTreeMap<NodeId, i64>,
    /// The offset that more than half of them show.
    agreed_ms: Option<i64>,
}

impl Comparison {
    fn new(offsets_ms: BTreeMap<NodeId, i64>) -> Self {
        let is_majority = |middle_ms: &i64| {
            let near = offsets_ms.values().filter(|offset_ms| offset_ms.abs_diff(*middle_ms) <= TOLERANCE_MS);
            near.count() * 2 > offsets_ms.len()
        };
        let has_peers = offsets_ms.len() > 1;
        let agreed_ms = median(offsets_ms.values().copied()).filter(|middle_ms| has_peers && is_majority(middle_ms));
        Self { offsets_ms, agreed_ms }
    }

    /// The time by which a member's system clock is ahead of the majority. Without a majority, it is compared with
    /// the median of the other clocks.
    pub fn ahead_ms(&self, node: NodeId) -> Option<i64> {
        let others = self.offsets_ms.iter().filter(|(other, _)| **other != node).map(|(_, offset_ms)| *offset_ms);
        let reference_ms = self.agreed_ms.or_else(|| median(others))?;
        Some(self.offsets_ms.get(&node)?.saturating_sub(reference_ms))
    }

    /// True if a majority of the clocks agrees, and this member's clock differs from it.
    pub fn is_wrong(&self, node: NodeId) -> bool {
        self.differs_by_more(node, TOLERANCE_MS)
    }

    /// True if the clock allows to hand shards to this member.
    pub fn is_right(&self, node: NodeId) -> bool {
        !self.differs_by_more(node, SETTLED_MS)
    }

    fn differs_by_more(&self, node: NodeId, than_ms: u64) -> bool {
        let (offset_ms, agreed_ms) = (self.offsets_ms.get(&node), self.agreed_ms);
        offset_ms.zip(agreed_ms).is_some_and(|(offset_ms, agreed_ms)| offset_ms.abs_diff(agreed_ms) > than_ms)
    }

    /// The offset that a node should use. `None`: it keeps its present one.
    fn offset_for(&self, node: NodeId) -> Option<i64> {
        match self.is_wrong(node) {
            true => self.agreed_ms,
            false => self.agreed_ms.and(self.offsets_ms.get(&node).copied()),
        }
    }
}

/// The median. For an even number of values, the upper one of the middle two.
fn median(offsets_ms: impl Iterator<Item = i64>) -> Option<i64> {
    let mut sorted: Vec<i64> = offsets_ms.collect();
    sorted.sort_unstable();
    sorted.get(sorted.len() / 2).copied()
}

/// Runs until the node stops. Stores each comparison in `last`.
pub async fn synchronize(
    member: InCluster,
    clock: ClusterClock,
    last: Arc<RwLock<Comparison>>,
    mut distance: Distance,
) {
    let started = Instant::now();
    let (mut single, mut report) = (SingleNodeClock::default(), Report::default());
    let (mut tick, mut links) = (every_second(), member.watch_links());
    while next_check(&mut tick, &mut links).await {
        let comparison = compare(clock.machine(), &member, &mut distance).await;
        let offset_ms = match member.view.members().len() {
            0 | 1 => single.offset_for(clock.machine().system_offset_ms(), clock.offset_ms(), Instant::now()),
            _ => comparison.offset_for(member.node),
        };
        if let Some(offset_ms) = offset_ms.filter(|new| new.abs_diff(clock.offset_ms()) >= CORRECTION_MIN_MS) {
            let by_ms = offset_ms.saturating_sub(clock.offset_ms());
            tracing::info!(by_ms, "corrected the cluster time");
            clock.set_offset_ms(offset_ms);
        }
        if offset_ms.is_some() || started.elapsed() >= FIRST_COMPARISON_MAX {
            clock.set_compared();
        }
        report.update(&comparison, member.node);
        *last.write() = comparison;
    }
}

async fn compare(clock: &Clock, member: &InCluster, distance: &mut Distance) -> Comparison {
    let links = member.links();
    let peers = links.keys().filter(|peer| is_up(&links, **peer));
    let asked = Instant::now();
    let timed = |peer: &NodeId| read(clock, member, *peer).map(|answer| (answer, asked.elapsed()));
    let (answers, round_trips): (Vec<_>, Vec<_>) = join_all(peers.map(timed)).await.into_iter().unzip();
    distance.measure(round_trips);
    let own = (member.node, clock.system_offset_ms());
    Comparison::new(answers.into_iter().flatten().chain([own]).collect())
}

/// Reads a peer's system clock. Assumes that the answer took half of the total time.
async fn read(clock: &Clock, member: &InCluster, peer: NodeId) -> Option<(NodeId, i64)> {
    let (asked_ms, timeout) = (clock.monotonic_ms(), Duration::from_millis(ANSWER_MS_MAX));
    // The class `Raft` keeps the request from waiting behind commands.
    let answer = member.peers.request(peer, Class::Raft, Service::Time, timeout, |_| {}).await.ok()?;
    let now_ms = clock.monotonic_ms();
    let took_ms = now_ms.saturating_sub(asked_ms);
    let system_ms = u64::from_be_bytes(answer.as_ref().try_into().ok()?);
    // Ignore the answer if it took too long: this node may have been suspended meanwhile.
    (took_ms <= ANSWER_MS_MAX).then(|| (peer, difference_ms(system_ms.saturating_add(took_ms / 2), now_ms)))
}

/// Answers a peer's request for this node's system clock.
pub fn system_time(clock: &ClusterClock) -> Bytes {
    Bytes::copy_from_slice(&clock.machine().system_ms().to_be_bytes())
}

/// For a cluster of one node: the time since which its system clock differs from the time in use.
#[derive(Default)]
struct SingleNodeClock(Option<Instant>);

impl SingleNodeClock {
    fn offset_for(&mut self, system_ms: i64, current_ms: i64, now: Instant) -> Option<i64> {
        if system_ms.abs_diff(current_ms) <= TOLERANCE_MS {
            self.0 = None;
            return Some(system_ms);
        }
        let since = *self.0.get_or_insert(now);
        (now - since >= LASTING).then_some(system_ms)
    }
}

/// Logs once when this node's clock differs from its peers', and once when it agrees again.
#[derive(Default)]
struct Report {
    differs: bool,
}

impl Report {
    fn update(&mut self, comparison: &Comparison, me: NodeId) {
        let Some(ahead_ms) = comparison.ahead_ms(me) else { return };
        metrics::gauge!(names::CLOCK_OFFSET_SECONDS).set(ahead_ms as f64 / 1000.0);
        let limit_ms = if self.differs { SETTLED_MS } else { TOLERANCE_MS };
        let differs = ahead_ms.unsigned_abs() > limit_ms;
        if std::mem::replace(&mut self.differs, differs) == differs {
            return;
        }
        match (differs, comparison.is_wrong(me)) {
            (true, true) => tracing::warn!(
                ahead_ms,
                "this machine's clock differs from its peers': the node uses their time and hands its shards over; check NTP"
            ),
            (true, false) => tracing::warn!(
                ahead_ms,
                "this machine's clock and its peers' differ, and no majority agrees: check NTP on all of them"
            ),
            (false, _) => tracing::info!(ahead_ms, "this machine's clock agrees with its peers' again"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: i64 = 3_600_000;
    const ME: NodeId = NodeId(1);

    /// The clocks of nodes 1, 2, …
    fn clocks(offsets_ms: &[i64]) -> Comparison {
        Comparison::new((1..).map(NodeId).zip(offsets_ms.iter().copied()).collect())
    }

    #[test]
    fn a_node_goes_by_its_own_clock_while_most_agree_with_it() {
        for others in [&[3, 10, -20][..], &[3, 10, HOUR_MS], &[3, 400]] {
            let clocks = clocks(others);
            assert_eq!(clocks.offset_for(ME), Some(3));
            assert!(clocks.is_right(ME));
        }
    }

    #[test]
    fn a_node_whose_clock_is_wrong_goes_by_the_others() {
        for wrong in [HOUR_MS, -HOUR_MS, 1100] {
            let clocks = clocks(&[wrong, 0, 0]);
            assert!(clocks.is_wrong(ME) && clocks.is_right(NodeId(2)));
            assert_eq!((clocks.offset_for(ME), clocks.ahead_ms(ME)), (Some(0), Some(wrong)));
            assert_eq!((clocks.offset_for(NodeId(2)), clocks.ahead_ms(NodeId(2))), (Some(0), Some(0)));
        }
    }

    #[test]
    fn without_a_majority_nobody_is_wrong_and_every_node_goes_on_as_before() {
        for others in [&[HOUR_MS, 0][..], &[0, HOUR_MS, -HOUR_MS], &[0, 0, HOUR_MS, HOUR_MS]] {
            let clocks = clocks(others);
            for node in (1..).map(NodeId).take(others.len()) {
                assert!(!clocks.is_wrong(node) && clocks.is_right(node));
                assert_eq!(clocks.offset_for(node), None);
            }
        }
        assert_eq!(clocks(&[HOUR_MS, 0]).ahead_ms(ME), Some(HOUR_MS), "that they differ is reported");
        assert_eq!(clocks(&[5]).offset_for(ME), None, "its own word is no majority");
    }

    #[test]
    fn a_clock_that_is_corrected_slowly_gets_shards_again_only_when_it_is_nearly_right() {
        let clocks = clocks(&[700, 0, 0]);
        assert!(!clocks.is_wrong(ME) && !clocks.is_right(ME));
    }

    #[test]
    fn a_cluster_of_one_accepts_another_time_when_it_lasts() {
        let (mut single, start) = (SingleNodeClock::default(), Instant::now());
        assert_eq!(single.offset_for(300, 0, start), Some(300), "a small step at once");
        assert_eq!(single.offset_for(HOUR_MS, 0, start), None);
        let later = start + LASTING / 2;
        assert_eq!(single.offset_for(0, 0, later), Some(0), "it has jumped back");
        assert_eq!(single.offset_for(HOUR_MS, 0, later), None);
        assert_eq!(single.offset_for(HOUR_MS, 0, start + LASTING), None, "it counts from the second jump");
        assert_eq!(single.offset_for(HOUR_MS, 0, later + LASTING), Some(HOUR_MS));
    }
}
