//! Rows of a stopped node are changed behind its back. The cluster finds that, shows it, and refills the replica.

use crate::harness::{Cluster, Node, PATIENCE, assert_one_line, run, shared_turn, wait_until};
use bytes::Bytes;
use quorate_storage::{DiskStorage, Options, Storage, Write};
use serde_json::{Value, json};
use std::sync::Arc;

const DOCUMENTS: usize = 20;
/// One shard, whose checkpoints cover a change soon after it, and whose log keeps nothing behind them.
const SETTINGS: [&str; 3] = ["cluster.shards=1", "shard.checkpoint_interval=100ms", "replication.entries_kept=0"];
/// The prefix of the rows of shard 0 on a node that has never installed a snapshot.
const PREFIX: [u8; 6] = [0; 6];

#[tokio::test]
async fn replica_with_lost_or_changed_rows_is_refilled_on_both_engines() {
    let _turn = shared_turn().await;
    for engine in ["runs", "sled"] {
        let cluster = filled(engine).await;
        let rewrite = |row: &[u8]| Some(String::from_utf8_lossy(row).replace("sound", "wrong").into_bytes().into());
        // The first damage changes events, and the second deletes rows.
        let damages: [(&[u8], Change); 2] = [(b"h", rewrite), (b"", |_| None)];
        for (node, (kind, change)) in cluster.nodes().iter().zip(damages) {
            assert!(node.terminate().await.success());
            damage(node, kind, usize::MAX, change).await;
            node.restart();
            let is_refilled = || async { replica(cluster.node(2), node).await["last_refill"].is_object() };
            wait_until("the replica is refilled", PATIENCE, is_refilled).await;
            until_sound(&cluster).await;
            assert_documents(node).await;
        }
        let table = run(&["replicas", "--url", &cluster.node(2).url]).await;
        assert_eq!(String::from_utf8_lossy(&table.stdout).matches("refilled at").count(), 2, "{table:?}");
        let metrics = cluster.node(1).http_get("/metrics").await;
        assert!(metrics.text().contains("\nquorate_replicas_refilled_total 1\n"), "{}", metrics.text());
    }
}

#[tokio::test]
async fn operator_chooses_between_replicas_without_a_majority() {
    let _turn = shared_turn().await;
    let cluster = filled("runs").await;
    let [right, second, third] = [0, 1, 2].map(|node| cluster.node(node));
    cluster.nodes().iter().for_each(|node| node.kill9());
    damage(second, b"e", usize::MAX, |_| None).await;
    damage(third, b"h", 1, |_| None).await;
    cluster.nodes().iter().for_each(Node::restart);
    cluster.wait_ready("after the damage").await;
    for node in cluster.nodes() {
        let differs =
            || async { replica(right, node).await["differs_from"].as_array().is_some_and(|all| all.len() == 2) };
        wait_until("each replica differs from the others", PATIENCE, differs).await;
    }
    let status = run(&["status", "--url", &right.url]).await;
    assert_one_line(&status, 1, &["differ without a majority: shard 0 on n1, shard 0 on n2, shard 0 on n3"]);
    let file = cluster.dir().join("refused.qb").display().to_string();
    assert_one_line(&run(&["backup", &file, "--url", &right.url]).await, 1, &["replicas differ", "in shard 0"]);

    let refill = async |name: &str, node: &Node| run(&["refill", "0", "--node", name, "--url", &node.url]).await;
    assert_one_line(&refill("n2", right).await, 1, &["this is node n1"]);
    assert!(refill("n2", second).await.status.success());
    // The other two still differ, so neither refills it.
    second.kill9();
    second.restart();
    second.wait_ready("although it is barred").await;
    assert_eq!(replica(right, second).await["state"], "barred");
    assert_documents(second).await;
    let is_counted = || async { second.http_get("/metrics").await.text().contains("\nquorate_replicas_barred 1\n") };
    wait_until("the metric shows the bar", PATIENCE, is_counted).await;

    assert!(refill("n3", third).await.status.success());
    until_sound(&cluster).await;
    assert!(replica(right, right).await["last_refill"].is_null());
    assert!(run(&["backup", &file, "--url", &right.url]).await.status.success());
}

type Change = fn(&[u8]) -> Option<Bytes>;

/// Three nodes whose checkpoints have all documents.
async fn filled(engine: &str) -> Cluster {
    let engine = format!("storage.state_engine={engine}");
    let arguments: Vec<&str> = SETTINGS.into_iter().chain([&*engine]).flat_map(|setting| ["--set", setting]).collect();
    let cluster = Cluster::start_with(3, &arguments).await;
    for id in 0..DOCUMENTS {
        let put = || async { cluster.node(0).put(&path(id), &json!({"is": "sound"})).await.is_success() };
        wait_until("the document is stored", PATIENCE, put).await;
    }
    for node in cluster.nodes() {
        let is_stored = || async {
            let copy = tempfile::tempdir().expect("a directory");
            crate::harness::copy(&node.data_dir(), copy.path());
            let store = DiskStorage::open(copy.path(), &Options::default());
            store.is_ok_and(|store| rows(&store, b"h", usize::MAX).len() >= DOCUMENTS)
        };
        wait_until("a checkpoint has the documents", PATIENCE, is_stored).await;
    }
    cluster
}

/// Changes up to `count` rows of a kind in the store of a stopped node.
async fn damage(node: &Node, kind: &[u8], count: usize, change: Change) {
    let store: Arc<dyn Storage> = Arc::new(DiskStorage::open(&node.data_dir(), &Options::default()).expect("it opens"));
    let changes: Vec<_> = rows(&*store, kind, count).into_iter().map(|(key, row)| (key, change(&row))).collect();
    assert!(!changes.is_empty(), "{} has rows in its first generation", node.name);
    store.write(Write::State(changes)).await.expect("it is written");
}

fn rows(store: &dyn Storage, kind: &[u8], count: usize) -> Vec<(Vec<u8>, Bytes)> {
    let start = [&PREFIX, kind].concat();
    store.scan(&start, &[&start[..], &[u8::MAX]].concat(), count).expect("it is read")
}

/// The replica of shard 0 on `node`, as `asked` lists it.
async fn replica(asked: &Node, node: &Node) -> Value {
    let replicas = asked.http_get("/admin/v1/replicas").await.json();
    let mut replicas = replicas["data"].as_array().into_iter().flatten();
    replicas.find(|replica| replica["shard"] == 0 && replica["node"] == node.name).cloned().unwrap_or_default()
}

/// Waits until all replicas were found to be equal, and `quorate status` exits with 0.
async fn until_sound(cluster: &Cluster) {
    let are_equal = || async {
        let all = futures::future::join_all(cluster.nodes().iter().map(|node| replica(cluster.node(0), node))).await;
        let checksum = |replica: &Value| replica["compared"]["checksum"].as_str().map(str::to_owned);
        checksum(&all[0]).is_some()
            && all.iter().all(|replica| checksum(replica) == checksum(&all[0]))
            && run(&["status", "--url", &cluster.node(0).url]).await.status.success()
    };
    wait_until("all replicas are equal", PATIENCE, are_equal).await;
}

async fn assert_documents(node: &Node) {
    for id in 0..DOCUMENTS {
        let read = node.http_get(&format!("{}?consistency=local", path(id))).await;
        assert_eq!((read.status, read.json()), (200, json!({"is": "sound"})), "document {id} at {}", node.name);
    }
}

fn path(id: usize) -> String {
    format!("/v1/documents/kept/d{id}")
}
