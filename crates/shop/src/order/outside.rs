//! Refunds that the order did not request, such as those that staff make in the gateway's dashboard.
//!
//! Such a refund is in the list of returns, as a refund without items that has succeeded. The order made no attempt at
//! it, so its `tries` are 0, and its `reason` is the gateway's id of it.
//!
//! It first replaces refunds of the order that were declined. Staff often make up for those at the gateway, and a retry
//! would then pay the customer twice. The order never requests a refund because of a report.
//!
//! The gateway does not say which units it was for. Units of exactly its value count as refunded by it, once.
//!
//! The payment's reports arrive in the order of sending (TELLS-IN-ORDER), so the sum in the latest one is the right one.

use super::{
    Fact, OrderState, PaymentTrack, Refund, Rejection, Return, ReturnKind, Reversal, Status, StockTrack,
    attention::Hold, saga::Saga, setbacks::failed_late, shipping::return_id,
};
use serde::{Deserialize, Serialize};

/// A change of a payment's refunds that its order did not request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum RefundChange {
    /// Somebody has made a refund at the gateway.
    MadeOutside {
        /// The gateway's id of the refund.
        reference: String,
        /// Minor units of the order's currency.
        amount: i64,
    },
    /// Such a refund has failed.
    FailedOutside {
        /// The gateway's id of the refund.
        reference: String,
        /// The gateway's reason.
        reason: String,
    },
    /// A refund of the order has failed after it had succeeded.
    Failed {
        /// The id of the refund attempt; `None` for the refund of a reversal.
        refund_id: Option<String>,
        /// The gateway's reason.
        reason: String,
    },
}

impl Return {
    /// True for a refund that the order did not request.
    pub(super) fn is_outside(&self) -> bool {
        self.tries == 0
    }

    fn has_reference(&self, reference: &str) -> bool {
        self.is_outside() && self.reason.as_deref() == Some(reference)
    }
}

impl OrderState {
    /// True if the order has taken the money of its payment, or may have.
    pub(crate) fn is_charged(&self) -> bool {
        use PaymentTrack::{AuthorizationExpired, Declined, NotRequired, Pending, Voided};
        let is_unpaid = matches!(self.payment, Pending | Declined | Voided | AuthorizationExpired | NotRequired);
        !is_unpaid && (self.ending.is_some() || self.stock == StockTrack::Committed)
    }

    /// True if refunds or credits have left no money for the units that are still to ship.
    pub(super) fn is_refunded_before_shipping(&self) -> bool {
        let has_no_money = if self.has_outside_refund() {
            self.shipping.refunds() >= self.total()
        } else {
            self.shipping.refunded() >= self.paid() && self.due() == 0 && !self.has_only_free_units()
        };
        has_no_money && matches!(self.goods_status(), Status::Confirmed | Status::PartiallyFulfilled)
    }

    pub(super) fn has_outside_refund(&self) -> bool {
        self.shipping.returns.iter().any(|back| back.is_outside() && back.amount > 0)
    }

    /// True if staff have refunded exactly this value at the gateway, and no earlier return or cancellation explains that.
    pub(super) fn has_outside_refund_of(&self, value: i64) -> Result<bool, Rejection> {
        let returns = &self.shipping.returns;
        let outside: Vec<_> = returns.iter().filter(|back| back.is_outside()).map(|back| back.amount).collect();
        if outside.is_empty() {
            return Ok(false);
        }
        let (_, given_back) = self.value_given_back(&[], ReturnKind::Return, self.shipping_refund.is_some())?;
        let own: i64 = returns.iter().filter(|back| back.kind != ReturnKind::Refund).map(|back| back.amount).sum();
        let unexplained = outside.iter().sum::<i64>() - (given_back - own).max(0);
        Ok(unexplained == value || unexplained > value && outside.contains(&value))
    }

    pub(super) fn is_held_as_refunded(&self) -> bool {
        self.ending.is_none() && self.hold == Some(Hold::Refunded)
    }

    pub(super) fn note_outside(&mut self, reference: &str, amount: i64, at_ms: u64) {
        self.shipping.returns.push(Return {
            kind: ReturnKind::Refund,
            lines: Vec::new(),
            price: 0,
            amount,
            refund: Refund::Succeeded,
            tries: 0,
            restocked: true,
            reason: Some(reference.to_owned()),
            at_ms,
        });
        self.look_after_refunds();
    }

    pub(super) fn reduce_refund(&mut self, return_id: &str, amount: i64) {
        self.change_return(return_id, |back| {
            back.amount = amount;
            if amount == 0 {
                back.refund = Refund::Succeeded;
            }
        });
        self.look_after_refunds();
    }

