//! The personal data in the state and the events of an order.
//!
//! The customer's id, the contact, the payment method, the payer, the metadata, tracking numbers and free texts go.
//! Items, adjustments, their names, and all amounts, statuses and times stay. A redacted order can still be shipped,
//! cancelled and refunded.

use super::{Attention, Contact, Details, Ending, Extras, Fact, Hold, OrderState, REQUESTED, Status};
use crate::{
    erasure::{REDACTED, redact_reason},
    gateway::cards,
    payment::Payer,
};
use std::sync::Arc;

/// The reason why the order refuses to lose its personal data. Only the caller knows if it must wait for shipments.
pub(crate) fn obstacle(state: &OrderState) -> Option<&'static str> {
    match state.status {
        Status::Backordered => Some("the order waits for stock"),
        Status::NeedsAttention => Some("the order needs attention"),
        status if !status.is_settled() => Some("the order waits for its stock or its payment"),
        _ if state.shipping.is_refunding() || state.is_restocking() => Some("a return or refund is in progress"),
        _ if state.due() > 0 => Some("the order waits for its payment"),
        _ => None,
    }
}

pub(crate) fn redact(state: &mut OrderState, now_ms: u64) {
    state.details.iter_mut().for_each(redact_details);
    state.extras.iter_mut().for_each(redact_extras);
    state.ending.iter_mut().for_each(Ending::redact);
    state.attention = state.attention.take().map(|Attention { mut text, .. }| {
        redact_reason(&mut text);
        Attention::from(text)
    });
    state.hold = state.hold.take().map(|hold| {
        let mut text = String::from(hold);
        redact_reason(&mut text);
        Hold::from(text)
    });
    state.shipping.fulfillments.iter_mut().for_each(|parcel| parcel.tracking = None);
    state.shipping.returns.iter_mut().filter(|back| !back.is_outside()).for_each(|back| back.reason = None);
    if let Some(books) = &mut state.books {
        books.receipts.iter_mut().for_each(|receipt| receipt.reference = None);
        books.credits.iter_mut().for_each(|credit| credit.reason = None);
    }
    state.updated_at_ms = now_ms;
    state.redacted_at_ms = Some(now_ms);
}

impl Fact {
    /// Drops the texts that clients send with a shipment, a return or a cancellation.
    pub(crate) fn drop_client_texts(&mut self) {
        match self {
            Self::Fulfilled { tracking, .. } | Self::TrackingCorrected { tracking, .. } => *tracking = None,
            Self::Returned(given)
            | Self::ReturnedWith(given, _)
            | Self::RestCancelled(given)
            | Self::RestWrittenOff(given)
            | Self::RefundRequested(given) => given.reason = None,
            Self::PaymentRecorded { reference, .. } => *reference = None,
            Self::Credited { reason, .. } => *reason = None,
            Self::CompensationStarted { ending } => ending.redact(),
            _ => {}
        }
    }

    /// Names every fact, so that a new one cannot keep personal data unnoticed.
    pub(crate) fn redact(&mut self) {
        match self {
            Self::Placed(details) => redact_details(details),
            Self::PlacedWith(details, extras) | Self::PlacedOnTerms(details, extras, _) => {
                redact_details(details);
                redact_extras(extras);
            }
            Self::Updated { contact, metadata } => {
                **contact = Contact::default();
                metadata.clear();
            }
            Self::Fulfilled { .. }
            | Self::TrackingCorrected { .. }
            | Self::Returned(_)
            | Self::ReturnedWith(..)
            | Self::RestCancelled(_)
            | Self::RestWrittenOff(_)
            | Self::PaymentRecorded { .. }
            | Self::Credited { .. }
            | Self::RefundRequested(_)
            | Self::CompensationStarted { .. } => self.drop_client_texts(),
            Self::PaymentDeclined { reason }
            | Self::CaptureDeclined { reason }
            | Self::AttentionNeeded { reason }
            | Self::RefundDeclined { reason, .. }
            | Self::RefundUnresolved { reason, .. }
            | Self::ReversalFailed { reason, .. } => redact_reason(reason),
            Self::DisputeChanged { attention } => attention.iter_mut().for_each(redact_reason),
            Self::StockReserved
            | Self::StockRefused { .. }
            | Self::PaymentAuthorized
            | Self::StockCommitted
            | Self::PaymentCaptured
            | Self::UndoStarted
            | Self::StockUndone
            | Self::ReversalStarted
            | Self::PaymentReversed { .. }
            | Self::CompensationResumed
            | Self::Ended
            | Self::StockBackordered { .. }
            | Self::LinesQueued { .. }
            | Self::BackorderServed { .. }
            | Self::ReturnRestocked { .. }
            | Self::ReturnRefunded { .. }
            | Self::RefundRetried { .. }
            | Self::PaymentActionRequired
            | Self::PaymentNotRequired
            | Self::CommitRefused { .. }
            | Self::ReservationExpired { .. }
            | Self::PaymentProcessing
            | Self::RefundedAtGateway { .. }
            | Self::RefundReduced { .. }
            | Self::RefundTotalChanged { .. }
            | Self::DisputeLost
            | Self::DisputeClosed
            | Self::ReversalSkipped
            | Self::PaymentDeferred
            | Self::DueLowered { .. }
            | Self::RefundOwed { .. }
            | Self::RefundedOutside { .. }
            | Self::RefundChosen { .. }
            | Self::StockWrittenOff
            | Self::ShippingEnded
            | Self::RefundAcknowledged
            | Self::FulfillmentUndone { .. }
            | Self::ChargedBack { .. }
            | Self::PaymentUndone { .. }
            | Self::Redacted { .. } => {}
        }
    }
}

impl Ending {
    /// The texts of the other endings are the shop's own.
    fn redact(&mut self) {
        let (code, detail) = (self.reason.code.as_str(), &mut self.reason.detail);
        if code == REQUESTED && detail.as_str() != REQUESTED {
            REDACTED.clone_into(detail);
        } else if code.starts_with("payment-") {
            redact_reason(detail);
        }
    }
}

fn redact_details(details: &mut Arc<Details>) {
    let details = Arc::make_mut(details);
    REDACTED.clone_into(&mut details.customer_id);
    // A card of the sandbox belongs to nobody, and only it shows that the order has moved no money.
    if !cards::approves(&details.payment_method) {
        REDACTED.clone_into(&mut details.payment_method);
    }
    details.contact = Contact::default();
    details.metadata.clear();
}

fn redact_extras(extras: &mut Arc<Extras>) {
    Arc::make_mut(extras).payer = Payer::default();
}
