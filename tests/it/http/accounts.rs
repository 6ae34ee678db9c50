//! The account of an order: credits, undone payments and lost disputes.

use super::{Answer, PATIENCE, Shop, order, receiver::Receiver};
use crate::support::harness::wait_until;
use serde_json::{Value, json};

/// Places an order, waits for its confirmation, and returns its path.
async fn confirmed(shop: &Shop, key: &str, body: &Value) -> String {
    shop.stock("mug", 10).await;
    let placed = shop.send("POST", "/v1/orders").key(key).json(body).await_answer().await.is(201);
    let path = format!("/v1/orders/{}", placed.text("id"));
    shop.wait_until(&path, "the order is confirmed", |order| order["status"] == "confirmed").await;
    path
}

/// An invoice of 39.98.
fn invoice() -> Value {
    json!({"customer_id": "cus_1", "currency": "USD", "payment": "external", "items": order("mug", 2)["items"]})
}

fn dollars(amount: i64) -> Value {
    json!({"amount": amount, "currency": "USD"})
}

async fn post(shop: &Shop, path: &str, action: &str, body: Value) -> Answer {
    shop.send("POST", &format!("{path}/{action}")).header("prefer", "wait=15").json(&body).await_answer().await
}

/// Paid, credited, refunded, lost and owed.
fn account(order: &Value) -> [i64; 5] {
    ["amount_paid", "amount_credited", "refunded", "amount_lost", "amount_owed"]
        .map(|member| order[member]["amount"].as_i64().expect("an amount"))
}

#[tokio::test(flavor = "multi_thread")]
async fn invoice_is_corrected_credited_and_announced_as_paid() {
    let shop = Shop::start(1).await;
    let receiver = Receiver::willing().await;
    let endpoint = json!({"url": receiver.url, "enabled_events": ["order.paid"]});
    shop.send("POST", "/v1/webhook_endpoints").json(&endpoint).await_answer().await.is(201);
    let path = confirmed(&shop, "invoice", &invoice()).await;

    let mistaken = post(&shop, &path, "payments", json!({"amount": dollars(100)})).await.is(200);
    let payment = format!("{path}/payments/{}", mistaken.body["payments"][0]["id"].as_str().expect("an id"));
    let undone = shop.send("DELETE", &payment).await_answer().await.is(200);
    assert_eq!((&undone.body["payments"], &undone.body["amount_due"]), (&json!([]), &dollars(3998)));
    assert_eq!(shop.send("DELETE", &payment).problem().await.0, 404);

    let credited = post(&shop, &path, "credits", json!({"amount": dollars(998), "reason": "scratched"})).await.is(200);
    assert_eq!(credited.body["credits"][0]["reason"], "scratched");
    let paid = post(&shop, &path, "payments", json!({"amount": dollars(3000)})).await.is(200);
    assert_eq!((paid.text("payment_status"), account(&paid.body)), ("captured", [3000, 998, 0, 0, 0]));

    wait_until("the webhook arrives", PATIENCE, || async { !receiver.taken().is_empty() }).await;
    let event = &receiver.taken()[0].event;
    assert_eq!((&event["type"], &event["data"]["object"]), (&json!("order.paid"), &paid.body));
    let history = shop.get(&format!("{path}/events?limit=100")).await_answer().await.is(200);
    let last = history.body["data"].as_array().and_then(|events| events.last()).expect("events");
    assert_eq!((&last["id"], &last["type"]), (&event["id"], &json!("order.payment_recorded")));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_credits_and_refunds_are_refused_with_their_reasons() {
    let shop = Shop::start(1).await;
    let unpaid = confirmed(&shop, "invoice", &invoice()).await;
    let paid = confirmed(&shop, "card", &order("mug", 2)).await;
    let euro = json!({"amount": 100, "currency": "EUR"});
    for (path, action, body, status, expected) in [
        (&unpaid, "credits", json!({"amount": dollars(3999)}), 409, "more-than-due"),
        (&unpaid, "credits", json!({"amount": dollars(0)}), 422, "amount.amount"),
        (&unpaid, "credits", json!({"amount": euro}), 422, "amount.currency"),
        (&paid, "credits", json!({"amount": dollars(1)}), 409, "nothing-due"),
        (&paid, "cancel", json!({"refund": dollars(3999)}), 409, "more-than-paid"),
        (&paid, "cancel", json!({"refund": dollars(-1)}), 422, "refund.amount"),
        (&paid, "cancel", json!({"refund": euro}), 422, "refund.currency"),
    ] {
        let refused = post(&shop, path, action, body).await.is(status);
        let named = if status == 409 { &refused.body["reason"] } else { &refused.body["errors"][0]["field"] };
        assert_eq!(named, expected);
    }
    let fee = json!({"refund": dollars(3500)});
    assert_eq!(
        post(&shop, &paid, "cancel?dry_run=true", fee.clone()).await.is(200).body["would_refund"],
        dollars(3500)
    );
    let cancelled = post(&shop, &paid, "cancel", fee).await.is(200);
    assert_eq!((cancelled.text("status"), account(&cancelled.body)), ("cancelled", [3998, 0, 3500, 0, 0]));
    shop.stop().await;
}
