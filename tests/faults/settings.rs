//! Nodes whose settings differ from their cluster's.

use crate::{
    harness::{Cluster, Node, PATIENCE, run, shared_turn, wait_until},
    shop,
};
use hyper::Method;
use quorate_client::node::Client;
use quorate_test_gateway::{Gateway, by_card};
use serde_json::{Value, json};
use std::fs;

/// Waits until a node reports exactly these members and keys, such as `n4 gateway.kind`.
pub async fn until_differing(node: &Node, expected: &[&str]) {
    wait_until(&format!("{} reports the differences {expected:?}", node.name), PATIENCE, || async {
        let status = node.http_get("/admin/v1/status").await.json();
        let named = |one: &Value| [&one["node"], &one["key"]].map(|text| text.as_str().expect("a text")).join(" ");
        status["differing_settings"].as_array().expect("a list").iter().map(named).eq(expected.iter().copied())
    })
    .await;
}

async fn restart(node: &Node, arguments: &[&str]) {
    assert!(node.terminate().await.success());
    node.restart_with(arguments);
    node.wait_ready("with other settings").await;
}

async fn status_with(node: &Node, token: &str) -> u16 {
    let client = Client::new(&node.url).expect("a good url");
    let bearer = format!("Bearer {token}");
    client.send(Method::GET, "/v1/orders", &[("authorization", &bearer)], None).await.expect("an answer").status
}

#[tokio::test]
async fn added_node_with_the_sandbox_charges_nothing_and_is_reported_until_it_has_the_gateway() {
    let _turn = shared_turn().await;
    let gateway = Gateway::open(by_card).await.expect("a free port");
    let settings = gateway.settings();
    let real: Vec<&str> = settings.iter().flat_map(|setting| ["--set", setting]).collect();
    // With one replica, the added node cannot leave its shard to another one.
    let cluster = Cluster::plan(1, &["--set", "cluster.shards=2", "--set", "cluster.replication_factor=1"]);
    let first = cluster.node(0);
    first.restart_with(&real);
    first.wait_ready("with the gateway").await;
    shop::stock_up(first).await;

    let added = cluster.another("n2");
    added.restart();
    added.wait_ready("with the sandbox").await;
    until_differing(first, &["n2 gateway.api_key", "n2 gateway.base_url", "n2 gateway.kind"]).await;
    let owns_a_shard = || async { added.http_get("/admin/v1/status").await.json()["shards_owned"] == 1 };
    wait_until("the added node owns a shard", PATIENCE, owns_a_shard).await;
    let status = run(&["status", "--url", &first.url]).await;
    assert_eq!(status.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&status.stdout).contains("gateway.kind on n2"), "{status:?}");
    assert!(added.http_get("/metrics").await.text().contains("\nquorate_settings_differing 3"));
    assert!(added.log_text().contains("Payments go to the sandbox") && !first.log_text().contains("sandbox"));
    assert!(!first.http_get("/admin/v1/entities/_catalog/cluster").await.text().contains("api_key"));

    let item = json!({"sku": "mug", "quantity": 1, "unit_price": 5});
    let order = json!({"customer_id": "ada", "currency": "USD", "payment_method": "pm_card_ok", "items": [item]});
    for number in 0..8 {
        assert_eq!(added.post("/v1/orders", &order, &[("idempotency-key", &format!("{number}"))]).await.status, 201);
    }
    let count = async |path| first.http_get(path).await.json()["data"].as_array().map_or(0, Vec::len);
    wait_until("all payments have begun", PATIENCE, || async { count("/v1/payments").await == 8 }).await;
    assert!(gateway.ledger().intents.len() < 8, "some payments are at the added node");

    restart(&added, &real).await;
    until_differing(first, &[]).await;
    wait_until("all are confirmed", PATIENCE, || async { count("/v1/orders?status=confirmed").await == 8 }).await;
    assert_eq!(gateway.ledger().intents.len(), 8);
}

#[tokio::test]
async fn setting_changes_node_by_node_and_only_the_nodes_that_agree_own_shards() {
    const NEW: [&str; 2] = ["--set", "shop.retention.redact_after=30days"];
    let _turn = shared_turn().await;
    let cluster = Cluster::start_with(3, &["--set", "cluster.shards=3"]).await;
    let last = cluster.node(2);
    restart(cluster.node(0), &NEW).await;
    until_differing(last, &["n1 shop.retention.redact_after"]).await;
    restart(cluster.node(1), &NEW).await;
    until_differing(last, &["n3 shop.retention.redact_after"]).await;
    let owns_nothing = || async { last.http_get("/admin/v1/status").await.json()["shards_owned"] == 0 };
    wait_until("the last node gives its shards away", PATIENCE, owns_nothing).await;
    restart(last, &NEW).await;
    until_differing(cluster.node(0), &[]).await;
}

#[tokio::test]
async fn added_node_takes_only_the_tokens_of_its_cluster() {
    const TOKENS: [&str; 2] = ["token-of-the-cluster", "token-that-was-revoked"];
    let _turn = shared_turn().await;
    let cluster = Cluster::plan(1, &["--set", "cluster.shards=1", "--set", "cluster.replication_factor=1"]);
    let [shared, revoked] = TOKENS.map(|token| {
        fs::write(cluster.dir().join(token), token).expect("writing a token");
        format!("{token}:read:{}", cluster.dir().join(token).display())
    });
    cluster.node(0).restart_with(&["--set", &format!("http.tokens={shared}")]);
    cluster.wait_ready("with a token").await;

    let added = cluster.another("n2");
    added.restart_with(&["--set", &format!("http.tokens={shared},{revoked}")]);
    added.wait_ready("with one more token").await;
    assert_eq!([status_with(&added, TOKENS[0]).await, status_with(&added, TOKENS[1]).await], [200, 503]);

    assert!(added.terminate().await.success());
    added.restart();
    let client = Client::new(&added.url).expect("a good url");
    let says_why = || async { client.get("/readyz").await.is_ok_and(|probe| probe.text().contains("http.tokens")) };
    wait_until("a node without tokens is not ready", PATIENCE, says_why).await;
    let refused = added.http_get("/v1/orders").await;
    assert!(refused.status == 503 && refused.text().contains("http.tokens"), "{}", refused.text());
    until_differing(&added, &["n2 http.tokens"]).await;
}

#[tokio::test]
async fn key_without_a_field_in_config_reaches_the_node() {
    let _turn = shared_turn().await;
    let cluster = Cluster::start_with(1, &["--set", "node.owner_priority=7"]).await;
    let shown = cluster.node(0).http_get("/admin/v1/config").await.json();
    assert_eq!(shown["node.owner_priority"], 7, "{shown}");
}
