//! The bodies of `POST /v1/orders/{id}/fulfillments`, `/returns` and `/cancel`.

use super::{
    Command, ReturnTerms,
    request::{LINES_MAX, QUANTITY_MAX, REASON_CHARS_MAX},
};
use crate::{
    fields::{Checks, FieldError},
    stock::Leg,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

const TRACKING_CHARS_MAX: usize = 64;

/// Body of `POST /v1/orders/{id}/fulfillments`; it may be empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FulfillOrder {
    /// The items that were shipped. If absent, everything that is left.
    #[serde(default)]
    #[schema(min_items = 1, max_items = 1500)]
    pub items: Option<Vec<ParcelLine>>,
    /// The carrier's tracking number.
    #[serde(default)]
    #[schema(min_length = 1, max_length = 64, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$")]
    pub tracking: Option<String>,
}

/// Body of `PATCH /v1/orders/{id}/fulfillments/{fulfillment}`.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"tracking": "1Z999AA10123456784"}))]
pub(crate) struct UpdateFulfillment {
    /// The carrier's tracking number; `null` removes it.
    // With `deserialize_with`, an absent field is an error and not `None`.
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required = true, min_length = 1, max_length = 64, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$")]
    tracking: Option<String>,
}

/// Body of `POST /v1/orders/{id}/returns`; it may be empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ReturnOrder)]
pub struct ReturnForm {
    /// The items that came back. If absent, everything that was shipped and has not come back.
    #[serde(default)]
    #[schema(min_items = 1, max_items = 1500)]
    pub items: Option<Vec<ParcelLine>>,
    /// Why the items came back, as free text.
    #[serde(default)]
    #[schema(min_length = 1, max_length = 500, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$")]
    pub reason: Option<String>,
    /// `false` leaves the items out of stock, for example because they are broken.
    #[serde(default)]
    #[schema(default = true)]
    pub restock: Option<bool>,
    /// `true` also refunds what was paid for shipping, with its tax. Shipping is refunded only once.
    #[serde(default)]
    #[schema(default = false)]
    pub refund_shipping: Option<bool>,
}

/// Body of `POST /v1/orders/{id}/cancel`; it may be empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = CancelOrder)]
pub struct CancelForm {
    /// Units of a paid order that will not be shipped. If absent, everything that is not shipped.
    #[serde(default)]
    #[schema(min_items = 1, max_items = 1500)]
    pub items: Option<Vec<ParcelLine>>,
    /// The reason for the cancellation, as free text. If absent, `requested`.
    #[serde(default)]
    #[schema(min_length = 1, max_length = 500, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$")]
    pub reason: Option<String>,
}

/// A number of units of one SKU of the order.
// The number is signed so that a negative one is reported as an error of its field.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ParcelLine {
    /// The SKU of an item of the order.
    #[schema(min_length = 1, max_length = 64, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$", example = "mug-blue")]
    pub sku: String,
    /// Number of units.
    #[schema(value_type = u32, minimum = 1, maximum = 1_000_000)]
    pub quantity: i64,
}

impl FulfillOrder {
    /// Builds the command, or reports all wrong fields at once.
    pub fn validate(self) -> Result<Command, Vec<FieldError>> {
        let mut checks = Checks::default();
        let items = check_items(&mut checks, self.items);
        let tracking = self.tracking.inspect(|tracking| checks.text("tracking", tracking, TRACKING_CHARS_MAX));
        checks.finish(Command::Fulfill { items, tracking })
    }
}

impl UpdateFulfillment {
    pub fn validate(self, fulfillment_id: String) -> Result<Command, Vec<FieldError>> {
        let mut checks = Checks::default();
        let tracking = self.tracking.inspect(|tracking| checks.text("tracking", tracking, TRACKING_CHARS_MAX));
        checks.finish(Command::CorrectTracking { fulfillment_id, tracking })
    }
}

impl ReturnForm {
    /// Builds the command, or reports all wrong fields at once.
    pub fn validate(self) -> Result<Command, Vec<FieldError>> {
        let mut checks = Checks::default();
        let items = check_items(&mut checks, self.items);
        let reason = self.reason.inspect(|reason| checks.text("reason", reason, REASON_CHARS_MAX));
        let terms =
            ReturnTerms { restock: self.restock != Some(false), refund_shipping: self.refund_shipping == Some(true) };
        checks.finish(match terms {
            ReturnTerms::USUAL => Command::Return { items, reason },
            _ => Command::ReturnWith { items, reason, terms },
        })
    }
}

impl CancelForm {
    /// Builds the command, or reports all wrong fields at once.
    pub fn validate(self) -> Result<Command, Vec<FieldError>> {
        let (items, reason) = self.check()?;
        Ok(if items.is_empty() { Command::Cancel { reason } } else { Command::CancelItems { items, reason } })
    }

    /// The items and the reason.
    pub(super) fn check(self) -> Result<(Vec<Leg>, String), Vec<FieldError>> {
        let mut checks = Checks::default();
        let items = check_items(&mut checks, self.items);
        let reason = self.reason.inspect(|reason| checks.text("reason", reason, REASON_CHARS_MAX));
        checks.finish((items, reason.unwrap_or_else(|| "requested".to_owned())))
    }
}

fn check_items(checks: &mut Checks, items: Option<Vec<ParcelLine>>) -> Vec<Leg> {
    let Some(items) = items else { return Vec::new() };
    if items.is_empty() || items.len() > LINES_MAX {
        let detail =
            format!("must have 1 to {LINES_MAX} lines, has {}; leave it out for all that is left", items.len());
        checks.wrong("items", detail);
    }
    let leg = |(at, item): (usize, ParcelLine)| {
        let sku = checks.sku(format!("items[{at}].sku"), &item.sku);
        let quantity = checks.range(format!("items[{at}].quantity"), item.quantity, 1, QUANTITY_MAX);
        Leg { sku, quantity: quantity as u32 }
    };
    items.into_iter().take(LINES_MAX).enumerate().map(leg).collect()
}
