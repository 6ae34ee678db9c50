//! The gateway's answers to an operation, and the queries that follow if there is none.

use super::{
    AUTHORIZATION_EXPIRED, Command, Fact, InFlight, NO_OUTCOME, Status, Step, VOID_DECLINED, charge, customer, expiry,
    follow, parts,
};
use crate::{
    gateway::messages::{GatewayResponse, Operation},
    order,
};
use quorate_entity::__private::backoff;
use std::time::Duration;

/// Number of successive unanswered queries after which the order is notified, each time.
pub const QUERIES_BEFORE_NOTICE: u32 = 3;
/// The wait before the first query. It doubles with each further one.
const QUERY_WAIT_MIN_MS: u64 = 5_000;
pub(super) const QUERY_WAIT_MAX_MS: u64 = 600_000;
pub(super) const QUERY_TIMER: &str = "query";
/// Maximum length of a stored gateway reason or job error, in bytes.
const REASON_BYTES_MAX: usize = 200;

pub(super) fn gateway_answered(
    step: &mut Step,
    tag: &str,
    result: Result<GatewayResponse, String>,
    shop: Option<String>,
) {
    if tag == customer::DEADLINE_TAG {
        return customer::deadline_answered(step, result);
    }
    let Some((in_flight, round)) = step.state().awaited(tag) else { return };
    // The gateway's text is stored and shown, so its length is limited.
    let result = match result {
        Ok(GatewayResponse::Declined { reason }) => Ok(GatewayResponse::Declined { reason: clipped(reason) }),
        other => other.map_err(clipped),
    };
    let outcome = match result {
        // A final answer for this key is valid, whichever round requested it.
        Ok(GatewayResponse::Approved { reference }) => Ok(reference),
        Ok(GatewayResponse::Declined { reason }) => Err(reason),
        Ok(GatewayResponse::ActionRequired { reference, next_action }) => {
            return customer::action_required(step, reference, next_action, in_flight);
        }
        Ok(GatewayResponse::Prepared { reference }) => return follow::prepared(step, reference, shop, in_flight),
        Ok(GatewayResponse::Pending { reference }) => return follow::pending(step, reference, in_flight),
        Ok(GatewayResponse::Abandoned { reference }) => return follow::abandoned(step, reference, in_flight),
        // The gateway never received the operation, so sending it now under the same key cannot repeat it.
        Ok(GatewayResponse::NotFound) if round == in_flight.round => return step.run(in_flight.operation, in_flight),
        Err(error) if round == in_flight.round => return unanswered(step, error, in_flight),
        Ok(GatewayResponse::NotFound) | Err(_) => return,
    };
    ended(step, outcome, in_flight);
}

/// Handles the final result of any operation: the gateway's id of it, or the reason of its refusal.
pub(super) fn ended(step: &mut Step, outcome: Result<String, String>, in_flight: InFlight) {
    match step.state().refunds.of(in_flight).map(|refund| refund.id.clone()) {
        Some(refund_id) => parts::refund_settled(step, refund_id, outcome),
        None => settled(step, outcome, in_flight),
    }
}

pub(super) fn unanswered(step: &mut Step, error: String, in_flight: InFlight) {
    match step.state().refunds.of(in_flight).map(|refund| refund.id.clone()) {
        Some(refund_id) => parts::refund_unanswered(step, refund_id, error, in_flight.number),
        None => outcome_unknown(step, error),
    }
}

pub(super) fn query_due(step: &mut Step, round: u32) {
    let Some(in_flight) = step.state().awaiting_gateway() else { return };
    if in_flight.round == round {
        step.run(Operation::Query, in_flight);
    }
}

