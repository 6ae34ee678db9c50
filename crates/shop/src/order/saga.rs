//! The process manager: decides the commands of an order.
//!
//! Each handler checks that its track waits for the answer, records the fact, and requests the next step.
//! Late and repeated answers change nothing. [`Saga::compensate`] runs after every command. It advances
//! an order that is being unwound as far as the settled tracks allow.

use super::{
    Action, Command, Details, Ending, Event, Extras, Fact, ID_BYTES_MAX, NewOrder, Order, OrderState, PaymentTrack,
    Rejection, Reply, Reversal, Status, StockTrack, Update,
    attention::{Attention, Cause},
    conflict::Conflict,
    input::{Input, Notice, Request},
    payment_id,
    terms::Terms,
};
use crate::{
    fields::Checks,
    payment::{self, Payment},
    stock::{
        self, Answer, Owner,
        batch::{LEGS_MIN, Work},
    },
};
use quorate_entity::{Context, Decision, Effect};
use std::sync::Arc;

const KEEP_TIMER: &str = "keep";
/// Time for which the units of a batch stay tentative during the payment. Others who want them wait so long.
const KEEP_AFTER_MS: u64 = 1_000;

pub(super) fn decide(state: OrderState, input: Input, context: &Context<'_>) -> Decision<Order> {
    let mut saga = Saga { state, context, events: Vec::new(), effects: Vec::new() };
    let is_request = matches!(input, Input::Request(_));
    if let Err(rejection) = saga.handle(input) {
        return Decision::Reject(rejection);
    }
    saga.compensate();
    let reply = if is_request { Reply::Order(Box::new(saga.state)) } else { Reply::Ack };
    Decision::Accept { events: saga.events, effects: saga.effects, reply }
}

/// A decision that is being built.
pub(super) struct Saga<'a> {
    /// The state after the events so far. Only [`Saga::emit`] changes it.
    pub state: OrderState,
    pub context: &'a Context<'a>,
    events: Vec<Event>,
    effects: Vec<Effect>,
}

