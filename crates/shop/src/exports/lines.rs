//! The export with one row for each line of an order. A row has no sum of its order, so every column can be added up.

use super::major;
use crate::{
    Currency, OrderView,
    order::{Address, FulfillmentStatus, ItemView, ParcelItem, PaymentStatus, ReturnView, Status},
};
use quorate_http::table::Columns;
use serde::Serialize;
use std::{collections::BTreeMap, sync::Arc};

/// One line of an order.
#[derive(Serialize)]
pub struct LineRow {
    #[serde(flatten)]
    order: Arc<OrderHead>,
    /// Its number within the order, from 1.
    line: usize,
    sku: String,
    name: Option<String>,
    quantity: u32,
    unit_price: i64,
    amount: i64,
    stocked: bool,
    shipped: u32,
    returned: u32,
    cancelled: u32,
    left_to_ship: u32,
}

/// The members that all lines of an order repeat.
#[derive(Serialize)]
struct OrderHead {
    order_id: String,
    number: String,
    created_at: String,
    status: Status,
    payment_status: PaymentStatus,
    fulfillment_status: FulfillmentStatus,
    customer_id: String,
    email: Option<String>,
    currency: Currency,
    shipping_address: Option<Address>,
}

impl LineRow {
    pub fn all_of(order: OrderView) -> std::vec::IntoIter<Self> {
        let items = &order.items;
        let shipped = spread(items.iter(), order.fulfillments.iter().flat_map(|parcel| &parcel.items));
        let returned = spread(items.iter(), units(&order.returns));
        let mut cancelled = spread(items.iter().rev(), units(&order.cancellations));
        cancelled.reverse();
        let head = Arc::new(OrderHead::of(&order));
        let row = |(at, item): (usize, &ItemView)| {
            let unshipped = item.quantity - shipped[at];
            // An order with a reason is being unwound, or has ended without a sale.
            let cancelled = if order.reason.is_some() { unshipped } else { cancelled[at] };
            Self {
                order: head.clone(),
                line: at + 1,
                sku: item.sku.clone(),
                name: item.name.clone(),
                quantity: item.quantity,
                unit_price: item.unit_price,
                amount: item.unit_price * i64::from(item.quantity),
                stocked: item.stocked != Some(false),
                shipped: shipped[at],
                returned: returned[at],
                cancelled,
                left_to_ship: unshipped - cancelled,
            }
        };
        items.iter().enumerate().map(row).collect::<Vec<_>>().into_iter()
    }

    /// The lines that have units left to ship.
    pub fn left_to_ship(order: OrderView) -> std::vec::IntoIter<Self> {
        let left: Vec<_> = Self::all_of(order).filter(|line| line.left_to_ship > 0).collect();
        left.into_iter()
    }
}

impl OrderHead {
    fn of(order: &OrderView) -> Self {
        Self {
            order_id: order.id.clone(),
            number: order.number.clone(),
            created_at: order.created_at.clone(),
            status: order.status,
            payment_status: order.payment_status,
            fulfillment_status: order.fulfillment_status,
            customer_id: order.customer_id.clone(),
            email: order.email.clone(),
            currency: order.currency,
            shipping_address: order.shipping_address.clone(),
        }
    }
}

impl Columns for LineRow {
    const COLUMNS: &'static [(&'static str, &'static str)] = &[
        ("order_id", "/order_id"),
        ("number", "/number"),
        ("created_at", "/created_at"),
        ("status", "/status"),
        ("payment_status", "/payment_status"),
        ("fulfillment_status", "/fulfillment_status"),
        ("customer_id", "/customer_id"),
        ("email", "/email"),
        ("currency", "/currency"),
        ("line", "/line"),
        ("sku", "/sku"),
        ("name", "/name"),
        ("quantity", "/quantity"),
        ("unit_price", "/unit_price"),
        ("amount", "/amount"),
        ("stocked", "/stocked"),
        ("shipped", "/shipped"),
        ("returned", "/returned"),
        ("cancelled", "/cancelled"),
        ("left_to_ship", "/left_to_ship"),
        ("shipping_name", "/shipping_address/name"),
        ("shipping_line1", "/shipping_address/line1"),
        ("shipping_line2", "/shipping_address/line2"),
        ("shipping_city", "/shipping_address/city"),
        ("shipping_state", "/shipping_address/state"),
        ("shipping_postal_code", "/shipping_address/postal_code"),
        ("shipping_country", "/shipping_address/country"),
        ("shipping_phone", "/shipping_address/phone"),
    ];
    const FIGURES: &'static [&'static str] = &["unit_price_major", "amount_major"];

    fn figures(&self) -> Vec<String> {
        [self.unit_price, self.amount].map(|amount| major(amount, self.order.currency.exponent())).into()
    }
}

fn units(returns: &[ReturnView]) -> impl Iterator<Item = &ParcelItem> {
    returns.iter().flat_map(|back| &back.items)
}

/// Divides the units of each SKU among its lines. A line is full before the next one gets any.
fn spread<'a>(lines: impl Iterator<Item = &'a ItemView>, units: impl Iterator<Item = &'a ParcelItem>) -> Vec<u32> {
    let mut rest: BTreeMap<&str, u32> = BTreeMap::new();
    for item in units {
        *rest.entry(&item.sku).or_default() += item.quantity;
    }
    let take = |line: &'a ItemView| {
        let rest = rest.entry(&line.sku).or_default();
        let taken = line.quantity.min(*rest);
        *rest -= taken;
        taken
    };
    lines.map(take).collect()
}
