//! Payments at a server like Stripe that replays a 500, forgets keys, loses answers, decides later and sends webhooks.
//! `tests/api/stripe/run` tests against an independent server.

mod methods;
mod rate_limit;
mod reconcile;
mod server;

use super::{Answer, Shop, order, paid_with};
use quorate::{
    Cluster,
    config::Secret,
    shop::gateway::{Kind, Options},
};
use quorate_runtime::cluster::{Clock, ClockHand};
use quorate_test_gateway::API_KEY;
use ring::hmac;
use serde_json::{Value, json};
use server::{Fault, Stripe};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};

const SECRET: &str = "whsec_test";
const PATIENCE: Duration = Duration::from_secs(90);
const MINUTE: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_secs(24 * 3600);

/// A shop with a movable clock, and its gateway.
struct Setup {
    shop: Shop,
    stripe: Arc<Stripe>,
    clock: ClockHand,
}

impl Setup {
    async fn start(kind: Kind) -> Self {
        Self::start_at(kind, Arc::new(Stripe::open().await)).await
    }

    /// Starts a shop on an account that other shops can use, too.
    async fn start_at(kind: Kind, stripe: Arc<Stripe>) -> Self {
        let (clock, hand) = Clock::movable();
        let options = Options {
            kind,
            base_url: Some(stripe.url.clone()),
            api_key: Some(Secret::new(API_KEY)),
            webhook_secret: Some(Secret::new(SECRET)),
            ..Options::default()
        };
        let builder = Cluster::in_memory(1).clock(clock);
        let builder = crate::with_shop(builder, &options);
        Self { shop: Shop::start_on(builder, 1).await, stripe, clock: hand }
    }

    /// Creates a payment or an order, and returns its path.
    async fn create(&self, route: &str, body: &Value) -> String {
        let key = blake3::hash(body.to_string().as_bytes()).to_hex();
        let created = self.shop.send("POST", route).key(&key).json(body).await_answer().await.is(201);
        format!("{route}/{}", created.text("id"))
    }

    async fn paid(&self, body: &Value) -> String {
        let path = self.create("/v1/payments", body).await;
        self.reaches(&path, "/status", "captured").await;
        path
    }

    async fn post(&self, path: &str, action: &str, body: &Value) -> Answer {
        self.shop.send("POST", &format!("{path}/{action}")).json(body).await_answer().await
    }

    /// Moves the clock in small steps until a member of the resource has this value.
    async fn reaches(&self, path: &str, pointer: &str, value: impl Into<Value>) -> Value {
        let value = value.into();
        self.until(path, |body| body.pointer(pointer) == Some(&value)).await
    }

    async fn until(&self, path: &str, done: impl Fn(&Value) -> bool) -> Value {
        let began = Instant::now();
        loop {
            let read = self.shop.get(path).await_answer().await;
            if done(&read.body) {
                return read.body;
            }
            assert!(began.elapsed() < PATIENCE, "{path} is still {}", read.text);
            self.clock.advance(Duration::from_millis(250));
            tokio::time::sleep(Duration::from_millis(25)).await;
        }
    }

    /// Lets time pass, and waits until the payment has asked the gateway again.
    async fn pass(&self, time: Duration, path: &str) -> Value {
        let before = self.shop.get(path).await_answer().await.is(200).body["version"].clone();
        self.clock.advance(time);
        self.until(path, |body| body["version"].is_u64() && body["version"] != before).await
    }

    async fn event(&self, kind: &str, object: &Value) -> Answer {
        self.signed(SECRET, self.shop.cluster.now_ms() / 1000, kind, object).await
    }

    async fn signed(&self, secret: &str, time: u64, kind: &str, object: &Value) -> Answer {
        let body = json!({"id": "evt_1", "type": kind, "data": {"object": object}}).to_string();
        let tag =
            hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes()), format!("{time}.{body}").as_bytes());
        let hex = tag.as_ref().iter().fold(String::new(), |hex, byte| format!("{hex}{byte:02x}"));
        let send = self.shop.send("POST", "/v1/gateway/stripe").text(&body);
        send.header("stripe-signature", &format!("t={time},v1={hex}")).await_answer().await
    }
}

