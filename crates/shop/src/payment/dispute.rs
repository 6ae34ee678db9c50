//! Disputes: the customer asks their bank for the money back. A dispute changes neither `captured` nor `refunded`.
//! The amount of a lost one cannot be refunded.
//!
//! A dispute can begin as an *inquiry*, which takes no money. Only the payment's history shows that stage.

use super::{Fact, Step};
use crate::{Money, order};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Maximum number of disputes that a payment keeps. A further one replaces the oldest.
pub const DISPUTES_MAX: usize = 8;

/// The disputes of a payment, in the order of their last change.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Disputes(pub(crate) Vec<Dispute>);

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

impl Disputes {
    /// The dispute that matters most: an open one before a lost one before a won one, and the latest of those.
    pub fn foremost(&self) -> Option<&Dispute> {
        self.0.iter().rev().min_by_key(|dispute| dispute.status)
    }

    /// True if the customer's bank has taken money back.
    pub(crate) fn has_lost(&self) -> bool {
        self.0.iter().any(|dispute| dispute.status == DisputeStatus::Lost)
    }

    /// `None` if the payment does not know the dispute.
    pub(crate) fn status(&self, id: &str) -> Option<DisputeStatus> {
        self.0.iter().find(|known| known.id == id).map(|known| known.status)
    }

    /// True if the payment has nothing to record. `is_current` says that the dispute was read from the gateway just now.
    /// Only then can it correct an amount, or open a dispute again. A lost one stays so during its appeal.
    pub(crate) fn knows(&self, dispute: &Dispute, is_current: bool) -> bool {
        let Some(known) = self.0.iter().find(|known| known.id == dispute.id) else { return false };
        match (known.status, dispute.status) {
            (DisputeStatus::Lost, DisputeStatus::Open) => true,
            (before, now) if is_current => before == now && known.amount == dispute.amount,
            (before, now) => before >= now,
        }
    }

    pub(super) fn note(&mut self, dispute: &Dispute) {
        self.0.retain(|known| known.id != dispute.id);
        self.0.push(dispute.clone());
        if self.0.len() > DISPUTES_MAX {
            self.0.remove(0);
        }
    }
}

pub(super) fn disputed(step: &mut Step, dispute: Dispute) {
    let is_new = !step.state().tail.disputes.knows(&dispute, false);
    if is_new {
        step.emit(Fact::DisputeChanged(dispute));
    }
    if step.has_format_4 && step.state().tail.disputes.has_lost() {
        // Also if it is not new: format 3 told the order only that it needs attention.
        step.tell_order(order::Command::DisputeLost { refunded: step.state().refunded });
    } else if is_new {
        tell_dispute(step);
    }
}

/// Like [`disputed`] in format 5, which tells the order the amount of a loss.
pub(super) fn dispute_reported(step: &mut Step, dispute: Dispute, is_current: bool) {
    let state = step.state();
    let had_loss = state.tail.disputes.has_lost();
    let is_new = !state.tail.disputes.knows(&dispute, is_current);
    if is_new {
        step.emit(Fact::DisputeChanged(dispute));
    }
    let state = step.state();
    if state.tail.disputes.has_lost() {
        step.tell_order(order::Command::ChargedBack { amount: state.charged_back(), refunded: state.refunded });
    } else if is_new {
        // An order with a lost dispute ignores open ones, so it first has to hear of the win.
        if had_loss && state.tail.disputes.foremost().is_some_and(|other| other.status == DisputeStatus::Open) {
            step.tell_order(order::Command::DisputeChanged { needs_attention: false, reason: String::new() });
        }
        tell_dispute(step);
    }
}

pub(super) fn inquiry_opened(step: &mut Step, dispute: Dispute) {
    if step.state().tail.disputes.status(&dispute.id).is_none() {
        let dispute_id = dispute.id.clone();
        dispute_reported(step, dispute, false);
        step.emit(Fact::InquiryOpened { dispute_id });
    }
}

/// Announces the dispute again, and holds an order whose inquiry staff have acknowledged.
pub(super) fn inquiry_escalated(step: &mut Step, dispute: Dispute) {
    if step.state().tail.disputes.status(&dispute.id) != Some(DisputeStatus::Open) {
        return;
    }
    let Dispute { id, reason, .. } = &dispute;
    let reason = format!("dispute {id} of the payment has become a chargeback, and its money is withdrawn: {reason}");
    step.emit(Fact::InquiryEscalated { dispute_id: id.clone() });
    step.emit(Fact::DisputeChanged(dispute));
    step.tell_order(order::Command::DisputeChanged { needs_attention: true, reason });
}

/// Tells the order the sum of the refunds, because no reversal will.
pub(super) fn tell_refunded_after_loss(step: &mut Step) {
    if step.state().tail.disputes.has_lost() {
        step.tell_order(order::Command::DisputeLost { refunded: step.state().refunded });
    }
}

/// Tells the order about the dispute that matters most, if there is one.
pub(super) fn tell_dispute(step: &mut Step) {
    let Some(Dispute { id, status, reason, .. }) = step.state().tail.disputes.foremost() else { return };
    let happened = match status {
        DisputeStatus::Open => "is open",
        DisputeStatus::Lost => "was lost",
        DisputeStatus::Won => "was won",
    };
    let reason = format!("dispute {id} of the payment {happened}: {reason}");
    step.tell_order(order::Command::DisputeChanged { needs_attention: *status != DisputeStatus::Won, reason });
}
