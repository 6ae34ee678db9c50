//! The reasons why an order needs attention, and the ways out. Each way has one meaning, and an order that needs
//! attention has at least one.

use super::{OrderState, Refund, Status};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

const LOST: &str = "the dispute is lost, and the bank has taken the money back; cancel the order to close it";
/// Stored orders have this very text.
pub(crate) const REFUNDED: &str = "the payment was refunded in full at the gateway, but units are left to ship";
/// Clients see this text instead if the order has given the money back itself.
pub(super) const GIVEN_BACK: &str = "the order was refunded or credited in full, but units are left to ship";

/// The latest reason why an order needs attention.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attention {
    /// A text for people.
    pub text: String,
    pub(crate) cause: Cause,
}

/// The causes that limit the ways out of `needs_attention`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    /// The gateway does not report the outcome of an operation.
    UnknownOutcome,
    /// The money is still held on the card, and the shop has none of it.
    VoidDeclined,
    /// A refund has failed because the charge is disputed.
    Disputed,
    /// A refund has failed because the gateway has made refunds that the shop has not heard of.
    RefundedAlready,
    Other,
}

/// An event that stops the shipments of an order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Hold {
    /// A dispute is open. The payment has described it in this text.
    Dispute(String),
    /// All money is refunded or credited.
    Refunded,
    /// A dispute is lost.
    Lost,
    /// A dispute is lost, and staff have closed the order.
    Closed,
}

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

impl Hold {
    /// The text that the order shows; `None` if the hold needs no attention.
    pub fn attention(&self) -> Option<&str> {
        match self {
            Self::Dispute(text) => Some(text),
            Self::Refunded => Some(REFUNDED),
            Self::Lost => Some(LOST),
            Self::Closed => None,
        }
    }
}

impl Resolution {
    /// The actions that are possible now.
    pub(crate) fn possible(state: &OrderState) -> Vec<Self> {
        if state.status != Status::NeedsAttention {
            return Vec::new();
        }
        let is_unwound = state.ending.is_some();
        let is_held = !is_unwound && state.dispute_attention().is_some();
        // The gateway may still make a refund whose outcome is unknown, so staff must not pay it, too.
        let is_unknown =
            state.shipping.has_refund(Refund::Unresolved) || is_unwound && state.has_cause(Cause::UnknownOutcome);
        let is_owed = is_unwound || state.shipping.has_refund(Refund::Declined);
        // The bank may still pay the customer, too.
        let has_open_dispute = !is_unwound && matches!(state.hold, Some(Hold::Dispute(_)));
        let is_disputed = has_open_dispute || !state.has_lost_dispute() && state.has_cause(Cause::Disputed);
        let needs_no_money = state.has_cause(Cause::VoidDeclined) || state.has_cause(Cause::RefundedAlready);
        let all = [
            (Self::Retry, (is_owed || is_unknown) && !state.is_external()),
            (Self::Acknowledge, is_held && !state.has_lost_dispute()),
            (Self::Close, is_held && (state.has_lost_dispute() || state.is_held_as_refunded())),
            (Self::RefundedOutside, is_owed && !is_unknown && !is_disputed && !needs_no_money),
        ];
        all.into_iter().filter(|(_, is_possible)| *is_possible).map(|(action, _)| action).collect()
    }
}
