//! The change that each event makes to the state of an order.

use super::{
    Books, Credit, Details, Ending, Event, Fact, Fulfillment, GivenBack, Hold, Item, NOT_HELD, OWED, OrderState,
    PaymentTrack, Receipt, Refund, Reservation, ReservationStatus, Return, ReturnKind, Reversal, Shipping, Status,
    StockTrack, Terms, ledger::EMPTY,
};
use crate::stock::Leg;
use std::{collections::BTreeSet, sync::Arc};

impl OrderState {
    pub(crate) fn apply(&mut self, event: &Event) {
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
            Fact::ReturnRestocked { return_id } => self.shipping.change_return(return_id, |back| back.restocked = true),
            Fact::ReturnRefunded { return_id } => self.refund_becomes(return_id, Refund::Succeeded),
            Fact::RefundDeclined { return_id, reason } => {
                self.refund_becomes(return_id, Refund::Declined);
                self.attention = Some(reason.as_str().into());
            }
            Fact::RefundUnresolved { return_id, reason } => {
                self.refund_becomes(return_id, Refund::Unresolved);
                self.attention = Some(reason.as_str().into());
            }
            Fact::RefundRetried { return_id } => self.change_shipping(|shipping| shipping.retry_refund(return_id)),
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
            Fact::RefundedAtGateway { reference, refund } => {
                self.change_shipping(|shipping| shipping.note_outside(reference, refund.amount(), event.at_ms));
            }
            Fact::RefundReduced { return_id, refund } => {
                self.change_shipping(|shipping| shipping.reduce_refund(return_id, refund.amount()));
            }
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
            Fact::FulfillmentUndone { fulfillment_id } => {
                self.change_shipping(|shipping| shipping.undo_fulfillment(fulfillment_id));
            }
            Fact::ChargedBack { amount } => self.books_mut().charged_back = Some(amount.amount()),
            Fact::Credited { amount, reason } => {
                self.books_mut().add_credit(Credit { amount: *amount, reason: reason.clone(), at_ms: event.at_ms });
                self.look_after_refunds();
            }
            Fact::PaymentUndone { payment_id, credited, .. } => {
                self.books_mut().undo_receipt(payment_id, credited.amount());
                self.look_after_refunds();
            }
            Fact::RefundAcknowledged => self.books_mut().is_refund_acknowledged = true,
            // Only the history and the webhooks need them.
            Fact::RefundedOutside { .. } | Fact::ShippingEnded => {}
            Fact::TrackingCorrected { fulfillment_id, tracking } => {
                self.shipping.correct_tracking(fulfillment_id, tracking.clone())
            }
        }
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

    pub(crate) fn take_terms(&mut self, terms: &Terms) {
        let Some(details) = self.details.clone() else { return };
        let lines = terms.unstocked.iter().filter_map(|at| details.items.get(*at));
        let unstocked: BTreeSet<_> = lines.map(|item| &item.sku).collect();
        self.reservations.sort_by_key(|leg| unstocked.contains(&leg.sku));
        let books = self.books_mut();
        books.terms = terms.clone();
        books.unstocked_legs = unstocked.len();
    }

    /// An order with books has extras with one name for each line, like the state that is read from its bytes.
    fn books_mut(&mut self) -> &mut Books {
        if self.books.is_none() {
            let lines = self.line_count();
            let extras = self.extras.get_or_insert_default();
            if extras.names.len() != lines {
                Arc::make_mut(extras).names.resize(lines, None);
            }
        }
        self.books.get_or_insert_with(|| Box::new(EMPTY.clone()))
    }

    /// Every leg is held.
    fn reserved(&mut self, now_ms: u64) {
        self.stock = StockTrack::Held;
        self.mark_all(ReservationStatus::Held);
        if matches!(self.status, Status::Pending | Status::Backordered) && self.ending.is_none() {
            self.status = Status::Reserved;
            self.payment = PaymentTrack::Authorizing;
            let time = self.details.as_ref().filter(|details| details.backorder);
            self.due_ms = time.map(|details| now_ms.saturating_add(details.reservation_ttl_ms()));
        }
    }

    fn leg_waits(&mut self, done: usize) {
        self.stock = StockTrack::Waiting;
        self.mark_held(done);
        if let Some(leg) = self.reservations.get_mut(done) {
            leg.status = ReservationStatus::Backordered;
        }
        if self.status == Status::Pending && self.ending.is_none() {
            self.status = Status::Backordered;
        }
    }

