//! Money that staff have paid back without the gateway. It is in the list of refunds, so it is never refunded again.

use super::{Fact, OutsideRefund, State, Step};
use crate::{
    Money,
    order::{self, RefundOutcome},
};

/// The start of the id of such a refund.
const ID_START: &str = "outside_";

impl State {
    /// The minor units of `refunded` that the gateway has moved.
    pub(crate) fn refunded_by_gateway(&self) -> i64 {
        let repaid = self.refunds.iter().filter(|refund| refund.is_outside() && refund.id.starts_with(ID_START));
        self.refunded - repaid.map(|refund| refund.amount).sum::<i64>()
    }
}

impl Step<'_> {
    /// Answers as `RefundPart` does.
    pub(super) fn part_repaid(&mut self, refund_id: String, amount: Money) {
        let state = &self.draft.state;
        let outcome = if state.in_flight.is_some() || amount.amount() > state.unrefunded() {
            RefundOutcome::Declined { reason: "the gateway has refunded the money meanwhile".to_owned() }
        } else {
            self.record_repayment(amount.amount());
            RefundOutcome::Succeeded
        };
        self.tell_order(order::Command::RefundSettled { refund_id, outcome });
    }

    /// Answers as `Reverse` does.
    pub(super) fn rest_repaid(&mut self, order_id: String, amount: Money) {
        let state = &self.draft.state;
        if state.all_awaited().next().is_some() {
            let reason = format!("{} of its last operation yet, so no refund was recorded", super::NO_OUTCOME);
            return self.tell_order(order::Command::PaymentUnresolved { reason });
        }
        self.record_repayment(amount.amount().min(state.unrefunded()));
        self.tell_refunded_after_loss();
        self.reverse(order_id);
    }

    fn record_repayment(&mut self, amount: i64) {
        if amount > 0
            && let Ok(amount) = self.part(amount)
        {
            let reference = format!("{ID_START}{}", self.draft.state.refunds.len() + 1);
            self.emit(Fact::RefundRecorded(OutsideRefund { reference, amount, failure: None, key_number: None }));
        }
    }
}
