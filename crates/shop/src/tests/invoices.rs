//! Orders that are paid outside the gateway, taxes that are included in the prices, and lines without stock.

use super::{
    gateway::Mood,
    outside::mugs,
    random_refunds::{orders, staff_requests},
    refunds::{ON_HAND, account, command, euros, exported_account, form, placement, stocked, view},
    world::World,
};
use crate::{
    Order, OrderView, Payment, Stock,
    order::{
        Command, OrderState, Rejection,
        api::draft::OrderDraft,
        model::Conflict,
        saga::invoice::{CREDITS_MAX, PAYMENTS_MAX, UNDONE_MAX},
    },
    timeline::Timeline,
    webhooks::events::apply,
};
use proptest::{collection::vec, prelude::*, test_runner::RngSeed};
use serde_json::{Value, json};

fn three_mugs() -> OrderDraft {
    form(&[("mug", 3, 1_190)], json!([]))
}

fn confirmed(order: &OrderDraft, members: Value) -> World {
    let mut world = stocked(order.items.iter().map(|item| item.sku.as_str()), ON_HAND);
    world.ask::<Order>("ord_1", &placement(order, members).expect("valid")).expect("placed");
    world.settle(Mood::Approve);
    world
}

fn invoiced(order: &OrderDraft) -> World {
    confirmed(order, json!({"payment": "external", "payment_method": ""}))
}

/// Returns the order's JSON.
fn act(world: &mut World, route: &str, body: Value) -> Result<Value, Rejection> {
    world.ask::<Order>("ord_1", &command(route, body))?;
    world.settle(Mood::Approve);
    Ok(json!(view(world)))
}

fn amount(order: &Value, member: &str) -> i64 {
    order[member]["amount"].as_i64().unwrap_or(0)
}

#[test]
fn return_lowers_what_is_due_before_it_makes_anything_owed() {
    let mut world = invoiced(&three_mugs());
    for (route, body, expected) in [
        ("ship", json!({}), "fulfilled due 3570 0 0"),
        ("pay", json!({"amount": euros(2_000)}), "fulfilled due 1570 0 0"),
        ("return", mugs(1), "partially_returned due 380 0 0"),
        ("return", mugs(1), "needs_attention captured 0 810 0"),
        ("resolve", json!({"action": "refunded_outside"}), "partially_returned partially_refunded 0 0 810"),
    ] {
        let order = act(&mut world, route, body).expect("accepted");
        let [status, payment] = ["status", "payment_status"].map(|member| order[member].as_str().expect("a status"));
        let [due, owed, refunded] = ["amount_due", "amount_owed", "refunded"].map(|member| amount(&order, member));
        assert_eq!(format!("{status} {payment} {due} {owed} {refunded}"), expected);
    }
}

#[test]
fn last_payment_must_pay_the_rest_and_a_redaction_waits_for_it() {
    let mut world = invoiced(&three_mugs());
    let mut pay = |amount| act(&mut world, "pay", json!({"amount": euros(amount), "reference": "from Ada"})).is_ok();
    assert_eq!((0..PAYMENTS_MAX).filter(|_| pay(1)).count(), PAYMENTS_MAX - 1);
    let redact = Command::Redact(Timeline::default());
    assert!(world.ask::<Order>("ord_1", &redact).is_err());
    act(&mut world, "pay", json!({"amount": euros(3_471)})).expect("the rest");
    world.ask::<Order>("ord_1", &redact).expect("paid");
    assert!(!json!(world.order("ord_1")).to_string().contains("Ada"));
}

/// Makes the requests, and returns the status, the payment status and the account after the last one.
fn after(requests: &[(&str, Value)]) -> (String, [i64; 6]) {
    let mut world = invoiced(&three_mugs());
    let mut order = Value::Null;
    for (route, body) in requests {
        order = act(&mut world, route, body.clone()).expect("accepted");
    }
    let statuses = ["status", "payment_status"].map(|member| order[member].as_str().expect("a status"));
    (statuses.join(" "), account(&world))
}

fn money(route: &'static str, amount: i64) -> (&'static str, Value) {
    (route, json!({"amount": euros(amount)}))
}

fn refusal(world: &mut World, (route, body): (&str, Value)) -> Option<Conflict> {
    Conflict::of(&act(world, route, body).err()?)
}

