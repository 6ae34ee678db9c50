//! Checks ONE-INSTANCE: a singleton never runs twice, its fences only grow, and it gets a request at most once.

use crate::{counters, violation, world::World};
use parking_lot::Mutex;
use quorate::prelude::*;
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::time::{Instant, sleep};
use tokio_util::sync::{CancellationToken, DropGuard};

const ID: &str = "main";
/// The longest `post_stop`. Some instances exceed their time, and are killed.
const STOP_MAX_MS: u64 = 4_000;
/// The actor fails at one in this many requests.
const FAILS_EVERY: u64 = 25;

const AFTER_CRASH: &str = "singleton: starts after a crash";
const RESTORED: &str = "singleton: answers after a restore";

/// The record of one world.
#[derive(Default)]
pub struct Singleton(Arc<Mutex<Record>>);

#[derive(Default)]
struct Record {
    last: Option<Instance>,
    handled: BTreeSet<u64>,
}

struct Instance {
    fence: u64,
    /// Cancelled when its state is dropped, and when its node crashes.
    ended: CancellationToken,
    crashed: CancellationToken,
}

struct Probe {
    record: Arc<Mutex<Record>>,
    fence: u64,
    crashed: CancellationToken,
}

struct Numbered(u64, RpcReplyPort<u64>);

impl ractor::Message for Numbered {}

impl Singleton {
    /// The code of a node goes on for a while after `crashed`, and is then ignored.
    pub fn register(&self, builder: Builder, crashed: CancellationToken) -> Builder {
        let record = self.0.clone();
        builder.actor(Hosting::always([ID]), move |at| {
            (Probe { record: record.clone(), fence: at.fence, crashed: crashed.clone() }, ())
        })
    }
}

impl Hosted for Probe {
    const NAME: &'static str = "probe";
    type Request = u64;
    /// The fence.
    type Reply = u64;

    fn message(number: u64, reply: RpcReplyPort<u64>) -> Numbered {
        Numbered(number, reply)
    }
}

impl Actor for Probe {
    type Msg = Numbered;
    type State = DropGuard;
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<Numbered>, (): ()) -> Result<DropGuard, ActorProcessingErr> {
        if self.crashed.is_cancelled() {
            return Err("the node has crashed".into());
        }
        let fence = self.fence;
        tracing::info!(fence, "the singleton starts");
        let ended = self.crashed.child_token();
        let instance = Instance { fence, ended: ended.clone(), crashed: self.crashed.clone() };
        if let Some(before) = self.record.lock().last.replace(instance) {
            if !before.ended.is_cancelled() {
                violation(format!("ONE-INSTANCE: {fence} starts while {} runs", before.fence));
            }
            if before.fence >= fence {
                violation(format!("FENCE: {fence} follows {}", before.fence));
            }
            if before.crashed.is_cancelled() {
                counters::count(AFTER_CRASH);
            }
        }
        Ok(ended.drop_guard())
    }

    async fn handle(
        &self,
        _: ActorRef<Numbered>,
        Numbered(number, reply): Numbered,
        _: &mut DropGuard,
    ) -> Result<(), ActorProcessingErr> {
        if !self.record.lock().handled.insert(number) {
            violation(format!("AT-MOST-ONCE: the singleton gets request {number} again"));
        }
        _ = reply.send(self.fence);
        if number.is_multiple_of(FAILS_EVERY) { Err("it fails on purpose".into()) } else { Ok(()) }
    }

    async fn post_stop(&self, _: ActorRef<Numbered>, _: &mut DropGuard) -> Result<(), ActorProcessingErr> {
        // The fences of a world are consecutive numbers, and the prime spreads them.
        sleep(Duration::from_millis(self.fence % STOP_MAX_MS * 2_477 % STOP_MAX_MS)).await;
        Ok(())
    }
}

/// Sends requests until `end`. None may fail in a world with planned changes only.
pub async fn ask_until(world: &World, end: Instant) {
    counters::declare(AFTER_CRASH);
    counters::declare(RESTORED);
    for number in (1..).take_while(|_| Instant::now() < end) {
        sleep(Duration::from_secs(1)).await;
        let Some(up) = world.node(number as usize % world.size()).filter(|up| up.is_in_balancer()) else { continue };
        let _in_progress = up.requests.token();
        let Some(Err(error)) = up.gone.run_until_cancelled(up.cluster.actor::<Probe>(ID).ask(number)).await else {
            continue;
        };
        let may_be_handled = error.is_outcome_unknown();
        if world.settings.is_planned || !may_be_handled && world.singleton.0.lock().handled.contains(&number) {
            violation(format!("SINGLETON: request {number} gets: {error}"));
        }
    }
}

/// Checks that the singleton answers in a healed world, and returns its fence. Then it stops the lease, whose writes
/// would disturb the other checks.
pub async fn finish(world: &World) -> u64 {
    let cluster = world.nodes().swap_remove(0).cluster;
    let fence = cluster.actor::<Probe>(ID).timeout(Duration::from_secs(60)).ask(u64::MAX).await;
    while cluster.stop_entity("_lease", &format!("{}:{ID}", Probe::NAME), None).await.is_err() {
        sleep(Duration::from_secs(1)).await;
    }
    fence.inspect_err(|error| violation(format!("SINGLETON: no answer in a healed world: {error}"))).unwrap_or_default()
}

pub async fn check_restored(original: &World, restored: &World) {
    let before = original.singleton.0.lock().last.as_ref().map_or(0, |last| last.fence);
    let fence = finish(restored).await;
    counters::count(RESTORED);
    if fence <= before {
        violation(format!("FENCE: {fence} follows {before} after a restore"));
    }
}
