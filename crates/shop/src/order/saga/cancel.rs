//! Cancellations of a whole order, or of some of its units.
//!
//! A whole order is unwound, which gives all its money back. If staff choose a smaller refund, the shop keeps a *fee*. The
//! order is then not unwound: it cancels its units as it would some of them, and is `cancelled` because none is left.

use super::{
    dispute,
    draft::Saga,
    fulfill, hold,
    input::{Cancellation, OnAttention},
    invoice, returns,
};
use crate::{
    Money,
    order::model::{Action, Conflict, Ending, Fact, REQUESTED, Rejection, ReturnKind, Status, StockTrack},
    stock::Leg,
};

pub(super) fn cancel(saga: &mut Saga, cancellation: Cancellation) -> Result<(), Rejection> {
    let Cancellation { items, reason, restock, on_attention, refund } = cancellation;
    let state = saga.state();
    let before = state.goods_status();
    // A client that has refunded an order through the shop may go on to cancel it.
    let is_only_refunded =
        state.is_held_as_refunded() && !state.shipping.has_outside_refund() && state.shipping.stuck_refunds() == 0;
    match (on_attention, state.status) {
        (OnAttention::Cancel, _) | (_, Status::PartiallyFulfilled) => {
            cancel_items(saga, items, reason, restock, refund)?;
        }
        (OnAttention::Refuse, Status::NeedsAttention) if is_only_refunded => dispute::close(saga, reason)?,
        (OnAttention::Refuse, Status::NeedsAttention) => return Err(state.illegal(Action::Cancel)),
        (OnAttention::Resolve, Status::NeedsAttention) => resolve_by_cancel(saga, reason)?,
        _ => {
            state.may(Action::Cancel)?;
            unwind(saga, reason);
        }
    }
    announce_end_of_shipping(saga, before);
    Ok(())
}

/// Handles [`OnAttention::Resolve`].
fn resolve_by_cancel(saga: &mut Saga, reason: String) -> Result<(), Rejection> {
    let state = saga.state();
    let is_lost = state.has_lost_dispute() && state.dispute_attention().is_some();
    if state.is_external() {
        cancel_items(saga, Vec::new(), reason, true, None)?;
    } else if state.ending.is_some() {
        saga.emit(Fact::CompensationResumed);
    } else if is_lost || state.is_held_as_refunded() && !state.shipping.has_stuck_refund() {
        dispute::close(saga, reason)?;
    } else if state.has_lost_dispute() {
        returns::retry_refunds(saga);
    } else {
        returns::retry_refunds(saga);
        dispute::dispute_changed(saga, None);
    }
    Ok(())
}

/// Cancels units that are not shipped; all of them if `items` is empty. If nothing is left to ship and nothing was
/// shipped, that cancels the order, and so refunds the shipping too. `chosen` replaces the computed refund.
pub(super) fn cancel_items(
    saga: &mut Saga,
    items: Vec<Leg>,
    reason: String,
    restock: bool,
    chosen: Option<Money>,
) -> Result<(), Rejection> {
    let state = saga.state();
    state.may(Action::Cancel)?;
    let from = state.status;
    let left = state.left_to_fulfill();
    let refusal =
        if items.is_empty() { state.illegal(Action::Cancel) } else { Rejection::ItemsNotCancellable { from } };
    let items = state.choose(Action::Cancel, items, &left)?;
    let is_last = fulfill::is_all(&items, &left);
    let all = state.money(state.due() + state.left_to_refund())?;
    match state.goods_status() {
        status if status == Status::NeedsAttention || items.is_empty() => return Err(refusal),
        Status::PartiallyFulfilled => {}
        Status::Confirmed if chosen.is_some_and(|chosen| chosen != all) => {}
        status if status != Status::Confirmed && chosen.is_some() => return Err(Conflict::NotConfirmed.into()),
        _ if is_last => {
            unwind(saga, reason);
            return if restock { Ok(()) } else { write_off(saga, &items) };
        }
        Status::Confirmed => {}
        _ => return Err(refusal),
    }
    returns::check_count(state, is_last)?;
    let (price, value) = state.value_of(&items, ReturnKind::Cancellation, false)?;
    let value = returns::refund_of_units(saga, value, chosen)?;
    let owed = invoice::lower_due(saga, value)?;
    let given = returns::given_back(saga, items, price, owed, Some(reason))?;
    fulfill::clear_shelves(saga, &given.return_id, &given.items);
    if restock {
        returns::restock_and_refund(saga, given, Fact::RestCancelled);
    } else {
        returns::refund_for(saga, Fact::RestWrittenOff(given));
    }
    hold::release_needless_hold(saga);
    Ok(())
}

/// The last cancellation is announced by its status, so `order.updated` needs a fact of its own.
pub(super) fn announce_end_of_shipping(saga: &mut Saga, before: Status) {
    let has_ended = before == Status::PartiallyFulfilled || saga.state().is_cancelled_with_fee();
    if has_ended && saga.state().goods_status() != before {
        saga.emit(Fact::ShippingEnded);
    }
}

/// Cancels the whole order at a client's request.
fn unwind(saga: &mut Saga, reason: String) {
    saga.emit(Fact::CompensationStarted { ending: Ending::cancelled(REQUESTED, reason) });
    if saga.state().has_lost_dispute() {
        saga.emit(Fact::DisputeClosed);
    }
    // The reversal takes the place of the refunds that needed attention.
    if saga.state().attention.is_some() {
        saga.emit(Fact::CompensationResumed);
    }
}

/// The stocks treat the units like shipped ones.
fn write_off(saga: &mut Saga, items: &[Leg]) -> Result<(), Rejection> {
    let state = saga.state();
    if !matches!(state.stock, StockTrack::Held | StockTrack::Committed) {
        return Err(Conflict::StockNotHeld.because("the order does not hold all of them; cancel it without `restock`"));
    }
    fulfill::clear_shelves(saga, &saga.next_return_id(), items);
    saga.emit(Fact::StockWrittenOff);
    Ok(())
}
