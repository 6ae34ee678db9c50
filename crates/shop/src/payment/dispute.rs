//! Disputes: the customer asks their bank for the money back. A dispute changes neither `captured` nor `refunded`.
//! After a lost one, nothing can be refunded.

use super::{Fact, State, Step};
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

/// A dispute only moves forward in this order: a lost one can still be won.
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

    /// True if the payment has this status of the dispute, or a later one.
    pub(crate) fn knows_dispute(&self, dispute: &Dispute) -> bool {
        self.tail.disputes.iter().any(|known| known.id == dispute.id && known.status >= dispute.status)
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
        let is_new = !self.draft.state.knows_dispute(&dispute);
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
