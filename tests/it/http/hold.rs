//! `quorate hold`, and the shop in a held cluster.

use super::{Shop, order, tasks::quorate};
use quorate::{Cluster, cluster::Clock};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::task::JoinHandle;

const HOLD: &str = "/admin/v1/hold";

pub(super) async fn set_held(shop: &Shop, held: bool) {
    let answer = shop.send("PUT", HOLD).json(&json!({"held": held})).await_answer().await.is(200);
    assert_eq!(answer.body["held"], held);
}

/// Serves the first node on a port, and returns its URL.
pub(super) async fn serve(shop: &Shop) -> (String, JoinHandle<()>) {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("bound"));
    let (router, options) = (shop.routers[0].clone(), quorate::http::Options::default());
    let serving = async move {
        let _ = quorate_http::serve(listener, router, &options, std::future::pending()).await;
    };
    (url, tokio::spawn(serving))
}

#[tokio::test(flavor = "multi_thread")]
async fn held_cluster_refuses_writes_without_keeping_the_refusal() {
    let shop = Shop::start(1).await;
    shop.stock("mug", 3).await;
    let place = |key: &str| shop.send("POST", "/v1/orders").key(key).json(&order("mug", 1));
    let before = place("before").await_answer().await.is(201);
    set_held(&shop, true).await;

    let refused = place("during").await_answer().await.is(503);
    assert_eq!((refused.text("code"), refused.header("retry-after")), ("held", "5"));
    let replayed = place("before").await_answer().await.is(201);
    assert_eq!((replayed.text("id"), replayed.header("idempotent-replayed")), (before.text("id"), "true"));
    for path in ["/readyz", "/v1/orders", "/v1/inventory/mug", "/admin/v1/jobs"] {
        shop.get(path).await_answer().await.is(200);
    }

    set_held(&shop, false).await;
    let placed = place("during").await_answer().await.is(201);
    assert_eq!(placed.header("idempotent-replayed"), "");
    for id in [before.text("id"), placed.text("id")] {
        shop.wait_until(&format!("/v1/orders/{id}"), "it goes on", |order| order["status"] == "confirmed").await;
    }
    let wrong = shop.send("PUT", HOLD).json(&json!({"held": true, "wait": "11m"})).problem().await;
    assert_eq!(wrong, (422, "validation-failed".into(), "wait".into()));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn timer_that_comes_due_in_a_hold_fires_after_it() {
    let (clock, hand) = Clock::movable();
    let shop = Shop::start_on(Cluster::in_memory(1).clock(clock).app(quorate::shop::Shop::new()), 1).await;
    shop.stock("mug", 3).await;
    let reservation = json!({"items": [{"sku": "mug", "quantity": 2}], "ttl": "10m"});
    shop.send("POST", "/v1/reservations").key("k").json(&reservation).await_answer().await.is(201);
    let is_reserved = |units: u64| move |stock: &Value| stock["reserved"] == units;
    shop.wait_until("/v1/inventory/mug", "the units are reserved", is_reserved(2)).await;
    set_held(&shop, true).await;
    hand.advance(Duration::from_secs(3600));
    // The repetition passes through the log of every shard.
    set_held(&shop, true).await;
    assert_eq!(shop.get("/v1/inventory/mug").await_answer().await.is(200).body["reserved"], 2);
    set_held(&shop, false).await;
    shop.wait_until("/v1/inventory/mug", "the reservation expires", is_reserved(0)).await;
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn command_line_holds_the_cluster_and_status_shows_it() {
    let shop = Shop::start(1).await;
    let (url, serving) = serve(&shop).await;
    for (arguments, expected) in [
        (&["hold"][..], "no job was interrupted"),
        (&["hold", "--json"], r#""held":true"#),
        (&["status"], "HELD since"),
        (&["hold", "--off"], "is not held"),
        (&["status", "--json"], r#""hold":null"#),
    ] {
        let (code, shown, error) = quorate(&url, arguments).await;
        assert!(code == Some(0) && shown.contains(expected), "{arguments:?}: {shown}{error}");
    }
    serving.abort();
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_shows_a_hold_and_its_end_at_once() {
    let shop = Shop::start(3).await;
    for held in [true, false] {
        set_held(&shop, held).await;
        for node in 0..3 {
            let status = shop.send_to(node, "GET", "/admin/v1/status").await_answer().await.is(200).body;
            assert_eq!(status["hold"]["complete"].as_bool(), held.then_some(true), "{status}");
        }
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn status_warns_of_more_nodes_than_the_shards_can_use() {
    for (shards, replicas, warnings) in [(2, 1, 1), (3, 1, 0), (1, 3, 0)] {
        let builder = Cluster::in_memory(3).configure(move |config| {
            (config.cluster.shards, config.cluster.replication_factor) = (shards, replicas);
        });
        let shop = Shop::start_on(builder.app(quorate::shop::Shop::new()), 3).await;
        let has_them = |status: &Value| status["warnings"].as_array().map(Vec::len) == Some(warnings);
        shop.wait_until("/admin/v1/status", "nodes that only have replicas are of use", has_them).await;
        shop.stop().await;
    }
}
