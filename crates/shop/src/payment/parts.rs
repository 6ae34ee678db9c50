//! Partial refunds that an order requests: one per return, under an id that the order chooses.
//!
//! The order can repeat the request. A refund is opened once per id, and its result is reported again.

use super::{NO_OUTCOME, Refund, RefundStatus, Status, Step, refund::OWN_ID_START};
use crate::{
    Money,
    gateway::messages::Operation,
    order::{self, RefundOutcome},
};

impl Step<'_> {
    pub(super) fn refund_part(&mut self, order_id: String, refund_id: String, amount: Money) {
        let known = self.draft.state.refunds.iter().find(|refund| refund.id == refund_id);
        match known.map(|refund| (refund.is_pending(), refund.in_flight())) {
            // The order waits for the result now: query without waiting for the timer.
            Some((true, in_flight)) => self.run(Operation::Query, in_flight),
            Some((false, _)) => self.report_refund(&refund_id),
            None => {
                if let Err(reason) = self.open_part(refund_id.clone(), amount) {
                    let outcome = RefundOutcome::Declined { reason };
                    self.tell(order_id, order::Command::RefundSettled { refund_id, outcome });
                }
            }
        }
    }

    fn open_part(&mut self, refund_id: String, amount: Money) -> Result<(), String> {
        let state = &self.draft.state;
        if state.status != Status::Captured || state.in_flight.is_some() || state.reverse_wanted {
            return Err(format!("the payment is {} and cannot be refunded in parts now", state.status.name()));
        }
        self.open_refund(refund_id, Some(amount)).map_err(|refused| refused.to_string())
    }

    /// Reports the result of a refund to the order, if there is one.
    pub(super) fn report_refund(&mut self, refund_id: &str) {
        let Some(refund) = self.draft.state.refunds.iter().find(|refund| refund.id == refund_id) else { return };
        let outcome = outcome_of(refund);
        // The payment of an order opens a refund itself only as its reversal, after a lost dispute.
        let is_reversal = refund_id.starts_with(OWN_ID_START);
        match outcome {
            RefundOutcome::Succeeded if is_reversal => self.tell_refunded_after_loss(),
            RefundOutcome::Declined { reason } | RefundOutcome::Unresolved { reason } if is_reversal => {
                self.tell_order(order::Command::PaymentUnresolved { reason });
            }
            _ => self.tell_order(order::Command::RefundSettled { refund_id: refund_id.to_owned(), outcome }),
        }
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
