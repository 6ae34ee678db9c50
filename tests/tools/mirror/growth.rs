//! The mirror follows a resharding.

use super::{start, write};
use crate::{
    harness::{Node, PATIENCE, wait_until},
    mirrored::{Mirror, once, publish},
};
use serde_json::json;

/// The number of cursors, whether a rebuild is in progress, and the number of documents.
const COPY: &str = "SELECT (SELECT count(*) FROM quorate._cursors), rebuilding, \
                    (SELECT count(*) FROM quorate.documents) FROM quorate._mirror";

async fn grow(node: &Node, shards: u16) {
    let answer = node.put("/admin/v1/growth", &json!({"shards": shards})).await;
    assert_eq!(answer.status, 200, "{}", answer.text());
    let has_switched = || async { node.http_get("/admin/v1/growth").await.json()["shards"] == shards };
    wait_until("the new shards serve", PATIENCE, has_switched).await;
}

#[tokio::test]
async fn the_copy_gets_all_new_parts_also_if_the_move_ends_before_the_first_page() {
    let (cluster, postgres) = start().await;
    let node = cluster.node(0);
    publish(node, &["document"]).await;
    for id in 0..40 {
        write(node, &id.to_string(), Some("{}")).await;
    }
    once(&cluster, &postgres, &[]).await;

    // The lock stops the mirror after it has asked for the parts, and before it reads any of them.
    postgres.lock("quorate._mirror", "ACCESS EXCLUSIVE");
    let mirror = Mirror::start(&cluster, &postgres, &["--rebuild"]);
    postgres.wait_for("SELECT count(*) FROM pg_locks WHERE NOT granted", "1").await;
    grow(node, 6).await;
    postgres.unlock();
    postgres.wait_for(COPY, "6|f|40").await;
    mirror.wait_until_it_says("the feed now has 6 parts").await;

    grow(node, 12).await;
    write(node, "0", None).await;
    postgres.wait_for(COPY, "12|f|39").await;
}
