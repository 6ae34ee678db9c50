//! A gateway that answers 429.

use super::{
    Setup, order, paid_with, part, payment,
    server::{Fault, Limit, Refusal},
};
use futures::future::join_all;
use quorate::shop::gateway::Kind;
use serde_json::json;
use std::{collections::BTreeMap, time::Instant};

const TOO_FAST: Refusal = Refusal { code: "rate_limit", retry_after_s: None };
const LOCKED: Refusal = Refusal { code: "lock_timeout", retry_after_s: None };
/// More than the attempts of one task.
const MANY: usize = 9;

/// Refuses the next `count` requests whose paths end with `end`.
fn refuse(mut count: usize, end: &'static str, refusal: Refusal) -> Limit {
    Box::new(move |request| {
        let is_refused = count > 0 && request.path.ends_with(end);
        count -= usize::from(is_refused);
        is_refused.then_some(refusal)
    })
}

/// Waits until the payment is captured. It must never be `unknown`.
async fn captured(at: &Setup, path: &str) {
    let is_captured = |payment: &serde_json::Value| {
        assert_ne!(payment["status"], "unknown", "{payment}");
        payment["status"] == "captured"
    };
    at.until(path, is_captured).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_attempts_do_not_count() {
    let pay = |(kind, end, refusal)| async move {
        let at = Setup::start(kind).await;
        at.stripe.books().limit = Some(refuse(MANY, end, refusal));
        captured(&at, &at.create("/v1/payments", &payment(700, "USD", "pm_ok")).await).await;
        assert_eq!(at.stripe.books().refused, MANY);
        assert_eq!(at.stripe.books().charges(), [700]);
        at.shop.stop().await;
    };
    let cases = [(Kind::Stripe, "/confirm", TOO_FAST), (Kind::Stripe, "/confirm", LOCKED), (Kind::Http, "", TOO_FAST)];
    join_all(cases.map(pay)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_lookups_after_a_lost_answer_find_the_one_charge() {
    let at = Setup::start(Kind::Stripe).await;
    at.stripe.books().faults = vec![("/confirm", Fault::LostAndForgotten)];
    at.stripe.books().limit = Some(refuse(MANY, "/pi_1", TOO_FAST));
    captured(&at, &at.create("/v1/payments", &payment(700, "USD", "pm_ok")).await).await;
    assert_eq!(at.stripe.books().refused, MANY);
    assert_eq!(at.stripe.books().posts.len(), 2, "the intent is created and confirmed once");
    at.shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn refund_passes_charges_that_wait_for_retry_after() {
    let at = Setup::start(Kind::Stripe).await;
    let paid = at.paid(&payment(700, "USD", "pm_ok")).await;
    let pause = Refusal { retry_after_s: Some(600), ..TOO_FAST };
    at.stripe.books().limit = Some(refuse(usize::MAX, "/payment_intents", pause));
    let waiting = at.create("/v1/payments", &payment(800, "USD", "pm_ok")).await;
    at.until(&waiting, |_| at.stripe.books().refused > 0).await;
    // The payment's own backoff is over.
    at.clock.advance(super::MINUTE);
    at.post(&paid, "refunds", &part(300)).await.is(200);
    at.reaches(&paid, "/refunds/0/status", "succeeded").await;
    at.reaches(&waiting, "/status", "authorizing").await;
    assert_eq!(at.stripe.books().refused, 1);
    at.shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sale_confirms_every_order_with_fewer_refusals_than_successes() {
    const ORDERS: usize = 40;
    let at = Setup::start(Kind::Stripe).await;
    at.shop.stock("mug", 40).await;
    let began = Instant::now();
    let mut used = BTreeMap::<(u64, bool), u32>::new();
    at.stripe.books().limit = Some(Box::new(move |request| {
        let count = used.entry((began.elapsed().as_secs(), request.path.ends_with("/confirm"))).or_default();
        *count += 1;
        (*count > 12).then_some(TOO_FAST)
    }));
    let bodies: Vec<_> = (0..ORDERS).map(|number| paid_with(&format!("pm_ok{number}"), order("mug", 1))).collect();
    for path in join_all(bodies.iter().map(|body| at.create("/v1/orders", body))).await {
        at.reaches(&path, "/status", "confirmed").await;
    }
    assert_eq!(at.stripe.books().charges().len(), ORDERS);
    let refused = at.stripe.books().refused;
    assert!(refused < 2 * ORDERS, "{refused} requests were refused");
    at.shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reconciliation_waits_after_a_refusal_and_passes_on_a_long_pause() {
    let at = Setup::start(Kind::Stripe).await;
    at.paid(&payment(700, "USD", "pm_ok")).await;
    at.stripe.books().limit = Some(refuse(1, "/pi_1", TOO_FAST));
    let page = at.shop.send("POST", "/admin/v1/reconcile").json(&json!({})).await_answer().await.is(200);
    assert_eq!((&page.body["payments"], at.stripe.books().refused), (&json!(1), 1));
    at.stripe.books().limit = Some(refuse(1, "/pi_1", Refusal { retry_after_s: Some(30), ..TOO_FAST }));
    let refused = at.shop.send("POST", "/admin/v1/reconcile").json(&json!({})).await_answer().await.is(429);
    assert_eq!(refused.headers["retry-after"], "30");
    at.shop.stop().await;
}
