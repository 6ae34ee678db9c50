//! A custom entity on three in-process nodes: `cargo run --example counter`.

#![allow(clippy::print_stdout)] // examples print their results

use quorate::prelude::*;
use serde::{Deserialize, Serialize};

#[derive(Clone, Default, Serialize, Deserialize)]
struct Counter(u64);

#[derive(Clone, Serialize, Deserialize)]
struct Added(u64);

#[derive(Debug, Clone, Serialize, Deserialize, thiserror::Error)]
#[error("adding 0 changes nothing")]
struct Nothing;

#[quorate::entity(name = "counter")]
impl Counter {
    fn add(counter: &mut Draft<Self>, amount: u64) -> Result<u64, Nothing> {
        if amount == 0 {
            return Err(Nothing);
        }
        counter.emit(Added(amount));
        Ok(counter.state.0)
    }

    fn evolve(&mut self, Added(amount): &Added) {
        self.0 += amount;
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let cluster = Cluster::in_memory(3).entity::<Counter>().start().await?;
    for node in 0..3 {
        let reply = cluster.on_node(node).entity::<Counter>("visits").add(1).await?;
        println!("asked through node {node}: {reply}");
    }
    if let Err(refused) = cluster.entity::<Counter>("visits").add(0).await {
        println!("adding nothing: {refused}");
    }
    cluster.shutdown().await;
    Ok(())
}
