//! The loads beside the shop's. Each uses the HTTP routes, records the responses, and checks its own promises.
//!
//! ```text
//! start ─▶ run during the faults ─▶ stop ─▶ finish the work in progress ─▶ check ─▶ read again through each owner
//! ```
//!
//! A client repeats a request until it is decided, so the records are exact. The time limits are all in this file.

mod attempts;
mod backorders;
mod client;
mod documents;
mod erasure;
mod feed;
mod hooks;
mod queues;
mod runs;
mod sales;
mod staff;
mod tokens;
mod webhooks;

pub use erasure::CURRENCY as ERASURE_CURRENCY;

use crate::{counters, world::World};
use client::Client;
use documents::Documents;
use erasure::Erasure;
use feed::Feed;
use futures::future::join_all;
use queues::Queues;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use runs::Runs;
use std::{sync::Arc, time::Duration};
use tokens::Tokens;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};

/// The share of the worlds that have a load.
const WORLDS_SHARE: f64 = 0.85;
/// The time that a healed cluster has for the work in progress of a load, and again for each check.
const ENDS_WITHIN: Duration = Duration::from_secs(180);
/// The same for erasures, staff, backorders and sales. They wait for orders, and a lost gateway response is retried minutes later.
const ERASED_WITHIN: Duration = Duration::from_secs(1_200);

/// The loads of one world.
pub struct Loads {
    stop: CancellationToken,
    all: Vec<Running>,
}

struct Running {
    load: Arc<Load>,
    client: Arc<Client>,
    task: AbortOnDropHandle<()>,
}

enum Load {
    Documents(Documents),
    Queues(Queues),
    Runs(Runs),
    Erasure(Erasure),
    Feed(Feed),
    Tokens(Tokens),
    /// It checks while it runs.
    Attempts,
    /// So do these three.
    Staff,
    Backorders,
    Sales,
    Hooks,
    Webhooks,
}

impl Loads {
    /// Starts the loads that the seed chooses. Call it before the first fault.
    pub async fn start(world: &Arc<World>, seed: u64) -> Self {
        let names = [client::COUNTERS, documents::COUNTERS, queues::COUNTERS, runs::COUNTERS, erasure::COUNTERS];
        names.concat().iter().chain(feed::COUNTERS).chain(staff::COUNTERS).for_each(|name| counters::declare(name));
        backorders::COUNTERS.iter().chain(sales::COUNTERS).for_each(|name| counters::declare(name));
        let (mut random, stop, mut all) = (StdRng::seed_from_u64(seed ^ 0x10AD), CancellationToken::new(), Vec::new());
        // The feed is first, because it must be on before the other loads write.
        for (name, load) in [
            ("FEED", Load::Feed(Feed::default())),
            ("DOCUMENTS", Load::Documents(Documents::default())),
            ("QUEUES", Load::Queues(Queues::default())),
            ("RUNS", Load::Runs(Runs::default())),
            ("ERASURE", Load::Erasure(Erasure::default())),
            ("ATTEMPTS", Load::Attempts),
            ("TOKENS", Load::Tokens(Tokens::default())),
            ("STAFF", Load::Staff),
            ("HOOKS", Load::Hooks),
            ("WEBHOOKS", Load::Webhooks),
            ("BACKORDERS", Load::Backorders),
            ("SALES", Load::Sales),
        ] {
            let client = Arc::new(Client::new(world, name.to_owned(), random.random(), stop.clone()));
            let is_chosen = match load {
                Load::Attempts => world.settings.is_planned,
                Load::Staff => seed % 5 == 2,
                Load::Backorders => seed % 5 == 3,
                Load::Sales => seed % 5 == 4,
                Load::Webhooks => seed % 4 == 1,
                _ => random.random_bool(WORLDS_SHARE),
            };
            if !is_chosen {
                continue;
            }
            if let Load::Feed(_) = load {
                within(ENDS_WITHIN, &client, feed::turn_on(&client)).await;
            }
            let load = Arc::new(load);
            let task = AbortOnDropHandle::new(tokio::spawn(load.clone().run(client.clone())));
            all.push(Running { load, client, task });
        }
        Self { stop, all }
    }

