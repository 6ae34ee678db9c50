//! `/v1/orders/{id}/payments` and `/credits`: the debt of an order that is paid outside the gateway.

use super::{
    Command,
    routes::change,
    staff_requests::{CreditOrder, RecordPayment},
};
use crate::{
    OrderView,
    openapi::{ProblemResponse, SettleHeaders},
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
    routes![record_payment, undo_payment, credit]
}

/// Record money that has arrived outside the gateway, for an order with `"payment": "external"`.
#[utoipa::path(
    post, operation_id = "record_order_payment", path = "/v1/orders/{id}/payments", tag = "orders",
    params(("id" = String, Path), SettleHeaders),
    request_body = RecordPayment,
    responses(
        (status = 200, description = "The order, with the payment as the last of its list", body = OrderView),
        (status = 409, response = ProblemResponse),
    )
)]
pub(crate) async fn record_payment(Path(id): Path<String>, order: Change<RecordPayment>) -> Result<Response, Problem> {
    change(id, order, RecordPayment::validate).await
}

/// Undo a payment that was recorded by mistake: its amount is due again.
///
/// Refunds that the customer is still owed lower the debt instead. Money that was paid back already cannot be undone.
#[utoipa::path(
    delete, operation_id = "undo_order_payment", path = "/v1/orders/{id}/payments/{payment}", tag = "orders",
    params(("id" = String, Path), ("payment" = String, Path, description = "An id from the order's `payments`"), SettleHeaders),
    responses(
        (status = 200, description = "The order without the payment", body = OrderView),
        (status = 409, response = ProblemResponse), (status = 413, response = ProblemResponse),
        (status = 415, response = ProblemResponse), (status = 422, response = ProblemResponse),
    )
)]
pub(crate) async fn undo_payment(
    Path((id, payment)): Path<(String, String)>,
    OptionalChange(undo): OptionalChange<Nothing>,
) -> Result<Response, Problem> {
    let payment_id = entity_id("payment", payment)?;
    change(id, undo, |_| Ok(Command::UndoPayment { payment_id })).await
}

/// Lower the amount due of an order with `"payment": "external"`, for example to write off a debt.
#[utoipa::path(
    post, operation_id = "credit_order", path = "/v1/orders/{id}/credits", tag = "orders",
    params(("id" = String, Path), SettleHeaders),
    request_body = CreditOrder,
    responses(
        (status = 200, description = "The order, with the credit as the last of its list", body = OrderView),
        (status = 409, response = ProblemResponse),
    )
)]
pub(crate) async fn credit(Path(id): Path<String>, order: Change<CreditOrder>) -> Result<Response, Problem> {
    change(id, order, CreditOrder::validate).await
}
