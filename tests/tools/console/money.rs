//! The statements about money, in the states that an order or a payment reaches only now and then.

use super::orders::{ITEMS, act, close, confirm, place, shop};
use crate::{
    browser::Browser,
    harness::{Cluster, Node, PATIENCE, turn, wait_until},
};
use axum::{Json, Router, http::StatusCode};
use parking_lot::Mutex;
use quorate_shop::order::number;
use serde_json::{Value, json};
use std::sync::Arc;
use tokio::net::TcpListener;

const CASES: &str = "[data-key='Orders and payments']";
const TIMELINE: &str = "[data-key=Timeline]";

/// The answer that a gateway gives to every request: the HTTP status, and the status of the operation.
type Answer = Arc<Mutex<(StatusCode, &'static str)>>;

async fn shop_with_gateway() -> (Cluster, Browser, Answer) {
    let answer: Answer = Arc::new(Mutex::new((StatusCode::OK, "succeeded")));
    let shared = answer.clone();
    let routes = Router::new().fallback(move || {
        let (code, status) = *shared.lock();
        std::future::ready((code, Json(json!({"id": "op_1", "status": status}))))
    });
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("gateway.base_url=http://{}", listener.local_addr().expect("an address"));
    tokio::spawn(async move { axum::serve(listener, routes).await });
    let settings = ["gateway.kind=http", url.as_str(), "gateway.api_key=unused"];
    let cluster = Cluster::start_with(1, &settings.map(|setting| ["--set", setting]).concat()).await;
    cluster.node(0).put("/v1/inventory/mug", &json!({"on_hand": 100})).await;
    let browser = Browser::open(&cluster.node(0).url).await;
    (cluster, browser, answer)
}

fn euros(amount: i64) -> Value {
    json!({"amount": {"amount": amount, "currency": "EUR"}})
}

fn invoice() -> Value {
    json!({"payment": "external", "payment_method": ""})
}

async fn reaches(node: &Node, path: &str, pointer: &str, value: Value) {
    let has_value = || async { node.http_get(path).await.json().pointer(pointer) == Some(&value) };
    wait_until(&format!("{pointer} of {path} is {value}"), PATIENCE, has_value).await;
}

async fn assert_lacks(browser: &mut Browser, selector: &str, text: &str) {
    let shown = browser.evaluate(&format!("textOf({})", json!(selector))).await;
    assert!(!shown.as_str().expect("a text").contains(text), "{selector} shows {text}: {shown}");
}

#[tokio::test]
async fn unshipped_order_without_money_needs_attention_as_its_dialog_says() {
    let _turn = turn().await;
    let (cluster, mut browser) = shop().await;
    let node = cluster.node(0);
    for (members, action, verb) in [(json!({}), "Refund money", "Refund"), (invoice(), "Credit", "Credit")] {
        let id = place(node, members).await;
        browser.visit(&format!("orders/{id}")).await;
        browser.press(action).await;
        browser.fill("Amount in EUR", "5").await;
        browser.read_in("dialog", "The items that are left to ship stay in the order").await;
        assert_lacks(&mut browser, "dialog", "keeps the items").await;
        browser.fill("Amount in EUR", "25").await;
        browser.read_in("dialog", "The order then needs attention").await;
        confirm(&mut browser, &format!("{verb} €25.00")).await;
        browser.read_in(TIMELINE, "The order is held The order was refunded or credited in full").await;

        browser.visit("attention").await;
        let case = format!("{} ada Needs attention The order was refunded or credited in full", number(&id));
        browser.read_in(CASES, &case).await;
        browser.press(&number(&id)).await;
        browser.press("Close order").await;
        browser.read_in("dialog", "No money is refunded. 2 × mug will not be sent. 2 items will be added").await;
        confirm(&mut browser, "Close order").await;
        reaches(node, "/v1/inventory/mug", "/on_hand", json!(100)).await;
    }
    close(browser).await;
}

#[tokio::test]
async fn invoices_show_only_the_credits_and_refunds_that_were_made() {
    let _turn = turn().await;
    let (cluster, mut browser) = shop().await;
    let node = cluster.node(0);
    let mut too_many = invoice();
    too_many["items"] = json!([{"sku": "mug", "quantity": 101, "unit_price": 100}]);
    browser.visit(&format!("orders/{}", place(node, too_many).await)).await;
    browser.read_in(ITEMS, "Total €101.00 Net paid €0.00 Due €0.00").await;
    browser.read_in("[data-key=Details]", "Payment Not charged").await;

    node.put("/v1/inventory/vase", &json!({"on_hand": 0, "backorder_limit": 5})).await;
    let waiting = json!({"customer_id": "ada", "currency": "EUR", "payment": "external", "backorder": true,
        "items": [{"sku": "vase", "quantity": 1, "unit_price": 900}]});
    let waiting = node.post("/v1/orders", &waiting, &[("idempotency-key", "waiting")]).await.json();
    browser.visit(&format!("orders/{}", waiting["id"].as_str().expect("an id"))).await;
    browser.read_in(ITEMS, "Due once confirmed €9.00").await;

    let unpaid = place(node, invoice()).await;
    act(node, &unpaid, "fulfillments", json!({})).await;
    act(node, &unpaid, "returns", json!({"items": [{"sku": "mug", "quantity": 1}]})).await;
    browser.visit(&format!("orders/{unpaid}")).await;
    browser.read_in("[data-key='Without a refund']", "Returned: 1 × mug €12.50 less due").await;
    browser.read_in(ITEMS, "Credited -€12.50 Net paid €0.00 Due €12.50").await;
    assert_eq!(browser.evaluate("document.querySelector('[data-key=Refunds]') === null").await, true);
    assert_lacks(&mut browser, TIMELINE, "€0.00").await;

    // Nothing becomes due again if a payment of a cancelled order is undone.
    let cancelled = place(node, invoice()).await;
    act(node, &cancelled, "payments", euros(1000)).await;
    act(node, &cancelled, "cancel", json!({})).await;
    browser.visit(&format!("orders/{cancelled}")).await;
    browser.press("Undo the payment of €10.00").await;
    browser.read_in("dialog", "You will owe the customer €10.00 less. Nothing will be due").await;
    confirm(&mut browser, "Undo payment").await;
    browser.read_in(TIMELINE, "Payment cancelled: no money was taken").await;

    // The fee of a cancelled order can still be refunded.
    let with_fee = place(node, json!({})).await;
    act(node, &with_fee, "cancel", json!({"refund": euros(2000)["amount"]})).await;
    browser.visit(&format!("orders/{with_fee}")).await;
    browser.press("Refund money").await;
    browser.fill("Amount in EUR", "5").await;
    confirm(&mut browser, "Refund €5.00").await;
    browser.read_in(ITEMS, "Refunded -€25.00 Net paid €0.00").await;
    close(browser).await;
}

#[tokio::test]
async fn order_that_is_cancelled_during_a_bank_debit_shows_money_only_once_it_has_arrived() {
    let _turn = turn().await;
    let (cluster, mut browser, answer) = shop_with_gateway().await;
    let node = cluster.node(0);
    let order = json!({"customer_id": "ada", "currency": "EUR", "payment_method": "pm_debit",
        "items": [{"sku": "mug", "quantity": 2, "unit_price": 1250}]});
    for (outcome, step, sums) in [
        ("succeeded", "Payment returned", "Paid €25.00 Refunded -€25.00 Net paid €0.00"),
        ("failed", "Payment declined: no money was taken", "Total €25.00 Net paid €0.00"),
    ] {
        answer.lock().1 = "processing";
        let placed = node.post("/v1/orders", &order, &[("idempotency-key", outcome)]).await.json();
        let id = placed["id"].as_str().expect("an id");
        reaches(node, &format!("/v1/orders/{id}"), "/payment_status", json!("authorizing")).await;
        browser.visit(&format!("orders/{id}")).await;
        browser.press("Cancel order").await;
        browser.read_in("dialog", "the customer may still be charged. They then get €25.00 back").await;
        browser.press("Cancel order").await;
        browser.read("The payment is not decided yet").await;
        browser.read_in(ITEMS, "Total €25.00 Net paid €0.00").await;
        assert_lacks(&mut browser, ITEMS, "Owed").await;

        answer.lock().1 = outcome;
        browser.read_in(TIMELINE, step).await;
        browser.read_in(ITEMS, sums).await;
        browser.wait("!says('not decided yet') && document.querySelector('dialog') === null").await;
    }

    answer.lock().1 = "requires_action";
    browser.visit(&format!("orders/{}", place(node, json!({"payment_method": "pm_1"})).await)).await;
    browser.press("Cancel order").await;
    browser.read_in("dialog", "If the customer has paid already, they get €25.00 back").await;
    close(browser).await;
}

#[tokio::test]
async fn payments_say_that_a_refund_failed_only_until_it_is_made() {
    let _turn = turn().await;
    let (cluster, mut browser, answer) = shop_with_gateway().await;
    let node = cluster.node(0);
    for (route, body, amount) in [("refunds", euros(500), "€5.00"), ("cancel", json!({}), "€25.00")] {
        let id = place(node, json!({"payment_method": "pm_1", "customer_id": route})).await;
        let row = format!("[data-key={}]", id.replace("ord_", "pay_"));
        answer.lock().1 = "failed";
        act(node, &id, route, body).await;
        browser.visit("payments").await;
        browser.read_in(&row, &format!("{} {route} Captured A refund failed", number(&id))).await;

        answer.lock().1 = "succeeded";
        browser.press(&number(&id)).await;
        browser.read("The payment gateway has refused a refund").await;
        browser.read_in("[data-key=Details]", "Payment Refund not made").await;
        browser.press("Try again").await;
        confirm(&mut browser, &format!("Refund {amount}")).await;
        browser.read_in(ITEMS, &format!("Refunded -{amount}")).await;
        browser.visit("payments").await;
        browser.read_in(&row, &format!("Captured €25.00 {amount}")).await;
    }

    // The gateway is not asked again for money that staff have paid back.
    let id = place(node, json!({"payment_method": "pm_1"})).await;
    answer.lock().1 = "failed";
    act(node, &id, "refunds", euros(500)).await;
    act(node, &id, "resolve", json!({"action": "refunded_outside"})).await;
    browser.visit(&format!("orders/{id}")).await;
    browser.read_in(TIMELINE, "Refund paid").await;
    assert_lacks(&mut browser, TIMELINE, "tried again").await;
    browser.press("Partially refunded").await;
    browser.read_in("[data-key=Refunds]", "Paid back outside the gateway Succeeded €5.00").await;
    assert_lacks(&mut browser, "#beside", "failed").await;

    answer.lock().1 = "succeeded";
    let mut standalone = euros(2500);
    standalone["payment_method"] = "pm_1".into();
    standalone["capture"] = true.into();
    let headers = [("idempotency-key", "alone"), ("prefer", "wait=20")];
    let payment = node.post("/v1/payments", &standalone, &headers).await.json();
    let page = format!("payments/{}", payment["id"].as_str().expect("an id"));
    for (status, amount, badges) in [
        ("failed", 500, "Captured A refund failed"),
        ("succeeded", 100, "Captured A refund failed"),
        ("succeeded", 500, "Captured"),
    ] {
        answer.lock().1 = status;
        let key = format!("{status}-{amount}");
        let headers = [("idempotency-key", key.as_str()), ("prefer", "wait=20")];
        assert!(node.post(&format!("/v1/{page}/refunds"), &euros(amount), &headers).await.is_success());
        browser.visit(&page).await;
        browser.wait(&format!("textOf('#beside') === '{badges}'")).await;
    }
    close(browser).await;
}

#[tokio::test]
async fn refund_without_an_answer_is_one_case_and_none_after_it_has_recovered() {
    let _turn = turn().await;
    let (cluster, mut browser, answer) = shop_with_gateway().await;
    let node = cluster.node(0);
    let id = place(node, json!({"payment_method": "pm_1"})).await;
    answer.lock().0 = StatusCode::UNAUTHORIZED;
    assert!(node.post(&format!("/v1/orders/{id}/refunds"), &euros(500), &[]).await.is_success());
    reaches(node, "/admin/v1/dead-letters", "/data/0/entity/entity_type", json!("payment")).await;
    browser.visit("attention").await;
    browser.read_in(CASES, &format!("{} ada No answer The gateway has not answered", number(&id))).await;
    browser.read("Nothing was given up.").await;

    answer.lock().0 = StatusCode::OK;
    reaches(node, &format!("/v1/orders/{id}"), "/refunded/amount", json!(500)).await;
    browser.visit("attention").await;
    browser.read("Nothing to do").await;
    close(browser).await;
}
