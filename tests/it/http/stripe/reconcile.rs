//! Changes that were made at Stripe reach the shop through a webhook, or through `POST /admin/v1/reconcile`.

use super::{Setup, order, paid_with, payment};
use quorate::shop::gateway::Kind;
use serde_json::{Value, json};

const ROUTE: &str = "/admin/v1/reconcile";

impl Setup {
    /// The differences of all pages, sorted. Each has its type, Stripe's id, and a word if it was resolved.
    pub(super) async fn reconcile(&self, mut body: Value) -> Vec<String> {
        let mut found = Vec::new();
        loop {
            let page = self.shop.send("POST", ROUTE).json(&body).await_answer().await.is(200).body;
            for difference in page["data"].as_array().expect("a list") {
                let [kind, id] = ["type", "gateway_reference"].map(|field| difference[field].as_str().expect("a text"));
                found.push(format!("{kind} {id}{}", if difference["resolved"] == true { " resolved" } else { "" }));
            }
            if page["has_more"] == false {
                found.sort();
                return found;
            }
            (body["since"], body["cursor"]) = (page["since"].clone(), page["next_cursor"].clone());
        }
    }

    async fn confirmed(&self, quantity: u32) -> String {
        let path = self.create("/v1/orders", &paid_with("pm_ok", order("mug", quantity))).await;
        self.reaches(&path, "/status", "confirmed").await;
        path
    }
}

fn at_stripe(id: &str, intent: &str, amount: i64, status: &str) -> Value {
    json!({"id": id, "payment_intent": intent, "amount": amount, "currency": "usd", "status": status})
}

