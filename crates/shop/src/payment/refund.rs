//! Partial refunds of a payment. Each has an id, an amount and a gateway key of its own.
//!
//! A refund counts against the captured amount from the moment it is opened until the gateway refuses it.
//! So `refunded + pending ≤ captured` holds, in whatever order the answers arrive.

use super::{
    Fact, InFlight, LAST_REFUNDS_MAX, Payment, QUERIES_BEFORE_NOTICE, REFUNDS_MAX, Rejection, State, Step,
    query_wait_ms,
};
use crate::{Money, gateway::messages::Operation};
use quorate_entity::Effect;
use serde::{Deserialize, Serialize};

/// The start of the id of a refund that no order has named.
pub(super) const OWN_ID_START: &str = "re_";

/// One refund of a part of what was captured.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refund {
    /// Unique within the payment. An order chooses the ids of its own refunds.
    pub id: String,
    /// Minor units of the payment's currency.
    pub amount: i64,
    /// The outcome, as far as it is known.
    pub status: RefundStatus,
    /// Part of its gateway key: `pay_1:refund-2` is number 2. It is 0 for a refund that the payment did not request.
    pub number: u16,
    /// Number of tasks that ended without an answer.
    pub round: u32,
    /// Why it failed, or why its outcome is unknown.
    pub reason: Option<String>,
    /// The time at which it was opened, in milliseconds since the epoch.
    pub created_at_ms: u64,
}

/// The progress of a refund at the gateway.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RefundStatus {
    /// The refund waits for the gateway's answer.
    Pending,
    /// The gateway has not reported the outcome. The payment continues to query it.
    Unknown,
    /// The gateway has made the refund.
    Succeeded,
    /// The gateway refused the refund, or reported its failure later. The amount can be refunded again.
    Failed,
}

impl Refund {
    /// True until the gateway has confirmed or refused the refund.
    pub fn is_pending(&self) -> bool {
        matches!(self.status, RefundStatus::Pending | RefundStatus::Unknown)
    }

    pub(super) fn in_flight(&self) -> InFlight {
        InFlight { operation: Operation::Refund, number: self.number, round: self.round }
    }

    /// The name of the timer of its next query.
    pub(super) fn timer(&self) -> String {
        format!("query-refund-{}", self.number)
    }

    pub(super) fn settle(&mut self, status: RefundStatus, reason: Option<&str>) {
        self.status = status;
        self.reason = reason.map(str::to_owned);
    }
}

impl State {
    /// The sum of the pending refunds, in minor units.
    pub fn refunds_pending(&self) -> i64 {
        self.refunds.iter().filter(|refund| refund.is_pending()).map(|refund| refund.amount).sum()
    }

    /// Minor units that can still be refunded. Those of a lost dispute cannot.
    pub fn refundable(&self) -> i64 {
        (self.unrefunded() - self.charged_back()).max(0)
    }

    /// Minor units that were captured, and are neither refunded nor about to be.
    pub(super) fn unrefunded(&self) -> i64 {
        self.captured - self.refunded - self.refunds_pending()
    }

    /// The partial refund that `in_flight` belongs to.
    pub(super) fn refund_of(&self, in_flight: InFlight) -> Option<&Refund> {
        let own = |refund: &&Refund| refund.number == in_flight.number;
        self.refunds.iter().find(own).filter(|_| in_flight.operation == Operation::Refund)
    }

    /// The number for the next refund's gateway key. Each refund and each refused reversal has used one number.
    pub(super) fn next_reversal(&self) -> u16 {
        let requested = self.refunds.iter().filter(|refund| !refund.is_outside()).count();
        let used = requested.saturating_add(usize::from(self.reversals_declined));
        u16::try_from(used).unwrap_or(u16::MAX).saturating_add(1)
    }

    pub(super) fn open_refund(&mut self, id: &str, amount: Money, at_ms: u64) {
        let number = self.next_reversal();
        let status = RefundStatus::Pending;
        let refund = Refund {
            id: id.to_owned(),
            amount: amount.amount(),
            status,
            number,
            round: 0,
            reason: None,
            created_at_ms: at_ms,
        };
        self.refunds.push(refund);
    }

