//! The shop as a library: orders, carts and stock from Rust.

mod hooks;
mod reactions;

use super::PATIENCE;
use axum::{
    body::{Body, to_bytes},
    http::Request,
};
use quorate::{
    prelude::*,
    shop::{
        AdjustmentDraft, CancelOrder, CreditOrder, Error, FulfillOrder, ItemDraft, OrderDraft, OrderRef, OrderStatus,
        OrderView, RecordPayment, RefundOrder, ReservationStatus, Resolution, ReturnOrder, ShopRef, UndoPayment,
    },
};
use serde_json::{Value, json};
use std::time::Duration;
use tower::ServiceExt;

const QUARTER: Duration = Duration::from_secs(900);

/// Starts a cluster that has five mugs.
async fn start(builder: Builder) -> (Cluster, ShopRef) {
    crate::logs();
    let cluster = builder.start().await.expect("it starts");
    let shop = cluster.shop();
    shop.stock("mug").set(5).await.expect("a new SKU");
    (cluster, shop)
}

async fn plain_shop() -> (Cluster, ShopRef) {
    start(Cluster::in_memory(1).app(Shop::new())).await
}

fn mugs(quantity: u32) -> OrderDraft {
    OrderDraft::new("ada", "EUR").item(("mug", quantity, 1000))
}

async fn settled(shop: &ShopRef, key: &str, draft: OrderDraft) -> (OrderRef, OrderView) {
    let order = shop.order(shop.place(key, draft).await.expect("it is placed").id);
    let view = order.settled(PATIENCE).await.expect("it exists");
    (order, view)
}

async fn post(cluster: &Cluster, path: &str, key: &str, body: &Value) -> (u16, Value) {
    let request = Request::post(path).header("content-type", "application/json").header("idempotency-key", key);
    send(cluster, request.body(Body::from(body.to_string())).expect("a request")).await
}

async fn send(cluster: &Cluster, request: Request<Body>) -> (u16, Value) {
    let (head, body) = cluster.http_router().oneshot(request).await.expect("infallible").into_parts();
    let body = to_bytes(body, usize::MAX).await.expect("a body in memory");
    (head.status.as_u16(), serde_json::from_slice(&body).expect("JSON"))
}

/// The schema of an order's line.
async fn item_schema(cluster: &Cluster) -> Value {
    let request = Request::get("/openapi.json").body(Body::empty()).expect("a request");
    send(cluster, request).await.1["components"]["schemas"]["OrderItem"].take()
}

fn code<T>(result: Result<T, Error>) -> Option<Code> {
    result.err().map(|error| error.code())
}

