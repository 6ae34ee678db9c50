//! `Shop::before_order`, over HTTP, over gRPC and from Rust.

use super::{QUARTER, code, item_schema, mugs, post, start, wrong_fields};
use axum::{
    body::{Body, to_bytes},
    http::{HeaderMap, Request},
};
use prost::Message as _;
use quorate::{
    prelude::*,
    shop::{AdjustmentDraft, ItemDraft, OrderDraft, ShopRef},
};
use serde_json::{Value, json};
use std::sync::{
    Arc,
    atomic::{AtomicI64, Ordering},
};
use tower::ServiceExt;

/// While a mug has this price, the hook refuses all orders.
const CLOSED: i64 = -1;

/// Starts a shop whose hook sets the price of mugs, and of nothing else. Returns that price, which is 700 at first.
async fn shop_with_prices(nodes: usize) -> (Cluster, ShopRef, Arc<AtomicI64>) {
    let price = Arc::new(AtomicI64::new(700));
    let current = price.clone();
    let hook = move |_: Cluster, mut order: OrderDraft| {
        let price = current.load(Ordering::Relaxed);
        async move {
            if price == CLOSED {
                return Err(Problem::new(Code::Conflict, "the shop is closed").with("reason", "closed".into()));
            }
            for mug in order.items.iter_mut().filter(|item| item.sku == "mug") {
                mug.unit_price = Some(price);
            }
            Ok(order)
        }
    };
    // The second registration must not drop the hook.
    let (cluster, shop) = start(Cluster::in_memory(nodes).app(Shop::new().before_order(hook)).app(Shop::new())).await;
    (cluster, shop, price)
}

fn order_of(item: Value) -> Value {
    json!({"customer_id": "ada", "currency": "EUR", "payment_method": "pm_card_ok", "items": [item]})
}

/// The status, and the total or the problem's first field or reason.
async fn place(cluster: &Cluster, key: &str, item: Value) -> (u16, Value) {
    let (status, body) = post(cluster, "/v1/orders", key, &order_of(item)).await;
    let shown = [&body["total"]["amount"], &body["errors"][0]["field"], &body["reason"], &body["code"]];
    (status, shown.into_iter().find(|value| !value.is_null()).cloned().unwrap_or_default())
}

