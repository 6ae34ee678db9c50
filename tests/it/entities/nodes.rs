//! Nodes in this process that can be restarted with another build of the app. They have one shard.

use quorate::{Builder, Cluster, Config};
use quorate_entity::GroupId;
use quorate_net::transport::memory::Network;
use quorate_runtime::cluster::Environment;
use quorate_runtime::replica::checkpointed_index;
use quorate_storage::{MemoryStorage, Storage};
use std::{sync::Arc, time::Duration};
use tokio::time::Instant;

pub const PATIENCE: Duration = Duration::from_secs(60);
/// Long enough for a busy test machine.
pub const ELECTION_MAX: Duration = Duration::from_millis(2000);

pub struct Nodes {
    network: Network,
    disks: Vec<Arc<MemoryStorage>>,
    running: Vec<Option<Cluster>>,
}

impl Nodes {
    pub async fn start(count: usize, app: impl Fn(Builder) -> Builder) -> Self {
        crate::logs();
        let disks = (0..count).map(|_| Arc::new(MemoryStorage::new())).collect();
        let mut nodes = Self { network: Network::new(), disks, running: vec![None; count] };
        for node in 0..count {
            nodes.start_node(node, &app).await;
        }
        nodes.ready().await;
        nodes
    }

    pub fn node(&self, node: usize) -> &Cluster {
        self.running[node].as_ref().expect("the node runs")
    }

    pub fn owner(&self) -> Option<usize> {
        (0..self.running.len()).find(|node| self.node(*node).status().shards_owned == 1)
    }

    /// The term of the shard on each node.
    pub fn terms(&self) -> Vec<u64> {
        self.running.iter().flatten().map(|node| node.shards()[0].term).collect()
    }

    pub async fn start_node(&mut self, node: usize, app: impl FnOnce(Builder) -> Builder) {
        self.try_start_node(node, app).await.expect("it starts");
    }

    pub async fn try_start_node(&mut self, node: usize, app: impl FnOnce(Builder) -> Builder) -> Result<(), String> {
        let address = |node: usize| format!("node-{}", node + 1);
        let mut config = Config::for_node(address(node), "");
        (config.node.listen, config.node.http) = (address(node), String::new());
        config.node.seeds = (0..self.running.len()).map(address).collect();
        config.cluster.shards = 1;
        config.shard.checkpoint_interval = Duration::from_millis(100);
        (config.replication.election_min, config.replication.election_max) = (ELECTION_MAX * 3 / 4, ELECTION_MAX);
        let environment =
            Environment { storage: self.disks[node].clone(), network: self.network.clone(), gossip: None };
        let started = app(Cluster::simulated(config, environment)).start().await;
        self.running[node] = Some(started.map_err(|error| error.to_string())?);
        Ok(())
    }

    pub async fn stop_node(&mut self, node: usize) {
        self.running[node].take().expect("the node runs").shutdown().await;
        self.disks[node] = Arc::new(self.disks[node].crash());
    }

    pub async fn restart(&mut self, node: usize, app: impl FnOnce(Builder) -> Builder) {
        self.stop_node(node).await;
        self.start_node(node, app).await;
        self.ready().await;
    }

    pub async fn ready(&self) {
        for node in self.running.iter().flatten() {
            node.ready(PATIENCE).await.expect("it is ready");
        }
    }

    /// Waits until every replica has stored the states at this index of the log. An entry without a change, such as the
    /// first one of a new owner, causes no checkpoint.
    pub async fn checkpointed(&self, index: u64) {
        for disk in &self.disks {
            let disk: Arc<dyn Storage> = disk.clone();
            until("a checkpoint", async || checkpointed_index(&disk, GroupId(0)).expect("readable") >= index).await;
        }
    }

    pub async fn shutdown(self) {
        futures::future::join_all(self.running.iter().flatten().map(|node| node.shutdown())).await;
    }
}

pub async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !holds().await {
        assert!(Instant::now() < deadline, "waited in vain for {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}
