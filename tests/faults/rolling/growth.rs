//! The upgraded cluster grows from 3 to 9 nodes and from 3 to 18 shards.

use crate::{
    audit::{answered, read_until},
    harness::{Cluster, Node, PATIENCE, run, wait_until},
    shop,
};
use quorate_client::node::Client;
use serde_json::Value;
use std::collections::BTreeSet;

const NODES: usize = 9;
/// The default of the release that has founded the cluster.
const SHARDS_BEFORE: usize = 3;
const SHARDS: usize = 18;

/// Adds the shards, then the nodes, and waits until each node owns some. Returns the new nodes.
pub async fn grow(cluster: &Cluster) -> Vec<Node> {
    let first = cluster.node(0);
    assert_eq!(shards(first).await.len(), SHARDS_BEFORE);
    let output = run(&["grow", "--shards", &SHARDS.to_string(), "--url", &first.url]).await;
    assert!(output.status.success(), "{}: {}", output.status, String::from_utf8_lossy(&output.stderr));
    let numbers = cluster.nodes().len() + 1..=NODES;
    let joined: Vec<Node> = numbers.map(|number| cluster.another(&format!("n{number}"))).collect();
    joined.iter().for_each(Node::restart);
    for node in &joined {
        node.wait_ready("as a new member").await;
    }
    for node in cluster.nodes().iter().chain(&joined) {
        let reason = format!("{} shows {SHARDS} shards, and each of {NODES} nodes owns some", node.name);
        wait_until(&reason, PATIENCE, || async {
            let shards = shards(node).await;
            let owners: BTreeSet<u64> = shards.iter().filter_map(|shard| shard["owner"].as_u64()).collect();
            (shards.len(), owners.len()) == (SHARDS, NODES)
        })
        .await;
    }
    joined
}

/// Asserts that the cluster has exactly these orders, that each is confirmed and paid once, and that the stock has
/// sold their units. Each was placed as `shop::order(0)`.
///
/// It reads lists, because the checks of `quorate chaos` would read thousands of orders through each of nine nodes.
pub async fn assert_books_add_up(node: &Node, placed: &BTreeSet<String>) {
    let (client, item) = (node.client(), shop::order(0)["items"][0].take());
    let quantity = item["quantity"].as_u64().expect("a quantity");
    let (sold, price) = (quantity * placed.len() as u64, quantity * item["unit_price"].as_u64().expect("a price"));
    let path = format!("/v1/inventory/{}", item["sku"].as_str().expect("a SKU"));
    let has_sold = |stock: &Value| stock["committed"] == sold && stock["reserved"] == 0;
    read_until(&client, &path, &format!("{sold} units are sold, and none is reserved"), has_sold).await;

    let (orders, payments) = tokio::join!(all(&client, "orders", "confirmed"), all(&client, "payments", "captured"));
    for (entities, field) in [(&orders, "id"), (&payments, "order_id")] {
        let ids: BTreeSet<String> = entities.iter().map(|one| one[field].as_str().expect("an id").to_owned()).collect();
        let differing: Vec<_> = ids.symmetric_difference(placed).collect();
        assert!(differing.is_empty(), "missing or unknown as `{field}`: {differing:?}");
        assert_eq!(entities.len(), placed.len(), "each `{field}` is listed once");
    }
    for payment in &payments {
        assert!(payment["captured"]["amount"] == price && payment["refunded"]["amount"] == 0, "{payment}");
    }
}

/// All entities of a list. It waits until each has this status.
async fn all(client: &Client, route: &str, status: &str) -> Vec<Value> {
    let mut all: Vec<Value> = Vec::new();
    loop {
        let after = all.last().map(|last| format!("&starting_after={}", last["id"].as_str().expect("an id")));
        let answer = answered(client, &format!("/v1/{route}?limit=100{}", after.unwrap_or_default())).await;
        assert_eq!(answer.status, 200, "{}", answer.text());
        let page = answer.json();
        for mut entity in page["data"].as_array().expect("a list").iter().cloned() {
            if entity["status"] != status {
                let path = format!("/v1/{route}/{}", entity["id"].as_str().expect("an id"));
                entity = read_until(client, &path, &format!("it is {status}"), |now| now["status"] == status).await;
            }
            all.push(entity);
        }
        if page["has_more"] != true {
            return all;
        }
    }
}

async fn shards(node: &Node) -> Vec<Value> {
    node.http_get("/admin/v1/shards").await.json()["data"].as_array().cloned().unwrap_or_default()
}
