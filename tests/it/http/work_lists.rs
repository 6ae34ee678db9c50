//! The lists that staff work from: the unpaid orders, and those with units that should leave now.

mod upgrade;

use super::{Shop, Value, json};
use quorate::shop::Order;
use quorate_shop::order::Command;
use std::sync::atomic::{AtomicU64, Ordering};

const TO_SHIP: &str = "to_ship=true";
const UNPAID: &str = "payment_status=due";

/// An order of two chairs at 25.00 and a table at 90.00.
pub(super) struct Sale<'a> {
    shop: &'a Shop,
    pub order: Value,
}

impl<'a> Sale<'a> {
    /// Places the order with these members added or replaced.
    pub async fn place(shop: &'a Shop, members: Value) -> Self {
        static PLACED: AtomicU64 = AtomicU64::new(0);
        let items = json!([line("chair", 2, 2500), line("table", 1, 9000)]);
        let mut body = json!({"customer_id": "ada", "currency": "EUR", "items": items});
        body.as_object_mut().expect("an object").extend(members.as_object().expect("an object").clone());
        let request = shop.send("POST", "/v1/orders").key(&PLACED.fetch_add(1, Ordering::Relaxed).to_string());
        Self { shop, order: request.header("prefer", "wait=20").json(&body).await_answer().await.is(201).body }
    }

    pub async fn by_card(shop: &'a Shop) -> Self {
        Self::place(shop, json!({"payment_method": "pm_card_ok"})).await
    }

    pub async fn by_invoice(shop: &'a Shop) -> Self {
        Self::place(shop, json!({"payment": "external"})).await
    }

    pub fn id(&self) -> &str {
        self.order["id"].as_str().expect("an id")
    }

    pub async fn act(&mut self, action: &str, body: Value) {
        let request = self.shop.send("POST", &format!("/v1/orders/{}/{action}", self.id()));
        self.order = request.header("prefer", "wait=20").json(&body).await_answer().await.is(200).body;
    }

    /// Undoes the first entry of `payments` or of `fulfillments`.
    async fn undo(&mut self, list: &str) {
        let path = format!("/v1/orders/{}/{list}/{}", self.id(), self.order[list][0]["id"].as_str().expect("an id"));
        self.order = self.shop.send("DELETE", &path).await_answer().await.is(200).body;
    }

    /// Sends the order a report of its payment.
    async fn report(&self, command: Command) {
        self.shop.cluster.entity::<Order>(self.id()).ask(command).await.expect("the order takes the report");
    }

    /// Checks that the order is in exactly these work lists.
    async fn assert_in(&self, expected: &[&str]) {
        let mut found = Vec::new();
        for filter in [TO_SHIP, UNPAID, "to_ship=false"] {
            if listed(self.shop, filter).await.iter().any(|id| id == self.id()) {
                found.push(filter);
            }
        }
        let complement = (!expected.contains(&TO_SHIP)).then_some("to_ship=false");
        assert_eq!(found, expected.iter().copied().chain(complement).collect::<Vec<_>>(), "{}", self.order);
    }
}

pub(super) fn line(sku: &str, quantity: u32, unit_price: i64) -> Value {
    json!({"sku": sku, "quantity": quantity, "unit_price": unit_price})
}

pub(super) fn units(sku: &str, quantity: u32) -> Value {
    json!({"items": [{"sku": sku, "quantity": quantity}]})
}

pub(super) fn euros(amount: i64) -> Value {
    json!({"amount": {"amount": amount, "currency": "EUR"}})
}

pub(super) async fn furniture_shop(nodes: usize) -> Shop {
    let shop = Shop::start(nodes).await;
    shop.stock("chair", 100).await;
    shop.stock("table", 100).await;
    shop
}

