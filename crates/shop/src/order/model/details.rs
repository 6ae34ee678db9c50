//! An order as it is placed. [`Extras`] and [`Terms`] have the optional parts, because the bytes of [`Details`] are
//! those of format 2.

use super::{Adjustment, Contact, Shares, amounts, number};
use crate::{Currency, Money, money::AMOUNT_MAX, payment::Payer};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Maximum number of lines in the `items` of a request.
pub const LINES_MAX: usize = 1_500;
/// Maximum number of units on one line.
pub const QUANTITY_MAX: i64 = 1_000_000;
/// The longest customer id, in characters.
pub const CUSTOMER_ID_CHARS_MAX: usize = 128;
/// Time in which a customer must confirm the payment, if the gateway requires that, in milliseconds.
pub const RESERVATION_TTL_MS: u64 = 15 * 60 * 1000;

/// A checked order, ready to be placed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewOrder {
    /// The client's own id for the customer.
    pub customer_id: String,
    /// The lines as ordered. A SKU may be on several of them.
    pub items: Vec<Item>,
    /// Shipping, tax and discounts.
    pub adjustments: Vec<Adjustment>,
    /// The currency of all amounts in the order.
    pub currency: Currency,
    /// The gateway's id of the payment method. May be empty if the total is 0.
    pub payment_method: String,
    /// True if the order may wait for stock.
    pub backorder: bool,
    /// The customer's e-mail address and postal addresses.
    pub contact: Contact,
    /// The client's own keys and values.
    pub metadata: BTreeMap<String, String>,
    /// [`RESERVATION_TTL_MS`] unless changed.
    pub reservation_ttl_ms: u64,
}

/// A checked line of an order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Item {
    /// The id of the stock item.
    pub sku: String,
    /// Number of units, from 1 to `QUANTITY_MAX`.
    pub quantity: u32,
    /// Minor units of the order's currency.
    pub unit_price: i64,
}

/// The order as it was placed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Details {
    /// [`crate::order::number`]
    pub number: String,
    /// The client's own id for the customer.
    pub customer_id: String,
    /// As ordered; the same SKU may be on several lines.
    pub items: Vec<Item>,
    /// Shipping, tax and discounts.
    pub adjustments: Vec<Adjustment>,
    /// The amount to charge: items plus shipping and tax, minus discounts.
    pub total: Money,
    /// The gateway's id of the payment method. May be empty if the total is 0.
    pub payment_method: String,
    /// True if the order may wait for stock.
    pub backorder: bool,
    /// The customer's e-mail address and postal addresses. An update can change them.
    pub contact: Contact,
    /// The client's own keys and values. An update can change them.
    pub metadata: BTreeMap<String, String>,
    /// When the order was placed, in milliseconds since the epoch.
    pub created_at_ms: u64,
    /// When a customer must have confirmed the payment at the latest. An order that can be backordered gets the same time
    /// again once all its stock is held.
    pub reserved_until_ms: u64,
}

/// The product names, adjustment targets and payer of an order.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extras {
    /// The product name of each line of the items. Lines beyond its end have none.
    pub names: Vec<Option<String>>,
    /// What each adjustment belongs to. Adjustments beyond its end belong to the whole order.
    pub targets: Vec<Target>,
    /// The customer's data for the gateway, sent with the charge.
    pub payer: Payer,
}

/// The part of an order that a tax or a discount belongs to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Target {
    /// The whole order.
    Order,
    /// The lines of this SKU.
    Sku(String),
    /// The shipping charges.
    Shipping,
}

/// The choices of a new order that `NewOrder` and `Extras` have no place for.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Terms {
    /// The order has a cart, or was placed while a member could not store asks. It then uses batches in place of asks.
    pub(crate) is_batched: bool,
    /// The customer pays outside the gateway.
    pub(crate) is_external: bool,
    /// The id of the reservation that the order takes over.
    pub(crate) reservation: Option<String>,
    /// The indexes of the lines that need no stock.
    pub(crate) unstocked: Vec<usize>,
    /// The index and the amount of each tax that the prices contain. It changes neither the total nor a refund, so its
    /// amount among the order's adjustments is 0.
    pub(crate) included: Vec<(usize, i64)>,
}

impl NewOrder {
    /// The order's details if it is placed now. Repeats the checks that the entity relies on, because a
    /// command may not come from the route.
    pub(crate) fn into_details(self, targets: &[Target], id: &str, now_ms: u64) -> Result<Details, String> {
        if self.items.is_empty() || self.items.len() > LINES_MAX {
            return Err(format!("an order has 1 to {LINES_MAX} lines"));
        }
        let sound = |item: &Item| item.quantity > 0 && i64::from(item.quantity) <= QUANTITY_MAX;
        if !self.items.iter().all(|item| sound(item) && item.unit_price >= 0) {
            return Err("a quantity or price is out of range".to_owned());
        }
        amounts::check_count(self.adjustments.len(), targets).map_err(|detail| format!("adjustments {detail}"))?;
        if self.adjustments.iter().any(|line| !(0..=AMOUNT_MAX).contains(&line.amount)) {
            return Err("an adjustment is out of range".to_owned());
        }
        let total = amounts::total(&self.items, &self.adjustments)?;
        if !targets.is_empty() {
            Shares::of(&self.items, &self.adjustments, targets).map_err(|(_, detail)| detail)?;
        }
        let total = Money::new(total, self.currency).map_err(|e| e.to_string())?;
        Ok(Details {
            number: number(id),
            customer_id: self.customer_id,
            items: self.items,
            adjustments: self.adjustments,
            total,
            payment_method: self.payment_method,
            backorder: self.backorder,
            contact: self.contact,
            metadata: self.metadata,
            created_at_ms: now_ms,
            reserved_until_ms: now_ms.saturating_add(self.reservation_ttl_ms),
        })
    }
}

impl Details {
    /// The time in which the customer must confirm the payment, in milliseconds.
    pub(crate) fn reservation_ttl_ms(&self) -> u64 {
        self.reserved_until_ms.saturating_sub(self.created_at_ms)
    }
}

impl Extras {
    /// True if the order has none of these parts.
    pub fn is_empty(&self) -> bool {
        let is_spread = |target: &Target| *target == Target::Order;
        self.names.iter().all(Option::is_none) && self.targets.iter().all(is_spread) && self.payer.is_empty()
    }
}
