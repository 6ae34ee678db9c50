//! Refunds in the Dashboard, lost disputes, and goods that do not wait for money.

use super::{
    refunds::{account, euros, form},
    stripe::{Luck, Method, ORDER, PAYMENT, Shop},
};
use crate::{
    Order, Payment,
    gateway::stripe::reconcile::compare::found_charge,
    order::{Command, PaymentStatus, PaymentTrack, Refund, Status},
    payment,
    timeline::Timeline,
};
use serde_json::{Value, json};

/// A paid order of two mugs at 25.00 and a lamp at 80.00.
pub fn paid() -> Shop {
    let mut shop = unpaid();
    shop.settle();
    shop.receive_all();
    shop
}

pub fn unpaid() -> Shop {
    Shop::place(form(&[("mug", 2, 2500), ("lamp", 1, 8000)], json!([])), Method::Card)
}

pub fn act(shop: &mut Shop, route: &str, body: Value) {
    shop.request(route, body).expect("accepted");
    shop.settle();
}

pub fn mugs(quantity: u32) -> Value {
    json!({"items": [{"sku": "mug", "quantity": quantity}]})
}

/// The order's status, and what it shows as refunded and refundable.
pub fn shown(shop: &Shop) -> (Status, i64, i64) {
    let order = shop.order();
    (order.status, order.refunded.amount(), order.refundable.expect("an amount").amount())
}

/// An order with one shipped mug, which has come back. Its refund has failed.
pub fn with_failed_refund() -> Shop {
    let mut shop = paid();
    act(&mut shop, "ship", mugs(1));
    act(&mut shop, "return", mugs(1));
    shop.refund_becomes(0, "failed");
    shop.receive_all();
    assert_eq!(shown(&shop), (Status::NeedsAttention, 0, 10_500));
    shop
}

#[test]
fn dashboard_refund_counts_once_and_a_cancel_refunds_the_rest() {
    let mut shop = paid();
    shop.refund(2500, None, "pending");
    shop.refund_becomes(0, "succeeded");
    shop.events.extend(shop.events.clone());
    shop.receive_all();
    assert_eq!((shown(&shop), shop.payment().refunded), ((Status::Confirmed, 2500, 10_500), 2500));
    assert_eq!(shop.order().refunds[0].reason.as_deref(), Some("made at the gateway as re_0"));
    act(&mut shop, "cancel", json!({}));
    assert_eq!((shown(&shop), shop.refunded(), shop.refused.len()), ((Status::Cancelled, 13_000, 0), 13_000, 0));
}

#[test]
fn own_refund_counts_once_if_its_webhook_overtakes_the_response() {
    let mut shop = paid();
    shop.request("refund", json!({"amount": {"amount": 500, "currency": "EUR"}})).expect("paid");
    while shop.refunds.is_empty() {
        shop.deliver(0, Luck::Answered);
    }
    shop.receive_all();
    assert_eq!((shown(&shop).1, shop.payment().refunds.len(), shop.reconcile().len()), (500, 1, 0));
}

#[test]
fn failure_of_a_dashboard_refund_frees_its_amount_in_either_order_also_after_a_redaction() {
    for failure_is_first in [false, true] {
        let mut shop = paid();
        shop.refund(2500, None, "succeeded");
        let made = shop.events[0].clone();
        if !failure_is_first {
            shop.receive_all();
        }
        shop.world.ask::<Order>(ORDER, &Command::Redact(Timeline::default())).expect("settled");
        shop.refund_becomes(0, "failed");
        shop.events.reverse();
        shop.events.push(made);
        shop.receive_all();
        assert_eq!(
            (shown(&shop), shop.payment().refunded, shop.order().refunds.len()),
            ((Status::Confirmed, 0, 13_000), 0, 0)
        );
    }
}

#[test]
fn dashboard_refund_replaces_a_refund_that_has_failed() {
    let mut shop = with_failed_refund();
    shop.refund(1000, None, "succeeded");
    shop.receive_all();
    assert_eq!((shown(&shop).0, shop.order().returns[0].refund.amount()), (Status::NeedsAttention, 1500));
    shop.refund(1500, None, "succeeded");
    shop.receive_all();
    assert_eq!(shown(&shop), (Status::PartiallyFulfilled, 2500, 10_500));

    // The customer is owed the money again if that refund fails, too.
    shop.refund_becomes(2, "failed");
    shop.receive_all();
    assert_eq!(shown(&shop), (Status::NeedsAttention, 1000, 10_500));
    act(&mut shop, "resolve", json!({"action": "retry"}));
    assert_eq!((shown(&shop).0, shop.refunded()), (Status::PartiallyFulfilled, 2500));
}

