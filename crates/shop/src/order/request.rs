//! The bodies of the changes to an order, and the validated order.

use super::{Address, Adjustment, Command, Contact, Details, Extras, Target, Update, amounts, number, shares::Shares};
use crate::{
    Currency, Money,
    fields::{Checks, FieldError},
    money::AMOUNT_MAX,
    openapi::metadata_changes,
    payment::Amount,
};
use serde::{Deserialize, Deserializer, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// Maximum number of lines in the `items` of a request.
pub const LINES_MAX: usize = 1_500;
/// Maximum number of units on one line.
pub const QUANTITY_MAX: i64 = 1_000_000;
pub(super) const REASON_CHARS_MAX: usize = 500;
/// The longest customer id, in characters.
pub const CUSTOMER_ID_CHARS_MAX: usize = 128;
/// Time in which a customer must confirm the payment, if the gateway requires that, in milliseconds.
pub const RESERVATION_TTL_MS: u64 = 15 * 60 * 1000;

/// Body of `PATCH /v1/orders/{id}`. Fields that are absent stay, and `null` removes one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"email": "ada@example.com", "metadata": {"gift": "yes"}}))]
pub struct UpdateOrder {
    /// The customer's new e-mail address; `null` removes it.
    #[serde(default, deserialize_with = "given")]
    #[schema(value_type = Option<String>, max_length = 254, pattern = r"^([^@\u0000-\u0020\u007f-\u00a0]+@[^@\u0000-\u0020\u007f-\u00a0]+)?$")]
    pub email: Option<Option<String>>,
    /// Replaces the whole shipping address; `null` removes it.
    #[serde(default, deserialize_with = "given")]
    #[schema(value_type = Option<Address>)]
    pub shipping_address: Option<Option<Address>>,
    /// Replaces the whole billing address; `null` removes it.
    #[serde(default, deserialize_with = "given")]
    #[schema(value_type = Option<Address>)]
    pub billing_address: Option<Option<Address>>,
    /// Members to add or replace; `null` removes one. The limits are those of a new order.
    #[serde(default)]
    #[schema(schema_with = metadata_changes)]
    pub metadata: BTreeMap<String, Option<String>>,
}

/// Distinguishes a `null` from an absent field.
fn given<'de, T: Deserialize<'de>, D: Deserializer<'de>>(field: D) -> Result<Option<T>, D::Error> {
    T::deserialize(field).map(Some)
}

/// Body of `POST /v1/orders/{id}/refunds`; it may be empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"amount": {"amount": 500, "currency": "USD"}, "reason": "late"}))]
pub struct RefundOrder {
    /// If absent, everything that was paid and is not refunded yet.
    #[serde(default)]
    pub amount: Option<Amount>,
    /// The reason for the refund, as free text.
    #[serde(default)]
    #[schema(min_length = 1, max_length = 500, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$")]
    pub reason: Option<String>,
}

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

impl UpdateOrder {
    /// Builds the command, or reports all wrong fields at once.
    pub fn validate(self) -> Result<Command, Vec<FieldError>> {
        let Self { email, shipping_address, billing_address, metadata } = self;
        let mut checks = Checks::default();
        let set = metadata.iter().filter_map(|(key, value)| Some((key.clone(), value.clone()?)));
        checks.metadata(&set.collect());
        let given = (email.is_some(), shipping_address.is_some(), billing_address.is_some());
        let contact = Contact {
            email: email.flatten(),
            shipping_address: shipping_address.flatten(),
            billing_address: billing_address.flatten(),
        };
        let contact = contact.checked(&mut checks);
        let update = Update {
            email: given.0.then_some(contact.email),
            shipping_address: given.1.then_some(contact.shipping_address),
            billing_address: given.2.then_some(contact.billing_address),
            metadata,
        };
        checks.finish(Command::Update(Box::new(update)))
    }
}

impl RefundOrder {
    /// Builds the command, or reports all wrong fields at once.
    pub fn validate(self) -> Result<Command, Vec<FieldError>> {
        let mut checks = Checks::default();
        let amount = self.amount.and_then(|amount| amount.check(&mut checks));
        let reason = self.reason.inspect(|reason| checks.text("reason", reason, REASON_CHARS_MAX));
        checks.finish(Command::Refund { amount, reason })
    }
}

impl NewOrder {
    pub(super) fn command(self, extras: Extras) -> Command {
        if extras.is_empty() {
            Command::Place(Box::new(self))
        } else {
            Command::PlaceWith(Box::new(self), Box::new(extras))
        }
    }

    /// The order's details if it is placed now. Repeats the checks that the entity relies on, because a
    /// command may not come from the route.
    pub(super) fn into_details(self, targets: &[Target], id: &str, now_ms: u64) -> Result<Details, String> {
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
