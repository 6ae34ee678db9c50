//! Follows an operation by the id that the gateway gave it: an authorization that is only prepared, and any operation
//! that the gateway decides later.
//!
//! The payment queries even a gateway that sends webhooks, because webhooks can get lost.

use super::{
    Command, Fact, InFlight, Status, Step,
    answer::{self, QUERY_TIMER, QUERY_WAIT_MAX_MS},
    charge, customer,
};
use crate::gateway::messages::Operation;

/// The shortest wait between queries about a pending operation. The wait is a quarter of its age.
const PENDING_WAIT_MIN_MS: u64 = 1_000;

/// Only the first id is stored, and only the stored authorization is ever confirmed.
pub(super) fn prepared(step: &mut Step, reference: String, shop: Option<String>, in_flight: InFlight) {
    if in_flight.operation != Operation::Authorize {
        return answer::unanswered(step, format!("the {} is only prepared", in_flight.operation), in_flight);
    }
    if step.state().authorization.is_none() {
        if let Some(shop) = shop {
            step.emit(Fact::KeysScoped { shop });
        }
        step.emit(Fact::AuthorizationPrepared { reference });
        step.run_in_flight();
    }
}

pub(super) fn pending(step: &mut Step, reference: String, in_flight: InFlight) {
    let InFlight { operation, number, .. } = in_flight;
    if operation == Operation::Authorize && step.state().status == Status::RequiresAction {
        if !step.has_format_4 {
            return customer::ask_again_while_the_customer_acts(step);
        }
        customer::customer_confirmed(step);
    }
    if !step.state().is_pending_at_gateway(in_flight) {
        step.emit(Fact::GatewayPending { operation, number, reference });
    }
    ask_again_while_pending(step, in_flight);
}

pub(super) fn ask_again_while_pending(step: &mut Step, in_flight: InFlight) {
    let (state, InFlight { number, round, .. }) = (step.state(), in_flight);
    let (timer, since_ms, due) = match state.refunds.of(in_flight) {
        Some(refund) => (refund.timer(), refund.created_at_ms, Command::RefundQueryDue { number, round }),
        None => (QUERY_TIMER.to_owned(), state.updated_at_ms, Command::QueryDue { round }),
    };
    let wait_ms = (step.now_ms.saturating_sub(since_ms) / 4).clamp(PENDING_WAIT_MIN_MS, QUERY_WAIT_MAX_MS);
    step.wait(timer, wait_ms, &due);
}

pub(super) fn abandoned(step: &mut Step, reference: Option<String>, in_flight: InFlight) {
    if in_flight.operation != Operation::Authorize {
        return answer::unanswered(step, format!("the {} was abandoned", in_flight.operation), in_flight);
    }
    // Otherwise another job has prepared an authorization meanwhile, and the job that follows it decides.
    if reference == step.state().authorization {
        authorization_cancelled(step, "canceled".to_owned(), in_flight);
    }
}

/// Ends an authorization in progress that the gateway will never approve.
pub(super) fn authorization_cancelled(step: &mut Step, reason: String, in_flight: InFlight) {
    let state = step.state();
    if !(state.reverse_wanted && state.status.may_become(Status::Voided)) {
        return answer::settled(step, Err(reason), in_flight);
    }
    step.emit(Fact::Voided { reference: state.authorization.clone().unwrap_or_default() });
    charge::advance_reversal(step);
}
