//! The process manager: decides the commands of an order.
//!
//! Each handler checks that its track waits for the answer, records the fact, and requests the next step.
//! Late and repeated answers change nothing. [`Saga::compensate`] runs after every command. It advances
//! an order that is being unwound as far as the settled tracks allow.

use super::{
    Action, Command, Details, Ending, Event, Extras, Fact, ID_BYTES_MAX, NewOrder, Order, PaymentTrack, Rejection,
    Reply, ReturnTerms, Reversal, State, Status, StockTrack, Update, payment_id, redaction, terms::Terms,
};
use crate::{
    fields::Checks,
    payment::{self, Payment},
    stock::{
        self, Answer, Owner,
        batch::{LEGS_MIN, Work},
    },
};
use quorate_entity::{Context, Decision, Draft, Effect};
use std::sync::Arc;

const KEEP_TIMER: &str = "keep";
/// Time for which the units of a batch stay tentative during the payment. Others who want them wait so long.
const KEEP_AFTER_MS: u64 = 1_000;

pub(super) fn decide(state: &State, command: Command, context: &Context<'_>) -> Decision<Order> {
    let mut saga = Saga { draft: Draft::new(state), context };
    let full_reply = matches!(
        command,
        Command::Place(_)
            | Command::PlaceWith(..)
            | Command::ReturnWith { .. }
            | Command::CancelItems { .. }
            | Command::Cancel { .. }
            | Command::Fulfill { .. }
            | Command::Return { .. }
            | Command::Refund { .. }
            | Command::Update(_)
            | Command::CorrectTracking { .. }
            | Command::PlaceOnTerms(..)
            | Command::CancelWith { .. }
            | Command::ReturnFor { .. }
            | Command::Resolve(_)
            | Command::RecordPayment { .. }
            | Command::UndoFulfillment { .. }
    );
    if let Err(rejection) = saga.handle(command) {
        return Decision::Reject(rejection);
    }
    saga.compensate();
    if full_reply {
        let after = Box::new(std::mem::take(&mut saga.draft.state));
        saga.draft.accept(Reply::Order(after))
    } else {
        saga.draft.accept(Reply::Ack)
    }
}

pub(super) struct Saga<'a> {
    pub draft: Draft<Order>,
    pub context: &'a Context<'a>,
}

