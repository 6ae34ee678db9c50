//! Fulfillment of an order, in one or several shipments.

use super::{draft::Saga, hold};
use crate::{
    order::model::{
        Action, Conflict, FULFILLMENTS_MAX, Fact, Fulfillment, Refund, Rejection, fulfillment_id, return_id,
    },
    stock::{self, Leg, Owner},
};

/// Maximum number of shipments of one order that can be undone.
const UNDONE_MAX: usize = 100;

pub(super) fn fulfill(saga: &mut Saga, items: Vec<Leg>, tracking: Option<String>) -> Result<(), Rejection> {
    let state = saga.state();
    state.may(Action::Fulfill)?;
    let left = state.left_to_fulfill();
    let items = state.choose(Action::Fulfill, items, &left)?;
    let count = state.shipping.fulfillments.len();
    // The last fulfillment that is allowed completes the order, so that no order stays partially fulfilled.
    if !is_all(&items, &left) && count - state.shipping.undone_fulfillments() + 1 >= FULFILLMENTS_MAX {
        return Err(Rejection::TooManyFulfillments { max: FULFILLMENTS_MAX });
    }
    clear_shelves(saga, &fulfillment_id(saga.id, count), &items);
    saga.emit(Fact::Fulfilled { items, tracking });
    keep_attention(saga);
    Ok(())
}

pub(super) fn correct_tracking(saga: &mut Saga, id: String, tracking: Option<String>) -> Result<(), Rejection> {
    let state = saga.state();
    let parcel = fulfillment(saga, &id)?;
    if state.redacted_at_ms.is_some() {
        return Err(Conflict::RedactedTracking.into());
    }
    if parcel.tracking != tracking {
        saga.emit(Fact::TrackingCorrected { fulfillment_id: id, tracking });
    }
    Ok(())
}

pub(super) fn undo_fulfillment(saga: &mut Saga, id: String) -> Result<(), Rejection> {
    let state = saga.state();
    let with_customer = state.left_to_return();
    let mut items = Vec::new();
    for line in &fulfillment(saga, &id)?.lines {
        let sku = state.reservations[usize::from(line.leg)].sku.clone();
        if line.quantity > with_customer[usize::from(line.leg)] {
            return Err(Conflict::FulfillmentNotUndoable.because(format!("its units of {sku} were returned")));
        }
        items.push(Leg { sku, quantity: line.quantity });
    }
    if state.shipping.undone_fulfillments() >= UNDONE_MAX {
        return Err(Conflict::FulfillmentNotUndoable.because(format!("the order has {UNDONE_MAX} undone shipments")));
    }
    for Leg { sku, quantity } in state.with_stock(&items) {
        saga.tell_stock(sku, &stock::Command::Reshelve { owner: Owner::order(saga.id), quantity });
    }
    // The order must not look ready to ship if its money has gone back.
    if saga.state().has_lost_dispute() && saga.state().dispute_attention().is_none() {
        saga.emit(Fact::DisputeLost);
    }
    saga.emit(Fact::FulfillmentUndone { fulfillment_id: id });
    hold::hold_if_refunded(saga);
    Ok(())
}

/// Tells the stocks that these units no longer wait for a shipment.
pub(super) fn clear_shelves(saga: &mut Saga, id: &str, items: &[Leg]) {
    for Leg { sku, quantity } in saga.state().with_stock(items) {
        let (owner, id) = (Owner::order(saga.id), id.to_owned());
        saga.tell_stock(sku, &stock::Command::Clear { owner, id, quantity });
    }
}

/// True if the chosen items are everything that is left.
pub(super) fn is_all(items: &[Leg], left: &[u32]) -> bool {
    items.iter().map(|item| u64::from(item.quantity)).sum::<u64>() == left.iter().copied().map(u64::from).sum::<u64>()
}

fn fulfillment<'a>(saga: &'a Saga, id: &str) -> Result<&'a Fulfillment, Rejection> {
    let mut parcels = saga.state().shipping.fulfillments.iter().enumerate();
    let found = parcels.find(|(at, parcel)| !parcel.lines.is_empty() && fulfillment_id(saga.id, *at) == id);
    found.map(|(_, parcel)| parcel).ok_or_else(|| Conflict::NoFulfillment.into())
}

/// `Fulfilled` sets the status from the shipments alone, and older nodes apply it so. A refund that needs attention
/// is therefore stated again.
fn keep_attention(saga: &mut Saga) {
    let state = saga.state();
    let Some(at) = state.shipping.position(|back| back.refund.is_stuck()) else { return };
    let return_id = return_id(saga.id, at);
    let reason = state.attention.as_ref().map(|attention| attention.text.clone()).unwrap_or_default();
    saga.emit(match state.shipping.returns[at].refund {
        _ if state.is_external() => Fact::RefundOwed { return_id },
        Refund::Declined => Fact::RefundDeclined { return_id, reason },
        _ => Fact::RefundUnresolved { return_id, reason },
    });
}
