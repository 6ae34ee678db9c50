//! Commands, events, replies and rejections of a payment.
//!
//! The order of variants and fields is the stored format: append, never reorder, and raise the entity's
//! version when a shape changes (src/tests/fixtures/README.md).

use super::{Action, Dispute, FoundCharge, Notice, OutsideRefund, Payer, Report, State, Status};
use crate::{
    Currency, Money,
    gateway::messages::{GatewayResponse, NextAction, Operation},
    timeline::Timeline,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A command to a payment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Command {
    /// From an order: charge the amount.
    Charge(Charge),
    /// Make sure that no money is kept, whatever the state of the charge.
    Reverse {
        /// The order that sends the command.
        order_id: String,
    },
    /// A gateway job ended. `Err` does not say whether the operation took place.
    GatewayAnswered {
        /// Names the operation, its attempt and its round, such as `refund-2#0`.
        tag: String,
        /// The gateway's response, or the error with which the job ended.
        result: Result<GatewayResponse, String>,
    },
    /// From the timer: query the gateway about the operation in progress.
    QueryDue {
        /// The operation's `round` when the timer was set.
        round: u32,
    },
    /// From a client, about a payment that belongs to no order.
    Ask(Ask),
    /// From the timer: the validity of the authorization has ended.
    ExpiryDue,
    /// From the timer: query the gateway about one refund.
    RefundQueryDue {
        /// The number in the refund's gateway key.
        number: u16,
        /// The refund's `round` when the timer was set.
        round: u32,
    },
    /// From its order: refund a part of the captured amount, once per `refund_id`.
    RefundPart {
        /// The order that sends the command.
        order_id: String,
        /// The id that the order chose for the refund.
        refund_id: String,
        /// The amount to refund.
        amount: Money,
    },
    /// Like `Charge`, with what the gateway needs to know of the customer.
    ChargeFor(Charge, Payer),
    /// From the gateway itself, about the authorization with this id.
    GatewayNotified {
        /// The gateway's id of the authorization. The payment ignores a notice about another one.
        authorization: String,
        /// The fact that the gateway reports.
        notice: Notice,
    },
    /// From an erasure or the retention: drop the personal data, and replace the history by this timeline.
    Redact(Timeline),
    /// From the retention: delete the payment.
    Delete,
    /// The form of `GatewayAnswered` from format 4 on.
    GatewayResponded {
        /// Names the operation, its attempt and its round.
        tag: String,
        /// The gateway's response.
        response: GatewayResponse,
        /// The id of the shop under which the request was sent.
        shop: Option<String>,
    },
    /// The form of `GatewayNotified` from format 4 on.
    GatewayReported {
        /// The gateway's id of the authorization. The payment ignores a report about another one.
        authorization: String,
        /// The fact that the gateway reports.
        report: Report,
        /// The number of times that the payment has put this report off.
        deferrals: u16,
    },
    /// From its order: the customer's time to confirm has ended. The payment asks the gateway whether they did.
    ConfirmationDue,
    /// From a reconciliation: the gateway has a charge for this payment, which the shop has forgotten.
    Record(Box<FoundCharge>),
    /// From its order: staff have paid money back without the gateway.
    Repaid {
        /// The order that sends the command.
        order_id: String,
        /// The order's id of the refund; `None` if the money takes the place of a reversal.
        refund_id: Option<String>,
        /// The money that staff have paid.
        amount: Money,
    },
}

/// A client's request for a standalone payment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ask {
    /// Create the payment, and authorize its amount.
    Create(Box<NewPayment>),
    /// Capture the authorized amount, or `amount` of it. The rest is released.
    Capture {
        /// `None` captures the whole authorized amount.
        amount: Option<Money>,
    },
    /// Release the authorized amount.
    Void,
    /// Refund what was captured and not refunded yet, or `amount` of it.
    Refund {
        /// `None` refunds all that is left.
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
    /// True if the gateway has performed the operation.
    pub succeeded: bool,
    /// The gateway's id of the authorization or the refund.
    pub reference: Option<String>,
}

/// A payment that belongs to no order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewPayment {
    /// The amount to authorize.
    pub amount: Money,
    /// The gateway's id of the card.
    pub payment_method: String,
    /// Authorize and capture in one step.
    pub capture: bool,
    /// The client's own keys and values. The gateway gets them with the authorization.
    pub metadata: BTreeMap<String, String>,
    /// Time after its creation in which it can be captured, in milliseconds.
    pub authorization_valid_ms: u64,
}

