//! Behaviour of the order's saga.

use super::{
    gateway::{Balance, Mood},
    new_order,
    world::World,
};
use crate::{
    OrderView, PaymentView,
    order::{self, Order, PaymentTrack, Rejection, Reply, Status, StockTrack, payment_id},
    payment::{self, Payment},
    stock::{self, Answer, Stock},
};
use quorate_entity::Entity;

/// A world with five of each of two SKUs and one placed order.
fn placed(lines: &[(&str, i64)]) -> World {
    let mut world = World::new();
    for sku in ["apple", "bread"] {
        world.put_stock(sku, 5).expect("put");
    }
    world.ask::<Order>("ord_1", &order::Command::Place(Box::new(new_order(lines)))).expect("placed");
    world
}

/// Delivers messages, oldest first, until the order has this status.
fn until(world: &mut World, status: Status) {
    for _ in 0..100 {
        if world.order("ord_1").status == status {
            return;
        }
        world.deliver(0, Mood::Approve);
    }
    panic!("the order is {}, never became {status}", world.order("ord_1").status);
}

fn cancel(world: &mut World) -> Result<Reply, Rejection> {
    world.ask::<Order>("ord_1", &order::Command::Cancel { reason: "no longer needed".into() })
}

fn ended(world: &mut World, status: Status, code: &str) {
    world.run_to_the_end();
    let order = world.order("ord_1");
    assert_eq!((order.status, order.stock), (status, StockTrack::Clear));
    assert_eq!(order.ending.as_ref().map(|e| e.reason.code.as_str()), Some(code));
    assert_eq!(world.verdict(), Ok(()));
}

#[test]
fn an_order_is_reserved_authorized_and_confirmed() {
    let mut world = placed(&[("bread", 1), ("apple", 2), ("bread", 1)]);
    world.settle(Mood::Approve);
    let mut state = order::OrderState::default();
    let mut seen = Vec::new();
    for event in &world.kit.events::<Order>("ord_1") {
        Order::evolve(&mut state, event);
        if seen.last() != Some(&state.status) {
            seen.push(state.status);
        }
    }
    assert_eq!(seen, [Status::Pending, Status::Reserved, Status::Authorized, Status::Confirmed]);
    // Two SKUs after merging, sorted.
    let legs: Vec<_> = world.order("ord_1").reservations.iter().map(|r| (r.sku.as_str(), r.quantity)).collect();
    assert_eq!(legs, [("apple", 2), ("bread", 2)]);
    assert_eq!((world.levels("apple").on_hand, world.levels("apple").committed), (3, 2));
    assert_eq!(world.balance("ord_1"), Balance { held: 0, captured: 400, refunded: 0 });
    world.run_to_the_end();
    assert_eq!(world.verdict(), Ok(()));
}

#[test]
fn an_order_of_one_sku_takes_seven_replicated_hops() {
    let mut world = placed(&[("apple", 1)]);
    let mut hops = 1;
    while !world.kit.messages().is_empty() {
        // Only the result of a job is a proposal, not its execution.
        hops += usize::from(world.kit.messages()[0].task().is_none());
        world.deliver(0, Mood::Approve);
    }
    assert_eq!((world.order("ord_1").status, hops), (Status::Confirmed, 7));
}

#[test]
fn without_stock_the_order_is_rejected_and_nothing_is_charged() {
    let mut world = placed(&[("apple", 6)]);
    ended(&mut world, Status::Rejected, "insufficient-stock");
    assert!(world.kit.states::<Payment>().is_empty());
}

#[test]
fn a_refused_leg_releases_the_legs_before_it() {
    let mut world = placed(&[("apple", 2), ("bread", 6)]);
    world.deliver(0, Mood::Approve);
    assert_eq!(world.levels("apple").reserved, 2);
    ended(&mut world, Status::Rejected, "insufficient-stock");
    assert_eq!(world.levels("apple").reserved, 0);
}

#[test]
fn an_unknown_sku_rejects_the_order() {
    ended(&mut placed(&[("apple", 1), ("durian", 1)]), Status::Rejected, "unknown-sku");
}

#[test]
fn a_declined_card_releases_the_stock_and_cancels() {
    let mut world = placed(&[("apple", 2)]);
    until(&mut world, Status::Reserved);
    world.settle(Mood::Decline("card_declined"));
    ended(&mut world, Status::Cancelled, "payment-declined");
    assert_eq!(world.order("ord_1").payment, PaymentTrack::Declined);
    assert_eq!(world.levels("apple").available(), 5);
}

