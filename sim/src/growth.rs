//! An operator who reshards the cluster during the faults, and cancels some of the reshardings.
//!
//! The checks of all loads hold across a resharding. This module adds the requests that it must withstand: tells in
//! progress at the seal, chunks that arrive again after later ones, and tells of the old shards that arrive after the
//! switch.

use crate::{
    counters,
    faults::pause,
    operator::on_any_node,
    points::Points,
    requests::Late,
    settings::one_of,
    tell_order, violation,
    world::{Up, World, address},
};
use quorate::{
    Cluster,
    cluster::{GrowError, Growth, Receipt},
    entity::ShardId,
};
use quorate_entity::GroupId;
use quorate_runtime::probe::Point;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::{ops::RangeInclusive, time::Duration};
use tokio::time::{Instant, sleep, timeout_at};

const PAUSE_MS: RangeInclusive<u64> = 3_000..=45_000;
/// Each shard makes a world slower.
pub const SHARDS_MAX: u16 = 6;
const CANCELLED_SHARE: f64 = 0.3;
const CANCEL_AFTER_MS: RangeInclusive<u64> = 0..=4_000;
const POLL: Duration = Duration::from_millis(500);
/// The time for which tells are sent after a step of a resharding.
const BUSY_FOR: Duration = Duration::from_millis(1_500);
/// The pause before each repetition of the late tells, while the new shards open.
const OPEN_MS: RangeInclusive<u64> = 20..=400;
const TELL_REPEATS: u64 = 4;

const SWITCHES: &str = "move: the cluster switches to more shards";
const SWITCHES_AGAIN: &str = "move: the cluster switches a second time";
const CANCELS: &str = "move: the operator cancels it";
const LATE_CHUNKS: &str = "move: chunks arrive again";
const LATE_TELLS: &str = "move: tells arrive again after the switch";

pub fn declare_counters() {
    [SWITCHES, CANCELS, LATE_CHUNKS, LATE_TELLS].into_iter().for_each(counters::declare);
}

/// Begins no resharding after `end`, and returns when the last one has ended.
pub async fn grow_now_and_then(world: &World, points: &Points, end: Instant, seed: u64) {
    let mut random = StdRng::seed_from_u64(seed ^ 0x6404);
    let [mut for_tells, mut for_repeats] = [(); 2].map(|()| StdRng::from_rng(&mut random));
    let operate = async {
        let founded = world.settings.config.cluster.shards;
        let mut present = founded;
        while present * 2 <= SHARDS_MAX && timeout_at(end, pause(&mut random, PAUSE_MS)).await.is_ok() {
            let multiples: Vec<u16> = (2..=3).map(|factor| present * factor).filter(|to| *to <= SHARDS_MAX).collect();
            let wanted = one_of(&mut random, &multiples);
            if grow(world, wanted, end, &mut random).await {
                counters::count(if present == founded { SWITCHES } else { SWITCHES_AGAIN });
                present = wanted;
            }
        }
        // The late tells of the last resharding are still to come.
        sleep(Duration::from_millis(TELL_REPEATS * OPEN_MS.end())).await;
    };
    let keep_tells_in_progress = async {
        loop {
            points.next_of(&[Point::TracksChanges, Point::SendsChanges, Point::AttemptsSwitch]).await;
            // These tells cause further steps, and would overload a world with long round trips for good.
            if Instant::now() < end {
                tell_order::send_many(world, BUSY_FOR, &mut for_tells).await;
            }
        }
    };
    tokio::select! {
        biased;
        () = operate => {}
        () = keep_tells_in_progress => {}
        () = repeat_requests(world, points, end, &mut for_repeats) => {}
    }
}

/// The number of the first group that serves.
pub fn first_group(cluster: &Cluster) -> u16 {
    let has_replicas = |group: &u16| {
        let receipt = Receipt { shard: ShardId(*group), term: 0, index: 0, entry_hash: 0 };
        cluster.check_receipt(receipt).is_ok_and(|status| !status.replicas.is_empty())
    };
    (0..u16::MAX).step_by(GroupId::SHARDS_MAX.into()).find(has_replicas).expect("a layout serves")
}

/// Returns `true` if the cluster has switched.
pub async fn grow(world: &World, shards: u16, end: Instant, random: &mut StdRng) -> bool {
    let begin = async |up: &Up| match up.cluster.grow(shards).await {
        Ok(()) => true,
        // A node that has just started does not know the versions of the others.
        Err(GrowError::Unavailable(_) | GrowError::OldMembers(_) | GrowError::OtherMove { .. }) => false,
        Err(refused) => {
            violation(format!("a move to {shards} shards is refused: {refused}"));
            true
        }
    };
    while !on_any_node(world, random, begin).await {
        sleep(POLL).await;
    }
    let mut cancels = random.random_bool(CANCELLED_SHARE);
    if cancels {
        pause(random, CANCEL_AFTER_MS).await;
    }
    loop {
        if cancels {
            on_any_node(world, random, async |up| up.cluster.cancel_growth().await.is_ok()).await;
        }
        let mut seen = None;
        on_any_node(world, random, async |up| {
            seen = up.cluster.growth().await.ok();
            true
        })
        .await;
        match seen {
            Some(Growth { moving: None, shards: now, .. }) if now == shards => return true,
            Some(Growth { moving: None, cancelled, .. }) => {
                counters::count(CANCELS);
                if !cancels {
                    violation(format!("a move has ended without a switch: {cancelled:?}"));
                }
                return false;
            }
            // The broken build of `deploys` stays until the end.
            Some(Growth { moving: Some(moving), .. }) if Instant::now() >= end => {
                cancels |= moving.problems.iter().any(|problem| problem.contains("`Entity::placement` panics"));
            }
            _ => {}
        }
        sleep(POLL).await;
    }
}

async fn repeat_requests(world: &World, points: &Points, end: Instant, random: &mut StdRng) {
    let repeat = |kind, counter| {
        let running: Vec<String> = (0..world.size()).filter(|i| world.node(*i).is_some()).map(address).collect();
        if world.requests.repeat(kind, &running) > 0 {
            counters::count(counter);
        }
    };
    loop {
        if points.next_of(&[Point::SendsInheritance, Point::OpensChild]).await.0 == Point::SendsInheritance {
            // This fault ends with the others. With long round trips, the repeated chunks can use up every attempt.
            if Instant::now() < end {
                repeat(Late::Chunk, LATE_CHUNKS);
            }
            continue;
        }
        for _ in 0..TELL_REPEATS {
            pause(random, OPEN_MS).await;
            repeat(Late::Tell, LATE_TELLS);
        }
    }
}
