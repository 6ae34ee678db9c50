//! A node with a damaged or lost directory rejoins with an empty one, replaces its old identity, and catches up from
//! its peers.

use crate::{
    audit::audit,
    harness::{Cluster, Node, PATIENCE, copy, run, shared_turn, wait_until},
    shop::{self, Load},
};
use serde_json::Value;
use std::fs;

/// Frequent checkpoints and short log retention, so that an empty node needs a snapshot.
const SHORT_LOG: [&str; 4] = ["--set", "shard.checkpoint_interval=500ms", "--set", "replication.entries_kept=1"];

async fn members(node: &Node) -> Vec<(u64, String)> {
    let members = node.http_get("/admin/v1/members").await.json();
    let member = |m: &Value| (m["node"].as_u64().expect("an id"), m["name"].as_str().expect("a name").to_owned());
    members["data"].as_array().expect("members").iter().map(member).collect()
}

/// Waits until every shard's voters are those that the catalog wants, node 4 among them.
async fn wait_filled(node: &Node, newcomer: u64) {
    let reason = format!("node {newcomer} votes in every shard, as {} knows it", node.name);
    wait_until(&reason, PATIENCE, || async {
        let Ok(shards) = node.get("/admin/v1/shards").await else { return false };
        let shards = shards.json();
        let shards = shards["data"].as_array().cloned().unwrap_or_default();
        let votes = |shard: &Value| shard["voters"].as_array().is_some_and(|v| v.contains(&newcomer.into()));
        !shards.is_empty() && shards.iter().all(|shard| votes(shard) && shard["voters"] == shard["replicas"])
    })
    .await;
}

#[tokio::test]
async fn a_node_that_lost_its_directory_is_filled_again_under_load_and_then_counts() {
    let _turn = shared_turn().await;
    let cluster = Cluster::start_with(3, &SHORT_LOG).await;
    shop::stock_up(cluster.node(0)).await;
    let load = Load::start(&cluster, "replace", 8);
    load.wait_more(100, "before the disk is lost").await;
    let (lost, aside) = (cluster.node(2), cluster.dir().join("aside"));
    lost.kill9();
    copy(&lost.data_dir(), &aside);
    fs::remove_dir_all(lost.data_dir()).expect("wiped");

    lost.restart();
    assert_eq!(lost.wait_exit("without its directory").await.code(), Some(1));
    assert!(lost.log_text().contains("--replace"), "the way out is named: {}", lost.last_words());
    fs::remove_dir_all(lost.data_dir()).expect("emptied");
    lost.restart_with(&["--replace"]);
    lost.wait_ready("in its own place").await;
    for node in cluster.nodes() {
        wait_filled(node, 4).await;
    }
    load.wait_more(50, "with the new one").await;
    assert_eq!(members(cluster.node(0)).await, [(1, "n1".into()), (2, "n2".into()), (4, "n3".into())]);

    // The new node is a voter: with another node down, every commit needs it.
    cluster.node(0).kill9();
    load.wait_more(50, "with the new one as one of two").await;
    cluster.node(0).restart();
    cluster.node(0).wait_ready("again").await;
    let placed = load.finish().await;
    audit(&cluster, &placed).await;

    // The flag has no effect on an initialized directory.
    lost.kill9();
    lost.restart_with(&["--replace"]);
    lost.wait_ready("with the flag left on").await;
    assert_eq!(members(lost).await.last(), Some(&(4, "n3".into())));

    // The replaced node cannot rejoin.
    lost.kill9();
    fs::rename(lost.data_dir(), cluster.dir().join("new")).expect("moved");
    fs::rename(&aside, lost.data_dir()).expect("moved");
    lost.restart();
    assert_eq!(lost.wait_exit("as it is not a member any more").await.code(), Some(1));
    assert!(lost.log_text().contains("another data directory"), "{}", lost.last_words());
}

#[tokio::test]
async fn replacement_waits_while_a_shard_needs_the_old_disk_for_its_quorum() {
    let _turn = shared_turn().await;
    // The catalog keeps its quorum without two of five nodes, but a shard does not.
    let cluster = Cluster::start(5).await;
    shop::stock_up(cluster.node(0)).await;
    let load = Load::start(&cluster, "two", 4);
    load.wait_more(30, "before the disk is lost").await;
    let placed = load.finish().await;
    let shards = cluster.node(0).http_get("/admin/v1/shards").await.json();
    let replica = |at: usize| cluster.node(shards["data"][0]["replicas"][at].as_u64().expect("an id") as usize - 1);
    let (lost, intact, aside) = (replica(0), replica(1), cluster.dir().join("aside"));
    lost.kill9();
    intact.kill9();
    fs::remove_dir_all(lost.data_dir()).expect("wiped");
    fs::rename(intact.data_dir(), &aside).expect("moved");
    for node in [lost, intact] {
        node.restart_with(&["--replace"]);
        let waits = || async { node.log_text().contains("has no quorum without the old") };
        wait_until("the new node is told why it has to wait", PATIENCE, waits).await;
    }

    intact.kill9();
    fs::remove_dir_all(intact.data_dir()).expect("emptied");
    fs::rename(&aside, intact.data_dir()).expect("moved");
    intact.restart();
    cluster.wait_ready("with the intact disk, and a replacement for the lost one").await;
    assert_eq!(members(intact).await.last(), Some(&(6, lost.name.clone())));
    audit(&cluster, &placed).await;
}

#[tokio::test]
async fn a_node_that_runs_is_not_replaced() {
    let _turn = shared_turn().await;
    let cluster = Cluster::start(3).await;
    let twin = cluster.another("n3");
    twin.restart_with(&["--replace"]);
    wait_until("the twin is told why it has to wait", PATIENCE, || async { twin.log_text().contains("is up: stop") })
        .await;
    assert_eq!(members(cluster.node(0)).await.len(), 3);
    assert_eq!(twin.http_get("/readyz").await.status, 503);
    cluster.node(2).kill9();
    twin.wait_ready("now that the other is gone").await;
    assert_eq!(members(cluster.node(0)).await, [(1, "n1".into()), (2, "n2".into()), (4, "n3".into())]);
    let output = run(&cluster.node(2).arguments()).await;
    assert_eq!(output.status.code(), Some(1), "{}", String::from_utf8_lossy(&output.stderr));
}
