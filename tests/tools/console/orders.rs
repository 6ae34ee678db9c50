//! The pages of orders and payments, and the dialogs that move money.

mod dialogs;

use crate::{
    browser::Browser,
    harness::{Cluster, Node, turn},
};
use quorate::shop::Currency;
use serde_json::{Value, json};
use std::sync::atomic::{AtomicU64, Ordering};

pub(super) const ITEMS: &str = "[data-key=Items]";
const CLOSED: &str = "document.querySelector('dialog') === null";
/// The node gets the page's next change, but the page does not get the answer.
const LOSE_NEXT_ANSWER: &str = "var realFetch = fetch; fetch = async (url, request) => {
    const response = await realFetch(url, request);
    if (request.headers['idempotency-key'] === undefined) return response;
    fetch = realFetch;
    throw new Error('lost');
}; 1";

/// Starts a node with plenty of each SKU, and opens its console.
pub(super) async fn shop() -> (Cluster, Browser) {
    let cluster = Cluster::start(1).await;
    for sku in ["mug", "book", "lamp"] {
        cluster.node(0).put(&format!("/v1/inventory/{sku}"), &json!({"on_hand": 100})).await;
    }
    let browser = Browser::open(&cluster.node(0).url).await;
    (cluster, browser)
}

/// Places an order of two mugs, with these members replaced. Returns its id once it has settled.
pub(super) async fn place(node: &Node, members: Value) -> String {
    static PLACED: AtomicU64 = AtomicU64::new(0);
    let mut order = json!({"customer_id": "ada", "currency": "EUR", "payment_method": "pm_card_ok",
        "items": [{"sku": "mug", "quantity": 2, "unit_price": 1250}]});
    order.as_object_mut().expect("an object").extend(members.as_object().expect("an object").clone());
    let key = PLACED.fetch_add(1, Ordering::Relaxed).to_string();
    let placed = node.post("/v1/orders", &order, &[("idempotency-key", &key), ("prefer", "wait=20")]).await.json();
    placed["id"].as_str().unwrap_or_else(|| panic!("no order: {placed}")).to_owned()
}

pub(super) async fn act(node: &Node, id: &str, action: &str, body: Value) {
    let answer = node.post(&format!("/v1/orders/{id}/{action}"), &body, &[("prefer", "wait=20")]).await.json();
    assert_eq!(answer["id"], id, "{answer}");
}

/// The minor units of the order's `returns`, `cancellations` or `refunds`.
pub(super) async fn amounts(node: &Node, id: &str, list: &str) -> Vec<i64> {
    let order = node.http_get(&format!("/v1/orders/{id}")).await.json();
    let amount = |back: &Value| back.get("refund").unwrap_or(&back["amount"])["amount"].as_i64().expect("an amount");
    order[list].as_array().expect("a list").iter().map(amount).collect()
}

/// Confirms the dialog, and waits until it is closed.
pub(super) async fn confirm(browser: &mut Browser, name: &str) {
    browser.press(name).await;
    browser.wait(CLOSED).await;
}

pub(super) async fn close(browser: Browser) {
    assert_eq!(browser.errors, Vec::<String>::new());
    browser.close().await;
}

#[tokio::test]
async fn amounts_have_the_servers_digits() {
    let _turn = turn().await;
    let (cluster, mut browser) = shop().await;
    let id = place(cluster.node(0), json!({"currency": "IQD"})).await;
    browser.visit(&format!("orders/{id}")).await;
    for code in Currency::codes() {
        let digits = usize::from(code.parse::<Currency>().expect("a currency").exponent());
        let shown = browser.evaluate(&format!("frame.page.head({{ order: {{ ...frame.data.order, total: {{ amount: 999999999999999, currency: '{code}' }} }} }}, frame.args).title")).await;
        let shown = shown.as_str().expect("a title").replace(',', "");
        let expected = format!("{}.{}", "9".repeat(15 - digits), "9".repeat(digits));
        assert!(shown.ends_with(expected.trim_end_matches('.')), "{code}: {shown}");
    }

    browser.press("Refund money").await;
    browser.read_in("dialog", "IQD 2.500 of IQD 2.500 can still be refunded").await;
    browser.fill("Amount in IQD", "1,500").await;
    browser.read_in("dialog", "1,500 can mean two amounts").await;
    browser.fill("Amount in IQD", "1,5").await;
    browser.read_in("dialog", "The customer gets IQD 1.500 back").await;
    confirm(&mut browser, "Refund IQD\u{a0}1.500").await;
    assert_eq!(amounts(cluster.node(0), &id, "refunds").await, [1500]);
    close(browser).await;
}

