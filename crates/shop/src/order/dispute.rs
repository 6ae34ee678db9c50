//! Disputes. An open one holds the order until staff acknowledge it. After a lost one nothing is refundable, and a cancel
//! closes the order: what is not shipped goes back into stock.
//!
//! `Later::dispute` has the text of an open dispute, or one of two codes for a lost one. A redaction keeps codes.

use super::{Command, Fact, PaymentTrack, State, Status, StockTrack, saga::Saga};

const LOST: &str = "dispute_lost";
/// Staff have closed the order after the loss.
const CLOSED: &str = "dispute_lost_and_closed";
/// The console recognises a lost dispute by the first four words.
const LOST_ATTENTION: &str = "the dispute is lost, and the bank has taken the money back; cancel the order to close it";
const WON_LATE: &str = "the dispute was won after the order had ended; cancel the order again to refund the customer";

impl State {
    /// True if the customer's bank has taken the money back.
    pub(crate) fn has_lost_dispute(&self) -> bool {
        matches!(self.later.dispute.as_deref(), Some(LOST | CLOSED))
    }

    /// The reason why a dispute needs attention.
    pub(super) fn dispute_attention(&self) -> Option<&str> {
        match self.later.dispute.as_deref()? {
            CLOSED => None,
            LOST => Some(LOST_ATTENTION),
            open => Some(open),
        }
    }

    pub(super) fn lose_dispute(&mut self) {
        self.later.dispute = Some(LOST.to_owned());
        if self.ending.is_none() {
            self.attention = Some(LOST_ATTENTION.to_owned());
            self.look_after_refunds();
        }
    }

    pub(super) fn close_dispute(&mut self) {
        self.later.dispute = Some(CLOSED.to_owned());
        let is_unresolved = self.ending.is_none() && self.payment == PaymentTrack::Unknown;
        self.attention = is_unresolved.then(|| "the gateway does not report the outcome of a refund".to_owned());
        self.look_after_refunds();
    }
}

impl Saga<'_> {
    /// An order that has ended ships nothing and keeps no money, so only its payment shows an open dispute.
    pub(super) fn dispute_changed(&mut self, attention: Option<String>) {
        let state = &self.draft.state;
        match (&state.ending, state.stock) {
            _ if state.has_lost_dispute() && attention.is_none() => self.dispute_won_late(),
            _ if state.has_lost_dispute() => {}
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

    pub(super) fn dispute_lost(&mut self, refunded: i64) {
        if self.draft.state.is_charged() && !self.draft.state.has_lost_dispute() {
            self.emit(Fact::DisputeLost);
            self.drop_needless_refunds();
            self.follow_total(refunded, None);
        }
    }

    /// Lets an order that is being unwound go on without its refund. Returns true if the payment needs nothing more.
    pub(super) fn skip_reversal(&mut self) -> bool {
        let state = &self.draft.state;
        if !state.has_lost_dispute() || state.payment == PaymentTrack::Reversing || state.shipping.is_refunding() {
            return false;
        }
        if matches!(state.payment, PaymentTrack::Unknown | PaymentTrack::Refunding) {
            self.emit(Fact::ReversalSkipped);
        }
        true
    }

    /// A bank can change its decision. The shop then has the money again, also that of an order which has ended.
    fn dispute_won_late(&mut self) {
        self.emit(Fact::DisputeChanged { attention: None });
        let state = &self.draft.state;
        if state.ending.is_some()
            && state.status != Status::NeedsAttention
            && state.payment != PaymentTrack::Reversing
            && !state.payment.is_clear()
        {
            self.emit(Fact::AttentionNeeded { reason: WON_LATE.to_owned() });
        }
    }
}
