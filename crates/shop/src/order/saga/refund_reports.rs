//! The payment's reports about refunds: the result of a refund, its late failure, and refunds that the order did not
//! request, such as those that staff make in the gateway's dashboard.
//!
//! A refund at the gateway first replaces refunds of the order that were declined. Staff often make up for those at the
//! gateway, and a retry would then pay the customer twice. The order never requests a refund because of a report.
//!
//! The gateway does not say which units it was for. Units of exactly its value count as refunded by it, once.
//!
//! The payment's reports arrive in the order of sending (TELLS-IN-ORDER), so the sum in the latest one is the right one.

use super::{compensate, draft::Saga, hold, returns};
use crate::order::model::{Command, Fact, PaymentTrack, Refund, RefundChange, RefundOutcome, Return, return_id};

/// Records the result of a refund. Ignores it if the refund already has a final result.
pub(super) fn refund_settled(saga: &mut Saga, refund_id: &str, outcome: RefundOutcome) {
    let Some(at) = saga.return_at(|id, back| back.refund_id(id) == refund_id) else { return };
    let return_id = return_id(saga.id, at);
    match (saga.state().shipping.returns[at].refund, outcome) {
        (Refund::Succeeded | Refund::Declined, _) | (Refund::Unresolved, RefundOutcome::Unresolved { .. }) => {}
        (_, RefundOutcome::Succeeded) => {
            let state = saga.state();
            let (is_final, refunded) = (state.has_lost_dispute(), state.refunded() + state.shipping.returns[at].amount);
            saga.emit(Fact::ReturnRefunded { return_id });
            // No reversal follows that would correct the sum.
            if is_final {
                compensate::follow_total(saga, refunded, None);
            }
        }
        (_, RefundOutcome::Declined { reason }) => {
            saga.emit(Fact::RefundDeclined { return_id, reason });
            // A chargeback that has overtaken this answer takes the place of the refund.
            let state = saga.state();
            let covered = state.charged_back().min(-state.surplus().unwrap_or(0));
            reduce_declined(saga, covered.min(state.shipping.returns[at].amount));
            drop_needless_refunds(saga);
        }
        (_, RefundOutcome::Unresolved { reason }) => saga.emit(Fact::RefundUnresolved { return_id, reason }),
    }
}

pub(super) fn refund_changed(saga: &mut Saga, change: RefundChange, refunded: i64) {
    if !saga.state().is_charged() {
        // The payment repeats its reports if this order takes its charge later.
        return;
    }
    let failure = match change {
        RefundChange::MadeOutside { reference, amount } => {
            refunded_outside(saga, reference, amount);
            None
        }
        RefundChange::FailedOutside { reference, reason } => {
            outside_refund_failed(saga, &reference, &reason);
            Some(reason)
        }
        RefundChange::Failed { refund_id, reason } => {
            refund_id.iter().for_each(|refund_id| _ = own_refund_failed(saga, refund_id, &reason));
            Some(reason)
        }
    };
    drop_needless_refunds(saga);
    compensate::follow_total(saga, refunded, failure.as_deref());
    hold::release_needless_hold(saga);
    if failure.is_none() {
        hold::hold_if_refunded(saga);
    }
}

/// Handles the report of format 3, which lacks the payment's sum of refunds.
pub(super) fn refund_failed_late(saga: &mut Saga, refund_id: Option<String>, reason: String) {
    let state = saga.state();
    if state.payment == PaymentTrack::Reversing {
        // The failure may have overtaken the report that the reversal succeeded.
        let timer = format!("refund-failed-{}", refund_id.as_deref().unwrap_or_default());
        return saga.look_again(timer, &Command::RefundFailedLate { refund_id, reason });
    }
    let refunded = state.refunded();
    let left = match refund_id {
        None => state.shipping.refunded(),
        Some(refund_id) => {
            let Some(lost) = own_refund_failed(saga, &refund_id, &reason) else { return };
            refunded - lost
        }
    };
    // A reversal that has not begun yet refunds this amount, too.
    let state = saga.state();
    if state.ending.is_some() && matches!(state.payment, PaymentTrack::Refunded | PaymentTrack::Unknown) {
        saga.emit(Fact::ReversalFailed { refunded: left.min(refunded), reason: failed_late(&reason) });
    }
}

/// Reduces the declined refunds to what can still be refunded.
pub(super) fn drop_needless_refunds(saga: &mut Saga) {
    let state = saga.state();
    let excess = state.shipping.refunds() + state.charged_back() - state.total();
    reduce_declined(saga, excess);
}

/// Takes up to `amount` minor units from the declined refunds, oldest first.
pub(super) fn reduce_declined(saga: &mut Saga, mut amount: i64) {
    while amount > 0
        && let Some(at) = saga.state().shipping.position(|back| back.refund == Refund::Declined && back.amount > 0)
    {
        let owed = saga.state().shipping.returns[at].amount;
        let Ok(refund) = saga.state().money(owed - amount.min(owed)) else { return };
        saga.emit(Fact::RefundReduced { return_id: return_id(saga.id, at), refund });
        amount -= owed;
    }
}

/// The text that an order shows after a late failure.
pub(super) fn failed_late(reason: &str) -> String {
    format!("a refund failed after the gateway had confirmed it: {reason}")
}

/// Marks a refund as declined, and returns the minor units that had counted as refunded. `None` if it is known to
/// have failed.
fn own_refund_failed(saga: &mut Saga, refund_id: &str, reason: &str) -> Option<i64> {
    let at = saga.return_at(|id, back| back.refund_id(id) == refund_id && back.refund != Refund::Declined)?;
    let back = &saga.state().shipping.returns[at];
    let lost = if back.refund == Refund::Succeeded { back.amount } else { 0 };
    saga.emit(Fact::RefundDeclined { return_id: return_id(saga.id, at), reason: failed_late(reason) });
    Some(lost)
}

fn refunded_outside(saga: &mut Saga, reference: String, amount: i64) {
    let state = saga.state();
    let is_known = state.shipping.returns.iter().any(|back| back.has_reference(&reference));
    let Ok(refund) = state.money(amount.min(state.total() - state.shipping.refunded())) else { return };
    if !is_known {
        saga.emit(Fact::RefundedAtGateway { reference, refund });
        reduce_declined(saga, refund.amount());
    }
}

fn outside_refund_failed(saga: &mut Saga, reference: &str, reason: &str) {
    let state = saga.state();
    let Some(at) = state.shipping.position(|back| back.has_reference(reference) && back.amount > 0) else {
        return;
    };
    let (Ok(refund), Ok(nothing)) = (state.money(state.shipping.returns[at].amount), state.money(0)) else { return };
    // The order's own refunds may be smaller because of this one. The customer is then owed its amount.
    let is_owed = state.ending.is_none() && !state.shipping.returns.iter().all(Return::is_outside);
    saga.emit(Fact::RefundReduced { return_id: return_id(saga.id, at), refund: nothing });
    if is_owed {
        returns::owe(saga, refund, failed_late(reason));
    }
}