#[tokio::test]
async fn a_typed_amount_has_one_meaning_or_is_refused() {
    let _turn = turn().await;
    let (cluster, mut browser) = shop().await;
    let id = place(cluster.node(0), json!({"items": [{"sku": "mug", "quantity": 1, "unit_price": 200_000}]})).await;
    browser.visit(&format!("orders/{id}")).await;
    browser.press("Refund money").await;
    for (typed, said) in [
        ("19.99", "gets €19.99 back"),
        (" 0,07", "gets €0.07 back"),
        ("1.200,5", "gets €1,200.50 back"),
        ("1,200.25", "gets €1,200.25 back"),
        ("1.200", "can mean two amounts"),
        ("0.125", "EUR has 2 decimal places"),
        ("1e3", "Enter an amount such as 12.50"),
        ("0", "above zero"),
        ("-5", "Enter an amount such as 12.50"),
        ("2000.01", "At most €2,000.00"),
    ] {
        browser.fill("Amount in EUR", typed).await;
        browser.read_in("dialog", said).await;
    }
    browser.press("Refund").await;
    browser.read_in("dialog", "Nothing was done").await;
    assert!(amounts(cluster.node(0), &id, "refunds").await.is_empty());
    close(browser).await;
}

#[tokio::test]
async fn dialogs_announce_the_amount_that_is_refunded() {
    let _turn = turn().await;
    let (cluster, mut browser) = shop().await;
    let node = cluster.node(0);
    let items = json!([{"sku": "book", "name": "<b>Atlas</b>", "quantity": 1, "unit_price": 10_000},
        {"sku": "lamp", "quantity": 2, "unit_price": 10_000}]);
    let adjustments = json!([{"type": "tax", "amount": 700, "sku": "book"}, {"type": "tax", "amount": 3800, "sku": "lamp"},
        {"type": "shipping", "amount": 500}, {"type": "tax", "amount": 95, "on": "shipping"}]);
    let id = place(node, json!({"items": items, "adjustments": adjustments})).await;
    browser.visit(&format!("orders/{id}")).await;

    browser.press("Cancel items").await;
    browser.fill("lamp", "1").await;
    browser.read_in("dialog", "The customer gets €119.00 back. 1 × lamp will not be sent.").await;
    confirm(&mut browser, "Cancel and refund €119.00").await;
    assert_eq!(amounts(node, &id, "cancellations").await, [11_900]);

    browser.press("Ship").await;
    browser.read_in("dialog", "2 items will be marked as shipped").await;
    confirm(&mut browser, "Mark as shipped").await;

    browser.press("Return and refund").await;
    browser.press("All").await;
    browser.fill("lamp", "0").await;
    browser.read_in("dialog", "The customer gets €107.00 back. 1 item will be added to the stock.").await;
    browser.toggle("Refund shipping").await;
    browser.toggle("Put back into stock").await;
    browser.read_in("dialog", "The customer gets €112.95 back. 1 item will stay out of the stock.").await;
    confirm(&mut browser, "Return and refund €112.95").await;
    assert_eq!(amounts(node, &id, "returns").await, [11_295]);
    assert_eq!(node.http_get("/v1/inventory/book").await.json()["on_hand"], 99);

    // The columns are: shipped, left to ship, cancelled, returned.
    browser.read_in(ITEMS, "<b>Atlas</b> book 1 0 0 1 1 × €100.00 €100.00 lamp 1 0 1 0 2 × €100.00 €200.00").await;
    browser.read_in(ITEMS, "Total €350.95 Paid €350.95 Refunded -€231.95 Net paid €119.00").await;
    browser.read_in("[data-key=Refunds]", "With shipping · Not put back into stock").await;
    close(browser).await;
}