#[tokio::test(flavor = "multi_thread")]
async fn either_event_of_a_dashboard_refund_is_enough_and_both_count_once() {
    let at = Setup::start(Kind::Stripe).await;
    at.shop.stock("mug", 2).await;
    let path = at.confirmed(2).await;
    let (charge, refunds) = (
        json!({"id": "ch_1", "payment_intent": "pi_1"}),
        [at_stripe("re_a", "pi_1", 500, "succeeded"), at_stripe("re_b", "pi_1", 300, "pending")],
    );
    at.stripe.books().refunds.push(refunds[0].clone());
    at.stripe.books().lookups_fail = true;
    at.event("charge.refunded", &charge).await.is(429);
    at.stripe.books().lookups_fail = false;
    at.event("charge.refunded", &charge).await.is(200);
    at.reaches(&path, "/refunded/amount", 500).await;
    at.stripe.books().refunds.push(refunds[1].clone());
    for refund in &refunds {
        at.event("refund.created", refund).await.is(200);
    }
    at.reaches(&path, "/refunded/amount", 800).await;
    at.event("charge.refunded", &charge).await.is(200);
    at.post(&path, "cancel", &json!({})).await.is(200);
    at.reaches(&path, "/status", "cancelled").await;
    assert_eq!(at.stripe.books().refunds[2]["amount"], 3998 - 800);
    at.shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reconciliation_lists_each_difference_through_all_pages_and_records_it_without_a_request() {
    let at = Setup::start(Kind::Stripe).await;
    at.shop.stock("mug", 3).await;
    let (refunded, disputed) = (at.confirmed(1).await, at.confirmed(2).await);
    let mut body = payment(700, "USD", "pm_ok");
    body["capture"] = false.into();
    let held = at.create("/v1/payments", &body).await;
    at.reaches(&held, "/status", "authorized").await;
    assert_eq!(at.reconcile(json!({})).await, [""; 0]);
    let posts = {
        let mut books = at.stripe.books();
        books.intents[2]["status"] = "succeeded".into();
        books.intents.push(json!({"id": "pi_stray", "status": "succeeded", "amount": 900, "currency": "usd"}));
        let of_other_shop =
            |n| json!({"id": format!("pi_x{n}"), "status": "succeeded", "metadata": {"quorate_shop": "other"}});
        books.intents.extend((0..60).map(of_other_shop));
        books.refunds.push(at_stripe("re_a", "pi_1", 500, "succeeded"));
        books.refunds.extend((0..30).map(|n| at_stripe(&format!("re_x{n}"), "pi_x0", 1, "succeeded")));
        books.disputes.push(at_stripe("dp_1", "pi_2", 3998, "lost"));
        books.posts.len()
    };
    let (stray, recordable) =
        ("charge_without_order pi_stray", ["dispute dp_1", "missed_outcome pi_3", "unrecorded_refund re_a"]);
    assert_eq!(at.reconcile(json!({})).await, [&[stray][..], &recordable].concat());
    assert_eq!(
        at.reconcile(json!({"apply": true, "only_own": true})).await,
        recordable.map(|found| format!("{found} resolved"))
    );
    at.reaches(&refunded, "/refunded/amount", 500).await;
    at.reaches(&disputed, "/refundable/amount", 0).await;
    at.reaches(&held, "/captured/amount", 700).await;
    assert_eq!(at.reconcile(json!({"apply": true})).await, [stray]);
    assert_eq!(at.stripe.books().posts.len(), posts);

    // Staff refund the stray charge. The account then loses an intent, as another account would lack it.
    at.stripe.books().refunds.push(at_stripe("re_b", "pi_stray", 900, "succeeded"));
    at.stripe.books().intents.remove(2);
    assert_eq!(at.reconcile(json!({"apply": true})).await, ["mismatch pi_3"]);
    at.shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reconciliation_refuses_wrong_input_and_reports_no_agreement_without_stripe() {
    let at = Setup::start(Kind::Stripe).await;
    for (field, value) in
        [("since", "yesterday"), ("since", "9999-01-01T00:00:00Z"), ("cursor", "99"), ("cursor", "0:x")]
    {
        let (status, _, named) = at.shop.send("POST", ROUTE).json(&json!({field: value})).problem().await;
        assert_eq!((status, named.as_str()), (422, field));
    }
    at.paid(&payment(700, "USD", "pm_ok")).await;
    at.stripe.books().lookups_fail = true;
    at.shop.send("POST", ROUTE).json(&json!({})).await_answer().await.is(429);
    at.shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn internal_error_at_stripe_drops_no_date_filter() {
    let at = Setup::start(Kind::Stripe).await;
    at.stripe.books().filters_fail = true;
    let mut page = at.shop.send("POST", ROUTE).json(&json!({})).await_answer().await;
    while page.body["has_more"] == true {
        let next = json!({"since": page.body["since"], "cursor": page.body["next_cursor"]});
        page = at.shop.send("POST", ROUTE).json(&next).await_answer().await;
    }
    page.is(429);
    at.shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn closed_inquiry_becomes_a_chargeback_only_if_stripe_says_so_now() {
    let at = Setup::start(Kind::Stripe).await;
    at.shop.stock("mug", 1).await;
    let path = at.confirmed(1).await;
    let [closed, lost] = ["warning_closed", "lost"].map(|status| at_stripe("dp_1", "pi_1", 999, status));
    at.event("charge.dispute.closed", &closed).await.is(200);
    for (now, status) in [(&closed, "won"), (&lost, "lost")] {
        at.stripe.books().disputes = vec![now.clone()];
        at.event("charge.dispute.closed", &lost).await.is(200);
        at.reaches(&path.replace("orders/ord_", "payments/pay_"), "/dispute/status", status).await;
    }
    at.reaches(&path, "/actions", json!(["close"])).await;
    at.post(&path, "resolve", &json!({"action": "close"})).await.is(200);
    assert_eq!(at.reaches(&path, "/status", "cancelled").await["refunded"]["amount"], 1000);

    // Staff pay the rest by transfer after a late win. Stripe has no record of that, and needs none.
    at.stripe.books().disputes[0]["status"] = "won".into();
    assert_eq!(at.reconcile(json!({"apply": true})).await, ["dispute dp_1 resolved"]);
    at.reaches(&path, "/amount_owed/amount", 999).await;
    at.post(&path, "resolve", &json!({"action": "refunded_outside"})).await.is(200);
    assert_eq!(at.reaches(&path, "/status", "cancelled").await["refunded"]["amount"], 1999);
    assert_eq!(at.reconcile(json!({})).await, [""; 0]);
    at.shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn inquiry_that_becomes_a_chargeback_is_found_by_an_event_or_by_a_reconciliation() {
    let at = Setup::start(Kind::Stripe).await;
    at.shop.stock("mug", 3).await;
    for (quantity, id, intent, has_event) in [(1, "dp_1", "pi_1", true), (2, "dp_2", "pi_2", false)] {
        let path = at.confirmed(quantity).await;
        at.event("charge.dispute.created", &at_stripe(id, intent, 999, "warning_needs_response")).await.is(200);
        at.reaches(&path, "/status", "needs_attention").await;
        at.post(&path, "resolve", &json!({"action": "acknowledge"})).await.is(200);
        let chargeback = at_stripe(id, intent, 999, "needs_response");
        at.stripe.books().disputes.push(chargeback.clone());
        if has_event {
            at.event("charge.dispute.updated", &chargeback).await.is(200);
        } else {
            assert_eq!(at.reconcile(json!({"apply": true})).await, ["dispute dp_2 resolved"]);
        }
        at.until(&path, |order| order["attention"].as_str().is_some_and(|why| why.contains("chargeback"))).await;
    }
    at.shop.stop().await;
}
