//! Opens partial refunds, and follows them to their result.
//!
//! An order requests one per return, under an id that it chooses. It can repeat the request. A refund is opened once
//! per id, and its result is reported again.

use super::{
    Command, Fact, LAST_REFUNDS_MAX, NO_OUTCOME, REFUNDS_MAX, Refund, RefundStatus, Rejection, Status, Step,
    answer::{QUERIES_BEFORE_NOTICE, query_wait_ms},
    charge, dispute,
    refund::OWN_ID_START,
};
use crate::{
    Money,
    gateway::messages::Operation,
    order::{self, RefundOutcome},
};

pub(super) fn refund_part(step: &mut Step, order_id: String, refund_id: String, amount: Money) {
    let known = step.state().refunds.find(&refund_id);
    match known.map(|refund| (refund.is_pending(), refund.in_flight())) {
        // The order waits for the result now: query without waiting for the timer.
        Some((true, in_flight)) => step.run(Operation::Query, in_flight),
        Some((false, _)) => report_refund(step, &refund_id),
        None => {
            if let Err(reason) = open_part(step, refund_id.clone(), amount) {
                let outcome = RefundOutcome::Declined { reason };
                step.tell(order_id, order::Command::RefundSettled { refund_id, outcome });
            }
        }
    }
}

fn open_part(step: &mut Step, refund_id: String, amount: Money) -> Result<(), String> {
    let state = step.state();
    if state.status != Status::Captured || state.in_flight.is_some() || state.reverse_wanted {
        return Err(format!("the payment is {} and cannot be refunded in parts now", state.status.name()));
    }
    open_refund(step, refund_id, Some(amount)).map_err(|refused| refused.to_string())
}

/// Opens a refund of `amount`, or of all that is left, and sends it to the gateway. The caller has
/// checked that the payment's status allows a refund.
pub(super) fn open_refund(step: &mut Step, refund_id: String, amount: Option<Money>) -> Result<(), Rejection> {
    let state = step.state();
    let left = state.part(state.refundable())?;
    // An order limits the number of its refunds itself.
    let may_be_last = state.order_id.is_some() || amount.is_none_or(|amount| amount == left);
    let max = if may_be_last { LAST_REFUNDS_MAX } else { REFUNDS_MAX };
    if state.refunds.len() >= usize::from(max) {
        return Err(Rejection::TooManyRefunds { max });
    }
    let amount = state.in_own_currency(amount.unwrap_or(left))?;
    if amount.amount() == 0 || amount.amount() > left.amount() {
        return Err(Rejection::ExceedsCaptured { amount, left });
    }
    step.emit(Fact::RefundOpened { refund_id, amount });
    if let Some(in_flight) = step.state().refunds.last().map(Refund::in_flight) {
        step.run(in_flight.operation, in_flight);
    }
    Ok(())
}

/// Records the final result of a refund.
pub(super) fn refund_settled(step: &mut Step, refund_id: String, outcome: Result<String, String>) {
    let id = refund_id.clone();
    step.emit(match outcome {
        Ok(reference) => Fact::RefundSucceeded { refund_id, reference },
        Err(reason) => Fact::RefundFailed { refund_id, reason },
    });
    report_refund(step, &id);
    // A reversal refunds the rest, and the rest is known only now.
    if step.state().reverse_wanted {
        charge::advance_reversal(step);
    }
}

pub(super) fn refund_unanswered(step: &mut Step, refund_id: String, error: String, number: u16) {
    let id = refund_id.clone();
    step.emit(Fact::RefundUnknown { refund_id, error });
    let Some(refund) = step.state().refunds.numbered(number) else { return };
    let (round, timer) = (refund.round, refund.timer());
    step.wait(timer, query_wait_ms(round), &Command::RefundQueryDue { number, round });
    if round.is_multiple_of(QUERIES_BEFORE_NOTICE) {
        report_refund(step, &id);
    }
}

pub(super) fn refund_query_due(step: &mut Step, number: u16, round: u32) {
    let due = |refund: &&Refund| refund.is_pending() && (refund.number, refund.round) == (number, round);
    if let Some(in_flight) = step.state().refunds.iter().find(due).map(Refund::in_flight) {
        step.run(Operation::Query, in_flight);
    }
}

/// Reports the result of a refund to the order, if there is one.
fn report_refund(step: &mut Step, refund_id: &str) {
    let Some(refund) = step.state().refunds.find(refund_id) else { return };
    let outcome = outcome_of(refund);
    // The payment of an order opens a refund itself only as its reversal, after a lost dispute.
    let is_reversal = refund_id.starts_with(OWN_ID_START);
    match outcome {
        RefundOutcome::Succeeded if is_reversal => dispute::tell_refunded_after_loss(step),
        RefundOutcome::Declined { reason } | RefundOutcome::Unresolved { reason } if is_reversal => {
            step.tell_order(order::Command::PaymentUnresolved { reason });
        }
        _ => step.tell_order(order::Command::RefundSettled { refund_id: refund_id.to_owned(), outcome }),
    }
}

fn outcome_of(refund: &Refund) -> RefundOutcome {
    let reason = refund.reason.clone().unwrap_or_default();
    match refund.status {
        RefundStatus::Succeeded => RefundOutcome::Succeeded,
        RefundStatus::Failed => RefundOutcome::Declined { reason },
        RefundStatus::Pending | RefundStatus::Unknown => {
            RefundOutcome::Unresolved { reason: format!("{NO_OUTCOME} of the refund: {reason}") }
        }
    }
}
