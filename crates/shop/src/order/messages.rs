//! Commands, events, replies and rejections of an order.
//!
//! The order of variants and fields is the stored format: append, never reorder, and raise the entity's
//! version when a shape changes (src/tests/fixtures/README.md).

use super::{Action, Contact, Details, Extras, NewOrder, State, Status};
use crate::{
    Money,
    stock::{Answer, Leg},
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc};
use utoipa::ToSchema;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Command {
    Place(Box<NewOrder>),
    /// Cancel the order, or what was not shipped of it. On an order that needs attention: retry what failed.
    Cancel {
        reason: String,
    },
    /// From stock, about the order's reservation.
    Stock(Answer),
    PaymentDeclined {
        reason: String,
    },
    /// From payment: the amount was authorized and captured.
    PaymentCaptured,
    /// From payment: the payment was reversed and no money is kept.
    PaymentReversed {
        outcome: Reversal,
    },
    /// From payment: the outcome of a charge is unknown, or the money cannot be returned.
    PaymentUnresolved {
        reason: String,
    },
    /// From the timer: the customer has not confirmed the payment in time.
    ReservationDue,
    /// From a client: these items were shipped. An empty list means all remaining items.
    Fulfill {
        items: Vec<Leg>,
        tracking: Option<String>,
    },
    /// From a client: these items came back. An empty list means all items that can be returned.
    Return {
        items: Vec<Leg>,
        reason: Option<String>,
    },
    /// From stock: every unit of a return is restocked.
    ReturnRestocked {
        return_id: String,
    },
    /// From payment: the result of the refund for a return.
    RefundSettled {
        refund_id: String,
        outcome: RefundOutcome,
    },
    /// From payment: the customer must confirm the payment.
    PaymentActionRequired,
    /// From a client: refund money without a return. No amount means all that is left.
    Refund {
        amount: Option<Money>,
        reason: Option<String>,
    },
    /// From a client: change what is known of the customer, or the client's own data.
    Update(Box<Update>),
    /// From payment: a refund failed after it had succeeded. Without an id, it is the refund of a reversal.
    RefundFailedLate {
        refund_id: Option<String>,
        reason: String,
    },
    /// From payment: the customer disputes the charge, or the dispute has ended.
    DisputeChanged {
        needs_attention: bool,
        reason: String,
    },
    /// Like `Place`.
    PlaceWith(Box<NewOrder>, Box<Extras>),
    /// Like `Return`.
    ReturnWith {
        items: Vec<Leg>,
        reason: Option<String>,
        terms: ReturnTerms,
    },
    /// From a client: these units will not be shipped.
    CancelItems {
        items: Vec<Leg>,
        reason: String,
    },
}

/// The choices of a return.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReturnTerms {
    /// The items go back into stock.
    pub restock: bool,
    /// The refund includes the shipping.
    pub refund_shipping: bool,
}

impl ReturnTerms {
    pub const USUAL: Self = Self { restock: true, refund_shipping: false };
}

/// New values for some fields. In [`Update::metadata`], `None` removes a member.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Update {
    /// `None`: the field stays. `Some(None)`: it is removed.
    pub email: Option<Option<String>>,
    pub shipping_address: Option<Option<super::Address>>,
    pub billing_address: Option<Option<super::Address>>,
    pub metadata: BTreeMap<String, Option<String>>,
}

/// The result of a partial refund.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RefundOutcome {
    Succeeded,
    /// Refused permanently; no money moved.
    Declined {
        reason: String,
    },
    /// The gateway has not reported a result for a long time. The payment continues to query it.
    Unresolved {
        reason: String,
    },
}

/// The reason why a stock refuses a reservation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Refusal {
    UnknownSku,
    InsufficientStock {
        available: u64,
    },
    TooManyReservations,
    /// The backorders would exceed the limit of the SKU.
    BackorderLimit {
        limit: u64,
    },
    TooManyBackorders,
}

