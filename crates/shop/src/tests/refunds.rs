//! The amounts of refunds, and what happens to an order after its money has moved.

use super::{gateway::Mood, world::World};
use crate::{
    Order, OrderView, RefundOrder, Stock,
    order::{
        Command, FulfillOrder, RETURNS_MAX, Rejection, Status,
        api::{
            cancel::{CancelOrder, ResolveOrder},
            draft::OrderDraft,
            invoice::{CreditOrder, RecordPayment},
            returns::ReturnOrder,
        },
    },
    stock::{self, Setting, Supply, Units, sku},
};
use axum::body::to_bytes;
use futures::FutureExt as _;
use quorate_entity::Place;
use quorate_http::{
    lists::{Entry, Part},
    table::{Format, Records, export},
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

const ID: &str = "ord_1";
/// Units of each SKU before the order.
pub const ON_HAND: u64 = 100;

fn read<T: DeserializeOwned>(body: Value) -> T {
    serde_json::from_value(body).expect("a body")
}

/// An order of lines `(sku, quantity, unit price)`.
pub fn form(lines: &[(&str, u32, i64)], adjustments: Value) -> OrderDraft {
    let items: Vec<_> =
        lines.iter().map(|(sku, n, price)| json!({"sku": sku, "quantity": n, "unit_price": price})).collect();
    read(json!({
        "customer_id": "cus_1", "currency": "EUR", "payment_method": "pm_card_ok", "items": items,
        "adjustments": adjustments,
    }))
}

/// A world with one order, which is placed and not yet reserved.
pub fn placed(order: OrderDraft) -> World {
    let mut world = stocked(order.items.iter().map(|item| item.sku.as_str()), ON_HAND);
    world.ask::<Order>(ID, &order.validate().expect("valid")).expect("placed");
    world
}

/// A world with so many units of each SKU. Orders may wait for ten more.
pub fn stocked<'a>(skus: impl IntoIterator<Item = &'a str>, on_hand: u64) -> World {
    let mut world = World::new();
    let setting = Setting { units: Some(Units::OnHand(on_hand)), backorder_limit: Some(10), create: true };
    for sku in skus {
        world.supply(&sku::entity_id(sku), &stock::Command::Supply(Supply::Set(setting))).expect("set");
    }
    world
}

/// The command for the body of a new order, with these members added.
pub fn placement(order: &OrderDraft, members: Value) -> Result<Command, Vec<crate::FieldError>> {
    let mut body = json!(order);
    body.as_object_mut().expect("an object").extend(read::<serde_json::Map<_, _>>(members));
    read::<OrderDraft>(body).validate()
}

pub fn euros(amount: i64) -> Value {
    json!({"amount": amount, "currency": "EUR"})
}

fn paid(lines: &[(&str, u32, i64)], adjustments: Value) -> World {
    let mut world = placed(form(lines, adjustments));
    world.settle(Mood::Approve);
    world
}

fn shipped(lines: &[(&str, u32, i64)], adjustments: Value) -> World {
    let mut world = paid(lines, adjustments);
    act(&mut world, "ship", json!({})).expect("confirmed");
    world
}

/// The command for the body of a route.
pub fn command(route: &str, body: Value) -> Command {
    match route {
        "ship" => read::<FulfillOrder>(body).validate(),
        "return" => read::<ReturnOrder>(body).validate(),
        "cancel" => read::<CancelOrder>(body).validate(),
        "resolve" => read::<ResolveOrder>(body).validate(),
        "pay" => read::<RecordPayment>(body).validate(),
        "credit" => read::<CreditOrder>(body).validate(),
        "unpay" => Ok(Command::UndoPayment { payment_id: format!("rcp_1_{body}") }),
        "undo" => Ok(Command::UndoFulfillment { fulfillment_id: format!("ful_1_{body}") }),
        _ => read::<RefundOrder>(body).validate(),
    }
    .expect("valid")
}

/// Makes a request, delivers all messages, and returns the money that the gateway has refunded for it.
fn act(world: &mut World, route: &str, body: Value) -> Result<i64, Rejection> {
    let before = world.balance(ID).refunded;
    world.ask::<Order>(ID, &command(route, body))?;
    world.settle(Mood::Approve);
    assert_eq!(world.verdict(), Ok(()));
    assert_eq!(view(world).refunded.amount(), world.balance(ID).refunded);
    Ok(world.balance(ID).refunded - before)
}

pub fn view(world: &World) -> OrderView {
    OrderView::of(ID, world.order(ID), 1).expect("placed")
}

