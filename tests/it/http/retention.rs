//! Redaction and deletion by age, and the snapshots of stocks.

use super::{
    PATIENCE, Shop,
    erasure::{MARK, id_of, marked_order, paths, post, read, stores_mark},
    receiver::Receiver,
};
use quorate::{
    Cluster, Consistency,
    shop::{Order, Payment, Stock},
};
use quorate_shop::retention::Retention;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

const DAY: Duration = Duration::from_secs(24 * 3600);
const STOCK: &str = "/v1/inventory/mug";

async fn start(retention: Retention) -> Shop {
    let builder = Cluster::in_memory(1).configure(move |config| config.shop.retention = retention.clone());
    Shop::start_on(builder.app(quorate::shop::Shop::new()), 1).await
}

async fn until_empty(shop: &Shop, list: &str) {
    shop.wait_until(list, "all are deleted", |list| list["data"] == json!([])).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn old_orders_are_redacted_and_then_deleted_and_the_stock_adds_up() {
    let ages = Retention {
        redact_after: Some(30 * DAY),
        delete_after: Some(90 * DAY),
        unshipped: true,
        ..Retention::default()
    };
    let (shop, receiver) = (start(ages).await, Receiver::willing().await);
    shop.stock("mug", 10).await;
    let endpoint =
        post(&shop, "/v1/webhook_endpoints", "we", &json!({"url": receiver.url, "enabled_events": ["*"]})).await;
    let (old, old_payment) = paths(&post(&shop, "/v1/orders", "old", &marked_order()).await);
    let amount = json!({"amount": 500, "currency": "USD"});
    let paid = json!({"amount": amount, "payment_method": "pm_card_ok", "capture": true, "metadata": {"name": MARK}});
    let alone = format!("/v1/payments/{}", id_of(&post(&shop, "/v1/payments", "alone", &paid).await));
    post(&shop, "/v1/reservations", "held", &json!({"items": [{"sku": "mug", "quantity": 1}], "ttl": "1h"})).await;
    shop.cluster.advance(20 * DAY).await;
    let (young, _) = paths(&post(&shop, "/v1/orders", "young", &marked_order()).await);

    shop.cluster.advance(11 * DAY).await;
    for path in [&old, &old_payment, &alone] {
        shop.wait_until(path, "it is redacted", |entity| entity["redacted_at"].is_string()).await;
    }
    assert!(!stores_mark::<Order>(&shop, &old).await && !stores_mark::<Payment>(&shop, &alone).await);
    assert_eq!(read(&shop, &young).await["customer_id"], MARK);

    shop.cluster.advance(60 * DAY).await;
    shop.wait_until("/v1/payments", "one is left", |list| list["data"].as_array().is_some_and(|all| all.len() == 1))
        .await;
    until_empty(&shop, "/v1/reservations").await;
    shop.get(&old).await_answer().await.is(404);
    let stock = shop.wait_until(STOCK, "only the young order has units to ship", |stock| stock["unshipped"] == 2).await;
    assert_eq!((&stock["on_hand"], &stock["committed"], &stock["reserved"]), (&json!(6), &json!(4), &json!(0)));

    shop.cluster.advance(20 * DAY).await;
    for list in ["/v1/orders", "/v1/payments", &format!("/v1/webhook_endpoints/{}/deliveries", id_of(&endpoint))] {
        until_empty(&shop, list).await;
    }
    assert!(shop.cluster.findings().is_empty());
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn backorder_outlives_its_age_and_is_deleted_with_its_payment_when_it_has_settled() {
    let shop = start(Retention { delete_after: Some(DAY), unshipped: true, ..Retention::default() }).await;
    shop.send("PUT", STOCK).json(&json!({"on_hand": 2, "backorder_limit": 5})).await_answer().await.is(200);
    post(&shop, "/v1/orders", "served", &marked_order()).await;
    let mut order = marked_order();
    order["backorder"] = true.into();
    let (path, _) = paths(&shop.send("POST", "/v1/orders").key("owed").json(&order).await_answer().await.is(201).body);
    shop.cluster.advance(2 * DAY).await;
    until_empty(&shop, "/v1/payments").await;
    assert_eq!(read(&shop, &path).await["status"], "backordered");

    shop.stock("mug", 2).await;
    let began = Instant::now();
    while shop.get(&path).await_answer().await.status != 404 {
        assert!(began.elapsed() < PATIENCE, "the order is deleted");
        shop.cluster.advance(Duration::from_secs(60)).await;
    }
    until_empty(&shop, "/v1/payments").await;
    assert_eq!(read(&shop, STOCK).await["committed"], 4);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn old_order_keeps_its_address_until_it_is_shipped() {
    let shop = start(Retention { redact_after: Some(DAY), delete_after: Some(DAY), ..Retention::default() }).await;
    shop.stock("mug", 10).await;
    let placed = post(&shop, "/v1/orders", "owed", &marked_order()).await;
    let (path, payment) = paths(&placed);
    shop.cluster.advance(2 * DAY).await;
    // A pass visits the payments of a shard after its orders.
    shop.wait_until(&payment, "it is redacted", |payment| payment["redacted_at"].is_string()).await;
    assert_eq!(read(&shop, &path).await["shipping_address"], placed["shipping_address"]);

    post(&shop, &format!("{path}/fulfillments"), "parcel", &json!({})).await;
    shop.cluster.advance(Duration::from_secs(120)).await;
    until_empty(&shop, "/v1/orders").await;
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn owner_stores_its_progress_after_many_redactions() {
    const ORDERS: usize = 256;
    let builder = Cluster::in_memory(1).configure(|config| {
        config.cluster.shards = 1;
        config.shop.retention.redact_after = Some(DAY);
        config.shop.retention.unshipped = true;
    });
    let shop = Shop::start_on(builder.app(quorate::shop::Shop::new()), 1).await;
    shop.stock("mug", 1000).await;
    let keys: Vec<String> = (0..ORDERS).map(|number| number.to_string()).collect();
    let order = marked_order();
    futures::future::join_all(keys.iter().map(|key| post(&shop, "/v1/orders", key, &order))).await;
    shop.cluster.advance(2 * DAY).await;
    let cluster_id = read(&shop, "/admin/v1/status").await["cluster"].as_str().expect("an id").to_owned();
    let path = format!("/admin/v1/entities/quorate_retention/order-{cluster_id}-0");
    shop.wait_until(&path, "the progress is stored", |stored| stored["version"] == 1).await;
    shop.stop().await;
}

/// The whole audit trail, read in small pages.
async fn audit_trail(shop: &Shop) -> Vec<Value> {
    let mut all: Vec<Value> = Vec::new();
    loop {
        let after = all.last().map(|last| format!("&starting_after={}", id_of(last))).unwrap_or_default();
        let page = read(shop, &format!("{STOCK}/adjustments?limit=2{after}")).await;
        all.extend(page["data"].as_array().expect("a list").iter().cloned());
        if page["has_more"] == false {
            return all;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshots_limit_the_history_of_a_stock_and_its_audit_trail_stays_until_its_retention() {
    let shop = start(Retention { stock_snapshot_every: 10, delete_after: Some(DAY), ..Retention::default() }).await;
    shop.stock("mug", 100).await;
    post(&shop, "/v1/reservations", "held", &json!({"items": [{"sku": "mug", "quantity": 3}], "ttl": "1h"})).await;
    let stock = shop.cluster.entity::<Stock>("mug");
    for round in 1..=2 {
        post(&shop, &format!("{STOCK}/adjustments"), &format!("a{round}"), &json!({"delta": round, "reason": "found"}))
            .await;
        let trail = audit_trail(&shop).await;
        assert_eq!(trail.len(), round + 1);
        for number in 0..5 {
            post(&shop, "/v1/orders", &format!("o{round}-{number}"), &marked_order()).await;
        }
        let began = Instant::now();
        while stock.history(0, 100, Consistency::Linearizable).await.expect("a history").len() >= 10 {
            assert!(began.elapsed() < PATIENCE, "a snapshot is taken");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        assert_eq!(audit_trail(&shop).await, trail);
    }
    let levels = read(&shop, STOCK).await;
    assert_eq!((&levels["on_hand"], &levels["reserved"], &levels["unshipped"]), (&json!(83), &json!(3), &json!(20)));

    shop.cluster.advance(2 * DAY).await;
    until_empty(&shop, &format!("{STOCK}/adjustments")).await;
    shop.stop().await;
}

#[tokio::test]
async fn deletion_before_redaction_is_refused_at_the_start() {
    let swapped = Retention { redact_after: Some(2 * DAY), delete_after: Some(DAY), ..Retention::default() };
    let builder = Cluster::in_memory(1).configure(move |config| config.shop.retention = swapped.clone());
    let error = builder.app(quorate::shop::Shop::new()).start().await.err().expect("refused").to_string();
    assert!(error.contains("shop.retention.redact_after") && error.contains("shop.retention.delete_after"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_request_shows_no_order_that_was_deleted() {
    let hour = Duration::from_secs(3600);
    let shop = start(Retention { delete_after: Some(hour), unshipped: true, ..Retention::default() }).await;
    shop.stock("mug", 10).await;
    post(&shop, "/v1/orders", "k", &marked_order()).await;
    shop.cluster.advance(2 * hour).await;
    until_empty(&shop, "/v1/orders").await;
    let again = shop.send("POST", "/v1/orders").key("k").json(&marked_order()).await_answer().await.is(404);
    assert_eq!(again.header("idempotent-replayed"), "true");
    assert_eq!(read(&shop, STOCK).await["committed"], 2);
    shop.stop().await;
}