#[test]
fn an_order_that_costs_nothing_needs_no_payment() {
    let mut world = World::new();
    world.put_stock("sample", 5).expect("put");
    let mut free = new_order(&[("sample", 2)]);
    free.items[0].unit_price = 0;
    free.payment_method = String::new();
    world.ask::<Order>("ord_1", &order::Command::Place(Box::new(free))).expect("placed");
    world.settle(Mood::Away);
    let order = world.order("ord_1");
    assert_eq!((order.status, order.payment), (Status::Confirmed, PaymentTrack::NotRequired));
    assert_eq!(OrderView::of("ord_1", order, 1).expect("exists").payment_id, None);
    assert!(world.kit.states::<Payment>().is_empty() && world.gateway.ledger.operations.is_empty());
    cancel(&mut world).expect("confirmed can be cancelled");
    ended(&mut world, Status::Cancelled, "requested");
    assert_eq!(world.levels("sample").available(), 5);
}

/// An order whose customer has been asked to confirm the payment.
fn unconfirmed() -> World {
    let mut world = placed(&[("apple", 1)]);
    until(&mut world, Status::Reserved);
    world.settle(Mood::Unconfirmed);
    let order = world.order("ord_1");
    assert_eq!((order.status, order.payment), (Status::Reserved, PaymentTrack::RequiresAction));
    assert!(OrderView::of("ord_1", order, 1).expect("exists").is_settled(), "the customer must hear of it now");
    let payment = PaymentView::of("pay_1", world.payment_of("ord_1"), 1).expect("exists");
    assert!(payment.next_action.is_some_and(|action| action.url.is_some()));
    world
}

#[test]
fn an_order_goes_on_when_its_customer_has_confirmed_the_payment() {
    let mut world = unconfirmed();
    for _ in 0..5 {
        world.advance(30_000);
        // A query without an answer changes nothing.
        world.settle(Mood::Away);
        world.advance(30_000);
        world.settle(Mood::Unconfirmed);
    }
    assert_eq!(world.payment_of("ord_1").status, payment::Status::RequiresAction);
    world.run_to_the_end();
    assert_eq!(world.order("ord_1").status, Status::Confirmed);
    assert_eq!(world.payment_of("ord_1").next_action, None);
    assert_eq!(world.verdict(), Ok(()));
}

#[test]
fn an_order_whose_customer_fails_to_confirm_is_cancelled_as_declined() {
    let mut world = unconfirmed();
    world.advance(5_000);
    world.settle(Mood::Decline("authentication_failed"));
    ended(&mut world, Status::Cancelled, "payment-declined");
}

#[test]
fn customer_has_time_to_confirm_a_payment_that_has_waited_for_the_gateway() {
    let mut world = placed(&[("apple", 1)]);
    until(&mut world, Status::Reserved);
    for wait_ms in [2 * order::RESERVATION_TTL_MS, order::RESERVATION_TTL_MS * 8 / 10] {
        world.advance(wait_ms);
        world.settle(Mood::Unconfirmed);
        assert_eq!(world.order("ord_1").payment, PaymentTrack::RequiresAction);
    }
    world.advance(order::RESERVATION_TTL_MS * 2 / 10);
    world.settle(Mood::Unconfirmed);
    ended(&mut world, Status::Expired, "reservation-expired");
}

#[test]
fn an_order_that_nobody_confirms_expires_and_its_authorization_is_voided() {
    let mut world = unconfirmed();
    while world.order("ord_1").payment == PaymentTrack::RequiresAction {
        world.advance(30_000);
        world.settle(Mood::Unconfirmed);
    }
    ended(&mut world, Status::Expired, "reservation-expired");
    assert_eq!(world.order("ord_1").payment, PaymentTrack::Voided);
    assert!(world.gateway.ledger.operations.contains_key("pay_1:void"));
}

#[test]
fn a_cancel_while_the_customer_is_to_confirm_voids_at_once() {
    let mut world = unconfirmed();
    cancel(&mut world).expect("reserved can be cancelled");
    world.settle(Mood::Approve);
    assert_eq!(
        (world.order("ord_1").status, world.payment_of("ord_1").status),
        (Status::Cancelled, payment::Status::Voided)
    );
    ended(&mut world, Status::Cancelled, "requested");
}