/// An order's request to authorize and capture an amount.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Charge {
    /// The order that the payment belongs to.
    pub order_id: String,
    /// The amount to authorize and capture.
    pub amount: Money,
    /// The gateway's id of the card.
    pub payment_method: String,
}

/// An event of a payment: a fact and its time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// When it was decided, in milliseconds since the epoch.
    pub at_ms: u64,
    /// The change to the payment.
    pub fact: Fact,
}

/// A change to a payment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fact {
    /// An order requested a charge, and the authorization began.
    ChargeRequested(Charge),
    /// The gateway approved the authorization.
    Authorized {
        /// The gateway's id of the authorization.
        reference: String,
    },
    /// The authorization failed permanently.
    Declined {
        /// A code such as `card_declined`.
        reason: String,
    },
    /// The whole authorized amount is to be captured.
    CaptureRequested,
    /// The gateway captured the requested amount.
    Captured {
        /// The id that the gateway gave with its approval.
        reference: String,
    },
    /// The gateway refused the capture.
    CaptureDeclined {
        /// The code of the refusal, such as `authorization_expired`.
        reason: String,
    },
    /// A reversal arrived before the authorization, which now never begins.
    VoidedBeforeAuthorization {
        /// The order that requested the reversal.
        order_id: String,
    },
    /// The order requested that no money is kept. A void or a refund follows if one is needed.
    ReversalRequested,
    /// The authorization is to be voided at the gateway.
    VoidRequested,
    /// The authorization was cancelled, and no money is held.
    Voided {
        /// The gateway's id of the void or the authorization; empty if there is none.
        reference: String,
    },
    /// A reversal is to refund all that is left of the captured amount.
    RefundRequested,
    /// The refund of a reversal succeeded, so all that was captured is refunded.
    Refunded {
        /// The gateway's id of the refund.
        reference: String,
    },
    /// The gateway refused to void or refund.
    ReversalDeclined {
        /// The code of the refusal.
        reason: String,
    },
    /// The job in progress ended without an answer. A query follows.
    OutcomeUnknown {
        /// Says why there was no answer.
        error: String,
    },
    /// A standalone payment was created. Its amount is to be held on the card.
    Created(Box<NewPayment>),
    /// A part of the authorized amount is to be captured, and the rest released.
    PartCaptureRequested {
        /// The part to capture.
        amount: Money,
    },
    /// The validity of the authorization has ended. It is to be voided at the gateway.
    ExpiryRequested,
    /// No money is held any more, and nothing was captured.
    AuthorizationExpired,
    /// A refund with an id of its own began. Its amount counts against the captured amount from now on.
    RefundOpened {
        /// The id of the new refund.
        refund_id: String,
        /// The amount to refund.
        amount: Money,
    },
    /// The gateway made the refund.
    RefundSucceeded {
        /// The id from `RefundOpened`.
        refund_id: String,
        /// The gateway's id of the refund.
        reference: String,
    },
    /// The gateway refused the refund permanently. Its amount can be refunded again.
    RefundFailed {
        /// The id from `RefundOpened`.
        refund_id: String,
        /// The code of the refusal.
        reason: String,
    },
    /// The job of a refund ended without an answer. A query follows.
    RefundUnknown {
        /// The id from `RefundOpened`.
        refund_id: String,
        /// Says why there was no answer.
        error: String,
    },
    /// The customer must confirm the payment before it is authorized.
    ActionRequired {
        /// The gateway's id of the authorization.
        reference: String,
        /// The data that the customer needs to confirm the payment.
        next_action: NextAction,
    },
    /// Follows the event that began the payment.
    PayerNamed(Payer),
    /// The gateway has created the authorization under this id. No money has moved yet.
    AuthorizationPrepared {
        /// The gateway's id of the authorization.
        reference: String,
    },
    /// The gateway has accepted an operation under this id, and decides later.
    GatewayPending {
        /// The operation that the gateway accepted.
        operation: Operation,
        /// The number in the operation's gateway key.
        number: u16,
        /// The gateway's id of the operation.
        reference: String,
    },
    /// The refund with this number in its key has failed after it had succeeded.
    RefundFailedLate {
        /// The number in the refund's gateway key.
        number: u16,
        /// The gateway's reason for the failure.
        reason: String,
    },
    /// The gateway reported a new dispute, or a later status of a known one.
    DisputeChanged(Dispute),
    /// The authorization in progress does not capture; a capture of its own follows. Format 1 sent it so, and its key
    /// must keep that meaning.
    CaptureDeferred,
    /// Replaces the history and the state, without personal data.
    Redacted {
        /// The events before this one.
        timeline: Timeline,
        /// The whole state. Must stay the last field.
        state: Box<State>,
    },
    /// The payment's keys at the gateway begin with the id of the shop. Precedes `AuthorizationPrepared`.
    KeysScoped {
        /// The id of the shop.
        shop: String,
    },
    /// The customer has confirmed the payment, and the gateway decides later.
    CustomerConfirmed,
    /// The gateway has a refund that this payment did not request, or such a refund has failed.
    RefundRecorded(OutsideRefund),
    /// The dispute of the event before is an inquiry, which takes no money.
    InquiryOpened {
        /// The gateway's id of the dispute.
        dispute_id: String,
    },
    /// An inquiry has become a chargeback: the bank has withdrawn the money until it decides.
    InquiryEscalated {
        /// The gateway's id of the dispute.
        dispute_id: String,
    },
}

