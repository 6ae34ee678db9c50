//! A refund that fails after the gateway has confirmed it. The order then needs attention.

use super::{Command, Fact, Order, PaymentTrack, Refund, saga::Saga, shipping::return_id};
use quorate_entity::Effect;

/// Wait before an order looks again at a report that came too early, in milliseconds.
const WAIT_MS: u64 = 5_000;

impl Saga<'_> {
    /// Handles the report of format 3, which lacks the payment's sum of refunds.
    pub(super) fn refund_failed_late(&mut self, refund_id: Option<String>, reason: String) {
        let state = &self.state;
        if state.payment == PaymentTrack::Reversing {
            // The failure may have overtaken the report that the reversal succeeded.
            let timer = format!("refund-failed-{}", refund_id.as_deref().unwrap_or_default());
            return self.look_again(timer, &Command::RefundFailedLate { refund_id, reason });
        }
        let refunded = state.refunded();
        let left = match refund_id {
            None => state.shipping.refunded(),
            Some(refund_id) => {
                let Some(lost) = self.own_refund_failed(&refund_id, &reason) else { return };
                refunded - lost
            }
        };
        // A reversal that has not begun yet refunds this amount, too.
        let state = &self.state;
        if state.ending.is_some() && matches!(state.payment, PaymentTrack::Refunded | PaymentTrack::Unknown) {
            self.emit(Fact::ReversalFailed { refunded: left.min(refunded), reason: failed_late(&reason) });
        }
    }

    /// Marks a refund as declined, and returns the minor units that had counted as refunded. `None` if it is known to
    /// have failed.
    pub(super) fn own_refund_failed(&mut self, refund_id: &str, reason: &str) -> Option<i64> {
        let at = self.return_at(|id, back| back.refund_id(id) == refund_id && back.refund != Refund::Declined)?;
        let back = &self.state.shipping.returns[at];
        let lost = if back.refund == Refund::Succeeded { back.amount } else { 0 };
        self.emit(Fact::RefundDeclined { return_id: return_id(self.context.id, at), reason: failed_late(reason) });
        Some(lost)
    }

    pub(super) fn look_again(&mut self, timer: String, command: &Command) {
        self.effect(Effect::schedule::<Order>(timer, self.context.now_ms + WAIT_MS, command));
    }
}

/// The text that an order shows after a late failure.
pub(super) fn failed_late(reason: &str) -> String {
    format!("a refund failed after the gateway had confirmed it: {reason}")
}
