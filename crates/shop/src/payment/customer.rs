//! A payment that its customer must confirm, for example with 3-D Secure or by paying a voucher.
//!
//! ```text
//! order ─ ConfirmationDue ─▶ payment ─▶ query ─┬─ not confirmed ─▶ order: expires
//!                                              └─ paid, processing, or a voucher that is still valid: the order stays
//! ```
//!
//! Only a query that begins after the deadline can end the order. So a customer who confirms in time keeps it, even if
//! the gateway's webhook is lost.

use super::{
    Command, Fact, InFlight, State, Status, Step,
    answer::{self, QUERY_TIMER, QUERY_WAIT_MAX_MS},
    charge, expiry,
};
use crate::{
    gateway::messages::{GatewayResponse, NextAction, Operation},
    order,
};

/// Bounds of the wait between queries while a customer confirms the payment. The wait is a quarter of the
/// payment's age.
const ACTION_WAIT_MIN_MS: u64 = 2_000;
const ACTION_WAIT_MAX_MS: u64 = 30_000;
/// The tag of the query at the order's deadline.
pub(super) const DEADLINE_TAG: &str = "deadline";

/// The customer must act before there is an authorization.
pub(super) fn action_required(step: &mut Step, reference: String, next_action: NextAction, in_flight: InFlight) {
    if in_flight.operation != Operation::Authorize {
        return answer::unanswered(step, format!("the {} requires an action", in_flight.operation), in_flight);
    }
    if step.state().status != Status::RequiresAction {
        step.emit(Fact::ActionRequired { reference, next_action });
        if step.state().reverse_wanted {
            return charge::advance_reversal(step);
        }
        expiry::watch_expiry(step, 0);
        step.tell_order(match step.has_format_4 {
            true => order::Command::PaymentAwaitsCustomer,
            false => order::Command::PaymentActionRequired,
        });
    }
    ask_again_while_the_customer_acts(step);
}

pub(super) fn ask_again_while_the_customer_acts(step: &mut Step) {
    let waited_ms = step.now_ms.saturating_sub(step.state().created_at_ms);
    let wait_max_ms = if step.state().has_voucher() { QUERY_WAIT_MAX_MS } else { ACTION_WAIT_MAX_MS };
    let wait_ms = (waited_ms / 4).clamp(ACTION_WAIT_MIN_MS, wait_max_ms);
    step.wait(QUERY_TIMER, wait_ms, &Command::QueryDue { round: InFlight::AUTHORIZATION.round });
}

/// The customer has done their part, and the gateway decides later.
pub(super) fn customer_confirmed(step: &mut Step) {
    step.emit(Fact::CustomerConfirmed);
    step.tell_order(order::Command::PaymentProcessing);
}

pub(super) fn confirmation_due(step: &mut Step) {
    if is_overdue(step.state()) {
        step.run_as(Operation::Query, InFlight::AUTHORIZATION, DEADLINE_TAG.to_owned());
    }
}

/// The order also ends if the gateway cannot be asked, because it would hold its stock without a limit otherwise.
pub(super) fn deadline_answered(step: &mut Step, result: Result<GatewayResponse, String>) {
    answer::gateway_answered(step, &InFlight::AUTHORIZATION.tag(), result, None);
    if is_overdue(step.state()) {
        step.tell_order(order::Command::ReservationDue);
    }
}

/// True if the payment waits for a customer who had to confirm by the order's deadline.
fn is_overdue(state: &State) -> bool {
    state.status == Status::RequiresAction && state.in_flight.is_none() && !state.has_voucher()
}