/// Other entities get their answer from a payment as a separate command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    /// To commands from orders, timers, jobs and the gateway.
    Ack,
    /// To [`Command::Ask`]: the payment after the command.
    Payment(Box<State>),
}

/// The reason why a payment refused a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum Rejection {
    /// The command came from an order that the payment does not belong to.
    #[error("the payment belongs to another order")]
    OtherOrder,
    /// No payment was requested under this id.
    #[error("there is no such payment")]
    NotFound,
    /// A payment with this id exists already.
    #[error("a payment with this id has been created before")]
    AlreadyExists,
    /// A client tried to change a payment that its order controls.
    #[error("the payment belongs to order {order_id}, which alone captures, voids and refunds it")]
    BelongsToOrder {
        /// The order that controls the payment.
        order_id: String,
    },
    /// The status does not allow the action.
    #[error("cannot {action} a payment that is {from}; from here it can become: {}", names(allowed))]
    IllegalTransition {
        /// The action that the client requested.
        action: Action,
        /// The current status.
        from: Status,
        /// The statuses that can follow the current one.
        allowed: Vec<Status>,
    },
    /// The gateway has not answered an earlier operation yet.
    #[error("the gateway has not answered yet: {operation} is in progress")]
    OperationInProgress {
        /// The operation that waits for its answer.
        operation: Operation,
    },
    /// The amount is not in the payment's currency.
    #[error("the payment is in {currency}")]
    OtherCurrency {
        /// The currency of the payment.
        currency: Currency,
    },
    /// The capture is larger than the authorization.
    #[error("{amount} is more than the {authorized} that is authorized")]
    ExceedsAuthorized {
        /// The requested amount.
        amount: Money,
        /// The most that can be captured.
        authorized: Money,
    },
    /// Pending refunds count as made.
    #[error("{amount} cannot be refunded: of what was captured, {left} is left")]
    ExceedsCaptured {
        /// The requested amount.
        amount: Money,
        /// The most that can still be refunded.
        left: Money,
    },
    /// The payment has reached its limit of refunds.
    #[error("a payment has at most {max} refunds")]
    TooManyRefunds {
        /// The limit that applies to this refund.
        max: u16,
    },
    /// The command has an invalid value.
    #[error("{detail}")]
    Invalid {
        /// Says what is wrong, for people.
        detail: String,
    },
    /// A settlement names no operation whose outcome is unknown.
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
            | Self::Repaid { order_id, .. }
            | Self::RefundPart { order_id, .. } => Some(order_id),
            Self::GatewayAnswered { .. }
            | Self::QueryDue { .. }
            | Self::GatewayNotified { .. }
            | Self::GatewayResponded { .. }
            | Self::GatewayReported { .. }
            | Self::ConfirmationDue
            | Self::Record(_)
            | Self::Ask(_)
            | Self::Redact(_)
            | Self::Delete
            | Self::ExpiryDue
            | Self::RefundQueryDue { .. } => None,
        }
    }
}

fn names(statuses: &[Status]) -> String {
    let names: Vec<_> = statuses.iter().map(|status| status.name()).collect();
    if names.is_empty() { "nothing else".to_owned() } else { names.join(", ") }
}