#[tokio::test]
async fn partly_shipped_order_takes_a_return_and_another_tracking_number() {
    let _turn = turn().await;
    let (cluster, mut browser) = shop().await;
    let node = cluster.node(0);
    let id = place(node, json!({})).await;
    act(node, &id, "fulfillments", json!({"items": [{"sku": "mug", "quantity": 1}], "tracking": "1Z000"})).await;
    browser.visit(&format!("orders/{id}")).await;
    browser.press("Correct tracking").await;
    browser.fill("Tracking number", "<b>1Z999</b>").await;
    confirm(&mut browser, "Save").await;
    browser.read_in("[data-key=Parcels]", "Tracking <b>1Z999</b>").await;

    browser.press("Return and refund").await;
    browser.fill("mug", "1").await;
    browser.read_in("dialog", "The customer gets €12.50 back. 1 item will be added to the stock.").await;
    confirm(&mut browser, "Return and refund €12.50").await;
    assert_eq!(amounts(node, &id, "returns").await, [1250]);
    close(browser).await;
}

#[tokio::test]
async fn long_invoice_is_paid_and_returned_with_the_amount_in_view() {
    let _turn = turn().await;
    let (cluster, mut browser) = shop().await;
    let node = cluster.node(0);
    let line = |at| json!({"sku": format!("song{at}"), "quantity": 2, "unit_price": 210, "stocked": false});
    let items: Value = (0..40).map(line).collect();
    let id = place(node, json!({"items": items, "payment": "external", "payment_method": ""})).await;
    act(node, &id, "fulfillments", json!({})).await;
    browser.visit(&format!("orders/{id}")).await;
    browser.press("Undo").await;
    confirm(&mut browser, "Undo shipment").await;
    browser.press("Ship").await;
    confirm(&mut browser, "Mark as shipped").await;
    browser.press("Record payment").await;
    browser.fill("Amount in EUR", "167").await;
    confirm(&mut browser, "Record €167.00").await;

    browser.press("Return and refund").await;
    browser.read_in("dialog", "Choose at least one item").await;
    browser.fill("song0", "1").await;
    browser.read_in("dialog", "The amount due falls by €1.00. You have to pay €1.10 back.").await;
    browser.wait("named('button', 'Return and credit €2.10').getBoundingClientRect().bottom < innerHeight").await;
    confirm(&mut browser, "Return and credit €2.10").await;
    browser.press("Mark as paid back").await;
    confirm(&mut browser, "Mark €1.10 as paid back").await;
    browser.read_in(ITEMS, "Paid €167.00 Refunded -€1.10 Net paid €165.90 Due €0.00").await;
    close(browser).await;
}

#[tokio::test]
async fn repeated_lines_keep_their_values_when_the_page_refreshes() {
    let _turn = turn().await;
    let (cluster, mut browser) = shop().await;
    let items = [1, 2].map(|quantity| json!({"sku": "mug", "quantity": quantity, "unit_price": 1490}));
    let adjustments = [100, 300].map(|amount| json!({"type": "discount", "amount": amount}));
    let members = json!({"items": items, "adjustments": adjustments, "metadata": {"Payment": "by phone"}});
    let id = place(cluster.node(0), members).await;
    browser.visit(&format!("orders/{id}")).await;
    browser.evaluate("draw(); draw()").await;
    browser.read_in(ITEMS, "mug 0 1 1 × €14.90 €14.90 mug 0 2 2 × €14.90 €29.80").await;
    browser.read_in(ITEMS, "Discount -€1.00 Discount -€3.00 Total €40.70").await;
    browser.read_in("[data-key=Details]", "Payment Captured Shipping Unfulfilled Payment by phone").await;
    close(browser).await;
}

#[tokio::test]
async fn a_dialog_shows_a_changed_order_and_can_be_confirmed_again() {
    let _turn = turn().await;
    let (cluster, mut browser) = shop().await;
    let node = cluster.node(0);
    let id = place(node, json!({})).await;
    browser.visit(&format!("orders/{id}")).await;
    browser.press("Cancel order").await;
    browser.read_in("dialog", "The customer gets €25.00 back").await;

    act(node, &id, "refunds", json!({"amount": {"amount": 500, "currency": "EUR"}})).await;
    browser.press("Cancel and refund €25.00").await;
    browser.read_in("dialog", "It has changed meanwhile").await;
    browser.read_in("dialog", "The customer gets €20.00 back").await;
    // The second half of a double click does not confirm the new amount.
    let click = "named('button', 'Cancel and refund €20.00').dispatchEvent(new MouseEvent('click', { detail: 2, cancelable: true }))";
    assert_eq!(browser.evaluate(click).await, false);
    assert_eq!(node.http_get(&format!("/v1/orders/{id}")).await.json()["status"], "confirmed");
    confirm(&mut browser, "Cancel and refund €20.00").await;
    browser.read_in(ITEMS, "Refunded -€25.00 Net paid €0.00").await;

    // A colleague ships one mug, and then the other one.
    let id = place(node, json!({})).await;
    browser.visit(&format!("orders/{id}")).await;
    browser.press("Ship").await;
    browser.read_in("dialog", "2 items will be marked").await;
    for said in ["1 item will be marked", "This is no longer possible"] {
        act(node, &id, "fulfillments", json!({"items": [{"sku": "mug", "quantity": 1}]})).await;
        browser.press("Mark as shipped").await;
        browser.read_in("dialog", said).await;
    }
    close(browser).await;
}

