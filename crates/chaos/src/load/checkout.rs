//! Customers: they place orders, retry, repeat requests, cancel, return items, and pay invoices.

use super::{Workload, client::Client, skus};
use crate::history::Outcome;
use serde_json::{Value, json};
use std::time::Duration;

/// Pause between two orders of one customer. It bounds the number of orders that must be checked.
const ORDER_PAUSE: Duration = Duration::from_millis(150);
/// Pause between two reads of an order that is in progress.
const LOOK_PAUSE: Duration = Duration::from_millis(100);
/// Maximum number of reads of an order before its customer stops.
const LOOKS_MAX: usize = 30;
/// Cards, repeated in proportion to their use. The sandbox loses the first answers to the last two.
const CARDS: [&str; 10] = [
    "pm_card_ok",
    "pm_card_ok",
    "pm_card_ok",
    "pm_card_ok",
    "pm_card_ok",
    "pm_card_ok",
    "pm_card_declined",
    "pm_card_declined",
    "pm_card_timeout",
    "pm_card_flaky",
];
/// Units in one delivery of the scarce SKU.
const DELIVERY: i64 = 20;

/// True for orders that are never confirmed, however much stock there is.
#[must_use]
pub fn is_cancelled_by_card(order: &Value) -> bool {
    order["payment_method"] == "pm_card_declined"
}

pub(super) async fn run(mut client: Client) {
    while client.pause(ORDER_PAUSE).await {
        let key = client.key("order");
        let order = draw_order(&mut client);
        if let Some(placed) = place(&mut client, key, &order).await
            && let Some(id) = placed["id"].as_str()
        {
            go_on(&mut client, id, order["payment"] == "external").await;
        }
        match client.workload() {
            Workload::HotSku if client.one_in(40) => deliver(&mut client).await,
            Workload::Checkout if client.one_in(8) => pay(&mut client).await,
            _ => {}
        }
    }
}

/// Places an order, and returns its acknowledgement.
pub(super) async fn place(client: &mut Client, key: String, order: &Value) -> Option<Value> {
    let response = client.post("/v1/orders".into(), key.clone(), order).await;
    let placed = response.filter(|(status, _)| *status == 201).map(|(_, placed)| placed);
    let is_first = placed.is_some() && client.count_acknowledged_order() == 1;
    // Repeat the request, as a client does whose answer was lost; most likely on another node. The first order is always
    // repeated, or a run with few orders could leave the check of replies with nothing to judge.
    if client.one_in(4) || is_first {
        client.post("/v1/orders".into(), key, order).await;
    }
    placed
}

fn draw_order(client: &mut Client) -> Value {
    let all = skus(client.workload());
    let first = client.draw(all.len());
    let lines = if all.len() == 1 { 1 } else { 1 + client.draw(3) };
    let item = |line: usize| {
        let at = (first + line) % all.len();
        // One price per SKU, so that an order's total shows its items.
        json!({"sku": all[at], "quantity": 1 + (first + 2 * line) % 3, "unit_price": 1000 + 11 * at})
    };
    let items: Vec<Value> = (0..lines).map(item).collect();
    let customer = format!("customer-{}", client.draw(7));
    let mut order = json!({"customer_id": customer, "currency": "USD", "items": items});
    if client.workload() == Workload::Checkout && client.one_in(10) {
        order["payment"] = "external".into();
    } else {
        order["payment_method"] = client.pick(&CARDS).into();
    }
    order
}

/// The action after an order was placed. An order that is paid by card usually has none.
async fn go_on(client: &mut Client, id: &str, is_invoice: bool) {
    match client.draw(8) {
        0 => cancel(client, id).await,
        1 => _ = send_and_take_back(client, id).await,
        2 => {
            client.get(format!("/v1/orders/{id}")).await;
        }
        3.. if is_invoice => {
            // A return after the payment would leave money owed, which needs attention.
            if let Some(order) = send_and_take_back(client, id).await {
                pay_invoice(client, id, &order["amount_due"]).await;
            }
        }
        _ => {}
    }
}

