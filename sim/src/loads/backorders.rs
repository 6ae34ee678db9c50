//! Backorders of several lines compete for units that arrive one by one.
//!
//! The orders come in waves. A wave begins when all earlier orders were seen `backordered`, so its orders must be served
//! after those, whatever the delays are. The orders of one wave race, and any order among them is right. Each delivery has
//! the units of one order, so it must serve one. Some orders are cancelled while they reserve, and must leave no hold.

use super::{
    client::{Client, text},
    erasure::CURRENCY,
};
use crate::counters;
use futures::future::join_all;
use serde_json::{Value, json};
use std::{ops::RangeInclusive, time::Duration};
use tokio::time::sleep;

const PAUSE_MS: RangeInclusive<u64> = 2_000..=10_000;
const POLL_PAUSE: Duration = Duration::from_secs(1);
const SKUS: RangeInclusive<u64> = 2..=3;
const WAVES: u64 = 3;
const WAVE_ORDERS: RangeInclusive<u64> = 1..=2;

const IN_TURN: &str = "backorders: one is served before a later one";
const CANCELLED: &str = "backorders: one is cancelled right after it is placed";
pub const COUNTERS: &[&str] = &[IN_TURN, CANCELLED];

/// An order that was seen `backordered`.
struct Waiting {
    wave: u64,
    path: String,
}

pub async fn run(client: &Client) {
    let mut round = 0;
    while client.pause(PAUSE_MS).await {
        round += 1;
        let skus: Vec<_> = (0..client.draw(SKUS)).map(|at| format!("scarce-{round}-{at}")).collect();
        for sku in &skus {
            let stock = json!({"on_hand": 0, "backorder_limit": 100});
            client.write(client.request("PUT", &format!("/v1/inventory/{sku}"), stock), &[200]).await;
        }
        let mut waiting = Vec::new();
        for wave in 0..WAVES {
            let orders = join_all((0..client.draw(WAVE_ORDERS)).map(|_| place_and_wait(client, &skus)));
            let (paths, ()) = tokio::join!(orders, sometimes_place_and_cancel(client, &skus));
            waiting.extend(paths.into_iter().map(|path| Waiting { wave, path }));
        }
        let sold = waiting.len();
        while !waiting.is_empty() {
            join_all(skus.iter().map(|sku| deliver_unit(client, sku))).await;
            let position = until_one_is_served(client, &waiting).await;
            let served = waiting.remove(position);
            if let Some(first) = waiting.first().filter(|first| first.wave != served.wave) {
                counters::count(IN_TURN);
                client.expect(served.wave < first.wave, || format!("{} is served before {}", served.path, first.path));
            }
        }
        for sku in &skus {
            // If a hold or a place in the queue is left, the load does not end.
            let is_idle = |stock: &Value| stock["reserved"] == 0 && stock["backordered"] == 0;
            let stock = client.until(&format!("/v1/inventory/{sku}"), is_idle).await;
            let is_sold_out = stock["committed"] == sold && stock["available"] == 0;
            client.expect(is_sold_out, || format!("{sold} units have arrived and are sold, and the stock is {stock}"));
        }
    }
}

/// Orders one unit of each SKU, with the lines in either order. Returns the order's path.
async fn place(client: &Client, skus: &[String]) -> String {
    let mut lines: Vec<_> = skus.iter().map(|sku| json!({"sku": sku, "quantity": 1, "unit_price": 1_000})).collect();
    if client.one_in(2) {
        lines.reverse();
    }
    let body =
        json!({"items": lines, "customer_id": "queue", "currency": CURRENCY, "payment": "external", "backorder": true});
    let order = client.write(client.request("POST", "/v1/orders", body), &[201]).await.body;
    format!("/v1/orders/{}", text(&order["id"]))
}

async fn place_and_wait(client: &Client, skus: &[String]) -> String {
    let path = place(client, skus).await;
    let order = client.until(&path, |order| order["status"] != "pending").await;
    client.expect(order["status"] == "backordered", || format!("an order of missing units is {order}"));
    path
}

/// The cancellation races with the order's requests to its stocks.
async fn sometimes_place_and_cancel(client: &Client, skus: &[String]) {
    if !client.one_in(3) {
        return;
    }
    counters::count(CANCELLED);
    let path = place(client, skus).await;
    client.write(client.request("POST", &format!("{path}/cancel"), json!({})), &[200]).await;
    client.until(&path, |order| order["status"] == "cancelled").await;
}

async fn deliver_unit(client: &Client, sku: &str) {
    let body = json!({"delta": 1, "reason": "delivery"});
    client.write(client.request("POST", &format!("/v1/inventory/{sku}/adjustments"), body), &[200]).await;
}

/// Returns the position of the order. If the stocks give their units to different orders, the load does not end.
async fn until_one_is_served(client: &Client, waiting: &[Waiting]) -> usize {
    loop {
        sleep(POLL_PAUSE).await;
        for (at, order) in waiting.iter().enumerate() {
            if client.read(&order.path).await["status"] == "confirmed" {
                return at;
            }
        }
    }
}
