//! The account of an order. Everything that shows an order's money takes it from [`OrderState::account`].
//!
//! ```text
//! total = paid + credited + due      with `"payment": "external"`
//! paid  = total, or 0                through the gateway
//! ```

use super::{OrderState, PaymentTrack, Refund, attention::Cause, redaction::REQUESTED};

/// Minor units of the order's currency. None is negative.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Account {
    /// The money that has arrived.
    pub paid: i64,
    /// The debt that was waived.
    pub credited: i64,
    /// The money that the shop has given back.
    pub refunded: i64,
    /// The money that the customer's bank has taken back.
    pub lost: i64,
    /// The money that the customer still has to pay outside the gateway.
    pub due: i64,
    /// The money that the customer is still to get.
    pub owed: i64,
}

impl OrderState {
    pub(crate) fn account(&self) -> Account {
        let paid = if self.is_external() || self.is_captured() { self.paid() } else { 0 };
        let due = self.due();
        let credited = if self.is_external() { self.total() - paid - due } else { 0 };
        let refunded = self.refunded();
        let lost = self.charged_back();
        // A bank can take money back that the shop has refunded already.
        let kept = (paid - refunded - lost).max(0);
        let owed = match self.stuck_refunds() {
            _ if self.ending.is_some() => kept,
            0 => self.sum_of_refunds(|refund| refund == Refund::Pending).min(kept),
            // Staff pay this amount themselves, so it must not include the refunds that are on their way.
            stuck => stuck,
        };
        Account { paid, credited, refunded, lost, due, owed }
    }

    /// The minor units of the refunds that need attention.
    pub(super) fn stuck_refunds(&self) -> i64 {
        self.sum_of_refunds(Refund::is_stuck)
    }

    fn sum_of_refunds(&self, counts: fn(Refund) -> bool) -> i64 {
        self.shipping.returns.iter().filter(|back| counts(back.refund)).map(|back| back.amount).sum()
    }

    /// An order that is being unwound may not know whether its charge was made. A charge that a client has cancelled, or
    /// that needs attention, counts as made until the payment says otherwise.
    fn is_captured(&self) -> bool {
        if self.refunded() > 0 || self.has_lost_dispute() {
            return true;
        }
        match self.payment {
            PaymentTrack::Authorizing | PaymentTrack::RequiresAction | PaymentTrack::Authorized => false,
            PaymentTrack::Reversing => self.ending.as_ref().is_some_and(|ending| ending.reason.code == REQUESTED),
            _ => self.is_charged() && !self.has_cause(Cause::VoidDeclined),
        }
    }
}