fn outcome_unknown(step: &mut Step, error: String) {
    let Some(awaited) = step.state().in_flight else {
        // The authorization still waits for the customer, even if this query failed.
        return customer::ask_again_while_the_customer_acts(step);
    };
    // A bank debit takes days. Its order must not give up because some of the queries in that time fail.
    if awaited.operation == Operation::Authorize && step.state().is_pending_at_gateway(awaited) {
        return follow::ask_again_while_pending(step, awaited);
    }
    step.emit(Fact::OutcomeUnknown { error: error.clone() });
    let Some(InFlight { round, operation, .. }) = step.state().in_flight else { return };
    step.wait(QUERY_TIMER, query_wait_ms(round), &Command::QueryDue { round });
    if round.is_multiple_of(QUERIES_BEFORE_NOTICE) {
        let reason = format!("{NO_OUTCOME} of the {operation}: {error}");
        step.tell_order(order::Command::PaymentUnresolved { reason });
    }
}

/// Handles the final result of the operation in progress.
pub(super) fn settled(step: &mut Step, outcome: Result<String, String>, in_flight: InFlight) {
    let reversing = step.state().reverse_wanted;
    let (fact, answer) = match (in_flight.operation, outcome) {
        (Operation::Authorize, Ok(reference)) if step.state().capture_at_once => {
            // It passes through the same statuses as other payments, which webhooks announce.
            step.emit(Fact::Authorized { reference: reference.clone() });
            step.emit(Fact::CaptureRequested);
            (Fact::Captured { reference }, Some(order::Command::PaymentCaptured))
        }
        (Operation::Authorize, Ok(reference)) if step.state().tail.is_capture_deferred && !reversing => {
            step.emit(Fact::Authorized { reference });
            return step.start(Fact::CaptureRequested);
        }
        (Operation::Authorize, Ok(reference)) => (Fact::Authorized { reference }, None),
        (Operation::Authorize, Err(reason)) => {
            (Fact::Declined { reason: reason.clone() }, Some(order::Command::PaymentDeclined { reason }))
        }
        (Operation::Capture, Ok(reference)) => (Fact::Captured { reference }, Some(order::Command::PaymentCaptured)),
        (Operation::Capture, Err(reason)) => {
            // Unlike `PaymentDeclined`, this makes the order void the authorization.
            let answer = order::Command::PaymentUnresolved { reason: format!("the capture was declined: {reason}") };
            (Fact::CaptureDeclined { reason }, Some(answer))
        }
        (Operation::Void, Ok(_)) if step.state().expiring => (Fact::AuthorizationExpired, None),
        (Operation::Void, Ok(reference)) => (Fact::Voided { reference }, None),
        // The authorization has expired, so no money is held. That is the purpose of a void.
        (Operation::Void, Err(reason)) if reason == AUTHORIZATION_EXPIRED => (Fact::AuthorizationExpired, None),
        (Operation::Refund, Ok(reference)) => (Fact::Refunded { reference }, None),
        (Operation::Void | Operation::Refund | Operation::Query, Err(reason)) => {
            let wait_ms = expiry::wait_after_refusal_ms(step.state());
            step.emit(Fact::ReversalDeclined { reason: reason.clone() });
            expiry::watch_expiry(step, wait_ms);
            if step.state().status == Status::RequiresAction {
                customer::ask_again_while_the_customer_acts(step);
            }
            let reason = if step.state().is_open() { format!("{VOID_DECLINED}: {reason}") } else { reason };
            return step.tell_order(order::Command::PaymentUnresolved { reason });
        }
        (Operation::Query, Ok(_)) => return,
    };
    step.emit(fact);
    expiry::watch_expiry(step, 0);
    // An order that requested a reversal needs only the result of the reversal.
    if reversing {
        charge::advance_reversal(step);
    } else if let Some(answer) = answer {
        step.tell_order(answer);
    }
}

/// Truncates to [`REASON_BYTES_MAX`] bytes, or a little less to end at a character boundary.
pub(super) fn clipped(mut reason: String) -> String {
    let end = (0..=REASON_BYTES_MAX).rev().find(|at| reason.is_char_boundary(*at));
    reason.truncate(end.unwrap_or(0));
    reason
}

pub(super) fn query_wait_ms(round: u32) -> u64 {
    let [first, max] = [QUERY_WAIT_MIN_MS, QUERY_WAIT_MAX_MS].map(Duration::from_millis);
    backoff(first, max, round.saturating_sub(1)).as_millis() as u64
}
