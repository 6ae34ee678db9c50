//! Checks that a replaced timer never fires, also at an entity that was stopped, and that the last one fires once.

use crate::{violation, world::World};
use quorate::prelude::*;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const ID: &str = "alarm";
const DELAY_MS: u64 = 2_000;

/// Its state is the number of the timer that is set.
pub struct Alarm;

#[derive(Serialize, Deserialize)]
pub enum Command {
    Set,
    Ring(u64),
}

impl Entity for Alarm {
    const TYPE: &'static str = "alarm";
    type State = Option<u64>;
    type Command = Command;
    type Event = Option<u64>;
    type Reply = ();
    type Rejection = String;

    fn decide(set: &Option<u64>, command: Command, context: &Context<'_>) -> Decision<Self> {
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

/// Replaces the timer just before it comes due, or after it has come due at the stopped entity.
pub async fn set_until(world: &World, end: Instant, seed: u64) {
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
