//! The ways out of `needs_attention`, and the states and amounts of a dispute. The order has two mugs at 25.00 and a lamp
//! at 80.00.

use super::{
    outside::{act, mugs, paid, shown, unpaid, with_failed_refund},
    refunds::account,
    stripe::{Luck, Method, Shop},
};
use crate::{
    gateway::stripe::records,
    order::Status,
    payment::{DisputeStatus, Report},
};
use serde_json::{Value, json};

pub fn resolve(shop: &mut Shop, action: &str) {
    act(shop, "resolve", json!({"action": action}));
}

pub fn actions(shop: &Shop) -> Value {
    json!(shop.order())["actions"].take()
}

fn dispute(shop: &mut Shop, percent: i64, status: &str) {
    shop.disputed_percent = percent;
    shop.dispute_becomes(status);
    shop.receive_all();
}

#[test]
fn each_status_at_stripe_has_its_meaning() {
    use DisputeStatus::{Lost, Open, Won};
    let read = |status: &str, case: &str| {
        let object = json!({"id": "dp_1", "status": status, "payment_method_details": {"card": {"case_type": case}}});
        records::dispute(&object).expect("a dispute").status
    };
    for stage in ["warning_", "", "appeal_"] {
        assert_eq!(["needs_response", "under_review"].map(|step| read(&format!("{stage}{step}"), "")), [Open; 2]);
    }
    assert_eq!(["won", "warning_closed", "lost"].map(|status| read(status, "")), [Won, Won, Lost]);
    assert_eq!(["block", "resolution"].map(|case| read("prevented", case)), [Won, Lost]);
}

#[test]
fn strict_cancel_of_a_disputed_order_cancels_it() {
    for (outcome, refunded) in [("lost", 0), ("won", 13_000)] {
        let mut shop = paid();
        dispute(&mut shop, 100, "needs_response");
        assert_eq!(actions(&shop), json!(["acknowledge"]));
        assert!(shop.request("resolve", json!({"action": "retry"})).is_err());
        act(&mut shop, "cancel", json!({"strict": true}));
        assert!(shop.request("ship", json!({})).is_err() && shop.request("cancel", json!({"strict": true})).is_err());
        assert_eq!(actions(&shop), json!(["retry"]), "the bank may still pay the customer");
        dispute(&mut shop, 100, outcome);
        if outcome == "won" {
            resolve(&mut shop, "retry");
        }
        assert_eq!((shown(&shop).0, shop.refunded()), (Status::Cancelled, refunded));
    }
}

#[test]
fn retry_acknowledges_no_dispute() {
    let mut shop = with_failed_refund();
    dispute(&mut shop, 100, "needs_response");
    resolve(&mut shop, "retry");
    assert_eq!(actions(&shop), json!(["retry", "acknowledge"]));
}

#[test]
fn closing_refunds_what_the_chargeback_does_not_cover() {
    for (shipped, percent, refunded) in [(0, 10, 11_700), (2, 10, 6_700), (2, 70, 0), (0, 105, 0)] {
        let mut shop = paid();
        if shipped > 0 {
            act(&mut shop, "ship", mugs(shipped));
        }
        dispute(&mut shop, percent, "lost");
        resolve(&mut shop, "close");
        assert_eq!((shop.refunded(), shown(&shop).1, actions(&shop)), (refunded, refunded, Value::Null));

        // After a late win, the shop keeps only the price of the shipped mugs.
        dispute(&mut shop, percent, "won");
        resolve(&mut shop, "retry");
        assert_eq!((shop.refunded(), actions(&shop)), (13_000 - 2_500 * i64::from(shipped), Value::Null));
    }
}

#[test]
fn lost_disputes_add_up_and_an_appeal_changes_nothing() {
    let mut shop = paid();
    for (id, status, amount, refundable) in [
        ("dp_1", "lost", 1_000, 12_000),
        ("dp_1", "appeal_under_review", 1_000, 12_000),
        ("dp_2", "lost", 2_000, 10_000),
        ("dp_2", "lost", 1_500, 10_500),
        ("dp_1", "won", 1_000, 11_500),
    ] {
        let object = json!({"id": id, "status": status, "amount": amount, "currency": "eur"});
        shop.report(Report::Dispute { dispute: records::dispute(&object).expect("a dispute"), is_current: true });
        shop.settle();
        assert_eq!(shown(&shop), (Status::NeedsAttention, 0, refundable));
    }
}

