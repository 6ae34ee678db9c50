//! A week in a small shop, in the console and over the API.

use crate::{
    browser::Browser,
    harness::{Cluster, Node, PATIENCE, turn, wait_until},
};
use quorate_shop::order::number;
use quorate_test_gateway::{Gateway, Ledger, by_card};
use serde_json::{Value, json};
use std::collections::BTreeMap;

const MUG: i64 = 1250;

struct Shop {
    cluster: Cluster,
    /// Ids by customer.
    orders: BTreeMap<&'static str, String>,
}

impl Shop {
    /// Places an order through this node, and waits until it has this status.
    async fn order(&mut self, node: usize, customer: &'static str, more: Value, status: &str) {
        let mut order = json!({"customer_id": customer, "currency": "EUR", "payment_method": "pm_card_ok"});
        order.as_object_mut().expect("an object").extend(more.as_object().expect("an object").clone());
        let node = self.cluster.node(node);
        let key = [("idempotency-key", customer)];
        // While a shard changes its owner, it takes no orders. The key makes it safe to try again.
        let accepted = || async { node.post("/v1/orders", &order, &key).await.status == 201 };
        wait_until(&format!("{customer}'s order is accepted"), PATIENCE, accepted).await;
        let placed = node.post("/v1/orders", &order, &key).await.json();
        let id = placed["id"].as_str().expect("an id").to_owned();
        wait_for(node, &id, status).await;
        self.orders.insert(customer, id);
    }

    /// Opens an order in the console, as staff find it.
    async fn open(&self, browser: &mut Browser, customer: &str) {
        let number = number(&self.orders[customer]);
        browser.press("Orders").await;
        browser.fill("Customer or order number", &number).await;
        browser.press(&number).await;
        browser.read("Timeline").await;
    }
}

async fn wait_for(node: &Node, id: &str, status: &str) {
    let path = format!("/v1/orders/{id}");
    let has_it = || async {
        let order = node.http_get(&path).await;
        order.status == 200 && order.json()["status"] == status
    };
    wait_until(&format!("{id} is {status}"), PATIENCE, has_it).await;
}

fn mugs(quantity: u32) -> Value {
    json!([{"sku": "mug", "quantity": quantity, "unit_price": MUG}])
}