#[test]
fn account_shows_what_has_arrived_and_what_was_waived() {
    let returned = [("ship", json!({})), ("return", mugs(1)), money("credit", 380), money("pay", 2_000)];
    assert_eq!(after(&returned), ("partially_returned captured".into(), [2_000, 1_570, 0, 0, 0, 0]));
    assert_eq!(after(&[money("credit", 3_570)]), ("needs_attention voided".into(), [0, 3_570, 0, 0, 0, 0]));
    let cancelled = [money("pay", 500), ("cancel", json!({}))];
    assert_eq!(after(&cancelled), ("needs_attention captured".into(), [500, 3_070, 0, 0, 0, 500]));
    let with_fee = [("cancel", json!({"refund": euros(3_000)}))];
    assert_eq!(after(&with_fee), ("cancelled due".into(), [0, 3_000, 0, 0, 570, 0]));
}

#[test]
fn undone_payment_leaves_the_account_as_if_it_had_never_been_recorded() {
    for requests in [
        vec![("ship", json!({}))],
        vec![("ship", json!({})), ("return", mugs(2))],
        vec![("cancel", mugs(1))],
        vec![("cancel", json!({}))],
    ] {
        for amount in [2_000, 3_570] {
            let mistaken = [&[money("pay", amount)][..], &requests[..], &[("unpay", json!(1))]].concat();
            assert_eq!(after(&mistaken), after(&requests), "{mistaken:?}");
        }
    }
}

#[test]
fn payment_that_was_paid_back_cannot_be_undone() {
    let mut world = invoiced(&three_mugs());
    let repay = ("resolve", json!({"action": "refunded_outside"}));
    for request in [money("pay", 1_000), money("pay", 300), money("refund", 400), repay] {
        act(&mut world, request.0, request.1).expect("accepted");
    }
    assert_eq!(refusal(&mut world, ("unpay", json!(1))), Some(Conflict::PaymentNotUndoable));
    assert_eq!(
        act(&mut world, "unpay", json!(2)).expect("the other one covers the refund")["payments"][1],
        Value::Null
    );
    assert_eq!(refusal(&mut world, ("unpay", json!(2))), Some(Conflict::NoPayment));
}

#[test]
fn credits_and_undone_payments_have_limits_and_a_redaction_drops_their_texts() {
    let mut world = invoiced(&three_mugs());
    for number in 1..=UNDONE_MAX + 1 {
        act(&mut world, "pay", json!({"amount": euros(1), "reference": "from Ada"})).expect("due");
        assert_eq!(act(&mut world, "unpay", json!(number)).is_ok(), number <= UNDONE_MAX);
    }
    let credit = |amount| ("credit", json!({"amount": euros(amount), "reason": "Ada is a friend"}));
    let refusals: Vec<_> = (0..CREDITS_MAX).filter_map(|_| refusal(&mut world, credit(1))).collect();
    assert_eq!(refusals, [Conflict::TooManyCredits]);
    assert_eq!(refusal(&mut world, credit(3_551)), Some(Conflict::CreditMoreThanDue));
    assert_eq!(refusal(&mut world, credit(3_550)), None);
    world.ask::<Order>("ord_1", &Command::Redact(Timeline::default())).expect("nothing is due");
    assert!(!json!(world.order("ord_1")).to_string().contains("Ada"));
}

#[test]
fn order_is_announced_as_paid_when_nothing_is_due_after_a_payment() {
    for (requests, announcements) in [
        (vec![money("pay", 3_569)], 0),
        (vec![money("pay", 3_569), money("pay", 1), ("cancel", mugs(1))], 1),
        (vec![money("pay", 3_500), money("credit", 70)], 1),
        (vec![money("pay", 2_380), ("cancel", mugs(1))], 1),
        (vec![money("credit", 3_570)], 0),
        (vec![money("pay", 500), ("cancel", json!({}))], 0),
        (vec![money("pay", 3_570), ("unpay", json!(1)), money("pay", 3_570)], 2),
    ] {
        let mut world = invoiced(&three_mugs());
        for (route, body) in requests.clone() {
            act(&mut world, route, body).expect("accepted");
        }
        let mut state = OrderState::default();
        let mut announced = 0;
        for event in world.kit.events::<Order>("ord_1") {
            if apply::<Order>(&mut state, &event) == Some("paid") {
                let order = json!(OrderView::of("ord_1", &state, 1));
                assert_eq!((&order["payment_status"], &order["amount_due"]), (&json!("captured"), &euros(0)));
                announced += 1;
            }
        }
        assert_eq!(announced, announcements, "{requests:?}");
    }
}