impl Saga<'_> {
    fn handle(&mut self, command: Command) -> Result<(), Rejection> {
        match command {
            Command::Delete => return self.delete(),
            Command::Place(order) => return self.place(*order, None, None),
            Command::PlaceWith(order, extras) => return self.place(*order, Some(*extras), None),
            Command::PlaceOnTerms(order, extras, terms) => return self.place(*order, Some(*extras), Some(terms)),
            // A reconciliation records the payments of orders that a restore has undone.
            Command::PaymentCaptured
            | Command::PaymentDeclined { .. }
            | Command::RefundChanged { .. }
            | Command::DisputeChanged { .. }
            | Command::DisputeLost { .. }
            | Command::ChargedBack { .. }
            | Command::KeepStock
                if self.draft.state.details.is_none() => {}
            _ if self.draft.state.details.is_none() => return Err(Rejection::NotFound),
            Command::CancelItems { items, reason } => return self.cancel_items(items, reason, true),
            Command::CancelWith { items, reason, restock, strict } => {
                let before = self.draft.state.goods_status();
                if strict || !restock || !items.is_empty() {
                    self.cancel_items(items, reason, restock)?;
                } else {
                    self.cancel(reason)?;
                }
                self.announce_end_of_shipping(before);
            }
            Command::Resolve(action) => {
                let before = self.draft.state.goods_status();
                self.resolve(action)?;
                self.announce_end_of_shipping(before);
            }
            Command::ReturnFor { items, reason, terms, refund } => {
                return self.take_back(items, reason, terms, Some(refund));
            }
            Command::RecordPayment { amount, reference } => return self.record_payment(amount, reference),
            Command::UndoFulfillment { fulfillment_id } => return self.undo_fulfillment(fulfillment_id),
            Command::ReservationNotHeld { detail } => self.reservation_not_held(detail),
            Command::KeepStock => self.keep_stock(),
            Command::ChargedBack { amount, refunded } => self.dispute_lost(Some(amount), refunded),
            Command::Cancel { reason } => return self.cancel(reason),
            Command::Stock(answer) => self.stock_answered(answer),
            Command::PaymentDeclined { reason } => self.payment_declined(reason),
            Command::PaymentCaptured => self.payment_captured(),
            Command::PaymentReversed { outcome } => self.payment_reversed(outcome),
            Command::PaymentUnresolved { reason } => self.payment_unresolved(reason),
            Command::ReservationDue => self.reservation_due(),
            Command::Fulfill { items, tracking } => return self.fulfill(items, tracking),
            Command::Return { items, reason } => return self.take_back(items, reason, ReturnTerms::USUAL, None),
            Command::ReturnWith { items, reason, terms } => return self.take_back(items, reason, terms, None),
            Command::Refund { amount, reason } => return self.refund(amount, reason),
            Command::Update(update) => return self.update(*update),
            Command::Redact(timeline) => return self.redact(timeline),
            Command::ReturnRestocked { return_id } => self.return_restocked(return_id),
            Command::RefundSettled { refund_id, outcome } => self.refund_settled(&refund_id, outcome),
            Command::RefundFailedLate { refund_id, reason } => self.refund_failed_late(refund_id, reason),
            Command::DisputeChanged { needs_attention, reason } => {
                self.dispute_changed(needs_attention.then_some(reason));
            }
            Command::PaymentActionRequired => self.await_customer(&Command::ReservationDue),
            Command::PaymentAwaitsCustomer => self.await_customer(&Command::ConfirmationDue),
            Command::ConfirmationDue => self.confirmation_due(),
            Command::PaymentProcessing => self.payment_processing(),
            Command::RefundChanged { change, refunded } => self.refund_changed(change, refunded),
            Command::DisputeLost { refunded } => self.dispute_lost(None, refunded),
            Command::CorrectTracking { fulfillment_id, tracking } => {
                return self.correct_tracking(fulfillment_id, tracking);
            }
        }
        Ok(())
    }

    fn stock_answered(&mut self, answer: Answer) {
        match answer {
            Answer::Reserved => self.stock_reserved(),
            Answer::Refused { done, sku, refusal } => {
                let ending = Ending::refused(&sku, &refusal);
                self.stock_settles(StockTrack::Reserving, Fact::StockRefused { done, ending });
            }
            Answer::Undone => {
                self.stock_settles(StockTrack::Undoing, Fact::StockUndone);
            }
            Answer::Backordered { done, sku } => self.stock_backordered(done, sku),
            Answer::Served { done, sku } => self.backorder_served(done, sku),
        }
    }

    fn place(&mut self, order: NewOrder, extras: Option<Extras>, terms: Option<Box<Terms>>) -> Result<(), Rejection> {
        if self.draft.state.details.is_some() {
            return Err(Rejection::AlreadyExists);
        }
        if self.context.id.len() > ID_BYTES_MAX {
            return Err(Rejection::Invalid { detail: format!("an order id has at most {ID_BYTES_MAX} bytes") });
        }
        if extras.as_ref().is_some_and(|extras| extras.annex_text().is_some()) {
            return Err(Rejection::Invalid { detail: "the name of a line has a control character".to_owned() });
        }
        let now_ms = self.context.now_ms;
        let targets = extras.as_ref().map_or(&[][..], |extras| &extras.targets);
        let details = order.into_details(targets, self.context.id, now_ms);
        let details = Arc::new(details.map_err(|detail| Rejection::Invalid { detail })?);
        self.emit(match (extras, terms) {
            (None, _) => Fact::Placed(details),
            (Some(extras), None) => Fact::PlacedWith(details, Arc::new(extras)),
            (Some(extras), Some(terms)) => Fact::PlacedOnTerms(details, Arc::new(extras), terms),
        });
        self.reserve_from(0);
        Ok(())
    }

    /// Checks that a client can request `action` now.
    pub(super) fn may(&self, action: Action) -> Result<(), Rejection> {
        let state = &self.draft.state;
        // Trouble with a refund stops no goods. A dispute stops shipments, because they may not be paid.
        let status = match action {
            Action::Fulfill if state.dispute_attention().is_none() => state.goods_status(),
            Action::Return => state.goods_status(),
            _ => state.status,
        };
        if action.allowed_in().contains(&status) {
            return Ok(());
        }
        Err(Rejection::IllegalTransition { action, from: state.status, allowed: state.next() })
    }

    fn update(&mut self, update: Update) -> Result<(), Rejection> {
        if self.draft.state.later.redacted_at_ms.is_some() {
            return Err(Rejection::Invalid { detail: redaction::NO_UPDATES.to_owned() });
        }
        let details = self.details().ok_or(Rejection::NotFound)?;
        let (mut contact, mut metadata) = (details.contact.clone(), details.metadata.clone());
        let Update { email, shipping_address, billing_address, metadata: changes } = update;
        contact.email = email.unwrap_or(contact.email);
        contact.shipping_address = shipping_address.unwrap_or(contact.shipping_address);
        contact.billing_address = billing_address.unwrap_or(contact.billing_address);
        for (key, value) in changes {
            match value {
                Some(value) => _ = metadata.insert(key, value),
                None => _ = metadata.remove(&key),
            }
        }
        // The limits hold for all members together.
        let mut checks = Checks::default();
        checks.metadata(&metadata);
        checks.finish(()).map_err(|errors| Rejection::Invalid { detail: errors[0].to_string() })?;
        if (&contact, &metadata) != (&details.contact, &details.metadata) {
            self.emit(Fact::Updated { contact: Box::new(contact), metadata });
        }
        Ok(())
    }

    pub(super) fn stock_reserved(&mut self) {
        if self.stock_settles(StockTrack::Reserving, Fact::StockReserved) {
            self.begin_payment();
        }
    }

    /// Requests the payment, if all stock is held and the order is not being unwound.
    pub(super) fn begin_payment(&mut self) {
        if let (Status::Reserved, Some(details)) = (self.draft.state.status, self.details()) {
            if details.total.amount() == 0 {
                self.emit(Fact::PaymentNotRequired);
                return self.commit_stock();
            }
            if self.draft.state.is_external() {
                self.emit(Fact::PaymentDeferred);
                return self.commit_stock();
            }
            if self.draft.state.is_batched() {
                let at_ms = self.context.now_ms + KEEP_AFTER_MS;
                self.draft.effect(Effect::schedule::<Order>(KEEP_TIMER, at_ms, &Command::KeepStock));
            }
            let charge = payment::Charge {
                order_id: self.context.id.to_owned(),
                amount: details.total,
                payment_method: details.payment_method.clone(),
            };
            let payer = self.draft.state.later.extras.as_ref().map(|extras| &extras.payer);
            self.tell_payment(&match payer.filter(|payer| !payer.is_empty()) {
                None => payment::Command::Charge(charge),
                Some(payer) => payment::Command::ChargeFor(charge, payer.clone()),
            });
        }
    }

    /// The order passes through all its statuses in one decision.
    fn payment_captured(&mut self) {
        if self.awaits_payment() {
            self.emit(Fact::PaymentAuthorized);
            self.commit_stock();
        }
        // An order from format 1 may have been authorized, with its stock committed, before this decision.
        if self.draft.state.payment == PaymentTrack::Authorized {
            self.emit(Fact::PaymentCaptured);
        }
    }

    fn awaits_payment(&self) -> bool {
        matches!(self.draft.state.payment, PaymentTrack::Authorizing | PaymentTrack::RequiresAction)
    }

    /// All stock is held, so no stock can refuse, and the order does not wait for their answers.
    fn commit_stock(&mut self) {
        self.emit(Fact::StockCommitted);
        self.tell_stocks(&stock::Command::Commit(Owner::order(self.context.id)));
        if self.draft.state.is_batched() {
            self.draft.effect(Effect::cancel_schedule(KEEP_TIMER));
        }
    }

    fn payment_declined(&mut self, reason: String) {
        if self.awaits_payment() {
            self.emit(Fact::PaymentDeclined { reason: reason.clone() });
            self.give_up(Ending::cancelled("payment-declined", reason));
        }
    }

    pub(super) fn payment_reversed(&mut self, outcome: Reversal) {
        let (state, reversed) = (&self.draft.state, Fact::PaymentReversed { outcome });
        match state.payment {
            PaymentTrack::Reversing => self.emit(reversed),
            // The order stopped waiting for its refund when the dispute was lost, and the gateway has made it after all.
            PaymentTrack::Captured | PaymentTrack::PartiallyRefunded
                if state.ending.is_some() && state.has_lost_dispute() =>
            {
                self.emit(reversed);
            }
            // The payment has settled after it was reported as unresolved.
            PaymentTrack::Unknown if self.draft.state.ending.is_some() => {
                self.emit(Fact::CompensationResumed);
                self.emit(reversed);
            }
            _ => {}
        }
    }

    fn payment_unresolved(&mut self, reason: String) {
        match self.draft.state.payment {
            PaymentTrack::Authorizing | PaymentTrack::RequiresAction | PaymentTrack::Authorized => {
                self.give_up(Ending::cancelled("payment-unresolved", reason));
            }
            PaymentTrack::Reversing if self.draft.state.is_paid_back_by_bank() => self.emit(Fact::ReversalSkipped),
            PaymentTrack::Reversing => self.emit(Fact::AttentionNeeded { reason }),
            _ => {}
        }
    }

    /// Records the end of a stock chain if the order waits for it in this track. Returns whether it did.
    pub(super) fn stock_settles(&mut self, waiting: StockTrack, fact: Fact) -> bool {
        let waits = self.draft.state.stock == waiting;
        if waits {
            self.emit(fact);
        }
        waits
    }

    /// Starts the compensation, unless it is already in progress.
    pub(super) fn give_up(&mut self, ending: Ending) {
        if self.draft.state.status.may_become(Status::Compensating) && self.draft.state.status != Status::NeedsAttention
        {
            self.emit(Fact::CompensationStarted { ending });
        }
    }

    /// Advances an order that is being unwound: returns its stock, reverses its payment, and then ends it. Earlier
    /// cancellations and refunds settle first, so that these two steps cannot overtake them.
    fn compensate(&mut self) {
        if self.draft.state.ending.is_none() {
            return;
        }
        let has_stock =
            matches!(self.draft.state.stock, StockTrack::Held | StockTrack::Committed | StockTrack::Waiting);
        if has_stock && !self.draft.state.is_restocking() {
            self.give_stock_back();
        }
        self.follow_chargeback();
        let status = self.draft.state.status;
        if !matches!(status, Status::Pending | Status::Backordered | Status::Compensating) {
            return;
        }
        if self.draft.state.is_external() {
            return self.end_external();
        }
        let payment = self.draft.state.payment;
        let is_paid_back = payment.is_clear() || self.skip_reversal();
        if !is_paid_back && payment != PaymentTrack::Reversing && !self.draft.state.shipping.is_refunding() {
            self.emit(Fact::ReversalStarted);
            self.tell_payment(&payment::Command::Reverse { order_id: self.context.id.to_owned() });
        }
        if self.draft.state.stock == StockTrack::Clear && is_paid_back && !self.draft.state.is_restocking() {
            self.emit(Fact::Ended);
        }
    }

    /// An undo reaches most stocks through another entity, so it can overtake what the order has told them itself. That
    /// matters only after a correction. The order then clears the shelves itself, behind its earlier commands.
    fn give_stock_back(&mut self) {
        let state = &self.draft.state;
        let Some((sku, undo)) = state.undo(self.context.id) else { return self.emit(Fact::StockUndone) };
        let is_batched = undo.legs.len() >= LEGS_MIN && state.is_batched();
        let is_corrected = self.has_corrected_shelves();
        if is_corrected {
            self.clear_shelves_for(&undo);
        }
        self.emit(Fact::UndoStarted);
        match (is_batched, is_corrected) {
            (true, false) => self.draft.effect(Work::Undo(undo).begin()),
            (true, true) => self.draft.effect(Work::UndoCleared(undo).begin()),
            (false, false) => self.tell_stock(sku, &stock::Command::Undo(undo)),
            (false, true) => self.tell_stock(sku, &stock::Command::UndoCleared(undo)),
        }
    }

    pub(super) fn details(&self) -> Option<Arc<Details>> {
        self.draft.state.details.clone()
    }

    pub(super) fn emit(&mut self, mut fact: Fact) {
        // No erasure finds a redacted order again, so it takes no new texts.
        if self.draft.state.later.redacted_at_ms.is_some() {
            fact.drop_client_texts();
        }
        self.draft.emit(Event { at_ms: self.context.now_ms, fact });
    }

    pub(super) fn tell_stock(&mut self, sku: String, command: &stock::Command) {
        self.draft.effect(stock::tell(&sku, command));
    }

    /// Tells the stock of each of the order's SKUs.
    pub(super) fn tell_stocks(&mut self, command: &stock::Command) {
        for leg in 0..self.draft.state.stocked().len() {
            self.draft.effect(stock::tell(&self.draft.state.reservations[leg].sku, command));
        }
    }

    pub(super) fn tell_payment(&mut self, command: &payment::Command) {
        self.draft.effect(Effect::tell::<Payment>(payment_id(self.context.id), command));
    }
}