#[test]
fn a_payment_that_its_customer_confirms_while_it_is_being_voided_is_refunded() {
    let mut world = unconfirmed();
    cancel(&mut world).expect("reserved can be cancelled");
    world.settle(Mood::Decline("payment_intent_unexpected_state"));
    assert_eq!(world.order("ord_1").status, Status::NeedsAttention);
    ended(&mut world, Status::Cancelled, "requested");
    assert_eq!(world.balance("ord_1"), Balance { held: 0, captured: 100, refunded: 100 });
}

#[test]
fn a_cancel_while_stock_is_being_reserved_releases_what_arrives_late() {
    let mut world = placed(&[("apple", 2), ("bread", 2)]);
    cancel(&mut world).expect("pending can be cancelled");
    ended(&mut world, Status::Cancelled, "requested");
    assert_eq!(world.levels("apple").available(), 5);
    assert!(world.kit.states::<Payment>().is_empty(), "nothing was ever charged");
}

#[test]
fn a_cancel_while_the_card_is_being_charged_refunds_once_it_is() {
    let mut world = placed(&[("apple", 3)]);
    until(&mut world, Status::Reserved);
    world.deliver(0, Mood::Approve);
    cancel(&mut world).expect("reserved can be cancelled");
    ended(&mut world, Status::Cancelled, "requested");
    assert_eq!(world.balance("ord_1"), Balance { held: 0, captured: 300, refunded: 300 });
}

#[test]
fn a_reversal_that_overtakes_the_charge_keeps_it_from_beginning() {
    let mut world = placed(&[("apple", 1)]);
    until(&mut world, Status::Reserved);
    cancel(&mut world).expect("reserved can be cancelled");
    // The newest message first: Reverse arrives before Charge.
    while let Some(last) = world.kit.messages().len().checked_sub(1) {
        world.deliver(last, Mood::Approve);
    }
    ended(&mut world, Status::Cancelled, "requested");
    assert!(world.gateway.ledger.operations.is_empty(), "the gateway never heard of it");
}

#[test]
fn an_undo_that_overtakes_the_commit_gives_all_units_back() {
    for commits_that_come_first in 0..=2 {
        let mut world = placed(&[("apple", 3), ("bread", 1)]);
        until(&mut world, Status::Confirmed);
        (0..commits_that_come_first).for_each(|_| world.deliver(0, Mood::Approve));
        cancel(&mut world).expect("confirmed can be cancelled");
        // The newest message first: Undo arrives before the other commits.
        while let Some(last) = world.kit.messages().len().checked_sub(1) {
            world.deliver(last, Mood::Approve);
        }
        ended(&mut world, Status::Cancelled, "requested");
        assert_eq!([world.levels("apple"), world.levels("bread")].map(|levels| levels.available()), [5, 5]);
    }
}

#[test]
fn a_confirmed_order_can_be_cancelled_before_shipping() {
    let mut world = placed(&[("apple", 3)]);
    until(&mut world, Status::Confirmed);
    let Ok(Reply::Order(after)) = cancel(&mut world) else { panic!("confirmed can be cancelled") };
    assert_eq!(after.status, Status::Compensating, "the reply is the state after the command");
    ended(&mut world, Status::Cancelled, "requested");
    assert_eq!(world.order("ord_1").payment, PaymentTrack::Refunded);
    assert_eq!((world.levels("apple").on_hand, world.levels("apple").committed), (5, 0));
}

#[test]
fn an_order_that_has_ended_cannot_be_cancelled() {
    let mut world = placed(&[("apple", 9)]);
    until(&mut world, Status::Rejected);
    let refused = cancel(&mut world).expect_err("rejected is final");
    assert_eq!(refused.code(), "illegal-transition");
    let Rejection::IllegalTransition { from, allowed, .. } = refused else { panic!("names the state") };
    assert_eq!((from, allowed), (Status::Rejected, vec![]));
}

#[test]
fn a_cancel_of_a_compensating_order_names_what_it_may_become() {
    let mut world = placed(&[("apple", 1)]);
    cancel(&mut world).expect("pending can be cancelled");
    let refused = cancel(&mut world).expect_err("already under way");
    assert!(refused.to_string().contains("cancelled, expired, needs_attention"), "{refused}");
}

