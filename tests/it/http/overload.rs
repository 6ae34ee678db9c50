//! Overload over HTTP. Small log entries and long round trips limit the cluster, and not the speed of the machine.

use super::{Shop, order};
use futures::future::join_all;
use quorate::{
    Cluster,
    config::Secret,
    shop::gateway::{Kind, Options},
};
use quorate_net::transport::memory::Network;
use quorate_test_gateway::{API_KEY, Fault, Gateway};
use serde_json::json;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

const NODES: [&str; 3] = ["node-1", "node-2", "node-3"];

async fn start(round_trip: Duration, pack_count: usize) -> Shop {
    let network = Network::new();
    let builder =
        Cluster::in_memory_over(network.clone(), 3).configure(move |config| config.shard.pack_count = pack_count);
    let shop = Shop::start_with_work(builder, 3).await;
    shop.stock("tea", 1000).await;
    for from in NODES {
        for to in NODES {
            network.delay(from, to, round_trip / 2);
        }
    }
    shop
}

#[tokio::test(flavor = "multi_thread")]
async fn flooded_queue_is_refused_while_workers_and_the_checkout_go_on() {
    let shop = start(Duration::from_millis(40), 16).await;
    let has_refused = CancellationToken::new();
    let has_ended = CancellationToken::new();
    let producer = async |_| {
        let mut statuses = Vec::new();
        while !has_ended.is_cancelled() {
            let answer =
                shop.send("POST", "/v1/tasks").json(&json!({"queue": "mail", "payload": 1})).await_answer().await;
            assert!([201, 429, 503, 504].contains(&answer.status.as_u16()), "{}", answer.text);
            statuses.push(answer.status.as_u16());
            if answer.status == 429 {
                assert_eq!((answer.text("code"), answer.header("retry-after")), ("overloaded", "1"));
                has_refused.cancel();
                has_ended.run_until_cancelled(tokio::time::sleep(Duration::from_secs(1))).await;
            }
        }
        statuses
    };
    let others = async {
        tokio::time::timeout(Duration::from_secs(60), has_refused.cancelled()).await.expect("an overload begins");
        let placed = shop.send("POST", "/v1/orders").key("k").json(&order("tea", 1)).await_answer().await;
        let leased = shop.send("POST", "/v1/queues/mail/lease").json(&json!({"wait": "10s"})).await_answer().await;
        let ready = shop.get("/readyz").await_answer().await;
        has_ended.cancel();
        [placed, leased, ready].map(|answer| answer.status.as_u16())
    };
    let (statuses, others) = tokio::join!(join_all((0..900).map(producer)), others);
    assert!(others.iter().all(|status| *status != 429) && others[2] == 200, "{others:?}");

    let count = |status| statuses.iter().flatten().filter(|one| **one == status).count() as u64;
    let queue = shop.get("/v1/queues/mail").await_answer().await.is(200).body;
    let stored = ["queued", "running"].map(|status| queue["counts"][status].as_u64().expect("a count")).iter().sum();
    assert!((count(201)..=count(201) + count(504)).contains(&stored), "{} created: {queue}", count(201));
    let warnings = shop.get("/admin/v1/status").await_answer().await.is(200).body["warnings"].to_string();
    assert!(warnings.contains("could serve in time: POST /v1/tasks."), "{warnings}");
    shop.send("POST", "/v1/tasks").json(&json!({"queue": "mail", "payload": 1})).await_answer().await.is(201);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn distant_cluster_refuses_none_of_a_burst_of_orders() {
    takes_a_burst(start(Duration::from_millis(80), 512).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_with_a_slow_gateway_refuses_none_of_a_burst_of_orders() {
    let gateway = Gateway::open(|_, _| Fault::Slow(Duration::from_secs(2))).await.expect("a port");
    let options = Options {
        kind: Kind::Http,
        base_url: Some(gateway.url.clone()),
        api_key: Some(Secret::new(API_KEY)),
        ..Options::default()
    };
    let builder = crate::with_shop(Cluster::in_memory(3), &options);
    let shop = Shop::start_on(builder, 3).await;
    shop.stock("tea", 1000).await;
    takes_a_burst(shop).await;
}

async fn takes_a_burst(shop: Shop) {
    let place = async |number: usize| {
        let request = shop.send("POST", "/v1/orders").key(&format!("k{number}")).header("prefer", "wait=1");
        request.json(&order("tea", 1)).await_answer().await.status.as_u16()
    };
    let statuses = join_all((0..300).map(place)).await;
    assert!(statuses.iter().any(|status| [201, 202].contains(status)) && !statuses.contains(&429), "{statuses:?}");
    shop.stop().await;
}
