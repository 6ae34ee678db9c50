//! Orders that are paid outside the gateway: by invoice, by transfer or on delivery. They have no payment entity.
//!
//! ```text
//! due = total − waived − paid
//! ```
//!
//! A return or a cancellation lowers what is due. Only the rest of its value is owed to the customer. The shop cannot pay
//! that, so the order needs attention until staff have.

use super::{draft::Saga, refund_reports, returns};
use crate::{
    Money,
    order::model::{
        Conflict, Fact, OWED, OrderState, PaymentTrack, Rejection, Reversal, Status, StockTrack, receipt_id,
    },
};

/// Maximum number of payments of one order. The last one must pay all that is due.
pub(crate) const PAYMENTS_MAX: usize = 100;
/// Maximum number of payments of one order that can be undone.
pub(crate) const UNDONE_MAX: usize = 100;
/// Maximum number of credits of one order. The last one must waive all that is due.
pub(crate) const CREDITS_MAX: usize = 20;

pub(super) fn record_payment(saga: &mut Saga, amount: Money, reference: Option<String>) -> Result<(), Rejection> {
    let due = due_for(saga.state(), amount, Conflict::NothingDue)?;
    if amount.amount() > due.amount() {
        return Err(Conflict::MoreThanDue.because(format!("{due} are left to pay")));
    }
    if amount != due && saga.state().books().receipts().count() + 1 >= PAYMENTS_MAX {
        return Err(Conflict::TooManyPayments.because(format!("record the remaining {due} as one payment")));
    }
    if amount.amount() > 0 {
        saga.emit(Fact::PaymentRecorded { amount, reference });
    }
    Ok(())
}

pub(super) fn credit(saga: &mut Saga, amount: Money, reason: Option<String>) -> Result<(), Rejection> {
    let due = due_for(saga.state(), amount, Conflict::NothingToCredit)?;
    if amount.amount() > due.amount() {
        return Err(Conflict::CreditMoreThanDue.because(format!("{due} are left to pay")));
    }
    if amount != due && saga.state().books().credits.len() + 1 >= CREDITS_MAX {
        return Err(Conflict::TooManyCredits.because(format!("it takes only one more, of the remaining {due}")));
    }
    if amount.amount() > 0 {
        saga.emit(Fact::Credited { amount, reason });
    }
    Ok(())
}

/// Leaves the balance as if the payment had never been recorded: refunds that are still owed lower the debt instead.
pub(super) fn undo_payment(saga: &mut Saga, payment_id: String) -> Result<(), Rejection> {
    let state = saga.state();
    let found = state.books().receipts().find(|(at, _)| receipt_id(saga.id, *at) == payment_id);
    let amount = found.ok_or(Conflict::NoPayment)?.1.amount;
    let kept = state.paid() - amount.amount() - state.refunded();
    if kept < 0 {
        let refunded = state.money(state.refunded())?;
        let why = format!("{refunded} were paid back to the customer, and the other payments are less than that");
        return Err(Conflict::PaymentNotUndoable.because(why));
    }
    if state.books().receipts.len() - state.books().receipts().count() >= UNDONE_MAX {
        return Err(Conflict::PaymentNotUndoable.because(format!("the order has {UNDONE_MAX} undone payments")));
    }
    let credited = state.money(state.shipping.stuck_refunds().min(amount.amount()))?;
    refund_reports::reduce_declined(saga, credited.amount());
    saga.emit(Fact::PaymentUndone { payment_id, amount, credited });
    if saga.state().ending.is_some() && kept == 0 {
        if saga.state().status == Status::NeedsAttention {
            saga.emit(Fact::CompensationResumed);
        }
        reverse_external(saga);
    }
    Ok(())
}

/// Takes the value of a return or a cancellation off the amount due. Returns the rest of that value.
pub(super) fn lower_due(saga: &mut Saga, value: i64) -> Result<i64, Rejection> {
    let amount = saga.state().money(value.min(saga.state().due()))?;
    if amount.amount() > 0 {
        saga.emit(Fact::DueLowered { amount });
    }
    Ok(value - amount.amount())
}

/// Ends an order that is being unwound, once its stock is back and its customer is owed nothing.
pub(super) fn end_external(saga: &mut Saga) {
    let state = saga.state();
    if state.stock != StockTrack::Clear || state.is_restocking() {
        return;
    }
    if state.paid() > state.refunded() {
        return saga.emit(Fact::AttentionNeeded { reason: OWED.to_owned() });
    }
    if state.payment == PaymentTrack::Pending {
        reverse_external(saga);
    }
    saga.emit(Fact::Ended);
}

fn reverse_external(saga: &mut Saga) {
    let outcome = if saga.state().paid() > 0 { Reversal::Refunded } else { Reversal::Voided };
    saga.emit(Fact::PaymentReversed { outcome });
}

/// The amount due, if the order takes a payment or a credit in the currency of `amount`.
fn due_for(state: &OrderState, amount: Money, refusal: Conflict) -> Result<Money, Rejection> {
    if !state.is_external() {
        return Err(refusal.because("it is paid through the gateway"));
    }
    if state.stock != StockTrack::Committed || state.ending.is_some() {
        return Err(refusal.because(format!("it is {}", state.status)));
    }
    returns::check_currency(state, amount)?;
    state.money(state.due())
}
