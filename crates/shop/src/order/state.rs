//! The state of an order, and how each event changes it.

use super::{
    Adjustment, Contact, Ending, Event, Extras, Fact, Item, Refund, ReturnKind, Reversal, Shipping, Status,
    attention::{Attention, Hold},
    backorder::NOT_HELD,
    books::Books,
    external::{Credit, OWED, Receipt},
};
use crate::{
    Money,
    stock::{Leg, Owner, Route, Undo, UndoLeg},
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc};
use utoipa::ToSchema;

/// The state of an order. `stored` has its encoding.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OrderState {
    /// Absent while the order is not placed.
    pub details: Option<Arc<Details>>,
    /// `None` if the order was placed without extras, and has no books.
    pub extras: Option<Arc<Extras>>,
    /// The order's position in its state machine.
    pub status: Status,
    /// The progress of its stock, over all SKUs.
    pub stock: StockTrack,
    /// The status of its payment, as the order knows it.
    pub payment: PaymentTrack,
    /// One per SKU, sorted by SKU. Those without a stock come last.
    pub reservations: Vec<Reservation>,
    /// The final status and its reason, once the order is being unwound.
    pub ending: Option<Ending>,
    /// The latest reason why it needs attention.
    pub attention: Option<Attention>,
    pub(crate) hold: Option<Hold>,
    /// Fulfillments and returns.
    pub shipping: Shipping,
    /// The indexes of the returns whose items stay out of stock.
    pub written_off: Vec<usize>,
    /// The index of the return that refunds the shipping.
    pub shipping_refund: Option<usize>,
    /// The payment's own sum of refunds in minor units, once it has reported one to an order that is unwound.
    pub reported_refunds: Option<i64>,
    /// `None` until an event writes to them. Most orders have none.
    pub(crate) books: Option<Box<Books>>,
    /// The deadline for the customer's confirmation, for an order that can be backordered; `None` while it waits for stock.
    pub due_ms: Option<u64>,
    /// The time of the latest event, in milliseconds since the epoch.
    pub updated_at_ms: u64,
    /// The time at which the personal data was dropped, in milliseconds since the epoch.
    pub redacted_at_ms: Option<u64>,
}

/// The order as it was placed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Details {
    /// [`super::number`]
    pub number: String,
    /// The client's own id for the customer.
    pub customer_id: String,
    /// As ordered; the same SKU may be on several lines.
    pub items: Vec<Item>,
    /// Shipping, tax and discounts.
    pub adjustments: Vec<Adjustment>,
    /// The amount to charge: items plus shipping and tax, minus discounts.
    pub total: Money,
    /// The gateway's id of the payment method. May be empty if the total is 0.
    pub payment_method: String,
    /// True if the order may wait for stock.
    pub backorder: bool,
    /// The customer's e-mail address and postal addresses. An update can change them.
    pub contact: Contact,
    /// The client's own keys and values. An update can change them.
    pub metadata: BTreeMap<String, String>,
    /// When the order was placed, in milliseconds since the epoch.
    pub created_at_ms: u64,
    /// When a customer must have confirmed the payment at the latest. An order that can be backordered gets the same time
    /// again once all its stock is held.
    pub reserved_until_ms: u64,
}

/// The state of the order's stock.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StockTrack {
    /// The order waits for the stocks to answer its reservation.
    #[default]
    Reserving,
    /// Units are held, but not sold yet.
    Held,
    /// The units are sold.
    Committed,
    /// The order waits for the stocks to take its units back.
    Undoing,
    /// No stock is held or committed.
    Clear,
    /// At least one leg waits for new stock.
    Waiting,
}

/// The state of the order's payment.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum PaymentTrack {
    /// Not requested yet. An order that is paid outside the gateway stays so while money is due, and its JSON has `due`.
    #[default]
    Pending,
    /// The charge was requested and has no result yet.
    Authorizing,
    /// The amount is authorized, but not captured yet.
    Authorized,
    /// The customer has paid the total.
    Captured,
    /// The payment is being voided or refunded, because the order was cancelled or has expired.
    Reversing,
    /// The outcome is unknown, or the money cannot be returned.
    Unknown,
    /// The charge was declined.
    Declined,
    /// The payment was cancelled before any money was captured.
    Voided,
    /// The whole total went back to the customer.
    Refunded,
    /// The authorization expired before the capture.
    AuthorizationExpired,
    /// A refund for a return is in progress.
    Refunding,
    /// A part of the total went back to the customer.
    PartiallyRefunded,
    /// The customer must confirm the payment.
    RequiresAction,
    /// The order costs nothing.
    NotRequired,
}

