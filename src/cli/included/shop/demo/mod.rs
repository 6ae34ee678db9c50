//! `quorate demo`: kills a node of a loaded cluster, and checks that nothing is lost.
//!
//! ```text
//! start three nodes ─▶ place orders ─▶ kill the owner of one ─▶ start it again ─▶ check
//! ```
//!
//! The nodes are those of `quorate dev`. The load, the card gateway and the checks are those of `quorate chaos`.

mod actors;
mod summary;

use crate::cli::{
    Failure,
    dev::{self, Plan},
    output,
    signals::Signals,
};
use actors::Actor;
use futures::future::try_join_all;
use quorate_chaos::{
    STATE_ENGINE_VARIABLE, check,
    load::{self, Workload, transport::Http},
    local::{self, Node},
};
use quorate_test_gateway::{Fault, Gateway};
use std::{
    io,
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};
use summary::{Failover, Summary};
use tokio::time::sleep;

const NODES: usize = 3;
const CUSTOMERS: usize = 4;
/// The load runs this long before the kill, without the killed node, and after its return.
const PHASE: Duration = Duration::from_secs(2);
/// Longest wait for one step. Only a cluster that does not recover reaches it.
const STEP_MAX: Duration = Duration::from_secs(60);
/// The checks wait this long for the last orders to end, and for the replicas to agree.
const QUIET_MAX: Duration = Duration::from_secs(20);

#[derive(Debug, clap::Args)]
pub(super) struct Demo {
    /// Leave the cluster running after the checks, until Ctrl-C
    #[arg(long)]
    keep: bool,
    /// Print only the result, as JSON
    #[arg(long)]
    json: bool,
}

pub(super) async fn run(args: Demo) -> Result<(), Failure> {
    let mut signals = Signals::listen()?;
    let mut dir = tempfile::Builder::new().prefix("quorate-demo-").tempdir().map_err(|error| {
        Failure::operation(format!("cannot create a temporary folder: {error}; set TMPDIR to a writable folder"))
    })?;
    // The nodes are killed when this is dropped, which is before their folder is removed.
    let shop = Shop::prepare(dir.path(), args.json).await?;
    let outcome = tokio::select! {
        outcome = Box::pin(shop.run()) => outcome,
        why = signals.next() => return Err(Failure::operation(format!("{why}: stopped before the end of the checks"))),
    };
    if let Err(failure) = outcome {
        dir.disable_cleanup(true);
        return Err(Failure::operation(format!("{failure}; logs and data are in {}", dir.path().display())));
    }
    if args.keep {
        shop.say(&format!("The cluster runs until Ctrl-C. Its console is at {}/", shop.plan.nodes[0].url))?;
        dev::watch(&shop.plan, &mut signals).await;
        dev::drain(&shop.plan, &mut signals).await?;
    }
    Ok(())
}

/// The nodes of the demo, and their card gateway.
struct Shop {
    plan: Plan,
    gateway: Gateway,
    prints_json: bool,
}

impl Shop {
    async fn prepare(dir: &Path, prints_json: bool) -> Result<Self, Failure> {
        let no_port = |error: io::Error| Failure::operation(format!("cannot listen on 127.0.0.1: {error}"));
        let gateway = Gateway::open(|_, _| Fault::None).await.map_err(no_port)?;
        let mut settings = gateway.settings().to_vec();
        if let Ok(engine) = std::env::var(STATE_ENGINE_VARIABLE) {
            settings.push(format!("storage.state_engine={engine}"));
        }
        let mut plan = Plan::on_free_ports(NODES, dir).map_err(no_port)?;
        for node in &mut plan.nodes {
            node.options.extend(settings.iter().flat_map(|setting| ["--set".to_owned(), setting.clone()]));
        }
        plan.prepare()?;
        Ok(Self { plan, gateway, prints_json })
    }

    async fn run(&self) -> Result<(), Failure> {
        let nodes = &self.plan.nodes;
        let seeds: Vec<&str> = nodes.iter().map(|node| node.listen.as_str()).collect();
        self.say(&format!("1. Start {NODES} nodes. Seeds: {}", seeds.join(",")))?;
        try_join_all(nodes.iter().map(start)).await?;
        for node in nodes {
            self.say(&format!("     {}  {}", node.name, node.url))?;
        }

        let urls: Vec<String> = nodes.iter().map(|node| node.url.clone()).collect();
        let workloads = vec![Workload::Checkout];
        let options =
            load::Options { urls: urls.clone(), clients: CUSTOMERS, workloads, seed: 1, started: Instant::now() };
        let load = load::start_with(options, Arc::new(Http));
        let products = load::skus(Workload::Checkout).len();
        self.say(&format!("2. Stock {products} products, and keep placing orders over HTTP. One order's actors:"))?;
        sleep(PHASE).await;
        let failover = self.kill_and_restart_an_owner().await?;
        sleep(PHASE).await;

        let history = load.stop().await;
        let orders = history.acknowledged_orders().len();
        self.say(&format!("5. Check all {orders} acknowledged orders on all nodes."))?;
        let verdicts = check::check_with(&history, &urls, Some(&self.gateway), QUIET_MAX).await;
        let summary = Summary::new(urls, failover, orders, verdicts);
        output::answer(&if self.prints_json { summary.to_json() } else { summary.render() })?;
        summary.into_result()
    }

    async fn kill_and_restart_an_owner(&self) -> Result<Failover, Failure> {
        let nodes = &self.plan.nodes;
        let before = actors::of_an_order(&nodes[0]).await?;
        for actor in &before {
            self.say(&format!("     {actor} runs on {}", actor.node))?;
        }
        let owner = nodes.iter().position(|node| node.name == before[0].node).expect("only these nodes are members");
        let victim = &nodes[owner];
        let survivor = &nodes[(owner + 1) % NODES];

        let killed_at = Instant::now();
        victim.kill9();
        let after: Vec<Actor> = try_join_all(before.iter().map(|actor| actor.find_again(survivor))).await?;
        let seconds = killed_at.elapsed().as_secs_f64();
        self.say(&format!("3. Kill {} with SIGKILL. These actors answer again after {seconds:.2} s:", victim.name))?;
        for (old, new) in before.iter().zip(&after) {
            let change = if old.node == new.node { "still" } else { "now" };
            self.say(&format!("     {new} {change} runs on {}", new.node))?;
        }
        sleep(PHASE).await;

        let started_at = Instant::now();
        start(victim).await?;
        let restart = started_at.elapsed().as_secs_f64();
        self.say(&format!("4. Start {} again. It is ready after {restart:.1} s.", victim.name))?;
        Ok(Failover { killed: victim.name.clone(), seconds, before, after })
    }

    fn say(&self, line: &str) -> Result<(), Failure> {
        if self.prints_json { Ok(()) } else { output::answer(line) }
    }
}

/// Starts a node, and waits until it is ready. The node ignores the settings of this shell, which may name a real card
/// gateway or a real store of backups.
async fn start(node: &Node) -> Result<(), Failure> {
    let failed = |error: io::Error| Failure::operation(format!("cannot start {}: {error}", node.name));
    let command = local::command(std::env::current_exe().map_err(failed)?, NODES);
    node.start(local::without_settings(command), &[]).map_err(failed)?;
    node.ready_within(STEP_MAX).await.map_err(Failure::operation)
}
