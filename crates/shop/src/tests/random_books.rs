//! The requests of `random_refunds`, with all that staff, banks and customers do at Stripe meanwhile: refunds in the
//! Dashboard, disputes, late failures and slow payments. Webhooks are lost, repeated and out of order. After a
//! reconciliation, order, payment and Stripe agree, and no more has gone back than was paid.

use super::{
    random_refunds::{orders, staff_requests},
    refunds::{account, exported_account},
    stripe::{Luck, Method, ORDER, PAYMENT, Shop},
};
use crate::{Order, Payment, order::Status};
use proptest::{
    collection::vec,
    prelude::*,
    sample::{Index, select},
    test_runner::{RngSeed, TestRunner},
};
use serde_json::{Value, json};
use std::{cell::RefCell, collections::BTreeSet};

const MINUTE_MS: u64 = 60_000;

#[derive(Debug, Clone)]
enum Step {
    Request(&'static str, Value),
    Deliver(Index, Luck),
    /// Delivers all messages.
    Settle,
    Wait(u64),
    /// A webhook arrives. If the flag is set, it arrives again later.
    Webhook(Index, bool),
    WebhookLost(Index),
    Intent(&'static str),
    /// Staff refund this many percent of what Stripe has left.
    Dashboard(i64, &'static str),
    Refund(Index, &'static str),
    Dispute(&'static str),
    /// It runs beside everything else.
    Reconcile,
}

fn step() -> impl Strategy<Value = Step> {
    let luck = prop_oneof![6 => Just(Luck::Answered), 1 => select(vec![Luck::Slow, Luck::ResponseLost]), 1 => select(vec![Luck::ResponseLost, Luck::Unreachable])];
    let at_stripe = prop_oneof![
        4 => select(vec!["succeeded", "succeeded", "succeeded", "processing", "canceled"]).prop_map(Step::Intent),
        4 => (select(vec![10, 50, 100]), select(vec!["succeeded", "pending"])).prop_map(|(part, status)| Step::Dashboard(part, status)),
        4 => (any::<Index>(), select(vec!["succeeded", "failed", "failed"])).prop_map(|(at, status)| Step::Refund(at, status)),
        1 => select(vec!["warning_needs_response", "needs_response", "lost", "lost", "won"]).prop_map(Step::Dispute),
    ];
    prop_oneof![
        8 => staff_requests().prop_map(|(route, body)| Step::Request(route, body)),
        8 => (any::<Index>(), luck).prop_map(|(at, luck)| Step::Deliver(at, luck)),
        3 => Just(Step::Settle),
        2 => select(vec![6_000, MINUTE_MS, 20 * MINUTE_MS]).prop_map(Step::Wait),
        6 => (any::<Index>(), any::<bool>()).prop_map(|(at, repeats)| Step::Webhook(at, repeats)),
        2 => any::<Index>().prop_map(Step::WebhookLost),
        7 => at_stripe,
        1 => Just(Step::Reconcile),
    ]
}

fn take(shop: &mut Shop, step: Step) {
    let (messages, events, refunds) = (shop.world.kit.messages().len(), shop.events.len(), shop.refunds.len());
    match step {
        // Staff who also refund in the Dashboard would pay twice, so they pay outside only at the end.
        Step::Request(_, body) if body["action"] == "refunded_outside" => {}
        // A request that does not fit the order is refused, and changes nothing.
        Step::Request(route, body) => _ = shop.request(route, body),
        Step::Deliver(at, luck) if messages > 0 => shop.deliver(at.index(messages), luck),
        Step::Settle => shop.settle(),
        Step::Wait(ms) => shop.world.advance(ms),
        Step::Webhook(at, repeats) if events > 0 => {
            let event = shop.events.remove(at.index(events));
            shop.receive(&event);
            shop.events.extend(repeats.then_some(event));
        }
        Step::WebhookLost(at) if events > 0 => _ = shop.events.remove(at.index(events)),
        Step::Intent(status) => shop.intent_becomes(status),
        Step::Dashboard(percent, status) => {
            _ = shop.refund(((shop.paid() - shop.refunded()) * percent / 100).max(1), None, status)
        }
        Step::Refund(at, status) if refunds > 0 => shop.refund_becomes(at.index(refunds), status),
        Step::Dispute(status) => shop.dispute_becomes(status),
        Step::Reconcile => _ = shop.reconcile(),
        Step::Deliver(..) | Step::Webhook(..) | Step::WebhookLost(_) | Step::Refund(..) => {}
    }
    let order = shop.world.order(ORDER);
    assert_eq!(
        order.status == Status::NeedsAttention,
        !crate::order::Resolution::possible(order).is_empty(),
        "no way out: {order:?}"
    );
}

/// Stripe decides all that is open, and the shop ends what it has begun. No webhook arrives.
fn calm_down(shop: &mut Shop) {
    for _ in 0..2 {
        shop.settle();
        shop.intent_becomes("succeeded");
        for at in 0..shop.refunds.len() {
            if shop.refunds[at]["status"] == "pending" {
                shop.refund_becomes(at, "succeeded");
            }
        }
        shop.wait(30 * MINUTE_MS);
    }
}

/// `repaid` is the money that staff have paid back without Stripe.
fn check_agreement(shop: &mut Shop, repaid: i64) -> Result<(), TestCaseError> {
    prop_assert_eq!(shop.reconcile(), [""; 0]);
    let (order, payment) = (shop.order(), shop.payment());
    let refunded = shop.refunded() + repaid;
    prop_assert_eq!((payment.captured, payment.refunded, payment.refunds.pending_amount()), (shop.paid(), refunded, 0));
    prop_assert_eq!(order.refunded.amount(), refunded);
    let left = (shop.paid() - refunded - shop.charged_back()).max(0);
    prop_assert_eq!(payment.refundable(), left);
    let [paid, credited, shown_as_refunded, lost, due, owed] = account(&shop.world);
    prop_assert_eq!([paid, credited, shown_as_refunded, due], [shop.paid(), 0, refunded, 0]);
    prop_assert_eq!(exported_account(&shop.world), account(&shop.world));
    prop_assert_eq!(lost, shop.charged_back().min(paid));
    prop_assert_eq!(order.refundable.map(|refundable| refundable.amount() + owed), Some(left));
    Ok(())
}

/// Takes the first or the last of the order's actions until it has none. Returns the money that staff have paid back.
fn resolve(shop: &mut Shop, takes_last: bool) -> i64 {
    let mut repaid = 0;
    for _ in 0..5 {
        let order = json!(shop.order());
        let Some(actions) = order["actions"].as_array() else { return repaid };
        let action = &actions[if takes_last { actions.len() - 1 } else { 0 }];
        if action == "refunded_outside" {
            repaid += order["amount_owed"]["amount"].as_i64().expect("an amount");
        }
        shop.request("resolve", json!({"action": action})).expect("the order has offered it");
        shop.settle();
    }
    panic!("the order still needs attention: {:?}", shop.order());
}

fn check_books(mut shop: Shop, steps: Vec<Step>, has_begun: bool, pays_outside: bool) -> Result<Shop, TestCaseError> {
    if has_begun {
        shop.settle();
    }
    steps.into_iter().for_each(|step| take(&mut shop, step));
    if shop.dispute.as_ref().is_some_and(|dispute| dispute["status"] != "lost") {
        shop.dispute_becomes("won");
    }
    calm_down(&mut shop);

    let before = shop.refunds.clone();
    shop.reconcile();
    shop.settle();
    check_agreement(&mut shop, 0)?;
    // The webhooks that are still on their way, and the reports that were put off, change nothing any more.
    shop.events.reverse();
    shop.receive_all();
    shop.wait(30 * MINUTE_MS);
    check_agreement(&mut shop, 0)?;
    prop_assert_eq!(&shop.refunds, &before, "a reconciliation moves no money");

    // Staff give back everything that is left. Each request starts from the right amount, so Stripe refuses none.
    let refused = shop.refused.len();
    let owed = (shop.paid() - shop.charged_back()).max(shop.refunded());
    let repaid = resolve(&mut shop, pays_outside);
    for route in ["cancel", "return", "refund"] {
        _ = shop.request(route, json!({}));
        shop.settle();
    }
    check_agreement(&mut shop, repaid)?;
    prop_assert_eq!(shop.refused.len(), refused);
    prop_assert!(
        shop.order().status.is_settled() && shop.order().status != Status::NeedsAttention,
        "{:?}",
        shop.order()
    );
    prop_assert_eq!(shop.refunded() + repaid, owed, "the shop keeps nothing, and repeats no chargeback");
    prop_assert!(shop.announced().iter().filter(|name| **name == "confirmed").count() <= 1);
    shop.world.kit.check_histories();
    Ok(shop)
}

#[test]
fn books_agree_with_stripes_after_a_reconciliation() {
    let config = ProptestConfig {
        cases: 500,
        rng_seed: RngSeed::Fixed(50),
        failure_persistence: None,
        ..ProptestConfig::default()
    };
    let methods =
        select(vec![Method::Card, Method::Card, Method::Card, Method::Confirmed, Method::Debit, Method::Voucher]);
    let seen = RefCell::new(BTreeSet::new());
    let lives =
        (orders(), methods, vec(step(), 0..90), prop::bool::weighted(0.85), select(vec![30, 100, 105]), any::<bool>());
    let result =
        TestRunner::new(config).run(&lives, |(order, method, steps, has_begun, disputed_percent, pays_outside)| {
            let shop = Shop { disputed_percent, ..Shop::place(order, method) };
            let kit = check_books(shop, steps, has_begun, pays_outside)?.world.kit;
            let of_order = kit.events::<Order>(ORDER).into_iter().map(|event| json!(event.fact));
            let facts = of_order.chain(kit.events::<Payment>(PAYMENT).into_iter().map(|event| json!(event.fact)));
            seen.borrow_mut().extend(facts.map(|fact| crate::history::parts(&fact).expect("a fact").0));
            Ok(())
        });
    result.unwrap_or_else(|failure| panic!("{failure}"));
    let rare = [
        "customer_confirmed",
        "refunded_at_gateway",
        "refund_reduced",
        "refund_total_changed",
        "refund_failed_late",
        "reversal_failed",
        "dispute_lost",
        "dispute_closed",
        "reversal_skipped",
        "refund_unknown",
        "charged_back",
        "refunded_outside",
        "refund_chosen",
        "rest_written_off",
        "stock_written_off",
        "fulfillment_undone",
        "inquiry_opened",
    ];
    for name in rare {
        assert!(seen.borrow().contains(name), "no case has reached {name}");
    }
}
