//! Injects faults. The seed chooses the kinds that a world has, and their times.
//!
//! Some faults come at random times. Others wait until a node reaches a named point, and hit that node just then: the
//! rare paths are too short for random times.

use crate::{
    conditions::Condition,
    counters,
    disk::Speed,
    points::Points,
    requests::Shares,
    settings::one_of,
    world::{World, address},
};
use futures::future::join_all;
use quorate_runtime::probe::Point;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::{
    ops::RangeInclusive,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::time::{Instant, timeout_at};

/// The share of the kinds of faults that a world has. A fault that is always there can hide the effects of others.
const KINDS_SHARE: f64 = 0.65;
const CALM_MS: RangeInclusive<u64> = 500..=14_000;
const TROUBLE_MS: RangeInclusive<u64> = 200..=12_000;
/// The same for a fault that waits for a point.
const AIMED_TROUBLE_MS: RangeInclusive<u64> = 100..=5_000;

/// The points that faults wait for, each with the longest pause between two such faults, in seconds. Common points get
/// long pauses, so that the cluster also has time to work.
const TARGETS: &[(Point, u64)] = &[
    (Point::Elected, 80),
    (Point::HandsOver, 80),
    (Point::WritesCheckpoint, 80),
    (Point::Purges, 60),
    (Point::Holds, 10),
    (Point::ChangesReplicas, 15),
    (Point::ClosesReplica, 5),
    (Point::EmptiesReplica, 5),
    (Point::SendsSnapshot, 60),
    (Point::StoresChunk, 30),
    (Point::InstallsSnapshot, 5),
    (Point::IsOutvoted, 2),
    (Point::RefillsBehindLog, 2),
];

/// The same for the steps of an ask, which every order passes.
const ASK_TARGETS: &[(Point, u64)] = &[(Point::AskDecided, 120), (Point::RepliesGathered, 120)];
/// The share of the faults at those steps that hit a random member. It may own the other side of the ask.
const OTHER_SIDE_SHARE: f64 = 0.4;

/// The same for the steps of a resharding. They follow each other closely, so a world has traps at only some.
const MOVE_TARGETS: &[(Point, u64)] = &[
    (Point::TracksChanges, 20),
    (Point::CopiesRows, 20),
    (Point::SendsChanges, 40),
    (Point::TakesChunk, 40),
    (Point::AttemptsSwitch, 30),
    (Point::Seals, 30),
    (Point::SendsInheritance, 30),
    (Point::AbortsSwitch, 5),
    (Point::Unseals, 5),
    (Point::Switches, 5),
    (Point::OpensChild, 5),
    (Point::ForgetsMove, 5),
];
const MOVE_TARGETS_SHARE: f64 = 0.5;

#[derive(Debug, Clone, Copy)]
enum Fault {
    Crash,
    CrashAll,
    /// Several crashes of one node in a row.
    CrashLoop,
    Isolate,
    CutPair,
    CutOneWay,
    Loss,
    Delay,
    /// A few resets of all connections of a node.
    Reset,
    /// Each connection of a node is reset as soon as it is open.
    ResetLoop,
    SlowDisk,
    /// The journal, the state store or both take seconds for each flush.
    VerySlowDisk,
    /// The journal, the state store or both end no flush.
    StalledDisk,
    RepeatedRequests,
    LostResponses,
    /// Packet loss that affects only gossip.
    GossipLoss,
    /// A clock offset. The clock jumps back when the fault ends.
    ClockJump,
}

/// Each kind with its weight at random times, and at points.
const FAULTS: [(Fault, usize, usize); 17] = [
    (Fault::Crash, 4, 3),
    (Fault::CrashAll, 1, 0),
    (Fault::CrashLoop, 1, 1),
    (Fault::Isolate, 3, 1),
    (Fault::CutPair, 1, 0),
    (Fault::CutOneWay, 1, 1),
    (Fault::Loss, 1, 0),
    (Fault::Delay, 2, 2),
    (Fault::Reset, 1, 6),
    (Fault::ResetLoop, 1, 0),
    (Fault::SlowDisk, 2, 2),
    (Fault::VerySlowDisk, 1, 3),
    (Fault::StalledDisk, 2, 4),
    (Fault::RepeatedRequests, 2, 1),
    (Fault::LostResponses, 1, 2),
    (Fault::GossipLoss, 1, 0),
    (Fault::ClockJump, 1, 0),
];

struct Trouble {
    world: Arc<World>,
    at_random_times: Vec<Fault>,
    at_points: Vec<Fault>,
    count: AtomicU64,
}

/// Injects faults until `end`, and returns their number. No fault is in force afterwards.
pub async fn trouble(world: &Arc<World>, points: &Points, end: Instant, seed: u64) -> u64 {
    let mut random = StdRng::seed_from_u64(seed ^ 0xFA17);
    let (mut at_random_times, mut at_points) = (vec![Fault::Crash], vec![Fault::Reset]);
    for (fault, random_weight, aimed_weight) in FAULTS {
        counters::declare(&format!("fault {fault:?}"));
        if random.random_bool(KINDS_SHARE) {
            at_random_times.extend(std::iter::repeat_n(fault, random_weight));
            at_points.extend(std::iter::repeat_n(fault, aimed_weight));
        }
    }
    let trouble = Trouble { world: world.clone(), at_random_times, at_points, count: AtomicU64::new(0) };
    let streams = random.random_range(1..=2);
    let streams = join_all((0..streams).map(|_| trouble.at_random_times(StdRng::from_rng(&mut random))));
    MOVE_TARGETS.iter().for_each(|(point, _)| counters::declare(&format!("faults at {point:?}")));
    ASK_TARGETS.iter().for_each(|(point, _)| counters::declare(&format!("crashes at {point:?}")));
    let of_moves: Vec<_> = MOVE_TARGETS.iter().filter(|_| random.random_bool(MOVE_TARGETS_SHARE)).collect();
    let targets = TARGETS.iter().chain(ASK_TARGETS).chain(of_moves);
    let traps = targets.map(|target| trouble.at_point(points, *target, StdRng::from_rng(&mut random)));
    // Neither ends before the timeout, which ends the faults that are in force.
    let _ = timeout_at(end, async { tokio::join!(streams, join_all(traps)) }).await;
    trouble.count.into_inner()
}

impl Trouble {
    async fn at_random_times(&self, mut random: StdRng) {
        loop {
            pause(&mut random, CALM_MS).await;
            let (fault, node) =
                (one_of(&mut random, &self.at_random_times), one_of(&mut random, &self.world.members()));
            self.inflict(fault, node, TROUBLE_MS, &mut random).await;
        }
    }

    /// Hits the node that reaches a point with up to three faults, each at once or a moment later.
    async fn at_point(&self, points: &Points, (point, pause_max_s): (Point, u64), mut random: StdRng) {
        let counter = format!("faults at {point:?}");
        counters::declare(&counter);
        loop {
            pause(&mut random, 0..=pause_max_s * 1_000).await;
            let Some(mut node) = points.next(point).await.and_then(|node| self.world.slot_of(node)) else { continue };
            counters::count(&counter);
            let is_among = |targets: &[(Point, u64)]| targets.iter().any(|(target, _)| *target == point);
            if is_among(ASK_TARGETS) && random.random_bool(OTHER_SIDE_SHARE) {
                node = one_of(&mut random, &self.world.members());
            }
            if (is_among(MOVE_TARGETS) || is_among(ASK_TARGETS)) && random.random_bool(0.5) {
                counters::count(&format!("crashes at {point:?}"));
                // The step takes a few milliseconds, and the crash may come anywhere in it.
                let delay_max_ms = (1 << random.random_range(0..=5)) - 1;
                pause(&mut random, 0..=delay_max_ms).await;
                self.inflict(Fault::Crash, node, AIMED_TROUBLE_MS, &mut random).await;
                continue;
            }
            let faults = (0..random.random_range(1..=3)).map(|_| {
                let mut random = StdRng::from_rng(&mut random);
                async move {
                    if random.random_bool(0.5) {
                        let delay_max_ms = 1 << random.random_range(1..=10);
                        pause(&mut random, 1..=delay_max_ms).await;
                    }
                    self.inflict(one_of(&mut random, &self.at_points), node, AIMED_TROUBLE_MS, &mut random).await;
                }
            });
            join_all(faults).await;
        }
    }

    async fn inflict(&self, fault: Fault, node: usize, lasts_ms: RangeInclusive<u64>, random: &mut StdRng) {
        counters::count(&format!("fault {fault:?}"));
        self.count.fetch_add(1, Ordering::Relaxed);
        let world = &self.world;
        let conditions = match fault {
            Fault::CrashLoop => return crash_loop(world, node, random).await,
            Fault::Reset => return reset(world, node, random).await,
            fault => conditions(world, fault, node, random),
        };
        let _in_force: Vec<_> = conditions.into_iter().map(|condition| world.impose(condition)).collect();
        pause(random, lasts_ms).await;
    }
}

fn conditions(world: &World, fault: Fault, node: usize, random: &mut StdRng) -> Vec<Condition> {
    let others: Vec<usize> = world.members().into_iter().filter(|other| *other != node).collect();
    let other = if others.is_empty() { node } else { one_of(random, &others) };
    let disk = |speed, random: &mut StdRng| {
        let (journal, state) = one_of(random, &[(speed, Speed::Usual), (Speed::Usual, speed), (speed, speed)]);
        vec![Condition::disk(node, journal, state)]
    };
    match fault {
        Fault::Crash => vec![Condition::Down(node)],
        Fault::CrashAll => (0..world.size()).map(Condition::Down).collect(),
        Fault::Isolate => vec![Condition::Isolated(node)],
        Fault::CutPair => vec![Condition::Cut { from: node, to: other }, Condition::Cut { from: other, to: node }],
        Fault::CutOneWay => vec![Condition::Cut { from: node, to: other }],
        Fault::ResetLoop => vec![Condition::ResetsNewLinks(node)],
        Fault::Loss => vec![Condition::Loss(node, random.random_range(0.01..0.3))],
        Fault::Delay => {
            let by = Duration::from_millis(random.random_range(5..=700));
            let slowed = if random.random_bool(0.5) { others } else { vec![other] };
            let both_ways =
                |from| [Condition::Delay { from, to: node, by }, Condition::Delay { from: node, to: from, by: by / 2 }];
            slowed.into_iter().flat_map(both_ways).collect()
        }
        Fault::SlowDisk => disk(Speed::Slow, random),
        Fault::VerySlowDisk => disk(Speed::VerySlow, random),
        Fault::StalledDisk => disk(Speed::Stalled, random),
        Fault::RepeatedRequests => {
            vec![Condition::Requests(node, Shares { repeated: random.random_range(0.05..1.0), unanswered: 0.0 })]
        }
        Fault::LostResponses => {
            vec![Condition::Requests(node, Shares { repeated: 0.0, unanswered: random.random_range(0.05..1.0) })]
        }
        Fault::GossipLoss => vec![Condition::GossipLoss(random.random_range(0.1..0.9))],
        Fault::ClockJump => vec![Condition::Clock { node, off_ms: random.random_range(-60_000..=60_000) }],
        Fault::CrashLoop | Fault::Reset => unreachable!("{fault:?} is a series of steps"),
    }
}

async fn crash_loop(world: &Arc<World>, node: usize, random: &mut StdRng) {
    for _ in 0..3 {
        let down = world.impose(Condition::Down(node));
        pause(random, 0..=300).await;
        drop(down);
        pause(random, 0..=2_000).await;
    }
}

async fn reset(world: &World, node: usize, random: &mut StdRng) {
    for _ in 0..random.random_range(1..=3) {
        tracing::info!(node, "connections are reset");
        (0..world.size()).for_each(|other| world.network.disconnect(&address(node), &address(other)));
        pause(random, 0..=1_000).await;
    }
}

pub async fn pause(random: &mut StdRng, range_ms: RangeInclusive<u64>) {
    tokio::time::sleep(Duration::from_millis(random.random_range(range_ms))).await;
}
