//! `/v1/orders/{id}/cancel` and `/resolve`.

use super::{
    fulfill::{ParcelLine, check_lines},
    returns::{ChosenRefund, REASON_CHARS_MAX},
    view::OrderView,
    write::change_or_preview,
};
use crate::{
    FieldError,
    dry_run::DryRun,
    fields::Checks,
    openapi::{ProblemResponse, SettleHeaders},
    order::model::{Command, REQUESTED, Resolution},
};
use axum::{extract::Path, response::Response};
use quorate_http::{
    Routes,
    change::{Change, OptionalChange},
    problem::Problem,
    routes,
};
use quorate_runtime::__private::Feature;
use serde::Deserialize;
use utoipa::ToSchema;

pub(super) fn routes() -> Routes {
    routes![cancel, resolve]
}

/// Cancel an order, or what was not shipped of it: its stock and money are returned.
///
/// With `items`, only these units of a confirmed order are cancelled. A cancel of a whole order that needs attention
/// gets 409: use `…/resolve`, or send `"strict": true` to cancel it nevertheless.
///
/// If nothing was shipped, cancelling the last unit cancels the order and refunds the shipping. A charge that is in
/// progress is refunded, not voided. A cancel with `items`, `refund` or `"restock": false` does not need `strict`, and
/// neither does an order whose only trouble is a full refund or credit through the shop.
#[utoipa::path(
    post, operation_id = "cancel_order", path = "/v1/orders/{id}/cancel", tag = "orders",
    params(("id" = String, Path), DryRun, SettleHeaders),
    request_body(content = Option<CancelOrder>, example = json!({"reason": "changed my mind"})),
    responses(
        (status = 200, description = "The order, on its way back", body = OrderView),
        (status = 409, response = ProblemResponse),
    )
)]
async fn cancel(
    Path(id): Path<String>,
    dry_run: DryRun,
    OptionalChange(order): OptionalChange<CancelOrder>,
) -> Result<Response, Problem> {
    change_or_preview(id, dry_run, order, CancelOrder::validate).await
}

/// Resolve an order that needs attention, with one of its `actions`.
///
/// `retry` asks the gateway again for the money that the customer is owed, and `refunded_outside` records that you have
/// paid it in another way. `acknowledge` lets the order be shipped in spite of an open dispute or a full refund. `close`
/// cancels the unshipped units of an order whose money has gone back.
#[utoipa::path(
    post, operation_id = "resolve_order", path = "/v1/orders/{id}/resolve", tag = "orders",
    params(("id" = String, Path), DryRun, SettleHeaders),
    request_body = ResolveOrder,
    responses(
        (status = 200, description = "The order after it", body = OrderView),
        (status = 409, response = ProblemResponse),
    )
)]
async fn resolve(Path(id): Path<String>, dry_run: DryRun, order: Change<ResolveOrder>) -> Result<Response, Problem> {
    let can_record = order.api.cluster.supports(Feature::AcknowledgedRefunds);
    let command = move |body: ResolveOrder| body.validate().map(|command| recorded(command, can_record));
    change_or_preview(id, dry_run, order, command).await
}

/// Makes the order record an acknowledged refund, if the cluster can store that.
pub(crate) fn recorded(command: Command, can_record: bool) -> Command {
    match command {
        Command::Resolve(Resolution::Acknowledge) if can_record => Command::Acknowledge,
        command => command,
    }
}

/// Body of `POST /v1/orders/{id}/cancel`; it may be empty.
#[derive(Debug, Clone, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CancelOrder {
    /// Units of a confirmed order that will not be shipped. If absent, everything that is not shipped.
    #[serde(default)]
    #[schema(min_items = 1, max_items = 1500)]
    pub(crate) items: Option<Vec<ParcelLine>>,
    /// The reason for the cancellation, as free text. If absent, `requested`.
    #[serde(default)]
    #[schema(min_length = 1, max_length = 500, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$")]
    pub(crate) reason: Option<String>,
    /// `false` writes the units off, for example because they are broken. Such a request is always strict.
    #[serde(default)]
    pub(crate) restock: Option<bool>,
    /// `true` cancels a whole order even if it needs attention. Without it, such an order responds with 409.
    #[serde(default)]
    pub(crate) strict: Option<bool>,
    /// The whole refund, in place of the computed one. It may be 0. Such a request is always strict. The order must be
    /// confirmed. If you keep a fee of a whole order, the order becomes `cancelled` without `compensating`, and the fee
    /// stays `refundable` or due.
    #[serde(default)]
    pub(crate) refund: Option<ChosenRefund>,
}

/// Body of `POST /v1/orders/{id}/resolve`.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"action": "refunded_outside"}))]
pub(crate) struct ResolveOrder {
    /// One of the order's `actions`.
    #[schema(inline)]
    action: Resolution,
}

impl CancelOrder {
    pub(crate) fn validate(self) -> Result<Command, Vec<FieldError>> {
        let mut checks = Checks::default();
        let items = check_lines(&mut checks, self.items);
        let reason = self.reason.inspect(|reason| checks.text("reason", reason, REASON_CHARS_MAX));
        let reason = reason.unwrap_or_else(|| REQUESTED.to_owned());
        let restock = self.restock != Some(false);
        let is_strict = self.strict == Some(true) || !restock;
        let command = match self.refund.and_then(|refund| refund.check(&mut checks)) {
            Some(refund) => Command::CancelFor { items, reason, restock, refund },
            None if is_strict => Command::CancelWith { items, reason, restock, strict: true },
            None => Command::CancelItems { items, reason },
        };
        checks.finish(command)
    }
}

impl ResolveOrder {
    pub(crate) fn validate(self) -> Result<Command, Vec<FieldError>> {
        Ok(Command::Resolve(self.action))
    }
}
