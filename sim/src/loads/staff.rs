//! Takes baskets through the work of staff, refunds in the gateway's dashboard, and disputes.
//!
//! Of two baskets that compete for the last units, one gets them. When staff have given everything back, the customer has
//! exactly what they have paid, and the shelves have all units that were not written off.

use super::{
    client::{Client, items, text},
    erasure::CURRENCY,
};
use crate::counters;
use quorate::shop::Payment;
use quorate_chaos::check::account;
use quorate_net::transport::PROTOCOLS;
use quorate_shop::payment::Command;
use serde_json::{Value, json};
use std::{ops::RangeInclusive, time::Duration};
use tokio::time::{sleep, timeout};

const PAUSE_MS: RangeInclusive<u64> = 0..=4_000;
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);
const SKUS: usize = 4;
/// The units of each SKU, which one basket takes.
const UNITS: i64 = 2;
const STEPS: usize = 5;

const RACE: &str = "staff: two baskets compete";
const CART: &str = "staff: a cart becomes an order";
const DASHBOARD: &str = "staff: a refund in the dashboard";
const DISPUTE: &str = "staff: a dispute";
const RESOLVED: &str = "staff: an order is resolved";
const BACKORDERS: &str = "staff: two backorders compete";
const CORRECTED: &str = "staff: an invoice is credited, and a payment is undone";
const CHANGED: &str = "staff: a cart changes while an order takes it";
const REMOVED: &str = "staff: a SKU is removed while a cart asks for it";
pub const COUNTERS: &[&str] = &[CHANGED, REMOVED, RACE, BACKORDERS, CORRECTED, CART, DASHBOARD, DISPUTE, RESOLVED];

/// A confirmed order, with the load's own record of it. Amounts are minor units.
struct Sale<'a> {
    client: &'a Client,
    path: String,
    order: Value,
    /// The gateway's id of the charge; `None` for an order that is paid outside the gateway.
    intent: Option<String>,
    paid: i64,
    /// The money that staff or a bank have given back, without the gateway.
    repaid: i64,
    written_off: i64,
}

pub async fn run(client: &Client) {
    tokio::join!(sell(client, "invoice"), sell(client, "card"));
}

async fn sell(client: &Client, kind: &str) {
    let mut round = 0;
    while client.pause(PAUSE_MS).await {
        round += 1;
        let skus: Vec<_> = (0..SKUS).map(|at| format!("{kind}-{round}-{at}")).collect();
        let order = match kind {
            "card" => order_cart(client, &skus).await,
            _ if client.one_in(2) => compete(client, &skus).await,
            _ => compete_for_a_delivery(client, &skus).await,
        };
        let written_off = if order["status"] == "confirmed" { Sale::of(client, order).work().await } else { 0 };
        let mut on_hand = 0;
        for sku in &skus {
            let is_idle = |stock: &Value| stock["reserved"] == 0 && stock["unshipped"] == 0;
            on_hand += client.until(&format!("/v1/inventory/{sku}"), is_idle).await["on_hand"].as_i64().unwrap_or(0);
        }
        let found = client.get(&format!("/v1/inventory?search={kind}-{round}-&available_max=20&limit=100")).await;
        let is_listed = |sku: &String| items(&found.body["data"]).iter().any(|stock| stock["sku"] == *sku);
        client.expect(skus.iter().all(is_listed), || format!("a search for {skus:?} finds {found}"));
        let is_whole = on_hand + written_off == UNITS * SKUS as i64;
        client.expect(is_whole, || format!("{skus:?} have {on_hand} units, and {written_off} are written off"));
        if kind == "card" && is_upgraded(client) {
            remove_sku(client, &format!("typo-{round}")).await;
        }
    }
}

/// True if the nodes that are up know that all members have the newest protocol.
fn is_upgraded(client: &Client) -> bool {
    let up = client.world.members().into_iter().filter_map(|member| client.world.node(member));
    up.map(|up| up.cluster.common_protocol()).min() == Some(*PROTOCOLS.end())
}