    pub(super) fn total(&self) -> i64 {
        self.details.as_ref().map_or(0, |details| details.total.amount())
    }
}

impl Saga<'_> {
    pub(super) fn refund_changed(&mut self, change: RefundChange, refunded: i64) {
        if !self.state.is_charged() {
            // The payment repeats its reports if this order takes its charge later.
            return;
        }
        let failure = match change {
            RefundChange::MadeOutside { reference, amount } => {
                self.refunded_outside(reference, amount);
                None
            }
            RefundChange::FailedOutside { reference, reason } => {
                self.outside_refund_failed(&reference, &reason);
                Some(reason)
            }
            RefundChange::Failed { refund_id, reason } => {
                refund_id.iter().for_each(|refund_id| _ = self.own_refund_failed(refund_id, &reason));
                Some(reason)
            }
        };
        self.drop_needless_refunds();
        self.follow_total(refunded, failure.as_deref());
        self.release_needless_hold();
        if failure.is_none() {
            self.hold_if_refunded();
        }
    }

    pub(super) fn hold_if_refunded(&mut self) {
        if self.state.hold.is_none() && self.state.is_refunded_before_shipping() {
            self.set_hold(Some(Hold::Refunded));
        }
    }

    /// Holds the order if `action` gives back the last money for its unshipped units, and releases it if money returns.
    pub(super) fn guard_last_money<T>(&mut self, action: impl FnOnce(&mut Self) -> T) -> T {
        let had_money = !self.state.is_refunded_before_shipping();
        let result = action(self);
        if had_money {
            self.hold_if_refunded();
        }
        self.release_needless_hold();
        result
    }

    /// Ends that hold if the refund has failed, or if nothing is left to ship.
    pub(super) fn release_needless_hold(&mut self) {
        if self.state.is_held_as_refunded() && !self.state.is_refunded_before_shipping() {
            self.set_hold(None);
        }
    }

    /// Reduces the declined refunds to what can still be refunded.
    pub(super) fn drop_needless_refunds(&mut self) {
        let state = &self.state;
        let excess = state.shipping.refunds() + state.charged_back() - state.total();
        self.reduce_declined(excess);
    }

    /// Takes the payment's sum of refunds for an order that is unwound. Its list does not have the refunds of reversals.
    pub(super) fn follow_total(&mut self, refunded: i64, failure: Option<&str>) {
        let state = &self.state;
        match (state.payment, failure) {
            _ if state.ending.is_none() => {}
            (PaymentTrack::Refunded | PaymentTrack::Unknown, Some(reason)) => {
                self.emit(Fact::ReversalFailed { refunded, reason: failed_late(reason) });
            }
            (PaymentTrack::Refunded, None) => {}
            (PaymentTrack::Unknown, None) if refunded >= state.total() && state.status == Status::NeedsAttention => {
                self.payment_reversed(Reversal::Refunded);
            }
            _ if refunded != state.refunded() => self.emit(Fact::RefundTotalChanged { refunded }),
            _ => {}
        }
    }

    fn refunded_outside(&mut self, reference: String, amount: i64) {
        let state = &self.state;
        let is_known = state.shipping.returns.iter().any(|back| back.has_reference(&reference));
        let Ok(refund) = self.money(amount.min(state.total() - state.shipping.refunded())) else { return };
        if !is_known {
            self.emit(Fact::RefundedAtGateway { reference, refund });
            self.reduce_declined(refund.amount());
        }
    }

    fn outside_refund_failed(&mut self, reference: &str, reason: &str) {
        let Some(at) = self.return_at(|_, back| back.has_reference(reference) && back.amount > 0) else { return };
        let state = &self.state;
        let (Ok(refund), Ok(nothing)) = (self.money(state.shipping.returns[at].amount), self.money(0)) else { return };
        // The order's own refunds may be smaller because of this one. The customer is then owed its amount.
        let is_owed = state.ending.is_none() && !state.shipping.returns.iter().all(Return::is_outside);
        self.emit(Fact::RefundReduced { return_id: return_id(self.context.id, at), refund: nothing });
        if is_owed {
            self.owe(refund, failed_late(reason));
        }
    }

    /// Takes up to `amount` minor units from the declined refunds, oldest first.
    pub(super) fn reduce_declined(&mut self, mut amount: i64) {
        while amount > 0
            && let Some(at) = self.return_at(|_, back| back.refund == Refund::Declined && back.amount > 0)
        {
            let owed = self.state.shipping.returns[at].amount;
            let Ok(refund) = self.money(owed - amount.min(owed)) else { return };
            self.emit(Fact::RefundReduced { return_id: return_id(self.context.id, at), refund });
            amount -= owed;
        }
    }
}