/// The ids on all pages of a list. Each page has two orders, and comes from another node.
async fn listed(shop: &Shop, filters: &str) -> Vec<String> {
    let mut ids: Vec<String> = Vec::new();
    loop {
        let after = ids.last().map(|id| format!("&starting_after={id}")).unwrap_or_default();
        let path = format!("/v1/orders?limit=2&{filters}{after}");
        let page = shop.send_to(ids.len() % shop.routers.len(), "GET", &path).await_answer().await.is(200).body;
        let data = page["data"].as_array().expect("a list");
        ids.extend(data.iter().map(|order| order["id"].as_str().expect("an id").to_owned()));
        if page["has_more"] == false {
            return ids;
        }
        assert_eq!(data.len(), 2, "orders that do not match take no room in a page");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn invoice_is_unpaid_exactly_while_something_is_due() {
    let shop = furniture_shop(1).await;
    let mut sale = Sale::by_invoice(&shop).await;
    sale.assert_in(&[TO_SHIP, UNPAID]).await;
    sale.act("fulfillments", json!({})).await;
    sale.act("payments", euros(10_000)).await;
    sale.assert_in(&[UNPAID]).await;
    sale.act("credits", euros(4000)).await;
    sale.assert_in(&[]).await;
    sale.undo("payments").await;
    sale.assert_in(&[UNPAID]).await;
    sale.act("returns", json!({})).await;
    sale.assert_in(&[]).await;

    let mut cancelled = Sale::by_invoice(&shop).await;
    cancelled.act("cancel", json!({})).await;
    cancelled.assert_in(&[]).await;
    let rejected = Sale::place(&shop, json!({"payment": "external", "items": [line("sofa", 1, 100)]})).await;
    rejected.assert_in(&[]).await;
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn order_is_to_ship_while_it_has_units_left_that_were_not_paid_back() {
    let shop = furniture_shop(1).await;
    let mut sale = Sale::by_card(&shop).await;
    sale.act("cancel", units("chair", 1)).await;
    sale.act("fulfillments", units("table", 1)).await;
    sale.act("refunds", euros(500)).await;
    sale.assert_in(&[TO_SHIP]).await;
    sale.act("fulfillments", json!({})).await;
    sale.assert_in(&[]).await;
    sale.undo("fulfillments").await;
    sale.assert_in(&[TO_SHIP]).await;
    sale.act("refunds", json!({})).await;
    sale.assert_in(&[]).await;

    let mut owed = Sale::by_invoice(&shop).await;
    owed.act("payments", euros(14_000)).await;
    owed.act("cancel", units("chair", 2)).await;
    assert_eq!(owed.order["status"], "needs_attention");
    owed.assert_in(&[TO_SHIP]).await;
    owed.act("resolve", json!({"action": "refunded_outside"})).await;
    owed.act("refunds", json!({})).await;
    owed.assert_in(&[]).await;

    let mut credited = Sale::by_invoice(&shop).await;
    credited.act("credits", euros(14_000)).await;
    credited.assert_in(&[]).await;
    Sale::place(&shop, json!({"payment_method": "pm_card_declined"})).await.assert_in(&[]).await;
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn held_order_is_to_ship_once_staff_have_acknowledged_it() {
    let shop = furniture_shop(1).await;
    let change = serde_json::from_value(json!({"made_outside": {"reference": "re_1", "amount": 14_000}})).unwrap();
    let dispute = Command::DisputeChanged { needs_attention: true, reason: "the customer disputes it".to_owned() };
    for report in [dispute, Command::RefundChanged { change, refunded: 14_000 }] {
        let mut sale = Sale::by_card(&shop).await;
        sale.report(report).await;
        sale.assert_in(&[]).await;
        sale.act("resolve", json!({"action": "acknowledge"})).await;
        sale.assert_in(&[TO_SHIP]).await;
    }
    let lost = Sale::by_card(&shop).await;
    lost.report(Command::DisputeLost { refunded: 0 }).await;
    lost.assert_in(&[]).await;
    let file = shop.get("/v1/orders/export?status=needs_attention").await_answer().await.is(200).text;
    assert!(file.trim_end().ends_with(",140.00,0.00,140.00,0.00"), "paid, credited, lost and owed: {file}");
    shop.stop().await;
}

/// Orders with units left to ship, which have given all their money back in different ways.
async fn given_back(shop: &Shop) -> [Sale<'_>; 4] {
    let mut refunded = Sale::by_card(shop).await;
    refunded.act("refunds", euros(13_999)).await;
    assert_eq!(refunded.order["status"], "confirmed");
    refunded.act("refunds", json!({})).await;
    let mut credited = Sale::by_invoice(shop).await;
    credited.act("credits", euros(14_000)).await;
    let mut repaid = Sale::by_invoice(shop).await;
    repaid.act("payments", euros(14_000)).await;
    repaid.act("refunds", json!({})).await;
    repaid.act("resolve", json!({"action": "refunded_outside"})).await;
    let mut undone = Sale::by_card(shop).await;
    undone.act("fulfillments", json!({})).await;
    undone.act("refunds", json!({})).await;
    assert_eq!(undone.order["status"], "fulfilled");
    undone.undo("fulfillments").await;
    [refunded, credited, repaid, undone]
}

#[tokio::test(flavor = "multi_thread")]
async fn unshipped_order_without_money_needs_attention_until_it_is_closed_or_acknowledged() {
    let shop = furniture_shop(1).await;
    let ways = [("resolve", json!({"action": "close"})), ("cancel", json!({}))];
    for (action, body) in ways {
        for mut sale in given_back(&shop).await {
            assert_eq!(
                sale.order["attention"],
                "the order was refunded or credited in full, but units are left to ship"
            );
            assert_eq!(sale.order["actions"], json!(["acknowledge", "close"]), "{}", sale.order);
            sale.assert_in(&[]).await;
            let refunded = sale.order["refunded"].clone();
            sale.act(action, body.clone()).await;
            assert_eq!((&sale.order["status"], &sale.order["refunded"]), (&json!("cancelled"), &refunded));
        }
    }
    let is_whole = |stock: &Value| stock["on_hand"] == 100 && stock["unshipped"] == 0;
    shop.wait_until("/v1/inventory/chair", "all units are back", is_whole).await;

    for mut sale in given_back(&shop).await {
        sale.act("resolve", json!({"action": "acknowledge"})).await;
        sale.act("fulfillments", units("table", 1)).await;
        sale.assert_in(&[TO_SHIP]).await;
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn free_units_are_to_ship_although_no_money_is_left() {
    let shop = furniture_shop(1).await;
    Sale::place(&shop, json!({"items": [line("chair", 1, 0)]})).await.assert_in(&[TO_SHIP]).await;
    let items = json!([line("chair", 1, 0), line("table", 1, 9000)]);
    let mut sale = Sale::place(&shop, json!({"items": items, "payment_method": "pm_card_ok"})).await;
    sale.act("cancel", units("table", 1)).await;
    sale.assert_in(&[TO_SHIP]).await;
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn work_lists_have_old_orders_and_combine_with_other_filters() {
    let shop = furniture_shop(3).await;
    for at in 0..12 {
        let mut sale = Sale::place(&shop, json!({"payment": "external", "customer_id": format!("c{}", at % 2)})).await;
        match at {
            0..3 => {}
            3..5 => sale.act("fulfillments", units("chair", 1)).await,
            5..7 => sale.act("fulfillments", json!({})).await,
            _ => sale.act("credits", euros(14_000)).await,
        }
    }
    let all = listed(&shop, "").await;
    for (filters, count) in [
        (TO_SHIP, 5),
        (UNPAID, 7),
        ("to_ship=false", 7),
        ("to_ship&customer_id=c0", 3),
        ("to_ship=true&customer_id=c0", 3),
        ("to_ship=true&status=partially_fulfilled,fulfilled", 2),
        ("to_ship=true&status=fulfilled", 0),
        ("to_ship=false&payment_status=due", 2),
        ("payment_status=due&status=confirmed&customer_id=c1", 1),
    ] {
        let ids = listed(&shop, filters).await;
        assert_eq!(ids.len(), count, "{filters}");
        assert!(ids.iter().is_sorted_by_key(|id| all.iter().position(|other| other == id)), "{filters}");
        let file = shop.get(&format!("/v1/orders/export?{filters}")).await_answer().await.is(200).text;
        assert_eq!(file.lines().skip(1).map(|row| row.split(',').next().unwrap()).collect::<Vec<_>>(), ids);
    }
    for (name, value) in [("payment_status", "captured"), ("payment_status", ""), ("to_ship", "yes")] {
        let problem = shop.get(&format!("/v1/orders?{name}={value}")).problem().await;
        assert_eq!(problem, (400, "invalid-parameter".to_owned(), name.to_owned()));
    }
    shop.stop().await;
}
