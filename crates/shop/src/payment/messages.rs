//! Commands, events, replies and rejections of a payment.
//!
//! The order of variants and fields is the stored format: append, never reorder, and raise the entity's
//! version when a shape changes (src/tests/fixtures/README.md).

use super::{Action, Dispute, Notice, Payer, State, Status};
use crate::{
    Currency, Money,
    gateway::messages::{GatewayResponse, NextAction, Operation},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Command {
    /// From an order: charge the amount.
    Charge(Charge),
    /// Make sure that no money is kept, whatever the state of the charge.
    Reverse { order_id: String },
    /// A gateway task ended. `Err` does not say whether the operation took place.
    GatewayAnswered { tag: String, result: Result<GatewayResponse, String> },
    /// From the timer: query the gateway about the operation in progress.
    QueryDue { round: u32 },
    /// From a client, about a payment that belongs to no order.
    Ask(Ask),
    /// From the timer: the validity of the authorization has ended.
    ExpiryDue,
    /// From the timer: query the gateway about one refund.
    RefundQueryDue { number: u16, round: u32 },
    /// From its order: refund a part of the captured amount, once per `refund_id`.
    RefundPart { order_id: String, refund_id: String, amount: Money },
    /// Like `Charge`, with what the gateway needs to know of the customer.
    ChargeFor(Charge, Payer),
    /// From the gateway itself, about the authorization with this id.
    GatewayNotified { authorization: String, notice: Notice },
}

/// A client's request for a standalone payment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ask {
    Create(Box<NewPayment>),
    /// Capture the authorized amount, or `amount` of it. The rest is released.
    Capture {
        amount: Option<Money>,
    },
    /// Release the authorized amount.
    Void,
    /// Refund what was captured and not refunded yet, or `amount` of it.
    Refund {
        amount: Option<Money>,
    },
    /// Like `Create`, with what the gateway needs to know of the customer.
    CreateFor(Box<NewPayment>, Payer),
    /// From an operator, also about the payment of an order.
    Settle(Settlement),
}

/// The outcome of an unknown operation, as an operator has found it at the gateway.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settlement {
    /// A partial refund; `None` for the payment's operation in progress.
    pub refund_id: Option<String>,
    pub succeeded: bool,
    /// The gateway's id of the authorization or the refund.
    pub reference: Option<String>,
}

/// A payment that belongs to no order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewPayment {
    pub amount: Money,
    pub payment_method: String,
    /// Authorize and capture in one step.
    pub capture: bool,
    pub metadata: BTreeMap<String, String>,
    /// Time after its creation in which it can be captured, in milliseconds.
    pub authorization_valid_ms: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Charge {
    pub order_id: String,
    pub amount: Money,
    pub payment_method: String,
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
    ChargeRequested(Charge),
    Authorized {
        reference: String,
    },
    Declined {
        reason: String,
    },
    CaptureRequested,
    Captured {
        reference: String,
    },
    CaptureDeclined {
        reason: String,
    },
    /// A reversal arrived before the authorization, which now never begins.
    VoidedBeforeAuthorization {
        order_id: String,
    },
    ReversalRequested,
    VoidRequested,
    Voided {
        reference: String,
    },
    RefundRequested,
    Refunded {
        reference: String,
    },
    /// The gateway refused to void or refund.
    ReversalDeclined {
        reason: String,
    },
    /// The task in progress ended without an answer. A query follows.
    OutcomeUnknown {
        error: String,
    },
    /// A standalone payment was created. Its amount is to be held on the card.
    Created(Box<NewPayment>),
    /// A part of the authorized amount is to be captured, and the rest released.
    PartCaptureRequested {
        amount: Money,
    },
    /// The validity of the authorization has ended. It is to be voided at the gateway.
    ExpiryRequested,
    /// No money is held any more, and nothing was captured.
    AuthorizationExpired,
    RefundOpened {
        refund_id: String,
        amount: Money,
    },
    RefundSucceeded {
        refund_id: String,
        reference: String,
    },
    /// The gateway refused the refund permanently. Its amount can be refunded again.
    RefundFailed {
        refund_id: String,
        reason: String,
    },
    /// The task of a refund ended without an answer. A query follows.
    RefundUnknown {
        refund_id: String,
        error: String,
    },
    /// The customer must confirm the payment before it is authorized.
    ActionRequired {
        reference: String,
        next_action: NextAction,
    },
    /// Follows the event that began the payment.
    PayerNamed(Payer),
    /// The gateway has created the authorization under this id. No money has moved yet.
    AuthorizationPrepared {
        reference: String,
    },
    /// The gateway has accepted an operation under this id, and decides later.
    GatewayPending {
        operation: Operation,
        number: u16,
        reference: String,
    },
    /// The refund with this number in its key has failed after it had succeeded.
    RefundFailedLate {
        number: u16,
        reason: String,
    },
    DisputeChanged(Dispute),
    /// The authorization in progress does not capture; a capture of its own follows. Format 1 sent it so, and its key
    /// must keep that meaning.
    CaptureDeferred,
}

