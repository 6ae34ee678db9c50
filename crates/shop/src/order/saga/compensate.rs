//! Unwinds an order: gives its stock back, reverses its payment, and then ends it.
//!
//! During an upgrade, a cancellation reaches most stocks through a chain or a batch, so it can overtake the order's own
//! commands. An order that has undone a shipment or written units off therefore sends `UndoCleared`, and lowers the
//! number of unshipped units itself. Letting that number become negative would change how stored events are applied.

use super::{dispute, draft::Saga, fulfill, invoice, refund_reports};
use crate::{
    order::model::{
        Ending, Fact, OrderState, PaymentTrack, Reservation, ReservationStatus, ReturnKind, Reversal, Status,
        StockTrack,
    },
    payment,
    stock::{Leg, Owner, Step, basket},
};

/// Starts the compensation, unless it is already in progress.
pub(super) fn give_up(saga: &mut Saga, ending: Ending) {
    if saga.state().status.may_become(Status::Compensating) && saga.state().status != Status::NeedsAttention {
        saga.emit(Fact::CompensationStarted { ending });
    }
}

/// Advances an order that is being unwound: returns its stock, reverses its payment, and then ends it. Earlier
/// cancellations and refunds settle first, so that these two steps cannot overtake them.
pub(super) fn compensate(saga: &mut Saga) {
    if saga.state().ending.is_none() {
        return;
    }
    let has_stock = matches!(saga.state().stock, StockTrack::Held | StockTrack::Committed | StockTrack::Waiting);
    if has_stock && !saga.state().is_restocking() {
        give_stock_back(saga);
    }
    follow_chargeback(saga);
    let status = saga.state().status;
    if !matches!(status, Status::Pending | Status::Backordered | Status::Compensating) {
        return;
    }
    if saga.state().is_external() {
        return invoice::end_external(saga);
    }
    let payment = saga.state().payment;
    let is_paid_back = payment.is_clear() || skip_reversal(saga);
    if !is_paid_back && payment != PaymentTrack::Reversing && !saga.state().shipping.is_refunding() {
        saga.emit(Fact::ReversalStarted);
        saga.tell_payment(&payment::Command::Reverse { order_id: saga.id.to_owned() });
    }
    if saga.state().stock == StockTrack::Clear && is_paid_back && !saga.state().is_restocking() {
        saga.emit(Fact::Ended);
    }
}

pub(super) fn payment_reversed(saga: &mut Saga, outcome: Reversal) {
    let state = saga.state();
    let reversed = Fact::PaymentReversed { outcome };
    match state.payment {
        PaymentTrack::Reversing => saga.emit(reversed),
        // The order stopped waiting for its refund when the dispute was lost, and the gateway has made it after all.
        PaymentTrack::Captured | PaymentTrack::PartiallyRefunded
            if state.ending.is_some() && state.has_lost_dispute() =>
        {
            saga.emit(reversed);
        }
        // The payment has settled after it was reported as unresolved.
        PaymentTrack::Unknown if state.ending.is_some() => {
            saga.emit(Fact::CompensationResumed);
            saga.emit(reversed);
        }
        _ => {}
    }
}

/// Takes the payment's sum of refunds for an order that is unwound. Its list does not have the refunds of reversals.
pub(super) fn follow_total(saga: &mut Saga, refunded: i64, failure: Option<&str>) {
    let state = saga.state();
    match (state.payment, failure) {
        _ if state.ending.is_none() => {}
        (PaymentTrack::Refunded | PaymentTrack::Unknown, Some(reason)) => {
            saga.emit(Fact::ReversalFailed { refunded, reason: refund_reports::failed_late(reason) });
        }
        (PaymentTrack::Refunded, None) => {}
        (PaymentTrack::Unknown, None) if refunded >= state.total() && state.status == Status::NeedsAttention => {
            payment_reversed(saga, Reversal::Refunded);
        }
        _ if refunded != state.refunded() => saga.emit(Fact::RefundTotalChanged { refunded }),
        _ => {}
    }
}

/// After a correction, the order clears the shelves itself, behind its earlier commands. That matters during an upgrade,
/// because a chain or a batch can overtake those.
fn give_stock_back(saga: &mut Saga) {
    let legs = legs_to_undo(saga.state());
    if legs.is_empty() {
        return saga.emit(Fact::StockUndone);
    }
    if has_corrected_shelves(saga.state()) {
        let items: Vec<_> = legs.into_iter().map(|(leg, _)| leg).collect();
        fulfill::clear_shelves(saga, &saga.next_return_id(), &items);
    }
    saga.emit(Fact::UndoStarted);
    undo_stock(saga);
}

pub(super) fn undo_stock(saga: &mut Saga) {
    if saga.state().stock != StockTrack::Undoing {
        return;
    }
    let (legs, is_corrected) = (legs_to_undo(saga.state()), has_corrected_shelves(saga.state()));
    let steps = legs.iter().map(|&(Leg { ref sku, quantity }, is_committed)| {
        (sku, if is_corrected { Step::UndoCleared { quantity } } else { Step::Undo { quantity, is_committed } })
    });
    saga.effect(basket::ask(basket::UNDO, &Owner::order(saga.id), steps));
}

/// True if a shipment was undone, or unshipped units were written off.
fn has_corrected_shelves(state: &OrderState) -> bool {
    let mut written_off = state.written_off.iter().filter_map(|at| state.shipping.returns.get(*at));
    state.shipping.undone_fulfillments() > 0 || written_off.any(|back| back.kind == ReturnKind::Cancellation)
}

/// Every leg that is held, backordered or committed, with `true` if it is committed. Units that were cancelled before are
/// back in stock already.
fn legs_to_undo(state: &OrderState) -> Vec<(Leg, bool)> {
    let has_cart = state.books().terms.reservation.is_some();
    let leg = |(r, quantity): (&Reservation, u32)| {
        let is_committed = match r.status {
            ReservationStatus::Held | ReservationStatus::Backordered => false,
            ReservationStatus::Committed => true,
            ReservationStatus::Requested if has_cart => false,
            _ => return None,
        };
        (quantity > 0).then(|| (Leg { sku: r.sku.clone(), quantity }, is_committed))
    };
    state.stocked().iter().zip(state.left_to_fulfill()).filter_map(leg).collect()
}

/// Lets an order that is unwound need attention only while a chargeback leaves some of its money with the shop.
fn follow_chargeback(saga: &mut Saga) {
    let state = saga.state();
    match state.status {
        Status::NeedsAttention if state.is_paid_back_by_bank() => saga.emit(Fact::CompensationResumed),
        Status::Cancelled | Status::Expired if state.has_lost_dispute() && state.unreturned() > 0 => {
            saga.emit(Fact::AttentionNeeded { reason: dispute::STILL_OWED.to_owned() });
        }
        _ => {}
    }
}

/// Lets an order that is being unwound go on without its refund. Returns true if the payment needs nothing more.
fn skip_reversal(saga: &mut Saga) -> bool {
    let state = saga.state();
    if !state.is_paid_back_by_bank() || state.payment == PaymentTrack::Reversing || state.shipping.is_refunding() {
        return false;
    }
    if matches!(state.payment, PaymentTrack::Unknown | PaymentTrack::Refunding) {
        saga.emit(Fact::ReversalSkipped);
    }
    true
}
