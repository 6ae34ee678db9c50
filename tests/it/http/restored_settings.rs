//! A restore into a cluster whose shared settings differ from those of the backup.

use super::{
    PATIENCE, Shop,
    backup::{put, take},
    order,
};
use crate::support::harness::wait_until;
use quorate::{
    Cluster,
    cluster::backup::{BackupReader, Section},
    config::Secret,
    shop::gateway::{Kind, Options},
};
use quorate_runtime::cluster::backup::BackupWriter;
use quorate_test_gateway::{API_KEY, Fault, Gateway, Request};
use serde_json::{Value, json};

const STATUS: &str = "/admin/v1/status?lag=true";
const ACCEPT: &str = "/admin/v1/restore/differences/gateway.kind";

async fn gateway() -> Gateway {
    Gateway::open(|_: &Request, _| Fault::None).await.expect("a port")
}

fn options(gateway: &Gateway) -> Options {
    let base_url = Some(gateway.url.clone());
    Options { kind: Kind::Http, base_url, api_key: Some(Secret::new(API_KEY)), ..Options::default() }
}

fn configured(builder: quorate::Builder, options: &Options) -> quorate::Builder {
    crate::with_shop(builder, options)
}

async fn shop_with(options: &Options, nodes: usize) -> Shop {
    Shop::start_on(configured(Cluster::in_memory(nodes), options), nodes).await
}

async fn backup_with(options: &Options) -> Vec<u8> {
    let old = shop_with(options, 1).await;
    old.stock("mug", 100).await;
    let file = take_with_settings(&old).await;
    old.stop().await;
    file
}

/// Unlike a real node, one in memory is ready before the catalog has its settings.
async fn take_with_settings(shop: &Shop) -> Vec<u8> {
    let has_settings = || async { String::from_utf8_lossy(&take(shop, 0).await).contains("\"gateway.kind\"") };
    wait_until("a backup has the settings", PATIENCE, has_settings).await;
    take(shop, 0).await
}

/// Places an order through a node, and returns its path.
async fn place(shop: &Shop, node: usize, key: &str) -> String {
    let placed = shop.send_to(node, "POST", "/v1/orders").key(key).json(&order("mug", 1)).await_answer().await.is(201);
    format!("/v1/orders/{}", placed.text("id"))
}

async fn until_confirmed(shop: &Shop, path: &str) {
    shop.wait_until(path, "the order is paid", |order| order["status"] == "confirmed").await;
}