/// Of a removal and a cart that compete, exactly one succeeds.
async fn remove_sku(client: &Client, sku: &str) {
    counters::count(REMOVED);
    put_stock(client, &[sku.to_owned()], UNITS).await;
    let path = format!("/v1/inventory/{sku}");
    let cart = json!({"items": [{"sku": sku, "quantity": 1}], "ttl": "24h"});
    let (removal, cart) = tokio::join!(
        client.write(client.request("DELETE", &path, Value::Null), &[200, 409]),
        client.write(client.request("POST", "/v1/reservations", cart), &[201, 409]),
    );
    let has_one_winner = (removal.status == 200) != (cart.status == 201);
    client.expect(has_one_winner, || format!("the removal of {sku} gets {removal}, and its cart {cart}"));
    if cart.status == 201 {
        let release = format!("/v1/reservations/{}/release", text(&cart.body["id"]));
        client.write(client.request("POST", &release, json!({})), &[200]).await;
        client.write(client.request("DELETE", &path, Value::Null), &[200]).await;
    }
    let stock = client.get(&path).await;
    client.expect(stock.status == 404, || format!("{sku} is removed, and a read gets {stock}"));
}

/// Asks for other quantities, which may be more than there are. Returns the status that a held cart must get, and the
/// one that it has got.
async fn change_cart(client: &Client, cart: &Value, skus: &[String]) -> (u16, u16) {
    let quantities: Vec<_> = skus.iter().map(|_| client.draw(1..=UNITS as u64 + 1)).collect();
    let lines = skus.iter().zip(&quantities).map(|(sku, quantity)| json!({"sku": sku, "quantity": quantity}));
    let body = json!({"items": lines.collect::<Vec<_>>()});
    let request = client.request("PATCH", &format!("/v1/reservations/{}", text(cart)), body);
    let expected = if quantities.iter().all(|quantity| *quantity <= UNITS as u64) { 200 } else { 409 };
    (expected, client.write(request, &[expected, 409]).await.status)
}

async fn put_stock(client: &Client, skus: &[String], on_hand: i64) {
    for sku in skus {
        let stock = json!({"on_hand": on_hand, "backorder_limit": 2 * UNITS});
        client.write(client.request("PUT", &format!("/v1/inventory/{sku}"), stock), &[200]).await;
    }
}

/// Returns the backorder that has got the units, and cancels the other one.
async fn compete_for_a_delivery(client: &Client, skus: &[String]) -> Value {
    counters::count(BACKORDERS);
    put_stock(client, skus, 0).await;
    let backorder = || place(client, skus, json!({"payment": "external", "backorder": true}));
    let orders: [Value; 2] = tokio::join!(backorder(), backorder()).into();
    let [one, other] = orders.map(|order| format!("/v1/orders/{}", text(&order["id"])));
    put_stock(client, skus, UNITS).await;
    // If they block each other, the load does not end.
    let (served, waiting) = tokio::select! {
        biased;
        served = client.until(&one, is_served) => (served, &other),
        served = client.until(&other, is_served) => (served, &one),
    };
    cancel(client, waiting).await;
    served
}

async fn cancel(client: &Client, order: &str) {
    client.write(client.request("POST", &format!("{order}/cancel"), json!({})), &[200]).await;
    client.until(order, is_settled).await;
}

fn is_served(order: &Value) -> bool {
    order["status"] == "confirmed"
}

/// Returns the order that has got the units.
async fn compete(client: &Client, skus: &[String]) -> Value {
    counters::count(RACE);
    put_stock(client, skus, UNITS).await;
    let invoice = || place(client, skus, json!({"payment": "external"}));
    let mut orders: [Value; 2] = tokio::join!(invoice(), invoice()).into();
    orders.sort_by_key(|order| order["status"] != "confirmed");
    let statuses = orders.each_ref().map(|order| text(&order["status"]));
    client.expect(statuses == ["confirmed", "rejected"], || format!("the baskets of {skus:?} are {statuses:?}"));
    orders[0].take()
}

