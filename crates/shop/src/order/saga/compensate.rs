//! Unwinds an order: gives its stock back, reverses its payment, and then ends it.

use super::{dispute, draft::Saga, fulfill, invoice, refund_reports};
use crate::{
    order::model::{
        Ending, Fact, OrderState, PaymentTrack, Reservation, ReservationStatus, ReturnKind, Reversal, Status,
        StockTrack,
    },
    payment,
    stock::{
        self, Leg, Owner, Undo, UndoLeg,
        batch::{LEGS_MIN, Work},
    },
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

/// An undo reaches most stocks through another entity, so it can overtake what the order has told them itself. That
/// matters only after a correction. The order then clears the shelves itself, behind its earlier commands.
fn give_stock_back(saga: &mut Saga) {
    let state = saga.state();
    let Some((sku, undo)) = undo_chain(state, saga.id) else { return saga.emit(Fact::StockUndone) };
    let is_batched = undo.legs.len() >= LEGS_MIN && state.is_batched();
    let is_corrected = has_corrected_shelves(state);
    if is_corrected {
        let items: Vec<_> = undo.legs.iter().map(|leg| Leg { sku: leg.sku.clone(), quantity: leg.quantity }).collect();
        fulfill::clear_shelves(saga, &saga.next_return_id(), &items);
    }
    saga.emit(Fact::UndoStarted);
    match (is_batched, is_corrected) {
        (true, false) => saga.effect(Work::Undo(undo).begin()),
        (true, true) => saga.effect(Work::UndoCleared(undo).begin()),
        (false, false) => saga.tell_stock(sku, &stock::Command::Undo(undo)),
        (false, true) => saga.tell_stock(sku, &stock::Command::UndoCleared(undo)),
    }
}

/// True if a shipment was undone, or unshipped units were written off.
fn has_corrected_shelves(state: &OrderState) -> bool {
    let mut written_off = state.written_off.iter().filter_map(|at| state.shipping.returns.get(*at));
    state.shipping.undone_fulfillments() > 0 || written_off.any(|back| back.kind == ReturnKind::Cancellation)
}

/// The chain that undoes every SKU that is held, backordered or committed; `None` if there is none. Units that were
/// cancelled before are back in stock already.
fn undo_chain(state: &OrderState, order_id: &str) -> Option<(String, Undo)> {
    let has_cart = state.books().terms.reservation.is_some();
    let leg = |(r, quantity): (&Reservation, u32)| {
        let is_committed = match r.status {
            ReservationStatus::Held | ReservationStatus::Backordered => false,
            ReservationStatus::Committed => true,
            ReservationStatus::Requested if has_cart => false,
            _ => return None,
        };
        (quantity > 0).then(|| UndoLeg { sku: r.sku.clone(), quantity, is_committed })
    };
    let legs: Vec<_> = state.stocked().iter().zip(state.left_to_fulfill()).filter_map(leg).collect();
    let first = legs.first()?.sku.clone();
    Some((first, Undo { owner: Owner::order(order_id), legs }))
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
