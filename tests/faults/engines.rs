//! Nodes with different state engines form one cluster.

use crate::{
    audit::audit,
    harness::{Cluster, Node, PATIENCE, assert_one_line, run, shared_turn, wait_until},
    shop::{self, Customer, Placed},
};
use std::path::Path;

const RUNS: [&str; 2] = ["--set", "storage.state_engine=runs"];
const SLED: [&str; 2] = ["--set", "storage.state_engine=sled"];
/// One shard, whose log is soon purged.
const SHORT_LOG: [&str; 4] =
    ["cluster.shards=1", "shard.checkpoint_interval=200ms", "storage.segment_bytes=1MiB", "storage.journal_kept=1MiB"];

#[tokio::test]
async fn node_on_sled_gets_a_snapshot_from_runs_and_can_be_salvaged() {
    let _turn = shared_turn().await;
    let (cluster, placed) = catch_up_by_snapshot(RUNS, SLED).await;
    assert_eq!(cluster.nodes().iter().map(has_runs).collect::<Vec<_>>(), [true, true, false]);
    cluster.nodes().iter().for_each(|node| node.kill9());
    let file = cluster.dir().join("salvaged.qb");
    succeed(&["salvage", text(&cluster.node(2).data_dir()), text(&file)]).await;
    restore_and_audit(&file, SLED, &placed).await;
}

#[tokio::test]
async fn node_on_runs_gets_a_snapshot_from_sled_and_the_cluster_can_be_backed_up() {
    let _turn = shared_turn().await;
    let (cluster, placed) = catch_up_by_snapshot(SLED, RUNS).await;
    assert_eq!(cluster.nodes().iter().map(has_runs).collect::<Vec<_>>(), [false, false, true]);
    // So a node on sled owns the shard, and the backup reads a pin of it.
    cluster.node(2).kill9();
    let file = cluster.dir().join("backup.qb");
    let backup = || async { run(&["backup", text(&file), "--url", &cluster.node(0).url]).await.status.success() };
    wait_until("a backup is taken", PATIENCE, backup).await;
    restore_and_audit(&file, RUNS, &placed).await;
}

#[tokio::test]
async fn directory_keeps_its_engine_and_the_log_names_a_setting_that_disagrees() {
    let _turn = shared_turn().await;
    let cluster = Cluster::plan(1, &[]);
    let node = cluster.node(0);
    node.restart_with(&SLED);
    node.wait_ready("on sled").await;
    shop::stock_up(node).await;
    assert!(node.terminate().await.success());
    assert!(!node.log_text().contains("storage.state_engine"));
    node.restart_with(&RUNS);
    node.wait_ready("with another setting").await;
    assert_eq!(node.http_get("/v1/inventory/rare").await.json()["on_hand"], 40);
    assert!(!has_runs(node));
    let is_named = |line: &str| line.contains("storage.state_engine") && line.contains("keeps that engine");
    wait_until("the log names the setting", PATIENCE, || async { node.log_text().lines().any(is_named) }).await;
}

#[tokio::test]
async fn unknown_engine_is_refused_with_the_known_ones() {
    let output = run(&["config", "show", "--set", "storage.state_engine=rocksdb"]).await;
    assert_one_line(&output, 2, &["storage.state_engine", "rocksdb", "`runs`", "`sled`"]);
}

/// Starts two nodes with the engine `sending` and a third with `receiving`. The third misses more than the log keeps.
async fn catch_up_by_snapshot(sending: [&str; 2], receiving: [&str; 2]) -> (Cluster, Vec<Placed>) {
    let cluster = Cluster::plan(3, &SHORT_LOG.map(|setting| ["--set", setting]).concat());
    let (others, away) = (&cluster.nodes()[..2], cluster.node(2));
    others.iter().for_each(|node| node.restart_with(&sending));
    away.restart_with(&receiving);
    cluster.wait_ready("with two engines").await;
    shop::stock_up(away).await;
    away.kill9();
    let is_purged = |node: &Node| !node.data_dir().join("journal/00000000000000000001.segment").exists();
    let (mut customer, mut placed) = (Customer::new(others, 0), Vec::new());
    while !others.iter().all(is_purged) {
        placed.push(customer.place(&format!("large-{}", placed.len()), shop::large_order()).await);
        assert!(placed.len() < 2000, "the journal is purged");
    }
    away.restart_with(&receiving);
    away.wait_ready("after its absence").await;
    // It also waits until every replica has every order.
    audit(&cluster, &placed).await;
    assert!(snapshots_installed(away).await > 0);
    (cluster, placed)
}

async fn restore_and_audit(file: &Path, engine: [&str; 2], placed: &[Placed]) {
    let into = Cluster::start_with(1, &engine).await;
    succeed(&["restore", text(file), "--url", &into.node(0).url]).await;
    audit(&into, placed).await;
}

async fn snapshots_installed(node: &Node) -> u64 {
    let metrics = node.http_get("/metrics").await;
    let metrics = metrics.text();
    let count = metrics.lines().find_map(|line| line.strip_prefix("quorate_snapshots_installed_total "));
    count.map_or(0, |count| count.parse().expect("a number"))
}

fn has_runs(node: &Node) -> bool {
    node.data_dir().join("runs").exists()
}

async fn succeed(arguments: &[&str]) {
    let output = run(arguments).await;
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
}

fn text(path: &Path) -> &str {
    path.to_str().expect("text")
}