async fn cancel(client: &mut Client, id: &str) {
    let (key, path) = (client.key("cancel"), format!("/v1/orders/{id}/cancel"));
    client.post(path.clone(), key.clone(), &json!({"reason": "changed my mind"})).await;
    if client.one_in(2) {
        client.post(path, key, &json!({"reason": "changed my mind"})).await;
    }
}

/// Waits until the order is confirmed, reports it as fully shipped, and returns some of it. The result is the order after
/// that, if every step was acknowledged.
async fn send_and_take_back(client: &mut Client, id: &str) -> Option<Value> {
    let order = confirmed(client, id).await?;
    let key = client.key("fulfill");
    let (200, sent) = client.post(format!("/v1/orders/{id}/fulfillments"), key, &json!({})).await? else { return None };
    if client.one_in(3) {
        return Some(sent);
    }
    let (key, path) = (client.key("return"), format!("/v1/orders/{id}/returns"));
    let body = json!({"items": [{"sku": order["items"][0]["sku"], "quantity": 1}], "reason": "chipped"});
    let returned = client.post(path.clone(), key.clone(), &body).await;
    // Repeating the request must not refund twice.
    if client.one_in(2) {
        client.post(path, key, &body).await;
    }
    returned.filter(|(status, _)| *status == 200).map(|(_, order)| order)
}

/// Pays all that is due, or half of it.
async fn pay_invoice(client: &mut Client, id: &str, due: &Value) {
    let amount = due["amount"].as_i64().unwrap_or(0) / client.pick(&[1, 2]);
    if amount == 0 {
        return;
    }
    let (key, path) = (client.key("transfer"), format!("/v1/orders/{id}/payments"));
    let body = json!({"amount": {"amount": amount, "currency": due["currency"]}});
    client.post(path.clone(), key.clone(), &body).await;
    // Repeating the request must not record the money twice.
    if client.one_in(2) {
        client.post(path, key, &body).await;
    }
}

async fn confirmed(client: &mut Client, id: &str) -> Option<Value> {
    for _ in 0..LOOKS_MAX {
        if let Outcome::Answered { status: 200, body, .. } = client.get(format!("/v1/orders/{id}")).await {
            let order = body.value();
            match order["status"].as_str() {
                Some("confirmed") => return Some(order),
                Some("pending" | "reserved" | "authorized") => {}
                _ => return None,
            }
        }
        if !client.pause(LOOK_PAUSE).await {
            return None;
        }
    }
    None
}

/// Adds stock of the scarce SKU. The reason names the delivery, so that the stock's history shows if it was applied
/// once.
async fn deliver(client: &mut Client) {
    let key = client.key("delivery");
    let path = format!("/v1/inventory/{}/adjustments", skus(Workload::HotSku)[0]);
    client.post(path, key.clone(), &json!({"delta": DELIVERY, "reason": key})).await;
}

/// A payment without an order, and sometimes a partial refund.
async fn pay(client: &mut Client) {
    let (key, units) = (client.key("pay"), 100 + client.draw(900));
    let body =
        json!({"amount": {"amount": units, "currency": "USD"}, "payment_method": client.pick(&CARDS), "capture": true});
    let Some((201, payment)) = client.post("/v1/payments".into(), key.clone(), &body).await else { return };
    if client.one_in(3) {
        client.post("/v1/payments".into(), key, &body).await;
    }
    let Some(id) = payment["id"].as_str() else { return };
    if client.pause(LOOK_PAUSE).await && client.one_in(2) {
        let (key, path) = (client.key("refund"), format!("/v1/payments/{id}/refunds"));
        let body = json!({"amount": {"amount": 1 + client.draw(99), "currency": "USD"}});
        client.post(path.clone(), key.clone(), &body).await;
        // Repeating the request must not refund twice.
        if client.one_in(2) {
            client.post(path, key, &body).await;
        }
    }
}
