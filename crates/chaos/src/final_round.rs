//! The final round: each node in turn owns its shards, and the final state is read through it.
//!
//! Without it, a replica that never owned its shard during the run would answer no linearizable read.

use crate::{
    check::{
        observe::{self, Observed},
        owned_reads::{FinalState, Turn},
    },
    cluster::{Cluster, Node, list},
    local::POLL,
};
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

/// The node keeps its shards for this time, unless the next node takes them.
const KEEP_MS: u64 = 600_000;
/// Longer than a node waits for the owners to hand their shards over.
const TAKE_TIMEOUT: Duration = Duration::from_secs(15);

/// Returns the turn of each node, with its name. A turn that fails is repeated until `within` has passed.
pub async fn run(cluster: &Cluster, seen: &Observed, within: Duration) -> Vec<(String, Turn)> {
    let mut turns = Vec::new();
    for node in cluster.nodes() {
        let deadline = Instant::now() + within;
        let turn = loop {
            match read_as_owner(node, seen, within).await {
                Ok(Some(state)) => break Turn::Read(state),
                Ok(None) => break Turn::NotOffered,
                Err(why) if Instant::now() >= deadline => break Turn::Failed(why),
                Err(_) => tokio::time::sleep(POLL * 10).await,
            }
        };
        turns.push((node.name.clone(), turn));
    }
    turns
}

/// `None` if the node has no route to take its shards.
async fn read_as_owner(node: &Node, seen: &Observed, within: Duration) -> Result<Option<FinalState>, String> {
    let client = node.client().with_timeout(TAKE_TIMEOUT);
    let taken = client.put("/admin/v1/ownership", &json!({"duration_ms": KEEP_MS}), &[]).await;
    match taken.map_err(|error| error.to_string())? {
        answer if answer.is_success() => {}
        answer if answer.status == 404 => return Ok(None),
        answer => return Err(answer.text().into_owned()),
    }
    let before = owned_terms(node).await?;
    let state = observe::read_again(seen, &node.url, within).await;
    // In the same term, no other replica can have answered.
    match owned_terms(node).await? == before {
        true => Ok(Some(state)),
        false => Err("a shard had an election during the reads".into()),
    }
}

/// The term of each shard that is placed on the node.
///
/// # Errors
/// The node does not own one of them.
async fn owned_terms(node: &Node) -> Result<BTreeMap<u64, u64>, String> {
    let status = node.ask("/admin/v1/status").await.ok_or("it does not show its status")?;
    let shards = node.ask("/admin/v1/shards").await.ok_or("it does not show its shards")?;
    terms_of(&status["node"], list(&shards))
}

fn terms_of(id: &Value, shards: &[Value]) -> Result<BTreeMap<u64, u64>, String> {
    let placed = shards.iter().filter(|shard| shard["replicas"].as_array().is_some_and(|all| all.contains(id)));
    let term = |shard: &Value| {
        let term = shard["shard"].as_u64().zip(shard["term"].as_u64()).filter(|_| shard["owner"] == *id);
        term.ok_or_else(|| format!("it does not own shard {}", shard["shard"]))
    };
    placed.map(term).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_must_own_each_shard_that_is_placed_on_it() {
        let shards = [
            json!({"shard": 0, "replicas": [1, 2], "owner": 1, "term": 7}),
            json!({"shard": 1, "replicas": [2, 3], "owner": 2, "term": 4}),
        ];
        assert_eq!(terms_of(&json!(1), &shards), Ok([(0, 7)].into()));
        assert_eq!(terms_of(&json!(2), &shards), Err("it does not own shard 0".into()));
    }
}
