//! An operator who works while the faults go on: adds, removes and replaces members, holds and grows the cluster,
//! and deploys builds. A damaged replica takes the turn of a change of members, because a shard survives only one of them
//! at a time.

use crate::{
    counters,
    damage::damage_and_wait,
    deploys,
    faults::pause,
    growth,
    points::Points,
    settings::one_of,
    violation,
    world::{Role, Up, World, name, until},
};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::{ops::RangeInclusive, sync::Arc, time::Duration};
use tokio::time::{Instant, sleep, timeout_at};

/// The share of the worlds in which members change, of those with damaged replicas, and of those with holds.
/// It is also the share of the worlds without damage in which builds change.
const WORLDS_SHARE: f64 = 0.5;
/// The share of the worlds without damage that reshard their cluster.
const GROWING_SHARE: f64 = 0.7;
const PAUSE_MS: RangeInclusive<u64> = 1_000..=20_000;
const HOLD_PAUSE_MS: RangeInclusive<u64> = 5_000..=90_000;
const HELD_MS: RangeInclusive<u64> = 0..=4_000;
/// No member leaves a cluster of this size, so that it survives the loss of a disk.
pub const MEMBERS_MIN: usize = 3;
/// The time that a cluster has to settle after the last fault.
pub const SETTLED_WITHIN: Duration = Duration::from_secs(180);
const RETRY_PAUSE: Duration = Duration::from_millis(500);

const JOINS: &str = "operator adds a member";
const LEAVES: &str = "operator removes a member";
const REPLACES: &str = "operator replaces a disk";
const CHANGES_DURING_MOVE: &str = "operator changes the members during a move";
const HOLDS: &str = "operator holds the cluster";

/// Begins nothing after `end`, and returns when the last change is complete. A world that must grow has no damage.
pub async fn operate(world: &Arc<World>, points: &Points, end: Instant, must_grow: bool, seed: u64) {
    [JOINS, LEAVES, REPLACES, CHANGES_DURING_MOVE, HOLDS].into_iter().for_each(counters::declare);
    let mut random = StdRng::seed_from_u64(seed ^ 0x09E4);
    let (of_members, of_holds) = (StdRng::from_rng(&mut random), StdRng::from_rng(&mut random));
    let [changes_members, damages, holds] = [(); 3].map(|()| random.random_bool(WORLDS_SHARE));
    let damages = damages && !must_grow;
    growth::declare_counters();
    // Damage cancels a resharding, and damage just before the switch can be copied.
    let grows = !damages && random.random_bool(GROWING_SHARE) || must_grow;
    let moves = async {
        if grows {
            growth::grow_now_and_then(world, points, end, seed).await;
        }
    };
    let members = async {
        if (changes_members || damages) && world.members().len() >= MEMBERS_MIN {
            let damage_share = f64::from(u8::from(damages)) / f64::from(1 + u8::from(changes_members));
            change_members(world, end, damage_share, of_members).await;
        }
    };
    let holds = async {
        if holds {
            hold_now_and_then(world, end, of_holds).await;
        }
    };
    deploys::declare_counters();
    // Only replicas with the same build compare their states, so damage could stay unnoticed.
    let deploys = async {
        if !damages && random.random_bool(WORLDS_SHARE) {
            deploys::deploy_now_and_then(world, end, seed).await;
        }
    };
    if timeout_at(end + SETTLED_WITHIN, async { tokio::join!(members, holds, deploys, moves) }).await.is_err() {
        violation("NOT SETTLED: a change of members, a move, a refill or the end of a hold is not complete".into());
    }
}

/// Makes one change at a time, as the manual demands.
async fn change_members(world: &Arc<World>, end: Instant, damage_share: f64, mut random: StdRng) {
    loop {
        pause(&mut random, PAUSE_MS).await;
        until(end.saturating_duration_since(Instant::now()), || world.are_members_settled()).await;
        if Instant::now() >= end {
            return;
        }
        if random.random_bool(damage_share) {
            damage_and_wait(world, &mut random).await;
            continue;
        }
        if world.is_growing() {
            counters::count(CHANGES_DURING_MOVE);
        }
        let members = world.members();
        let (member, spare) = (one_of(&mut random, &members), (0..world.size()).find(|i| !members.contains(i)));
        match (random.random_range(0..3), spare) {
            (0, _) => {
                counters::count(REPLACES);
                world.set_role(member, Role::Replacement);
            }
            (choice, Some(spare)) if choice == 1 || members.len() <= MEMBERS_MIN => {
                counters::count(JOINS);
                world.set_role(spare, Role::Joiner);
            }
            _ => {
                counters::count(LEAVES);
                remove(world, member, &mut random).await;
            }
        }
    }
}

pub async fn remove(world: &World, member: usize, random: &mut StdRng) {
    world.set_role(member, Role::Leaver);
    let leaver = name(member);
    let is_gone = |up: &Up| {
        let members = up.cluster.members();
        !members.is_empty() && members.iter().all(|known| known.name != leaver)
    };
    while !world.nodes().iter().any(is_gone) {
        on_any_node(world, random, async |up| up.cluster.remove(&leaver, None).await.is_ok()).await;
        sleep(RETRY_PAUSE).await;
    }
    world.set_role(member, Role::Spare);
}

async fn hold_now_and_then(world: &World, end: Instant, mut random: StdRng) {
    while timeout_at(end, pause(&mut random, HOLD_PAUSE_MS)).await.is_ok() {
        let wait = Duration::from_millis(random.random_range(HELD_MS));
        if on_any_node(world, &mut random, async |up| up.cluster.hold(wait).await.is_ok()).await {
            counters::count(HOLDS);
        }
        pause(&mut random, HELD_MS).await;
        end_hold(world, &mut random).await;
    }
}

/// Ends a hold in every shard.
async fn end_hold(world: &World, random: &mut StdRng) {
    let end = async |up: &Up| up.cluster.end_hold().await.is_ok();
    while !on_any_node(world, random, end).await {
        sleep(RETRY_PAUSE).await;
    }
}

/// Calls a random member. Returns `false` if that is down or crashes.
pub async fn on_any_node(world: &World, random: &mut StdRng, call: impl AsyncFnOnce(&Up) -> bool) -> bool {
    let Some(up) = world.node(one_of(random, &world.members())) else { return false };
    up.gone.run_until_cancelled(call(&up)).await.unwrap_or(false)
}
