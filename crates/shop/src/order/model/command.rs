//! The commands of an order, and its replies.
//!
//! The order of variants and fields is the stored format: append, never reorder, and raise the entity's
//! version when a shape changes (src/tests/fixtures/README.md).

use super::{Address, Extras, NewOrder, OrderState, Resolution, Terms};
use crate::{
    Money,
    stock::{Answer, Grant, Leg},
    timeline::Timeline,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A message to an order from a client, a stock, its payment or its timer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Command {
    /// From a client: create the order and reserve its stock.
    Place(Box<NewOrder>),
    /// From old releases: cancel the order, or what was not shipped of it. An order that needs attention retries,
    /// acknowledges or closes instead.
    Cancel {
        /// The client's reason for the cancellation.
        reason: String,
    },
    /// From stock, about the order's reservation.
    Stock(Answer),
    /// From payment: the charge was declined.
    PaymentDeclined {
        /// Why the charge was declined.
        reason: String,
    },
    /// From payment: the amount was authorized and captured.
    PaymentCaptured,
    /// From payment: the payment was reversed and no money is kept.
    PaymentReversed {
        /// The way in which the payment ended.
        outcome: Reversal,
    },
    /// From payment: the outcome of a charge is unknown, or the money cannot be returned.
    PaymentUnresolved {
        /// A description of the problem, for people.
        reason: String,
    },
    /// From the timer: the customer has not confirmed the payment in time.
    ReservationDue,
    /// From a client: these items were shipped. An empty list means all remaining items.
    Fulfill {
        /// The shipped units of each SKU.
        items: Vec<Leg>,
        /// The carrier's tracking number.
        tracking: Option<String>,
    },
    /// From a client: these items came back. An empty list means all items that can be returned.
    Return {
        /// The returned units of each SKU.
        items: Vec<Leg>,
        /// The client's reason for the return.
        reason: Option<String>,
    },
    /// From stock: every unit of a return is restocked.
    ReturnRestocked {
        /// The id of the return or cancellation.
        return_id: String,
    },
    /// From payment: the result of the refund for a return.
    RefundSettled {
        /// The id of the return, with the number of the attempt from the second attempt on.
        refund_id: String,
        /// The result of this attempt.
        outcome: RefundOutcome,
    },
    /// From payment: the customer must confirm the payment.
    PaymentActionRequired,
    /// From a client: refund money without a return. No amount means all that is left.
    Refund {
        /// The amount, in the order's currency.
        amount: Option<Money>,
        /// The client's reason for the refund.
        reason: Option<String>,
    },
    /// From a client: change what is known of the customer, or the client's own data.
    Update(Box<Update>),
    /// From payment: a refund failed after it had succeeded. Without an id, it is the refund of a reversal.
    RefundFailedLate {
        /// The id of the refund attempt, as in `RefundSettled`.
        refund_id: Option<String>,
        /// Why the refund failed.
        reason: String,
    },
    /// From payment: the customer disputes the charge, or the dispute has ended.
    DisputeChanged {
        /// False once the dispute needs no more attention.
        needs_attention: bool,
        /// The text that the order shows while it needs attention.
        reason: String,
    },
    /// Like `Place`.
    PlaceWith(Box<NewOrder>, Box<Extras>),
    /// Like `Return`.
    ReturnWith {
        /// The returned units of each SKU. An empty list means all that can be returned.
        items: Vec<Leg>,
        /// The client's reason for the return.
        reason: Option<String>,
        /// The choices about restocking and the refund of shipping.
        terms: ReturnTerms,
    },
    /// From a client: these units will not be shipped.
    CancelItems {
        /// The units to cancel. An empty list means all that are not shipped. An order that needs attention rejects it,
        /// unless its owner runs 0.1.5, which takes it as a strict `CancelWith`.
        items: Vec<Leg>,
        /// The client's reason for the cancellation.
        reason: String,
    },
    /// From an erasure or the retention: drop the personal data, and replace the history by this timeline.
    Redact(Timeline),
    /// From the retention: delete the order. Units that it has not shipped count as shipped.
    Delete,
    /// From payment: like `PaymentActionRequired`. At its deadline, the order asks the payment before it expires.
    PaymentAwaitsCustomer,
    /// From the timer: the customer's time to confirm the payment has ended.
    ConfirmationDue,
    /// From payment: the customer has confirmed the payment, and the gateway decides later.
    PaymentProcessing,
    /// From payment: a refund was made at the gateway, or has failed after it had succeeded.
    RefundChanged {
        /// The refund, and what has happened to it.
        change: RefundChange,
        /// The minor units that the payment has refunded after the change.
        refunded: i64,
    },
    /// From payment: the customer's bank has taken the money back.
    DisputeLost {
        /// The minor units that the payment has refunded.
        refunded: i64,
    },
    /// From a client: change the tracking number of a shipment.
    CorrectTracking {
        /// The id of the shipment.
        fulfillment_id: String,
        /// The new tracking number; `None` removes it.
        tracking: Option<String>,
    },
    /// Like `PlaceWith`.
    PlaceOnTerms(Box<NewOrder>, Box<Extras>, Box<Terms>),
    /// From the reservation that the order was to take over.
    ReservationNotHeld {
        /// A text for people.
        detail: String,
    },
    /// From the timer: the payment is slow, so the order's units must not stay tentative.
    KeepStock,
    /// If it is strict, like `CancelItems`, but also for a whole order that needs attention. Otherwise like `Cancel`.
    CancelWith {
        /// The units to cancel. An empty list means all that are not shipped.
        items: Vec<Leg>,
        /// The client's reason for the cancellation.
        reason: String,
        /// False writes the units off.
        restock: bool,
        /// The command cancels, or is rejected. It is always so with `items`, or without `restock`.
        strict: bool,
    },
    /// Like `ReturnWith`, with a chosen refund.
    ReturnFor {
        /// The returned units of each SKU. An empty list means all that can be returned.
        items: Vec<Leg>,
        /// The client's reason for the return.
        reason: Option<String>,
        /// The choices about restocking and the refund of shipping.
        terms: ReturnTerms,
        /// Replaces the computed refund. It may be 0.
        refund: Money,
    },
    /// From a client: take one way out of `needs_attention`.
    Resolve(Resolution),
    /// From a client: money has arrived outside the gateway.
    RecordPayment {
        /// The amount, in the order's currency.
        amount: Money,
        /// The client's own text, such as the number of a transfer.
        reference: Option<String>,
    },
    /// From a client: a shipment was recorded by mistake.
    UndoFulfillment {
        /// The id of the shipment.
        fulfillment_id: String,
    },
    /// From payment: like `DisputeLost`, with the amount.
    ChargedBack {
        /// The sum of the lost disputes, in minor units.
        amount: i64,
        /// The minor units that the payment has refunded.
        refunded: i64,
    },
    /// From a client: the customer no longer has to pay this amount.
    Credit {
        /// The amount, in the order's currency.
        amount: Money,
        /// The client's reason for the credit.
        reason: Option<String>,
    },
    /// From a client: a payment was recorded by mistake.
    UndoPayment {
        /// The id of the recorded payment.
        payment_id: String,
    },
    /// Like a strict `CancelWith`, with a chosen refund.
    CancelFor {
        /// The units to cancel. An empty list means all that are not shipped.
        items: Vec<Leg>,
        /// The client's reason for the cancellation.
        reason: String,
        /// False writes the units off.
        restock: bool,
        /// Replaces the computed refund. It may be 0.
        refund: Money,
    },
    /// Like `PlaceOnTerms`. An owner of 0.1.5 holds or queues every line only for this command.
    PlaceAllLines(Box<NewOrder>, Box<Extras>, Box<Terms>),
    /// From stock: these SKUs wait for new stock, and all others are held.
    LinesQueued {
        /// The positions of the waiting SKUs among the order's reservations, in ascending order.
        legs: Vec<u16>,
    },
    /// Like `Resolve` with `Acknowledge`, and the order records an acknowledged refund. It needs the feature
    /// `AcknowledgedRefunds`.
    Acknowledge,
    /// From a stock, a reservation or the order itself: try all legs, if the order is still reserving.
    AskStocks,
    /// The replies to those tries, in the order of the legs.
    StocksTried(Vec<Grant>),
    /// From a large order itself: put the units of a return or a cancellation back into stock.
    RestockReturn {
        /// The id of the return or cancellation.
        return_id: String,
    },
    /// From a large order itself: give all its units back, as its last decision has announced.
    UndoStock,
    /// Like `AskStocks`, for an order that must wait for several SKUs.
    AskStocksExclusively,
    /// Like `StocksTried`, for the tries of such an order.
    StocksTriedExclusively(Vec<Grant>),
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
    /// The terms of `Command::Return`: the items are restocked, and shipping is not refunded.
    pub const USUAL: Self = Self { restock: true, refund_shipping: false };
}

/// New values for some fields. In [`Update::metadata`], `None` removes a member.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Update {
    /// `None`: the field stays. `Some(None)`: it is removed.
    pub email: Option<Option<String>>,
    /// `None` keeps the shipping address, and `Some(None)` removes it.
    pub shipping_address: Option<Option<Address>>,
    /// `None` keeps the billing address, and `Some(None)` removes it.
    pub billing_address: Option<Option<Address>>,
    /// Members to add, replace or remove. All others stay.
    pub metadata: BTreeMap<String, Option<String>>,
}

