//! `/v1/orders/{id}/payments` and `/credits`: the debt of an order that is paid outside the gateway.

use super::{returns::REASON_CHARS_MAX, view::OrderView, write::change};
use crate::{
    fields::{Checks, FieldError},
    openapi::{ProblemResponse, SettleHeaders},
    order::model::Command,
    payment::Amount,
};
use axum::{extract::Path, response::Response};
use quorate_http::{
    Routes,
    change::{Change, OptionalChange},
    extract::{Nothing, entity_id},
    problem::Problem,
    routes,
};
use serde::Deserialize;
use utoipa::ToSchema;

const REFERENCE_CHARS_MAX: usize = 140;

pub(super) fn routes() -> Routes {
    routes![record_payment, undo_payment, credit]
}

/// Record money that has arrived outside the gateway, for an order with `"payment": "external"`.
///
/// More than is due gets 409 with the reason `more-than-due`. An order that is not confirmed, or that is paid through
/// the gateway, gets `nothing-due`.
#[utoipa::path(
    post, operation_id = "record_order_payment", path = "/v1/orders/{id}/payments", tag = "orders",
    params(("id" = String, Path), SettleHeaders),
    request_body = RecordPayment,
    responses(
        (status = 200, description = "The order, with the payment as the last of its list", body = OrderView),
        (status = 409, response = ProblemResponse),
    )
)]
async fn record_payment(Path(id): Path<String>, order: Change<RecordPayment>) -> Result<Response, Problem> {
    change(id, order, RecordPayment::validate).await
}

/// Undo a payment that was recorded by mistake: its amount is due again.
///
/// Refunds that the customer is still owed lower the debt instead. Money that was paid back already cannot be undone.
/// The response is then 409 with the reason `payment-not-undoable`.
#[utoipa::path(
    delete, operation_id = "undo_order_payment", path = "/v1/orders/{id}/payments/{payment}", tag = "orders",
    params(("id" = String, Path), ("payment" = String, Path, description = "An id from the order's `payments`"), SettleHeaders),
    responses(
        (status = 200, description = "The order without the payment", body = OrderView),
        (status = 409, response = ProblemResponse), (status = 413, response = ProblemResponse),
        (status = 415, response = ProblemResponse), (status = 422, response = ProblemResponse),
    )
)]
async fn undo_payment(
    Path((id, payment)): Path<(String, String)>,
    OptionalChange(undo): OptionalChange<Nothing>,
) -> Result<Response, Problem> {
    let payment_id = entity_id("payment", payment)?;
    change(id, undo, |_| Ok(Command::UndoPayment { payment_id })).await
}

/// Lower the amount due of an order with `"payment": "external"`, for example to write off a debt.
///
/// It is refused like a payment, with the reason `more-than-due` or `nothing-due`.
#[utoipa::path(
    post, operation_id = "credit_order", path = "/v1/orders/{id}/credits", tag = "orders",
    params(("id" = String, Path), SettleHeaders),
    request_body = CreditOrder,
    responses(
        (status = 200, description = "The order, with the credit as the last of its list", body = OrderView),
        (status = 409, response = ProblemResponse),
    )
)]
async fn credit(Path(id): Path<String>, order: Change<CreditOrder>) -> Result<Response, Problem> {
    change(id, order, CreditOrder::validate).await
}

/// Body of `POST /v1/orders/{id}/payments`.
#[derive(Debug, Clone, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"amount": {"amount": 500, "currency": "USD"}, "reference": "transfer 4711"}))]
pub struct RecordPayment {
    /// The money that has arrived: at most the order's `amount_due`.
    pub(crate) amount: Amount,
    /// Your own text, such as the number of the transfer.
    #[serde(default)]
    #[schema(max_length = 140, pattern = r"^[^\u0000-\u001f\u007f-\u009f]*$")]
    pub(crate) reference: Option<String>,
}

/// Body of `POST /v1/orders/{id}/credits`.
#[derive(Debug, Clone, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"amount": {"amount": 590, "currency": "USD"}, "reason": "parcel refused"}))]
pub struct CreditOrder {
    /// The money that the customer no longer has to pay: at most the order's `amount_due`.
    pub(crate) amount: Amount,
    /// The reason for the credit, as free text.
    #[serde(default)]
    #[schema(max_length = 500, pattern = r"^[^\u0000-\u001f\u007f-\u009f]*$")]
    pub(crate) reason: Option<String>,
}

impl RecordPayment {
    pub(crate) fn validate(self) -> Result<Command, Vec<FieldError>> {
        let mut checks = Checks::default();
        let amount = self.amount.check(&mut checks);
        let reference = checks.optional_text("reference", self.reference, REFERENCE_CHARS_MAX);
        checks.finish(amount.map(|amount| Command::RecordPayment { amount, reference }))?.ok_or_else(Vec::new)
    }
}

impl CreditOrder {
    pub(crate) fn validate(self) -> Result<Command, Vec<FieldError>> {
        let mut checks = Checks::default();
        let amount = self.amount.check(&mut checks);
        let reason = checks.optional_text("reason", self.reason, REASON_CHARS_MAX);
        checks.finish(amount.map(|amount| Command::Credit { amount, reason }))?.ok_or_else(Vec::new)
    }
}