#[test]
fn an_id_can_be_placed_once() {
    let mut world = placed(&[("apple", 1)]);
    let again = order::Command::Place(Box::new(new_order(&[("bread", 1)])));
    let refused = world.ask::<Order>("ord_1", &again).expect_err("taken");
    assert_eq!(refused, Rejection::AlreadyExists);
    let unknown = world.ask::<Order>("ord_2", &order::Command::Cancel { reason: String::new() });
    assert_eq!(unknown.expect_err("unknown"), Rejection::NotFound);
}

#[test]
fn an_unknown_outcome_is_queried_under_the_same_key_and_never_guessed() {
    let mut world = placed(&[("apple", 1)]);
    until(&mut world, Status::Reserved);
    world.deliver(0, Mood::Approve);
    world.settle(Mood::Lose);
    let payment = world.payment_of("ord_1");
    assert_eq!(payment.status, payment::Status::Unknown);
    assert_eq!(world.order("ord_1").status, Status::Reserved, "the order waits");
    world.run_to_the_end();
    assert_eq!(world.order("ord_1").status, Status::Confirmed);
    let keys: Vec<_> = world.gateway.ledger.operations.keys().map(String::as_str).collect();
    assert_eq!(keys, ["pay_1:authorize"], "one charge");
}

#[test]
fn an_operation_that_never_reached_the_gateway_is_sent_again_under_its_key() {
    let mut world = placed(&[("apple", 1)]);
    until(&mut world, Status::Reserved);
    world.settle(Mood::Away);
    assert!(world.gateway.ledger.operations.is_empty());
    world.run_to_the_end();
    assert_eq!(world.order("ord_1").status, Status::Confirmed);
    assert_eq!(world.verdict(), Ok(()));
}

/// Makes the gateway unavailable for `rounds` rounds of queries.
fn outage(world: &mut World, rounds: usize) {
    for _ in 0..rounds {
        world.settle(Mood::Away);
        let query = world.kit.timers().iter().find(|timer| &*timer.sender().entity_type == Payment::TYPE);
        let Some(query) = query else { return };
        let wait_ms = query.due_ms().saturating_sub(world.kit.now_ms());
        world.advance(wait_ms);
    }
    world.settle(Mood::Away);
}

#[test]
fn an_order_whose_money_cannot_be_given_back_needs_attention_until_it_can() {
    let mut world = placed(&[("apple", 2)]);
    until(&mut world, Status::Confirmed);
    cancel(&mut world).expect("confirmed can be cancelled");
    outage(&mut world, 4);
    let order = world.order("ord_1");
    assert_eq!((order.status, order.payment), (Status::NeedsAttention, PaymentTrack::Unknown));
    assert_eq!(order.stock, StockTrack::Clear, "stock does not wait for money");
    assert!(order.attention.is_some());
    // The gateway is available again: the payment's own queries settle the outcome.
    ended(&mut world, Status::Cancelled, "requested");
}

#[test]
fn an_order_whose_authorization_stays_unknown_gives_up_and_is_cancelled() {
    let mut world = placed(&[("apple", 2)]);
    until(&mut world, Status::Reserved);
    outage(&mut world, 3);
    assert_eq!(world.order("ord_1").status, Status::Compensating);
    ended(&mut world, Status::Cancelled, "payment-unresolved");
    assert_eq!(world.order("ord_1").payment, PaymentTrack::Refunded);
}

#[test]
fn a_refused_refund_needs_attention_and_an_operator_can_try_again_under_a_new_key() {
    let mut world = placed(&[("apple", 2)]);
    until(&mut world, Status::Confirmed);
    cancel(&mut world).expect("confirmed can be cancelled");
    world.settle(Mood::Decline("account_closed"));
    assert_eq!(world.order("ord_1").status, Status::NeedsAttention);
    cancel(&mut world).expect("try again");
    ended(&mut world, Status::Cancelled, "requested");
    assert!(world.gateway.ledger.operations.contains_key("pay_1:refund-2"));
}

#[test]
fn a_payment_obeys_only_the_order_it_belongs_to() {
    let mut world = placed(&[("apple", 1)]);
    until(&mut world, Status::Confirmed);
    let foreign = payment::Command::Reverse { order_id: "ord_2".into() };
    let refused = world.ask::<Payment>("pay_1", &foreign).expect_err("not its own");
    assert_eq!(refused.code(), "payment-of-another-order");
}

