//! Counts the work of one operation in a cluster without faults. `benches/run counts` runs this under callgrind.
//!
//! Virtual time gives each run the same batches and the same timers, however slow the machine is.

mod disk;
mod meter;
mod waits;
mod workloads;

pub use waits::Waits;
pub use workloads::Workload;

use crate::{
    FOUNDED_WITHIN,
    world::{address, name, until},
};
use futures::future::join_all;
use meter::Meter;
use quorate::{Cluster, Config};
use quorate_net::{membership, transport::memory::Network};
use quorate_runtime::cluster::{Environment, Phase};
use quorate_storage::Storage;
use serde_json::Value;
use std::{ops::Range, path::PathBuf, sync::Arc, time::Duration};
use tokio::time::sleep;
use workloads::Client;

/// The time in which the shards reach their preferred owners.
const BALANCED_AFTER: Duration = Duration::from_secs(10);
/// It is short, so that a run can wait for the checkpoints of its changes.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(1);

#[derive(clap::Args)]
pub struct Count {
    workload: Workload,
    /// An empty folder for the data directories
    folder: PathBuf,
    /// Nodes, with two shards each
    #[arg(long, default_value_t = 3)]
    nodes: u16,
    /// Clients, each with one operation at a time
    #[arg(long, default_value_t = 256)]
    clients: usize,
    /// Counted operations of each client
    #[arg(long, default_value_t = 4)]
    rounds: usize,
}

impl Count {
    /// Returns the totals of all nodes, and the number of operations.
    pub async fn run(&self) -> Value {
        let stores: Vec<_> = (0..self.nodes.into()).map(|i| disk::open(&self.folder.join(name(i)))).collect();
        let configure = |config: &mut Config| {
            config.cluster.shards = 2 * self.nodes;
            config.shard.checkpoint_interval = CHECKPOINT_INTERVAL;
        };
        let nodes = start_nodes(&Network::new(), &stores, configure).await;
        let routers: Vec<_> = nodes.iter().map(|node| node.node_router(&quorate::http::Options::default())).collect();
        let clients = (0..self.clients).zip(routers.iter().cycle());
        let mut clients = join_all(clients.map(|(number, router)| Client::new(self.workload, number, router))).await;
        // The first round fills the caches.
        clients = operate(clients, 0..1).await;
        disk::end_bursts(&stores);
        let meter = Meter::start();
        operate(clients, 1..1 + self.rounds).await;
        disk::end_bursts(&stores);
        meter.stop(self.clients * self.rounds)
    }
}

async fn operate(clients: Vec<Client>, rounds: Range<usize>) -> Vec<Client> {
    let running = clients.into_iter().map(|client| tokio::spawn(client.operate(rounds.clone())));
    let clients = join_all(running).await.into_iter().map(|client| client.expect("each operation succeeds")).collect();
    sleep(2 * CHECKPOINT_INTERVAL).await;
    clients
}

async fn start_nodes(network: &Network, stores: &[Arc<dyn Storage>], configure: impl Fn(&mut Config)) -> Vec<Cluster> {
    let gossip = membership::memory::Network::new(0);
    let mut nodes = Vec::new();
    for (i, storage) in stores.iter().cloned().enumerate() {
        let mut config = Config::for_node(name(i), "");
        config.node.listen = address(i);
        config.node.http = String::new();
        config.node.seeds = (0..stores.len()).map(address).collect();
        configure(&mut config);
        let environment = Environment { storage, network: network.clone(), gossip: Some(gossip.clone()) };
        let builder =
            Cluster::simulated(config, environment).app(quorate::shop::Shop::new()).app(quorate::work::Work::new());
        nodes.push(builder.start().await.expect("a node starts"));
    }
    let is_ready = || nodes.iter().all(|node| *node.phase().borrow() == Phase::Ready);
    assert!(until(FOUNDED_WITHIN, is_ready).await, "a new cluster becomes ready");
    sleep(BALANCED_AFTER).await;
    nodes
}
