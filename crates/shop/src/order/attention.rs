//! The reasons why an order needs attention.

use super::OrderState;

const LOST: &str = "the dispute is lost, and the bank has taken the money back; cancel the order to close it";
/// Stored orders have this very text.
pub(crate) const REFUNDED: &str = "the payment was refunded in full at the gateway, but units are left to ship";
/// Clients see this text instead if the order has given the money back itself.
const GIVEN_BACK: &str = "the order was refunded or credited in full, but units are left to ship";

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

impl OrderState {
    /// The reason for the attention as clients see it.
    pub(crate) fn attention_text(&self) -> Option<&str> {
        Some(self.shown_attention(&self.attention.as_ref()?.text))
    }

    /// A stored reason as clients see it.
    pub(super) fn shown_attention<'a>(&self, text: &'a str) -> &'a str {
        if text == REFUNDED && !self.has_outside_refund() { GIVEN_BACK } else { text }
    }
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
