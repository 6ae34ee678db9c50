//! The decision that the rules of a payment build together.

use super::{Command, Event, Fact, InFlight, Payment, State};
use crate::{
    gateway::messages::{self as gateway, GatewayRequest, Operation},
    order::{self, Order},
};
use quorate_entity::{Context, Draft, Effect, Retry};
use std::collections::BTreeMap;

/// Timeout of one gateway attempt, in milliseconds.
pub const ATTEMPT_TIMEOUT_MS: u64 = 10_000;
/// The retries of one job: about a minute of attempts before the outcome counts as unknown.
const RETRY: Retry =
    Retry { attempts_max: 8, backoff_min_ms: 100, backoff_max_ms: 10_000, attempt_timeout_ms: ATTEMPT_TIMEOUT_MS };

/// A decision that is being built. A rule reads the state, and adds events and effects.
pub(super) struct Step<'a> {
    /// The id of the payment.
    pub id: &'a str,
    pub now_ms: u64,
    /// The command shows that every member reads format 4.
    pub has_format_4: bool,
    draft: Draft<Payment>,
}

impl<'a> Step<'a> {
    pub fn new(state: &State, context: &Context<'a>, has_format_4: bool) -> Self {
        Self { id: context.id, now_ms: context.now_ms, has_format_4, draft: Draft::new(state) }
    }

    /// The state after the events so far.
    pub fn state(&self) -> &State {
        &self.draft.state
    }

    pub fn emit(&mut self, fact: Fact) {
        self.draft.emit(Event { at_ms: self.now_ms, fact });
    }

    pub fn effect(&mut self, effect: Effect) {
        self.draft.effect(effect);
    }

    /// Sets a timer that sends the payment `command` after `wait_ms`.
    pub fn wait(&mut self, timer: impl Into<String>, wait_ms: u64, command: &Command) {
        self.effect(Effect::schedule::<Payment>(timer, self.now_ms + wait_ms, command));
    }

    /// Emits the fact that begins an operation, and sends the operation to the gateway.
    pub fn start(&mut self, fact: Fact) {
        self.emit(fact);
        self.run_in_flight();
    }

    pub fn run_in_flight(&mut self) {
        if let Some(in_flight) = self.state().in_flight {
            self.run(in_flight.operation, in_flight);
        }
    }

    /// Runs `operation` (the one in progress, or a query for it) under the key of the one in progress.
    pub fn run(&mut self, operation: Operation, in_flight: InFlight) {
        self.run_as(operation, in_flight, in_flight.tag());
    }

    pub fn run_as(&mut self, operation: Operation, in_flight: InFlight, tag: String) {
        let state = self.state();
        let Some(amount) = state.amount_of(in_flight) else { return };
        let request = GatewayRequest {
            operation,
            key: gateway::key(self.id, in_flight.operation, in_flight.number),
            payment_method: state.payment_method.clone(),
            amount,
            capture: in_flight.operation == Operation::Authorize && state.capture_at_once,
            authorization: state.authorization.clone(),
            metadata: if operation == Operation::Authorize { gateway_metadata(state) } else { BTreeMap::new() },
        };
        self.effect(task(&request, tag));
    }

    pub fn tell_order(&mut self, command: order::Command) {
        if let Some(order_id) = self.state().order_id.clone() {
            self.tell(order_id, command);
        }
    }

    pub fn tell(&mut self, order_id: String, command: order::Command) {
        self.effect(Effect::tell::<Order>(order_id, &command));
    }

    pub fn into_draft(self) -> Draft<Payment> {
        self.draft
    }
}

/// The gateway stores it with the charge, for people who reconcile the accounts.
fn gateway_metadata(state: &State) -> BTreeMap<String, String> {
    let mut metadata = state.metadata.clone();
    if let Some(order_id) = &state.order_id {
        metadata.insert("order_id".to_owned(), order_id.clone());
    }
    metadata
}

#[expect(clippy::expect_used, reason = "a request that cannot be encoded is a defect of its type, as in Effect::tell")]
fn task(request: &GatewayRequest, tag: String) -> Effect {
    let payload = request.encode().expect("a gateway request must be encodable");
    Effect::job_with_retry(gateway::HANDLER, tag, payload, RETRY)
}
