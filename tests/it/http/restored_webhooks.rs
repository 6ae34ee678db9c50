//! Webhooks after a restore: their endpoints are suspended, and their events wait.

use super::{
    Shop, order,
    receiver::{Fault, Receiver},
};
use axum::body::Bytes;
use futures::TryStreamExt as _;
use serde_json::{Value, json};

const ROUTE: &str = "/v1/webhook_endpoints";
const JOBS: &str = "/admin/v1/jobs?limit=100";
const EVENTS: [&str; 2] = ["order.created", "order.confirmed"];

/// Returns the path of the new endpoint.
async fn register(shop: &Shop, receiver: &Receiver) -> String {
    let endpoint = json!({"url": receiver.url, "enabled_events": EVENTS});
    let created = shop.send("POST", ROUTE).json(&endpoint).await_answer().await.is(201);
    assert_eq!(created.body["suspended"], false);
    created.header("location").to_owned()
}

async fn place(shop: &Shop, node: usize, key: &str) -> String {
    let placed = shop.send_to(node, "POST", "/v1/orders").key(key).header("prefer", "wait=20").json(&order("mug", 1));
    placed.await_answer().await.is(201).text("id").to_owned()
}

/// Stops the shop, and restores its backup into a new one.
async fn successor(old: Shop, nodes: usize) -> Shop {
    let file: Vec<Bytes> = old.cluster.backup().await.expect("a cut").into_stream().try_collect().await.expect("whole");
    old.stop().await;
    let new = Shop::start(nodes).await;
    new.cluster.restore(futures::stream::iter(file.into_iter().map(Ok::<_, String>))).await.expect("restored");
    new
}

/// Waits until there are exactly so many jobs, and none has used an attempt.
async fn wait_for_jobs(shop: &Shop, count: usize) {
    let are_untried = |jobs: &Vec<Value>| jobs.len() == count && jobs.iter().all(|job| job["attempts"] == 0);
    shop.wait_until(JOBS, "the events wait", |page| page["data"].as_array().is_some_and(are_untried)).await;
}

/// Each node has just confirmed that the empty cluster had no endpoints.
#[tokio::test(flavor = "multi_thread")]
async fn events_from_before_and_after_a_restore_wait_until_their_endpoint_is_resumed() {
    let (old, receiver) = (Shop::start(1).await, Receiver::open(|_, _| Fault::Held).await);
    let path = register(&old, &receiver).await;
    old.stock("mug", 10).await;
    // The job of this order is in the backup, and is due at once.
    let mut orders = vec![place(&old, 0, "old").await];
    receiver.wait_until("the first event is in progress", |receiver| !receiver.taken().is_empty()).await;
    receiver.change_temper(|_, _| Fault::None);
    let seen = receiver.seen();

    let new = successor(old, 3).await;
    for node in 0..3 {
        orders.push(place(&new, node, &format!("order-{node}")).await);
        let endpoint = new.send_to(node, "GET", &path).await_answer().await.is(200).body;
        assert_eq!((&endpoint["status"], &endpoint["suspended"]), (&json!("enabled"), &json!(true)));
    }
    // An endpoint of the new cluster is not suspended, and does not resume the old one.
    let other = Receiver::willing().await;
    register(&new, &other).await;
    orders.push(place(&new, 0, "both").await);
    other.wait_until("the new endpoint gets its events", |other| other.types_of(&orders[4]) == EVENTS).await;
    wait_for_jobs(&new, orders.len()).await;
    assert_eq!(receiver.seen(), seen);

    new.resume_webhooks().await;
    for id in &orders {
        receiver.wait_until("the events that have waited", |receiver| receiver.types_of(id) == EVENTS).await;
    }
    assert_eq!(new.send_to(2, "GET", &path).await_answer().await.body["suspended"], false);

    let third = successor(new, 1).await;
    assert_eq!(third.get(&path).await_answer().await.body["suspended"], true, "each restore suspends it");
    third.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deleting_a_suspended_endpoint_drops_its_events() {
    let (old, receiver) = (Shop::start(1).await, Receiver::willing().await);
    let path = register(&old, &receiver).await;
    old.stock("mug", 10).await;
    let new = successor(old, 1).await;
    place(&new, 0, "trial").await;
    wait_for_jobs(&new, 1).await;
    new.send("DELETE", &path).await_answer().await.is(200);
    wait_for_jobs(&new, 0).await;
    assert!(receiver.seen().is_empty());
    let resume = path.replace("/v1/", "/admin/v1/") + "/suspension";
    new.send("DELETE", &resume).await_answer().await.is(404);
    register(&new, &receiver).await;
    new.stop().await;
}
