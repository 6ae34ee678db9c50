//! Disputes: the customer asks their bank for the money back. A dispute changes neither `captured` nor `refunded`.
//! The amount of a lost one cannot be refunded.
//!
//! A dispute can begin as an *inquiry*, which takes no money. Only the payment's history shows that stage.

use super::{Fact, State, Status, Step, refund::refund_id};
use crate::{Money, order};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Maximum number of disputes that a payment keeps. A further one replaces the oldest.
pub const DISPUTES_MAX: usize = 8;

/// A customer's complaint to their bank about a payment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Dispute {
    /// The gateway's id of the dispute.
    pub id: String,
    /// `open` until the bank decides. `won` means that the shop keeps the money.
    #[schema(inline)]
    pub status: DisputeStatus,
    /// The gateway's code for the complaint.
    #[schema(example = "product_not_received")]
    pub reason: String,
    /// The disputed amount; `null` if the gateway reported no valid one.
    pub amount: Option<Money>,
}

/// A webhook moves a dispute only forward in this order: a lost one can still be won.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum DisputeStatus {
    /// The bank has not decided yet.
    Open,
    /// The customer gets the money back.
    Lost,
    /// The shop keeps the money.
    Won,
}

impl State {
    /// The dispute that matters most: an open one before a lost one before a won one, and the latest of those.
    pub fn dispute(&self) -> Option<&Dispute> {
        self.tail.disputes.iter().rev().min_by_key(|dispute| dispute.status)
    }

    /// True if the customer's bank has taken money back.
    pub(crate) fn has_lost_dispute(&self) -> bool {
        self.tail.disputes.iter().any(|dispute| dispute.status == DisputeStatus::Lost)
    }

    /// The minor units that the customer's bank has taken back, up to the captured amount.
    pub(crate) fn charged_back(&self) -> i64 {
        let lost = self.tail.disputes.iter().filter(|dispute| dispute.status == DisputeStatus::Lost);
        lost.map(|dispute| self.disputed_amount(dispute)).sum::<i64>().min(self.captured)
    }

    /// A dispute without an amount in the payment's currency is about all of it.
    pub(crate) fn disputed_amount(&self, dispute: &Dispute) -> i64 {
        match (dispute.amount, self.amount) {
            (Some(amount), Some(own)) if amount.currency() == own.currency() => amount.amount(),
            _ => self.captured,
        }
    }

    /// `None` if the payment does not know the dispute.
    pub(crate) fn dispute_status(&self, id: &str) -> Option<DisputeStatus> {
        self.tail.disputes.iter().find(|known| known.id == id).map(|known| known.status)
    }

    /// True if the payment has nothing to record. `is_current` says that the dispute was read from the gateway just now.
    /// Only then can it correct an amount, or open a dispute again. A lost one stays so during its appeal.
    pub(crate) fn knows_dispute(&self, dispute: &Dispute, is_current: bool) -> bool {
        let Some(known) = self.tail.disputes.iter().find(|known| known.id == dispute.id) else { return false };
        match (known.status, dispute.status) {
            (DisputeStatus::Lost, DisputeStatus::Open) => true,
            (before, now) if is_current => before == now && known.amount == dispute.amount,
            (before, now) => before >= now,
        }
    }

    pub(super) fn note_dispute(&mut self, dispute: &Dispute) {
        let disputes = &mut self.tail.disputes;
        disputes.retain(|known| known.id != dispute.id);
        disputes.push(dispute.clone());
        if disputes.len() > DISPUTES_MAX {
            disputes.remove(0);
        }
    }
}

impl Step<'_> {
    pub(super) fn disputed(&mut self, dispute: Dispute) {
        let is_new = !self.draft.state.knows_dispute(&dispute, false);
        if is_new {
            self.emit(Fact::DisputeChanged(dispute));
        }
        if self.has_format_4 && self.draft.state.has_lost_dispute() {
            // Also if it is not new: format 3 told the order only that it needs attention.
            self.tell_order(order::Command::DisputeLost { refunded: self.draft.state.refunded });
        } else if is_new {
            self.tell_dispute();
        }
    }

    /// Like [`Self::disputed`] in format 5, which tells the order the amount of a loss.
    pub(super) fn dispute_reported(&mut self, dispute: Dispute, is_current: bool) {
        let state = &self.draft.state;
        let had_loss = state.has_lost_dispute();
        let is_new = !state.knows_dispute(&dispute, is_current);
        if is_new {
            self.emit(Fact::DisputeChanged(dispute));
        }
        let state = &self.draft.state;
        if state.has_lost_dispute() {
            self.tell_order(order::Command::ChargedBack { amount: state.charged_back(), refunded: state.refunded });
        } else if is_new {
            // An order with a lost dispute ignores open ones, so it first has to hear of the win.
            if had_loss && state.dispute().is_some_and(|other| other.status == DisputeStatus::Open) {
                self.tell_order(order::Command::DisputeChanged { needs_attention: false, reason: String::new() });
            }
            self.tell_dispute();
        }
    }

    pub(super) fn inquiry_opened(&mut self, dispute: Dispute) {
        if self.draft.state.dispute_status(&dispute.id).is_none() {
            let dispute_id = dispute.id.clone();
            self.dispute_reported(dispute, false);
            self.emit(Fact::InquiryOpened { dispute_id });
        }
    }

    /// Announces the dispute again, and holds an order whose inquiry staff have acknowledged.
    pub(super) fn inquiry_escalated(&mut self, dispute: Dispute) {
        if self.draft.state.dispute_status(&dispute.id) != Some(DisputeStatus::Open) {
            return;
        }
        let Dispute { id, reason, .. } = &dispute;
        let reason =
            format!("dispute {id} of the payment has become a chargeback, and its money is withdrawn: {reason}");
        self.emit(Fact::InquiryEscalated { dispute_id: id.clone() });
        self.emit(Fact::DisputeChanged(dispute));
        self.tell_order(order::Command::DisputeChanged { needs_attention: true, reason });
    }

    /// A reversal refunds all that was captured. After a lost dispute, a partial refund takes its place.
    pub(super) fn refund_undisputed_rest(&mut self) {
        let state = &self.draft.state;
        let is_idle = state.status == Status::Captured && state.all_awaited().next().is_none();
        if is_idle && state.has_lost_dispute() {
            // If it cannot be opened, the order hears that the charge is disputed.
            _ = self.open_refund(refund_id(self.context.id, state), None);
        }
    }

    /// Tells the order the sum of the refunds, because no reversal will.
    pub(super) fn tell_refunded_after_loss(&mut self) {
        if self.draft.state.has_lost_dispute() {
            self.tell_order(order::Command::DisputeLost { refunded: self.draft.state.refunded });
        }
    }

    /// Tells the order about the dispute that matters most, if there is one.
    pub(super) fn tell_dispute(&mut self) {
        let Some(Dispute { id, status, reason, .. }) = self.draft.state.dispute() else { return };
        let happened = match status {
            DisputeStatus::Open => "is open",
            DisputeStatus::Lost => "was lost",
            DisputeStatus::Won => "was won",
        };
        let reason = format!("dispute {id} of the payment {happened}: {reason}");
        self.tell_order(order::Command::DisputeChanged { needs_attention: *status != DisputeStatus::Won, reason });
    }
}
