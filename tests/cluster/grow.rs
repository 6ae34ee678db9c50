//! `quorate grow` against real nodes.

use crate::{
    harness::{Cluster, Node, PATIENCE, quorate, shared_turn, wait_until},
    shop,
    verify::{order, report, verify},
};
use serde_json::{Value, json};
use std::{fs, process::Stdio};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, BufReader},
    process::Command,
    time::timeout,
};

const ORDERS: usize = 20;

/// Runs the command against `node`, and kills that node once the move has begun. Returns the command's answer.
async fn grow_and_kill(node: &Node) -> Value {
    let mut command = Command::from(quorate(&["grow", "--shards", "6", "--json", "--url", &node.url]));
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    let mut process = command.spawn().expect("starting the binary");
    let (mut stderr, mut said) = (BufReader::new(process.stderr.take().expect("piped")), String::new());
    timeout(PATIENCE, stderr.read_line(&mut said)).await.expect("the move begins").expect("text");
    node.kill9();
    timeout(PATIENCE, stderr.read_to_string(&mut said)).await.expect("the command ends").expect("text");
    let output = process.wait_with_output().await.expect("it has ended");
    assert_eq!(output.status.code(), Some(0), "{said}");
    report(&output)
}

async fn wait_grown(node: &Node) {
    wait_until(&format!("{} serves all orders from six shards", node.name), PATIENCE, || async {
        let count = |answer: Value| answer["data"].as_array().map(Vec::len);
        count(node.http_get("/admin/v1/shards").await.json()) == Some(6)
            && count(node.http_get("/v1/orders?limit=100").await.json()) == Some(ORDERS)
    })
    .await;
}

#[tokio::test]
async fn command_outlives_its_node_and_the_new_shards_outlive_a_restart() {
    let _turn = shared_turn().await;
    let cluster = Cluster::start_with(3, &["--set", "cluster.shards=2"]).await;
    shop::stock_up(cluster.node(0)).await;
    let old_receipts = order(cluster.nodes(), ORDERS).await;

    assert_eq!(grow_and_kill(cluster.node(0)).await, json!({"shards": 6, "move": null, "cancelled": null}));
    wait_grown(cluster.node(1)).await;
    let write = cluster.node(1).put("/v1/inventory/new", &json!({"on_hand": 7})).await;
    assert_eq!(write.status, 200, "{}", write.text());
    let new_receipt = write.header("x-receipt").expect("an acknowledged write carries a receipt");

    // The configuration still says two shards, and the first node has missed the end of the move.
    cluster.nodes()[1..].iter().for_each(|node| node.kill9());
    cluster.nodes().iter().for_each(Node::restart);
    cluster.wait_ready("after all were killed").await;
    for node in cluster.nodes() {
        wait_grown(node).await;
        assert_eq!(node.http_get("/v1/inventory/new").await.json()["on_hand"], 7);
    }

    let file = cluster.dir().join("receipts.jsonl");
    fs::write(&file, format!("{}\n{new_receipt}\n", old_receipts.join("\n"))).expect("writing");
    let output = verify(&file, &cluster.node(0).url, &[]).await;
    let found = report(&output);
    assert_eq!(
        (output.status.code(), json!([found["forgotten"], found["proven"]])),
        (Some(3), json!([ORDERS, 1])),
        "{found}"
    );
}