fn wrong_fields(error: &Error) -> Vec<&str> {
    error.problem().errors.iter().map(|error| error.field.as_str()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn card_order_is_shipped_returned_refunded_and_cancelled() {
    let (cluster, shop) = start(Cluster::in_memory(3).app(Shop::new())).await;
    let (order, view) = settled(&cluster.on_node(1).shop(), "o", mugs(3).card("pm_card_ok")).await;
    assert_eq!((view.status, view.total.amount()), (OrderStatus::Confirmed, 3000));
    assert_eq!(shop.stock("mug").read().await.expect("the stock").committed, 3);

    let parcel = FulfillOrder::items([("mug", 2)]).tracking("1Z");
    let shipped = order.change("parcel", parcel.clone()).await.expect("shipped");
    assert_eq!(shipped.fulfillments[0].tracking.as_deref(), Some("1Z"));
    assert_eq!(order.change("parcel", parcel.clone()).await, Ok(shipped), "the key ships once");
    assert_eq!(code(order.change("parcel", FulfillOrder::all()).await), Some(Code::IdempotencyKeyReused));
    assert_eq!(order.change("more", parcel).await.expect_err("one is left").reason(), Some("more-than-left"));

    order.change("rest", CancelOrder::items([("mug", 1)]).restock(false)).await.expect("cancelled");
    order.change("back", ReturnOrder::items([("mug", 1)]).refund(700, "EUR")).await.expect("returned");
    order.change("late", RefundOrder::amount(50, "EUR").reason("late")).await.expect("refunded");
    assert_eq!(order.settled(PATIENCE).await.expect("it exists").refunded.amount(), 1750);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn invoice_is_paid_credited_and_resolved() {
    let (cluster, shop) = plain_shop().await;
    let draft = mugs(1)
        .item(ItemDraft::new("e-book", 1).price(500).name("Notes").unstocked())
        .adjustment(AdjustmentDraft::shipping(400))
        .adjustment(AdjustmentDraft::discount(100).on_shipping())
        .adjustment(AdjustmentDraft::included_tax(160).sku("mug"))
        .invoice();
    let (order, view) = settled(&shop, "o", draft).await;
    let due = |view: Result<OrderView, Error>| view.expect("accepted").amount_due.map(|due| due.amount());
    assert_eq!((view.status, view.adjustments[2].included), (OrderStatus::Confirmed, Some(true)));
    assert_eq!(due(Ok(view)), Some(1800));

    let paid = order.change("typo", RecordPayment::new(1500, "EUR").reference("4711")).await.expect("recorded");
    let undo = UndoPayment::new(&paid.payments.expect("an invoice")[0].id);
    assert_eq!(due(order.change("undo", undo).await), Some(1800));
    assert_eq!(due(order.change("credit", CreditOrder::new(300, "EUR")).await), Some(1500));
    assert_eq!(due(order.change("transfer", RecordPayment::new(1500, "EUR")).await), Some(0));

    order.change("cancel", CancelOrder::all()).await.expect("cancelled");
    assert_eq!(order.settled(PATIENCE).await.expect("it exists").status, OrderStatus::NeedsAttention);
    order.change("repaid", Resolution::RefundedOutside).await.expect("resolved");
    let ended = order.settled(PATIENCE).await.expect("it exists");
    assert_eq!((ended.status, ended.refunded.amount()), (OrderStatus::Cancelled, 1500));
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn waits_end_at_their_time_or_with_the_change() {
    let (cluster, shop) = plain_shop().await;
    shop.stock("mug").set_backorder_limit(10).await.expect("set");
    assert_eq!(shop.stock("mug").set(0).await.expect("set").backorder_limit, 10);
    let mut seen = shop.place("o", mugs(2).card("pm_card_ok").backorder()).await.expect("placed");
    let order = shop.order(&seen.id);
    while seen.status == OrderStatus::Pending {
        seen = order.changed(seen.version, Duration::MAX).await.expect("it exists");
    }
    let waiting = order.settled(Duration::from_millis(50)).await.expect("it exists");
    assert_eq!((waiting.status, waiting.is_settled()), (OrderStatus::Backordered, false));

    for _ in 0..2 {
        shop.stock("mug").adjust("delivery", 3, "a delivery").await.expect("adjusted");
    }
    assert_eq!(order.settled(PATIENCE).await.expect("it exists").status, OrderStatus::Confirmed);
    assert_eq!(shop.stock("mug").read().await.expect("the stock").available, 1);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cart_holds_units_for_its_order() {
    let (cluster, shop) = plain_shop().await;
    let available = async || shop.stock("mug").read().await.expect("the stock").available;
    let held = shop.reserve("cart", [("mug", 2)], QUARTER).await.expect("held");
    assert_eq!(shop.reserve("cart", [("mug", 2)], QUARTER).await.as_ref(), Ok(&held));
    let cart = shop.reservation(&held.id);
    assert_eq!(code(cart.set_items("six", [("mug", 6)]).await), Some(Code::OutOfStock));
    cart.set_items("three", [("mug", 3)]).await.expect("held");
    assert!(cart.extend(2 * QUARTER).await.expect("extended").expires_at > held.expires_at);
    assert_eq!(code(shop.reserve("late", [("mug", 3)], QUARTER).await), Some(Code::OutOfStock));

    let other = shop.reserve("other", [("mug", 2)], QUARTER).await.expect("held");
    assert_eq!(available().await, 0);
    let (_, view) = settled(&shop, "o", mugs(3).card("pm_card_ok").reservation(held.id)).await;
    assert_eq!(view.status, OrderStatus::Confirmed);
    assert_eq!(cart.read().await.expect("it exists").status, ReservationStatus::Committed);
    shop.reservation(&other.id).release().await.expect("released");
    assert_eq!(available().await, 2);
    assert_eq!(code(shop.reservation(other.id).commit().await), Some(Code::IllegalTransition));
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn largest_order_is_confirmed_and_one_more_line_is_refused() {
    let (cluster, shop) = plain_shop().await;
    let lines = (1..1500).map(|number| ItemDraft::new(format!("e-book-{number}"), 1).price(10).unstocked());
    let draft = lines.fold(mugs(1).card("pm_card_ok"), OrderDraft::item);
    let refused = shop.place("more", draft.clone().item(("mug", 1, 1))).await.expect_err("too many");
    assert_eq!(wrong_fields(&refused), ["items"]);
    let (_, view) = settled(&shop, "o", draft).await;
    assert_eq!((view.status, view.items.len()), (OrderStatus::Confirmed, 1500));
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rust_and_http_share_keys_and_checks() {
    let (cluster, shop) = plain_shop().await;
    let mut body = json!({"customer_id": "ada", "currency": "EUR", "payment": "external",
        "items": [{"sku": "mug", "quantity": 2, "unit_price": 1000}]});
    let placed = shop.place("o", mugs(2).invoice()).await.expect("placed");
    assert_eq!(post(&cluster, "/v1/orders", "o", &body).await, (201, json!(placed)));
    assert_eq!(code(shop.place("o", mugs(1).invoice()).await), Some(Code::IdempotencyKeyReused));

    body["items"] = json!([{"sku": "mug", "quantity": 0}]);
    let draft = OrderDraft::new("ada", "EUR").item(ItemDraft::new("mug", 0)).invoice();
    let refused = shop.place("wrong", draft).await.expect_err("invalid");
    assert_eq!(wrong_fields(&refused), ["items[0].unit_price", "items[0].quantity"]);
    let (status, problem) = post(&cluster, "/v1/orders", "wrong", &body).await;
    assert_eq!((status, &problem["errors"]), (422, &json!(refused.problem().errors)));

    let schema = item_schema(&cluster).await;
    assert_eq!(schema["required"], json!(["sku", "quantity", "unit_price"]));
    assert_eq!(schema["properties"]["unit_price"]["type"], "integer");
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_input_gets_an_error_that_names_it() {
    let (cluster, shop) = plain_shop().await;
    assert_eq!(code(shop.place("", mugs(1).invoice()).await), Some(Code::ValidationFailed));
    for id in ["ord_none", "", "a/b"] {
        assert_eq!(code(shop.order(id).settled(PATIENCE).await), Some(Code::NotFound), "{id}");
        assert_eq!(code(shop.order(id).change("k", CancelOrder::all()).await), Some(Code::NotFound), "{id}");
        assert_eq!(code(shop.reservation(id).release().await), Some(Code::NotFound), "{id}");
        assert_eq!(code(shop.stock(id).read().await), Some(Code::NotFound), "{id}");
    }
    assert_eq!(wrong_fields(&shop.stock("mug").set(u64::MAX).await.expect_err("too many")), ["on_hand"]);
    assert_eq!(wrong_fields(&shop.reserve("k", [("mug", 1)], Duration::MAX).await.expect_err("too long")), ["ttl"]);

    let (order, _) = settled(&shop, "o", mugs(1).invoice()).await;
    let nothing = CancelOrder::items(Vec::<(String, u32)>::new());
    assert_eq!(wrong_fields(&order.change("k", nothing).await.expect_err("it must not cancel all")), ["items"]);
    cluster.shutdown().await;
}
