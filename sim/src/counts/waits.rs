//! Counts the round trips and the syncs that one operation waits for. `benches/run waits` runs this.
//!
//! Work takes no virtual time. So while only the links are slow, a latency is a number of round trips. While only the disks
//! are slow, it is a number of syncs. Both numbers include the waits for timers and for other clients.

use super::{Client, Workload, disk, start_nodes};
use crate::world::{address, name};
use futures::future::join_all;
use quorate::Config;
use quorate_net::transport::memory::Network;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use serde_json::{Map, Value};
use std::{ops::Range, path::PathBuf, time::Duration};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

const NODES: usize = 3;
/// The time of a round trip or of a sync. A message takes half of it, which is the resolution of tokio's timers.
const UNIT_MS: u64 = 2;
/// The clients take turns. They are spread over the nodes, and their keys over the shards.
const CLIENTS: usize = 48;
/// The operations of each client in one turn.
const ROUNDS: usize = 6;

#[derive(clap::Args)]
pub struct Waits {
    workload: Workload,
    /// An empty folder for the data directories
    folder: PathBuf,
    #[arg(long, default_value_t = 3)]
    shards: u16,
    /// The pause of a client before each operation
    #[arg(long, default_value_t = 0)]
    pause_ms: u64,
    /// A value for `shard.entries_in_flight` instead of its default
    #[arg(long)]
    entries_in_flight: Option<usize>,
}

impl Waits {
    /// Returns the mean numbers of round trips and syncs, for one client at a time and for eight.
    pub async fn run(&self) -> Value {
        let network = Network::new();
        let sync_takes = watch::Sender::new(Duration::ZERO);
        let open = |node| disk::open_with_serial_syncs(&self.folder.join(name(node)), sync_takes.subscribe());
        let stores: Vec<_> = (0..NODES).map(open).collect();
        let nodes = start_nodes(&network, &stores, |config| self.configure(config)).await;
        let routers: Vec<_> = nodes.iter().map(|node| node.node_router(&quorate::http::Options::default())).collect();
        let mut clients = Vec::new();
        for number in 0..CLIENTS {
            clients.push(Client::new(self.workload, number, &routers[number % NODES]).await);
        }
        let mut counts = Map::new();
        for (slow, trip_ms, sync_ms) in [("trips", UNIT_MS, 0), ("syncs", 0, UNIT_MS)] {
            delay_links(&network, Duration::from_millis(trip_ms / 2));
            sync_takes.send_replace(Duration::from_millis(sync_ms));
            for (company, at_once) in [("alone", 1), ("with_8", 8)] {
                let first = counts.len() * ROUNDS;
                let count = self.take_turns(&mut clients, at_once, first..first + ROUNDS).await;
                counts.insert(format!("{slow}_{company}"), count.into());
            }
        }
        counts.into()
    }

    fn configure(&self, config: &mut Config) {
        config.cluster.shards = self.shards;
        if let Some(entries) = self.entries_in_flight {
            config.shard.entries_in_flight = entries;
        }
    }

    /// Lets all clients operate, `at_once` at a time. Returns the mean latency in units.
    async fn take_turns(&self, clients: &mut Vec<Client>, at_once: usize, rounds: Range<usize>) -> f64 {
        let mut waited = Duration::ZERO;
        for _ in 0..CLIENTS / at_once {
            let turn = join_all(clients.drain(..at_once).map(|client| self.operate(client, rounds.clone()))).await;
            for (client, time) in turn {
                clients.push(client);
                waited += time;
            }
        }
        waited.div_duration_f64(Duration::from_millis(UNIT_MS)) / (CLIENTS * ROUNDS) as f64
    }

    async fn operate(&self, mut client: Client, rounds: Range<usize>) -> (Client, Duration) {
        let mut random = StdRng::seed_from_u64((rounds.start * CLIENTS + client.number) as u64);
        let mut waited = Duration::ZERO;
        for round in rounds {
            // Without a random part, the clients would fall into step.
            let pause_ms = self.pause_ms + random.random_range(1..=UNIT_MS);
            sleep(Duration::from_millis(pause_ms)).await;
            let began = Instant::now();
            client = client.operate(round..round + 1).await;
            waited += began.elapsed();
        }
        (client, waited)
    }
}

fn delay_links(network: &Network, one_way: Duration) {
    for from in 0..NODES {
        for to in 0..NODES {
            network.delay(&address(from), &address(to), one_way);
        }
    }
}
