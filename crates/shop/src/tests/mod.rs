//! Tests of the shop as a whole: its world on the test kit, the behaviour of the saga, random command sequences for
//! each entity, and the golden fixtures.

mod backorders;
mod baskets;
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
mod requests;
mod reservations;
mod saga;
mod sagas;
mod slow_payments;
mod stock;
mod stripe;
mod warehouse;
mod world;

use super::order::{NewOrder, PlaceItem, PlaceOrder};

/// A valid order with these lines at 100 minor units per piece, paid with `pm_card_ok`.
fn order_of(lines: &[(&str, i64)]) -> PlaceOrder {
    let item = |&(sku, quantity): &(&str, i64)| PlaceItem { sku: sku.into(), quantity, unit_price: 100 };
    PlaceOrder {
        customer_id: "cus_1".into(),
        items: lines.iter().map(item).collect(),
        currency: "USD".into(),
        payment_method: "pm_card_ok".into(),
        adjustments: Vec::new(),
        backorder: false,
        email: None,
        shipping_address: None,
        billing_address: None,
        metadata: Default::default(),
    }
}

fn new_order(lines: &[(&str, i64)]) -> NewOrder {
    order_of(lines).validate().expect("a valid order")
}