fn payment(amount: i64, currency: &str, method: &str) -> Value {
    json!({"amount": {"amount": amount, "currency": currency}, "payment_method": method, "capture": true})
}

fn part(amount: i64) -> Value {
    json!({"amount": {"amount": amount, "currency": "USD"}})
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refund_of_25_is_paid_once_although_its_500_is_replayed_and_its_key_forgotten() {
    let at = Setup::start(Kind::Stripe).await;
    let path = at.paid(&payment(10_000, "USD", "pm_ok")).await;
    at.stripe.books().faults = vec![("/refunds", Fault::FailsAfter)];
    at.post(&path, "refunds", &part(2500)).await.is(200);
    at.reaches(&path, "/refunds/0/status", "succeeded").await;

    at.stripe.books().faults = vec![("/refunds", Fault::LostAndForgotten)];
    at.post(&path, "refunds", &part(2500)).await.is(200);
    at.reaches(&path, "/refunds/1/status", "succeeded").await;

    // A third one was made by a node that died. The lookups fail for longer than its key lives, and other refunds push
    // it to the third page.
    let mut made = at.stripe.books().refunds[1].clone();
    (made["id"], made["metadata"]["operation_key"]) = ("re_3".into(), format!("{}:refund-3", &path[13..]).into());
    at.stripe.books().lookups_fail = true;
    at.post(&path, "refunds", &part(2500)).await.is(200);
    let others = (0..60).map(|number| json!({"id": format!("re_x{number}"), "payment_intent": "pi_1", "amount": 1}));
    at.stripe.books().refunds.extend([made].into_iter().chain(others));
    at.reaches(&path, "/refunds/2/status", "unknown").await;
    at.stripe.books().keys.clear();
    assert_eq!(at.pass(DAY * 2, &path).await["refunds"][2]["status"], "unknown");
    at.stripe.books().lookups_fail = false;
    at.clock.advance(MINUTE);
    at.reaches(&path, "/refunded/amount", 7500).await;
    assert_eq!(at.stripe.books().refunds.iter().filter(|refund| refund["amount"] == 2500).count(), 3);
    at.shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refund_that_stripe_never_made_fails_when_its_key_has_run_out() {
    let at = Setup::start(Kind::Stripe).await;
    let path = at.paid(&payment(10_000, "USD", "pm_ok")).await;
    at.stripe.books().faults = vec![("/refunds", Fault::FailsBefore)];
    at.post(&path, "refunds", &part(2500)).await.is(200);
    at.reaches(&path, "/refunds/0/status", "unknown").await;
    at.clock.advance(DAY);
    at.reaches(&path, "/refunds/0/reason", "refund_not_made").await;
    at.stripe.books().faults.clear();
    at.post(&path, "refunds", &part(2500)).await.is(200);
    at.reaches(&path, "/refunded/amount", 2500).await;
    assert_eq!(at.stripe.books().refunds.len(), 1);
    at.shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_card_is_charged_once_although_a_500_is_replayed_and_the_key_forgotten() {
    for fault in [Fault::FailsAfter, Fault::LostAndForgotten, Fault::FailsBefore] {
        for call in ["/payment_intents", "/confirm"] {
            let at = Setup::start(Kind::Stripe).await;
            at.stripe.books().faults = vec![(call, fault)];
            at.stripe.books().lookups_fail = true;
            let path = at.create("/v1/payments", &payment(1999, "USD", "pm_ok")).await;
            at.reaches(&path, "/status", "unknown").await;
            at.stripe.books().faults.clear();
            at.stripe.books().lookups_fail = false;
            if fault != Fault::FailsBefore {
                at.stripe.books().keys.clear();
            }
            at.clock.advance(DAY * 2);
            at.reaches(&path, "/status", "captured").await;
            assert_eq!(at.stripe.books().charges(), [1999], "{fault:?} at {call}");
            at.shop.stop().await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_generic_gateway_sends_nothing_after_the_keys_lifetime_and_an_operator_settles() {
    let at = Setup::start(Kind::Http).await;
    at.stripe.books().faults = vec![("/payment_intents", Fault::FailsAfter)];
    let path = at.create("/v1/payments", &payment(1999, "USD", "pm_ok")).await;
    at.reaches(&path, "/status", "unknown").await;
    at.clock.advance(DAY);
    at.stripe.books().keys.clear();
    at.until(&path, |body| body["reason"].as_str().is_some_and(|reason| reason.contains("operator"))).await;

    let admin = format!("/admin{path}");
    at.post(&admin, "settle", &json!({"outcome": "succeeded"})).await.is(422);
    at.post(&admin, "settle", &json!({"outcome": "failed", "refund_id": "re_x"})).await.is(409);
    let body = json!({"outcome": "succeeded", "reference": "pi_1"});
    for _ in 0..2 {
        let settled = at.shop.send("POST", &format!("{admin}/settle")).key("once").json(&body).await_answer().await;
        assert_eq!(settled.is(200).text("status"), "captured");
    }
    assert_eq!(at.post(&admin, "settle", &body).await.is(409).text("reason"), "nothing-unknown");

    // A dead letter of the ended operation sends nothing.
    const LETTERS: &str = "/admin/v1/dead-letters?limit=100";
    let (letters, posts) = (at.shop.get(LETTERS).await_answer().await.is(200).body, at.stripe.books().posts.len());
    assert!(letters["data"][0].is_object(), "{letters}");
    for letter in letters["data"].as_array().expect("a list") {
        let letter = format!("/admin/v1/dead-letters/{}", letter["id"].as_str().expect("an id"));
        at.post(&letter, "retry", &json!({})).await.is(200);
    }
    at.reaches("/admin/v1/jobs", "/data", json!([])).await;
    assert_eq!(at.stripe.books().posts.len(), posts);
    assert_eq!(at.stripe.books().charges(), [1999]);
    at.shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn payment_loses_its_dead_letters_only_after_it_has_recovered() {
    const LETTERS: &str = "/admin/v1/dead-letters?limit=100";
    let at = Setup::start(Kind::Http).await;
    let mut paths = Vec::new();
    for amount in [1999, 2999] {
        at.stripe.books().faults = vec![("/payment_intents", Fault::FailsAfter)];
        let path = at.create("/v1/payments", &payment(amount, "USD", "pm_ok")).await;
        at.reaches(&path, "/status", "unknown").await;
        paths.push(path);
    }
    let body = json!({"outcome": "succeeded", "reference": "pi_1"});
    at.post(&format!("/admin{}", paths[0]), "settle", &body).await.is(200);
    let has_letter = |page: &Value, path: &str| {
        let mut payments = page["data"].as_array().into_iter().flatten().map(|letter| &letter["entity"]["id"]);
        payments.any(|id| id.as_str().is_some_and(|id| path.ends_with(id)))
    };
    assert!(has_letter(&at.shop.get(LETTERS).await_answer().await.body, &paths[0]));

    at.clock.advance(MINUTE * 2);
    at.until(LETTERS, |page| has_letter(page, &paths[1]) && !has_letter(page, &paths[0])).await;
    at.shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn processing_payments_and_pending_refunds_are_followed_by_their_ids() {
    for kind in [Kind::Stripe, Kind::Http] {
        let at = Setup::start(kind).await;
        at.stripe.books().decides_later = true;
        let path = at.create("/v1/payments", &payment(1999, "USD", "pm_ok")).await;
        let pending = at.reaches(&path, "/version", if kind == Kind::Stripe { 4 } else { 2 }).await;
        assert_eq!(pending["status"], "authorizing");
        at.stripe.books().keys.clear();
        at.stripe.books().intents[0]["status"] = "succeeded".into();
        at.clock.advance(DAY * 3);
        let paid = at.reaches(&path, "/status", "captured").await;

        at.post(&path, "refunds", &part(500)).await.is(200);
        let pending = at.reaches(&path, "/version", paid["version"].as_u64().expect("a version") + 2).await;
        assert_eq!(pending["refunds"][0]["status"], "pending");
        at.stripe.books().keys.clear();
        at.stripe.books().refunds[0]["status"] = "succeeded".into();
        at.clock.advance(DAY * 3);
        at.reaches(&path, "/refunded/amount", 500).await;
        assert_eq!(at.stripe.books().charges(), [1999]);
        assert_eq!(at.stripe.books().refunds.len(), 1);
        at.shop.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_error_in_our_request_is_counted_and_the_order_ends_without_a_charge_or_a_decline() {
    for call in ["/payment_intents", "/confirm"] {
        let at = Setup::start(Kind::Stripe).await;
        at.stripe.books().faults = vec![(call, Fault::Refused)];
        at.shop.stock("mug", 1).await;
        let order = at.create("/v1/orders", &order("mug", 1)).await;
        let path = order.replace("orders/ord_", "payments/pay_");
        let unknown = at.reaches(&path, "/status", "unknown").await;
        assert!(unknown["reason"].as_str().is_some_and(|why| why.contains("400 (parameter_unknown)")), "{unknown}");
        at.reaches(&path, "/status", "voided").await;
        at.reaches(&order, "/payment_status", "voided").await;
        assert!(at.stripe.books().intents.iter().all(|intent| intent["status"] == "canceled"));
        at.shop.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_confirmation_declines_the_order_and_cancels_the_intent() {
    let at = Setup::start(Kind::Stripe).await;
    at.shop.stock("mug", 1).await;
    let mut body = paid_with("pm_3ds", order("mug", 1));
    (body["gateway_customer"], body["return_url"]) = ("cus_7".into(), "https://shop.example/paid?a=1&b".into());
    let order = at.create("/v1/orders", &body).await;
    let waiting = at.reaches(&order.replace("orders/ord_", "payments/pay_"), "/status", "requires_action").await;
    assert_eq!((&waiting["gateway_customer"], &waiting["gateway_reference"]), (&json!("cus_7"), &json!("pi_1")));
    let posts = at.stripe.books().posts.clone();
    assert_eq!((posts[0].text("customer"), posts[1].text("return_url")), ("cus_7", "https://shop.example/paid?a=1&b"));
    at.stripe.books().intents[0]["last_payment_error"] = json!({"code": "payment_intent_authentication_failure"});
    at.stripe.books().intents[0]["status"] = "requires_payment_method".into();
    at.reaches(&order, "/reason/detail", "payment_intent_authentication_failure").await;
    assert_eq!(at.stripe.books().intents[0]["status"], "canceled");

    let declined = at.create("/v1/payments", &payment(500, "USD", "pm_declined")).await;
    assert_eq!(at.reaches(&declined, "/status", "declined").await["reason"], "insufficient_funds");
    at.shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn amounts_and_metadata_are_sent_in_stripes_form() {
    let at = Setup::start(Kind::Stripe).await;
    let mut body = payment(500, "ISK", "pm_ok");
    body["metadata"] = json!({"cart[7]": "a&b", "payment_id": "mine", "empty": ""});
    let path = at.paid(&body).await;
    let shop = at.shop.cluster.status().cluster.expect("a founded cluster").to_string();
    let metadata = json!({"cart(7)": "a&b", "payment_id": &path[13..], "quorate_shop": shop});
    assert_eq!(at.stripe.books().intents[0]["metadata"], metadata);
    at.post(&path, "refunds", &json!({"amount": {"amount": 7, "currency": "ISK"}})).await.is(200);
    at.reaches(&path, "/refunded/amount", 7).await;
    assert_eq!(at.stripe.books().refunds[0]["amount"], 700);
    at.paid(&payment(500, "JPY", "pm_ok")).await;
    at.paid(&payment(50_000, "MGA", "pm_ok")).await;
    let fraction = at.create("/v1/payments", &payment(50_050, "MGA", "pm_ok")).await;
    at.reaches(&fraction, "/reason", "amount_not_supported").await;
    assert_eq!(at.stripe.books().charges(), [50_000, 500, 500]);
    at.shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_signed_and_recent_event_changes_a_payment() {
    let at = Setup::start(Kind::Stripe).await;
    let mut body = payment(500, "USD", "pm_ok");
    body["capture"] = false.into();
    let path = at.create("/v1/payments", &body).await;
    at.reaches(&path, "/status", "authorized").await;
    let (now, kind) = (at.shop.cluster.now_ms() / 1000, "payment_intent.canceled");
    let cancelled = json!({"id": "pi_1", "cancellation_reason": "automatic"});
    at.signed("whsec_other", now, kind, &cancelled).await.is(400);
    at.signed(SECRET, now - 400, kind, &cancelled).await.is(400);
    at.shop.send("POST", "/v1/gateway/stripe").json(&json!({})).await_answer().await.is(400);
    let foreign = json!({"id": "pi_other", "metadata": {"payment_id": &path[13..]}});
    for (kind, object) in [(kind, &foreign), ("customer.created", &cancelled)] {
        assert_eq!(at.event(kind, object).await.is(200).body, json!({"payment_id": null}));
    }
    assert_eq!(at.shop.get(&path).await_answer().await.text("status"), "authorized");
    for _ in 0..2 {
        assert_eq!(at.event(kind, &cancelled).await.is(200).text("payment_id"), &path[13..]);
        assert_eq!(at.shop.get(&path).await_answer().await.text("status"), "authorization_expired");
    }
    at.shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn events_tell_an_order_of_its_success_a_dispute_and_a_refund_that_fails_late() {
    let at = Setup::start(Kind::Stripe).await;
    at.shop.stock("mug", 1).await;
    let order = at.create("/v1/orders", &paid_with("pm_3ds", order("mug", 1))).await;
    let path = order.replace("orders/ord_", "payments/pay_");
    at.reaches(&path, "/status", "requires_action").await;
    let intent = at.stripe.books().intents[0].clone();
    at.event("payment_intent.succeeded", &intent).await.is(200);
    at.reaches(&order, "/status", "confirmed").await;

    let dispute = |status| json!({"id": "dp_1", "payment_intent": "pi_1", "status": status, "reason": "fraudulent"});
    at.event("charge.dispute.created", &dispute("needs_response")).await.is(200);
    at.reaches(&path, "/dispute/status", "open").await;
    at.until(&order, |body| body["attention"].as_str().is_some_and(|why| why.contains("dp_1"))).await;
    at.event("charge.dispute.closed", &dispute("won")).await.is(200);
    at.until(&order, |body| body["status"] == "confirmed" && body["attention"].is_null()).await;

    at.post(&order, "cancel", &json!({})).await.is(200);
    at.reaches(&order, "/status", "cancelled").await;
    let failed = json!({"id": "re_1", "payment_intent": "pi_1", "status": "failed", "failure_reason": "declined"});
    at.event("refund.failed", &failed).await.is(200);
    at.reaches(&path, "/refunded/amount", 0).await;
    at.reaches(&order, "/status", "needs_attention").await;
    at.post(&order, "resolve", &json!({"action": "retry"})).await.is(200);
    at.reaches(&order, "/status", "cancelled").await;
    at.event("charge.refund.updated", &failed).await.is(200);
    at.reaches(&path, "/refunded/amount", 1999).await;
    assert_eq!(at.stripe.books().refunds.len(), 2);
    at.shop.stop().await;
}
