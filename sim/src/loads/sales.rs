//! A client that has waited for the confirmation of its order finds the sale in each stock, whatever fails in between.

use super::{
    client::{Client, text},
    erasure::CURRENCY,
};
use crate::counters;
use serde_json::json;
use std::{ops::RangeInclusive, time::Duration};
use tokio::time::Instant;

const PAUSE_MS: RangeInclusive<u64> = 100..=2_000;
const SKUS: usize = 4;
const WAIT: &str = "wait=30";
/// A later response may have been sent because the wait has ended. It then promises nothing about the stocks.
const PROMISE_WITHIN: Duration = Duration::from_secs(20);
/// An order that takes this long has met a fault.
const SLOW: Duration = Duration::from_secs(1);

const SHOWN: &str = "sales: the stocks show a sale right after a slow order";
pub const COUNTERS: &[&str] = &[SHOWN];

pub async fn run(client: &Client) {
    let path_of = |sku: usize| format!("/v1/inventory/sold-{sku}");
    for sku in 0..SKUS {
        client.write(client.request("PUT", &path_of(sku), json!({"on_hand": 1_000_000})), &[200]).await;
    }
    let mut sold = [0_u64; SKUS];
    while client.pause(PAUSE_MS).await {
        let first = client.draw(0..=SKUS as u64 - 1) as usize;
        let skus = first..if client.one_in(2) { first + 1 } else { SKUS };
        let line = |sku| json!({"sku": format!("sold-{sku}"), "quantity": 1, "unit_price": 1_000});
        let lines: Vec<_> = skus.clone().map(line).collect();
        let body = json!({"items": lines, "customer_id": "sales", "currency": CURRENCY, "payment": "external"});
        let began = Instant::now();
        let order = client.send(&client.request("POST", "/v1/orders", body).with("prefer", WAIT.to_owned())).await;
        let took = began.elapsed();
        client.expect(order.status == 201, || format!("an order gets {order}"));
        let is_promised = order.body["status"] == "confirmed" && took < PROMISE_WITHIN;
        if is_promised && took >= SLOW {
            counters::count(SHOWN);
        }
        for sku in skus {
            sold[sku] += 1;
            // The next order must begin with known levels, so this also waits for a sale that was not promised.
            let stock = client.until(&path_of(sku), |stock| is_promised || stock["committed"] == sold[sku]).await;
            let id = text(&order.body["id"]);
            client.expect(stock["committed"] == sold[sku], || format!("{id} is confirmed, and its stock is {stock}"));
        }
    }
}
