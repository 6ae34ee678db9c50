//! Money that staff have paid back without the gateway. It is in the list of refunds, so it is never refunded again.

use super::{Fact, NO_OUTCOME, OutsideRefund, Step, charge, dispute, refund::REPAID_ID_START};
use crate::{
    Money,
    order::{self, RefundOutcome},
};

/// Answers as `RefundPart` does.
pub(super) fn part_repaid(step: &mut Step, refund_id: String, amount: Money) {
    let state = step.state();
    let outcome = if state.in_flight.is_some() || amount.amount() > state.unrefunded() {
        RefundOutcome::Declined { reason: "the gateway has refunded the money meanwhile".to_owned() }
    } else {
        record_repayment(step, amount.amount());
        RefundOutcome::Succeeded
    };
    step.tell_order(order::Command::RefundSettled { refund_id, outcome });
}

/// Answers as `Reverse` does.
pub(super) fn rest_repaid(step: &mut Step, order_id: String, amount: Money) {
    let state = step.state();
    if state.is_waiting() {
        let reason = format!("{NO_OUTCOME} of its last operation yet, so no refund was recorded");
        return step.tell_order(order::Command::PaymentUnresolved { reason });
    }
    record_repayment(step, amount.amount().min(state.unrefunded()));
    dispute::tell_refunded_after_loss(step);
    charge::reverse(step, order_id);
}

fn record_repayment(step: &mut Step, amount: i64) {
    if amount > 0
        && let Ok(amount) = step.state().part(amount)
    {
        let reference = format!("{REPAID_ID_START}{}", step.state().refunds.len() + 1);
        step.emit(Fact::RefundRecorded(OutsideRefund { reference, amount, failure: None, key_number: None }));
    }
}