/// The reservation of one SKU. The stock has not granted it yet while it is `Requested`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reservation {
    /// The id of the stock item.
    pub sku: String,
    /// Number of units, summed over the lines of this SKU.
    pub quantity: u32,
    /// The status of the reservation, as the order knows it.
    pub status: ReservationStatus,
}

/// The status of an order's reservation of one SKU.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ReservationStatus {
    /// Not granted yet.
    Requested,
    /// The units are set aside for the order.
    Held,
    /// The units are sold.
    Committed,
    /// The units went back to stock, because the order was cancelled or rejected.
    Released,
    /// The units went back to stock, because the order was not paid in time.
    Expired,
    /// Waits for new stock.
    Backordered,
}

impl PaymentTrack {
    /// True if no money is held or captured, and none will be.
    pub fn is_clear(self) -> bool {
        use PaymentTrack::{AuthorizationExpired, Declined, NotRequired, Pending, Refunded, Voided};
        matches!(self, Pending | Declined | Voided | Refunded | AuthorizationExpired | NotRequired)
    }
}

impl OrderState {
    pub(super) fn apply(&mut self, event: &Event) {
        self.updated_at_ms = event.at_ms;
        match &event.fact {
            Fact::Placed(details) => self.place(details),
            Fact::StockReserved => self.reserved(event.at_ms),
            Fact::StockRefused { done, ending } => {
                self.stock_refused(usize::from(*done), ending);
                // If the order was cancelled first, that stays the reason.
                self.ending.get_or_insert_with(|| ending.clone());
            }
            Fact::PaymentAuthorized => {
                self.status = Status::Authorized;
                self.payment = PaymentTrack::Authorized;
            }
            Fact::StockCommitted => {
                self.stock = StockTrack::Committed;
                self.mark_all(ReservationStatus::Committed);
                if self.payment == PaymentTrack::NotRequired || self.is_external() {
                    self.status = Status::Confirmed;
                }
            }
            Fact::PaymentCaptured => {
                self.status = Status::Confirmed;
                self.payment = PaymentTrack::Captured;
            }
            Fact::PaymentDeclined { .. } => self.payment = PaymentTrack::Declined,
            Fact::CompensationStarted { ending } => {
                self.status = Status::Compensating;
                self.ending = Some(ending.clone());
            }
            Fact::UndoStarted => self.stock = StockTrack::Undoing,
            Fact::StockUndone => self.undone(),
            Fact::ReversalStarted => self.payment = PaymentTrack::Reversing,
            Fact::PaymentReversed { outcome } => {
                self.payment = match outcome {
                    Reversal::Voided => PaymentTrack::Voided,
                    Reversal::Refunded => PaymentTrack::Refunded,
                    Reversal::Declined => PaymentTrack::Declined,
                    Reversal::AuthorizationExpired => PaymentTrack::AuthorizationExpired,
                }
            }
            Fact::AttentionNeeded { reason } => self.need_attention(reason),
            Fact::CompensationResumed => {
                self.status = Status::Compensating;
                self.attention = None;
            }
            Fact::Ended => self.status = self.ending.as_ref().map_or(Status::Cancelled, |e| e.status),
            Fact::StockBackordered { done, .. } => self.leg_waits(usize::from(*done)),
            Fact::LinesQueued { skus } => self.lines_wait(skus),
            Fact::BackorderServed { done, .. } => self.leg_served(usize::from(*done), event.at_ms),
            Fact::Fulfilled { items, tracking } => self.fulfilled(items, tracking.as_deref(), event.at_ms),
            Fact::Returned(given) => self.give_back(ReturnKind::Return, given, event.at_ms),
            Fact::RestCancelled(given) => self.give_back(ReturnKind::Cancellation, given, event.at_ms),
            Fact::RefundRequested(given) => self.give_back(ReturnKind::Refund, given, event.at_ms),
            Fact::ReturnRestocked { return_id } => self.change_return(return_id, |back| back.restocked = true),
            Fact::ReturnRefunded { return_id } => self.refund_becomes(return_id, Refund::Succeeded),
            Fact::RefundDeclined { return_id, reason } => {
                self.refund_becomes(return_id, Refund::Declined);
                self.attention = Some(reason.as_str().into());
            }
            Fact::RefundUnresolved { return_id, reason } => {
                self.refund_becomes(return_id, Refund::Unresolved);
                self.attention = Some(reason.as_str().into());
            }
            Fact::RefundRetried { return_id } => self.retry_refund(return_id),
            Fact::PaymentActionRequired => self.payment = PaymentTrack::RequiresAction,
            Fact::PaymentNotRequired => {
                self.status = Status::Authorized;
                self.payment = PaymentTrack::NotRequired;
            }
            Fact::Updated { contact, metadata } => {
                if let Some(details) = &mut self.details {
                    let details = Arc::make_mut(details);
                    details.contact.clone_from(contact);
                    details.metadata.clone_from(metadata);
                }
            }
            Fact::PlacedWith(details, extras) => {
                self.place(details);
                self.extras = Some(Arc::clone(extras));
            }
            Fact::ReturnedWith(given, terms) => {
                let at = self.shipping.returns.len();
                self.written_off.extend((!terms.restock).then_some(at));
                self.shipping_refund = self.shipping_refund.or(terms.refund_shipping.then_some(at));
                self.give_back(ReturnKind::Return, given, event.at_ms);
            }
            Fact::ReversalFailed { refunded, reason } => {
                self.reported_refunds = Some(*refunded);
                self.need_attention(reason);
            }
            Fact::DisputeChanged { attention } => {
                self.hold = attention.clone().map(Hold::from);
                self.look_after_refunds();
            }
            Fact::CaptureDeclined { .. } => self.payment = PaymentTrack::Authorized,
            Fact::CommitRefused { done } => {
                let mut legs = self.reservations.iter_mut();
                legs.by_ref().take(usize::from(*done)).for_each(|leg| leg.status = ReservationStatus::Committed);
                legs.take(1).for_each(|leg| leg.status = ReservationStatus::Expired);
            }
            Fact::ReservationExpired { sku } => {
                let expired = self.reservations.iter_mut().filter(|leg| leg.sku == *sku);
                expired.for_each(|leg| leg.status = ReservationStatus::Expired);
            }
            Fact::Redacted { state, .. } => self.clone_from(state),
            Fact::PaymentProcessing => self.payment = PaymentTrack::Authorizing,
            Fact::RefundedAtGateway { reference, refund } => self.note_outside(reference, refund.amount(), event.at_ms),
            Fact::RefundReduced { return_id, refund } => self.reduce_refund(return_id, refund.amount()),
            Fact::RefundTotalChanged { refunded } => self.reported_refunds = Some(*refunded),
            Fact::DisputeLost => self.lose_dispute(),
            Fact::DisputeClosed => self.close_dispute(),
            Fact::ReversalSkipped => {
                self.payment =
                    if self.refunded() > 0 { PaymentTrack::PartiallyRefunded } else { PaymentTrack::Captured };
            }
            Fact::PlacedOnTerms(details, extras, terms) => {
                self.place(details);
                self.extras = Some(Arc::clone(extras));
                self.take_terms(terms);
            }
            Fact::PaymentDeferred => {
                self.status = Status::Authorized;
                self.payment = PaymentTrack::Pending;
            }
            Fact::PaymentRecorded { amount, reference } => {
                let receipt = Receipt { amount: *amount, reference: reference.clone(), at_ms: event.at_ms };
                self.books_mut().receipts.push(receipt);
                self.look_after_refunds();
            }
            Fact::DueLowered { amount } => self.books_mut().waived += amount.amount(),
            Fact::RefundOwed { return_id } => {
                self.refund_becomes(return_id, Refund::Declined);
                self.attention = Some(OWED.into());
            }
            Fact::RefundChosen { withheld } => self.books_mut().withheld += withheld,
            Fact::RestWrittenOff(given) => {
                self.written_off.push(self.shipping.returns.len());
                self.give_back(ReturnKind::Cancellation, given, event.at_ms);
            }
            Fact::StockWrittenOff => {
                self.stock = StockTrack::Clear;
                self.mark_all(ReservationStatus::Committed);
            }
            Fact::FulfillmentUndone { fulfillment_id } => self.undo_fulfillment(fulfillment_id),
            Fact::ChargedBack { amount } => self.books_mut().charged_back = Some(amount.amount()),
            Fact::Credited { amount, reason } => {
                self.add_credit(Credit { amount: *amount, reason: reason.clone(), at_ms: event.at_ms });
            }
            Fact::PaymentUndone { payment_id, credited, .. } => self.undo_receipt(payment_id, credited.amount()),
            Fact::RefundAcknowledged => self.books_mut().is_refund_acknowledged = true,
            // Only the history and the webhooks need them.
            Fact::RefundedOutside { .. } | Fact::ShippingEnded => {}
            Fact::TrackingCorrected { fulfillment_id, tracking } => {
                self.correct_tracking(fulfillment_id, tracking.clone())
            }
        }
    }

