//! `/v1/payments`.
//!
//! Clients create, capture, void and refund standalone payments here. The payment of an order can only be
//! read: everything else is done by the order.

use crate::{
    FieldError, Payment, PaymentView,
    gateway::settings,
    openapi::{ConsistencyParam, CreateHeaders, ProblemResponse, SettleHeaders},
    payment::{
        Action, Ask, Command, PartOfPayment, Rejection, Reply, VoidPayment,
        request::{CreatePaymentBody, SettlePayment},
    },
    problem::invalid,
};
use axum::{
    Extension,
    extract::{Path, State},
    http::StatusCode,
    response::Response,
};
use quorate_http::{
    Api, Routes,
    change::{Change, Form, OptionalChange},
    extract::entity_id,
    identity,
    problem::{Code, Problem},
    resource::{self, Get, add_location},
    routes,
};
use serde_json::json;
use std::time::Duration;

const ROUTE: &str = "/v1/payments";

/// Time after its creation in which a standalone payment can be captured.
#[derive(Clone, Copy)]
pub struct AuthorizationValidity(pub Duration);

pub fn routes() -> Routes {
    routes![create, read, capture, void, refund, settle]
}

/// Create a payment: its amount is held on the card, and captured at once if `capture` is true.
///
/// Responds once the payment is durable on a quorum. With `Prefer: wait=5`, responds once the gateway has
/// answered, or after 5 s with the current state.
#[utoipa::path(
    post, operation_id = "create_payment", path = "/v1/payments", tag = "payments",
    params(CreateHeaders),
    request_body = CreatePaymentBody,
    responses(
        (status = 201, description = "The payment", body = PaymentView, headers(
            ("location" = String, description = "Path of the payment"),
            ("etag" = String, description = "Its version"),
            ("idempotent-replayed" = Option<String>, description = "`true` when this is the first answer again"),
            ("preference-applied" = Option<String>, description = "The wait that was applied"),
        )),
        (status = 409, response = ProblemResponse),
    )
)]
pub(crate) async fn create(
    State(api): State<Api>,
    Extension(AuthorizationValidity(valid)): Extension<AuthorizationValidity>,
    payment: Form<CreatePaymentBody>,
) -> Result<Response, Problem> {
    api.cluster.check_settings(&[settings::AUTHORIZATION_VALIDITY])?;
    // The key determines the payment's id, so a retry reaches the same payment through any node.
    let id = identity::derived_id("pay_", ROUTE, payment.conditions().required_key()?);
    let valid_ms = u64::try_from(valid.as_millis()).unwrap_or(u64::MAX);
    let payment = payment.check(|payment| payment.validate(valid_ms))?;
    settings::require_gateway::<Payment>(&api.cluster, &id).await?;
    let mut response = write(&id, payment.map(Command::Ask), StatusCode::CREATED).await?;
    add_location(&mut response, ROUTE, &id);
    Ok(response)
}

/// Read a payment.
#[utoipa::path(
    get, operation_id = "read_payment", path = "/v1/payments/{id}", tag = "payments",
    params(("id" = String, Path), ConsistencyParam),
    responses(
        (status = 200, description = "The payment", body = PaymentView),
        (status = 304, description = "The client has this version"),
    )
)]
pub async fn read(Path(id): Path<String>, get: Get) -> Result<Response, Problem> {
    get.entity::<Payment>(id).await
}