async fn order_cart(client: &Client, skus: &[String]) -> Value {
    counters::count(CART);
    put_stock(client, skus, UNITS).await;
    let held: Vec<_> = skus[1..].iter().map(|sku| json!({"sku": sku, "quantity": client.draw(1..=2)})).collect();
    let cart = client.write(client.request("POST", "/v1/reservations", json!({"items": held, "ttl": "24h"})), &[201]);
    let cart = cart.await.body["id"].clone();
    let order = place(client, skus, json!({"payment_method": "pm_card_ok", "reservation": cart}));
    let order = if is_upgraded(client) {
        counters::count(CHANGED);
        let (expected, status) = change_cart(client, &cart, &skus[..2]).await;
        client.expect(status == expected, || format!("a change of {cart} gets {status} instead of {expected}"));
        tokio::join!(order, change_cart(client, &cart, &skus[1..3])).0
    } else {
        order.await
    };
    client.expect(order["status"] != "rejected", || format!("the order of a cart is {order}"));
    order
}

async fn place(client: &Client, skus: &[String], mut body: Value) -> Value {
    let lines = skus.iter().map(|sku| json!({"sku": sku, "quantity": UNITS, "unit_price": 1_000}));
    body["items"] = lines.chain([json!({"sku": "fee", "quantity": 1, "unit_price": 200, "stocked": false})]).collect();
    body["adjustments"] = json!([{"type": "tax", "amount": 900, "included": true}]);
    body["customer_id"] = "staff".into();
    body["currency"] = CURRENCY.into();
    let placed = client.write(client.request("POST", "/v1/orders", body), &[201]).await;
    client.until(&format!("/v1/orders/{}", text(&placed.body["id"])), is_settled).await
}

impl<'a> Sale<'a> {
    fn of(client: &'a Client, order: Value) -> Self {
        let charge =
            client.world.gateway.ledger().intents.into_iter().find(|(_, one)| order["payment_id"] == *one.payment_id);
        let paid = charge.as_ref().and_then(|(_, intent)| intent.captured).unwrap_or(0);
        let path = format!("/v1/orders/{}", text(&order["id"]));
        Self { client, path, order, intent: charge.map(|(id, _)| id), paid, repaid: 0, written_off: 0 }
    }

    /// Returns the number of units that were written off.
    async fn work(mut self) -> i64 {
        for step in 0..STEPS {
            match (self.intent.clone(), step) {
                (Some(intent), 1) => self.refund_in_dashboard(&intent).await,
                (Some(intent), 3) => self.dispute(&intent).await,
                (None, 1) => self.pay().await,
                _ => self.handle_goods().await,
            }
        }
        for (action, body) in [("cancel", json!({"strict": true})), ("returns", json!({})), ("refunds", json!({}))] {
            self.send("POST", action, body).await;
            self.resolve().await;
        }
        let gateway = &self.client.world.gateway;
        let refunded = self.intent.as_ref().map_or(0, |id| gateway.with_intent(id, |intent| intent.refunded));
        let Self { path, paid, repaid, .. } = &self;
        self.client.expect(refunded + repaid == *paid, || format!("{path}: {paid} paid, {refunded} + {repaid} back"));
        self.written_off
    }

    async fn handle_goods(&mut self) {
        let unit = json!([{"sku": self.order["items"][self.client.draw(0..=1) as usize]["sku"], "quantity": 1}]);
        if self.client.one_in(3) {
            let is_done = self.send("POST", "cancel", json!({"items": unit, "restock": false})).await;
            self.written_off += i64::from(is_done);
        } else if self.send("POST", "fulfillments", json!({"items": unit})).await {
            let parcel = items(&self.order["fulfillments"]).last().map(|parcel| text(&parcel["id"]).to_owned());
            match self.client.draw(0..=2) {
                0 => {
                    _ = self.send("DELETE", &format!("fulfillments/{}", parcel.unwrap_or_default()), Value::Null).await
                }
                1 => _ = self.send("POST", "returns", json!({"items": unit, "refund": money(300)})).await,
                _ => {}
            }
        }
    }

    async fn correct_invoice(&mut self) {
        counters::count(CORRECTED);
        self.send("POST", "credits", json!({"amount": money(100)})).await;
        if self.send("POST", "payments", json!({"amount": money(100)})).await {
            let mistake = format!("payments/{}", text(&self.order["payments"][0]["id"]));
            let is_undone = self.send("DELETE", &mistake, Value::Null).await;
            self.client.expect(is_undone, || format!("a payment cannot be undone: {}", self.order));
        }
    }

    async fn pay(&mut self) {
        self.correct_invoice().await;
        self.paid = self.part_of("amount_due");
        self.send("POST", "payments", json!({"amount": money(self.paid)})).await;
    }

