//! `/v1/orders/{id}/fulfillments` and `/returns`: items shipped to a customer, and items that came back.

use super::{
    Command,
    parcel_requests::UpdateFulfillment,
    routes::{change, change_or_preview},
    staff_requests::ReturnBody,
};
use crate::{
    FulfillOrder, OrderView,
    dry_run::DryRun,
    openapi::{ProblemResponse, SettleHeaders, WriteHeaders},
};
use axum::{extract::Path, response::Response};
use quorate_http::{
    Routes,
    change::{Change, OptionalChange},
    extract::{Nothing, entity_id},
    problem::Problem,
    routes,
};

pub fn routes() -> Routes {
    routes![fulfill, update_fulfillment, undo_fulfillment, take_back]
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
pub async fn fulfill(
    Path(id): Path<String>,
    OptionalChange(order): OptionalChange<FulfillOrder>,
) -> Result<Response, Problem> {
    change(id, order, FulfillOrder::validate).await
}

/// Correct the tracking number of a shipment.
#[utoipa::path(
    patch, operation_id = "update_fulfillment", path = "/v1/orders/{id}/fulfillments/{fulfillment}", tag = "orders",
    params(("id" = String, Path), ("fulfillment" = String, Path, description = "The id of the shipment"), WriteHeaders),
    request_body = UpdateFulfillment,
    responses(
        (status = 200, description = "The order after it", body = OrderView),
        (status = 409, response = ProblemResponse),
    )
)]
pub(crate) async fn update_fulfillment(
    Path((id, fulfillment)): Path<(String, String)>,
    update: Change<UpdateFulfillment>,
) -> Result<Response, Problem> {
    let fulfillment = entity_id("fulfillment", fulfillment)?;
    change(id, update, |update| update.validate(fulfillment)).await
}

/// Undo a shipment that was recorded by mistake: its units are to be shipped again.
#[utoipa::path(
    delete, operation_id = "undo_fulfillment", path = "/v1/orders/{id}/fulfillments/{fulfillment}", tag = "orders",
    params(("id" = String, Path), ("fulfillment" = String, Path, description = "The id of the shipment"), SettleHeaders),
    responses(
        (status = 200, description = "The order without the shipment", body = OrderView),
        (status = 409, response = ProblemResponse), (status = 413, response = ProblemResponse),
        (status = 415, response = ProblemResponse), (status = 422, response = ProblemResponse),
    )
)]
pub(crate) async fn undo_fulfillment(
    Path((id, fulfillment)): Path<(String, String)>,
    OptionalChange(undo): OptionalChange<Nothing>,
) -> Result<Response, Problem> {
    let fulfillment_id = entity_id("fulfillment", fulfillment)?;
    change(id, undo, |_| Ok(Command::UndoFulfillment { fulfillment_id })).await
}

/// Record a return: its items are restocked, and what was paid for them is refunded.
///
/// The items must have been shipped; the rest of the order need not be.
/// With `Prefer: wait=5`, responds once the refund is made, or after
/// 5 s with the current state. If the gateway declines the refund, the order becomes `needs_attention`.
#[utoipa::path(
    post, operation_id = "return_order", path = "/v1/orders/{id}/returns", tag = "orders",
    params(("id" = String, Path), DryRun, SettleHeaders),
    request_body(
        content = Option<ReturnBody>,
        example = json!({"items": [{"sku": "mug-blue", "quantity": 1}], "reason": "chipped"}),
    ),
    responses(
        (status = 200, description = "The order, with the return as the last of its list", body = OrderView, headers(
            ("etag" = String, description = "Its version"),
            ("idempotent-replayed" = Option<String>, description = "`true` when this is the first answer again"),
            ("preference-applied" = Option<String>, description = "The wait that was applied"),
        )),
        (status = 409, response = ProblemResponse),
    )
)]
pub(crate) async fn take_back(
    Path(id): Path<String>,
    dry_run: DryRun,
    OptionalChange(order): OptionalChange<ReturnBody>,
) -> Result<Response, Problem> {
    change_or_preview(id, dry_run, order, ReturnBody::validate).await
}
