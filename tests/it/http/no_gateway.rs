//! No order counts as paid unless somebody has chosen a gateway, and the sandbox's orders say what they are.

use super::{
    PATIENCE, Shop,
    backup::{put, take},
    order,
};
use crate::support::harness::wait_until;
use quorate::{
    Builder, Cluster,
    shop::gateway::{Kind, Sandbox},
};
use serde_json::{Value, json};
use std::path::Path;

const LOOPBACK: &str = "127.0.0.1:0";
/// Nothing listens there: the tests call the node's router.
const NETWORK: &str = "192.0.2.1:8080";

fn node(builder: Builder, http: &'static str, kind: Kind) -> Builder {
    builder.configure(move |config| {
        config.node.http = http.into();
        config.http.open = true;
        config.gateway.kind = kind;
    })
}

async fn start(builder: Builder, http: &'static str, kind: Kind) -> Shop {
    Shop::start_on(node(builder, http, kind).app(quorate::shop::Shop::new()), 1).await
}

/// Returns once the cluster has stored its settings.
async fn start_in(dir: &Path, http: &'static str, kind: Kind) -> Shop {
    let shop = start(Cluster::single_node(dir), http, kind).await;
    let has_settings = || async { String::from_utf8_lossy(&take(&shop, 0).await).contains("\"gateway.kind\"") };
    wait_until("a backup has the settings", PATIENCE, has_settings).await;
    shop
}

async fn post(shop: &Shop, path: &str, key: &str, body: &Value) -> (u16, Value) {
    let answer = shop.send("POST", path).key(key).header("prefer", "wait=10").json(body).await_answer().await;
    (answer.status.as_u16(), answer.body)
}

async fn assert_sandbox_pays(shop: &Shop, key: &str) {
    shop.stock("mug", 9).await;
    let (status, paid) = post(shop, "/v1/orders", key, &order("mug", 1)).await;
    assert_eq!((status, &paid["status"], &paid["sandbox"]), (201, &json!("confirmed"), &json!(true)), "{paid}");
    let payment = format!("/v1/payments/{}", paid["payment_id"].as_str().expect("an id"));
    assert_eq!(shop.get(&payment).await_answer().await.body["sandbox"], true);
}

async fn assert_cards_are_refused(shop: &Shop) {
    let payment = json!({"amount": {"amount": 500, "currency": "USD"}, "payment_method": "pm_card_ok"});
    for (path, body) in [("/v1/orders", order("mug", 1)), ("/v1/payments", payment)] {
        let (status, problem) = post(shop, path, "refused", &body).await;
        assert_eq!((status, &problem["reason"]), (409, &json!("no-gateway")), "{problem}");
        assert!(problem["detail"].to_string().contains("`gateway.kind`"), "{problem}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn new_cluster_that_serves_the_network_refuses_cards_and_takes_invoices() {
    let shop = start(Cluster::in_memory(1), NETWORK, Kind::Auto).await;
    shop.stock("mug", 9).await;
    assert_cards_are_refused(&shop).await;
    for list in ["/v1/orders", "/v1/payments"] {
        assert_eq!(shop.get(list).await_answer().await.body["data"], json!([]));
    }
    let mut invoice = order("mug", 1);
    invoice.as_object_mut().expect("an object").remove("payment_method");
    invoice["payment"] = json!("external");
    let (status, placed) = post(&shop, "/v1/orders", "invoice", &invoice).await;
    assert_eq!((status, &placed["status"], placed.get("sandbox")), (201, &json!("confirmed"), None), "{placed}");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn gateway_of_the_app_counts_as_a_choice() {
    let builder = node(Cluster::in_memory(1), NETWORK, Kind::None);
    let shop = Shop::start_on(builder.app(quorate::shop::Shop::new().gateway(Sandbox)), 1).await;
    assert_sandbox_pays(&shop, "first").await;
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn existing_cluster_keeps_its_stored_kind_at_any_address() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    start_in(dir.path(), LOOPBACK, Kind::Auto).await.stop().await;
    let shop = start_in(dir.path(), NETWORK, Kind::Auto).await;
    assert_sandbox_pays(&shop, "first").await;
    shop.stop().await;

    let dir = tempfile::tempdir().expect("a temporary directory");
    start_in(dir.path(), NETWORK, Kind::Auto).await.stop().await;
    let shop = start_in(dir.path(), LOOPBACK, Kind::Auto).await;
    assert_cards_are_refused(&shop).await;
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn earlier_order_is_answered_again_and_its_charge_waits_for_a_gateway() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let shop = start_in(dir.path(), LOOPBACK, Kind::Sandbox).await;
    let stock = json!({"on_hand": 0, "backorder_limit": 5});
    shop.send("PUT", "/v1/inventory/mug").json(&stock).await_answer().await.is(200);
    let mut backorder = order("mug", 1);
    backorder["backorder"] = json!(true);
    let (_, waiting) = post(&shop, "/v1/orders", "early", &backorder).await;
    let path = format!("/v1/orders/{}", waiting["id"].as_str().expect("an id"));
    shop.stop().await;

    let shop = start_in(dir.path(), LOOPBACK, Kind::None).await;
    wait_until("the kind is none", PATIENCE, || async { shop.cluster.shared_settings().is_off("gateway.kind") }).await;
    assert_eq!(post(&shop, "/v1/orders", "early", &backorder).await.1["id"], waiting["id"]);
    shop.stock("mug", 9).await;
    shop.wait_until(&path, "the charge is requested", |order| order["payment_status"] == "authorizing").await;
    assert_cards_are_refused(&shop).await;
    assert_eq!(shop.get(&path).await_answer().await.body["payment_status"], "authorizing");
    shop.stop().await;

    let shop = start_in(dir.path(), LOOPBACK, Kind::Sandbox).await;
    shop.wait_until(&path, "the charge is made", |order| order["status"] == "confirmed").await;
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_does_not_choose_the_sandbox() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let old = start_in(dir.path(), LOOPBACK, Kind::Auto).await;
    assert_sandbox_pays(&old, "first").await;
    let file = take(&old, 0).await;
    old.stop().await;

    let new = start(Cluster::in_memory(1), NETWORK, Kind::Auto).await;
    let restored = put(&new, 0, &file).await.is(200).text;
    assert!(restored.contains("is `none`, but was `sandbox`"), "{restored}");
    assert_cards_are_refused(&new).await;
    new.stop().await;
}
