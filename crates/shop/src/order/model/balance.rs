//! The balance of an order. Everything that shows an order's money takes it from [`OrderState::balance`].
//!
//! ```text
//! total = paid + credited + due      with `"payment": "external"`
//! paid  = total, or 0                through the gateway
//! ```

use super::{Cause, Fact, OrderState, PaymentTrack, REQUESTED, Refund, Rejection, StockTrack};
use crate::Money;

/// Minor units of the order's currency. None is negative.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Balance {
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
    pub(crate) fn balance(&self) -> Balance {
        let paid = if self.is_external() || self.is_captured() { self.paid() } else { 0 };
        let due = self.due();
        let credited = if self.is_external() { self.total() - paid - due } else { 0 };
        let refunded = self.refunded();
        let lost = self.charged_back();
        // A bank can take money back that the shop has refunded already.
        let kept = (paid - refunded - lost).max(0);
        let owed = match self.shipping.stuck_refunds() {
            _ if self.ending.is_some() => kept,
            0 => self.shipping.sum_of_refunds(|refund| refund == Refund::Pending).min(kept),
            // Staff pay this amount themselves, so it must not include the refunds that are on their way.
            stuck => stuck,
        };
        Balance { paid, credited, refunded, lost, due, owed }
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

    /// True if the order has taken the money of its payment, or may have.
    pub(crate) fn is_charged(&self) -> bool {
        use PaymentTrack::{AuthorizationExpired, Declined, NotRequired, Pending, Voided};
        let is_unpaid = matches!(self.payment, Pending | Declined | Voided | AuthorizationExpired | NotRequired);
        !is_unpaid && (self.ending.is_some() || self.stock == StockTrack::Committed)
    }

    pub(crate) fn total(&self) -> i64 {
        self.details.as_ref().map_or(0, |details| details.total.amount())
    }

    /// The minor units that the customer of a confirmed order has paid.
    pub(crate) fn paid(&self) -> i64 {
        if self.is_external() {
            self.books().receipts.iter().map(|receipt| receipt.amount.amount()).sum()
        } else {
            self.total()
        }
    }

    /// The minor units that the customer still has to pay outside the gateway.
    pub(crate) fn due(&self) -> i64 {
        if self.ending.is_some() || !self.is_external() { 0 } else { self.total() - self.books().waived - self.paid() }
    }

    /// True if this fact leaves nothing due of an order that the customer has paid for, at least in part.
    pub(crate) fn becomes_paid_by(&self, fact: &Fact) -> bool {
        match fact {
            Fact::PaymentRecorded { amount, .. } => amount.amount() == self.due(),
            Fact::Credited { amount, .. } | Fact::DueLowered { amount } => {
                amount.amount() == self.due() && self.paid() > 0
            }
            _ => false,
        }
    }

    /// The API shows `Pending` as `due` once the order is confirmed.
    pub(crate) fn external_track(&self) -> PaymentTrack {
        match (self.paid(), self.shipping.refunded()) {
            _ if self.total() == 0 => PaymentTrack::NotRequired,
            _ if self.due() > 0 => PaymentTrack::Pending,
            (0, _) => PaymentTrack::Voided,
            (_, 0) => PaymentTrack::Captured,
            (paid, refunded) if refunded < paid => PaymentTrack::PartiallyRefunded,
            _ => PaymentTrack::Refunded,
        }
    }

    /// The money that went back to the customer, in minor units. The reversal of an unwound order refunds all the rest.
    pub fn refunded(&self) -> i64 {
        match self.payment {
            PaymentTrack::Refunded => self.paid(),
            _ => self.reported_refunds.unwrap_or_else(|| self.shipping.refunded()),
        }
    }

    /// The money that was paid and neither refunded nor is about to be, in minor units.
    pub(crate) fn left_to_refund(&self) -> i64 {
        (self.paid() - self.shipping.refunds() - self.charged_back()).max(0)
    }

    /// The money that a refund or a cancellation can still give back, in minor units.
    pub fn refundable(&self) -> i64 {
        if self.stock == StockTrack::Committed && self.ending.is_none() { self.left_to_refund() } else { 0 }
    }

    /// The minor units that the customer's bank has taken back.
    pub(crate) fn charged_back(&self) -> i64 {
        if self.has_lost_dispute() { self.books().charged_back.unwrap_or(self.total()) } else { 0 }
    }

    /// The minor units that the customer has got back neither from the shop nor from their bank.
    pub(crate) fn unreturned(&self) -> i64 {
        (self.paid() - self.refunded() - self.charged_back()).max(0)
    }

    pub(crate) fn is_paid_back_by_bank(&self) -> bool {
        self.has_lost_dispute() && self.unreturned() == 0
    }

    /// True if refunds or credits have left no money for the units that are still to ship.
    pub(crate) fn is_refunded_before_shipping(&self) -> bool {
        let has_no_money = if self.shipping.has_outside_refund() {
            self.shipping.refunds() >= self.total()
        } else {
            self.shipping.refunded() >= self.paid() && self.due() == 0 && !self.has_only_free_units()
        };
        has_no_money && self.has_units_to_ship()
    }

    /// True unless all money is waived, has gone back, or is about to.
    pub(super) fn has_money_left(&self) -> bool {
        self.balance().due + self.refundable() > 0
    }

    /// `amount` minor units in the order's currency.
    pub(crate) fn money(&self, amount: i64) -> Result<Money, Rejection> {
        let currency = self.details.as_ref().ok_or(Rejection::NotFound)?.total.currency();
        Money::new(amount, currency).map_err(|error| Rejection::Invalid { detail: error.to_string() })
    }
}