impl Saga<'_> {
    fn handle(&mut self, input: Input) -> Result<(), Rejection> {
        let is_placed = self.state.details.is_some();
        match input {
            Input::Delete => self.delete(),
            Input::Request(request) if is_placed || matches!(request, Request::Place { .. }) => self.serve(request),
            Input::Redact(timeline) if is_placed => self.redact(timeline),
            Input::Notice(notice) if is_placed => {
                self.take_notice(notice);
                Ok(())
            }
            Input::Notice(notice) if notice.may_lack_order() => Ok(()),
            _ => Err(Rejection::NotFound),
        }
    }

    fn serve(&mut self, request: Request) -> Result<(), Rejection> {
        match request {
            Request::Place { order, extras, terms, queues_all } => {
                self.place(*order, extras.map(|extras| *extras), terms)?;
                if queues_all {
                    self.reserve_all()
                } else {
                    self.reserve_from(0)
                }
                Ok(())
            }
            Request::Update(update) => self.update(*update),
            Request::Cancel(cancellation) => self.guard_last_money(|saga| saga.cancel(cancellation)),
            Request::Fulfill { items, tracking } => self.fulfill(items, tracking),
            Request::CorrectTracking { fulfillment_id, tracking } => self.correct_tracking(fulfillment_id, tracking),
            Request::UndoFulfillment { fulfillment_id } => self.undo_fulfillment(fulfillment_id),
            Request::Return { items, reason, terms, refund } => {
                self.guard_last_money(|saga| saga.take_back(items, reason, terms, refund))
            }
            Request::Refund { amount, reason } => self.guard_last_money(|saga| saga.refund(amount, reason)),
            Request::RecordPayment { amount, reference } => self.record_payment(amount, reference),
            Request::UndoPayment { payment_id } => self.guard_last_money(|saga| saga.undo_payment(payment_id)),
            Request::Credit { amount, reason } => self.guard_last_money(|saga| saga.credit(amount, reason)),
            Request::Resolve(action) => self.guard_last_money(|saga| saga.resolve(action)),
            Request::Acknowledge => self.acknowledge(),
        }
    }

    fn take_notice(&mut self, notice: Notice) {
        match notice {
            Notice::Stock(answer) => self.stock_answered(answer),
            Notice::LinesQueued { legs } => self.lines_queued(&legs),
            Notice::ReservationNotHeld { detail } => self.reservation_not_held(detail),
            Notice::ReturnRestocked { return_id } => self.return_restocked(return_id),
            Notice::KeepStock => self.keep_stock(),
            Notice::PaymentCaptured => self.payment_captured(),
            Notice::PaymentDeclined { reason } => self.payment_declined(reason),
            Notice::PaymentReversed { outcome } => self.payment_reversed(outcome),
            Notice::PaymentUnresolved { reason } => self.payment_unresolved(reason),
            Notice::PaymentAwaitsCustomer { at_deadline } => self.await_customer(&at_deadline),
            Notice::PaymentProcessing => self.payment_processing(),
            Notice::ConfirmationDue => self.confirmation_due(),
            Notice::ReservationDue => self.reservation_due(),
            Notice::RefundSettled { refund_id, outcome } => {
                self.guard_last_money(|saga| saga.refund_settled(&refund_id, outcome))
            }
            Notice::RefundFailedLate { refund_id, reason } => {
                self.guard_last_money(|saga| saga.refund_failed_late(refund_id, reason))
            }
            Notice::RefundChanged { change, refunded } => self.refund_changed(change, refunded),
            Notice::DisputeChanged { attention } => self.dispute_changed(attention),
            Notice::DisputeLost { amount, refunded } => self.dispute_lost(amount, refunded),
        }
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
        if self.state.details.is_some() {
            return Err(Rejection::AlreadyExists);
        }
        if self.context.id.len() > ID_BYTES_MAX {
            return Err(Rejection::Invalid { detail: format!("an order id has at most {ID_BYTES_MAX} bytes") });
        }
        let mut names = extras.iter().flat_map(|extras| &extras.names).flatten();
        if names.any(|name| name.starts_with(char::is_control)) {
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
        Ok(())
    }

    /// Checks that a client can request `action` now.
    pub(super) fn may(&self, action: Action) -> Result<(), Rejection> {
        let state = &self.state;
        // Trouble with a refund stops no goods. A dispute stops shipments, because they may not be paid.
        let status = match action {
            Action::Fulfill if state.dispute_attention().is_none() => state.goods_status(),
            Action::Return => state.goods_status(),
            Action::Refund if state.is_cancelled_with_fee() && state.status == Status::Cancelled => return Ok(()),
            _ => state.status,
        };
        if action.allowed_in().contains(&status) {
            return Ok(());
        }
        Err(Rejection::IllegalTransition { action, from: state.status, allowed: state.next() })
    }

    fn update(&mut self, update: Update) -> Result<(), Rejection> {
        if self.state.redacted_at_ms.is_some() {
            return Err(Conflict::RedactedContact.into());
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
        if let (Status::Reserved, Some(details)) = (self.state.status, self.details()) {
            if details.total.amount() == 0 {
                self.emit(Fact::PaymentNotRequired);
                return self.commit_stock();
            }
            if self.state.is_external() {
                self.emit(Fact::PaymentDeferred);
                return self.commit_stock();
            }
            if self.state.is_batched() {
                let at_ms = self.context.now_ms + KEEP_AFTER_MS;
                self.effect(Effect::schedule::<Order>(KEEP_TIMER, at_ms, &Command::KeepStock));
            }
            let charge = payment::Charge {
                order_id: self.context.id.to_owned(),
                amount: details.total,
                payment_method: details.payment_method.clone(),
            };
            let payer = self.state.extras.as_ref().map(|extras| &extras.payer);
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
        if self.state.payment == PaymentTrack::Authorized {
            self.emit(Fact::PaymentCaptured);
        }
    }

    fn awaits_payment(&self) -> bool {
        matches!(self.state.payment, PaymentTrack::Authorizing | PaymentTrack::RequiresAction)
    }

    /// All stock is held, so no stock can refuse, and the order does not wait for their answers.
    fn commit_stock(&mut self) {
        self.emit(Fact::StockCommitted);
        self.tell_stocks(&stock::Command::Commit(Owner::order(self.context.id)));
        if self.state.is_batched() {
            self.effect(Effect::cancel_schedule(KEEP_TIMER));
        }
    }

    fn payment_declined(&mut self, reason: String) {
        if self.awaits_payment() {
            self.emit(Fact::PaymentDeclined { reason: reason.clone() });
            self.give_up(Ending::cancelled("payment-declined", reason));
        }
    }

    pub(super) fn payment_reversed(&mut self, outcome: Reversal) {
        let (state, reversed) = (&self.state, Fact::PaymentReversed { outcome });
        match state.payment {
            PaymentTrack::Reversing => self.emit(reversed),
            // The order stopped waiting for its refund when the dispute was lost, and the gateway has made it after all.
            PaymentTrack::Captured | PaymentTrack::PartiallyRefunded
                if state.ending.is_some() && state.has_lost_dispute() =>
            {
                self.emit(reversed);
            }
            // The payment has settled after it was reported as unresolved.
            PaymentTrack::Unknown if self.state.ending.is_some() => {
                self.emit(Fact::CompensationResumed);
                self.emit(reversed);
            }
            _ => {}
        }
    }

    fn payment_unresolved(&mut self, reason: String) {
        match self.state.payment {
            PaymentTrack::Authorizing | PaymentTrack::RequiresAction | PaymentTrack::Authorized => {
                self.give_up(Ending::cancelled("payment-unresolved", reason));
            }
            PaymentTrack::Reversing if self.state.is_paid_back_by_bank() => self.emit(Fact::ReversalSkipped),
            PaymentTrack::Reversing => self.emit(Fact::AttentionNeeded { reason }),
            // The charge has succeeded after its void was declined, and its refund has not. The customer is owed money.
            PaymentTrack::Unknown
                if self.state.has_cause(Cause::VoidDeclined)
                    && Attention::from(reason.as_str()).cause != Cause::VoidDeclined =>
            {
                self.emit(Fact::AttentionNeeded { reason });
            }
            _ => {}
        }
    }

    /// Records the end of a stock chain if the order waits for it in this track. Returns whether it did.
    pub(super) fn stock_settles(&mut self, waiting: StockTrack, fact: Fact) -> bool {
        let waits = self.state.stock == waiting;
        if waits {
            self.emit(fact);
        }
        waits
    }

    /// Starts the compensation, unless it is already in progress.
    pub(super) fn give_up(&mut self, ending: Ending) {
        if self.state.status.may_become(Status::Compensating) && self.state.status != Status::NeedsAttention {
            self.emit(Fact::CompensationStarted { ending });
        }
    }

    /// Advances an order that is being unwound: returns its stock, reverses its payment, and then ends it. Earlier
    /// cancellations and refunds settle first, so that these two steps cannot overtake them.
    fn compensate(&mut self) {
        if self.state.ending.is_none() {
            return;
        }
        let has_stock = matches!(self.state.stock, StockTrack::Held | StockTrack::Committed | StockTrack::Waiting);
        if has_stock && !self.state.is_restocking() {
            self.give_stock_back();
        }
        self.follow_chargeback();
        let status = self.state.status;
        if !matches!(status, Status::Pending | Status::Backordered | Status::Compensating) {
            return;
        }
        if self.state.is_external() {
            return self.end_external();
        }
        let payment = self.state.payment;
        let is_paid_back = payment.is_clear() || self.skip_reversal();
        if !is_paid_back && payment != PaymentTrack::Reversing && !self.state.shipping.is_refunding() {
            self.emit(Fact::ReversalStarted);
            self.tell_payment(&payment::Command::Reverse { order_id: self.context.id.to_owned() });
        }
        if self.state.stock == StockTrack::Clear && is_paid_back && !self.state.is_restocking() {
            self.emit(Fact::Ended);
        }
    }

    /// An undo reaches most stocks through another entity, so it can overtake what the order has told them itself. That
    /// matters only after a correction. The order then clears the shelves itself, behind its earlier commands.
    fn give_stock_back(&mut self) {
        let state = &self.state;
        let Some((sku, undo)) = state.undo(self.context.id) else { return self.emit(Fact::StockUndone) };
        let is_batched = undo.legs.len() >= LEGS_MIN && state.is_batched();
        let is_corrected = self.has_corrected_shelves();
        if is_corrected {
            self.clear_shelves_for(&undo);
        }
        self.emit(Fact::UndoStarted);
        match (is_batched, is_corrected) {
            (true, false) => self.effect(Work::Undo(undo).begin()),
            (true, true) => self.effect(Work::UndoCleared(undo).begin()),
            (false, false) => self.tell_stock(sku, &stock::Command::Undo(undo)),
            (false, true) => self.tell_stock(sku, &stock::Command::UndoCleared(undo)),
        }
    }

    pub(super) fn details(&self) -> Option<Arc<Details>> {
        self.state.details.clone()
    }

    pub(super) fn emit(&mut self, mut fact: Fact) {
        // No erasure finds a redacted order again, so it takes no new texts.
        if self.state.redacted_at_ms.is_some() {
            fact.drop_client_texts();
        }
        let event = Event { at_ms: self.context.now_ms, fact };
        self.state.apply(&event);
        // Few decisions have more than three events, and `push` would make room for four.
        self.events.reserve_exact(if self.events.is_empty() { 3 } else { 0 });
        self.events.push(event);
    }

    pub(super) fn effect(&mut self, effect: Effect) {
        // Most decisions have one effect.
        self.effects.reserve_exact(usize::from(self.effects.is_empty()));
        self.effects.push(effect);
    }

    pub(super) fn tell_stock(&mut self, sku: String, command: &stock::Command) {
        self.effect(stock::tell(&sku, command));
    }

    /// Tells the stock of each of the order's SKUs.
    pub(super) fn tell_stocks(&mut self, command: &stock::Command) {
        for leg in 0..self.state.stocked().len() {
            self.effect(stock::tell(&self.state.reservations[leg].sku, command));
        }
    }

    pub(super) fn tell_payment(&mut self, command: &payment::Command) {
        self.effect(Effect::tell::<Payment>(payment_id(self.context.id), command));
    }
}