    /// The loads begin no new work. They finish their requests, tasks, runs and erasures.
    pub fn stop(&self) {
        self.stop.cancel();
    }

    /// Waits for the end of each load, and checks it. Call it when the cluster has settled.
    pub async fn check(&mut self) {
        let checks = self.all.iter_mut().map(|Running { load, client, task }| async move {
            let has_orders = matches!(**load, Load::Erasure(_) | Load::Staff | Load::Backorders | Load::Sales);
            let time = if has_orders { ERASED_WITHIN } else { ENDS_WITHIN };
            within(time, client, async { _ = (&mut *task).await }).await;
            task.abort();
            // A check demands only what was acknowledged before its own instant.
            sleep(Duration::from_millis(1)).await;
            within(ENDS_WITHIN, client, load.check(client)).await;
        });
        join_all(checks).await;
        let written: Vec<_> = self.all.iter().flat_map(|running| running.client.written()).collect();
        for Running { load, client, .. } in &self.all {
            if let Load::Feed(feed) = &**load {
                within(ENDS_WITHIN, client, feed.check(client, &written)).await;
            }
        }
    }

    /// Reads the results of the checks again through one machine. They must be the same.
    pub async fn read_again(&self, machine: usize) {
        for Running { client, .. } in &self.all {
            within(ENDS_WITHIN, client, client.read_again(machine)).await;
        }
    }

    /// Checks that a restored world has all that was acknowledged before its backup was requested.
    pub async fn check_restored(&self, restored: &Arc<World>, requested: Instant) {
        for Running { load, client, .. } in &self.all {
            let client = client.of_restored(restored);
            within(ENDS_WITHIN, &client, load.check_restored(&client, requested)).await;
        }
    }
}

impl Load {
    async fn run(self: Arc<Self>, client: Arc<Client>) {
        match &*self {
            Self::Documents(load) => load.run(&client).await,
            Self::Queues(load) => load.run(&client).await,
            Self::Runs(load) => load.run(&client).await,
            Self::Erasure(load) => load.run(&client).await,
            Self::Feed(load) => load.run(&client).await,
            Self::Tokens(load) => load.run(&client).await,
            Self::Attempts => attempts::run(&client).await,
            Self::Staff => staff::run(&client).await,
            Self::Backorders => backorders::run(&client).await,
            Self::Sales => sales::run(&client).await,
            Self::Hooks => hooks::run(&client).await,
            Self::Webhooks => webhooks::run(&client).await,
        }
    }

    async fn check(&self, client: &Client) {
        match self {
            Self::Documents(load) => load.check(client, Instant::now()).await,
            Self::Queues(load) => load.check(client).await,
            Self::Runs(load) => load.check(client).await,
            Self::Erasure(load) => load.check(client).await,
            Self::Tokens(load) => load.check(client).await,
            Self::Hooks => hooks::check(client).await,
            Self::Webhooks => webhooks::check(client).await,
            // The feed's check needs the writes of all other loads.
            Self::Feed(_) | Self::Attempts | Self::Staff | Self::Backorders | Self::Sales => {}
        }
    }

    async fn check_restored(&self, client: &Client, requested: Instant) {
        match self {
            Self::Documents(load) => load.check_restored(client, requested).await,
            Self::Queues(load) => load.check_restored(client, requested).await,
            Self::Runs(load) => load.check_restored(client, requested).await,
            Self::Erasure(load) => load.check_reads(client, requested).await,
            Self::Feed(load) => load.check_restored(client).await,
            Self::Webhooks => webhooks::check_restored(client).await,
            // A backup has no tokens.
            Self::Tokens(_) | Self::Attempts | Self::Hooks | Self::Staff | Self::Backorders | Self::Sales => {}
        }
    }
}

async fn within(time: Duration, client: &Client, work: impl Future<Output = ()>) {
    let has_ended = timeout(time, work).await.is_ok();
    client.expect(has_ended, || format!("no end within {time:?}; the last response: {}", client.last_response()));
}