    /// The statuses that can follow for this order: its row of the transition table. An order that needs attention goes
    /// back to where it was.
    pub fn next(&self) -> Vec<Status> {
        match self.status {
            Status::NeedsAttention if self.ending.is_some() => vec![Status::Compensating],
            Status::NeedsAttention => vec![self.shipping_status()],
            status => status.allowed().to_vec(),
        }
    }

    pub(crate) fn line_count(&self) -> usize {
        self.details.as_ref().map_or(0, |details| details.items.len())
    }

    /// True if the order has a payment, or will have one if nothing fails.
    pub(super) fn has_payment(&self) -> bool {
        let is_free = self.details.as_ref().is_some_and(|details| details.total.amount() == 0);
        !is_free && !self.is_external() && (self.payment != PaymentTrack::Pending || self.ending.is_none())
    }

    /// The legs after the first `done`.
    pub(super) fn route_from(&self, order_id: &str, done: u16) -> Route {
        let leg = |r: &Reservation| Leg { sku: r.sku.clone(), quantity: r.quantity };
        let legs = self.stocked().iter().skip(usize::from(done)).map(leg).collect();
        Route { owner: Owner::order(order_id), done, legs }
    }

    /// The chain that undoes every SKU that is held, backordered or committed; `None` if there is none. Units that were
    /// cancelled before are back in stock already.
    pub(super) fn undo(&self, order_id: &str) -> Option<(String, Undo)> {
        let has_cart = self.books().terms.reservation.is_some();
        let leg = |(r, quantity): (&Reservation, u32)| {
            let is_committed = match r.status {
                ReservationStatus::Held | ReservationStatus::Backordered => false,
                ReservationStatus::Committed => true,
                ReservationStatus::Requested if has_cart => false,
                _ => return None,
            };
            (quantity > 0).then(|| UndoLeg { sku: r.sku.clone(), quantity, is_committed })
        };
        let legs: Vec<_> = self.stocked().iter().zip(self.left_to_fulfill()).filter_map(leg).collect();
        let first = legs.first()?.sku.clone();
        Some((first, Undo { owner: Owner::order(order_id), legs }))
    }

