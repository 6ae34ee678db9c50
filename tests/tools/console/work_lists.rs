//! The lists that staff work from, and the corrections that they make to an order.

use super::orders::{ITEMS, act, close, confirm, place, shop};
use crate::{browser::Browser, harness::turn};
use serde_json::{Value, json};

const SHOWN: &str = "[...document.querySelectorAll('[data-key=orders] tbody tr')].map((row) => row.dataset.key).join()";

fn invoice() -> Value {
    let items =
        json!([{"sku": "mug", "quantity": 1, "unit_price": 2500}, {"sku": "lamp", "quantity": 1, "unit_price": 9000}]);
    json!({"items": items, "payment": "external", "payment_method": ""})
}

fn euros(amount: i64) -> Value {
    json!({"amount": {"amount": amount, "currency": "EUR"}})
}

async fn open_tab(browser: &mut Browser, name: &str, orders: &[&str]) {
    browser.press(name).await;
    browser.wait(&format!("textOf('.tabs [aria-current]') === '{name}' && {SHOWN} === '{}'", orders.join(","))).await;
}

#[tokio::test]
async fn tabs_show_the_units_to_ship_and_the_unpaid_orders() {
    let _turn = turn().await;
    let (cluster, mut browser) = shop().await;
    let node = cluster.node(0);
    let reduced = place(node, invoice()).await;
    act(node, &reduced, "payments", euros(11_500)).await;
    act(node, &reduced, "cancel", json!({"items": [{"sku": "mug", "quantity": 1}]})).await;
    let unpaid = place(node, invoice()).await;
    act(node, &unpaid, "fulfillments", json!({})).await;
    act(node, &unpaid, "payments", euros(1500)).await;
    let refunded = place(node, json!({})).await;
    act(node, &refunded, "refunds", json!({})).await;

    open_tab(&mut browser, "To ship", &[&reduced]).await;
    browser.read_in(&format!("[data-key={reduced}]"), "ada 1 × lamp Needs attention").await;
    open_tab(&mut browser, "Unpaid", &[&unpaid]).await;
    browser.read_in(&format!("[data-key={unpaid}]"), "Fulfilled Due €115.00 €100.00").await;
    browser.fill("Customer or order number", "mug").await;
    browser.wait(&format!("location.hash.includes('find=mug') && frame.data !== null && {SHOWN} === '{unpaid}'")).await;
    open_tab(&mut browser, "All", &[&refunded, &unpaid, &reduced]).await;
    browser.read_in(&format!("[data-key={refunded}]"), "Needs attention Refunded Sandbox").await;
    browser.read_in(&format!("[data-key={reduced}]"), "Cancelled: 1 × mug").await;
    close(browser).await;
}

#[tokio::test]
async fn list_that_cannot_be_loaded_shows_no_orders_of_the_previous_one() {
    let _turn = turn().await;
    let (cluster, mut browser) = shop().await;
    let node = cluster.node(0);
    let shipped = place(node, json!({})).await;
    act(node, &shipped, "fulfillments", json!({})).await;
    open_tab(&mut browser, "All", &[&shipped]).await;
    browser.read("ada").await;

    browser.evaluate("var realFetch = fetch; fetch = () => Promise.reject(new Error('offline')); 1").await;
    browser.press("To ship").await;
    browser.read("This node does not answer").await;
    assert_eq!(browser.evaluate("says('ada')").await, false);

    browser.evaluate("fetch = realFetch; 1").await;
    open_tab(&mut browser, "All", &[&shipped]).await;
    browser.read("ada").await;
    close(browser).await;
}

#[tokio::test]
async fn next_page_of_a_list_opens_at_its_top() {
    let _turn = turn().await;
    let (cluster, mut browser) = shop().await;
    // The second page is as long as the first, so the browser has no reason of its own to scroll.
    for _ in 0..51 {
        place(cluster.node(0), json!({})).await;
    }
    browser.visit("orders").await;
    browser.wait("says('Older orders') && (scrollTo(0, document.body.scrollHeight), scrollY > 0)").await;
    browser.press("Older orders").await;
    browser.wait("frame.dataQuery.after !== undefined && scrollY === 0").await;
    close(browser).await;
}