#[tokio::test]
async fn a_week_in_a_small_shop_ends_with_books_that_agree() {
    let _turn = turn().await;
    let gateway = Gateway::open(by_card).await.expect("a port");
    let settings = gateway.settings();
    let arguments: Vec<&str> = settings.iter().flat_map(|setting| ["--set", setting.as_str()]).collect();
    let mut shop = Shop { cluster: Cluster::start_with(3, &arguments).await, orders: BTreeMap::new() };
    let mut browser = Browser::open(&shop.cluster.node(0).url).await;

    // Monday: the stock comes from a spreadsheet.
    let items = json!([{"sku": "mug", "on_hand": 20}, {"sku": "pot", "on_hand": 0, "backorder_limit": 3}]);
    let imported = shop.cluster.node(0).post("/v1/inventory/import", &json!({"items": items}), &[]).await;
    assert_eq!((&imported.json()["imported"], &imported.json()["refused"]), (&json!(2), &json!([])));
    browser.press("Stock").await;
    browser.read("1 low or out of stock").await;

    // Tuesday: orders of all kinds.
    let lines = json!([{"type": "shipping", "amount": 490}, {"type": "discount", "name": "Spring", "amount": 200}]);
    shop.order(0, "ada", json!({"items": mugs(2), "adjustments": lines}), "confirmed").await;
    shop.order(1, "bob", json!({"items": mugs(1), "payment_method": "pm_card_declined"}), "cancelled").await;
    let pot = json!([{"sku": "pot", "quantity": 1, "unit_price": 4000}]);
    shop.order(2, "cy", json!({"items": pot, "backorder": true}), "backordered").await;
    shop.order(0, "dora", json!({"items": mugs(99)}), "rejected").await;
    shop.order(1, "eve", json!({"items": mugs(3), "payment_method": "pm_card_flaky"}), "confirmed").await;

    // Wednesday: a machine dies, and business goes on.
    shop.cluster.node(1).kill9();
    shop.order(2, "fay", json!({"items": mugs(1)}), "confirmed").await;
    shop.cluster.node(1).restart();

    // Thursday: parcels. Two of eve's mugs are broken, so they are not sent.
    shop.open(&mut browser, "ada").await;
    browser.press("Ship").await;
    browser.press("Mark as shipped").await;
    browser.read("Items shipped").await;
    shop.open(&mut browser, "eve").await;
    browser.press("Ship").await;
    browser.fill("mug", "1").await;
    browser.press("Mark as shipped").await;
    browser.press("Cancel the rest").await;
    browser.wait("document.querySelector('dialog')?.innerText.includes('2 × mug will not be sent')").await;
    browser.press("Cancel and refund €25.00").await;
    browser.read("Items cancelled").await;
    browser.read("Refund paid").await;

    // Friday: one mug comes back, and ada gets 3 euros for the trouble.
    shop.open(&mut browser, "ada").await;
    browser.press("Return and refund").await;
    browser.fill("mug", "1").await;
    browser.read_in("dialog", "The customer gets €11.50 back").await;
    browser.press("Return and refund €11.50").await;
    browser.read("Refund paid").await;
    browser.press("Refund money").await;
    browser.fill("Amount in EUR", "3.00").await;
    browser.press("Refund €3.00").await;
    browser.read_in("[data-key=Refunds]", "€3.00 Succeeded").await;

    // Saturday: pots are delivered, and cy gets the first one.
    let delivery = json!({"delta": 5, "reason": "delivery"});
    shop.cluster.node(2).post("/v1/inventory/pot/adjustments", &delivery, &[]).await;
    wait_for(shop.cluster.node(0), &shop.orders["cy"], "confirmed").await;

    // Sunday: reconcile the accounts.
    shop.cluster.node(1).wait_ready("after it was started again").await;
    let table = shop.cluster.node(1).http_get("/v1/orders/export?format=jsonl").await;
    let orders: Vec<Value> = table.text().lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    assert_eq!(orders.len(), 6);
    check_books(&orders, &gateway.ledger());
    for (sku, on_hand) in [("mug", 20 - 2 + 1 - 3 + 2 - 1), ("pot", 5 - 1)] {
        let stock = shop.cluster.node(0).http_get(&format!("/v1/inventory/{sku}")).await.json();
        assert_eq!((&stock["on_hand"], &stock["reserved"]), (&json!(on_hand), &json!(0)), "{stock}");
    }
    assert_eq!(browser.errors, Vec::<String>::new());
    browser.close().await;
}

/// Checks that the gateway charged exactly the amount of each order.
fn check_books(orders: &[Value], ledger: &Ledger) {
    let by_payment = ledger.by_payment();
    let mut kept = BTreeMap::new();
    for order in orders {
        let charges = order["payment_id"].as_str().and_then(|id| by_payment.get(id)).into_iter().flatten();
        let at_gateway: i64 = charges.map(|charge| charge.captured.unwrap_or(0) - charge.refunded).sum();
        let is_paid =
            ["confirmed", "fulfilled", "partially_returned"].contains(&order["status"].as_str().expect("text"));
        let units = |money: &Value| money["amount"].as_i64().expect("an amount");
        let due = if is_paid { units(&order["total"]) - units(&order["refunded"]) } else { 0 };
        assert_eq!(at_gateway, due, "{order}");
        kept.insert(order["customer_id"].as_str().expect("text").to_owned(), due);
    }
    // Ada's mug was 8 % cheaper, because her discount was 2 euros of 25.
    let expected = [("ada", 2 * MUG + 490 - 200 - MUG * 92 / 100 - 300), ("bob", 0), ("cy", 4000), ("dora", 0)];
    let expected = expected.into_iter().chain([("eve", MUG), ("fay", MUG)]);
    assert_eq!(kept, expected.map(|(customer, due)| (customer.to_owned(), due)).collect());
    assert_eq!(ledger.offences, Vec::<String>::new());
}