    fn stock_refused(&mut self, done: usize, ending: &Ending) {
        if self.books.is_some() {
            // Units from a reservation can be in any leg.
            let has_cart = self.books().terms.reservation.is_some() && ending.reason.code != NOT_HELD;
            self.mark_held(done);
            self.stock = if done > 0 || has_cart { StockTrack::Held } else { StockTrack::Clear };
        } else {
            self.reservations.truncate(done);
            self.mark_all(ReservationStatus::Held);
            self.stock = if done == 0 { StockTrack::Clear } else { StockTrack::Held };
        }
    }

    fn need_attention(&mut self, reason: &str) {
        self.status = Status::NeedsAttention;
        self.payment = PaymentTrack::Unknown;
        self.attention = Some(reason.into());
    }

    fn place(&mut self, details: &Arc<Details>) {
        self.details = Some(Arc::clone(details));
        // Merge and sort the lines: all orders reserve SKUs in the same order.
        let status = ReservationStatus::Requested;
        let reservation = |item: &Item| Reservation { sku: item.sku.clone(), quantity: item.quantity, status };
        self.reservations = details.items.iter().map(reservation).collect();
        self.reservations.sort_unstable_by(|one, other| one.sku.cmp(&other.sku));
        self.reservations.dedup_by(|line, kept| {
            let is_same = line.sku == kept.sku;
            if is_same {
                kept.quantity = kept.quantity.saturating_add(line.quantity);
            }
            is_same
        });
    }

    pub(super) fn mark_all(&mut self, status: ReservationStatus) {
        self.reservations.iter_mut().for_each(|reservation| reservation.status = status);
    }

    fn undone(&mut self) {
        use ReservationStatus::{Backordered, Committed, Expired, Held, Released};
        self.stock = StockTrack::Clear;
        let expires = self.ending.as_ref().is_some_and(|ending| ending.status == Status::Expired);
        for reservation in &mut self.reservations {
            if matches!(reservation.status, Held | Backordered | Committed) {
                reservation.status = if expires { Expired } else { Released };
            }
        }
    }
}
