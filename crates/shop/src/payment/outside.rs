//! Money that has moved at the gateway without a request of this payment: a refund that staff made there, and a charge or
//! refund that the shop has forgotten in a restore. The payment records it, and sends nothing to the gateway.
//!
//! Such a refund is in the list of refunds under the gateway's id. It has no key, so its number is 0.

use super::{Charge, Fact, InFlight, LAST_REFUNDS_MAX, NewPayment, Refund, RefundStatus, State, Status, Step, clipped};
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

impl Refund {
    /// True for a refund that the payment did not request.
    pub(crate) fn is_outside(&self) -> bool {
        self.number == 0
    }
}

impl State {
    pub(crate) fn outside_refund(&self, reference: &str) -> Option<&Refund> {
        self.refunds.iter().find(|refund| refund.is_outside() && refund.id == reference)
    }

    /// True if the payment has to record this refund, or its failure. A failure is final.
    pub(super) fn is_news(&self, refund: &OutsideRefund) -> bool {
        if let Some(known) = self.outside_refund(&refund.reference) {
            return known.status == RefundStatus::Succeeded && refund.failure.is_some();
        }
        // The payment may have requested the same refund under the same key meanwhile. It then takes this one as its own.
        let is_same = |number, amount| (Some(number), amount) == (refund.key_number, refund.amount.amount());
        let is_own =
            self.refunds.iter().any(|own| own.status != RefundStatus::Failed && is_same(own.number, own.amount))
                || self.reversals_made().into_iter().any(|(number, amount)| is_same(number, amount));
        let fits =
            refund.amount.amount() > 0 && self.amount.is_some_and(|own| own.currency() == refund.amount.currency());
        !is_own && fits && self.refunds.len() < usize::from(LAST_REFUNDS_MAX)
    }

    pub(super) fn note_outside_refund(&mut self, refund: &OutsideRefund, at_ms: u64) {
        self.list_reversals();
        let skipped =
            refund.key_number.map_or(0, |number| number.saturating_add(1).saturating_sub(self.next_reversal()));
        self.reversals_declined = self.reversals_declined.saturating_add(skipped);
        let status = if refund.failure.is_some() { RefundStatus::Failed } else { RefundStatus::Succeeded };
        if let Some(known) = self.refunds.iter_mut().find(|known| known.is_outside() && known.id == refund.reference) {
            known.settle(status, refund.failure.as_deref());
            self.refunded -= known.amount;
            self.reverse_wanted &= self.refunds_pending() > 0;
            return;
        }
        let (id, amount, reason) = (refund.reference.clone(), refund.amount.amount(), refund.failure.clone());
        self.refunds.push(Refund { id, amount, status, number: 0, round: 0, reason, created_at_ms: at_ms });
        if status == RefundStatus::Succeeded {
            self.refunded += amount;
        }
    }
}

impl Step<'_> {
    /// The caller has checked that the amount fits, and that no reversal is in progress.
    pub(super) fn record_refund(&mut self, mut refund: OutsideRefund) {
        if !self.draft.state.is_news(&refund) {
            return;
        }
        refund.failure = refund.failure.map(clipped);
        let (reference, amount) = (refund.reference.clone(), refund.amount.amount());
        let change = match refund.failure.clone() {
            None => Some(RefundChange::MadeOutside { reference, amount }),
            // The order has only heard of a refund that was recorded as made.
            Some(reason) => {
                self.draft.state.outside_refund(&reference).map(|_| RefundChange::FailedOutside { reference, reason })
            }
        };
        self.emit(Fact::RefundRecorded(refund));
        if let Some(change) = change {
            self.tell_refund_changed(change);
        }
    }

    pub(super) fn tell_refund_changed(&mut self, change: RefundChange) {
        self.tell_order(order::Command::RefundChanged { change, refunded: self.draft.state.refunded });
    }

    /// The payment gets the events that it had before it was forgotten.
    pub(super) fn record_charge(&mut self, found: FoundCharge) {
        if self.draft.state.exists() {
            return;
        }
        let FoundCharge { reference, shop, order_id, payment, captured, is_pending } = found;
        self.emit(match order_id {
            Some(order_id) => Fact::ChargeRequested(Charge {
                order_id,
                amount: payment.amount,
                payment_method: payment.payment_method,
            }),
            None => Fact::Created(Box::new(payment)),
        });
        self.emit(Fact::KeysScoped { shop });
        self.emit(Fact::AuthorizationPrepared { reference: reference.clone() });
        if is_pending {
            return self.pending(reference, InFlight::AUTHORIZATION);
        }
        self.emit(Fact::Authorized { reference: reference.clone() });
        if let Some(requested) = captured.and_then(|amount| self.capture_of(Some(amount)).ok()) {
            self.emit(requested);
            self.emit(Fact::Captured { reference });
        }
        self.watch_expiry(0);
    }

    /// Answers an order that requests a charge which the payment has already. That happens if the order is placed again
    /// after a restore. The order takes the recorded charge, and the customer is not charged again.
    pub(super) fn offer_recorded_charge(&mut self, amount: Money) {
        let state = &self.draft.state;
        if state.reverse_wanted || state.amount.is_none() {
            return;
        }
        let is_usable = state.amount == Some(amount) && state.status != Status::Declined;
        if is_usable && state.captured == 0 {
            // The order hears of the outcome when the gateway has decided.
            return;
        }
        if !is_usable || state.refundable() == 0 {
            return self.tell_order(order::Command::PaymentDeclined { reason: CHARGED_BEFORE.to_owned() });
        }
        let made =
            state.refunds.iter().filter(|refund| refund.is_outside() && refund.status == RefundStatus::Succeeded);
        let made: Vec<_> = made
            .map(|refund| RefundChange::MadeOutside { reference: refund.id.clone(), amount: refund.amount })
            .collect();
        self.tell_order(order::Command::PaymentCaptured);
        made.into_iter().for_each(|change| self.tell_refund_changed(change));
        self.tell_dispute();
    }
}