/// The result of a partial refund.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RefundOutcome {
    /// The money went back to the customer.
    Succeeded,
    /// Refused permanently; no money moved.
    Declined {
        /// Why the refund was declined.
        reason: String,
    },
    /// The gateway has not reported a result for a long time. The payment continues to query it.
    Unresolved {
        /// Why the result is unknown.
        reason: String,
    },
}

/// A change of a payment's refunds that its order did not request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum RefundChange {
    /// Somebody has made a refund at the gateway.
    MadeOutside {
        /// The gateway's id of the refund.
        reference: String,
        /// Minor units of the order's currency.
        amount: i64,
    },
    /// Such a refund has failed.
    FailedOutside {
        /// The gateway's id of the refund.
        reference: String,
        /// The gateway's reason.
        reason: String,
    },
    /// A refund of the order has failed after it had succeeded.
    Failed {
        /// The id of the refund attempt; `None` for the refund of a reversal.
        refund_id: Option<String>,
        /// The gateway's reason.
        reason: String,
    },
}

/// The way in which a payment was reversed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reversal {
    /// The payment was cancelled before any money was captured.
    Voided,
    /// The captured money was refunded.
    Refunded,
    /// The authorization was declined, so there was nothing to reverse.
    Declined,
    /// The authorization had expired, so there was nothing to reverse.
    AuthorizationExpired,
}

/// The answer to a command that an order accepted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    /// To commands from clients: the order after the command.
    Order(Box<OrderState>),
    /// To commands from other entities.
    Ack,
}
