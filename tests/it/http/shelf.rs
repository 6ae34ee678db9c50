//! Counts of the shelf, SKUs of real catalogues, and checkout input as forms send it.

use super::{Answer, Shop, order};
use quorate::shop::Stock;
use quorate_shop::stock::Command;
use serde_json::{Value, json};

async fn post(shop: &Shop, path: &str, body: &Value) -> Answer {
    let key = format!("{:x}", rand::random::<u64>());
    shop.send("POST", path).key(&key).header("prefer", "wait=15").json(body).await_answer().await
}

/// Places an order, and returns its path.
async fn sell(shop: &Shop, sku: &str, quantity: u32) -> String {
    let placed = post(shop, "/v1/orders", &order(sku, quantity)).await.is(201);
    assert_eq!(placed.text("status"), "confirmed");
    format!("/v1/orders/{}", placed.text("id"))
}

fn units(sku: &str, quantity: u32) -> Value {
    json!({"items": [{"sku": sku, "quantity": quantity}]})
}

async fn count(shop: &Shop, path: &str, counted: u64) -> Answer {
    shop.send("PATCH", path).json(&json!({"counted": counted})).await_answer().await
}

/// Creates a stock with the command of format 2, so that it does not keep track of shipments.
async fn stock_of_format_2(shop: &Shop, on_hand: u64) {
    shop.cluster.entity::<Stock>("mug").ask(Command::Put { on_hand, backorder_limit: 0 }).await.expect("put");
}

