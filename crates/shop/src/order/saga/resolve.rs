//! Takes an order out of `needs_attention`, in the way that staff have chosen.

use super::{cancel, dispute, draft::Saga, hold, returns};
use crate::{
    Money,
    order::model::{Conflict, Fact, REQUESTED, Refund, Rejection, Resolution, Reversal, return_id},
    payment,
};
use serde_json::json;

pub(super) fn resolve(saga: &mut Saga, action: Resolution) -> Result<(), Rejection> {
    let state = saga.state();
    let possible = Resolution::possible(state);
    if possible.is_empty() {
        return Err(
            Conflict::ActionNotPossible.because(format!("the order is {}, and needs no attention", state.status))
        );
    }
    if !possible.contains(&action) {
        return Err(Conflict::ActionNotPossible.because(format!("the order's `actions` are {}", json!(possible))));
    }
    let before = state.goods_status();
    match action {
        Resolution::Retry if state.ending.is_some() => saga.emit(Fact::CompensationResumed),
        Resolution::Retry => returns::retry_refunds(saga),
        Resolution::Acknowledge if state.is_held_as_refunded() => hold::set_hold(saga, None),
        Resolution::Acknowledge => dispute::dispute_changed(saga, None),
        Resolution::Close => dispute::close(saga, REQUESTED.to_owned())?,
        Resolution::RefundedOutside => record_repayment(saga)?,
    }
    cancel::announce_end_of_shipping(saga, before);
    Ok(())
}

/// Like [`Resolution::Acknowledge`], and puts an order that has given all its money back on the list to ship.
pub(super) fn acknowledge(saga: &mut Saga) -> Result<(), Rejection> {
    if saga.state().is_held_as_refunded() && !saga.state().is_refund_acknowledged() {
        saga.emit(Fact::RefundAcknowledged);
    }
    resolve(saga, Resolution::Acknowledge)
}

/// The payment must know of the money, because a later cancellation refunds all that the payment has left.
fn record_repayment(saga: &mut Saga) -> Result<(), Rejection> {
    let refund = saga.state().money(saga.state().balance().owed)?;
    let is_external = saga.state().is_external();
    saga.emit(Fact::RefundedOutside { refund });
    if saga.state().ending.is_some() {
        saga.emit(Fact::CompensationResumed);
        if is_external {
            saga.emit(Fact::PaymentReversed { outcome: Reversal::Refunded });
        } else {
            saga.emit(Fact::ReversalStarted);
            report_repayment(saga, None, refund);
        }
        return Ok(());
    }
    while let Some(at) = saga.state().shipping.position(|back| back.refund == Refund::Declined) {
        let return_id = return_id(saga.id, at);
        if is_external {
            saga.emit(Fact::ReturnRefunded { return_id });
        } else {
            saga.emit(Fact::RefundRetried { return_id: return_id.clone() });
            let back = &saga.state().shipping.returns[at];
            report_repayment(saga, Some(back.refund_id(&return_id)), saga.state().money(back.amount)?);
        }
    }
    Ok(())
}

fn report_repayment(saga: &mut Saga, refund_id: Option<String>, amount: Money) {
    saga.tell_payment(&payment::Command::Repaid { order_id: saga.id.to_owned(), refund_id, amount });
}
