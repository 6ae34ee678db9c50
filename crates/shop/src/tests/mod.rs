//! Tests of the shop as a whole: its world on the test kit, the behaviour of the saga, random command sequences for
//! each entity, and the golden fixtures.

mod backorders;
mod baskets;
mod cart_changes;
mod claims;
mod disputes;
mod entities;
mod gateway;
mod golden;
mod invoices;
mod notices;
mod outside;
mod parcels;
mod payments;
mod queued_baskets;
mod random_books;
mod random_orders;
mod random_payments;
mod random_refunds;
mod random_worlds;
mod refunds;
mod regressions;
mod removed_skus;
mod requests;
mod reservations;
mod saga;
mod sagas;
mod slow_payments;
mod stock;
mod stripe;
mod warehouse;
mod world;

use super::order::{
    Command, NewOrder,
    api::draft::{ItemDraft, OrderDraft},
};
use serde_json::json;

/// A valid order with these lines at 100 minor units per piece, paid with `pm_card_ok`.
fn order_of(lines: &[(&str, i64)]) -> OrderDraft {
    let item = |&(sku, quantity): &(&str, i64)| ItemDraft {
        sku: sku.into(),
        name: None,
        quantity,
        unit_price: Some(100),
        stocked: None,
    };
    let body = json!({"customer_id": "cus_1", "currency": "USD", "payment_method": "pm_card_ok", "items": []});
    OrderDraft { items: lines.iter().map(item).collect(), ..serde_json::from_value(body).expect("a body") }
}

fn new_order(lines: &[(&str, i64)]) -> NewOrder {
    match order_of(lines).validate() {
        Ok(Command::Place(order)) => *order,
        other => panic!("not a plain order: {other:?}"),
    }
}