    async fn refund_in_dashboard(&mut self, intent: &str) {
        counters::count(DASHBOARD);
        let amount = self.part_of("refundable");
        self.client.world.gateway.with_intent(intent, |intent| intent.refunded += amount);
        self.report(intent, json!({"refund": {"reference": "re_dashboard", "amount": money(amount)}})).await;
        let is_held = self.order["status"] == "needs_attention";
        self.client.expect(is_held == (self.amount("refundable") == 0), || format!("after a refund: {}", self.order));
    }

    async fn dispute(&mut self, intent: &str) {
        let amount = self.part_of("refundable");
        if amount == 0 {
            return;
        }
        counters::count(DISPUTE);
        let lives = [&["open", "won"][..], &["open", "lost"], &["open", "lost", "won"]];
        for status in lives[self.client.draw(0..=2) as usize] {
            self.client.world.gateway.set_disputed(intent, *status == "open");
            self.repaid = if *status == "lost" { amount } else { 0 };
            let dispute = json!({"id": "dp_1", "status": status, "reason": "general", "amount": money(amount)});
            self.report(intent, json!({"dispute": {"dispute": dispute, "is_current": false}})).await;
            self.handle_goods().await;
        }
    }

    async fn resolve(&mut self) {
        while self.order["status"] == "needs_attention" {
            let actions = items(&self.order["actions"]);
            if !self.client.expect(!actions.is_empty(), || format!("no way out: {}", self.order)) {
                return;
            }
            counters::count(RESOLVED);
            let action = actions[self.client.draw(0..=actions.len() as u64 - 1) as usize].clone();
            let owed = self.amount("amount_owed");
            if self.send("POST", "resolve", json!({"action": action})).await && action == "refunded_outside" {
                self.repaid += owed;
            }
        }
    }

    /// Sends a request, and waits until the order has settled. Returns false if the order has refused it.
    async fn send(&mut self, method: &'static str, action: &str, body: Value) -> bool {
        let request = self.client.request(method, &format!("{}/{action}", self.path), body);
        let status = self.client.write(request, &[200, 409]).await.status;
        self.read_settled().await;
        status == 200
    }

    async fn read_settled(&mut self) {
        self.order = self.client.until(&self.path, is_settled).await;
        for (holds, message) in account::rules(&self.order) {
            self.client.expect(holds, || format!("{message}: {}", self.order));
        }
    }

    /// Sends the payment what the route of the gateway's webhooks sends it, until the order has changed.
    async fn report(&mut self, intent: &str, report: Value) {
        let report = serde_json::from_value(report).expect("a report");
        let command = Command::GatewayReported { authorization: intent.to_owned(), report, deferrals: 0 };
        let world = &self.client.world;
        while self.client.read(&self.path).await["version"] == self.order["version"] {
            if let Some(up) = world.node(self.client.draw(0..=world.size() as u64 - 1) as usize) {
                let payment = up.cluster.entity::<Payment>(text(&self.order["payment_id"]));
                _ = timeout(REPORT_TIMEOUT, up.gone.run_until_cancelled(payment.ask(command.clone()))).await;
            }
            sleep(Duration::from_millis(500)).await;
        }
        self.read_settled().await;
    }

    fn amount(&self, member: &str) -> i64 {
        self.order[member]["amount"].as_i64().unwrap_or(0)
    }

    /// One to four quarters of one of the order's amounts.
    fn part_of(&self, member: &str) -> i64 {
        self.amount(member) * self.client.draw(1..=4) as i64 / 4
    }
}

fn money(amount: i64) -> Value {
    json!({"amount": amount, "currency": CURRENCY})
}

/// True if the order waits for neither its stocks nor the gateway.
fn is_settled(order: &Value) -> bool {
    let is_open = |back: &Value| {
        let status = text(back.get("refund_status").unwrap_or(&back["status"]));
        let is_refunding = order["payment"].is_null() && ["pending", "unresolved"].contains(&status);
        is_refunding || back["restocked"] == false && back["restock"].is_null()
    };
    !["pending", "reserved", "authorized", "compensating"].contains(&text(&order["status"]))
        && !["returns", "cancellations", "refunds"].iter().flat_map(|list| items(&order[list])).any(is_open)
}
