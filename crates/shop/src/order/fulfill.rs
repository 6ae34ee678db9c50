//! Fulfillment of an order, in one or several shipments.

use super::{
    Action, FULFILLMENTS_MAX, Fact, Fulfillment, Refund, Rejection, ReturnKind,
    conflict::Conflict,
    saga::Saga,
    shipping::{fulfillment_id, return_id},
};
use crate::stock::{self, Leg, Owner, Undo};
use std::collections::BTreeMap;

/// Maximum number of shipments of one order that can be undone.
const UNDONE_MAX: usize = 100;

impl Saga<'_> {
    pub(super) fn fulfill(&mut self, items: Vec<Leg>, tracking: Option<String>) -> Result<(), Rejection> {
        self.may(Action::Fulfill)?;
        let left = self.state.left_to_fulfill();
        let items = self.choose(Action::Fulfill, items, &left)?;
        let count = self.state.shipping.fulfillments.len();
        // The last fulfillment that is allowed completes the order, so that no order stays partially fulfilled.
        if !is_all(&items, &left) && count - self.undone_fulfillments() + 1 >= FULFILLMENTS_MAX {
            return Err(Rejection::TooManyFulfillments { max: FULFILLMENTS_MAX });
        }
        self.clear_shelves(&fulfillment_id(self.context.id, count), &items);
        self.emit(Fact::Fulfilled { items, tracking });
        self.keep_attention();
        Ok(())
    }

    pub(super) fn correct_tracking(&mut self, id: String, tracking: Option<String>) -> Result<(), Rejection> {
        let state = &self.state;
        let parcel = self.fulfillment(&id)?;
        if state.redacted_at_ms.is_some() {
            return Err(Conflict::RedactedTracking.into());
        }
        if parcel.tracking != tracking {
            self.emit(Fact::TrackingCorrected { fulfillment_id: id, tracking });
        }
        Ok(())
    }

    pub(super) fn undo_fulfillment(&mut self, id: String) -> Result<(), Rejection> {
        let state = &self.state;
        let with_customer = state.left_to_return();
        let mut items = Vec::new();
        for line in &self.fulfillment(&id)?.lines {
            let sku = state.reservations[usize::from(line.leg)].sku.clone();
            if line.quantity > with_customer[usize::from(line.leg)] {
                return Err(Conflict::FulfillmentNotUndoable.because(format!("its units of {sku} were returned")));
            }
            items.push(Leg { sku, quantity: line.quantity });
        }
        if self.undone_fulfillments() >= UNDONE_MAX {
            return Err(
                Conflict::FulfillmentNotUndoable.because(format!("the order has {UNDONE_MAX} undone shipments"))
            );
        }
        for Leg { sku, quantity } in state.with_stock(&items) {
            self.tell_stock(sku, &stock::Command::Reshelve { owner: Owner::order(self.context.id), quantity });
        }
        // The order must not look ready to ship if its money has gone back.
        if self.state.has_lost_dispute() && self.state.dispute_attention().is_none() {
            self.emit(Fact::DisputeLost);
        }
        self.emit(Fact::FulfillmentUndone { fulfillment_id: id });
        self.hold_if_refunded();
        Ok(())
    }

    fn fulfillment(&self, id: &str) -> Result<&Fulfillment, Rejection> {
        let mut parcels = self.state.shipping.fulfillments.iter().enumerate();
        let found = parcels.find(|(at, parcel)| !parcel.lines.is_empty() && fulfillment_id(self.context.id, *at) == id);
        found.map(|(_, parcel)| parcel).ok_or_else(|| Conflict::NoFulfillment.into())
    }

    fn undone_fulfillments(&self) -> usize {
        self.state.shipping.fulfillments.iter().filter(|parcel| parcel.lines.is_empty()).count()
    }

    /// `Fulfilled` sets the status from the shipments alone, and older nodes apply it so. A refund that needs attention
    /// is therefore stated again.
    fn keep_attention(&mut self) {
        let Some(at) = self.return_at(|_, back| back.refund.is_stuck()) else { return };
        let state = &self.state;
        let return_id = return_id(self.context.id, at);
        let reason = state.attention.as_ref().map(|attention| attention.text.clone()).unwrap_or_default();
        self.emit(match state.shipping.returns[at].refund {
            _ if state.is_external() => Fact::RefundOwed { return_id },
            Refund::Declined => Fact::RefundDeclined { return_id, reason },
            _ => Fact::RefundUnresolved { return_id, reason },
        });
    }

    /// Tells the stocks that these units no longer wait for a shipment.
    pub(super) fn clear_shelves(&mut self, id: &str, items: &[Leg]) {
        for Leg { sku, quantity } in self.state.with_stock(items) {
            let (owner, id) = (Owner::order(self.context.id), id.to_owned());
            self.tell_stock(sku, &stock::Command::Clear { owner, id, quantity });
        }
    }

    /// Like [`Self::clear_shelves`], for the units that an undo gives back.
    pub(super) fn clear_shelves_for(&mut self, undo: &Undo) {
        let items: Vec<_> = undo.legs.iter().map(|leg| Leg { sku: leg.sku.clone(), quantity: leg.quantity }).collect();
        self.clear_shelves(&return_id(self.context.id, self.state.shipping.returns.len()), &items);
    }

    /// True if a shipment was undone, or unshipped units were written off.
    pub(super) fn has_corrected_shelves(&self) -> bool {
        let state = &self.state;
        let mut written_off = state.written_off.iter().filter_map(|at| state.shipping.returns.get(*at));
        self.undone_fulfillments() > 0 || written_off.any(|back| back.kind == ReturnKind::Cancellation)
    }

    /// Returns the items that the client named, merged per SKU and sorted, or everything that is left if
    /// it named none. An error if more is requested than is left.
    pub(super) fn choose(&self, action: Action, named: Vec<Leg>, left: &[u32]) -> Result<Vec<Leg>, Rejection> {
        let legs = self.state.reservations.iter().zip(left.iter().copied());
        if named.is_empty() {
            let all = legs.filter(|(_, left)| *left > 0);
            return Ok(all.map(|(leg, left)| Leg { sku: leg.sku.clone(), quantity: left }).collect());
        }
        let mut asked: BTreeMap<String, u64> = BTreeMap::new();
        for item in named {
            if item.quantity == 0 {
                return Err(Rejection::Invalid { detail: format!("a quantity of {} is 0", item.sku) });
            }
            *asked.entry(item.sku).or_default() += u64::from(item.quantity);
        }
        let left: BTreeMap<&str, u32> = legs.map(|(leg, left)| (leg.sku.as_str(), left)).collect();
        let check = |(sku, asked): (String, u64)| match left.get(sku.as_str()) {
            None => Err(Rejection::NotInOrder { sku }),
            Some(left) if u64::from(*left) < asked => Err(Rejection::MoreThanLeft { sku, asked, left: *left, action }),
            Some(_) => Ok(Leg { sku, quantity: u32::try_from(asked).unwrap_or(u32::MAX) }),
        };
        asked.into_iter().map(check).collect()
    }
}

/// True if the chosen items are everything that is left.
pub(super) fn is_all(items: &[Leg], left: &[u32]) -> bool {
    items.iter().map(|item| u64::from(item.quantity)).sum::<u64>() == left.iter().copied().map(u64::from).sum::<u64>()
}