#[test]
fn lost_dispute_leaves_nothing_to_refund_and_one_request_closes_the_order() {
    for (shipped, status, mugs_on_hand) in [
        (None, Status::Cancelled, 100),
        (Some(mugs(1)), Status::Fulfilled, 99),
        (Some(json!({})), Status::Fulfilled, 98),
    ] {
        let mut shop = paid();
        shipped.into_iter().for_each(|items| act(&mut shop, "ship", items));
        shop.dispute_becomes("needs_response");
        shop.dispute_becomes("lost");
        shop.receive_all();
        assert_eq!(shown(&shop), (Status::NeedsAttention, 0, 0));
        assert!(shop.request("ship", json!({})).is_err());
        act(&mut shop, "resolve", json!({"action": "close"}));
        assert_eq!(
            (shown(&shop), shop.order().attention, shop.world.levels("mug").on_hand),
            ((status, 0, 0), None, mugs_on_hand)
        );
        assert_eq!((shop.refunds.len(), shop.refused.len()), (0, 0), "Stripe is not asked for a refund");
    }
}

#[test]
fn dispute_that_is_won_after_the_order_was_closed_needs_attention() {
    let mut shop = paid();
    shop.dispute_becomes("lost");
    shop.receive_all();
    act(&mut shop, "resolve", json!({"action": "close"}));
    shop.dispute_becomes("won");
    shop.receive_all();
    assert_eq!((shown(&shop).0, shop.refunded()), (Status::NeedsAttention, 0));
    act(&mut shop, "resolve", json!({"action": "retry"}));
    assert_eq!(shown(&shop), (Status::Cancelled, 13_000, 0));
}

#[test]
fn reconciliation_tells_an_order_of_a_loss_from_before_format_4() {
    let mut shop = paid();
    shop.dispute_becomes("lost");
    let dispute = shop.dispute.as_ref().and_then(crate::gateway::stripe::records::dispute).expect("a dispute");
    let old =
        payment::Command::GatewayNotified { authorization: "pi_1".into(), notice: payment::Notice::Disputed(dispute) };
    shop.world.ask::<Payment>(PAYMENT, &old).expect("accepted");
    shop.settle();
    assert_eq!((shown(&shop).2, shop.reconcile().len()), (13_000, 1));
    shop.settle();
    assert_eq!((shown(&shop).2, shop.reconcile().len()), (0, 0));
}

#[test]
fn status_that_comes_back_is_not_announced_again() {
    let mut shop = paid();
    shop.dispute_becomes("needs_response");
    shop.dispute_becomes("won");
    shop.receive_all();
    assert_eq!(shop.announced(), ["created", "reserved", "authorized", "confirmed", "needs_attention", "resumed"]);
}

#[test]
fn failed_refund_stops_no_shipment_return_or_cancellation() {
    let mut shop = with_failed_refund();
    act(&mut shop, "ship", mugs(1));
    act(&mut shop, "return", mugs(1));
    assert_eq!(
        (shown(&shop), shop.order().returns[0].refund_status),
        ((Status::NeedsAttention, 2500, 8000), Refund::Declined)
    );
    assert!(shop.request("return", json!({})).is_err(), "the lamp is not shipped");
    act(&mut shop, "cancel", json!({"items": [{"sku": "lamp", "quantity": 1}]}));
    act(&mut shop, "resolve", json!({"action": "retry"}));
    assert_eq!(shown(&shop), (Status::Returned, 13_000, 0));
    let goods: Vec<_> = shop.announced().into_iter().skip(4).filter(|name| *name != "needs_attention").collect();
    let twice = ["partially_fulfilled", "partially_returned"];
    assert_eq!(goods, [&twice[..], &twice[..], &["returned", "updated", "resumed"]].concat());
}

#[test]
fn last_shipment_after_a_return_is_announced_as_fulfilled() {
    let mut shop = paid();
    act(&mut shop, "ship", mugs(2));
    act(&mut shop, "return", mugs(1));
    assert_eq!(shown(&shop), (Status::PartiallyFulfilled, 2500, 10_500));
    act(&mut shop, "ship", json!({}));
    assert_eq!((shown(&shop).0, shop.announced().pop()), (Status::PartiallyReturned, Some("fulfilled")));
}

