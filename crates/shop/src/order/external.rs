//! Orders that are paid outside the gateway: by invoice, by transfer or on delivery. They have no payment entity.
//!
//! ```text
//! due = total − waived − paid
//! ```
//!
//! A return or a cancellation lowers what is due. Only the rest of its value is owed to the customer. The shop cannot pay
//! that, so the order needs attention until staff have.

use super::{Fact, OrderState, PaymentTrack, Rejection, Reversal, StockTrack, conflict::Conflict, saga::Saga};
use crate::Money;
use serde::{Deserialize, Serialize};

/// Maximum number of payments of one order. The last one must pay all that is due.
pub(crate) const PAYMENTS_MAX: usize = 100;
pub(super) const OWED: &str = "the customer is owed money; pay it back, and record that with `refunded_outside`";

/// Money that has arrived outside the gateway.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Receipt {
    pub amount: Money,
    pub reference: Option<String>,
    pub at_ms: u64,
}

impl OrderState {
    pub(super) fn is_external(&self) -> bool {
        self.books().terms.is_external
    }

    /// The minor units that the customer of a confirmed order has paid.
    pub(super) fn paid(&self) -> i64 {
        if self.is_external() {
            self.books().receipts.iter().map(|receipt| receipt.amount.amount()).sum()
        } else {
            self.total()
        }
    }

    /// The minor units that the customer still has to pay outside the gateway.
    pub(super) fn due(&self) -> i64 {
        if self.ending.is_some() || !self.is_external() { 0 } else { self.total() - self.books().waived - self.paid() }
    }

    /// The API shows `Pending` as `due` once the order is confirmed.
    pub(super) fn external_track(&self) -> PaymentTrack {
        match (self.paid(), self.shipping.refunded()) {
            _ if self.total() == 0 => PaymentTrack::NotRequired,
            _ if self.due() > 0 => PaymentTrack::Pending,
            (0, _) => PaymentTrack::Voided,
            (_, 0) => PaymentTrack::Captured,
            (paid, refunded) if refunded < paid => PaymentTrack::PartiallyRefunded,
            _ => PaymentTrack::Refunded,
        }
    }
}

impl Saga<'_> {
    pub(super) fn record_payment(&mut self, amount: Money, reference: Option<String>) -> Result<(), Rejection> {
        let state = &self.state;
        if !state.is_external() {
            return Err(Conflict::NothingDue.because("it is paid through the gateway"));
        }
        if state.stock != StockTrack::Committed || state.ending.is_some() {
            return Err(Conflict::NothingDue.because(format!("it is {}", state.status)));
        }
        self.check_currency(amount)?;
        let due = self.money(state.due())?;
        if amount.amount() > due.amount() {
            return Err(Conflict::MoreThanDue.because(format!("{due} are left to pay")));
        }
        if amount != due && state.books().receipts.len() + 1 >= PAYMENTS_MAX {
            return Err(Conflict::TooManyPayments.because(format!("record the remaining {due} as one payment")));
        }
        if amount.amount() > 0 {
            self.emit(Fact::PaymentRecorded { amount, reference });
        }
        Ok(())
    }

    /// Takes the value of a return or a cancellation off the amount due. Returns the rest of that value.
    pub(super) fn lower_due(&mut self, value: i64) -> Result<i64, Rejection> {
        let amount = self.money(value.min(self.state.due()))?;
        if amount.amount() > 0 {
            self.emit(Fact::DueLowered { amount });
        }
        Ok(value - amount.amount())
    }

    /// Ends an order that is being unwound, once its stock is back and its customer is owed nothing.
    pub(super) fn end_external(&mut self) {
        let state = &self.state;
        if state.stock != StockTrack::Clear || state.is_restocking() {
            return;
        }
        if state.paid() > state.refunded() {
            return self.emit(Fact::AttentionNeeded { reason: OWED.to_owned() });
        }
        if state.payment == PaymentTrack::Pending {
            let outcome = if state.paid() > 0 { Reversal::Refunded } else { Reversal::Voided };
            self.emit(Fact::PaymentReversed { outcome });
        }
        self.emit(Fact::Ended);
    }
}
