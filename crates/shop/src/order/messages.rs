//! Commands, events, replies and rejections of an order.
//!
//! The order of variants and fields is the stored format: append, never reorder, and raise the entity's
//! version when a shape changes (src/tests/fixtures/README.md).

use super::{
    Action, Contact, Details, Extras, NewOrder, OrderState, RefundChange, Status, resolve::Resolution, terms::Terms,
};
use crate::{
    Money,
    stock::{Answer, Leg},
    timeline::Timeline,
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc};
use utoipa::ToSchema;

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
    /// Like `PlaceOnTerms`, for an order that holds or queues every line.
    PlaceAllLines(Box<NewOrder>, Box<Extras>, Box<Terms>),
    /// From stock: these SKUs wait for new stock, and all others are held.
    LinesQueued {
        /// The positions of the waiting SKUs among the order's reservations, in ascending order.
        legs: Vec<u16>,
    },
    /// Like `Resolve` with `Acknowledge`, and the order records an acknowledged refund. It needs the feature
    /// `AcknowledgedRefunds`.
    Acknowledge,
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
    pub shipping_address: Option<Option<super::Address>>,
    /// `None` keeps the billing address, and `Some(None)` removes it.
    pub billing_address: Option<Option<super::Address>>,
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

/// The reason why a stock refuses a reservation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Refusal {
    /// There is no stock item with this SKU.
    UnknownSku,
    /// Too few units are available, and the order or the SKU allows no backorder.
    InsufficientStock {
        /// The number of units that can be reserved.
        available: u64,
    },
    /// The SKU has the maximum number of open reservations.
    TooManyReservations,
    /// The backorders would exceed the limit of the SKU.
    BackorderLimit {
        /// The SKU's `backorder_limit`, in units.
        limit: u64,
    },
    /// The SKU has the maximum number of waiting backorders.
    TooManyBackorders,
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

/// An entry in the history of an order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// When it was decided, in milliseconds since the epoch.
    pub at_ms: u64,
    /// The change to the order.
    pub fact: Fact,
}