#[tokio::test(flavor = "multi_thread")]
async fn hook_sets_prices_and_a_line_without_one_is_refused() {
    let (cluster, shop, _) = shop_with_prices(1).await;
    let cases = [
        (json!({"sku": "mug", "quantity": 1}), 201, json!(700)),
        (json!({"sku": " mug ", "quantity": 1, "unit_price": 1}), 201, json!(700)),
        (json!({"sku": "cup", "quantity": 1, "unit_price": 300}), 201, json!(300)),
        (json!({"sku": "cup", "quantity": 1}), 422, json!("items[0].unit_price")),
        (json!({"sku": "cup", "quantity": 1, "unit_price": 0}), 422, json!("items[0].unit_price")),
        (json!({"sku": "mug", "quantity": -1}), 422, json!("items[0].quantity")),
        (json!({"sku": "mug", "quantity": "one"}), 422, json!("items[0].quantity")),
    ];
    for (case, (item, status, shown)) in cases.into_iter().enumerate() {
        assert_eq!(place(&cluster, &format!("case-{case}"), item).await, (status, shown), "case {case}");
    }
    assert_eq!(item_schema(&cluster).await["required"], json!(["sku", "quantity"]));

    let cart = shop.reserve("cart", [("mug", 2)], QUARTER).await.expect("held");
    assert_eq!(shop.place("o", mugs(2).invoice().reservation(cart.id)).await.expect("placed").total.amount(), 1400);
    let cup = |item: ItemDraft| OrderDraft::new("ada", "EUR").invoice().item(item);
    let refused = shop.place("cup", cup(ItemDraft::new("cup", 1))).await.expect_err("no price");
    assert_eq!(wrong_fields(&refused), ["items[0].unit_price"]);
    assert_eq!(shop.place("cup", cup(ItemDraft::new("cup", 1).price(0))).await.expect("a gift").total.amount(), 0);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_request_gets_its_first_order_whatever_the_hook_does() {
    let (cluster, shop, price) = shop_with_prices(3).await;
    let mug = json!({"sku": "mug", "quantity": 1});
    let first = post(&cluster, "/v1/orders", "http", &order_of(mug.clone())).await;
    assert_eq!(first.0, 201);
    let from_rust = shop.place("rust", mugs(1).invoice()).await.expect("placed");
    // The second price is out of range.
    for later in [900, i64::MAX, CLOSED] {
        price.store(later, Ordering::Relaxed);
        let other = cluster.on_node(1);
        assert_eq!(post(&other, "/v1/orders", "http", &order_of(mug.clone())).await, first, "{later}");
        assert_eq!(other.shop().place("rust", mugs(1).invoice()).await.as_ref(), Ok(&from_rust), "{later}");
        assert_eq!(code(shop.place("rust", mugs(2).invoice()).await), Some(Code::IdempotencyKeyReused));
    }

    assert_eq!(place(&cluster, "new", mug.clone()).await, (409, json!("closed")));
    price.store(800, Ordering::Relaxed);
    assert_eq!(place(&cluster, "new", mug).await, (201, json!(800)), "a refusal is not stored");
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn hooks_run_in_order_and_can_ask_the_cluster() {
    let scarce = async |cluster: Cluster, mut order: OrderDraft| {
        let available = cluster.shop().stock(&order.items[0].sku).read().await?.available;
        order.items[0].unit_price = Some(10_000 / available);
        Ok(order)
    };
    let tax = async |_, order: OrderDraft| {
        let tenth = order.items[0].unit_price.expect("the first hook has set it") / 10;
        Ok(order.adjustment(AdjustmentDraft::tax(tenth)))
    };
    let (cluster, _) = start(Cluster::in_memory(1).app(Shop::new().before_order(scarce).before_order(tax))).await;
    assert_eq!(place(&cluster, "mug", json!({"sku": "mug", "quantity": 1})).await, (201, json!(2200)));
    assert_eq!(place(&cluster, "cup", json!({"sku": "cup", "quantity": 1})).await, (404, json!("not-found")));
    cluster.shutdown().await;
}

/// The fields of the messages in proto/ that this test needs.
#[derive(prost::Message)]
struct PlaceOrderRequest {
    #[prost(string, tag = "1")]
    customer_id: String,
    #[prost(message, repeated, tag = "2")]
    items: Vec<OrderItem>,
    #[prost(string, tag = "3")]
    currency: String,
    #[prost(string, tag = "4")]
    payment_method: String,
}

#[derive(prost::Message)]
struct Order {
    #[prost(message, repeated, tag = "6")]
    items: Vec<OrderItem>,
}

#[derive(prost::Message)]
struct OrderItem {
    #[prost(string, tag = "1")]
    sku: String,
    #[prost(uint32, tag = "2")]
    quantity: u32,
    #[prost(int64, tag = "3")]
    unit_price: i64,
}

/// Orders one unit without a price. Returns its price, or the headers of the error.
async fn place_over_grpc(cluster: &Cluster, key: &str, sku: &str) -> Result<i64, HeaderMap> {
    let message = PlaceOrderRequest {
        customer_id: "ada".into(),
        items: vec![OrderItem { sku: sku.into(), quantity: 1, unit_price: 0 }],
        currency: "EUR".into(),
        payment_method: "pm_card_ok".into(),
    };
    let frame = [&[0][..], &(message.encoded_len() as u32).to_be_bytes(), &message.encode_to_vec()].concat();
    let request = Request::post("/quorate.v1.OrderService/PlaceOrder").header("content-type", "application/grpc");
    let request = request.header("idempotency-key", key).body(Body::from(frame)).expect("a request");
    let router = cluster.node_router(&quorate::http::Options::default());
    let (head, body) = router.oneshot(request).await.expect("infallible").into_parts();
    let body = to_bytes(body, usize::MAX).await.expect("a body in memory");
    let Some(order) = body.get(5..) else { return Err(head.headers) };
    Ok(Order::decode(order).expect("an order").items[0].unit_price)
}

#[tokio::test(flavor = "multi_thread")]
async fn grpc_passes_the_hook_and_sells_nothing_for_an_absent_price() {
    let (cluster, _, price) = shop_with_prices(1).await;
    assert_eq!(place_over_grpc(&cluster, "mug", "mug").await, Ok(700));
    let refused = place_over_grpc(&cluster, "cup", "cup").await.expect_err("no price");
    assert_eq!(refused["x-error-code"], "validation-failed");
    price.store(CLOSED, Ordering::Relaxed);
    assert_eq!(place_over_grpc(&cluster, "mug", "mug").await, Ok(700));
    assert_eq!(place_over_grpc(&cluster, "late", "mug").await.expect_err("closed")["x-error-reason"], "closed");
    cluster.shutdown().await;
}