/// The amounts in the order's JSON: paid, credited, refunded, lost, due and owed.
pub fn account(world: &World) -> [i64; 6] {
    let order = json!(view(world));
    ["amount_paid", "amount_credited", "refunded", "amount_lost", "amount_due", "amount_owed"].map(|member| {
        let is_absent = member == "amount_due" && order["payment"] != "external";
        if is_absent { 0 } else { order[member]["amount"].as_i64().expect("an amount") }
    })
}

/// The amounts of [`account`] in the order's row of a CSV export.
pub fn exported_account(world: &World) -> [i64; 6] {
    let order = view(world);
    let read = move |_| {
        let entry = Entry { place: Place { order: 0, id: ID.to_owned() }, version: 1, view: order.clone() };
        std::future::ready(Ok(Part { found: vec![entry], has_more: false }))
    };
    let response = export(Format::Csv, "orders", read).now_or_never().expect("nothing waits").expect("a response");
    let body = to_bytes(response.into_body(), usize::MAX).now_or_never().expect("nothing waits").expect("a body");
    let text = String::from_utf8_lossy(&body);
    let records: Vec<_> = Records::new(&text, ',').map(|record| record.expect("valid CSV")).collect();
    let [header, row] = &records[..] else { panic!("the export has one row: {text}") };
    ["amount_paid", "amount_credited", "refunded", "amount_lost", "amount_due", "amount_owed"].map(|name| {
        let column = header.cells.iter().position(|cell| cell == name).expect("the export has the column");
        row.cell(column).parse().expect("a number")
    })
}

fn units(sku: &str, quantity: u32) -> Value {
    json!({"items": [{"sku": sku, "quantity": quantity}]})
}

fn line(kind: &str, amount: i64, of: &str) -> Value {
    match of {
        "" => json!({"type": kind, "amount": amount}),
        "shipping" => json!({"type": kind, "amount": amount, "on": of}),
        sku => json!({"type": kind, "amount": amount, "sku": sku}),
    }
}

#[test]
fn coupon_for_shipping_does_not_reduce_the_refund() {
    for (price, tax, coupon, marked, refund) in [
        (500, 0, 590, "shipping", 500),
        (500, 0, 590, "", 500),
        (500, 95, 590, "", 595),
        (500, 0, 640, "", 450),
        (5000, 0, 590, "shipping", 5000),
        // These fit the goods, so they are spread over them.
        (5000, 0, 590, "", 4410),
        (500, 0, 500, "", 0),
        (500, 95, 595, "", 0),
    ] {
        let adjustments = json!([line("shipping", 590, ""), line("tax", tax, ""), line("discount", coupon, marked)]);
        let mut world = shipped(&[("pen", 1, price)], adjustments);
        assert_eq!(act(&mut world, "return", json!({})), Ok(refund), "{price} + {tax} - {coupon} {marked}");
    }
}

#[test]
fn each_item_is_refunded_with_its_own_tax_and_shipping_with_its_own() {
    let adjustments = json!([
        line("tax", 700, "book"),
        line("tax", 1900, "lamp"),
        line("shipping", 500, ""),
        line("tax", 95, "shipping"),
        line("discount", 2000, ""),
    ]);
    let mut world = shipped(&[("book", 1, 10_000), ("lamp", 2, 5000)], adjustments);
    assert_eq!(act(&mut world, "return", units("book", 1)), Ok(10_700 - 1000));
    let with_shipping = json!({"items": [{"sku": "lamp", "quantity": 1}], "refund_shipping": true});
    assert_eq!(act(&mut world, "return", with_shipping.clone()), Ok(5950 - 500 + 595));
    assert_eq!(act(&mut world, "return", with_shipping), Ok(5950 - 500), "shipping is refunded once");
    let flags: Vec<_> = view(&world).returns.iter().map(|back| back.refund_shipping).collect();
    assert_eq!((flags, view(&world).refunded), (vec![None, Some(true), None], view(&world).total));
}

#[test]
fn unmarked_shipping_coupon_is_recognised_beside_the_tax_of_a_sku() {
    let adjustments = json!([line("shipping", 590, ""), line("tax", 95, "pen"), line("discount", 590, "")]);
    assert_eq!(act(&mut shipped(&[("pen", 1, 500)], adjustments), "return", json!({})), Ok(595));
}

#[test]
fn refunds_are_amounts_that_cards_can_take() {
    for (currency, price, discount, expected) in [
        ("MGA", 100_000, 10_000, [96_600, 96_700, 96_700]),
        ("KWD", 100_000, 10_000, [96_660, 96_670, 96_670]),
        ("KWD", 1005, 5, [1003, 1003, 1004]),
        ("KWD", 14_885, 0, [14_885; 3]),
    ] {
        let order = form(&[("pen", 3, price)], json!([line("discount", discount, "")]));
        let mut world = placed(OrderDraft { currency: currency.into(), ..order });
        world.settle(Mood::Approve);
        act(&mut world, "ship", json!({})).expect("confirmed");
        assert_eq!([(); 3].map(|()| act(&mut world, "return", units("pen", 1))), expected.map(Ok));
    }
}

