//! Nodes never found a second cluster by accident, ignore nodes of other clusters, and find each other at new addresses.

mod addresses;
mod strangers;
mod wiped_seeds;

use crate::harness::{Cluster, Node, PATIENCE, wait_until};
use serde_json::{Value, json};

const DOCUMENT: &str = "/v1/documents/kept/one";
/// Few shards keep the starts short.
const SMALL: [&str; 2] = ["--set", "cluster.shards=2"];

/// Plans a cluster whose first `seeds` nodes are its seeds.
fn plan(nodes: usize, seeds: usize) -> Cluster {
    let mut cluster = Cluster::plan(nodes, &SMALL);
    cluster.use_first_as_seeds(seeds);
    cluster
}

/// Starts all nodes, and waits until each is ready and knows all others.
async fn start(cluster: &Cluster) {
    cluster.nodes().iter().for_each(Node::restart);
    cluster.wait_ready("after the start").await;
    for node in cluster.nodes() {
        wait_linked(node, cluster).await;
    }
}

/// Waits until the node has a link with every other one, and its catalog has their present addresses.
async fn wait_linked(node: &Node, cluster: &Cluster) {
    wait_until(&format!("{} has all links and addresses", node.name), PATIENCE, || async {
        let members = members(node).await;
        let is_listed = |other: &Node| {
            members.iter().any(|m| m["name"] == other.name && m["address"] == other.listen && m["linked"] == true)
        };
        cluster.nodes().iter().all(is_listed)
    })
    .await;
}

async fn members(node: &Node) -> Vec<Value> {
    node.http_get("/admin/v1/members").await.json()["data"].as_array().cloned().expect("members")
}

async fn write(node: &Node, value: u32) {
    let written = || async { node.put(DOCUMENT, &json!({"value": value})).await.is_success() };
    wait_until(&format!("{} takes a write", node.name), PATIENCE, written).await;
}

/// Waits for a definite answer, which must be the document with this value.
async fn assert_reads(node: &Node, value: u32) {
    wait_until(&format!("{} answers a read", node.name), PATIENCE, || async {
        let answer = node.http_get(DOCUMENT).await;
        assert!(answer.status >= 500 || answer.json() == json!({"value": value}), "{}: {}", node.name, answer.text());
        answer.is_success()
    })
    .await;
}

async fn wait_logged(node: &Node, words: &str) {
    wait_until(&format!("{} logs {words:?}", node.name), PATIENCE, || async { node.log_text().contains(words) }).await;
}

/// Waits until each shard has this number of voters, as the node knows it.
async fn wait_voting(node: &Node, voters: usize) {
    wait_until(&format!("{} sees {voters} voters in each shard", node.name), PATIENCE, || async {
        let shards = node.http_get("/admin/v1/shards").await.json();
        let has_all = |shard: &Value| shard["voters"].as_array().is_some_and(|all| all.len() == voters);
        shards["data"].as_array().is_some_and(|shards| shards.iter().all(has_all))
    })
    .await;
}
