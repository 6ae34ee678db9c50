//! `/v1/orders/{id}/returns` and `/refunds`: items that came back, and money without items.

use super::{
    fulfill::{ParcelLine, check_lines},
    view::OrderView,
    write::{change, change_or_preview},
};
use crate::{
    Currency, Money,
    dry_run::DryRun,
    fields::{Checks, FieldError},
    money::AMOUNT_MAX,
    openapi::{ProblemResponse, SettleHeaders},
    order::model::{Command, ReturnTerms},
    payment::Amount,
};
use axum::{extract::Path, response::Response};
use quorate_http::{Routes, change::OptionalChange, problem::Problem, routes};
use serde::Deserialize;
use utoipa::ToSchema;

pub(super) const REASON_CHARS_MAX: usize = 500;

pub(super) fn routes() -> Routes {
    routes![refund, take_back]
}

/// Record a return: its items are restocked, and what was paid for them is refunded.
///
/// The items must have been shipped; the rest of the order need not be.
/// With `Prefer: wait=5`, responds once the refund is made, or after
/// 5 s with the current state. If the gateway declines the refund, the order becomes `needs_attention`.
///
/// If a SKU is on several lines with different prices, returns begin at its first line and cancellations at its last.
/// An order that needs attention accepts returns, unless it is being cancelled.
#[utoipa::path(
    post, operation_id = "return_order", path = "/v1/orders/{id}/returns", tag = "orders",
    params(("id" = String, Path), DryRun, SettleHeaders),
    request_body(
        content = Option<ReturnOrder>,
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
async fn take_back(
    Path(id): Path<String>,
    dry_run: DryRun,
    OptionalChange(order): OptionalChange<ReturnOrder>,
) -> Result<Response, Problem> {
    change_or_preview(id, dry_run, order, ReturnOrder::validate).await
}

/// Refund money without a return: a part of what was paid, or all of it.
///
/// The order must have been confirmed. With `Prefer: wait=5`, responds once the refund is made, or after 5 s with the
/// current state.
#[utoipa::path(
    post, operation_id = "refund_order", path = "/v1/orders/{id}/refunds", tag = "orders",
    params(("id" = String, Path), SettleHeaders),
    request_body(content = Option<RefundOrder>, example = json!({"amount": {"amount": 500, "currency": "USD"}})),
    responses(
        (status = 200, description = "The order, with the refund as the last of its list", body = OrderView),
        (status = 409, response = ProblemResponse),
    )
)]
async fn refund(
    Path(id): Path<String>,
    OptionalChange(order): OptionalChange<RefundOrder>,
) -> Result<Response, Problem> {
    change(id, order, RefundOrder::validate).await
}

/// Body of `POST /v1/orders/{id}/returns`; it may be empty.
#[derive(Debug, Clone, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ReturnOrder {
    /// The items that came back. If absent, everything that was shipped and has not come back.
    #[serde(default)]
    #[schema(min_items = 1, max_items = 1500)]
    pub(crate) items: Option<Vec<ParcelLine>>,
    /// Why the items came back, as free text.
    #[serde(default)]
    #[schema(min_length = 1, max_length = 500, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$")]
    pub(crate) reason: Option<String>,
    /// `false` leaves the items out of stock, for example because they are broken.
    #[serde(default)]
    #[schema(default = true)]
    pub(crate) restock: Option<bool>,
    /// `true` also refunds what was paid for shipping, with its tax. Shipping is refunded only once.
    #[serde(default)]
    #[schema(default = false)]
    pub(crate) refund_shipping: Option<bool>,
    /// The whole refund, in place of the computed one. It may be 0.
    #[serde(default)]
    pub(crate) refund: Option<ChosenRefund>,
}

/// Integer minor units of the order's currency.
#[derive(Debug, Clone, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ChosenRefund {
    /// Minor units: cents for USD, yen for JPY.
    #[schema(minimum = 0, maximum = 999_999_999_999_999_u64)]
    pub(crate) amount: i64,
    /// An ISO 4217 code, such as `USD`.
    #[schema(value_type = Currency)]
    pub(crate) currency: String,
}

/// Body of `POST /v1/orders/{id}/refunds`; it may be empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"amount": {"amount": 500, "currency": "USD"}, "reason": "late"}))]
pub struct RefundOrder {
    /// If absent, everything that was paid and is not refunded yet.
    #[serde(default)]
    pub(crate) amount: Option<Amount>,
    /// The reason for the refund, as free text.
    #[serde(default)]
    #[schema(min_length = 1, max_length = 500, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$")]
    pub(crate) reason: Option<String>,
}

impl ReturnOrder {
    pub(crate) fn validate(self) -> Result<Command, Vec<FieldError>> {
        let mut checks = Checks::default();
        let items = check_lines(&mut checks, self.items);
        let reason = self.reason.inspect(|reason| checks.text("reason", reason, REASON_CHARS_MAX));
        let terms =
            ReturnTerms { restock: self.restock != Some(false), refund_shipping: self.refund_shipping == Some(true) };
        let command = match self.refund.and_then(|refund| refund.check(&mut checks)) {
            Some(refund) => Command::ReturnFor { items, reason, terms, refund },
            None => Command::ReturnWith { items, reason, terms },
        };
        checks.finish(command)
    }
}

impl ChosenRefund {
    /// `None` if `checks` has got an error.
    pub(crate) fn check(self, checks: &mut Checks) -> Option<Money> {
        let units = checks.range("refund.amount", self.amount, 0, AMOUNT_MAX);
        checks.money("refund.currency", units, &self.currency)
    }
}

impl RefundOrder {
    /// Builds the command, or reports all wrong fields at once.
    pub(crate) fn validate(self) -> Result<Command, Vec<FieldError>> {
        let mut checks = Checks::default();
        let amount = self.amount.and_then(|amount| amount.check(&mut checks));
        let reason = self.reason.inspect(|reason| checks.text("reason", reason, REASON_CHARS_MAX));
        checks.finish(Command::Refund { amount, reason })
    }
}
