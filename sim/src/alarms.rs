//! Checks that a replaced timer never fires, also at an entity that was stopped, and that the last one fires once.
//! An alarm that is erased must not ring, and its versions must not come again.

use crate::{
    violation,
    world::{World, address},
};
use quorate::prelude::*;
use quorate_net::transport::PROTOCOLS;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const ID: &str = "alarm";
const ERASED_ID: &str = "erased";
const STOPPED_ID: &str = "stopped";
const DELAY_MS: u64 = 2_000;

/// Its state is the number of the timer that is set.
pub struct Alarm;

#[derive(Serialize, Deserialize)]
pub enum Command {
    Set,
    Ring(u64),
    Erase,
}

impl Entity for Alarm {
    const TYPE: &'static str = "alarm";
    type State = Option<u64>;
    type Command = Command;
    type Event = Option<u64>;
    type Reply = ();
    type Rejection = String;

    fn decide(set: &Option<u64>, command: Command, context: &Context<'_>) -> Decision<Self> {
        if matches!(command, Command::Erase) {
            return Decision::reply(()).with(Effect::erase());
        }
        let Command::Ring(number) = command else {
            let timer = Effect::schedule::<Self>("ring", context.now_ms + DELAY_MS, &Command::Ring(context.version));
            return Decision::accept(vec![Some(context.version)], ()).with(timer);
        };
        if *set != Some(number) {
            violation(format!("REPLACED TIMER: {number} fires, but {set:?} is set"));
        }
        Decision::accept(vec![None], ())
    }

    fn evolve(set: &mut Option<u64>, next: &Option<u64>) {
        *set = *next;
    }
}

pub async fn set_until(world: &World, end: Instant, seed: u64) {
    tokio::join!(replace_until(world, end, seed), erase_until(world, end, seed));
}

/// Sets an alarm and erases it. The next one comes before or after the time of its timer.
async fn erase_until(world: &World, end: Instant, seed: u64) {
    let mut random = StdRng::seed_from_u64(seed ^ 0xE7A5);
    let mut highest = 0;
    while Instant::now() < end {
        sleep(Duration::from_millis(random.random_range(0..2 * DELAY_MS))).await;
        let Some(up) = world.node(random.random_range(0..world.size())) else { continue };
        if !is_upgraded(world) {
            continue;
        }
        let alarm = up.cluster.entity::<Alarm>(ERASED_ID);
        let set = up.gone.run_until_cancelled(alarm.ask_with(Command::Set, AskOptions::default())).await;
        if let Some(Ok(answer)) = set {
            if answer.version <= highest {
                violation(format!("VERSIONS-NEVER-REPEAT: the alarm gets version {} after {highest}", answer.version));
            }
            highest = answer.version;
        }
        _ = up.gone.run_until_cancelled(alarm.ask(Command::Erase)).await;
    }
}

/// True if each member has stored that all of them speak the newest protocol.
fn is_upgraded(world: &World) -> bool {
    let oldest = |machine: usize| world.network.protocols_of(&address(machine)).map(|versions| *versions.start());
    world.members().into_iter().all(|machine| oldest(machine) == Some(*PROTOCOLS.end()))
}

/// Replaces the timer just before it comes due, or after it has come due at the stopped entity.
async fn replace_until(world: &World, end: Instant, seed: u64) {
    let mut random = StdRng::seed_from_u64(seed ^ 0xA1A2);
    while Instant::now() < end {
        let next = sleep(Duration::from_millis(DELAY_MS - random.random_range(0..20)));
        if let Some(up) = world.node(random.random_range(0..world.size())) {
            let stops = random.random_ratio(1, 6);
            up.gone.run_until_cancelled(set(&up.cluster, stops)).await;
        }
        next.await;
    }
}

async fn set(cluster: &Cluster, stops: bool) {
    if stops {
        _ = cluster.entity::<Alarm>(ID).ask(Command::Set).await;
        _ = cluster.stop_entity(Alarm::TYPE, ID, None).await;
        sleep(Duration::from_millis(DELAY_MS + 200)).await;
        _ = cluster.resume_entity(Alarm::TYPE, ID, None).await;
    }
    _ = cluster.entity::<Alarm>(ID).ask(Command::Set).await;
}

/// Call it in a healed world.
pub async fn check(world: &World) {
    let cluster = world.nodes().swap_remove(0).cluster;
    // A clock may have been ahead when the timer was set.
    for _ in 0..240 {
        _ = cluster.resume_entity(Alarm::TYPE, ID, None).await;
        if cluster.entity::<Alarm>(ID).state(Consistency::Linearizable).await.is_ok_and(|now| now.state.is_none()) {
            return;
        }
        sleep(Duration::from_secs(5)).await;
    }
    violation("LOST TIMER: the alarm does not ring".into());
}

/// Stops an alarm for good. Returns `true` if the node's next backup must have that stop.
pub async fn stop_before_backup(world: &World, cluster: &Cluster) -> bool {
    let is_stopped = cluster.stop_entity(Alarm::TYPE, STOPPED_ID, None).await.is_ok();
    is_stopped && is_upgraded(world) && cluster.common_protocol() == *PROTOCOLS.end()
}

/// `has_stop` is the result of [`stop_before_backup`].
pub async fn check_restored(restored: &World, has_stop: bool) {
    let cluster = restored.nodes().swap_remove(0).cluster;
    // The backup may have caught this alarm while it was stopped. Its timer would disturb the other checks.
    _ = cluster.resume_entity(Alarm::TYPE, ID, None).await;
    if has_stop && cluster.entity::<Alarm>(STOPPED_ID).ask(Command::Set).await.is_ok() {
        violation("LOST STOP: a stopped alarm takes a command after a restore".into());
    }
}