#[tokio::test(flavor = "multi_thread")]
async fn count_leaves_sold_units_out_of_on_hand() {
    let shop = Shop::start(3).await;
    let (sku, path) = ("GRÖSSE S/M", "/v1/inventory/GR%C3%96SSE%20S%2FM");
    shop.send("PUT", path).json(&json!({"counted": 10})).await_answer().await.is(200);
    let sold = sell(&shop, sku, 4).await;
    let counted = count(&shop, path, 10).await.is(200);
    assert_eq!(
        (counted.text("sku"), &counted.body["on_hand"], &counted.body["unshipped"]),
        (sku, &json!(6), &json!(4))
    );
    let both = shop.send("PUT", path).json(&json!({"on_hand": 1, "counted": 1})).problem().await;
    assert_eq!(both, (422, "validation-failed".into(), "counted".into()));

    post(&shop, &format!("{sold}/fulfillments"), &units(sku, 3)).await.is(200);
    shop.wait_until(path, "three mugs have left", |stock| stock["unshipped"] == 1).await;
    assert_eq!(count(&shop, path, 6).await.is(200).body["on_hand"], 5);
    let trail = shop.get(&format!("{path}/adjustments")).await_answer().await.is(200);
    assert_eq!(trail.body["data"][0]["data"], json!({"on_hand": 5, "backorder_limit": 0, "counted": 6}));
    let held = json!({"items": [{"sku": sku, "quantity": 1}], "ttl": "1m"});
    assert_eq!(post(&shop, "/v1/reservations", &held).await.is(201).body["items"][0]["sku"], sku);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stock_of_format_2_learns_its_unshipped_units_from_its_orders() {
    let (shop, path) = (Shop::start(1).await, "/v1/inventory/mug");
    stock_of_format_2(&shop, 20).await;
    let (first, second) = (sell(&shop, "mug", 5).await, sell(&shop, "mug", 4).await);
    post(&shop, &format!("{first}/fulfillments"), &json!({})).await.is(200);
    post(&shop, &format!("{second}/fulfillments"), &units("mug", 1)).await.is(200);
    shop.wait_until("/admin/v1/shards", "the parcels reach the stock", |shards| {
        shards["data"].as_array().is_some_and(|all| all.iter().all(|shard| shard["outbox"] == 0))
    })
    .await;
    let read = shop.get(path).await_answer().await.is(200);
    assert_eq!((&read.body["unshipped"], &read.body["version"]), (&json!(3), &json!(5)), "a read changes nothing");

    let counted = shop.send("PATCH", path).header("if-match", read.header("etag")).json(&json!({"counted": 13}));
    assert_eq!(counted.await_answer().await.is(200).body["on_hand"], 10);
    post(&shop, &format!("{second}/fulfillments"), &json!({})).await.is(200);
    shop.wait_until(path, "the stock keeps track now", |stock| stock["unshipped"] == 0).await;
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stock_of_format_2_with_many_open_orders_begins_to_keep_track() {
    let shop = Shop::start(1).await;
    stock_of_format_2(&shop, 200).await;
    futures::future::join_all((0..120).map(|_| sell(&shop, "mug", 1))).await;
    shop.wait_until("/v1/inventory/mug", "all pages of orders are added up", |stock| stock["unshipped"] == 120).await;
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn checkout_form_gives_the_same_order_as_clean_input() {
    let shop = Shop::start(1).await;
    shop.stock("mug", 5).await;
    let blank = json!({"name": "", "line1": "", "city": "", "country": "DE"});
    let form = json!({
        "customer_id": "cus_1", "currency": "eur", "payment_method": "pm_card_ok", "email": " ada@example.com\n",
        "items": [{"sku": " mug", "name": "Mug ", "quantity": 1, "unit_price": 1000}], "return_url": "",
        "adjustments": [{"type": "tax", "name": "", "amount": 190, "sku": "mug"}], "billing_address": blank,
        "shipping_address": {"line1": "Weg 1 ", "line2": "", "city": "Köln", "state": " ", "country": "de", "phone": ""},
    });
    let placed = post(&shop, "/v1/orders", &form).await.is(201);
    assert_eq!(
        (placed.text("status"), placed.text("currency"), placed.text("email")),
        ("confirmed", "EUR", "ada@example.com")
    );
    assert_eq!(placed.body["items"], json!([{"sku": "mug", "name": "Mug", "quantity": 1, "unit_price": 1000}]));
    assert_eq!(placed.body["adjustments"], json!([{"type": "tax", "name": null, "amount": 190, "sku": "mug"}]));
    let address = json!({
        "name": null, "line1": "Weg 1", "line2": null, "city": "Köln", "state": null, "postal_code": null,
        "country": "DE", "phone": null,
    });
    assert_eq!((&placed.body["shipping_address"], placed.body.get("billing_address")), (&address, None));
    let events = shop.get(&format!("/v1/orders/{}/events", placed.text("id"))).await_answer().await.is(200);
    let first = &events.body["data"][0];
    assert_eq!((&first["step"], &first["data"]["items"]), (&json!("placed"), &placed.body["items"]));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn dry_run_announces_the_refund_and_changes_nothing() {
    let shop = Shop::start(1).await;
    shop.stock("mug", 5).await;
    let path = sell(&shop, "mug", 3).await;
    let before = shop.get(&path).await_answer().await.is(200);
    for (body, amount) in [(units("mug", 1), 1999), (json!({}), 5997)] {
        let tried = post(&shop, &format!("{path}/cancel?dry_run=true"), &body).await.is(200);
        assert_eq!(
            (&tried.body["would_refund"]["amount"], tried.header("etag")),
            (&json!(amount), before.header("etag"))
        );
    }
    post(&shop, &format!("{path}/returns?dry_run=true"), &json!({})).await.is(409);
    post(&shop, &format!("{path}/cancel?dryrun=true"), &json!({})).await.is(400);
    assert_eq!(shop.get(&path).await_answer().await.body, before.body);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_units_are_taken_away_however_many_are_backordered() {
    let (shop, path) = (Shop::start(1).await, "/v1/inventory/mug");
    shop.send("PUT", path).json(&json!({"on_hand": 3, "backorder_limit": 5})).await_answer().await.is(200);
    let mut backorder = order("mug", 8);
    backorder["backorder"] = true.into();
    shop.send("POST", "/v1/orders").key("backorder").json(&backorder).await_answer().await.is(201);
    shop.wait_until(path, "the order waits", |stock| stock["backordered"] == 8).await;
    let counted = post(&shop, &format!("{path}/adjustments"), &json!({"delta": -1, "reason": "count"})).await.is(200);
    assert_eq!((&counted.body["on_hand"], &counted.body["available"]), (&json!(2), &json!(-6)));
    assert_eq!(count(&shop, path, 1).await.is(200).body["available"], -7);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn count_below_the_promised_units_is_accepted_and_missing_units_are_never_sold() {
    let (shop, path) = (Shop::start(1).await, "/v1/inventory/mug");
    let levels = |stock: &Value| json!([stock["on_hand"], stock["available"], stock["unshipped"], stock["missing"]]);
    shop.send("PUT", path).json(&json!({"counted": 10})).await_answer().await.is(200);
    let sold = sell(&shop, "mug", 4).await;
    let cart = json!({"items": [{"sku": "mug", "quantity": 2}], "ttl": "1h"});
    let cart = post(&shop, "/v1/reservations", &cart).await.is(201);

    let counted = count(&shop, path, 1).await.is(200).body;
    assert_eq!(levels(&counted), json!([2, 0, 4, 5]));
    assert_eq!(count(&shop, path, 1).await.is(200).body, counted, "the same count changes nothing");
    assert_eq!(shop.get("/v1/inventory").await_answer().await.is(200).body["data"][0], counted);

    post(&shop, &format!("/v1/reservations/{}/release", cart.text("id")), &json!({})).await.is(200);
    let released = shop.wait_until(path, "the cart has released its units", |stock| stock["reserved"] == 0).await;
    assert_eq!(levels(&released), json!([0, 0, 4, 3]));
    post(&shop, &format!("{sold}/cancel"), &units("mug", 1)).await.is(200);
    let cancelled = |stock: &Value| levels(stock) == json!([0, 0, 3, 2]);
    shop.wait_until(path, "the cancelled mug replaces a missing one", cancelled).await;
    let delivered = post(&shop, &format!("{path}/adjustments"), &json!({"delta": 5, "reason": "delivery"})).await;
    assert_eq!(levels(&delivered.is(200).body), json!([3, 3, 3, null]));

    assert_eq!(levels(&count(&shop, path, 0).await.is(200).body), json!([0, 0, 3, 3]));
    assert_eq!(levels(&count(&shop, path, 3).await.is(200).body), json!([0, 0, 3, null]));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_sku_leaves_lists_and_the_feed_and_begins_again_clean() {
    let (shop, path) = (Shop::start(1).await, "/v1/inventory/mug");
    shop.send("PUT", "/admin/v1/feed").json(&json!({"types": ["stock"]})).await_answer().await.is(200);
    stock_of_format_2(&shop, 10).await;
    let sold = sell(&shop, "mug", 4).await;
    assert_eq!(shop.send("DELETE", path).await_answer().await.is(409).text("reason"), "in-use");
    post(&shop, &format!("{sold}/fulfillments"), &json!({})).await.is(200);
    let shipped = shop.wait_until(path, "the mugs have left", |stock| stock["unshipped"] == 0).await;
    let etag = format!("\"{}\"", shipped["version"]);
    shop.send("DELETE", path).header("if-match", "\"1\"").await_answer().await.is(412);
    let remove = || shop.send("DELETE", path).key("remove").header("if-match", &etag).await_answer();
    assert_eq!(remove().await.is(200).body, json!({"sku": "mug", "deleted": true}));
    for method in ["GET", "DELETE"] {
        shop.send(method, path).await_answer().await.is(404);
    }
    post(&shop, &format!("{sold}/returns"), &units("mug", 1)).await.is(200);
    shop.wait_until(&sold, "the return has reached the stock", |order| order["returns"][0]["restocked"] == true).await;
    assert_eq!(shop.get("/v1/inventory").await_answer().await.is(200).body["data"], json!([]));
    assert!(!shop.get("/v1/inventory/export").await_answer().await.is(200).text.contains("mug"));
    let mut changes = Vec::new();
    for part in shop.get("/v1/feed").await_answer().await.is(200).body["parts"].as_array().expect("parts") {
        let page = shop.get(&format!("/v1/feed/{}?include=state", part["part"])).await_answer().await.is(200);
        changes.extend(page.body["data"].as_array().expect("changes").clone());
    }
    assert!(!changes.is_empty() && changes.iter().all(|change| change["state_version"].is_null()), "{changes:?}");

    let put = |header, value: &str| shop.send("PUT", path).header(header, value).json(&json!({"on_hand": 2}));
    put("if-match", &etag).await_answer().await.is(412);
    let created = put("if-none-match", "*").await_answer().await.is(200).body;
    let clean = json!({
        "sku": "mug", "on_hand": 2, "reserved": 0, "available": 2, "committed": 0, "backordered": 0,
        "backorder_limit": 0, "unshipped": 0, "version": created["version"],
    });
    assert_eq!(created, clean);
    assert_eq!(remove().await.is(200).header("idempotent-replayed"), "true");
    let trail = shop.get(&format!("{path}/adjustments")).await_answer().await.is(200);
    assert_eq!(trail.body["data"].as_array().map(Vec::len), Some(1));
    shop.stop().await;
}
