//! Payments that take longer than an order waits for its customer.

use super::{
    refunds::form,
    stripe::{Luck, Method, Shop},
};
use crate::order::{PaymentStatus, PaymentTrack, RESERVATION_TTL_MS, Status};
use serde_json::json;

const DAY_MS: u64 = 86_400_000;

fn waiting(method: Method) -> Shop {
    let mut shop = Shop::place(form(&[("mug", 1, 2500)], json!([])), method);
    shop.settle();
    shop
}

fn shown(shop: &Shop) -> (Status, PaymentTrack) {
    let PaymentStatus::Track(payment) = shop.order().payment_status else { panic!("nothing is due") };
    (shop.order().status, payment)
}

#[test]
fn customer_who_confirms_in_time_keeps_the_order_without_a_webhook() {
    for (outcome, status) in [("succeeded", Status::Confirmed), ("canceled", Status::Cancelled)] {
        let mut shop = waiting(Method::Confirmed);
        shop.intent_becomes("processing");
        // The order's deadline comes before the payment's next query.
        shop.world.advance(RESERVATION_TTL_MS + 1000);
        shop.wait(DAY_MS);
        assert_eq!(shown(&shop), (Status::Reserved, PaymentTrack::Authorizing));
        shop.intent_becomes(outcome);
        shop.wait(DAY_MS);
        assert_eq!((shown(&shop).0, shop.refunded()), (status, 0));
    }
}

#[test]
fn customer_who_does_not_confirm_loses_the_order() {
    let mut shop = waiting(Method::Confirmed);
    shop.wait(RESERVATION_TTL_MS - 1000);
    assert_eq!(shown(&shop), (Status::Reserved, PaymentTrack::RequiresAction));
    shop.wait(2000);
    assert_eq!((shown(&shop), &shop.intent["status"]), ((Status::Expired, PaymentTrack::Voided), &json!("canceled")));
}

#[test]
fn voucher_keeps_its_order_until_stripe_decides() {
    for (outcome, status) in [("succeeded", Status::Confirmed), ("canceled", Status::Cancelled)] {
        let mut shop = waiting(Method::Voucher);
        shop.wait(DAY_MS);
        assert_eq!(shown(&shop), (Status::Reserved, PaymentTrack::RequiresAction));
        shop.intent_becomes(outcome);
        shop.receive_all();
        assert_eq!(shown(&shop).0, status);
    }
}

#[test]
fn debit_keeps_its_order_while_stripe_is_unreachable() {
    let mut shop = waiting(Method::Debit);
    for _ in 0..10 {
        shop.world.advance(DAY_MS);
        while !shop.world.kit.messages().is_empty() {
            shop.deliver(0, Luck::Unreachable);
        }
    }
    assert_eq!(shown(&shop), (Status::Reserved, PaymentTrack::Authorizing));
    shop.intent_becomes("succeeded");
    assert_eq!(shop.reconcile().len(), 1);
    shop.settle();
    assert_eq!(shown(&shop), (Status::Confirmed, PaymentTrack::Captured));
}

#[test]
fn only_an_undecided_debit_or_voucher_is_slow() {
    assert!(!waiting(Method::Confirmed).payment().is_slow());
    for method in [Method::Debit, Method::Voucher] {
        let mut shop = waiting(method);
        assert!(shop.payment().is_slow());
        shop.intent_becomes("succeeded");
        shop.receive_all();
        assert!(!shop.payment().is_slow());
    }
}
