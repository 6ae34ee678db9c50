//! Payment methods other than a card with its holder at the screen, and two shops on one account.

use super::{DAY, Fault, Setup, order, paid_with, part, payment};
use quorate::shop::gateway::Kind;
use serde_json::{Value, json};

fn with_token(token: &str, mut body: Value) -> Value {
    body.as_object_mut().expect("an object").remove("payment_method");
    body["confirmation_token"] = token.into();
    body
}

#[tokio::test(flavor = "multi_thread")]
async fn confirmation_token_pays_once_although_the_first_confirmation_fails() {
    let at = Setup::start(Kind::Stripe).await;
    at.shop.stock("mug", 1).await;
    at.stripe.books().faults = vec![("/confirm", Fault::FailsBefore)];
    let path = at.create("/v1/orders", &with_token("ctoken_ok", order("mug", 1))).await;
    at.reaches(&path.replace("orders/ord_", "payments/pay_"), "/status", "unknown").await;
    at.stripe.books().faults.clear();
    at.reaches(&path, "/status", "confirmed").await;
    at.paid(&with_token("ctoken_ok", payment(500, "USD", ""))).await;
    assert_eq!(at.stripe.books().charges(), [1999, 500]);
    assert!(at.stripe.books().posts.iter().all(|post| post.text("payment_method").is_empty()));

    let mut both = order("mug", 1);
    both["confirmation_token"] = "ctoken_ok".into();
    let mut backorder = with_token("ctoken_ok", order("mug", 1));
    backorder["backorder"] = true.into();
    for wrong in [both, backorder, with_token("pm_ok", order("mug", 1))] {
        let (status, _, field) = at.shop.send("POST", "/v1/orders").key("wrong").json(&wrong).problem().await;
        assert_eq!((status, field.as_str()), (422, "confirmation_token"), "{wrong}");
    }
    at.shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_order_that_has_waited_is_charged_off_session() {
    let at = Setup::start(Kind::Stripe).await;
    at.shop
        .send("PUT", "/v1/inventory/mug")
        .json(&json!({"on_hand": 1, "backorder_limit": 5}))
        .await_answer()
        .await
        .is(200);
    let mut paths = Vec::new();
    for (quantity, status) in [(1, "confirmed"), (2, "backordered")] {
        let mut body = order("mug", quantity);
        body["backorder"] = true.into();
        paths.push(at.create("/v1/orders", &body).await);
        at.reaches(&paths[paths.len() - 1], "/status", status).await;
    }
    at.shop.stock("mug", 2).await;
    at.reaches(&paths[1], "/status", "confirmed").await;
    let posts = at.stripe.books().posts.clone();
    let confirmations = posts.iter().filter(|post| post.path.ends_with("/confirm"));
    assert_eq!(confirmations.map(|post| post.text("off_session")).collect::<Vec<_>>(), ["", "true"]);
    at.shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn voucher_keeps_its_order_and_unsupported_methods_are_declined() {
    let at = Setup::start(Kind::Stripe).await;
    at.shop.stock("mug", 5).await;
    for (method, reason) in [
        ("pm_transfer", "payment_method_not_supported"),
        ("pm_without_mandate", "invalid_request: A mandate is required."),
    ] {
        let path = at.create("/v1/orders", &paid_with(method, order("mug", 1))).await;
        assert_eq!(
            at.reaches(&path, "/status", "cancelled").await["reason"],
            json!({"code": "payment-declined", "detail": reason})
        );
    }
    assert_eq!(at.stripe.books().intents[0]["status"], "canceled");

    let voucher = at.create("/v1/orders", &paid_with("pm_voucher", order("mug", 1))).await;
    at.reaches(&voucher.replace("orders/ord_", "payments/pay_"), "/next_action/url", "https://pay.example/1").await;
    let card = at.create("/v1/orders", &paid_with("pm_3ds", order("mug", 1))).await;
    at.reaches(&card, "/payment_status", "requires_action").await;
    at.clock.advance(DAY);
    at.reaches(&card, "/status", "expired").await;
    at.stripe.books().intents[2]["status"] = "succeeded".into();
    at.clock.advance(DAY);
    at.reaches(&voucher, "/status", "confirmed").await;
    at.shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_shops_with_the_same_ids_share_an_account() {
    let first = Setup::start(Kind::Stripe).await;
    let second = Setup::start_at(Kind::Stripe, first.stripe.clone()).await;
    for at in [&first, &second] {
        let path = at.paid(&payment(1999, "USD", "pm_ok")).await;
        at.post(&path, "refunds", &part(500)).await.is(200);
        at.reaches(&path, "/refunded/amount", 500).await;
    }
    assert_eq!(first.stripe.books().charges(), [1999, 1999]);
    assert_eq!(first.stripe.books().refunds.len(), 2);
    for at in [first, second] {
        assert_eq!(at.reconcile(json!({})).await, [""; 0]);
        at.shop.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn payment_that_an_older_version_has_prepared_keeps_its_keys() {
    use quorate::shop::{Payment, gateway::messages::GatewayResponse};
    use quorate_shop::payment::Command;
    let at = Setup::start(Kind::Stripe).await;
    at.stripe.books().faults = vec![("/payment_intents", Fault::Refused)];
    let path = at.create("/v1/payments", &payment(1999, "USD", "pm_ok")).await;
    at.reaches(&path, "/status", "unknown").await;
    let intent = json!({"id": "pi_1", "status": "requires_confirmation", "amount": 1999, "currency": "usd", "automatic_payment_methods[allow_redirects]": "never"});
    at.stripe.books().intents.push(intent);
    let (id, result) = (&path[13..], Ok(GatewayResponse::Prepared { reference: "pi_1".into() }));
    let old = Command::GatewayAnswered { tag: "authorize-1#0".into(), result };
    at.shop.cluster.entity::<Payment>(id).ask(old).await.expect("accepted");
    at.reaches(&path, "/status", "captured").await;
    at.post(&path, "refunds", &part(500)).await.is(200);
    at.reaches(&path, "/refunded/amount", 500).await;
    let keys: Vec<String> = at.stripe.books().keys.keys().cloned().collect();
    assert!(keys[0].starts_with(&format!("{id}:authorize:confirm")), "{keys:?}");
    assert_eq!(keys[1..], [format!("{id}:refund")]);
    at.shop.stop().await;
}