#[tokio::test]
async fn staff_are_warned_before_they_ship_an_order_that_is_refunded_in_full() {
    let _turn = turn().await;
    let (cluster, mut browser) = shop().await;
    let node = cluster.node(0);
    for (refund, is_warned) in [(2499, false), (2500, true)] {
        let id = place(node, json!({})).await;
        act(node, &id, "refunds", euros(refund)).await;
        if is_warned {
            act(node, &id, "resolve", json!({"action": "acknowledge"})).await;
        }
        browser.visit(&format!("orders/{id}")).await;
        browser.press("Ship").await;
        browser.read_in("dialog", "2 items will be marked as shipped").await;
        assert_eq!(browser.evaluate("textOf('dialog').includes('refunded or credited in full')").await, is_warned);
        confirm(&mut browser, "Mark as shipped").await;
    }
    close(browser).await;
}

#[tokio::test]
async fn staff_credit_an_invoice_undo_a_payment_and_correct_the_address() {
    let _turn = turn().await;
    let (cluster, mut browser) = shop().await;
    let node = cluster.node(0);
    let id = place(node, invoice()).await;
    act(node, &id, "payments", euros(5000)).await;
    browser.visit(&format!("orders/{id}")).await;

    browser.press("Credit").await;
    browser.fill("Amount in EUR", "65.01").await;
    browser.read_in("dialog", "At most €65.00 is due").await;
    browser.fill("Amount in EUR", "15").await;
    confirm(&mut browser, "Credit €15.00").await;
    browser.read_in(ITEMS, "Total €115.00 Credited -€15.00 Net paid €50.00 Due €50.00").await;
    browser.press("Undo the payment of €50.00").await;
    browser.read_in("dialog", "€100.00 will be due").await;
    confirm(&mut browser, "Undo payment").await;
    browser.read_in(ITEMS, "Net paid €0.00 Due €100.00").await;

    browser.press("Add the shipping address").await;
    for (label, value) in [("Street and number", "<b>1</b> Main St"), ("City", "Lodnon"), ("Country code", "g")] {
        browser.fill(label, value).await;
    }
    browser.read_in("dialog", "Enter the country as two letters").await;
    browser.fill("Country code", "gb").await;
    confirm(&mut browser, "Save").await;
    browser.press("Correct the shipping address").await;
    browser.fill("City", "London").await;
    confirm(&mut browser, "Save").await;
    browser.read_in("[data-key=Customer]", "Ship to <b>1</b> Main St London GB").await;
    let order = node.http_get(&format!("/v1/orders/{id}")).await.json();
    assert!(order["shipping_address"]["city"] == "London" && order["billing_address"].is_null(), "{order}");
    close(browser).await;
}

#[tokio::test]
async fn old_order_that_needs_attention_is_shown_behind_a_page_of_backorders() {
    let _turn = turn().await;
    let (cluster, mut browser) = shop().await;
    let node = cluster.node(0);
    let owed = place(node, invoice()).await;
    act(node, &owed, "payments", euros(11_500)).await;
    act(node, &owed, "cancel", json!({})).await;
    node.put("/v1/inventory/sofa", &json!({"on_hand": 0, "backorder_limit": 1000})).await;
    let backorder = json!({"customer_id": "bo", "currency": "EUR", "payment": "external", "backorder": true,
        "items": [{"sku": "sofa", "quantity": 1, "unit_price": 100}]});
    for at in 0..101 {
        assert!(node.post("/v1/orders", &backorder, &[("idempotency-key", &format!("sofa-{at}"))]).await.is_success());
    }
    browser.visit("attention").await;
    let order = node.http_get(&format!("/v1/orders/{owed}")).await.json();
    browser.read_in("[data-key=\"Orders and payments\"]", order["number"].as_str().expect("a number")).await;
    close(browser).await;
}

#[tokio::test]
async fn search_finds_a_task_behind_more_than_a_thousand_newer_ones() {
    let _turn = turn().await;
    let (cluster, mut browser) = shop().await;
    let node = cluster.node(0);
    let task = |payload: &str| json!({"queue": "mail", "payload": payload});
    assert!(node.post("/v1/tasks", &task("needle"), &[]).await.is_success());
    for _ in 0..12 {
        let batch = node.post("/v1/tasks/batch", &json!({"tasks": vec![task("hay"); 100]}), &[]).await;
        assert!(batch.is_success(), "{}", batch.text());
    }
    browser.visit("tasks?find=needle").await;
    browser.read_in("[data-key=searched]", "Searched 1,201 tasks").await;
    browser.read_in("[data-key=tasks]", "needle").await;
    close(browser).await;
}
