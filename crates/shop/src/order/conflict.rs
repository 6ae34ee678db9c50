//! The refusals of an order that [`super::Rejection`] has no variant for. `stored` converts them from and to it.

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
    NothingToCredit,
    CreditMoreThanDue,
    TooManyCredits,
    NoPayment,
    PaymentNotUndoable,
    NotConfirmed,
}

impl Conflict {
    pub fn problem(self, detail: &str) -> Problem {
        let reason = match self {
            Self::ActionNotPossible => "action-not-possible",
            Self::NothingDue | Self::NothingToCredit => "nothing-due",
            Self::MoreThanDue | Self::CreditMoreThanDue => "more-than-due",
            Self::TooManyPayments => "too-many-payments",
            Self::FulfillmentNotUndoable => "fulfillment-not-undoable",
            Self::StockNotHeld => "stock-not-held",
            Self::RedactedContact | Self::RedactedTracking => "redacted",
            Self::TooManyCredits => "too-many-credits",
            Self::PaymentNotUndoable => "payment-not-undoable",
            Self::NotConfirmed => "not-confirmed",
            Self::NoFulfillment | Self::NoPayment => return Problem::new(Code::NotFound, detail),
            Self::AmountCurrency => return Problem::field(Code::ValidationFailed, "amount.currency", detail),
            Self::RefundCurrency => return Problem::field(Code::ValidationFailed, "refund.currency", detail),
        };
        Problem::new(Code::Conflict, detail).with("reason", reason.into())
    }
}
