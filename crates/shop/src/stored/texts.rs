//! Encodes and decodes the values that releases store as texts. No other file reads a meaning from these texts.
//!
//! Stored events, states and kept replies have these very words, and so have the messages of 0.1.5.

use crate::{
    order::{
        Attention, Rejection,
        model::{Cause, Conflict, Hold, REFUNDED},
    },
    payment,
};
use std::fmt::Display;

/// A redaction keeps these codes.
const LOST: &str = "dispute_lost";
const CLOSED: &str = "dispute_lost_and_closed";

/// The codes with which Stripe refuses a refund or reports its failure, because of a dispute.
const DISPUTED: [&str; 3] = [payment::DISPUTED, "refund_disputed_payment", "charge_for_pending_refund_disputed"];
const REFUNDED_ALREADY: &str = "charge_already_refunded";

/// The start of the text of each conflict. None is the start of another.
pub(super) const CONFLICTS: &[(Conflict, &str)] = &[
    (Conflict::ActionNotPossible, "this action is not possible: "),
    (Conflict::NothingDue, "the order takes no payment: "),
    (Conflict::MoreThanDue, "the payment is more than is due: "),
    (Conflict::TooManyPayments, "the order has too many payments: "),
    (Conflict::FulfillmentNotUndoable, "the shipment cannot be undone: "),
    (Conflict::StockNotHeld, "the units cannot be written off: "),
    (Conflict::RedactedContact, "the order is redacted, and takes no contact or metadata"),
    (Conflict::RedactedTracking, "the order is redacted, and takes no tracking numbers"),
    (Conflict::NoFulfillment, "the order has no fulfillment with this id"),
    (Conflict::AmountCurrency, "the order is in "),
    (Conflict::RefundCurrency, "the refund must be in "),
    (Conflict::NothingToCredit, "the order takes no credit: "),
    (Conflict::CreditMoreThanDue, "the credit is more than is due: "),
    (Conflict::TooManyCredits, "the order has too many credits: "),
    (Conflict::NoPayment, "the order has no recorded payment with this id"),
    (Conflict::PaymentNotUndoable, "the payment cannot be undone: "),
    (Conflict::NotConfirmed, "the order is not confirmed, so cancel it without `refund`"),
];

impl Conflict {
    /// The rejection whose text ends with `rest`.
    #[expect(clippy::expect_used, reason = "the table has every conflict")]
    pub(crate) fn because(self, rest: impl Display) -> Rejection {
        let (_, start) = CONFLICTS.iter().find(|(conflict, _)| *conflict == self).expect("a conflict has a text");
        Rejection::Invalid { detail: format!("{start}{rest}") }
    }

    /// `None` for a rejection that is no conflict.
    pub(crate) fn of(rejection: &Rejection) -> Option<Self> {
        let Rejection::Invalid { detail } = rejection else { return None };
        CONFLICTS.iter().find(|(_, start)| detail.starts_with(start)).map(|(conflict, _)| *conflict)
    }
}

impl From<Conflict> for Rejection {
    fn from(conflict: Conflict) -> Self {
        conflict.because("")
    }
}

impl From<String> for Attention {
    fn from(text: String) -> Self {
        let cause = if text.starts_with(payment::NO_OUTCOME) {
            Cause::UnknownOutcome
        } else if text.starts_with(payment::VOID_DECLINED) {
            Cause::VoidDeclined
        } else if DISPUTED.iter().any(|code| text.contains(code)) {
            Cause::Disputed
        } else if text.contains(REFUNDED_ALREADY) {
            Cause::RefundedAlready
        } else {
            Cause::Other
        };
        Self { text, cause }
    }
}

impl From<&str> for Attention {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

impl From<String> for Hold {
    fn from(text: String) -> Self {
        match text.as_str() {
            LOST => Self::Lost,
            CLOSED => Self::Closed,
            REFUNDED => Self::Refunded,
            _ => Self::Dispute(text),
        }
    }
}

impl From<Hold> for String {
    fn from(hold: Hold) -> Self {
        hold.text().to_owned()
    }
}

impl Hold {
    pub(super) fn text(&self) -> &str {
        match self {
            Self::Lost => LOST,
            Self::Closed => CLOSED,
            Self::Refunded => REFUNDED,
            Self::Dispute(text) => text,
        }
    }
}
