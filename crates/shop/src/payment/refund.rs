//! The refunds of a payment, and the money that they leave. A partial refund has an id, an amount and a gateway key of
//! its own.
//!
//! A refund counts against the captured amount from the moment it is opened until the gateway refuses it.
//! So `refunded + pending ≤ captured` holds, in whatever order the answers arrive.

use super::{Dispute, DisputeStatus, InFlight, State};
use crate::gateway::messages::Operation;
use serde::{Deserialize, Serialize};
use std::ops::Deref;

/// The start of the id of a refund that no order has named.
pub(super) const OWN_ID_START: &str = "re_";
/// The start of the id of a refund that staff have paid without the gateway.
pub(super) const REPAID_ID_START: &str = "outside_";

/// The partial refunds of a payment, oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Refunds(pub(super) Vec<Refund>);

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
    /// Number of jobs that ended without an answer.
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

    /// True for a refund that the payment did not request.
    pub(crate) fn is_outside(&self) -> bool {
        self.number == 0
    }
}

impl Deref for Refunds {
    type Target = [Refund];

    fn deref(&self) -> &[Refund] {
        &self.0
    }
}

impl Refunds {
    /// The sum of the pending refunds, in minor units.
    pub fn pending_amount(&self) -> i64 {
        self.iter().filter(|refund| refund.is_pending()).map(|refund| refund.amount).sum()
    }

    pub(super) fn made_amount(&self) -> i64 {
        self.iter().filter(|refund| refund.status == RefundStatus::Succeeded).map(|refund| refund.amount).sum()
    }

    pub(super) fn find(&self, id: &str) -> Option<&Refund> {
        self.iter().find(|refund| refund.id == id)
    }

    pub(crate) fn outside(&self, reference: &str) -> Option<&Refund> {
        self.iter().find(|refund| refund.is_outside() && refund.id == reference)
    }

    pub(crate) fn numbered(&self, number: u16) -> Option<&Refund> {
        self.iter().find(|refund| refund.number == number)
    }

    pub(super) fn numbered_mut(&mut self, number: u16) -> Option<&mut Refund> {
        self.0.iter_mut().find(|refund| refund.number == number)
    }

    /// The partial refund that `in_flight` belongs to.
    pub(super) fn of(&self, in_flight: InFlight) -> Option<&Refund> {
        self.numbered(in_flight.number).filter(|_| in_flight.operation == Operation::Refund)
    }

    pub(super) fn open(&mut self, id: String, amount: i64, number: u16, created_at_ms: u64) {
        self.0.push(Refund {
            id,
            amount,
            status: RefundStatus::Pending,
            number,
            round: 0,
            reason: None,
            created_at_ms,
        });
    }

    /// Sets the status of the pending refund with this id, and returns that refund.
    pub(super) fn settle(&mut self, id: &str, status: RefundStatus, reason: Option<&str>) -> Option<&mut Refund> {
        let refund = self.0.iter_mut().find(|refund| refund.id == id && refund.is_pending())?;
        refund.settle(status, reason);
        Some(refund)
    }
}

impl State {
    /// Minor units that can still be refunded. Those of a lost dispute cannot.
    pub fn refundable(&self) -> i64 {
        (self.unrefunded() - self.charged_back()).max(0)
    }

    /// Minor units that were captured, and are neither refunded nor about to be.
    pub(super) fn unrefunded(&self) -> i64 {
        self.captured - self.refunded - self.refunds.pending_amount()
    }

    /// The minor units that the customer's bank has taken back, up to the captured amount.
    pub(crate) fn charged_back(&self) -> i64 {
        let lost = self.tail.disputes.0.iter().filter(|dispute| dispute.status == DisputeStatus::Lost);
        lost.map(|dispute| self.disputed_amount(dispute)).sum::<i64>().min(self.captured)
    }

    /// A dispute without an amount in the payment's currency is about all of it.
    fn disputed_amount(&self, dispute: &Dispute) -> i64 {
        match (dispute.amount, self.amount) {
            (Some(amount), Some(own)) if amount.currency() == own.currency() => amount.amount(),
            _ => self.captured,
        }
    }

    /// The minor units of `refunded` that the gateway has moved.
    pub(crate) fn refunded_by_gateway(&self) -> i64 {
        let repaid = self.refunds.iter().filter(|refund| refund.is_outside() && refund.id.starts_with(REPAID_ID_START));
        self.refunded - repaid.map(|refund| refund.amount).sum::<i64>()
    }

    /// The number for the next refund's gateway key. Each refund and each refused reversal has used one number.
    pub(super) fn next_reversal(&self) -> u16 {
        let requested = self.refunds.iter().filter(|refund| !refund.is_outside()).count();
        let used = requested.saturating_add(usize::from(self.reversals_declined));
        u16::try_from(used).unwrap_or(u16::MAX).saturating_add(1)
    }

    /// The number and the amount of each refund of a reversal that has succeeded and has not failed since.
    pub(super) fn reversals_made(&self) -> Vec<(u16, i64)> {
        let mut made = self.tail.reversals.clone();
        let listed = self.refunds.made_amount() + made.iter().map(|(_, amount)| amount).sum::<i64>();
        // A reversal leaves nothing to refund, so its number is still the next one until a refund fails late.
        if self.refunded > listed {
            made.push((self.next_reversal(), self.refunded - listed));
        }
        made
    }

    /// True if the refund with this number in its key has succeeded, and has not failed since.
    pub(crate) fn has_made_refund(&self, number: u16) -> bool {
        match self.refunds.numbered(number) {
            Some(refund) => refund.status == RefundStatus::Succeeded && !refund.is_outside(),
            None => self.reversals_made().iter().any(|(own, _)| *own == number),
        }
    }
}

/// `re_`, the suffix of the payment's id, and the number of the refund from 1.
pub(super) fn refund_id(payment_id: &str, state: &State) -> String {
    let suffix = payment_id.strip_prefix("pay_").unwrap_or(payment_id);
    format!("{OWN_ID_START}{suffix}_{}", state.refunds.len() + 1)
}