#[tokio::test]
async fn a_lost_answer_does_not_refund_twice() {
    let _turn = turn().await;
    let (cluster, mut browser) = shop().await;
    let id = place(cluster.node(0), json!({})).await;
    browser.visit(&format!("orders/{id}")).await;
    browser.press("Refund money").await;
    browser.fill("Amount in EUR", "5").await;
    browser.evaluate(LOSE_NEXT_ANSWER).await;
    browser.press("Refund €5.00").await;
    browser.read_in("dialog", "It may have been done").await;
    browser.fill("Reason (optional)", "another text").await;
    confirm(&mut browser, "Refund €5.00").await;
    assert_eq!(amounts(cluster.node(0), &id, "refunds").await, [500]);
    close(browser).await;
}

#[tokio::test]
async fn the_search_finds_customers_e_mail_addresses_and_skus() {
    let _turn = turn().await;
    let (cluster, mut browser) = shop().await;
    let node = cluster.node(0);
    let lamp = json!([{"sku": "lamp", "quantity": 1, "unit_price": 100}]);
    // This id has the form of an order number.
    let guest = place(node, json!({"customer_id": "guest-1042", "email": "anna+1@example.com"})).await;
    let mut of_lamp = Vec::new();
    for at in 0..30 {
        of_lamp
            .push(place(node, if at % 2 == 0 { json!({"customer_id": "lamp"}) } else { json!({"items": lamp}) }).await);
    }
    let shown = "[...document.querySelectorAll('[data-key=orders] tbody tr')].map((row) => row.dataset.key)";
    for find in ["guest-1042", "anna%2B1%40example.com", &guest] {
        browser.visit(&format!("orders?find={find}")).await;
        browser.wait(&format!("{shown}.join() === '{guest}'")).await;
    }
    browser.visit(&format!("orders?find={}", "x".repeat(300))).await;
    browser.read("No order matches").await;

    // A text that is both a customer and a SKU finds the orders of both, page by page.
    of_lamp.reverse();
    browser.visit("orders?find=lamp").await;
    browser.wait(&format!("{shown}.join() === '{}'", of_lamp[..25].join(","))).await;
    browser.press("Older orders").await;
    browser.wait(&format!("{shown}.join() === '{}'", of_lamp[25..].join(","))).await;
    close(browser).await;
}

#[tokio::test]
async fn payments_are_listed_by_status_and_lead_to_their_order() {
    let _turn = turn().await;
    let (cluster, mut browser) = shop().await;
    let node = cluster.node(0);
    let paid = place(node, json!({})).await;
    act(node, &paid, "refunds", json!({"amount": {"amount": 500, "currency": "EUR"}})).await;
    for _ in 0..25 {
        place(node, json!({"payment_method": "pm_card_declined"})).await;
    }
    let payment = paid.replace("ord_", "pay_");
    browser.press("Payments").await;
    browser.wait(&format!("says('card_declined') && !says('{payment}')")).await;
    browser.press("Older payments").await;
    browser.read(&payment).await;
    browser.press("Newest payments").await;
    browser.read("card_declined").await;
    browser.fill("Status", "captured").await;
    browser.wait("!says('card_declined')").await;
    browser.press(&payment).await;
    browser.read_in("[data-key=Details]", "Captured €25.00 Refunded €5.00 Net paid €20.00").await;
    browser.read_in("[data-key=Refunds]", "Succeeded €5.00").await;
    browser.press(&paid).await;
    browser.read_in(ITEMS, "Net paid €20.00").await;
    close(browser).await;
}