    fn lines_wait(&mut self, skus: &[String]) {
        for leg in &mut self.reservations {
            let waits = skus.binary_search(&leg.sku).is_ok();
            leg.status = if waits { ReservationStatus::Backordered } else { ReservationStatus::Held };
        }
    }

    fn leg_served(&mut self, done: usize, now_ms: u64) {
        for (at, leg) in self.reservations.iter_mut().enumerate().take(done + 1) {
            if at == done || leg.status != ReservationStatus::Backordered {
                leg.status = ReservationStatus::Held;
            }
        }
        let has_leg = |status| self.stocked().iter().any(|leg| leg.status == status);
        if has_leg(ReservationStatus::Backordered) {
            self.stock = StockTrack::Waiting;
        } else if !has_leg(ReservationStatus::Requested) {
            self.reserved(now_ms);
        } else if self.ending.is_some() {
            // The order is being unwound: the legs that it holds are returned.
            self.stock = StockTrack::Held;
        } else {
            self.stock = StockTrack::Reserving;
        }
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

    fn mark_all(&mut self, status: ReservationStatus) {
        self.reservations.iter_mut().for_each(|reservation| reservation.status = status);
    }

    fn mark_held(&mut self, legs: usize) {
        self.reservations.iter_mut().take(legs).for_each(|leg| leg.status = ReservationStatus::Held);
    }

    fn need_attention(&mut self, reason: &str) {
        self.status = Status::NeedsAttention;
        self.payment = PaymentTrack::Unknown;
        self.attention = Some(reason.into());
    }

    fn lose_dispute(&mut self) {
        self.hold = Some(Hold::Lost);
        if self.ending.is_none() {
            self.attention = self.dispute_attention().map(Into::into);
            self.look_after_refunds();
        }
    }

    fn close_dispute(&mut self) {
        self.hold = Some(Hold::Closed);
        let is_unresolved = self.ending.is_none() && self.payment == PaymentTrack::Unknown;
        self.attention = is_unresolved.then(|| "the gateway does not report the outcome of a refund".into());
        self.look_after_refunds();
    }

    fn fulfilled(&mut self, items: &[Leg], tracking: Option<&str>, at_ms: u64) {
        let lines = self.lines(items);
        self.shipping.fulfillments.push(Fulfillment { lines, tracking: tracking.map(str::to_owned), at_ms });
        self.status = self.shipping_status();
    }

    pub(super) fn give_back(&mut self, kind: ReturnKind, given: &GivenBack, at_ms: u64) {
        let amount = given.refund.amount();
        self.shipping.returns.push(Return {
            kind,
            lines: self.lines(&given.items),
            price: given.price,
            amount,
            // Free items need no refund.
            refund: if amount == 0 { Refund::Succeeded } else { Refund::Pending },
            tries: 1,
            restocked: given.items.is_empty(),
            reason: given.reason.clone(),
            at_ms,
        });
        self.look_after_refunds();
    }

    fn refund_becomes(&mut self, return_id: &str, refund: Refund) {
        self.change_shipping(|shipping| shipping.change_return(return_id, |back| back.refund = refund));
    }

    fn change_shipping(&mut self, change: impl FnOnce(&mut Shipping)) {
        change(&mut self.shipping);
        self.look_after_refunds();
    }

    /// Updates the status, the payment and the attention message to match the refunds and a dispute.
    fn look_after_refunds(&mut self) {
        if self.ending.is_some() {
            // The order is being unwound, which reverses the whole payment.
            return;
        }
        let stuck = self.shipping.has_stuck_refund();
        let total = self.total();
        self.payment = match self.shipping.refunded() {
            _ if self.is_external() => self.external_track(),
            _ if stuck => PaymentTrack::Unknown,
            _ if self.shipping.is_refunding() => PaymentTrack::Refunding,
            _ if total == 0 => PaymentTrack::NotRequired,
            all if all >= total => PaymentTrack::Refunded,
            0 => PaymentTrack::Captured,
            _ => PaymentTrack::PartiallyRefunded,
        };
        self.status =
            if stuck || self.dispute_attention().is_some() { Status::NeedsAttention } else { self.shipping_status() };
        if !stuck {
            self.attention = self.dispute_attention().map(Into::into);
        }
    }
}
