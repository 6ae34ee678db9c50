//! `storage.purge_after` on real nodes. The erasure of a person is tested in tests/tools/erasure.rs.

use crate::{
    harness::{Cluster, Node, PATIENCE, assert_one_line, run, shared_turn, wait_until},
    marks::{MARK, marked_files},
};
use serde_json::json;

const DOCUMENTS: usize = 12;

async fn write_all(node: &Node, address: &str) {
    for number in 0..DOCUMENTS {
        let (path, document) = (format!("/v1/documents/people/{number}"), json!({"address": address}));
        wait_until("the document is written", PATIENCE, || async { node.put(&path, &document).await.is_success() })
            .await;
    }
}

#[tokio::test]
async fn replica_that_has_moved_is_deleted_and_can_return() {
    let _turn = shared_turn().await;
    let settings = [
        "cluster.shards=2",
        "cluster.replication_factor=1",
        "storage.purge_after=2s",
        "storage.segment_bytes=1MiB",
        "storage.reserve_bytes=0",
    ];
    let mut cluster = Cluster::plan(2, &settings.map(|setting| ["--set", setting]).concat());
    cluster.use_first_as_seeds(1);
    let (first, second) = (cluster.node(0), cluster.node(1));
    first.restart();
    first.wait_ready("alone").await;
    write_all(first, MARK).await;
    second.restart();
    second.wait_ready("after it has joined").await;
    let has_moved = || async {
        let shards = first.http_get("/admin/v1/shards").await.json();
        shards["data"].as_array().is_some_and(|shards| shards.iter().any(|shard| shard["owner"] == 2))
    };
    wait_until("a shard has moved", PATIENCE, has_moved).await;
    assert!([first, second].iter().all(|node| !marked_files(&node.data_dir()).is_empty()));

    write_all(first, "redacted").await;
    for node in [first, second] {
        let is_purged = || async { marked_files(&node.data_dir()).is_empty() };
        wait_until(&format!("no file of {} has the mark", node.name), PATIENCE, is_purged).await;
    }

    first.kill9();
    first.restart();
    first.wait_ready("with an emptied replica").await;
    let leaves = || async {
        first.post("/admin/v1/members/n2/leave", &json!({}), &[("idempotency-key", "leave")]).await.is_success()
    };
    wait_until("the second node is asked to leave", PATIENCE, leaves).await;
    assert!(second.wait_exit("once its shard has returned").await.success());
    // The returned replica must win an election.
    first.kill9();
    first.restart();
    first.wait_ready("alone again").await;
    for number in 0..DOCUMENTS {
        let read = first.http_get(&format!("/v1/documents/people/{number}")).await;
        assert!(read.is_success() && read.text().contains("redacted"), "{}", read.text());
    }
}

#[tokio::test]
async fn purge_after_below_a_second_is_refused() {
    let output = run(&["config", "show", "--set", "storage.purge_after=0s"]).await;
    assert_one_line(&output, 2, &["storage.purge_after", "at least 1s"]);
}
