//! The removal of a SKU.
//!
//! The entity stays, so its versions never repeat, and it still answers old orders: staff can undo a shipment, cancel it,
//! or take a return after the removal. Units that come back to a removed SKU are not on sale, and a SKU that is created
//! again does not have them. It has only the unshipped units of old orders, because those are on its shelf.

use super::{Event, Levels, Rejection, Reply, State, Stock};
use quorate_entity::Decision;

pub(super) fn decide(state: &State) -> Decision<Stock> {
    let Levels { listed, reserved, backordered, .. } = state.levels;
    match state.unshipped() {
        _ if !listed => Decision::reject(Rejection::NotFound),
        None => Decision::reject(Rejection::UnshippedUnknown),
        Some(0) if reserved == 0 && backordered == 0 && state.shelf.claims.is_empty() => {
            Decision::accept(vec![Event::Removed], Reply::Ack)
        }
        Some(unshipped) => Decision::reject(Rejection::InUse { reserved, backordered, unshipped }),
    }
}

impl State {
    /// True from a removal until the SKU is created again.
    pub fn is_removed(&self) -> bool {
        self.shelf.was_removed && !self.levels.listed
    }

    /// The levels that a setting changes.
    pub(super) fn levels_to_set(&self) -> Levels {
        if self.is_removed() { Levels::default() } else { self.levels }
    }

    /// True if an order can have bought so many units. After a removal, `committed` lacks those of earlier orders.
    pub(super) fn may_have_sold(&self, committed: u64, quantity: u32) -> bool {
        committed >= u64::from(quantity) || self.shelf.was_removed
    }

    pub(super) fn remove(&mut self) {
        self.levels = Levels::default();
        self.last_supply = 0;
        self.shelf.track(0);
        self.shelf.was_removed = true;
        self.shelf.missing = 0;
    }
}
