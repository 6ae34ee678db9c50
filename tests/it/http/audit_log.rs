//! The audit log. Each test has a runtime with one thread, so the subscriber of that thread sees all its lines.

use super::{
    PATIENCE, Shop, order,
    tokens::{ADMIN, ask, change, create_token, with_stored_tokens},
};
use crate::support::harness::wait_until;
use futures::FutureExt;
use parking_lot::Mutex;
use quorate::Cluster;
use quorate_http::auth::audit::is_logged;
use serde_json::{Value, json};
use std::{io, sync::Arc};
use tracing::subscriber::DefaultGuard;
use tracing_subscriber::EnvFilter;

/// The resources whose changes move no money and give no access.
const QUIET: [&str; 10] = [
    "inventory",
    "reservations",
    "tasks",
    "queues",
    "schedules",
    "runs",
    "workflows",
    "actors",
    "documents",
    "collections",
];

#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<u8>>>);

impl io::Write for Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Log {
    fn capture() -> (Self, DefaultGuard) {
        crate::logs();
        let log = Self::default();
        let writer = log.clone();
        let lines = tracing_subscriber::fmt().with_ansi(false).with_writer(move || writer.clone());
        let lines = lines.with_env_filter(EnvFilter::new("quorate_http::auth::audit=info"));
        (log, tracing::subscriber::set_default(lines.finish()))
    }

    /// The lines since the last call.
    fn take(&self) -> Vec<String> {
        String::from_utf8_lossy(&std::mem::take(&mut *self.0.lock())).lines().map(str::to_owned).collect()
    }

    /// Checks that there is one new line, and that it has these parts.
    #[track_caller]
    fn has(&self, parts: &[&str]) {
        let lines = self.take();
        assert!(lines.len() == 1 && parts.iter().all(|part| lines[0].contains(part)), "{parts:?}: {lines:#?}");
    }
}

fn usd(amount: u64) -> Value {
    json!({"amount": {"amount": amount, "currency": "USD"}})
}

/// A shop with stock, and the token `staff`.
async fn start() -> (Shop, String) {
    let shop = with_stored_tokens(1).await;
    change(&shop, "PUT /v1/inventory/mug", ADMIN, &json!({"on_hand": 100})).await.is(200);
    let staff = create_token(&shop, "staff", "write", &[]).await;
    (shop, staff)
}

/// Returns the path of the new order.
async fn place(shop: &Shop, order: &Value) -> String {
    format!("/v1/orders/{}", change(shop, "POST /v1/orders", ADMIN, order).await.is(201).text("id"))
}

#[tokio::test]
async fn every_change_is_logged_or_belongs_to_a_quiet_resource() {
    let shop = Shop::start_with_work(Cluster::in_memory(1), 1).await;
    let description = shop.get("/openapi.json").await_answer().await.is(200).body;
    let mut others = Vec::new();
    for (path, operations) in description["paths"].as_object().expect("paths") {
        for method in operations.as_object().expect("methods").keys().filter(|method| *method != "get") {
            let is_quiet = path.split('/').nth(2).is_some_and(|resource| QUIET.contains(&resource));
            if !is_quiet && !is_logged(&method.to_uppercase().parse().expect("a method"), path) {
                others.push(path.as_str());
            }
        }
    }
    others.sort_unstable();
    assert_eq!(others, ["/v1/gateway/stripe", "/v1/orders/{id}/fulfillments"], "decide in `auth/audit/kind.rs`");
    shop.stop().await;
}

#[tokio::test]
async fn changes_of_an_order_have_their_outcome_and_amount() {
    let (log, _guard) = Log::capture();
    let (shop, staff) = start().await;
    log.has(&["an admin's request", "token=\"ops\"", "outcome=\"accepted\"", "role=\"write\""]);
    let paid = place(&shop, &order("mug", 3)).await;
    log.has(&["id=\"ord_", "amount=5997 currency=\"USD\""]);
    let post = async |action: &str, body: Value| change(&shop, &format!("POST {paid}/{action}"), &staff, &body).await;
    let one = json!({"items": [{"sku": "mug", "quantity": 1}]});

    post("cancel?dry_run=true", json!({"strict": true})).await.is(200);
    post("fulfillments", one.clone()).await.is(200);
    assert_eq!(log.take(), Vec::<String>::new());
    post("refunds", usd(100)).await.is(200);
    log.has(&["token=\"staff\"", "outcome=\"accepted\" status=200 amount=100 currency=\"USD\""]);
    post("refunds", usd(9000)).await.is(409);
    log.has(&["outcome=\"refused\" status=409 code=\"conflict\" amount=9000"]);
    for (action, list) in [("returns", "returns"), ("cancel?dry_run=false", "cancellations")] {
        let refund = post(action, one.clone()).await.is(200).body[list][0]["refund"]["amount"].clone();
        assert!(refund.as_u64() > Some(0));
        log.has(&[&format!("outcome=\"accepted\" status=200 amount={refund} ")]);
    }

    let whole = place(&shop, &order("mug", 2)).await;
    log.take();
    let cancel = || {
        let send = shop.send("POST", &format!("{whole}/cancel")).key("once").json(&json!({"strict": true}));
        send.header("authorization", &format!("Bearer {staff}")).await_answer()
    };
    cancel().await.is(200);
    log.has(&["outcome=\"accepted\" status=200 amount=3998"]);
    cancel().await.is(200);
    log.has(&["outcome=\"replayed\""]);
    shop.stop().await;
}