/// The key of each difference, with the work that it blocks.
fn keys(differences: &Value) -> Value {
    let all = differences.as_array().expect("a list").iter();
    all.map(|difference| json!([difference["key"], difference["blocks"]])).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn no_payment_goes_to_another_kind_of_gateway_until_an_operator_accepts_it() {
    let (file, gateway) = (backup_with(&Options::default()).await, gateway().await);
    let new = shop_with(&options(&gateway), 3).await;
    let restored = put(&new, 0, &file).await.is(200).body;
    let expected = json!([["gateway.api_key", null], ["gateway.base_url", null], ["gateway.kind", "payments"]]);
    assert_eq!(keys(&restored["differing_settings"]), expected);
    assert_eq!(restored["differing_settings"][2]["detail"], "is `http`, but was `sandbox` in the backup's cluster");

    // The orders come before the other nodes have read the catalog by themselves.
    let mut orders = Vec::new();
    for number in 0..9 {
        orders.push(place(&new, number % 3, &format!("order-{number}")).await);
    }
    let is_queued = |jobs: &Value| jobs["data"].as_array().is_some_and(|jobs| jobs.len() == orders.len());
    new.wait_until("/admin/v1/jobs", "each order has its job", is_queued).await;
    for node in 0..3 {
        let is_stopped = || async { new.cluster.on_node(node).check_settings(&["gateway.kind"]).is_err() };
        wait_until("the node knows of the difference", PATIENCE, is_stopped).await;
        let status = new.send_to(node, "GET", STATUS).await_answer().await.is(200).body;
        assert_eq!(keys(&status["unaccepted_settings"]), json!([["gateway.kind", "payments"]]));
    }
    assert_eq!(gateway.ledger().intents.len(), 0);

    for _ in 0..2 {
        new.send_to(1, "DELETE", ACCEPT).await_answer().await.is(200);
    }
    for path in &orders {
        until_confirmed(&new, path).await;
    }
    assert_eq!(gateway.ledger().intents.len(), orders.len());

    let repeated = put(&new, 2, &file).await.is(200).body;
    assert_eq!((&repeated["was_before"], &repeated["differing_settings"][2]["blocks"]), (&json!(true), &Value::Null));
    assert_eq!(new.get(STATUS).await_answer().await.body["unaccepted_settings"], json!([]));
    new.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn other_differences_are_named_without_their_values_and_stop_nothing() {
    let gateway = gateway().await;
    let secret = "sk_live_old_secret";
    let old =
        Options { api_key: Some(Secret::new(secret)), webhook_secret: Some(Secret::new(secret)), ..options(&gateway) };
    let file = backup_with(&old).await;
    assert!(!String::from_utf8_lossy(&file).contains(secret));

    let new = shop_with(&options(&gateway), 1).await;
    let expected = json!([
        {"key": "gateway.api_key", "detail": "has another value than in the backup's cluster", "blocks": null},
        {"key": "gateway.webhook_secret", "detail": "is not set, but was set in the backup's cluster", "blocks": null},
    ]);
    assert_eq!(put(&new, 0, &file).await.is(200).body["differing_settings"], expected);
    until_confirmed(&new, &place(&new, 0, "first").await).await;
    let refused = new.send("DELETE", "/admin/v1/restore/differences/gateway.api_key").problem().await;
    assert_eq!((refused.0, refused.1.as_str()), (404, "not-found"));
    new.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_of_a_waiting_cluster_has_the_gateway_of_the_original() {
    let gateway = gateway().await;
    let waiting = shop_with(&Options::default(), 1).await;
    put(&waiting, 0, &backup_with(&options(&gateway)).await).await.is(200);
    let file = take(&waiting, 0).await;
    waiting.stop().await;

    let new = shop_with(&Options::default(), 1).await;
    assert_eq!(
        keys(&put(&new, 0, &file).await.is(200).body["differing_settings"]),
        json!([["gateway.kind", "payments"]])
    );
    new.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_restore_stops_no_payments() {
    let file = backup_with(&options(&gateway().await)).await;
    let live = shop_with(&Options::default(), 1).await;
    live.stock("mug", 1).await;
    put(&live, 0, &file).await.is(409);
    until_confirmed(&live, &place(&live, 0, "first").await).await;
    live.stop().await;
}

/// The same backup as an earlier release writes it.
fn without_fingerprints(file: &[u8]) -> Vec<u8> {
    let mut reader = BackupReader::default();
    reader.feed(file);
    let Ok(Some(Section::Header(header))) = reader.next_section() else { panic!("a header comes first") };
    let (mut writer, first) = BackupWriter::begin(&header).expect("encodes");
    let mut copy = first.to_vec();
    while let Some(section) = reader.next_section().expect("undamaged") {
        match section {
            Section::Chunk { chunk, pairs, .. } => copy.extend(writer.chunk(&chunk, pairs.len()).expect("compressed")),
            Section::End { shard, .. } => copy.extend(writer.end(shard).expect("compressed")),
            _ => {}
        }
    }
    copy.extend(writer.finish());
    copy
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_without_fingerprints_is_restored_and_the_answer_names_the_sandbox() {
    let file = without_fingerprints(&backup_with(&options(&gateway().await)).await);
    let new = shop_with(&Options::default(), 1).await;
    let restored = put(&new, 0, &file).await.is(200).body;
    assert_eq!(restored["differing_settings"], Value::Null);
    assert!(restored["notices"].to_string().contains("sandbox"), "{restored}");
    until_confirmed(&new, &place(&new, 0, "first").await).await;
    new.stop().await;
}
