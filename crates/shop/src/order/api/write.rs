//! Sends a command to an order, and turns its reply or its rejection into a response.

use super::view::OrderView;
use crate::{
    FieldError, Money,
    dry_run::{self, DryRun},
    erasure,
    order::{
        model::{Action, Command, Conflict, OrderState, Rejection, Reply, Resolution, Status},
        saga::Order,
    },
    problem::invalid,
};
use axum::{http::StatusCode, response::Response};
use futures::TryFutureExt as _;
use quorate_http::{
    change::Change,
    extract::entity_id,
    problem::{Code, Problem},
    reply, resource,
};
use serde_json::json;

pub(crate) const ROUTE: &str = "/v1/orders";

/// Changes an order that exists.
pub(super) async fn change<T>(
    id: String,
    change: Change<T>,
    command: impl FnOnce(T) -> Result<Command, Vec<FieldError>>,
) -> Result<Response, Problem> {
    let id = entity_id("order", id)?;
    write(&id, change.try_map(command).map_err(invalid)?, StatusCode::OK).await
}

/// Like [`change`]. A dry run answers with the order as it would be, at its present version.
pub(super) async fn change_or_preview<T>(
    id: String,
    DryRun { dry_run }: DryRun,
    request: Change<T>,
    command: impl FnOnce(T) -> Result<Command, Vec<FieldError>>,
) -> Result<Response, Problem> {
    if !dry_run {
        return change(id, request, command).await;
    }
    let (id, command) = (entity_id("order", id)?, command(request.value).map_err(invalid)?);
    let is_retry = command == Command::Resolve(Resolution::Retry);
    let decided = dry_run::reply::<Order>(&request.api.cluster, &id, command).await;
    let (before, reply) = decided.map_err(|error| Problem::of_ask(error, |reason| rejected(&id, &reason)))?;
    if !request.conditions.condition().holds(before.version) {
        return Err(Problem::version_mismatch(before.version));
    }
    let Reply::Order(after) = reply else { return Err(resource::no_answer::<Order>(&id)) };
    let mut view = OrderView::of(&id, &after, before.version).ok_or_else(|| resource::no_answer::<Order>(&id))?;
    let refund = refund_until(&before.state, &after, is_retry);
    view.would_refund = Money::new(refund, view.currency).ok();
    Ok(reply::written(StatusCode::OK, &view, before.version, false))
}

/// The minor units that a request gives back if it leads to the state `after`.
fn refund_until(state: &OrderState, after: &OrderState, is_retry: bool) -> i64 {
    let repeated = match (&state.ending, &after.ending) {
        _ if is_retry => state.balance().owed,
        // The cancellation of the whole order also makes the refunds that have failed.
        (None, Some(_)) => state.shipping.stuck_refunds(),
        _ => 0,
    };
    state.refundable() - after.refundable() + repeated
}

/// As an `async fn`, its future would contain the request twice.
pub(super) fn write(
    id: &str,
    change: Change<Command>,
    status: StatusCode,
) -> impl Future<Output = Result<Response, Problem>> {
    let cluster = change.api.cluster.clone();
    let shown = move |reply| match reply {
        Reply::Order(state) => Some((status, *state)),
        Reply::Ack => None,
    };
    let written = resource::write::<Order>(id, change, shown, rejected);
    written.and_then(move |response| async move { erasure::redact_replay::<Order>(&cluster, id, response).await })
}

pub(crate) fn rejected(id: &str, reason: &Rejection) -> Problem {
    match reason {
        Rejection::NotFound => Problem::not_found("order", id),
        // Only after the stored reply for the key has expired. Until then, a retry gets that reply.
        Rejection::AlreadyExists => {
            let detail = "an order was placed with this Idempotency-Key before, too long ago to answer it again";
            Problem::new(Code::Conflict, detail).with("order_id", json!(id))
        }
        Rejection::IllegalTransition { action, from, allowed } => {
            let allowed: Vec<_> = allowed.iter().map(|status| status.name()).collect();
            let mut problem = Problem::illegal_transition(&format!("{action} the order"), from.name(), &allowed);
            if (*action, *from) == (Action::Cancel, Status::NeedsAttention) {
                problem.detail = format!(
                    "cannot cancel the order: it needs attention; send one of its `actions` to {ROUTE}/{id}/resolve, or \
                     cancel the units that are left to ship with `\"strict\": true`"
                );
            }
            problem
        }
        Rejection::Invalid { detail } => match Conflict::of(reason) {
            Some(conflict) => conflict.problem(detail),
            None => Problem::new(Code::ValidationFailed, detail.as_str()),
        },
        Rejection::NotInOrder { .. } => Problem::field(Code::ValidationFailed, "items", reason.to_string()),
        Rejection::MoreThanLeft { sku, left, .. } => conflict(reason).with("sku", json!(sku)).with("left", json!(left)),
        Rejection::TooManyFulfillments { .. }
        | Rejection::TooManyReturns { .. }
        | Rejection::ItemsNotCancellable { .. } => conflict(reason),
        Rejection::MoreThanPaid { left, .. } => conflict(reason).with("left", json!(left)),
    }
}

fn conflict(reason: &Rejection) -> Problem {
    Problem::new(Code::Conflict, reason.to_string()).with("reason", json!(reason.code()))
}

impl Conflict {
    pub fn problem(self, detail: &str) -> Problem {
        let reason = match self {
            Self::ActionNotPossible => "action-not-possible",
            Self::NothingDue | Self::NothingToCredit => "nothing-due",
            Self::MoreThanDue | Self::CreditMoreThanDue => "more-than-due",
            Self::TooManyPayments => "too-many-payments",
            Self::FulfillmentNotUndoable => "fulfillment-not-undoable",
            Self::StockNotHeld => "stock-not-held",
            Self::RedactedContact | Self::RedactedTracking => "redacted",
            Self::TooManyCredits => "too-many-credits",
            Self::PaymentNotUndoable => "payment-not-undoable",
            Self::NotConfirmed => "not-confirmed",
            Self::NoFulfillment | Self::NoPayment => return Problem::new(Code::NotFound, detail),
            Self::AmountCurrency => return Problem::field(Code::ValidationFailed, "amount.currency", detail),
            Self::RefundCurrency => return Problem::field(Code::ValidationFailed, "refund.currency", detail),
        };
        Problem::new(Code::Conflict, detail).with("reason", reason.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_transition_names_the_state_and_where_it_can_go() {
        let allowed = Status::Fulfilled.allowed().to_vec();
        let reason = Rejection::IllegalTransition { action: Action::Cancel, from: Status::Fulfilled, allowed };
        let body = rejected("ord_1", &reason).render("t");
        assert_eq!((&body["status"], &body["code"]), (&json!(409), &json!("illegal-transition")));
        assert_eq!(
            (&body["state"], &body["allowed"]),
            (&json!("fulfilled"), &json!(["partially_returned", "returned", "needs_attention"]))
        );
        assert!(body["detail"].as_str().is_some_and(|detail| detail.contains("fulfilled")));
    }
}