#[test]
fn money_that_staff_have_paid_back_is_not_refunded_again() {
    let mut shop = paid();
    act(&mut shop, "cancel", mugs(1));
    shop.refund_becomes(0, "failed");
    shop.receive_all();
    resolve(&mut shop, "refunded_outside");
    assert_eq!((shown(&shop), shop.refunded()), ((Status::Confirmed, 2_500, 10_500), 0));
    act(&mut shop, "cancel", json!({"strict": true}));
    assert_eq!((shown(&shop), shop.refunded()), ((Status::Cancelled, 13_000, 0), 10_500));
}

#[test]
fn refund_with_an_unknown_outcome_can_only_be_retried() {
    for body in [mugs(1), json!({})] {
        let mut shop = paid();
        shop.request("cancel", body).expect("confirmed");
        while shown(&shop).0 != Status::NeedsAttention {
            shop.world.advance(60_000);
            shop.deliver(0, Luck::Unreachable);
        }
        assert_eq!(actions(&shop), json!(["retry"]));
    }
}

#[test]
fn order_whose_void_is_declined_owes_nothing() {
    let mut shop = Shop { method: Method::Confirmed, ..unpaid() };
    shop.settle();
    shop.intent["status"] = "processing".into();
    act(&mut shop, "cancel", json!({"strict": true}));
    assert_eq!(actions(&shop), json!(["retry"]));
    assert_eq!(json!(shop.order())["amount_owed"]["amount"].as_i64().unwrap_or(0), 0);
}

#[test]
fn chargeback_replaces_a_refund_that_is_declined_after_it() {
    let mut shop = paid();
    shop.request("cancel", mugs(1)).expect("confirmed");
    shop.disputed_percent = 10;
    shop.dispute_becomes("needs_response");
    while shop.refused.is_empty() {
        shop.deliver(0, Luck::ResponseLost);
    }
    dispute(&mut shop, 10, "lost");
    shop.wait(60_000);
    shop.settle();
    assert_eq!(json!(shop.order())["amount_owed"]["amount"], 2_500 - 1_300);
}

#[test]
fn inquiry_that_becomes_a_chargeback_holds_the_order_again_and_only_once() {
    for has_webhook in [true, false] {
        let mut shop = paid();
        shop.dispute_becomes("warning_needs_response");
        let inquiry = shop.events.clone();
        shop.receive_all();
        resolve(&mut shop, "acknowledge");
        shop.dispute_becomes("needs_response");
        let chargeback = shop.events.clone();
        if has_webhook {
            shop.receive_all();
        }
        assert_eq!(shop.reconcile().len(), usize::from(!has_webhook));
        shop.settle();
        assert!(shop.order().attention.is_some_and(|text| text.contains("chargeback")));
        assert!(shop.request("ship", json!({})).is_err());

        resolve(&mut shop, "acknowledge");
        shop.events = [inquiry, chargeback.clone(), chargeback].concat();
        shop.receive_all();
        assert_eq!((shown(&shop).0, shop.reconcile().len()), (Status::Confirmed, 0));
    }
}

/// A paid order whose cancellation was refunded. The refund has then failed for this reason.
fn failed_for(reason: &str, cancellation: Value) -> Shop {
    let mut shop = paid();
    act(&mut shop, "cancel", cancellation);
    shop.refunds[0]["failure_reason"] = reason.into();
    shop.refund_becomes(0, "failed");
    shop.receive_all();
    shop
}

/// The first seven are the values of `failure_reason` in Stripe's guide to refunds. The others are its error codes.
#[test]
fn staff_may_pay_a_failed_refund_only_if_nobody_else_does() {
    for (reason, may_pay) in [
        ("charge_for_pending_refund_disputed", false),
        ("declined", true),
        ("expired_or_canceled_card", true),
        ("insufficient_funds", true),
        ("lost_or_stolen_card", true),
        ("merchant_request", true),
        ("unknown", true),
        ("charge_already_refunded", false),
        ("charge_disputed", false),
        ("charge_not_refundable", true),
        ("refund_disputed_payment", false),
    ] {
        for cancellation in [mugs(1), json!({})] {
            let expected = if may_pay { json!(["retry", "refunded_outside"]) } else { json!(["retry"]) };
            assert_eq!(actions(&failed_for(reason, cancellation)), expected, "{reason}");
        }
    }
}

#[test]
fn staff_may_not_pay_a_failed_refund_while_a_dispute_is_open() {
    for cancellation in [mugs(1), json!({})] {
        let mut shop = failed_for("expired_or_canceled_card", cancellation);
        dispute(&mut shop, 100, "needs_response");
        assert!(shop.request("resolve", json!({"action": "refunded_outside"})).is_err());
        dispute(&mut shop, 100, "lost");
        assert_eq!(account(&shop.world), [13_000, 0, 0, 13_000, 0, 0]);
    }
}
