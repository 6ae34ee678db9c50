//! The charge of an order whose stock is held, up to its confirmation.
//!
//! One request to the gateway both authorizes and captures the amount. A separate capture would help only if a stock
//! could refuse to sell the units of a paid order, and a stock holds reserved units without a deadline.

use super::{Order, compensate, draft::Saga};
use crate::{
    order::model::{Attention, Cause, Command, Ending, Fact, OrderState, PaymentTrack, Status},
    payment,
    stock::{self, Owner},
};
use quorate_entity::Effect;

const KEEP_TIMER: &str = "keep";
/// Time for which the units of a basket stay tentative during the payment. Others who want them wait so long.
const KEEP_AFTER_MS: u64 = 1_000;
const DUE_TIMER: &str = "reservation";

/// Requests the payment, if all stock is held and the order is not being unwound.
pub(super) fn begin_payment(saga: &mut Saga) {
    let (Status::Reserved, Some(details)) = (saga.state().status, saga.details()) else { return };
    if details.total.amount() == 0 {
        saga.emit(Fact::PaymentNotRequired);
        return commit_stock(saga);
    }
    if saga.state().is_external() {
        saga.emit(Fact::PaymentDeferred);
        return commit_stock(saga);
    }
    if saga.state().reserves_tentatively() {
        let at_ms = saga.now_ms + KEEP_AFTER_MS;
        saga.effect(Effect::schedule::<Order>(KEEP_TIMER, at_ms, &Command::KeepStock));
    }
    let charge = payment::Charge {
        order_id: saga.id.to_owned(),
        amount: details.total,
        payment_method: details.payment_method.clone(),
    };
    let payer = saga.state().extras.as_ref().map(|extras| &extras.payer);
    saga.tell_payment(&match payer.filter(|payer| !payer.is_empty()) {
        None => payment::Command::Charge(charge),
        Some(payer) => payment::Command::ChargeFor(charge, payer.clone()),
    });
}

/// The order passes through all its statuses in one decision.
pub(super) fn payment_captured(saga: &mut Saga) {
    if awaits_payment(saga.state()) {
        saga.emit(Fact::PaymentAuthorized);
        commit_stock(saga);
    }
    // An order from format 1 may have been authorized, with its stock committed, before this decision.
    if saga.state().payment == PaymentTrack::Authorized {
        saga.emit(Fact::PaymentCaptured);
    }
}

pub(super) fn payment_declined(saga: &mut Saga, reason: String) {
    if awaits_payment(saga.state()) {
        saga.emit(Fact::PaymentDeclined { reason: reason.clone() });
        compensate::give_up(saga, Ending::cancelled("payment-declined", reason));
    }
}

pub(super) fn payment_unresolved(saga: &mut Saga, reason: String) {
    match saga.state().payment {
        PaymentTrack::Authorizing | PaymentTrack::RequiresAction | PaymentTrack::Authorized => {
            compensate::give_up(saga, Ending::cancelled("payment-unresolved", reason));
        }
        PaymentTrack::Reversing if saga.state().is_paid_back_by_bank() => saga.emit(Fact::ReversalSkipped),
        PaymentTrack::Reversing => saga.emit(Fact::AttentionNeeded { reason }),
        // The charge has succeeded after its void was declined, and its refund has not. The customer is owed money.
        PaymentTrack::Unknown
            if saga.state().has_cause(Cause::VoidDeclined)
                && Attention::from(reason.as_str()).cause != Cause::VoidDeclined =>
        {
            saga.emit(Fact::AttentionNeeded { reason });
        }
        _ => {}
    }
}

/// A customer who has to confirm the payment may never do so, and a timer then sends `due`. All other payments end by
/// themselves.
pub(super) fn await_customer(saga: &mut Saga, due: &Command) {
    if saga.state().payment != PaymentTrack::Authorizing {
        return;
    }
    saga.emit(Fact::PaymentActionRequired);
    if let (Some(until_ms), Some(details)) = (saga.state().held_until_ms(), saga.details()) {
        // A payment that has waited for the gateway must not have used up its customer's time.
        let ttl_ms = details.reservation_ttl_ms();
        let at_ms = until_ms.max(saga.now_ms.saturating_add(ttl_ms - ttl_ms / 10));
        saga.effect(Effect::schedule::<Order>(DUE_TIMER, at_ms, due));
    }
}

/// The payment answers with `ReservationDue` if the customer has not confirmed it.
pub(super) fn confirmation_due(saga: &mut Saga) {
    if saga.state().payment == PaymentTrack::RequiresAction {
        saga.tell_payment(&payment::Command::ConfirmationDue);
    }
}

pub(super) fn payment_processing(saga: &mut Saga) {
    if saga.state().payment == PaymentTrack::RequiresAction {
        saga.emit(Fact::PaymentProcessing);
    }
}

pub(super) fn reservation_due(saga: &mut Saga) {
    if saga.state().payment == PaymentTrack::RequiresAction {
        compensate::give_up(saga, Ending::expired("the order was not paid in time"));
    }
}

/// All stock is held, so no stock can refuse, and the order does not wait for their answers.
fn commit_stock(saga: &mut Saga) {
    saga.emit(Fact::StockCommitted);
    saga.tell_stocks(&stock::Command::Commit(Owner::order(saga.id)));
    if saga.state().reserves_tentatively() {
        saga.effect(Effect::cancel_schedule(KEEP_TIMER));
    }
}

fn awaits_payment(state: &OrderState) -> bool {
    matches!(state.payment, PaymentTrack::Authorizing | PaymentTrack::RequiresAction)
}
