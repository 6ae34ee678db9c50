//! Notices: facts that the gateway reports by itself, such as Stripe's webhooks.
//!
//! Notices can repeat and arrive in any order. A final fact is taken as it is. Anything else causes a query.

use super::{
    AUTHORIZATION_EXPIRED, Command, Dispute, Fact, InFlight, Status, Step,
    answer::{self, clipped},
    ask, dispute, expiry, follow, outside,
};
use crate::{
    Money,
    gateway::messages::Operation,
    order::{self, RefundChange},
};
use serde::{Deserialize, Serialize};

/// Wait before the late failure of a refund is looked at again while another operation is in progress.
const DEFERRED_MS: u64 = 5_000;

/// A fact about an authorization that the gateway reports without being asked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Notice {
    /// Something has changed, and only a query tells what.
    Changed,
    /// The gateway has captured money.
    Captured {
        /// The captured amount.
        amount: Money,
    },
    /// The authorization can no longer be confirmed or captured.
    Cancelled {
        /// True if the authorization expired, false if somebody cancelled it.
        expired: bool,
        /// The code of the last payment error, or `canceled` if there was none.
        reason: String,
    },
    /// The refund with this number in its key has ended: with the gateway's id of it, or the reason of its failure.
    /// A refund can fail after it has succeeded, but never the reverse.
    RefundEnded {
        /// The number in the refund's gateway key.
        number: u16,
        /// The gateway's id of the refund, or the reason of its failure.
        outcome: Result<String, String>,
    },
    /// A dispute was opened or has changed.
    Disputed(Dispute),
}

pub(super) fn notified(step: &mut Step, authorization: String, notice: Notice) {
    if step.state().authorization.as_ref() != Some(&authorization) {
        return;
    }
    match notice {
        Notice::Changed => query_now(step),
        Notice::Captured { amount } => captured_at_gateway(step, authorization, amount),
        Notice::Cancelled { expired, reason } => cancelled_at_gateway(step, authorization, expired, clipped(reason)),
        Notice::RefundEnded { number, outcome } => refund_ended(step, authorization, number, outcome.map_err(clipped)),
        Notice::Disputed(dispute) => dispute::disputed(step, dispute),
    }
}

/// Queries the operation that waits for its timer. An operation whose job still runs needs no query.
fn query_now(step: &mut Step) {
    let state = step.state();
    let waits = |in_flight: &InFlight| {
        state.in_flight.is_none() || state.status == Status::Unknown || state.is_pending_at_gateway(*in_flight)
    };
    if let Some(in_flight) = state.awaiting_gateway().filter(waits) {
        step.run(Operation::Query, in_flight);
    }
}

fn captured_at_gateway(step: &mut Step, reference: String, amount: Money) {
    let state = step.state();
    let captures = |in_flight: &InFlight| match in_flight.operation {
        Operation::Authorize => state.capture_at_once,
        operation => operation == Operation::Capture,
    };
    match state.awaiting_gateway() {
        Some(in_flight) if captures(&in_flight) && state.amount_of(in_flight) == Some(amount) => {
            answer::settled(step, Ok(reference), in_flight);
        }
        Some(_) => query_now(step),
        // Somebody has captured it at the gateway.
        None if state.status == Status::Authorized => {
            if let Ok(requested) = ask::capture_of(step.state(), Some(amount)) {
                step.emit(requested);
                step.emit(Fact::Captured { reference });
                expiry::watch_expiry(step, 0);
            }
        }
        None => {}
    }
}

fn cancelled_at_gateway(step: &mut Step, reference: String, expired: bool, reason: String) {
    let state = step.state();
    match state.awaiting_gateway() {
        Some(in_flight) => match in_flight.operation {
            Operation::Authorize => follow::authorization_cancelled(step, reason, in_flight),
            Operation::Capture => answer::settled(step, Err(AUTHORIZATION_EXPIRED.to_owned()), in_flight),
            Operation::Void => answer::settled(step, Ok(reference), in_flight),
            Operation::Refund | Operation::Query => {}
        },
        None if state.status == Status::Authorized => {
            step.emit(if expired { Fact::AuthorizationExpired } else { Fact::Voided { reference } });
            expiry::watch_expiry(step, 0);
        }
        None => {}
    }
}

fn refund_ended(step: &mut Step, authorization: String, number: u16, outcome: Result<String, String>) {
    let is_meant = |in_flight: &InFlight| (in_flight.operation, in_flight.number) == (Operation::Refund, number);
    let awaited = step.state().all_awaited().find(is_meant);
    match (awaited, outcome) {
        (Some(in_flight), outcome) => answer::ended(step, outcome, in_flight),
        (None, Err(reason)) => refund_failed_late(step, authorization, number, reason),
        (None, Ok(_)) => {}
    }
}

/// A refund has failed after it had succeeded: the customer's bank has sent the money back. Its amount leaves
/// `refunded` and can be refunded again, under a key that was never used.
fn refund_failed_late(step: &mut Step, authorization: String, number: u16, reason: String) {
    let state = step.state();
    if !state.has_made_refund(number) {
        return;
    }
    let refund_id = state.refunds.numbered(number).map(|refund| refund.id.clone());
    // The amount of a reversal in progress follows from `refunded`, and must not change under its key.
    if state.in_flight.is_some() {
        let notice = Notice::RefundEnded { number, outcome: Err(reason) };
        let again = Command::GatewayNotified { authorization, notice };
        return step.wait(format!("failed-refund-{number}"), DEFERRED_MS, &again);
    }
    step.emit(Fact::RefundFailedLate { number, reason: reason.clone() });
    match step.has_format_4 {
        true => outside::tell_refund_changed(step, RefundChange::Failed { refund_id, reason }),
        false => step.tell_order(order::Command::RefundFailedLate { refund_id, reason }),
    }
}