#[tokio::test]
async fn invoices_payments_and_webhooks_are_logged_but_not_the_orders_of_a_storefront() {
    let (log, _guard) = Log::capture();
    let (shop, staff) = start().await;
    let web = create_token(&shop, "web", "write", &["checkout"]).await;
    log.take();
    let invoice =
        json!({"customer_id": "ada", "currency": "USD", "payment": "external", "items": order("mug", 1)["items"]});
    let invoice = change(&shop, "POST /v1/orders", &web, &invoice).await.is(201);
    let invoice = format!("/v1/orders/{}", invoice.text("id"));
    let paid = change(&shop, &format!("POST {invoice}/payments"), &staff, &usd(999)).await.is(200);
    log.has(&["/payments", "amount=999 currency=\"USD\" amount_due=1000"]);
    let credit = json!({"amount": usd(300)["amount"], "reason": "late"});
    change(&shop, &format!("POST {invoice}/credits"), &staff, &credit).await.is(200);
    log.has(&["/credits", "amount=300 currency=\"USD\" amount_due=700"]);
    let recorded = paid.body["payments"][0]["id"].as_str().expect("an id");
    ask(&shop, "DELETE", &format!("{invoice}/payments/{recorded}"), &staff).await.is(200);
    log.has(&["method=DELETE", "amount=999 currency=\"USD\" amount_due=1699"]);

    let held = json!({"amount": usd(700)["amount"], "payment_method": "pm_card_ok", "capture": false});
    let payment = change(&shop, "POST /v1/payments", &staff, &held).await.is(201);
    log.has(&["id=\"pay_", "amount=700"]);
    for (action, body, amount) in [("capture", json!({}), 700), ("refunds", usd(200), 200), ("refunds", json!({}), 500)]
    {
        change(&shop, &format!("POST /v1/payments/{}/{action}", payment.text("id")), &staff, &body).await.is(200);
        log.has(&[action, &format!("amount={amount} ")]);
    }

    change(&shop, "POST /v1/webhook_endpoints", &staff, &json!({"url": "http://127.0.0.1:9/hook"})).await.is(201);
    log.has(&["/v1/webhook_endpoints", "status=201"]);
    change(&shop, "POST /admin/v1/erasures", ADMIN, &json!({"customer_id": "ada", "dry_run": true})).await.is(200);
    log.has(&["outcome=\"dry_run\""]);
    shop.stop().await;
}

#[tokio::test]
async fn client_that_hangs_up_gets_its_line() {
    let (log, _guard) = Log::capture();
    let (shop, staff) = start().await;
    let paid = place(&shop, &order("mug", 1)).await;
    log.take();
    assert!(change(&shop, &format!("POST {paid}/refunds"), &staff, &json!({})).now_or_never().is_none());
    wait_until("the refund has ended", PATIENCE, || async { !log.0.lock().is_empty() }).await;
    log.has(&["token=\"staff\"", "outcome=\"accepted\" status=200 amount=1999"]);

    assert!(ask(&shop, "DELETE", "/admin/v1/tokens/staff", ADMIN).now_or_never().is_none());
    log.has(&["path=\"/admin/v1/tokens/staff\" outcome=\"unknown\""]);
    shop.stop().await;
}

#[tokio::test]
async fn refusals_are_logged_at_a_bounded_rate_and_strangers_hide_none() {
    let (log, _guard) = Log::capture();
    let (shop, _) = start().await;
    let mailer = create_token(&shop, "mailer", "write", &["queues:mail"]).await;
    log.take();
    for _ in 0..500 {
        ask(&shop, "GET", "/v1/orders?secret=1", "guess").await.is(401);
    }
    let lines = log.take();
    assert!((20..250).contains(&lines.len()), "{}", lines.len());
    assert!(
        lines[0].ends_with("path=\"/v1/orders\" outcome=\"refused\" status=401 code=\"unauthorized\""),
        "{}",
        lines[0]
    );

    change(&shop, "POST /v1/orders/ord_1/refunds", &mailer, &json!({})).await.is(403);
    log.has(&["token=\"mailer\"", "status=403"]);
    // The route itself refuses this one.
    change(&shop, "POST /v1/tasks", &mailer, &json!({"queue": "other", "payload": 1})).await.is(403);
    log.has(&["a refused request", "token=\"mailer\"", "status=403"]);
    shop.stop().await;
}
