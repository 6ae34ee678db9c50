//! The redaction and the deletion of an order.
//!
//! The customer's id, the contact, the payment method, the payer, the metadata, tracking numbers and free texts go.
//! Items, adjustments, their names, and all amounts, statuses and times stay. A redacted order can still be shipped,
//! cancelled and refunded.

use super::{
    Action, Command, Contact, Details, Ending, Event, Extras, Fact, Order, OrderState, Rejection, Status, StockTrack,
    attention::{Attention, Hold},
    saga::Saga,
    shipping::fulfillment_id,
};
use crate::{
    erasure::{Personal, REDACTED, redact_reason},
    payment::Payer,
    timeline::{Folded, Timeline},
};
use quorate_entity::Effect;
use std::sync::Arc;

/// The code of a cancellation by a client, and its text if the client gives none.
pub(super) const REQUESTED: &str = "requested";

impl Folded for Order {
    fn timeline(event: &Event) -> Option<&Timeline> {
        match &event.fact {
            Fact::Redacted { timeline, .. } => Some(timeline),
            _ => None,
        }
    }
}

impl Personal for Order {
    fn redacted_at_ms(state: &OrderState) -> Option<u64> {
        state.redacted_at_ms
    }

    fn obstacle(state: &OrderState, unshipped: bool) -> Option<&'static str> {
        state.obstacle().or_else(|| (!unshipped && state.is_to_ship()).then_some("the order has units left to ship"))
    }

    fn redact_event(event: &mut Event) {
        event.fact.redact();
    }

    fn redact_command(timeline: Timeline) -> Command {
        Command::Redact(timeline)
    }
}

impl Saga<'_> {
    pub(super) fn redact(&mut self, timeline: Timeline) -> Result<(), Rejection> {
        if self.state.redacted_at_ms.is_some() {
            return Ok(());
        }
        self.require_settled()?;
        let mut state = self.state.clone();
        state.redact(self.context.now_ms);
        self.emit(Fact::Redacted { timeline, state: Box::new(state) });
        self.effect(Effect::forget_history());
        Ok(())
    }

    pub(super) fn delete(&mut self) -> Result<(), Rejection> {
        if self.state.details.is_none() {
            return Ok(());
        }
        self.require_settled()?;
        // The unshipped units of a stock are the sum of those of its orders.
        let state = &self.state;
        let left = if state.stock == StockTrack::Committed { state.left_to_fulfill() } else { Vec::new() };
        let unshipped = self.choose(Action::Fulfill, Vec::new(), &left)?;
        let parcel = fulfillment_id(self.context.id, state.shipping.fulfillments.len());
        self.clear_shelves(&parcel, &unshipped);
        self.effect(Effect::erase());
        Ok(())
    }

    fn require_settled(&self) -> Result<(), Rejection> {
        match self.state.obstacle() {
            Some(obstacle) => Err(Rejection::Invalid { detail: obstacle.to_owned() }),
            None => Ok(()),
        }
    }
}

impl OrderState {
    /// The reason why the order refuses to lose its personal data. Only the caller knows if it must wait for shipments.
    fn obstacle(&self) -> Option<&'static str> {
        match self.status {
            Status::Backordered => Some("the order waits for stock"),
            Status::NeedsAttention => Some("the order needs attention"),
            status if !status.is_settled() => Some("the order waits for its stock or its payment"),
            _ if self.shipping.is_refunding() || self.is_restocking() => Some("a return or refund is in progress"),
            _ if self.due() > 0 => Some("the order waits for its payment"),
            _ => None,
        }
    }

    fn redact(&mut self, now_ms: u64) {
        self.details.iter_mut().for_each(redact_details);
        self.extras.iter_mut().for_each(redact_extras);
        self.ending.iter_mut().for_each(Ending::redact);
        self.attention = self.attention.take().map(|Attention { mut text, .. }| {
            redact_reason(&mut text);
            Attention::from(text)
        });
        self.hold = self.hold.take().map(|hold| {
            let mut text = String::from(hold);
            redact_reason(&mut text);
            Hold::from(text)
        });
        self.shipping.fulfillments.iter_mut().for_each(|parcel| parcel.tracking = None);
        self.shipping.returns.iter_mut().filter(|back| !back.is_outside()).for_each(|back| back.reason = None);
        if let Some(books) = &mut self.books {
            books.receipts.iter_mut().for_each(|receipt| receipt.reference = None);
            books.credits.iter_mut().for_each(|credit| credit.reason = None);
        }
        self.updated_at_ms = now_ms;
        self.redacted_at_ms = Some(now_ms);
    }
}

impl Fact {
    /// Drops the texts that clients send with a shipment, a return or a cancellation.
    pub(super) fn drop_client_texts(&mut self) {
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
    fn redact(&mut self) {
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
    REDACTED.clone_into(&mut details.payment_method);
    details.contact = Contact::default();
    details.metadata.clear();
}

fn redact_extras(extras: &mut Arc<Extras>) {
    Arc::make_mut(extras).payer = Payer::default();
}
