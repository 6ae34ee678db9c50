//! The warehouse hears of each change, and ships only what is sold.

use super::{
    disputes::{actions, resolve},
    outside::{act, mugs, paid, shown},
    refunds::euros,
    stripe::{ORDER, Shop},
};
use crate::{Order, Stock, UpdateOrder, order::Status};
use serde_json::{Value, json};

/// The mugs that are not sold, and those that wait for a shipment.
fn shelf(shop: &Shop) -> (u64, u64) {
    let stock = shop.world.kit.state::<Stock>("mug");
    (stock.levels.on_hand, stock.unshipped().expect("tracked"))
}

fn refunded_in_full() -> Shop {
    let mut shop = paid();
    shop.refund(13_000, None, "succeeded");
    shop.receive_all();
    assert_eq!(actions(&shop), json!(["acknowledge", "close"]));
    assert!(shop.request("ship", json!({})).is_err());
    shop
}

#[test]
fn each_change_of_the_items_or_the_address_is_announced() {
    let mut shop = paid();
    let address = json!({"line1": "1 Quay", "city": "Cork", "country": "IE"});
    for body in [json!({"metadata": {"bin": "7"}}), json!({"shipping_address": address})] {
        let update = serde_json::from_value::<UpdateOrder>(body).expect("a body").validate().expect("valid");
        shop.world.ask::<Order>(ORDER, &update).expect("accepted");
    }
    for (route, body) in [("cancel", mugs(1)), ("ship", mugs(1)), ("cancel", json!({})), ("undo", json!(1))] {
        act(&mut shop, route, body);
    }
    assert_eq!(shop.announced()[4..], ["updated", "updated", "partially_fulfilled", "fulfilled", "updated", "updated"]);
}

#[test]
fn order_that_was_refunded_at_the_gateway_waits_for_staff() {
    for (route, body, status) in [
        ("resolve", json!({"action": "acknowledge"}), Status::Confirmed),
        ("resolve", json!({"action": "close"}), Status::Cancelled),
        ("cancel", json!({"strict": true}), Status::Cancelled),
    ] {
        let mut shop = refunded_in_full();
        act(&mut shop, route, body);
        assert_eq!((shown(&shop), shop.refunds.len(), shop.refused.len()), ((status, 13_000, 0), 1, 0));
    }
}

#[test]
fn only_the_failure_of_that_refund_releases_the_order_by_itself() {
    let mut shop = refunded_in_full();
    shop.dispute_becomes("needs_response");
    shop.dispute_becomes("won");
    shop.receive_all();
    assert_eq!(shown(&shop).0, Status::NeedsAttention);
    shop.refund_becomes(0, "failed");
    shop.receive_all();
    assert_eq!(shown(&shop), (Status::Confirmed, 0, 13_000));
}

#[test]
fn units_that_are_written_off_leave_the_shelf() {
    for (restock, on_hand) in [(true, 99), (false, 98)] {
        let mut shop = paid();
        act(&mut shop, "cancel", json!({"items": mugs(1)["items"], "restock": false}));
        assert_eq!(shelf(&shop), (98, 1));
        act(&mut shop, "cancel", json!({"restock": restock}));
        assert_eq!((shelf(&shop), shown(&shop)), ((on_hand, 0), (Status::Cancelled, 13_000, 0)));
    }
}

#[test]
fn undone_shipment_is_shipped_again_under_a_new_id() {
    let mut shop = paid();
    for number in 1..=100 {
        act(&mut shop, "ship", mugs(1));
        act(&mut shop, "undo", json!(number));
    }
    assert_eq!((shown(&shop).0, shelf(&shop)), (Status::Confirmed, (98, 2)));
    act(&mut shop, "ship", mugs(1));
    assert_eq!(shop.order().fulfillments[0].id, "ful_1_101");
    assert!(shop.request("undo", json!(101)).is_err(), "the limit is reached");
}

#[test]
fn shipment_whose_units_came_back_cannot_be_undone() {
    let mut shop = paid();
    act(&mut shop, "ship", mugs(2));
    act(&mut shop, "return", json!({"items": mugs(1)["items"], "refund": euros(2_000)}));
    assert!(shop.request("undo", json!(1)).is_err());
    act(&mut shop, "return", json!({}));
    assert_eq!(shop.refunded(), 4_500, "a chosen refund changes no later one");
}

#[test]
fn undone_shipment_of_a_closed_order_is_held_again() {
    let mut shop = paid();
    act(&mut shop, "ship", json!({}));
    shop.dispute_becomes("lost");
    shop.receive_all();
    resolve(&mut shop, "close");
    assert_eq!(actions(&shop), Value::Null);
    act(&mut shop, "undo", json!(1));
    assert_eq!(actions(&shop), json!(["close"]));
}
