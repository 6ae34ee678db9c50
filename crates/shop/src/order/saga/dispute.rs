//! Disputes. An open one holds the order until staff acknowledge it. After a lost one, staff close the order: what is not
//! shipped goes back into stock.
//!
//! The money that the bank takes back is the *chargeback*. It counts as the refund for units that come back or are
//! cancelled. The shop refunds only what it has beyond the value of all that the customer keeps.
//!
//! After a lost dispute about a part of a payment, the shop asks for the rest of what it owes, although Stripe can
//! refuse to refund a disputed charge. A refusal shows the debt to staff, whereas a skipped refund would hide it.

use super::{cancel, compensate, draft::Saga, hold, refund_reports, returns};
use crate::{
    order::model::{Cause, Command, Fact, Hold, PaymentTrack, Refund, Rejection, Status, StockTrack, return_id},
    payment::DISPUTED,
};

pub(super) const STILL_OWED: &str =
    "the dispute has left the shop with money for goods that the customer does not have";

/// An order that has ended ships nothing and keeps no money, so only its payment shows an open dispute. If it still
/// owes a refund, it notes the dispute, so that staff do not pay the customer beside the bank.
pub(super) fn dispute_changed(saga: &mut Saga, attention: Option<String>) {
    let state = saga.state();
    match (&state.ending, state.stock) {
        _ if state.has_lost_dispute() && attention.is_none() => dispute_won_late(saga),
        _ if state.has_lost_dispute() => {}
        (Some(_), _) => {
            if let Some(text) = attention
                && state.status == Status::NeedsAttention
                && state.has_cause(Cause::Other)
            {
                saga.emit(Fact::AttentionNeeded { reason: format!("{DISPUTED}: {text}") });
            }
        }
        (None, StockTrack::Committed) if state.hold.is_none() && attention.is_none() => {}
        (None, StockTrack::Committed) => hold::change_hold(saga, attention.map(Hold::Dispute)),
        // The dispute has overtaken the report of the capture.
        (None, _) => {
            let (needs_attention, reason) = (attention.is_some(), attention.unwrap_or_default());
            saga.look_again("dispute".to_owned(), &Command::DisputeChanged { needs_attention, reason });
        }
    }
}

/// `amount` is the chargeback. The report of format 4 has none.
pub(super) fn dispute_lost(saga: &mut Saga, amount: Option<i64>, refunded: i64) {
    let state = saga.state();
    if !state.is_charged() {
        return;
    }
    let before = state.charged_back();
    if let Some(Ok(amount)) = amount.map(|amount| state.money(amount))
        && amount.amount() != state.books().charged_back.unwrap_or(state.total())
    {
        saga.emit(Fact::ChargedBack { amount });
    }
    if !saga.state().has_lost_dispute() {
        saga.emit(Fact::DisputeLost);
    }
    // The chargeback takes the place of refunds that the gateway has declined.
    refund_reports::reduce_declined(saga, saga.state().charged_back() - before);
    refund_reports::drop_needless_refunds(saga);
    owe_surplus(saga);
    compensate::follow_total(saga, refunded, None);
}

/// Ends the hold of an order whose money has gone back. Nothing more is shipped.
pub(super) fn close(saga: &mut Saga, reason: String) -> Result<(), Rejection> {
    if saga.state().has_units_to_ship() {
        cancel::cancel_items(saga, Vec::new(), reason, true, None)?;
    }
    if saga.state().has_lost_dispute() && saga.state().dispute_attention().is_some() {
        saga.emit(Fact::DisputeClosed);
        if let Some(at) = saga.state().shipping.position(|back| back.refund == Refund::Declined) {
            let return_id = return_id(saga.id, at);
            saga.emit(Fact::RefundDeclined { return_id, reason: STILL_OWED.to_owned() });
        }
    }
    Ok(())
}

fn owe_surplus(saga: &mut Saga) {
    let state = saga.state();
    let owed = state.surplus().unwrap_or(0).min(state.refundable());
    if owed > 0
        && let Ok(refund) = state.money(owed)
    {
        returns::owe(saga, refund, STILL_OWED.to_owned());
    }
}

/// A bank can change its decision. The shop then has the money again, also that of an order which has ended.
fn dispute_won_late(saga: &mut Saga) {
    hold::change_hold(saga, None);
    owe_surplus(saga);
    let state = saga.state();
    if state.ending.is_some()
        && state.status != Status::NeedsAttention
        && state.payment != PaymentTrack::Reversing
        && !state.payment.is_clear()
    {
        saga.emit(Fact::AttentionNeeded { reason: STILL_OWED.to_owned() });
    }
}
