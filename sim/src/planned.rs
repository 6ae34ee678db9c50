//! A world without faults, in which an operator restarts, adds and removes nodes, and reshards the cluster.
//!
//! Its rules are stricter than those of other worlds: no request fails, no attempt is lost, and no worker is idle beside
//! a task that may run.

use crate::{
    Args, FOUNDED_WITHIN, check,
    conditions::Condition,
    counters, desks,
    faults::pause,
    growth, load,
    loads::Loads,
    operator::{self, SETTLED_WITHIN},
    replicas,
    settings::{Settings, one_of},
    singleton,
    summary::Summary,
    upgrades, violation,
    world::{Role, World, until},
};
use quorate_chaos::history::{History, Outcome};
use rand::{SeedableRng, rngs::StdRng};
use std::{ops::RangeInclusive, time::Duration};
use tokio::time::{Instant, timeout_at};

const PAUSE_MS: RangeInclusive<u64> = 1_000..=12_000;

/// A batch of these worlds must reach only the counters whose names begin with this.
pub const COUNTER_PREFIX: &str = "planned: ";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Change {
    Restart,
    Join,
    Leave,
    Grow,
}

impl Change {
    const ALL: [Self; 4] = [Self::Restart, Self::Join, Self::Leave, Self::Grow];

    fn counter(self) -> String {
        format!("{COUNTER_PREFIX}{self:?}")
    }

    fn is_possible(self, world: &World) -> bool {
        match self {
            Self::Restart => world.members().len() >= operator::MEMBERS_MIN,
            Self::Join => world.members().len() < world.size(),
            Self::Leave => world.members().len() > operator::MEMBERS_MIN,
            Self::Grow => world.shards() * 2 <= growth::SHARDS_MAX,
        }
    }
}

pub async fn live(args: &Args, seed: u64) -> (Summary, Vec<String>) {
    let world = World::start(Settings::draw_planned(seed, args.nodes), seed);
    tracing::info!(founders = world.settings.founders, config = ?world.settings.config, "the settings");
    let distance = world.impose(Condition::RoundTrip(world.settings.round_trip));
    assert!(until(FOUNDED_WITHIN, || world.is_settled()).await, "a new cluster becomes ready");
    let mut loads = Loads::start(&world, seed).await;
    let shop = load::start(&world, args.customers, seed, std::time::Instant::now());
    let end = Instant::now() + Duration::from_secs(60 * args.minutes);
    let changes = timeout_at(end + SETTLED_WITHIN, operate(&world, end, args.grow, seed));
    let (changed, (), ()) =
        tokio::join!(changes, singleton::ask_until(&world, end), desks::ask_until(&world, end, seed));
    if changed.is_err() {
        violation("NOT SETTLED: a planned change is not complete".into());
    }
    loads.stop();
    let history = shop.stop().await;
    let mut found = failed_requests(&history);
    drop(distance);
    // The last change may have ended an upgrade, which the nodes store within seconds. The check reports a failure.
    until(SETTLED_WITHIN, || upgrades::check(&world).is_empty()).await;
    singleton::finish(&world).await;
    desks::finish(&world).await;
    let ((history, _, wrong), ()) = tokio::join!(check::check(&world, history), loads.check());
    found.extend(wrong);
    found.extend(replicas::compare_rows(&world).await);
    (Summary::of(&history), found)
}

/// Makes one change after the other, and begins none after `end`.
async fn operate(world: &World, end: Instant, must_grow: bool, seed: u64) {
    Change::ALL.iter().for_each(|change| counters::declare(&change.counter()));
    let random = &mut StdRng::seed_from_u64(seed ^ 0x91A4);
    while timeout_at(end, pause(random, PAUSE_MS)).await.is_ok() {
        let possible: Vec<_> = Change::ALL.into_iter().filter(|change| change.is_possible(world)).collect();
        if possible.is_empty() {
            continue;
        }
        let change =
            if must_grow && possible.contains(&Change::Grow) { Change::Grow } else { one_of(random, &possible) };
        tracing::info!(?change, "a planned change");
        counters::count(&change.counter());
        make(world, change, end, random).await;
        if !until(SETTLED_WITHIN, || world.is_settled()).await {
            return violation(format!("NOT SETTLED: after {change:?}"));
        }
    }
}

async fn make(world: &World, change: Change, end: Instant, random: &mut StdRng) {
    let members = world.members();
    let member = one_of(random, &members);
    match change {
        Change::Restart => world.restart_in_order(member).await,
        Change::Join => {
            let spare = (0..world.size()).find(|machine| !members.contains(machine));
            world.set_role(spare.expect("a machine is spare"), Role::Joiner);
        }
        Change::Leave => {
            world.drain(member).await;
            operator::remove(world, member, random).await;
        }
        Change::Grow => _ = growth::grow(world, world.shards() * 2, end, random).await,
    }
}

fn failed_requests(history: &History) -> Vec<String> {
    let failed = history.operations.iter().filter(|operation| match &operation.outcome {
        // A request has no status if it was not sent, because its node is not in the load balancer.
        Outcome::Answered { .. } | Outcome::Refused { status: 0, .. } => false,
        Outcome::Refused { .. } => true,
        // The clients of registers give up a read long before the node does.
        Outcome::Unknown { reason } => !reason.ends_with("did not answer within 300ms"),
    });
    failed.map(|operation| format!("FAILED REQUEST: {operation:?}")).collect()
}
