//! Orders that are paid outside the gateway: by invoice, by transfer or on delivery. They have no payment entity.
//!
//! ```text
//! due = total − waived − paid
//! ```
//!
//! A return or a cancellation lowers what is due. Only the rest of its value is owed to the customer. The shop cannot pay
//! that, so the order needs attention until staff have.

use super::{
    Fact, OrderState, PaymentTrack, Rejection, Reversal, Status, StockTrack, conflict::Conflict, saga::Saga,
    shipping::index_of, suffix,
};
use crate::Money;
use serde::{Deserialize, Serialize};

/// Maximum number of payments of one order. The last one must pay all that is due.
pub(crate) const PAYMENTS_MAX: usize = 100;
/// Maximum number of payments of one order that can be undone.
pub(crate) const UNDONE_MAX: usize = 100;
/// Maximum number of credits of one order. The last one must waive all that is due.
pub(crate) const CREDITS_MAX: usize = 20;
pub(super) const OWED: &str = "the customer is owed money; pay it back, and record that with `refunded_outside`";

/// Money that has arrived outside the gateway.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Receipt {
    /// It is 0 if the payment was undone. The receipt keeps its place, so that its id is never used again.
    pub amount: Money,
    pub reference: Option<String>,
    pub at_ms: u64,
}

/// A part of the debt that staff have waived.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Credit {
    pub amount: Money,
    pub reason: Option<String>,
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

    /// The payments that were not undone, with their indexes.
    pub(super) fn receipts(&self) -> impl Iterator<Item = (usize, &Receipt)> {
        self.books().receipts.iter().enumerate().filter(|(_, receipt)| receipt.amount.amount() > 0)
    }

    pub(super) fn add_credit(&mut self, credit: Credit) {
        let books = self.books_mut();
        books.waived += credit.amount.amount();
        books.credits.push(credit);
        self.look_after_refunds();
    }

    pub(super) fn undo_receipt(&mut self, id: &str, credited: i64) {
        let books = self.books_mut();
        if let Some(receipt) = index_of(id).and_then(|at| books.receipts.get_mut(at))
            && let Ok(nothing) = Money::new(0, receipt.amount.currency())
        {
            receipt.amount = nothing;
            receipt.reference = None;
        }
        books.waived += credited;
        self.look_after_refunds();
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
        let due = self.due_for(amount, Conflict::NothingDue)?;
        if amount.amount() > due.amount() {
            return Err(Conflict::MoreThanDue.because(format!("{due} are left to pay")));
        }
        if amount != due && self.state.receipts().count() + 1 >= PAYMENTS_MAX {
            return Err(Conflict::TooManyPayments.because(format!("record the remaining {due} as one payment")));
        }
        if amount.amount() > 0 {
            self.emit(Fact::PaymentRecorded { amount, reference });
        }
        Ok(())
    }

    pub(super) fn credit(&mut self, amount: Money, reason: Option<String>) -> Result<(), Rejection> {
        let due = self.due_for(amount, Conflict::NothingToCredit)?;
        if amount.amount() > due.amount() {
            return Err(Conflict::CreditMoreThanDue.because(format!("{due} are left to pay")));
        }
        if amount != due && self.state.books().credits.len() + 1 >= CREDITS_MAX {
            return Err(Conflict::TooManyCredits.because(format!("it takes only one more, of the remaining {due}")));
        }
        if amount.amount() > 0 {
            self.emit(Fact::Credited { amount, reason });
        }
        Ok(())
    }

    /// Leaves the account as if the payment had never been recorded: refunds that are still owed lower the debt instead.
    pub(super) fn undo_payment(&mut self, payment_id: String) -> Result<(), Rejection> {
        let state = &self.state;
        let found = state.receipts().find(|(at, _)| receipt_id(self.context.id, *at) == payment_id);
        let amount = found.ok_or(Conflict::NoPayment)?.1.amount;
        let kept = state.paid() - amount.amount() - state.refunded();
        if kept < 0 {
            let refunded = self.money(state.refunded())?;
            let why = format!("{refunded} were paid back to the customer, and the other payments are less than that");
            return Err(Conflict::PaymentNotUndoable.because(why));
        }
        if state.books().receipts.len() - state.receipts().count() >= UNDONE_MAX {
            return Err(Conflict::PaymentNotUndoable.because(format!("the order has {UNDONE_MAX} undone payments")));
        }
        let credited = self.money(state.stuck_refunds().min(amount.amount()))?;
        self.reduce_declined(credited.amount());
        self.emit(Fact::PaymentUndone { payment_id, amount, credited });
        if self.state.ending.is_some() && kept == 0 {
            if self.state.status == Status::NeedsAttention {
                self.emit(Fact::CompensationResumed);
            }
            self.reverse_external();
        }
        Ok(())
    }

    /// The amount due, if the order takes a payment or a credit in the currency of `amount`.
    fn due_for(&self, amount: Money, refusal: Conflict) -> Result<Money, Rejection> {
        let state = &self.state;
        if !state.is_external() {
            return Err(refusal.because("it is paid through the gateway"));
        }
        if state.stock != StockTrack::Committed || state.ending.is_some() {
            return Err(refusal.because(format!("it is {}", state.status)));
        }
        self.check_currency(amount)?;
        self.money(state.due())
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
            self.reverse_external();
        }
        self.emit(Fact::Ended);
    }

    fn reverse_external(&mut self) {
        let outcome = if self.state.paid() > 0 { Reversal::Refunded } else { Reversal::Voided };
        self.emit(Fact::PaymentReversed { outcome });
    }
}

/// `rcp_`, the suffix of the order's id, and the number of the recorded payment from 1.
pub(super) fn receipt_id(order_id: &str, at: usize) -> String {
    format!("rcp_{}_{}", suffix(order_id), at + 1)
}
