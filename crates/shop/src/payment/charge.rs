//! The start of a payment, and its reversal at the request of its order.

use super::{Charge, DISPUTED, Fact, Payer, Status, Step, outside, parts, refund::refund_id};
use crate::{
    gateway::messages::Operation,
    order::{self, Reversal},
};

pub(super) fn charge(step: &mut Step, charge: Charge, payer: Payer) {
    if step.state().exists() {
        return outside::offer_recorded_charge(step, charge.amount);
    }
    begin(step, Fact::ChargeRequested(charge), payer);
}

/// Emits the first event of a payment, and sends its authorization.
pub(super) fn begin(step: &mut Step, first: Fact, payer: Payer) {
    step.emit(first);
    if !payer.is_empty() {
        step.emit(Fact::PayerNamed(payer));
    }
    step.run_in_flight();
}

pub(super) fn reverse(step: &mut Step, order_id: String) {
    if !step.state().exists() {
        step.emit(Fact::VoidedBeforeAuthorization { order_id });
    } else if !step.state().reverse_wanted {
        step.emit(Fact::ReversalRequested);
    }
    match step.state().in_flight {
        // The order waits for the result now: query without waiting for the timer.
        Some(in_flight) if step.state().status == Status::Unknown => step.run(Operation::Query, in_flight),
        _ => {
            refund_undisputed_rest(step);
            advance_reversal(step);
        }
    }
}

/// Starts the requested reversal, or reports that nothing is left to reverse.
pub(super) fn advance_reversal(step: &mut Step) {
    let state = step.state();
    if state.in_flight.is_some() || state.refunds.pending_amount() > 0 {
        return;
    }
    let outcome = match state.status {
        Status::Authorized | Status::RequiresAction => return step.start(Fact::VoidRequested),
        Status::Captured if state.refunded < state.captured && state.tail.disputes.has_lost() => {
            return step.tell_order(order::Command::PaymentUnresolved { reason: DISPUTED.to_owned() });
        }
        Status::Captured if state.refunded < state.captured => return step.start(Fact::RefundRequested),
        Status::Captured => Reversal::Refunded,
        Status::Declined => Reversal::Declined,
        Status::AuthorizationExpired => Reversal::AuthorizationExpired,
        _ => Reversal::Voided,
    };
    step.tell_order(order::Command::PaymentReversed { outcome });
}

/// A reversal refunds all that was captured. After a lost dispute, a partial refund takes its place.
fn refund_undisputed_rest(step: &mut Step) {
    let state = step.state();
    let is_idle = state.status == Status::Captured && !state.is_waiting();
    if is_idle && state.tail.disputes.has_lost() {
        // If it cannot be opened, the order hears that the charge is disputed.
        _ = parts::open_refund(step, refund_id(step.id, state), None);
    }
}
