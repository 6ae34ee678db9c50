//! Disputes. An open one holds the order until staff acknowledge it. After a lost one, staff close the order: what is not
//! shipped goes back into stock.
//!
//! The money that the bank takes back is the *chargeback*. It counts as the refund for units that come back or are
//! cancelled. The shop refunds only what it has beyond the value of all that the customer keeps.

use super::{
    Command, Fact, OrderState, PaymentTrack, Refund, Rejection, ReturnKind, Status, StockTrack,
    attention::{Cause, Hold},
    saga::Saga,
    shipping::return_id,
};
use crate::payment::DISPUTED;

const STILL_OWED: &str = "the dispute has left the shop with money for goods that the customer does not have";

impl OrderState {
    /// True if the customer's bank has taken the money back.
    pub(crate) fn has_lost_dispute(&self) -> bool {
        matches!(self.hold, Some(Hold::Lost | Hold::Closed))
    }

    /// The minor units that the customer's bank has taken back.
    pub(crate) fn charged_back(&self) -> i64 {
        if self.has_lost_dispute() { self.books().charged_back.unwrap_or(self.total()) } else { 0 }
    }

    /// The minor units that the customer has got back neither from the shop nor from their bank.
    pub(super) fn unreturned(&self) -> i64 {
        (self.paid() - self.refunded() - self.charged_back()).max(0)
    }

    pub(super) fn is_paid_back_by_bank(&self) -> bool {
        self.has_lost_dispute() && self.unreturned() == 0
    }

    /// The minor units that the shop has beyond the value of all that the customer keeps. It can be negative.
    pub(super) fn surplus(&self) -> Result<i64, Rejection> {
        let (_, value) = self.value_given_back(&[], ReturnKind::Return, self.shipping_refund.is_some())?;
        Ok(value - self.books().withheld - self.shipping.refunds() - self.charged_back())
    }

    /// The reason why a dispute needs attention.
    pub(super) fn dispute_attention(&self) -> Option<&str> {
        self.hold.as_ref()?.attention()
    }

    pub(super) fn lose_dispute(&mut self) {
        self.hold = Some(Hold::Lost);
        if self.ending.is_none() {
            self.attention = self.dispute_attention().map(Into::into);
            self.look_after_refunds();
        }
    }

    pub(super) fn close_dispute(&mut self) {
        self.hold = Some(Hold::Closed);
        let is_unresolved = self.ending.is_none() && self.payment == PaymentTrack::Unknown;
        self.attention = is_unresolved.then(|| "the gateway does not report the outcome of a refund".into());
        self.look_after_refunds();
    }
}

