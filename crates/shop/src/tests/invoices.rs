//! Orders that are paid outside the gateway, taxes that are included in the prices, and lines without stock.

use super::{
    gateway::Mood,
    outside::mugs,
    random_refunds::{orders, staff_requests},
    refunds::{ON_HAND, command, euros, form, placement, stocked, view},
    world::World,
};
use crate::{
    Order, OrderView, Payment, Stock,
    order::{Command, OrderForm, Rejection, external::PAYMENTS_MAX},
    timeline::Timeline,
};
use proptest::{collection::vec, prelude::*, test_runner::RngSeed};
use serde_json::{Value, json};

fn three_mugs() -> OrderForm {
    form(&[("mug", 3, 1_190)], json!([]))
}

fn confirmed(order: &OrderForm, members: Value) -> World {
    let mut world = stocked(order.items.iter().map(|item| item.sku.as_str()), ON_HAND);
    world.ask::<Order>("ord_1", &placement(order, members).expect("valid")).expect("placed");
    world.settle(Mood::Approve);
    world
}

fn invoiced(order: &OrderForm) -> World {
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
        serde_json::from_value::<OrderView>(order).expect("programs can read it");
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
        requests in vec(prop_oneof![4 => staff_requests(), 1 => (1..4_000_i64).prop_map(|n| ("pay", json!({"amount": euros(n)})))], 0..25),
    ) {
        let mut world = invoiced(&order);
        let repay = ("resolve", json!({"action": "refunded_outside"}));
        let give_back = ["cancel", "return", "refund"].into_iter().flat_map(|route| [(route, json!({})), repay.clone()]);
        let (mut paid, mut repaid) = (0, 0);
        for (route, body) in requests.into_iter().chain(give_back) {
            let before = json!(view(&world));
            let Ok(after) = act(&mut world, route, body.clone()) else { continue };
            match route {
                "pay" => paid += amount(&body, "amount"),
                "resolve" => repaid += amount(&before, "amount_owed"),
                "refund" => {}
                _ => prop_assert!(amount(&after, "amount_due") == 0 || amount(&after, "amount_owed") == amount(&before, "amount_owed")),
            }
            prop_assert_eq!(amount(&after, "refunded"), repaid);
            prop_assert_eq!(amount(&after, "refundable") + amount(&after, "amount_owed"), paid - repaid);
        }
        prop_assert_eq!(repaid, paid);
        prop_assert!(world.kit.states::<Payment>().is_empty());
        prop_assert!(world.kit.states::<Stock>().values().all(|stock| stock.unshipped() == Some(0)));
        world.kit.check_histories();
    }
}
