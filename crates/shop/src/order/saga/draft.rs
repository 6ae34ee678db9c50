//! The decision that the rules of an order build together.

use super::Order;
use crate::{
    order::model::{Command, Details, Event, Fact, OrderState, Reply, Return, payment_id, return_id},
    payment::{self, Payment},
    stock,
};
use quorate_entity::{Context, Decision, Draft, Effect};
use std::{mem::take, sync::Arc};

/// Wait before an order looks again at a report that came too early, in milliseconds.
const WAIT_MS: u64 = 5_000;

/// A decision that is being built. A rule reads the state, and adds events and effects.
pub(super) struct Saga<'a> {
    /// The id of the order.
    pub id: &'a str,
    pub now_ms: u64,
    draft: Draft<Order>,
}

impl<'a> Saga<'a> {
    pub fn new(state: &OrderState, context: &Context<'a>) -> Self {
        Self { id: context.id, now_ms: context.now_ms, draft: Draft::new(state) }
    }

    /// The state after the events so far.
    pub fn state(&self) -> &OrderState {
        &self.draft.state
    }

    pub fn details(&self) -> Option<Arc<Details>> {
        self.state().details.clone()
    }

    /// The id that the next return, cancellation or refund gets.
    pub fn next_return_id(&self) -> String {
        return_id(self.id, self.state().shipping.returns.len())
    }

    /// The index of the first return, cancellation or refund that `is_meant` accepts. It gets the id and the entry.
    pub fn return_at(&self, is_meant: impl Fn(&str, &Return) -> bool) -> Option<usize> {
        let mut all = self.state().shipping.returns.iter().enumerate();
        all.position(|(at, back)| is_meant(&return_id(self.id, at), back))
    }

    pub fn emit(&mut self, mut fact: Fact) {
        // No erasure finds a redacted order again, so it takes no new texts.
        if self.state().redacted_at_ms.is_some() {
            fact.drop_client_texts();
        }
        self.draft.emit(Event { at_ms: self.now_ms, fact });
    }

    pub fn effect(&mut self, effect: Effect) {
        self.draft.effect(effect);
    }

    pub fn look_again(&mut self, timer: String, command: &Command) {
        self.effect(Effect::schedule::<Order>(timer, self.now_ms + WAIT_MS, command));
    }

    pub fn tell_stock(&mut self, sku: String, command: &stock::Command) {
        self.effect(stock::tell(&sku, command));
    }

    /// Tells the stock of each of the order's SKUs.
    pub fn tell_stocks(&mut self, command: &stock::Command) {
        for leg in 0..self.state().stocked().len() {
            self.effect(stock::tell(&self.state().reservations[leg].sku, command));
        }
    }

    pub fn tell_payment(&mut self, command: &payment::Command) {
        self.effect(Effect::tell::<Payment>(payment_id(self.id), command));
    }

    /// Only the reply to a client's request has the order.
    pub fn accept(mut self, is_request: bool) -> Decision<Order> {
        let reply = if is_request { Reply::Order(Box::new(take(&mut self.draft.state))) } else { Reply::Ack };
        self.draft.accept(reply)
    }
}
