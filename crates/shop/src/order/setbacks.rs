//! What the gateway reports long after an order has settled: a refund that failed after all, and a dispute. Both make the
//! order need attention, and a cancel takes it from there.

use super::{Command, Fact, Order, PaymentTrack, Refund, StockTrack, saga::Saga, shipping::return_id};
use quorate_entity::Effect;

/// Wait before an order looks again at a report that came too early, in milliseconds.
const WAIT_MS: u64 = 5_000;

impl Saga<'_> {
    pub(super) fn refund_failed_late(&mut self, refund_id: Option<String>, reason: String) {
        let state = &self.draft.state;
        if state.payment == PaymentTrack::Reversing {
            // The failure may have overtaken the report that the reversal succeeded.
            let timer = format!("refund-failed-{}", refund_id.as_deref().unwrap_or_default());
            return self.look_again(timer, &Command::RefundFailedLate { refund_id, reason });
        }
        let sentence = format!("a refund failed after the gateway had confirmed it: {reason}");
        let refunded = state.refunded();
        let left = match refund_id {
            None => state.shipping.refunded(),
            Some(refund_id) => {
                let found =
                    self.return_at(|id, back| back.refund_id(id) == refund_id && back.refund != Refund::Declined);
                let Some(at) = found else { return };
                let back = &state.shipping.returns[at];
                let lost = if back.refund == Refund::Succeeded { back.amount } else { 0 };
                self.emit(Fact::RefundDeclined { return_id: return_id(self.context.id, at), reason: sentence.clone() });
                refunded - lost
            }
        };
        // A reversal that has not begun yet refunds this amount, too.
        let state = &self.draft.state;
        if state.ending.is_some() && matches!(state.payment, PaymentTrack::Refunded | PaymentTrack::Unknown) {
            self.emit(Fact::ReversalFailed { refunded: left.min(refunded), reason: sentence });
        }
    }

    /// An order that has ended ships nothing and keeps no money, so only its payment shows a dispute.
    pub(super) fn dispute_changed(&mut self, attention: Option<String>) {
        let state = &self.draft.state;
        match (&state.ending, state.stock) {
            (Some(_), _) => {}
            (None, StockTrack::Committed) if state.later.dispute == attention => {}
            (None, StockTrack::Committed) => self.emit(Fact::DisputeChanged { attention }),
            // The dispute has overtaken the report of the capture.
            (None, _) => {
                let (needs_attention, reason) = (attention.is_some(), attention.unwrap_or_default());
                self.look_again("dispute".to_owned(), &Command::DisputeChanged { needs_attention, reason });
            }
        }
    }

    fn look_again(&mut self, timer: String, command: &Command) {
        self.draft.effect(Effect::schedule::<Order>(timer, self.context.now_ms + WAIT_MS, command));
    }
}