#[test]
fn gift_beside_a_coupon_refunds_nothing() {
    let adjustments = json!([line("discount", 1000, "gift"), line("discount", 300, "")]);
    let mut world = shipped(&[("gift", 1, 1000), ("lamp", 1, 2000)], adjustments);
    assert_eq!(act(&mut world, "return", units("lamp", 1)), Ok(1700));
    assert_eq!(act(&mut world, "return", units("gift", 1)), Ok(0));
}

#[test]
fn adjustment_that_fits_no_part_of_the_order_is_named() {
    let both = json!({"type": "tax", "amount": 1, "sku": "pen", "on": "shipping"});
    for (adjustment, field) in [
        (line("tax", 1, "ink"), "adjustments[1].sku"),
        (line("shipping", 1, "pen"), "adjustments[1].sku"),
        (line("discount", 501, "pen"), "adjustments[1].sku"),
        (line("discount", 101, "shipping"), "adjustments[1].on"),
        (both, "adjustments[1].on"),
    ] {
        let order = form(&[("pen", 1, 500), ("pad", 1, 900)], json!([line("shipping", 100, ""), adjustment]));
        let fields: Vec<_> = order.validate().expect_err("refused").into_iter().map(|error| error.field).collect();
        assert_eq!(fields, [field]);
    }
}

#[test]
fn number_of_adjustments_is_bounded() {
    let is_valid = |spread: usize, of_sku: usize| {
        let lines = [vec![line("tax", 1, ""); spread], vec![line("tax", 1, "pen"); of_sku]].concat();
        form(&[("pen", 1, 500)], lines.into()).validate().is_ok()
    };
    assert_eq!(
        [is_valid(20, 3000), is_valid(21, 0), is_valid(0, 3001), is_valid(20, 3001)],
        [true, false, false, false]
    );
}

#[test]
fn cancelled_order_shows_its_refund() {
    let mut world = paid(&[("mug", 1, 3000)], json!([line("shipping", 490, "")]));
    assert_eq!(act(&mut world, "cancel", json!({})), Ok(3490));
    assert_eq!((view(&world).status, view(&world).refundable.map(|left| left.amount())), (Status::Cancelled, Some(0)));
}

#[test]
fn last_return_cancellation_and_refund_are_possible_beyond_the_limit() {
    let mut world = paid(&[("mug", 4, 1000)], json!([line("shipping", 490, "")]));
    act(&mut world, "ship", units("mug", 2)).expect("confirmed");
    let cent = || json!({"amount": {"amount": 1, "currency": "EUR"}});
    (0..RETURNS_MAX).for_each(|_| assert_eq!(act(&mut world, "refund", cent()), Ok(1)));
    let too_many = Err(Rejection::TooManyReturns { max: RETURNS_MAX });
    assert_eq!(
        (act(&mut world, "refund", cent()), act(&mut world, "cancel", units("mug", 1))),
        (too_many.clone(), too_many)
    );
    assert_eq!(act(&mut world, "cancel", json!({})), Ok(2000));
    assert_eq!(act(&mut world, "return", units("mug", 2)), Ok(2000));
    assert_eq!(act(&mut world, "refund", json!({})), Ok(470));
}

#[test]
fn broken_item_stays_out_of_stock() {
    let mut world = shipped(&[("vase", 1, 5900)], json!([]));
    assert_eq!(act(&mut world, "return", json!({"restock": false})), Ok(5900));
    let back = &view(&world).returns[0];
    assert_eq!((world.levels("vase").on_hand, back.restock, back.restocked), (ON_HAND - 1, Some(false), false));
    assert_eq!(super::sagas::under_way(&world), []);
}

#[test]
fn lines_are_cancelled_one_by_one_and_the_last_one_cancels_the_order() {
    let lines = [("MUG BLUE", 1, 1000), ("MUG BLUE", 1, 800), ("pen", 1, 300)];
    let mut world = paid(&lines, json!([line("shipping", 490, "")]));
    let mug = sku::entity_id("MUG BLUE");
    assert_eq!(act(&mut world, "cancel", units("MUG BLUE", 1)), Ok(800));
    assert_eq!((view(&world).status, world.kit.state::<crate::Stock>(&mug).unshipped()), (Status::Confirmed, Some(1)));
    assert_eq!(act(&mut world, "cancel", units("MUG BLUE", 1)), Ok(1000));
    assert_eq!(act(&mut world, "cancel", units("pen", 1)), Ok(300 + 490));
    assert_eq!((view(&world).status, world.levels(&mug).on_hand), (Status::Cancelled, ON_HAND));
}