#[test]
fn order_that_is_placed_again_after_a_restore_takes_its_recorded_charge() {
    for (amount, status, track) in
        [(13_000, Status::Confirmed, PaymentTrack::PartiallyRefunded), (999, Status::Cancelled, PaymentTrack::Declined)]
    {
        let mut shop = unpaid();
        (shop.intent["status"], shop.intent["amount"]) = ("succeeded".into(), amount.into());
        shop.intent["amount_received"] = amount.into();
        shop.intent["metadata"] = json!({"payment_id": PAYMENT, "order_id": ORDER, "quorate_shop": "shop"});
        assert_eq!(found_charge(&shop.intent, "another shop", 1), None);
        let (id, found) = found_charge(&shop.intent, "shop", 1).expect("our charge");
        shop.world.ask::<Payment>(&id, &payment::Command::Record(Box::new(found))).expect("accepted");
        shop.refund(500, Some("pay_1:refund-2"), "succeeded");
        assert_eq!(shop.reconcile().len(), 1);
        shop.settle();
        assert_eq!((shop.order().status, shop.order().payment_status), (status, PaymentStatus::Track(track)));
        if status == Status::Confirmed {
            act(&mut shop, "refund", json!({"amount": {"amount": 500, "currency": "EUR"}}));
            assert_eq!(
                (shown(&shop).1, &shop.refunds[1]["metadata"]["operation_key"]),
                (1000, &json!("pay_1:refund-3"))
            );
        }
    }
}

#[test]
fn chosen_refund_of_a_whole_cancellation_keeps_a_fee() {
    let mut shop = paid();
    act(&mut shop, "cancel", json!({"refund": euros(12_000), "reason": "too late"}));
    assert_eq!((shown(&shop), shop.refunded()), ((Status::Cancelled, 12_000, 1_000), 12_000));
    assert_eq!(shop.order().reason.expect("a reason").detail, "too late");
    assert_eq!((shop.world.levels("mug").on_hand, &shop.announced()[4..]), (100, &["cancelled", "updated"][..]));
    assert!(shop.request("ship", json!({})).is_err() && shop.request("cancel", json!({})).is_err());

    // The retry of a refund that has failed keeps the fee, too.
    shop.refund_becomes(0, "failed");
    shop.receive_all();
    assert_eq!(account(&shop.world), [13_000, 0, 0, 0, 0, 12_000]);
    act(&mut shop, "resolve", json!({"action": "retry"}));
    assert_eq!(shown(&shop), (Status::Cancelled, 12_000, 1_000));
    act(&mut shop, "refund", json!({}));
    assert_eq!(shown(&shop), (Status::Cancelled, 13_000, 0));
}

#[test]
fn chosen_refund_needs_a_confirmed_order_and_its_money() {
    assert!(unpaid().request("cancel", json!({"refund": euros(0)})).is_err());
    let mut shop = paid();
    assert!(shop.request("cancel", json!({"refund": euros(13_001)})).is_err());
    act(&mut shop, "cancel", json!({"items": mugs(1)["items"], "refund": euros(2_000)}));
    assert_eq!(shown(&shop), (Status::Confirmed, 2_000, 11_000));
    shop.request("cancel", json!({"refund": euros(11_000)})).expect("confirmed");
    assert_eq!((shown(&shop).0, account(&shop.world)), (Status::Compensating, [13_000, 0, 2_000, 0, 0, 11_000]));
}

#[test]
fn units_that_were_refunded_in_the_dashboard_are_not_refunded_again() {
    for route in ["cancel", "return"] {
        // The refunds in the Dashboard, the first request's `refund`, and Stripe's refunds after each mug.
        for (in_dashboard, chosen, expected) in [
            (&[2_500][..], Value::Null, [2_500, 5_000]),
            (&[2_500], euros(0), [2_500, 5_000]),
            (&[2_500, 2_500], Value::Null, [5_000, 5_000]),
            (&[1_000, 1_500], Value::Null, [2_500, 5_000]),
            (&[300, 2_500], Value::Null, [2_800, 5_300]),
            (&[300], Value::Null, [2_800, 5_300]),
        ] {
            let mut shop = paid();
            if route == "return" {
                act(&mut shop, "ship", json!({}));
            }
            in_dashboard.iter().for_each(|amount| _ = shop.refund(*amount, None, "succeeded"));
            shop.receive_all();
            let refunded = [chosen, Value::Null].map(|refund| {
                act(&mut shop, route, json!({"items": mugs(1)["items"], "refund": refund}));
                shop.refunded()
            });
            assert_eq!(refunded, expected, "{route} after {in_dashboard:?}");
        }
    }
}

#[test]
fn cancellation_that_refunds_the_last_money_holds_the_other_units() {
    let mut shop = paid();
    shop.refund(11_000, None, "succeeded");
    shop.receive_all();
    act(&mut shop, "cancel", mugs(1));
    assert_eq!(shown(&shop), (Status::NeedsAttention, 13_000, 0));
    assert!(shop.request("ship", json!({})).is_err());
}