/// A change to an order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fact {
    /// The order was created with these details.
    Placed(#[serde(deserialize_with = "quorate_entity::__private::shared::value")] Arc<Details>),
    /// The stock of every SKU is held.
    StockReserved,
    /// A stock refused its reservation.
    StockRefused {
        /// The number of legs that were held before the refusal.
        done: u16,
        /// The rejection and its reason. An ending that the order already has takes precedence.
        ending: Ending,
    },
    /// The gateway authorized the total.
    PaymentAuthorized,
    /// The held units are sold.
    StockCommitted,
    /// The total was captured, which confirms the order.
    PaymentCaptured,
    /// The charge was declined.
    PaymentDeclined {
        /// Why the charge was declined.
        reason: String,
    },
    /// The order began to release its stock and to reverse its payment.
    CompensationStarted {
        /// The status that the order will end in, and the reason.
        ending: Ending,
    },
    /// The order asked the stocks to take its units back.
    UndoStarted,
    /// The order has no held or committed units any more.
    StockUndone,
    /// The order asked its payment to void or refund the charge.
    ReversalStarted,
    /// The payment was reversed, and no money is kept.
    PaymentReversed {
        /// The way in which the payment ended.
        outcome: Reversal,
    },
    /// The reversal of the payment is unresolved and needs an operator.
    AttentionNeeded {
        /// The text that the order shows as `attention`.
        reason: String,
    },
    /// The compensation continues, because staff have resolved the order or the payment has settled.
    CompensationResumed,
    /// Stock and money are returned. The order now has the status of its `Ending`.
    Ended,
    /// The leg after the first `done` legs waits for new stock.
    StockBackordered {
        /// The number of legs that are held.
        done: u16,
        /// The SKU that the order waits for.
        sku: String,
    },
    /// The waiting leg is now held.
    BackorderServed {
        /// The number of legs before this one.
        done: u16,
        /// The SKU that the order waited for.
        sku: String,
    },
    /// Some or all of the items were shipped.
    Fulfilled {
        /// The shipped units of each SKU.
        items: Vec<Leg>,
        /// The carrier's tracking number.
        tracking: Option<String>,
    },
    /// These items came back, and their price is to be refunded.
    Returned(GivenBack),
    /// The units of a return or cancellation are back in stock.
    ReturnRestocked {
        /// The id of the return or cancellation.
        return_id: String,
    },
    /// The money for a return, cancellation or refund went back to the customer.
    ReturnRefunded {
        /// The id of the return, cancellation or refund.
        return_id: String,
    },
    /// A refund was declined, or failed after it had succeeded.
    RefundDeclined {
        /// The id of the return, cancellation or refund.
        return_id: String,
        /// The text that the order shows as `attention`.
        reason: String,
    },
    /// The outcome of a refund at the gateway is unknown.
    RefundUnresolved {
        /// The id of the return, cancellation or refund.
        return_id: String,
        /// The text that the order shows as `attention`.
        reason: String,
    },
    /// A declined or unresolved refund was requested again.
    RefundRetried {
        /// The id of the return, cancellation or refund.
        return_id: String,
    },
    /// The customer must confirm the payment.
    PaymentActionRequired,
    /// The order costs nothing: its stock is committed without a payment.
    PaymentNotRequired,
    /// These items will not be sent: they go back to stock, and their price is to be refunded.
    RestCancelled(GivenBack),
    /// Money is to be refunded without a return.
    RefundRequested(GivenBack),
    /// The values after the change.
    Updated {
        /// The e-mail address and both postal addresses.
        contact: Box<Contact>,
        /// All members, including those that did not change.
        metadata: BTreeMap<String, String>,
    },
    /// Like `Placed`.
    PlacedWith(Arc<Details>, Arc<Extras>),
    /// Like `Returned`.
    ReturnedWith(GivenBack, ReturnTerms),
    /// A refund of an order that is unwound failed after it had succeeded. `refunded` minor units stay refunded.
    ReversalFailed {
        /// The sum that the customer has still received, in minor units.
        refunded: i64,
        /// The text that the order shows as `attention`.
        reason: String,
    },
    /// The customer disputes the charge; `None` once that needs no more attention.
    DisputeChanged {
        /// Why the dispute needs attention.
        attention: Option<String>,
    },
    /// The gateway declined the capture. This fact and the next two are only in histories from format 1.
    CaptureDeclined {
        /// Why the capture was declined.
        reason: String,
    },
    /// The first `done` stocks committed their units. The reservation at the next one had run out.
    CommitRefused {
        /// The number of legs that were committed.
        done: u16,
    },
    /// The reservation of one SKU expired.
    ReservationExpired {
        /// The SKU whose reservation expired.
        sku: String,
    },
    /// Replaces the history and the state, without personal data.
    Redacted {
        /// The events before this one.
        timeline: Timeline,
        /// The whole state. Must stay the last field.
        state: Box<OrderState>,
    },
    /// The customer has confirmed the payment, and the gateway decides later.
    PaymentProcessing,
    /// The gateway has made a refund that the order did not request.
    RefundedAtGateway {
        /// The gateway's id of the refund.
        reference: String,
        /// The money that went back to the customer.
        refund: Money,
    },
    /// A refund that has failed is no longer owed, or only a part of it is.
    RefundReduced {
        /// The id of the return, cancellation or refund.
        return_id: String,
        /// The amount that is still to be refunded.
        refund: Money,
    },
    /// The sum of the refunds of an order that is unwound has changed at the gateway.
    RefundTotalChanged {
        /// The sum that the customer has received, in minor units.
        refunded: i64,
    },
    /// The customer's bank has taken the money back, so nothing can be refunded.
    DisputeLost,
    /// Staff have closed the order after a lost dispute.
    DisputeClosed,
    /// The order is unwound without a refund, because the customer has got the money through a dispute.
    ReversalSkipped,
    /// The tracking number of a shipment was changed.
    TrackingCorrected {
        /// The id of the shipment.
        fulfillment_id: String,
        /// The new tracking number.
        tracking: Option<String>,
    },
    /// Like `PlacedWith`.
    PlacedOnTerms(Arc<Details>, Arc<Extras>, Box<Terms>),
    /// The customer pays outside the gateway, so the stock is committed without a charge.
    PaymentDeferred,
    /// Money has arrived outside the gateway.
    PaymentRecorded {
        /// The money that has arrived.
        amount: Money,
        /// The client's own text.
        reference: Option<String>,
    },
    /// The return or cancellation that follows lowers the amount due.
    DueLowered {
        /// The money that the customer no longer has to pay.
        amount: Money,
    },
    /// Staff have to make this refund, because the order was not paid through the gateway.
    RefundOwed {
        /// The id of the return, cancellation or refund.
        return_id: String,
    },
    /// Staff have paid what the customer was owed, without the gateway.
    RefundedOutside {
        /// The money that they have paid.
        refund: Money,
    },
    /// Staff have chosen the refund of the return or cancellation that follows.
    RefundChosen {
        /// The computed refund minus the chosen one, in minor units.
        withheld: i64,
    },
    /// Like `RestCancelled`, but the items stay out of stock.
    RestWrittenOff(GivenBack),
    /// The units of an order that is unwound stay out of stock.
    StockWrittenOff,
    /// A cancellation has left nothing to ship, and the order is not unwound.
    ShippingEnded,
    /// A shipment was recorded by mistake. Its units are to be shipped again.
    FulfillmentUndone {
        /// The id of the shipment.
        fulfillment_id: String,
    },
    /// The sum of the lost disputes has changed. Without this fact, a lost dispute is about the order's total.
    ChargedBack {
        /// The money that the customer's bank has taken back.
        amount: Money,
    },
    /// Staff have lowered the amount due.
    Credited {
        /// The money that the customer no longer has to pay.
        amount: Money,
        /// The client's reason.
        reason: Option<String>,
    },
    /// A payment was recorded by mistake. Its money has never arrived.
    PaymentUndone {
        /// The id of the recorded payment.
        payment_id: String,
        /// The amount that was recorded.
        amount: Money,
        /// The part of it that was owed back to the customer, and does not become due again.
        credited: Money,
    },
    /// Follows `StockBackordered`: these SKUs wait for new stock, and all others are held.
    LinesQueued {
        /// The SKUs that wait, sorted.
        skus: Vec<String>,
    },
    /// Staff want the remaining units shipped, although the order has refunded or credited all its money.
    RefundAcknowledged,
}

/// The amount that a customer gets back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GivenBack {
    /// The id of the new return, cancellation or refund.
    pub return_id: String,
    /// The returned or cancelled units. Empty for a refund without a return.
    pub items: Vec<Leg>,
    /// The price of the items, before tax and discounts, in minor units.
    pub price: i64,
    /// The money to refund: at most what earlier refunds have left.
    pub refund: Money,
    /// The client's reason.
    pub reason: Option<String>,
}

/// The final status of an order that is being unwound, and the reason for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ending {
    /// Rejected, cancelled or expired.
    pub status: Status,
    /// Why the order ends.
    pub reason: Reason,
}

/// The reason for a rejection, a cancellation or an expiry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Reason {
    /// A stable code for programs: `insufficient-stock`, `payment-declined`, `requested`, …
    #[schema(example = "insufficient-stock")]
    pub code: String,
    /// A text for people.
    pub detail: String,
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