/// Other entities get their answer from a payment as a separate command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    Ack,
    /// To [`Command::Ask`]: the payment after the command.
    Payment(Box<State>),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum Rejection {
    #[error("the payment belongs to another order")]
    OtherOrder,
    #[error("there is no such payment")]
    NotFound,
    #[error("a payment with this id has been created before")]
    AlreadyExists,
    #[error("the payment belongs to order {order_id}, which alone captures, voids and refunds it")]
    BelongsToOrder { order_id: String },
    #[error("cannot {action} a payment that is {from}; from here it can become: {}", names(allowed))]
    IllegalTransition { action: Action, from: Status, allowed: Vec<Status> },
    #[error("the gateway has not answered yet: {operation} is in progress")]
    OperationInProgress { operation: Operation },
    #[error("the payment is in {currency}")]
    OtherCurrency { currency: Currency },
    #[error("{amount} is more than the {authorized} that is authorized")]
    ExceedsAuthorized { amount: Money, authorized: Money },
    /// Pending refunds count as made.
    #[error("{amount} cannot be refunded: of what was captured, {left} is left")]
    ExceedsCaptured { amount: Money, left: Money },
    #[error("a payment has at most {max} refunds")]
    TooManyRefunds { max: u16 },
    #[error("{detail}")]
    Invalid { detail: String },
    #[error("only an operation whose outcome is unknown can be settled; a refund needs its `refund_id`")]
    NothingUnknown,
}

impl Rejection {
    /// A stable code for clients.
    pub fn code(&self) -> &'static str {
        match self {
            Self::OtherOrder => "payment-of-another-order",
            Self::NotFound => "not-found",
            Self::AlreadyExists => "already-exists",
            Self::BelongsToOrder { .. } => "payment-belongs-to-order",
            Self::IllegalTransition { .. } => "illegal-transition",
            Self::OperationInProgress { .. } => "operation-in-progress",
            Self::OtherCurrency { .. } => "other-currency",
            Self::ExceedsAuthorized { .. } => "exceeds-authorized",
            Self::ExceedsCaptured { .. } => "exceeds-captured",
            Self::TooManyRefunds { .. } => "too-many-refunds",
            Self::Invalid { .. } => "invalid",
            Self::NothingUnknown => "nothing-unknown",
        }
    }
}

impl Command {
    /// The order that sent the command, if an order did.
    pub(super) fn order_id(&self) -> Option<&str> {
        match self {
            Self::Charge(Charge { order_id, .. })
            | Self::ChargeFor(Charge { order_id, .. }, _)
            | Self::Reverse { order_id }
            | Self::RefundPart { order_id, .. } => Some(order_id),
            Self::GatewayAnswered { .. }
            | Self::QueryDue { .. }
            | Self::GatewayNotified { .. }
            | Self::Ask(_)
            | Self::ExpiryDue
            | Self::RefundQueryDue { .. } => None,
        }
    }
}

fn names(statuses: &[Status]) -> String {
    let names: Vec<_> = statuses.iter().map(|status| status.name()).collect();
    if names.is_empty() { "nothing else".to_owned() } else { names.join(", ") }
}