#[test]
fn repeated_answers_of_every_kind_change_nothing() {
    let mut world = placed(&[("apple", 1)]);
    until(&mut world, Status::Confirmed);
    let version = world.kit.events::<Order>("ord_1").len();
    for late in [
        order::Command::Stock(Answer::Reserved),
        order::Command::PaymentCaptured,
        order::Command::Stock(Answer::Undone),
        order::Command::PaymentDeclined { reason: "late".into() },
        order::Command::PaymentUnresolved { reason: "late".into() },
        order::Command::PaymentReversed { outcome: order::Reversal::Voided },
    ] {
        world.ask::<Order>("ord_1", &late).expect("tolerated");
    }
    assert_eq!(world.kit.events::<Order>("ord_1").len(), version);
    assert_eq!(world.kit.messages().len(), 1, "only the commit of its stock");
}

#[test]
fn redaction_drops_a_real_card_and_keeps_the_mark_of_the_sandbox() {
    for (card, kept, sandbox) in [("pm_card_ok", "pm_card_ok", Some(true)), ("pm_1Ada", "redacted", None)] {
        let mut world = World::new();
        world.put_stock("apple", 5).expect("put");
        let mut new = new_order(&[("apple", 2)]);
        new.payment_method = card.into();
        world.ask::<Order>("ord_1", &order::Command::Place(Box::new(new))).expect("placed");
        until(&mut world, Status::Confirmed);
        world.ask::<Order>("ord_1", &order::Command::Redact(Default::default())).expect("settled");

        let state = world.order("ord_1");
        assert_eq!(state.details.as_ref().expect("placed").payment_method, kept);
        let view = OrderView::of("ord_1", state, 6).expect("exists");
        assert_eq!((view.customer_id.as_str(), view.sandbox), ("redacted", sandbox));
    }
}

#[test]
fn views_have_the_fields_of_the_contract() {
    let mut world = placed(&[("apple", 2)]);
    until(&mut world, Status::Confirmed);
    let view = OrderView::of("ord_1", world.order("ord_1"), 5).expect("exists");
    let json = serde_json::to_value(&view).expect("serialises");
    let expected = serde_json::json!({
        "id": "ord_1", "number": "1", "status": "confirmed", "payment_status": "captured",
        "fulfillment_status": "unfulfilled", "customer_id": "cus_1",
        "items": [{"sku": "apple", "quantity": 2, "unit_price": 100}],
        "currency": "USD", "subtotal": {"amount": 200, "currency": "USD"}, "adjustments": [],
        "total": {"amount": 200, "currency": "USD"}, "refunded": {"amount": 0, "currency": "USD"},
        "amount_paid": {"amount": 200, "currency": "USD"}, "amount_credited": {"amount": 0, "currency": "USD"},
        "amount_lost": {"amount": 0, "currency": "USD"}, "amount_owed": {"amount": 0, "currency": "USD"},
        "refundable": {"amount": 200, "currency": "USD"},
        "reservations": [{"id": "res_1_1", "sku": "apple", "quantity": 2, "status": "committed",
            "expires_at": json["reservations"][0]["expires_at"]}],
        "fulfillments": [], "returns": [], "cancellations": [], "refunds": [], "payment_id": "pay_1", "backorder": false, "metadata": {}, "version": 5,
        "created_at": "2027-01-15T08:00:00.069Z", "updated_at": "2027-01-15T08:00:00.069Z", "sandbox": true,
    });
    assert_eq!(json, expected);
    assert_eq!(OrderView::of("ord_2", &order::OrderState::default(), 0), None);
    let payment = PaymentView::of("pay_1", world.payment_of("ord_1"), 4).expect("exists");
    assert_eq!(payment.captured.map(|money| money.amount()), Some(200));
    assert_eq!(payment_id("ord_1"), payment.id);
}

/// All orders number their legs in the order of the SKUs, so their claims never wait in a circle.
#[test]
fn order_asks_all_its_stocks_at_once_in_the_order_of_their_names() {
    let world = placed(&[("bread", 1), ("apple", 1)]);
    let tries = world.kit.messages().iter().map(|message| match message.command::<Stock>() {
        Some(stock::Command::Step { step: stock::Step::TryShared(wanted), .. }) => {
            (&*message.receiver().id, wanted.leg)
        }
        other => panic!("not a try: {other:?}"),
    });
    assert_eq!(tries.collect::<Vec<_>>(), [("apple", 0), ("bread", 1)]);
}