/// Capture the authorized amount, or a part of it. The rest is released.
///
/// A payment is captured once. If the capture is declined, the payment stays `authorized` and shows the `reason`, and
/// you may try again.
#[utoipa::path(
    post, operation_id = "capture_payment", path = "/v1/payments/{id}/capture", tag = "payments",
    params(("id" = String, Path), SettleHeaders),
    request_body(content = Option<PartOfPayment>, example = json!({"amount": {"amount": 500, "currency": "USD"}})),
    responses(
        (status = 200, description = "The payment", body = PaymentView),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn capture(
    Path(id): Path<String>,
    OptionalChange(payment): OptionalChange<PartOfPayment>,
) -> Result<Response, Problem> {
    change(id, payment, |part| Ok(Ask::Capture { amount: part.validate()? })).await
}

/// Void a payment that is not captured: the authorized amount is released.
///
/// The payment shows `in_progress: "void"` until the gateway responds.
#[utoipa::path(
    post, operation_id = "void_payment", path = "/v1/payments/{id}/void", tag = "payments",
    params(("id" = String, Path), SettleHeaders),
    request_body(content = Option<VoidPayment>, example = json!({})),
    responses(
        (status = 200, description = "The payment", body = PaymentView),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn void(
    Path(id): Path<String>,
    OptionalChange(payment): OptionalChange<VoidPayment>,
) -> Result<Response, Problem> {
    change(id, payment, |_| Ok(Ask::Void)).await
}

/// Refund the captured amount, or a part of it.
///
/// A payment can be refunded several times, up to the captured amount.
#[utoipa::path(
    post, operation_id = "refund_payment", path = "/v1/payments/{id}/refunds", tag = "payments",
    params(("id" = String, Path), SettleHeaders),
    request_body(content = Option<PartOfPayment>, example = json!({"amount": {"amount": 500, "currency": "USD"}})),
    responses(
        (status = 200, description = "The payment, with the refund as the last of its list", body = PaymentView),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn refund(
    Path(id): Path<String>,
    OptionalChange(payment): OptionalChange<PartOfPayment>,
) -> Result<Response, Problem> {
    change(id, payment, |part| Ok(Ask::Refund { amount: part.validate()? })).await
}

/// Settle an operation whose outcome is unknown.
///
/// For an operator who has looked the operation up at the gateway. The payment and its order continue as if the gateway
/// had answered so. Nothing checks the outcome: a wrong `failed` can make a customer pay, or be refunded, twice.
#[utoipa::path(
    post, operation_id = "settle_payment", path = "/admin/v1/payments/{id}/settle", tag = "administration",
    params(("id" = String, Path), SettleHeaders),
    request_body = SettlePayment,
    responses(
        (status = 200, description = "The payment", body = PaymentView),
        (status = 409, response = ProblemResponse),
    )
)]
pub(crate) async fn settle(Path(id): Path<String>, settlement: Change<SettlePayment>) -> Result<Response, Problem> {
    change(id, settlement, SettlePayment::validate).await
}

/// Changes a payment that exists.
async fn change<T>(
    id: String,
    change: Change<T>,
    ask: fn(T) -> Result<Ask, Vec<FieldError>>,
) -> Result<Response, Problem> {
    let id = entity_id("payment", id)?;
    let change = change.try_map(|body| ask(body).map(Command::Ask)).map_err(invalid)?;
    write(&id, change, StatusCode::OK).await
}

async fn write(id: &str, change: Change<Command>, status: StatusCode) -> Result<Response, Problem> {
    let shown = |reply| match reply {
        Reply::Payment(state) => Some((status, *state)),
        Reply::Ack => None,
    };
    let cluster = change.api.cluster.clone();
    let response = resource::write::<Payment>(id, change, shown, rejected).await?;
    crate::erasure::redact_replay::<Payment>(&cluster, id, response).await
}

fn rejected(id: &str, reason: &Rejection) -> Problem {
    match reason {
        Rejection::NotFound => Problem::not_found("payment", id),
        Rejection::BelongsToOrder { order_id } => {
            Problem::new(Code::PaymentBelongsToOrder, reason.to_string()).with("order_id", json!(order_id))
        }
        Rejection::IllegalTransition { action, from, allowed } => {
            let allowed: Vec<_> = allowed.iter().map(|status| status.name()).collect();
            let late = *action == Action::Capture && action.allowed_in().contains(from);
            let action =
                if late { "capture an expired authorization".to_owned() } else { format!("{action} the payment") };
            Problem::illegal_transition(&action, from.name(), &allowed)
        }
        // Only after the stored reply for the key has expired. Until then, a retry gets that reply.
        Rejection::AlreadyExists => {
            let detail = "a payment was created with this Idempotency-Key before, too long ago to answer it again";
            Problem::new(Code::Conflict, detail).with("reason", json!(reason.code()))
        }
        Rejection::OtherCurrency { .. } => {
            Problem::field(Code::ValidationFailed, "amount.currency", reason.to_string())
        }
        Rejection::Invalid { detail } => Problem::new(Code::ValidationFailed, detail.as_str()),
        Rejection::OtherOrder
        | Rejection::NothingUnknown
        | Rejection::OperationInProgress { .. }
        | Rejection::ExceedsAuthorized { .. }
        | Rejection::ExceedsCaptured { .. }
        | Rejection::TooManyRefunds { .. } => {
            Problem::new(Code::Conflict, reason.to_string()).with("reason", json!(reason.code()))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Money, gateway::messages::Operation, payment::Status};

    fn refused(reason: &Rejection) -> serde_json::Value {
        rejected("pay_1", reason).render("t")
    }

    #[test]
    fn a_refused_action_names_the_state_and_where_it_can_go() {
        let allowed = Status::Captured.allowed().to_vec();
        let body = refused(&Rejection::IllegalTransition { action: Action::Void, from: Status::Captured, allowed });
        assert_eq!((&body["status"], &body["code"]), (&json!(409), &json!("illegal-transition")));
        assert_eq!((&body["state"], &body["allowed"]), (&json!("captured"), &json!(["unknown"])));
        assert!(body["detail"].as_str().is_some_and(|detail| detail.starts_with("cannot void the payment")), "{body}");
    }

    #[test]
    fn an_orders_payment_names_its_order() {
        let body = refused(&Rejection::BelongsToOrder { order_id: "ord_1".into() });
        assert_eq!((&body["status"], &body["code"]), (&json!(409), &json!("payment-belongs-to-order")));
        assert_eq!(body["order_id"], "ord_1");
    }

    #[test]
    fn what_contradicts_the_payment_says_why() {
        let usd = |amount| Money::new(amount, "USD".parse().expect("known")).expect("in range");
        for (reason, code) in [
            (Rejection::ExceedsAuthorized { amount: usd(2), authorized: usd(1) }, "exceeds-authorized"),
            (Rejection::ExceedsCaptured { amount: usd(2), left: usd(1) }, "exceeds-captured"),
            (Rejection::TooManyRefunds { max: 100 }, "too-many-refunds"),
            (Rejection::OperationInProgress { operation: Operation::Void }, "operation-in-progress"),
        ] {
            let body = refused(&reason);
            assert_eq!((&body["code"], &body["reason"]), (&json!("conflict"), &json!(code)), "{body}");
        }
        let body = refused(&Rejection::OtherCurrency { currency: usd(1).currency() });
        assert_eq!((&body["status"], &body["errors"][0]["field"]), (&json!(422), &json!("amount.currency")));
    }
}
