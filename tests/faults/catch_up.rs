//! A node that was away catches up from the log of the others. It gets a copy of a shard only where the
//! log does not go back far enough.

use crate::{
    audit::audit,
    harness::{Cluster, Node, PATIENCE, shared_turn, wait_until},
    shop::{self, Customer},
};
use serde_json::json;

/// One shard, whose checkpoints cover a change soon after it.
const CHECKPOINTS: [&str; 4] = ["--set", "cluster.shards=1", "--set", "shard.checkpoint_interval=200ms"];
const SKU: &str = "/v1/inventory/mug";
const CHANGES: u64 = 600;

#[tokio::test]
async fn a_node_that_was_away_catches_up_from_the_log() {
    let _turn = shared_turn().await;
    let cluster = Cluster::start_with(3, &CHECKPOINTS).await;
    let (others, away) = (cluster.node(0).client(), cluster.node(2));
    away.kill9();
    // Each change is a log entry of its own, and a checkpoint covers most of them before the node is back.
    for changes in 1..=CHANGES {
        // The first one may have to wait for another owner.
        wait_until("the stock is changed", PATIENCE, || async {
            let answer = others.put(SKU, &json!({"on_hand": changes}), &[]).await;
            answer.is_ok_and(|answer| answer.status == 200)
        })
        .await;
    }
    away.restart();
    away.wait_ready("after its absence").await;
    wait_until("it has all changes", PATIENCE, || async {
        let local = away.http_get(&format!("{SKU}?consistency=local")).await;
        local.status == 200 && local.json()["on_hand"] == CHANGES
    })
    .await;
    assert_eq!(copies_taken(away).await, 0);
}

#[tokio::test]
async fn a_node_that_was_away_for_longer_than_the_log_is_kept_gets_a_copy() {
    let _turn = shared_turn().await;
    let small = ["--set", "storage.segment_bytes=1MiB", "--set", "storage.journal_kept=1MiB"];
    let cluster = Cluster::start_with(3, &[CHECKPOINTS, small].concat()).await;
    shop::stock_up(cluster.node(0)).await;
    cluster.node(2).kill9();
    let is_purged = |node: &Node| !node.data_dir().join("journal/00000000000000000001.segment").exists();
    let (others, mut placed) = (&cluster.nodes()[..2], Vec::new());
    let mut customer = Customer::new(others, 0);
    while !others.iter().all(is_purged) {
        placed.push(customer.place(&format!("large-{}", placed.len()), shop::large_order()).await);
        assert!(placed.len() < 2000, "the journal is purged");
    }
    cluster.node(2).restart();
    cluster.node(2).wait_ready("after its absence").await;
    audit(&cluster, &placed).await;
    assert!(copies_taken(cluster.node(2)).await > 0);
}

#[tokio::test]
async fn slow_transfer_stops_no_write_and_continues_after_its_receiver_is_killed() {
    let _turn = shared_turn().await;
    let settings = ["replication.entries_kept=0", "replication.snapshot_chunk=4KiB", "shard.checkpoint_bytes=8KiB"];
    let settings = settings.map(|setting| ["--set", setting]).concat();
    let cluster = Cluster::start_with(3, &[&CHECKPOINTS[..], &settings, &["--allow-faults"]].concat()).await;
    let (others, away) = (&cluster.nodes()[..2], cluster.node(2));
    let document = json!({"text": "x".repeat(5_000)});
    let put = async |id: String| others[0].put(&format!("/v1/documents/large/{id}"), &document).await;
    assert!(away.terminate().await.success());
    // A quick node could take all changes between two checkpoints, and would then drop no entry of its log.
    let mut pace = tokio::time::interval(std::time::Duration::from_millis(25));
    pace.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    for id in 0..60 {
        pace.tick().await;
        wait_until("the document is stored", PATIENCE, || async { put(id.to_string()).await.is_success() }).await;
    }
    let delay = json!({"fault": "delay", "delay_ms": 100, "peers": ["n3"], "duration_ms": 600_000});
    for node in others {
        assert_eq!(node.post("/admin/v1/faults", &delay, &[]).await.status, 201);
    }
    let begun = || {
        let begins = |line: &&str| line.contains("sending a snapshot") && line.contains("group=0");
        others.iter().map(|node| node.log_text().lines().filter(begins).count()).sum::<usize>()
    };
    away.restart();
    wait_until("the transfer begins", PATIENCE, || async { begun() > 0 }).await;
    // These changes are more than may wait for a checkpoint.
    for id in 60..180 {
        pace.tick().await;
        assert_eq!(put(id.to_string()).await.status, 201, "document {id}");
        if id == 120 {
            let is_missing = async |node: &Node| {
                node.http_get("/admin/v1/status").await.json()["shards_under_replicated"][0]["shard"] == 0
            };
            assert!(is_missing(away).await, "the receiver reports its replica");
            assert!(is_missing(&others[0]).await || is_missing(&others[1]).await, "and so does the owner");
            away.kill9();
            away.restart();
        }
    }
    away.wait_ready("after the transfer").await;
    assert_eq!(begun(), 1, "it has continued, and the log has kept the entries after it");
}

async fn copies_taken(node: &Node) -> u64 {
    let metrics = node.http_get("/metrics").await;
    let metrics = metrics.text();
    let count = metrics.lines().find_map(|line| line.strip_prefix("quorate_snapshots_installed_total "));
    count.map_or(0, |count| count.parse().expect("a number"))
}
