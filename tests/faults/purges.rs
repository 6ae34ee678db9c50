//! Nodes purge their files every second, while they take orders, are killed, and hand replicas to each other.

use crate::{
    audit::audit_on,
    harness::{Cluster, Node, PATIENCE, shared_turn, wait_until},
    members::wait_settled,
    shop::{self, Load},
};
use serde_json::json;

const SETTINGS: [&str; 3] = ["cluster.shards=4", "storage.purge_after=2s", "storage.segment_bytes=1MiB"];
const ORDERS_BETWEEN: usize = 16;

async fn wait_for_a_purge(node: &Node) {
    let purges = || node.log_text().matches("purged deleted data").count();
    let before = purges();
    wait_until(&format!("{} has purged its files", node.name), PATIENCE, || async { purges() > before }).await;
}

/// A founder deletes the shards that it has handed over, and no others. With few shards, one may hand over none.
async fn wait_for_emptied_replicas(founders: &[Node], guest: &Node) {
    let shards = guest.http_get("/admin/v1/shards").await.json();
    for shard in shards["data"].as_array().expect("shards") {
        let line = format!("deleting the data of a replica that has moved group={}\n", shard["shard"]);
        for (id, node) in (1..).zip(founders) {
            let has_moved = !shard["replicas"].as_array().expect("replicas").contains(&json!(id));
            let reason = format!("{} has deleted its replica only if it has moved: {shard}", node.name);
            wait_until(&reason, PATIENCE, || async { node.log_text().contains(&line) == has_moved }).await;
        }
    }
}

/// The others drop their logs while a node is down, so it needs snapshots.
async fn kill_in_turn(nodes: &[Node], load: &Load) {
    for node in nodes {
        node.kill9();
        load.wait_more(ORDERS_BETWEEN, &format!("without {}", node.name)).await;
        for other in nodes.iter().filter(|other| other.name != node.name) {
            wait_for_a_purge(other).await;
        }
        node.restart();
        node.wait_ready("after the others have purged").await;
    }
}

#[tokio::test]
async fn no_acknowledged_order_is_lost_when_purging_nodes_are_killed_and_emptied_replicas_return() {
    let _turn = shared_turn().await;
    let cluster = Cluster::plan(4, &SETTINGS.map(|setting| ["--set", setting]).concat());
    let (founders, guest) = (&cluster.nodes()[..3], cluster.node(3));
    founders.iter().for_each(Node::restart);
    cluster.wait_ready("before the fourth").await;
    shop::stock_up(cluster.node(0)).await;
    let load = Load::start(&cluster, "purges", 8);
    load.wait_more(ORDERS_BETWEEN, "with three nodes").await;

    guest.restart();
    guest.wait_ready("after it has joined").await;
    wait_settled(guest, &[1, 2, 3, 4], 3).await;
    wait_for_emptied_replicas(founders, guest).await;
    kill_in_turn(founders, &load).await;

    let leaves = || async {
        guest.post("/admin/v1/members/n4/leave", &json!({}), &[("idempotency-key", "leave")]).await.is_success()
    };
    wait_until("the fourth node is asked to leave", PATIENCE, leaves).await;
    assert!(guest.wait_exit("once its replicas have returned").await.success());
    // Each election now needs the votes of both survivors.
    kill_in_turn(founders, &load).await;

    founders.iter().for_each(|node| node.kill9());
    founders.iter().for_each(Node::restart);
    cluster.wait_ready("after all were killed").await;
    load.wait_more(ORDERS_BETWEEN, "when all are back").await;
    audit_on(founders, &load.finish().await).await;
}