#[test]
fn line_of_an_unpaid_order_cannot_be_cancelled() {
    let mut world = placed(form(&[("mug", 2, 1000)], json!([])));
    assert_eq!(
        act(&mut world, "cancel", units("mug", 1)),
        Err(Rejection::ItemsNotCancellable { from: Status::Pending })
    );
}

#[test]
fn count_of_the_shelf_includes_sold_units() {
    let mut world = paid(&[("mug", 4, 100)], json!([]));
    let mut count = |counted| {
        let setting = Setting { units: Some(Units::Counted(counted)), backorder_limit: None, create: false };
        world.ask::<Stock>("mug", &stock::Command::Supply(Supply::Set(setting))).map(|_| world.levels("mug").on_hand)
    };
    assert_eq!(count(10), Ok(6));
    assert_eq!(count(3), Err(stock::Rejection::BelowUnshipped { counted: 3, unshipped: 4 }));
}

#[test]
fn dispute_holds_an_order_until_it_is_won_or_acknowledged() {
    let dispute = |needs_attention| Command::DisputeChanged { needs_attention, reason: "disputed".into() };
    let mut world = paid(&[("mug", 1, 100)], json!([]));
    for end in [dispute(false), command("resolve", json!({"action": "acknowledge"}))] {
        world.ask::<Order>(ID, &dispute(true)).expect("placed");
        assert_eq!(
            (view(&world).status, view(&world).attention.as_deref()),
            (Status::NeedsAttention, Some("disputed"))
        );
        world.ask::<Order>(ID, &end).expect("placed");
        assert_eq!((view(&world).status, view(&world).attention), (Status::Confirmed, None));
    }
}

#[test]
fn cancel_of_a_disputed_order_is_refused_unless_it_is_strict() {
    let mut world = paid(&[("mug", 1, 100)], json!([]));
    let dispute = Command::DisputeChanged { needs_attention: true, reason: "disputed".into() };
    world.ask::<Order>(ID, &dispute).expect("placed");
    let disputed = view(&world);
    for body in [json!({}), json!({"strict": false}), json!({"restock": true, "reason": "stolen card"})] {
        let refused = act(&mut world, "cancel", body);
        assert!(matches!(refused, Err(Rejection::IllegalTransition { from: Status::NeedsAttention, .. })));
        assert_eq!(view(&world), disputed);
    }
    assert_eq!(act(&mut world, "cancel", json!({"strict": true})), Ok(100));
    assert_eq!(view(&world).status, Status::Cancelled);
}

#[test]
fn cancel_that_an_old_node_forwards_acknowledges_a_dispute() {
    let mut world = paid(&[("mug", 1, 100)], json!([]));
    let dispute = Command::DisputeChanged { needs_attention: true, reason: "disputed".into() };
    let cancel = Command::CancelWith { items: Vec::new(), reason: "requested".into(), restock: true, strict: false };
    for command in [dispute, cancel] {
        world.ask::<Order>(ID, &command).expect("placed");
    }
    assert_eq!(view(&world).status, Status::Confirmed);
}

#[test]
fn dispute_that_overtakes_the_capture_is_not_lost() {
    let mut world = placed(form(&[("mug", 1, 100)], json!([])));
    world
        .ask::<Order>(ID, &Command::DisputeChanged { needs_attention: true, reason: "disputed".into() })
        .expect("placed");
    world.run_to_the_end();
    assert_eq!(view(&world).status, Status::NeedsAttention);
}

#[test]
fn cancelled_order_needs_attention_if_its_refund_fails_late() {
    let mut world = paid(&[("mug", 2, 1000)], json!([]));
    assert_eq!(
        (act(&mut world, "cancel", units("mug", 1)), act(&mut world, "cancel", json!({}))),
        (Ok(1000), Ok(1000))
    );
    let failed = |refund_id: Option<&str>| Command::RefundFailedLate {
        refund_id: refund_id.map(str::to_owned),
        reason: "lost_or_stolen_card".into(),
    };
    for (refund_id, refunded) in [(Some("ret_1_1"), 1000), (None, 0)] {
        world.ask::<Order>(ID, &failed(refund_id)).expect("placed");
        assert_eq!((view(&world).status, view(&world).refunded.amount()), (Status::NeedsAttention, refunded));
    }
}
