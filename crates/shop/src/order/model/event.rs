//! The events of an order.
//!
//! The order of variants and fields is the stored format: append, never reorder, and raise the entity's
//! version when a shape changes (src/tests/fixtures/README.md).

use super::{Contact, Details, Ending, Extras, OrderState, ReturnTerms, Reversal, Terms};
use crate::{Money, stock::Leg, timeline::Timeline};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc};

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
