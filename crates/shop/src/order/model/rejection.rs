//! The reasons why an order refuses a command. Rejections are stored: append variants and fields, and never reorder
//! them.

use super::{Action, Status};
use crate::Money;
use serde::{Deserialize, Serialize};

/// The reason why an order refuses a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum Rejection {
    /// The order was never placed.
    #[error("there is no such order")]
    NotFound,
    /// An order with this id was placed before.
    #[error("an order with this id has been placed before")]
    AlreadyExists,
    /// The order's status does not allow the action.
    #[error("cannot {action} an order that is {from}; from here it can become: {}", names(allowed))]
    IllegalTransition {
        /// The requested action.
        action: Action,
        /// The order's current status.
        from: Status,
        /// The statuses that the order can reach next.
        allowed: Vec<Status>,
    },
    /// The command has an invalid value.
    #[error("{detail}")]
    Invalid {
        /// A description of the error, for people.
        detail: String,
    },
    /// The command names a SKU that was not ordered.
    #[error("there is no {sku} in the order")]
    NotInOrder {
        /// The SKU that was not ordered.
        sku: String,
    },
    /// The command names more units of a SKU than are left for the action.
    #[error("{asked} of {sku} are more than the {left} that are left to {action}")]
    MoreThanLeft {
        /// The SKU with too few units left.
        sku: String,
        /// The requested units, summed over the lines of the command.
        asked: u64,
        /// The units that are left for the action.
        left: u32,
        /// The requested action.
        action: Action,
    },
    /// The last fulfillment that is allowed must include everything that is left.
    #[error("an order is sent in at most {max} fulfillments; send everything that is left with this one")]
    TooManyFulfillments {
        /// Maximum number of fulfillments of one order.
        max: usize,
    },
    /// The order has reached its limit of returns, and the command is not for everything that is left.
    #[error("an order takes at most {max} returns and refunds, and after them only one of everything that is left")]
    TooManyReturns {
        /// The limit for returns, cancellations and refunds together.
        max: usize,
    },
    /// The refund is zero, or more than is left to refund.
    #[error("{asked} cannot be refunded: {left} are left")]
    MoreThanPaid {
        /// The requested amount.
        asked: Money,
        /// The amount that can still be refunded.
        left: Money,
    },
    /// The order's status does not allow the cancellation of single items.
    #[error("single items can be cancelled only while an order is confirmed or partially fulfilled; it is {from}")]
    ItemsNotCancellable {
        /// The order's current status.
        from: Status,
    },
}

/// A refusal that [`Rejection`] has no variant for. `stored` converts it from and to one.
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

impl Rejection {
    /// A stable code for clients.
    pub fn code(&self) -> &'static str {
        match self {
            Self::NotFound => "not-found",
            Self::AlreadyExists => "already-exists",
            Self::IllegalTransition { .. } => "illegal-transition",
            Self::Invalid { .. } => "invalid",
            Self::NotInOrder { .. } => "not-in-order",
            Self::MoreThanLeft { .. } => "more-than-left",
            Self::TooManyFulfillments { .. } => "too-many-fulfillments",
            Self::TooManyReturns { .. } => "too-many-returns",
            Self::MoreThanPaid { .. } => "more-than-paid",
            Self::ItemsNotCancellable { .. } => "items-not-cancellable",
        }
    }
}

fn names(statuses: &[Status]) -> String {
    let names: Vec<_> = statuses.iter().map(|status| status.name()).collect();
    if names.is_empty() { "nothing else".to_owned() } else { names.join(", ") }
}
