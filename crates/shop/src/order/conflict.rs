//! The refusals of an order that [`super::Rejection`] has no variant for. `compat::order` converts them from and to it.

use quorate_http::problem::{Code, Problem};

/// The kind of such a refusal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Conflict {
    ActionNotPossible,
    NothingDue,
    MoreThanDue,
    TooManyPayments,
    FulfillmentNotUndoable,
    StockNotHeld,
    RedactedContact,
    RedactedTracking,
    NoFulfillment,
    AmountCurrency,
    RefundCurrency,
}

impl Conflict {
    pub fn problem(self, detail: &str) -> Problem {
        let reason = match self {
            Self::ActionNotPossible => "action-not-possible",
            Self::NothingDue => "nothing-due",
            Self::MoreThanDue => "more-than-due",
            Self::TooManyPayments => "too-many-payments",
            Self::FulfillmentNotUndoable => "fulfillment-not-undoable",
            Self::StockNotHeld => "stock-not-held",
            Self::RedactedContact | Self::RedactedTracking => "redacted",
            Self::NoFulfillment => return Problem::new(Code::NotFound, detail),
            Self::AmountCurrency => return Problem::field(Code::ValidationFailed, "amount.currency", detail),
            Self::RefundCurrency => return Problem::field(Code::ValidationFailed, "refund.currency", detail),
        };
        Problem::new(Code::Conflict, detail).with("reason", reason.into())
    }
}