#[test]
fn included_tax_and_a_line_without_stock_are_refunded_at_their_price() {
    let items = json!([{"sku": "fee", "quantity": 1, "unit_price": 500, "stocked": false},
        {"sku": "mug", "quantity": 3, "unit_price": 1_190}]);
    let tax = json!({"type": "tax", "name": "VAT", "amount": 570, "sku": "mug", "included": true});
    let mut world = confirmed(&three_mugs(), json!({"items": items, "adjustments": [tax]}));
    let order = act(&mut world, "ship", json!({})).expect("confirmed");
    assert_eq!((amount(&order, "total"), &order["items"], &order["adjustments"][0]), (4_070, &items, &tax));
    for (body, refunded) in [(mugs(1), 1_190), (json!({"items": [{"sku": "fee", "quantity": 1}]}), 1_690)] {
        assert_eq!(amount(&act(&mut world, "return", body).expect("shipped"), "refunded"), refunded);
    }
    assert_eq!((world.kit.events::<Stock>("fee").len(), world.verdict()), (0, Ok(())));
}

#[test]
fn terms_that_contradict_the_order_are_named() {
    let line = |stocked| json!({"sku": "mug", "quantity": 1, "unit_price": 1, "stocked": stocked});
    let included = |kind, amount| json!({"adjustments": [{"type": kind, "amount": amount, "included": true}]});
    for (members, field) in [
        (json!({"payment": "external"}), "payment"),
        (json!({"reservation": "=cart"}), "reservation"),
        (json!({"items": [line(true), line(false)]}), "items[1].stocked"),
        (included("shipping", 1), "adjustments[0].included"),
        (included("tax", -1), "adjustments[0].amount"),
        (included("tax", 3_571), "adjustments"),
    ] {
        assert_eq!(placement(&three_mugs(), members).expect_err("refused")[0].field, field);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, rng_seed: RngSeed::Fixed(78), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn books_of_an_invoice_agree_after_any_sequence(
        order in orders(),
        requests in vec(prop_oneof![
            8 => staff_requests(),
            3 => (1..4_000_i64).prop_map(|amount| money("pay", amount)),
            1 => (1..2_000_i64).prop_map(|amount| money("credit", amount)),
            2 => (1..4_u32).prop_map(|number| ("unpay", json!(number))),
        ], 0..30),
    ) {
        let mut world = invoiced(&order);
        let repay = ("resolve", json!({"action": "refunded_outside"}));
        let give_back = [("cancel", json!({"strict": true})), ("return", json!({})), ("refund", json!({}))];
        let give_back = give_back.into_iter().flat_map(|request| [request, repay.clone()]);
        // The amount of each recorded payment, or 0 once it is undone.
        let mut ledger = Vec::new();
        let mut repaid = 0;
        for (route, body) in requests.into_iter().chain(give_back) {
            let before = json!(view(&world));
            let Ok(after) = act(&mut world, route, body.clone()) else { continue };
            match route {
                "pay" => ledger.push(amount(&body, "amount")),
                "unpay" => ledger[body.as_u64().expect("a number") as usize - 1] = 0,
                "credit" => prop_assert_eq!(amount(&before, "amount_due") - amount(&after, "amount_due"), amount(&body, "amount")),
                "resolve" => repaid += amount(&before, "amount_owed"),
                "refund" => {}
                _ => prop_assert!(amount(&after, "amount_due") == 0 || amount(&after, "amount_owed") == amount(&before, "amount_owed")),
            }
            let [paid, credited, refunded, lost, due, _] = account(&world);
            prop_assert_eq!([paid, refunded, lost], [ledger.iter().sum::<i64>(), repaid, 0]);
            prop_assert_eq!(exported_account(&world), account(&world));
            prop_assert_eq!(paid + credited + due, amount(&after, "total"));
            prop_assert_eq!(amount(&after, "refundable") + amount(&after, "amount_owed"), paid - repaid);
        }
        prop_assert_eq!(repaid, ledger.iter().sum::<i64>());
        prop_assert!(world.kit.states::<Payment>().is_empty());
        prop_assert!(world.kit.states::<Stock>().values().all(|stock| stock.unshipped() == Some(0)));
        world.kit.check_histories();
    }
}