    pub(super) fn refund_succeeded(&mut self, id: &str) {
        if let Some(refund) = self.refund_mut(id) {
            refund.settle(RefundStatus::Succeeded, None);
            self.refunded += refund.amount;
        }
    }

    pub(super) fn refund_failed(&mut self, id: &str, reason: &str) {
        if let Some(refund) = self.refund_mut(id) {
            refund.settle(RefundStatus::Failed, Some(reason));
        }
    }

    pub(super) fn refund_unknown(&mut self, id: &str, error: &str) {
        if let Some(refund) = self.refund_mut(id) {
            refund.settle(RefundStatus::Unknown, Some(error));
            refund.round = refund.round.saturating_add(1);
        }
    }

    /// The pending refund of this id.
    fn refund_mut(&mut self, id: &str) -> Option<&mut Refund> {
        self.refunds.iter_mut().find(|refund| refund.id == id && refund.is_pending())
    }
}

impl Step<'_> {
    /// Opens a refund of `amount`, or of all that is left, and sends it to the gateway. The caller has
    /// checked that the payment's status allows a refund.
    pub(super) fn open_refund(&mut self, refund_id: String, amount: Option<Money>) -> Result<(), Rejection> {
        let state = &self.draft.state;
        let left = self.part(state.refundable())?;
        // An order limits the number of its refunds itself.
        let may_be_last = state.order_id.is_some() || amount.is_none_or(|amount| amount == left);
        let max = if may_be_last { LAST_REFUNDS_MAX } else { REFUNDS_MAX };
        if state.refunds.len() >= usize::from(max) {
            return Err(Rejection::TooManyRefunds { max });
        }
        let amount = self.in_own_currency(amount.unwrap_or(left))?;
        if amount.amount() == 0 || amount.amount() > left.amount() {
            return Err(Rejection::ExceedsCaptured { amount, left });
        }
        self.emit(Fact::RefundOpened { refund_id, amount });
        if let Some(in_flight) = self.draft.state.refunds.last().map(Refund::in_flight) {
            self.run(in_flight.operation, in_flight);
        }
        Ok(())
    }

    /// Records the final result of a refund.
    pub(super) fn refund_settled(&mut self, refund_id: String, outcome: Result<String, String>) {
        let id = refund_id.clone();
        self.emit(match outcome {
            Ok(reference) => Fact::RefundSucceeded { refund_id, reference },
            Err(reason) => Fact::RefundFailed { refund_id, reason },
        });
        self.report_refund(&id);
        // A reversal refunds the rest, and the rest is known only now.
        if self.draft.state.reverse_wanted {
            self.advance_reversal();
        }
    }

    pub(super) fn refund_unanswered(&mut self, refund_id: String, error: String, number: u16) {
        let id = refund_id.clone();
        self.emit(Fact::RefundUnknown { refund_id, error });
        let Some(refund) = self.draft.state.refunds.iter().find(|refund| refund.number == number) else { return };
        let (round, timer) = (refund.round, refund.timer());
        let at_ms = self.context.now_ms + query_wait_ms(round);
        let due = super::Command::RefundQueryDue { number, round };
        self.draft.effect(Effect::schedule::<Payment>(timer, at_ms, &due));
        if round.is_multiple_of(QUERIES_BEFORE_NOTICE) {
            self.report_refund(&id);
        }
    }

    pub(super) fn refund_query_due(&mut self, number: u16, round: u32) {
        let due = |refund: &&Refund| refund.is_pending() && (refund.number, refund.round) == (number, round);
        if let Some(in_flight) = self.draft.state.refunds.iter().find(due).map(Refund::in_flight) {
            self.run(Operation::Query, in_flight);
        }
    }
}

/// `re_`, the suffix of the payment's id, and the number of the refund from 1.
pub(super) fn refund_id(payment_id: &str, state: &State) -> String {
    let suffix = payment_id.strip_prefix("pay_").unwrap_or(payment_id);
    format!("{OWN_ID_START}{suffix}_{}", state.refunds.len() + 1)
}