impl Saga<'_> {
    /// An order that has ended ships nothing and keeps no money, so only its payment shows an open dispute. If it still
    /// owes a refund, it notes the dispute, so that staff do not pay the customer beside the bank.
    pub(super) fn dispute_changed(&mut self, attention: Option<String>) {
        let state = &self.state;
        match (&state.ending, state.stock) {
            _ if state.has_lost_dispute() && attention.is_none() => self.dispute_won_late(),
            _ if state.has_lost_dispute() => {}
            (Some(_), _) => {
                if let Some(text) = attention
                    && state.status == Status::NeedsAttention
                    && state.has_cause(Cause::Other)
                {
                    self.emit(Fact::AttentionNeeded { reason: format!("{DISPUTED}: {text}") });
                }
            }
            (None, StockTrack::Committed) if state.hold.is_none() && attention.is_none() => {}
            (None, StockTrack::Committed) => self.change_hold(attention.map(Hold::Dispute)),
            // The dispute has overtaken the report of the capture.
            (None, _) => {
                let (needs_attention, reason) = (attention.is_some(), attention.unwrap_or_default());
                self.look_again("dispute".to_owned(), &Command::DisputeChanged { needs_attention, reason });
            }
        }
    }

    /// `amount` is the chargeback. The report of format 4 has none.
    pub(super) fn dispute_lost(&mut self, amount: Option<i64>, refunded: i64) {
        let state = &self.state;
        if !state.is_charged() {
            return;
        }
        let before = state.charged_back();
        if let Some(Ok(amount)) = amount.map(|amount| self.money(amount))
            && amount.amount() != state.books().charged_back.unwrap_or(state.total())
        {
            self.emit(Fact::ChargedBack { amount });
        }
        if !self.state.has_lost_dispute() {
            self.emit(Fact::DisputeLost);
        }
        // The chargeback takes the place of refunds that the gateway has declined.
        self.reduce_declined(self.state.charged_back() - before);
        self.drop_needless_refunds();
        self.owe_surplus();
        self.follow_total(refunded, None);
    }

    /// Ends the hold of an order whose money has gone back. Nothing more is shipped.
    pub(super) fn close(&mut self, reason: String) -> Result<(), Rejection> {
        if matches!(self.state.goods_status(), Status::Confirmed | Status::PartiallyFulfilled) {
            self.cancel_items(Vec::new(), reason, true, None)?;
        }
        if self.state.has_lost_dispute() && self.state.dispute_attention().is_some() {
            self.emit(Fact::DisputeClosed);
            if let Some(at) = self.return_at(|_, back| back.refund == Refund::Declined) {
                let return_id = return_id(self.context.id, at);
                self.emit(Fact::RefundDeclined { return_id, reason: STILL_OWED.to_owned() });
            }
        }
        Ok(())
    }

    /// The part of the value of a return or a cancellation that a chargeback does not cover.
    pub(super) fn after_chargeback(&self, value: i64) -> Result<i64, Rejection> {
        let state = &self.state;
        Ok(if state.has_lost_dispute() { (value + state.surplus()?).min(value).max(0) } else { value })
    }

    /// Lets an order that is unwound need attention only while a chargeback leaves some of its money with the shop.
    pub(super) fn follow_chargeback(&mut self) {
        let state = &self.state;
        match state.status {
            Status::NeedsAttention if state.is_paid_back_by_bank() => self.emit(Fact::CompensationResumed),
            Status::Cancelled | Status::Expired if state.has_lost_dispute() && state.unreturned() > 0 => {
                self.emit(Fact::AttentionNeeded { reason: STILL_OWED.to_owned() });
            }
            _ => {}
        }
    }

    /// The end of a dispute does not release an order that was refunded in full.
    fn change_hold(&mut self, hold: Option<Hold>) {
        let hold = hold.or_else(|| self.state.is_refunded_before_shipping().then_some(Hold::Refunded));
        if self.state.hold != hold {
            self.set_hold(hold);
        }
    }

    pub(super) fn set_hold(&mut self, hold: Option<Hold>) {
        self.emit(Fact::DisputeChanged { attention: hold.map(String::from) });
    }

    fn owe_surplus(&mut self) {
        let state = &self.state;
        let owed = state.surplus().unwrap_or(0).min(state.refundable());
        if owed > 0
            && let Ok(refund) = self.money(owed)
        {
            self.owe(refund, STILL_OWED.to_owned());
        }
    }

    /// Lets an order that is being unwound go on without its refund. Returns true if the payment needs nothing more.
    pub(super) fn skip_reversal(&mut self) -> bool {
        let state = &self.state;
        if !state.is_paid_back_by_bank() || state.payment == PaymentTrack::Reversing || state.shipping.is_refunding() {
            return false;
        }
        if matches!(state.payment, PaymentTrack::Unknown | PaymentTrack::Refunding) {
            self.emit(Fact::ReversalSkipped);
        }
        true
    }

    /// A bank can change its decision. The shop then has the money again, also that of an order which has ended.
    fn dispute_won_late(&mut self) {
        self.change_hold(None);
        self.owe_surplus();
        let state = &self.state;
        if state.ending.is_some()
            && state.status != Status::NeedsAttention
            && state.payment != PaymentTrack::Reversing
            && !state.payment.is_clear()
        {
            self.emit(Fact::AttentionNeeded { reason: STILL_OWED.to_owned() });
        }
    }
}
