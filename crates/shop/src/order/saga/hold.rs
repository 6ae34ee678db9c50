//! The hold that stops the shipments of an order whose money has all gone back.

use super::draft::Saga;
use crate::order::model::{Fact, Hold};

/// Holds the order if `action` gives back the last money for its unshipped units, and releases it if money returns.
pub(super) fn guard_last_money<T>(saga: &mut Saga, action: impl FnOnce(&mut Saga) -> T) -> T {
    let had_money = !saga.state().is_refunded_before_shipping();
    let result = action(saga);
    if had_money {
        hold_if_refunded(saga);
    }
    release_needless_hold(saga);
    result
}

pub(super) fn hold_if_refunded(saga: &mut Saga) {
    if saga.state().hold.is_none() && saga.state().is_refunded_before_shipping() {
        set_hold(saga, Some(Hold::Refunded));
    }
}

/// Ends that hold if the refund has failed, or if nothing is left to ship.
pub(super) fn release_needless_hold(saga: &mut Saga) {
    if saga.state().is_held_as_refunded() && !saga.state().is_refunded_before_shipping() {
        set_hold(saga, None);
    }
}

/// The end of a dispute does not release an order that was refunded in full.
pub(super) fn change_hold(saga: &mut Saga, hold: Option<Hold>) {
    let hold = hold.or_else(|| saga.state().is_refunded_before_shipping().then_some(Hold::Refunded));
    if saga.state().hold != hold {
        set_hold(saga, hold);
    }
}

pub(super) fn set_hold(saga: &mut Saga, hold: Option<Hold>) {
    saga.emit(Fact::DisputeChanged { attention: hold.map(String::from) });
}