/// The way in which a payment was reversed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reversal {
    Voided,
    Refunded,
    /// The authorization was declined, so there was nothing to reverse.
    Declined,
    AuthorizationExpired,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// When it was decided, in milliseconds since the epoch.
    pub at_ms: u64,
    pub fact: Fact,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fact {
    Placed(Arc<Details>),
    StockReserved,
    StockRefused {
        done: u16,
        ending: Ending,
    },
    PaymentAuthorized,
    StockCommitted,
    PaymentCaptured,
    PaymentDeclined {
        reason: String,
    },
    CompensationStarted {
        ending: Ending,
    },
    UndoStarted,
    StockUndone,
    ReversalStarted,
    PaymentReversed {
        outcome: Reversal,
    },
    AttentionNeeded {
        reason: String,
    },
    CompensationResumed,
    /// Stock and money are returned. The order now has the status of its `Ending`.
    Ended,
    /// The leg after the first `done` legs waits for new stock.
    StockBackordered {
        done: u16,
        sku: String,
    },
    /// The waiting leg is now held.
    BackorderServed {
        done: u16,
        sku: String,
    },
    Fulfilled {
        items: Vec<Leg>,
        tracking: Option<String>,
    },
    /// These items came back, and their price is to be refunded.
    Returned(GivenBack),
    ReturnRestocked {
        return_id: String,
    },
    ReturnRefunded {
        return_id: String,
    },
    RefundDeclined {
        return_id: String,
        reason: String,
    },
    RefundUnresolved {
        return_id: String,
        reason: String,
    },
    RefundRetried {
        return_id: String,
    },
    PaymentActionRequired,
    /// The order costs nothing: its stock is committed without a payment.
    PaymentNotRequired,
    /// These items will not be sent: they go back to stock, and their price is to be refunded.
    RestCancelled(GivenBack),
    /// Money is to be refunded without a return.
    RefundRequested(GivenBack),
    /// The values after the change.
    Updated {
        contact: Box<Contact>,
        metadata: BTreeMap<String, String>,
    },
    /// Like `Placed`.
    PlacedWith(Arc<Details>, Arc<Extras>),
    /// Like `Returned`.
    ReturnedWith(GivenBack, ReturnTerms),
    /// A refund of an order that is unwound failed after it had succeeded. `refunded` minor units stay refunded.
    ReversalFailed {
        refunded: i64,
        reason: String,
    },
    /// The customer disputes the charge; `None` once that needs no more attention.
    DisputeChanged {
        attention: Option<String>,
    },
    /// The gateway declined the capture. This fact and the next two are only in histories from format 1.
    CaptureDeclined {
        reason: String,
    },
    /// The first `done` stocks committed their units. The reservation at the next one had run out.
    CommitRefused {
        done: u16,
    },
    ReservationExpired {
        sku: String,
    },
}

/// The amount that a customer gets back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GivenBack {
    pub return_id: String,
    pub items: Vec<Leg>,
    /// The price of the items, before tax and discounts, in minor units.
    pub price: i64,
    pub refund: Money,
    pub reason: Option<String>,
}

/// The final status of an order that is being unwound, and the reason for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ending {
    /// Rejected, cancelled or expired.
    pub status: Status,
    pub reason: Reason,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Reason {
    /// A stable code for programs: `insufficient-stock`, `payment-declined`, `requested`, …
    #[schema(example = "insufficient-stock")]
    pub code: String,
    /// A text for people.
    pub detail: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    /// To commands from clients: the order after the command.
    Order(Box<State>),
    /// To commands from other entities.
    Ack,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum Rejection {
    #[error("there is no such order")]
    NotFound,
    #[error("an order with this id has been placed before")]
    AlreadyExists,
    #[error("cannot {action} an order that is {from}; from here it can become: {}", names(allowed))]
    IllegalTransition { action: Action, from: Status, allowed: Vec<Status> },
    #[error("{detail}")]
    Invalid { detail: String },
    #[error("there is no {sku} in the order")]
    NotInOrder { sku: String },
    #[error("{asked} of {sku} are more than the {left} that are left to {action}")]
    MoreThanLeft { sku: String, asked: u64, left: u32, action: Action },
    /// The last fulfillment that is allowed must include everything that is left.
    #[error("an order is sent in at most {max} fulfillments; send everything that is left with this one")]
    TooManyFulfillments { max: usize },
    #[error("an order takes at most {max} returns and refunds, and after them only one of everything that is left")]
    TooManyReturns { max: usize },
    #[error("{asked} cannot be refunded: {left} are left")]
    MoreThanPaid { asked: Money, left: Money },
    #[error("single items can be cancelled only while an order is confirmed or partially fulfilled; it is {from}")]
    ItemsNotCancellable { from: Status },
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

impl Reason {
    pub(super) fn new(code: &str, detail: impl Into<String>) -> Self {
        Self { code: code.to_owned(), detail: detail.into() }
    }
}

impl Ending {
    pub(super) fn cancelled(code: &str, detail: impl Into<String>) -> Self {
        Self { status: Status::Cancelled, reason: Reason::new(code, detail) }
    }

    pub(super) fn expired(detail: impl Into<String>) -> Self {
        Self { status: Status::Expired, reason: Reason::new("reservation-expired", detail) }
    }

    pub(super) fn refused(sku: &str, refusal: &Refusal) -> Self {
        Self { status: Status::Rejected, reason: refusal.reason(sku) }
    }
}

impl Refusal {
    /// The reason that the owner of the reservation reports.
    pub fn reason(&self, sku: &str) -> Reason {
        match self {
            Self::UnknownSku => Reason::new("unknown-sku", format!("there is no stock item {sku}")),
            Self::InsufficientStock { available } => {
                Reason::new("insufficient-stock", format!("only {available} of {sku} are available"))
            }
            Self::TooManyReservations => Reason::new(
                "too-many-reservations",
                format!("too many reservations are open on {sku}; try again later"),
            ),
            Self::BackorderLimit { limit } => {
                Reason::new("backorder-limit", format!("at most {limit} of {sku} may be owed to backorders"))
            }
            Self::TooManyBackorders => {
                Reason::new("too-many-backorders", format!("too many backorders wait for {sku}; try again later"))
            }
        }
    }
}

fn names(statuses: &[Status]) -> String {
    let names: Vec<_> = statuses.iter().map(|status| status.name()).collect();
    if names.is_empty() { "nothing else".to_owned() } else { names.join(", ") }
}
