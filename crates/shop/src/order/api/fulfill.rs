//! `/v1/orders/{id}/fulfillments`, and the lines that returns and cancellations have, too.

use super::{view::OrderView, write::change};
use crate::{
    fields::{Checks, FieldError},
    openapi::{ProblemResponse, SettleHeaders, WriteHeaders},
    order::model::{Command, LINES_MAX, QUANTITY_MAX},
    stock::Leg,
};
use axum::{extract::Path, response::Response};
use quorate_http::{
    Routes,
    change::{Change, OptionalChange},
    extract::{Nothing, entity_id},
    problem::Problem,
    routes,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

const TRACKING_CHARS_MAX: usize = 64;

pub(super) fn routes() -> Routes {
    routes![fulfill, update_fulfillment, undo_fulfillment]
}

/// Record a shipment: some of the ordered items, or everything that is left.
///
/// The order must be `confirmed` or `partially_fulfilled`, or need attention only because of a refund.
/// Units of one SKU on several lines are counted together.
#[utoipa::path(
    post, operation_id = "fulfill_order", path = "/v1/orders/{id}/fulfillments", tag = "orders",
    params(("id" = String, Path), SettleHeaders),
    request_body(
        content = Option<FulfillOrder>,
        example = json!({"items": [{"sku": "mug-blue", "quantity": 1}], "tracking": "1Z999AA10123456784"}),
    ),
    responses(
        (status = 200, description = "The order, `partially_fulfilled` or `fulfilled`", body = OrderView, headers(
            ("etag" = String, description = "Its version"),
            ("idempotent-replayed" = Option<String>, description = "`true` when this is the first answer again"),
        )),
        (status = 409, response = ProblemResponse),
    )
)]
async fn fulfill(
    Path(id): Path<String>,
    OptionalChange(order): OptionalChange<FulfillOrder>,
) -> Result<Response, Problem> {
    change(id, order, FulfillOrder::validate).await
}

/// Correct the tracking number of a shipment.
///
/// Responds with 409 after the order's personal data was erased.
#[utoipa::path(
    patch, operation_id = "update_fulfillment", path = "/v1/orders/{id}/fulfillments/{fulfillment}", tag = "orders",
    params(("id" = String, Path), ("fulfillment" = String, Path, description = "The id of the shipment"), WriteHeaders),
    request_body = UpdateFulfillment,
    responses(
        (status = 200, description = "The order after it", body = OrderView),
        (status = 409, response = ProblemResponse),
    )
)]
async fn update_fulfillment(
    Path((id, fulfillment)): Path<(String, String)>,
    update: Change<UpdateFulfillment>,
) -> Result<Response, Problem> {
    let fulfillment = entity_id("fulfillment", fulfillment)?;
    change(id, update, |update| update.validate(fulfillment)).await
}

/// Undo a shipment that was recorded by mistake: its units are to be shipped again.
///
/// Responds with 409 if its units were returned.
#[utoipa::path(
    delete, operation_id = "undo_fulfillment", path = "/v1/orders/{id}/fulfillments/{fulfillment}", tag = "orders",
    params(("id" = String, Path), ("fulfillment" = String, Path, description = "The id of the shipment"), SettleHeaders),
    responses(
        (status = 200, description = "The order without the shipment", body = OrderView),
        (status = 409, response = ProblemResponse), (status = 413, response = ProblemResponse),
        (status = 415, response = ProblemResponse), (status = 422, response = ProblemResponse),
    )
)]
async fn undo_fulfillment(
    Path((id, fulfillment)): Path<(String, String)>,
    OptionalChange(undo): OptionalChange<Nothing>,
) -> Result<Response, Problem> {
    let fulfillment_id = entity_id("fulfillment", fulfillment)?;
    change(id, undo, |_| Ok(Command::UndoFulfillment { fulfillment_id })).await
}

/// Body of `POST /v1/orders/{id}/fulfillments`; it may be empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FulfillOrder {
    /// The items that were shipped. If absent, everything that is left.
    #[serde(default)]
    #[schema(min_items = 1, max_items = 1500)]
    pub(crate) items: Option<Vec<ParcelLine>>,
    /// The carrier's tracking number.
    #[serde(default)]
    #[schema(min_length = 1, max_length = 64, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$")]
    pub(crate) tracking: Option<String>,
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
    pub(crate) fn validate(self) -> Result<Command, Vec<FieldError>> {
        let mut checks = Checks::default();
        let items = check_lines(&mut checks, self.items);
        let tracking = self.tracking.inspect(|tracking| checks.text("tracking", tracking, TRACKING_CHARS_MAX));
        checks.finish(Command::Fulfill { items, tracking })
    }
}

impl UpdateFulfillment {
    pub(crate) fn validate(self, fulfillment_id: String) -> Result<Command, Vec<FieldError>> {
        let mut checks = Checks::default();
        let tracking = self.tracking.inspect(|tracking| checks.text("tracking", tracking, TRACKING_CHARS_MAX));
        checks.finish(Command::CorrectTracking { fulfillment_id, tracking })
    }
}

pub(super) fn check_lines(checks: &mut Checks, items: Option<Vec<ParcelLine>>) -> Vec<Leg> {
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
