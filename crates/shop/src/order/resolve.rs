//! The ways out of `needs_attention`. Each action has one meaning, and an order that needs attention has at least one.

use super::{
    Fact, OrderState, Refund, Rejection, Reversal, Status,
    attention::{Cause, Hold},
    conflict::Conflict,
    saga::Saga,
    shipping::return_id,
};
use crate::{Money, payment};
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::ToSchema;

/// A way out of `needs_attention`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Resolution {
    /// Ask the gateway again for the money that the customer is owed.
    Retry,
    /// Let the order be shipped in spite of an open dispute or a full refund.
    Acknowledge,
    /// Cancel the unshipped units of an order whose money has gone back.
    Close,
    /// Record that staff have paid what the customer is owed, without the gateway.
    RefundedOutside,
}

impl OrderState {
    /// The actions that are possible now.
    pub(crate) fn resolutions(&self) -> Vec<Resolution> {
        if self.status != Status::NeedsAttention {
            return Vec::new();
        }
        let has_refund = |status| self.shipping.returns.iter().any(|back| back.refund == status);
        let is_unwound = self.ending.is_some();
        let is_held = !is_unwound && self.dispute_attention().is_some();
        // The gateway may still make a refund whose outcome is unknown, so staff must not pay it, too.
        let is_unknown = has_refund(Refund::Unresolved) || is_unwound && self.has_cause(Cause::UnknownOutcome);
        let is_owed = is_unwound || has_refund(Refund::Declined);
        // The bank may still pay the customer, too.
        let has_open_dispute = !is_unwound && matches!(self.hold, Some(Hold::Dispute(_)));
        let is_disputed = has_open_dispute || !self.has_lost_dispute() && self.has_cause(Cause::Disputed);
        let needs_no_money = self.has_cause(Cause::VoidDeclined) || self.has_cause(Cause::RefundedAlready);
        let all = [
            (Resolution::Retry, (is_owed || is_unknown) && !self.is_external()),
            (Resolution::Acknowledge, is_held && !self.has_lost_dispute()),
            (Resolution::Close, is_held && (self.has_lost_dispute() || self.is_held_as_refunded())),
            (Resolution::RefundedOutside, is_owed && !is_unknown && !is_disputed && !needs_no_money),
        ];
        all.into_iter().filter(|(_, is_possible)| *is_possible).map(|(action, _)| action).collect()
    }

    pub(super) fn has_cause(&self, cause: Cause) -> bool {
        self.attention.as_ref().is_some_and(|attention| attention.cause == cause)
    }

    /// The minor units that a request gives back if it leads to the state `after`.
    pub(super) fn refund_until(&self, after: &OrderState, is_retry: bool) -> i64 {
        let repeated = match (&self.ending, &after.ending) {
            _ if is_retry => self.account().owed,
            // The cancellation of the whole order also makes the refunds that have failed.
            (None, Some(_)) => self.stuck_refunds(),
            _ => 0,
        };
        self.refundable() - after.refundable() + repeated
    }
}

impl Saga<'_> {
    pub(super) fn resolve(&mut self, action: Resolution) -> Result<(), Rejection> {
        let state = &self.state;
        let possible = state.resolutions();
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
            Resolution::Retry if state.ending.is_some() => self.emit(Fact::CompensationResumed),
            Resolution::Retry => self.retry_refunds(),
            Resolution::Acknowledge if state.is_held_as_refunded() => self.set_hold(None),
            Resolution::Acknowledge => self.dispute_changed(None),
            Resolution::Close => self.close("requested".to_owned())?,
            Resolution::RefundedOutside => self.record_repayment()?,
        }
        self.announce_end_of_shipping(before);
        Ok(())
    }

    /// Like [`Resolution::Acknowledge`], and puts an order that has given all its money back on the list to ship.
    pub(super) fn acknowledge(&mut self) -> Result<(), Rejection> {
        if self.state.is_held_as_refunded() && !self.state.is_refund_acknowledged() {
            self.emit(Fact::RefundAcknowledged);
        }
        self.resolve(Resolution::Acknowledge)
    }

    /// The payment must know of the money, because a later cancellation refunds all that the payment has left.
    fn record_repayment(&mut self) -> Result<(), Rejection> {
        let refund = self.money(self.state.account().owed)?;
        let is_external = self.state.is_external();
        self.emit(Fact::RefundedOutside { refund });
        if self.state.ending.is_some() {
            self.emit(Fact::CompensationResumed);
            if is_external {
                self.emit(Fact::PaymentReversed { outcome: Reversal::Refunded });
            } else {
                self.emit(Fact::ReversalStarted);
                self.report_repayment(None, refund);
            }
            return Ok(());
        }
        while let Some(at) = self.return_at(|_, back| back.refund == Refund::Declined) {
            let return_id = return_id(self.context.id, at);
            if is_external {
                self.emit(Fact::ReturnRefunded { return_id });
            } else {
                self.emit(Fact::RefundRetried { return_id: return_id.clone() });
                let back = &self.state.shipping.returns[at];
                self.report_repayment(Some(back.refund_id(&return_id)), self.money(back.amount)?);
            }
        }
        Ok(())
    }

    fn report_repayment(&mut self, refund_id: Option<String>, amount: Money) {
        self.tell_payment(&payment::Command::Repaid { order_id: self.context.id.to_owned(), refund_id, amount });
    }
}
