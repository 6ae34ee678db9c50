//! Money that has moved at the gateway without a request of this payment: a refund that staff made there, and a charge or
//! refund that the shop has forgotten in a restore. The payment records it, and sends nothing to the gateway.
//!
//! Such a refund is in the list of refunds under the gateway's id. It has no key, so its number is 0.

use super::{
    Charge, Fact, InFlight, LAST_REFUNDS_MAX, NewPayment, RefundStatus, State, Status, Step, answer::clipped, ask,
    dispute, expiry, follow,
};
use crate::{
    Money,
    order::{self, RefundChange},
};
use serde::{Deserialize, Serialize};

/// The decline of an order whose payment was recorded before it, and cannot pay for it.
const CHARGED_BEFORE: &str = "charged_before";

/// A refund at the gateway that the payment did not request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OutsideRefund {
    /// The gateway's id of the refund.
    pub reference: String,
    /// The amount of the refund.
    pub amount: Money,
    /// The reason why the refund failed. A refund that is still pending counts as made.
    pub failure: Option<String>,
    /// The number in its key, if the shop made it before a restore. The payment does not use that key again.
    pub key_number: Option<u16>,
}

/// A charge of this shop that the gateway has, and the shop has forgotten.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FoundCharge {
    /// The gateway's id of the authorization.
    pub reference: String,
    /// The id of the shop in its keys.
    pub shop: String,
    /// The order that it was made for.
    pub order_id: Option<String>,
    /// The payment as it was requested. Its metadata is empty.
    pub payment: NewPayment,
    /// The amount that the gateway has captured.
    pub captured: Option<Money>,
    /// True while the gateway has not decided.
    pub is_pending: bool,
}

/// The caller has checked that the amount fits, and that no reversal is in progress.
pub(super) fn record_refund(step: &mut Step, mut refund: OutsideRefund) {
    if !is_news(step.state(), &refund) {
        return;
    }
    refund.failure = refund.failure.map(clipped);
    let (reference, amount) = (refund.reference.clone(), refund.amount.amount());
    let change = match refund.failure.clone() {
        None => Some(RefundChange::MadeOutside { reference, amount }),
        // The order has only heard of a refund that was recorded as made.
        Some(reason) => {
            step.state().refunds.outside(&reference).map(|_| RefundChange::FailedOutside { reference, reason })
        }
    };
    step.emit(Fact::RefundRecorded(refund));
    if let Some(change) = change {
        tell_refund_changed(step, change);
    }
}

pub(super) fn tell_refund_changed(step: &mut Step, change: RefundChange) {
    step.tell_order(order::Command::RefundChanged { change, refunded: step.state().refunded });
}

/// The payment gets the events that it had before it was forgotten.
pub(super) fn record_charge(step: &mut Step, found: FoundCharge) {
    if step.state().exists() {
        return;
    }
    let FoundCharge { reference, shop, order_id, payment, captured, is_pending } = found;
    step.emit(match order_id {
        Some(order_id) => {
            Fact::ChargeRequested(Charge { order_id, amount: payment.amount, payment_method: payment.payment_method })
        }
        None => Fact::Created(Box::new(payment)),
    });
    step.emit(Fact::KeysScoped { shop });
    step.emit(Fact::AuthorizationPrepared { reference: reference.clone() });
    if is_pending {
        return follow::pending(step, reference, InFlight::AUTHORIZATION);
    }
    step.emit(Fact::Authorized { reference: reference.clone() });
    if let Some(requested) = captured.and_then(|amount| ask::capture_of(step.state(), Some(amount)).ok()) {
        step.emit(requested);
        step.emit(Fact::Captured { reference });
    }
    expiry::watch_expiry(step, 0);
}

/// Answers an order that requests a charge which the payment has already. That happens if the order is placed again
/// after a restore. The order takes the recorded charge, and the customer is not charged again.
pub(super) fn offer_recorded_charge(step: &mut Step, amount: Money) {
    let state = step.state();
    if state.reverse_wanted || state.amount.is_none() {
        return;
    }
    let is_usable = state.amount == Some(amount) && state.status != Status::Declined;
    if is_usable && state.captured == 0 {
        // The order hears of the outcome when the gateway has decided.
        return;
    }
    if !is_usable || state.refundable() == 0 {
        return step.tell_order(order::Command::PaymentDeclined { reason: CHARGED_BEFORE.to_owned() });
    }
    let made = state.refunds.iter().filter(|refund| refund.is_outside() && refund.status == RefundStatus::Succeeded);
    let made: Vec<_> =
        made.map(|refund| RefundChange::MadeOutside { reference: refund.id.clone(), amount: refund.amount }).collect();
    step.tell_order(order::Command::PaymentCaptured);
    made.into_iter().for_each(|change| tell_refund_changed(step, change));
    dispute::tell_dispute(step);
}

/// True if the payment has to record this refund, or its failure. A failure is final.
pub(super) fn is_news(state: &State, refund: &OutsideRefund) -> bool {
    if let Some(known) = state.refunds.outside(&refund.reference) {
        return known.status == RefundStatus::Succeeded && refund.failure.is_some();
    }
    // The payment may have requested the same refund under the same key meanwhile. It then takes this one as its own.
    let is_same = |number, amount| (Some(number), amount) == (refund.key_number, refund.amount.amount());
    let is_own = state.refunds.iter().any(|own| own.status != RefundStatus::Failed && is_same(own.number, own.amount))
        || state.reversals_made().into_iter().any(|(number, amount)| is_same(number, amount));
    let fits = refund.amount.amount() > 0 && state.amount.is_some_and(|own| own.currency() == refund.amount.currency());
    !is_own && fits && state.refunds.len() < usize::from(LAST_REFUNDS_MAX)
}
