//! One charge on one card: authorize, capture, void, refund. The payment calls the gateway through
//! durable tasks and answers the order that requested it.
//!
//! ```text
//! order ─ Charge / Reverse ─▶ payment ─▶ task ─▶ gateway
//!   ▲      client ─ Ask ──▶    │  ▲               │
//!   └─────── result ───────────┘  └─ GatewayAnswered
//! ```
//!
//! The payment of an order is changed only by the order's saga. It is authorized and captured with one request to the
//! gateway, as is a standalone payment with `capture`. A standalone payment belongs to no order:
//! clients create it, capture all or a part of it, void it, and refund it in parts ([`Ask`]). An order
//! refunds the price of returned items (`parts`). A standalone payment cannot be captured after its
//! validity ends; a durable timer then voids the authorization at the gateway.
//!
//! At most one gateway operation is in progress, besides the partial refunds ([`Refund`]). If its task
//! ends without an answer, the outcome is *unknown* and never guessed: the payment queries the gateway
//! under the same key, at growing intervals, until it answers. After every [`QUERIES_BEFORE_NOTICE`]
//! unanswered queries, the order is notified. `Reverse` means "make sure that no money is kept": the
//! payment voids, refunds or does nothing, as soon as the operation in progress has settled. `Reverse`
//! can arrive before the `Charge` that it reverses. The payment is then voided before it begins, and
//! the late `Charge` changes nothing.
//!
//! Some customers must confirm a payment first, for example with 3-D Secure. The payment then waits in
//! [`Status::RequiresAction`] and queries the gateway until the customer has confirmed, or until the
//! payment is voided (`customer`).
//!
//! A gateway can report its id of an operation before the outcome, and the payment then follows that id (`follow`). It
//! can also report facts by itself ([`Report`]), such as a refund that staff made there (`outside`). An operator can settle
//! an outcome that stays unknown.
//!
//! Invariants: ONE-KEY-PER-CHARGE; `refunded + pending refunds ≤ captured ≤ authorized`.

mod ask;
mod customer;
mod dispute;
mod expiry;
mod follow;
mod history;
mod late_failure;
pub(crate) mod letters;
mod messages;
mod notice;
mod outside;
mod parts;
mod payer;
mod redaction;
mod refund;
mod repaid;
mod report;
mod request;
pub(crate) mod routes;
mod settle;
mod state;
mod status;
mod view;

pub use dispute::{DISPUTES_MAX, Dispute, DisputeStatus};
pub(crate) use history::History;
pub use messages::{Ask, Charge, Command, Event, Fact, NewPayment, Rejection, Reply, Settlement};
pub use notice::Notice;
pub use outside::{FoundCharge, OutsideRefund};
pub use payer::Payer;
pub(crate) use payer::{is_confirmation_token, payment_source};
pub use refund::{Refund, RefundStatus};
pub use report::Report;
pub use request::{Amount, CreatePayment, PartOfPayment, VoidPayment};
pub(crate) use state::{AUTHORIZATION_EXPIRED, BY_AUTHORIZATION};
pub use state::{Extra, InFlight, State};
pub use status::{Action, Status};
pub use view::{PaymentView, RefundView};

use super::{
    gateway::{
        messages as gateway,
        messages::{GatewayRequest, GatewayResponse, JobResult, Operation},
    },
    order::{self, Order, Reversal},
};
use quorate_entity::{__private::RowBuffer, Codec, Context, Decision, Draft, Effect, Entity, Retry, Row, TaskOutcome};
use std::collections::BTreeMap;

/// Number of successive unanswered queries after which the order is notified, each time.
pub const QUERIES_BEFORE_NOTICE: u32 = 3;
/// The wait before the first query. It doubles with each further one.
const QUERY_WAIT_MIN_MS: u64 = 5_000;
const QUERY_WAIT_MAX_MS: u64 = 600_000;
const QUERY_TIMER: &str = "query";
/// The start of every text that tells an order of an unknown outcome.
pub(crate) const NO_OUTCOME: &str = "the gateway does not report the outcome";
/// The start of the text that tells an order of a declined void.
pub(crate) const VOID_DECLINED: &str = "the void was declined";
/// The reason why the refund of a disputed charge is declined.
pub(crate) const DISPUTED: &str = "charge_disputed";
/// Timeout of one gateway attempt, in milliseconds.
pub const ATTEMPT_TIMEOUT_MS: u64 = 10_000;
/// The retries of one task: about a minute of attempts before the outcome counts as unknown.
const RETRY: Retry =
    Retry { attempts_max: 8, backoff_min_ms: 100, backoff_max_ms: 10_000, attempt_timeout_ms: ATTEMPT_TIMEOUT_MS };
/// Maximum length of a stored gateway reason or task error, in bytes.
const REASON_BYTES_MAX: usize = 200;
/// Maximum number of partial refunds of one payment, including those that were refused. Beyond it, a payment
/// still takes a refund of all that is left, and the refunds of its order.
pub const REFUNDS_MAX: u16 = 100;
/// Maximum number of refunds of any kind. It keeps the state small enough for a reply.
pub const LAST_REFUNDS_MAX: u16 = 150;
/// Maximum length of a standalone payment's id, in bytes. The gateway key is the id followed by the step.
pub const ID_BYTES_MAX: usize = 64;

/// The entity. Its id is `pay_` and the suffix of its order's id, or a suffix of its own if it is standalone.
pub struct Payment;

impl Entity for Payment {
    const TYPE: &'static str = "payment";
    const IS_BUILT_IN: bool = true;
    const HANDLES_ERASURE: bool = true;
    const CODEC: Codec = Codec::Bincode;
    const LISTS_VERSION: u16 = 1;
    const SKIPS_UNDONE_VERSIONS: bool = true;
    const IS_PREDICTABLE: bool = true;

    type State = State;
    type Command = Command;
    type Event = Event;
    type Reply = Reply;
    type Rejection = Rejection;

    /// An order, its payment and its reservations share a shard.
    fn placement(id: &str) -> &str {
        crate::without_prefix(id)
    }

    fn decide(state: &State, command: Command, context: &Context<'_>) -> Decision<Self> {
        let has_format_4 = matches!(command, Command::GatewayResponded { .. } | Command::GatewayReported { .. });
        let mut step = Step { draft: Draft::new(state), context, has_format_4 };
        let own = |id: &str| !state.exists() || state.order_id.as_deref() == Some(id);
        if command.order_id().is_some_and(|id| !own(id)) {
            return Decision::reject(Rejection::OtherOrder);
        }
        match command {
            Command::Charge(charge) => step.charge(charge, Payer::default()),
            Command::ChargeFor(charge, payer) => step.charge(charge, payer),
            Command::GatewayNotified { authorization, notice } => step.notified(authorization, notice),
            Command::Reverse { order_id } => step.reverse(order_id),
            Command::GatewayAnswered { tag, result } => step.gateway_answered(&tag, result, None),
            Command::GatewayResponded { tag, response, shop } => step.gateway_answered(&tag, Ok(response), shop),
            Command::GatewayReported { authorization, report, deferrals } => {
                step.reported(authorization, report, deferrals);
            }
            Command::ConfirmationDue => step.confirmation_due(),
            Command::Record(found) => step.record_charge(*found),
            Command::QueryDue { round } => step.query_due(round),
            Command::RefundQueryDue { number, round } => step.refund_query_due(number, round),
            Command::RefundPart { order_id, refund_id, amount } => step.refund_part(order_id, refund_id, amount),
            Command::Repaid { refund_id: Some(refund_id), amount, .. } => step.part_repaid(refund_id, amount),
            Command::Repaid { order_id, refund_id: None, amount } => step.rest_repaid(order_id, amount),
            Command::ExpiryDue => step.expiry_due(),
            Command::Redact(timeline) => return redaction::redact(state, timeline, context),
            Command::Delete => return redaction::delete(state),
            Command::Ask(ask) => {
                return match step.ask(ask) {
                    Ok(()) => step.draft.accept_with(|after| Reply::Payment(Box::new(after.clone()))),
                    Err(rejection) => Decision::reject(rejection),
                };
            }
        }
        step.draft.accept(Reply::Ack)
    }

    fn evolve(state: &mut State, event: &Event) {
        state.apply(event.clone());
    }

    fn evolve_owned(state: &mut State, event: Event) {
        state.apply(event);
    }

    fn rows(state: &State) -> Vec<Row> {
        RowBuffer::collect(|buffer| state.write_rows(buffer))
    }

    fn write_rows(state: &State, buffer: &mut RowBuffer) {
        state.write_rows(buffer);
    }

    fn check(state: &State) -> Result<(), String> {
        state.check()
    }

    fn task_finished(outcome: TaskOutcome) -> Option<Command> {
        let answer = outcome.result.and_then(|bytes| {
            // An unreadable answer does not say whether the operation took place.
            JobResult::decode(&bytes).map_err(|e| format!("unreadable answer: {e}"))
        });
        let tag = outcome.tag;
        Some(match answer {
            Ok(JobResult::Format4(response, shop)) => Command::GatewayResponded { tag, response, shop },
            Ok(JobResult::Plain(response)) => Command::GatewayAnswered { tag, result: Ok(response) },
            Err(error) => Command::GatewayAnswered { tag, result: Err(error) },
        })
    }
}

struct Step<'a> {
    draft: Draft<Payment>,
    context: &'a Context<'a>,
    /// The command shows that every member reads format 4.
    has_format_4: bool,
}

impl Step<'_> {
    fn charge(&mut self, charge: Charge, payer: Payer) {
        if self.draft.state.exists() {
            return self.offer_recorded_charge(charge.amount);
        }
        self.begin(Fact::ChargeRequested(charge), payer);
    }

    /// Emits the first event of a payment, and sends its authorization.
    fn begin(&mut self, first: Fact, payer: Payer) {
        self.emit(first);
        if !payer.is_empty() {
            self.emit(Fact::PayerNamed(payer));
        }
        self.run_in_flight();
    }

    fn reverse(&mut self, order_id: String) {
        if !self.draft.state.exists() {
            self.emit(Fact::VoidedBeforeAuthorization { order_id });
        } else if !self.draft.state.reverse_wanted {
            self.emit(Fact::ReversalRequested);
        }
        match self.draft.state.in_flight {
            // The order waits for the result now: query without waiting for the timer.
            Some(in_flight) if self.draft.state.status == Status::Unknown => {
                self.run(Operation::Query, in_flight);
            }
            _ => {
                self.refund_undisputed_rest();
                self.advance_reversal();
            }
        }
    }

    fn gateway_answered(&mut self, tag: &str, result: Result<GatewayResponse, String>, shop: Option<String>) {
        if tag == customer::DEADLINE_TAG {
            return self.deadline_answered(result);
        }
        let Some((in_flight, round)) = self.draft.state.awaited(tag) else { return };
        // The gateway's text is stored and shown, so its length is limited.
        let result = match result {
            Ok(GatewayResponse::Declined { reason }) => Ok(GatewayResponse::Declined { reason: clipped(reason) }),
            other => other.map_err(clipped),
        };
        let outcome = match result {
            // A final answer for this key is valid, whichever round requested it.
            Ok(GatewayResponse::Approved { reference }) => Ok(reference),
            Ok(GatewayResponse::Declined { reason }) => Err(reason),
            Ok(GatewayResponse::ActionRequired { reference, next_action }) => {
                return self.action_required(reference, next_action, in_flight);
            }
            Ok(GatewayResponse::Prepared { reference }) => return self.prepared(reference, shop, in_flight),
            Ok(GatewayResponse::Pending { reference }) => return self.pending(reference, in_flight),
            Ok(GatewayResponse::Abandoned { reference }) => return self.abandoned(reference, in_flight),
            // The gateway never received the operation, so sending it now under the same key cannot repeat it.
            Ok(GatewayResponse::NotFound) if round == in_flight.round => {
                return self.run(in_flight.operation, in_flight);
            }
            Err(error) if round == in_flight.round => return self.unanswered(error, in_flight),
            Ok(GatewayResponse::NotFound) | Err(_) => return,
        };
        self.ended(outcome, in_flight);
    }

    /// Handles the final result of any operation: the gateway's id of it, or the reason of its refusal.
    fn ended(&mut self, outcome: Result<String, String>, in_flight: InFlight) {
        match self.draft.state.refund_of(in_flight).map(|refund| refund.id.clone()) {
            Some(refund_id) => self.refund_settled(refund_id, outcome),
            None => self.settled(outcome, in_flight),
        }
    }

    fn unanswered(&mut self, error: String, in_flight: InFlight) {
        match self.draft.state.refund_of(in_flight).map(|refund| refund.id.clone()) {
            Some(refund_id) => self.refund_unanswered(refund_id, error, in_flight.number),
            None => self.outcome_unknown(error),
        }
    }

    fn query_due(&mut self, round: u32) {
        let Some(in_flight) = self.draft.state.awaiting_gateway() else { return };
        if in_flight.round == round {
            self.run(Operation::Query, in_flight);
        }
    }

    fn outcome_unknown(&mut self, error: String) {
        let Some(awaited) = self.draft.state.in_flight else {
            // The authorization still waits for the customer, even if this query failed.
            return self.ask_again_while_the_customer_acts();
        };
        // A bank debit takes days. Its order must not give up because some of the queries in that time fail.
        if awaited.operation == Operation::Authorize && self.draft.state.is_pending_at_gateway(awaited) {
            return self.ask_again_while_pending(awaited);
        }
        self.emit(Fact::OutcomeUnknown { error: error.clone() });
        let Some(InFlight { round, operation, .. }) = self.draft.state.in_flight else { return };
        let at_ms = self.context.now_ms + query_wait_ms(round);
        self.draft.effect(Effect::schedule::<Payment>(QUERY_TIMER, at_ms, &Command::QueryDue { round }));
        if round.is_multiple_of(QUERIES_BEFORE_NOTICE) {
            let reason = format!("{NO_OUTCOME} of the {operation}: {error}");
            self.tell_order(order::Command::PaymentUnresolved { reason });
        }
    }

    /// Handles the final result of the operation in progress.
    fn settled(&mut self, outcome: Result<String, String>, in_flight: InFlight) {
        let reversing = self.draft.state.reverse_wanted;
        let (fact, answer) = match (in_flight.operation, outcome) {
            (Operation::Authorize, Ok(reference)) if self.draft.state.capture_at_once => {
                // It passes through the same statuses as other payments, which webhooks announce.
                self.emit(Fact::Authorized { reference: reference.clone() });
                self.emit(Fact::CaptureRequested);
                (Fact::Captured { reference }, Some(order::Command::PaymentCaptured))
            }
            (Operation::Authorize, Ok(reference)) if self.draft.state.tail.is_capture_deferred && !reversing => {
                self.emit(Fact::Authorized { reference });
                self.emit(Fact::CaptureRequested);
                return self.run_in_flight();
            }
            (Operation::Authorize, Ok(reference)) => (Fact::Authorized { reference }, None),
            (Operation::Authorize, Err(reason)) => {
                (Fact::Declined { reason: reason.clone() }, Some(order::Command::PaymentDeclined { reason }))
            }
            (Operation::Capture, Ok(reference)) => {
                (Fact::Captured { reference }, Some(order::Command::PaymentCaptured))
            }
            (Operation::Capture, Err(reason)) => {
                // Unlike `PaymentDeclined`, this makes the order void the authorization.
                let answer =
                    order::Command::PaymentUnresolved { reason: format!("the capture was declined: {reason}") };
                (Fact::CaptureDeclined { reason }, Some(answer))
            }
            (Operation::Void, Ok(_)) if self.draft.state.expiring => (Fact::AuthorizationExpired, None),
            (Operation::Void, Ok(reference)) => (Fact::Voided { reference }, None),
            // The authorization has expired, so no money is held. That is the purpose of a void.
            (Operation::Void, Err(reason)) if reason == AUTHORIZATION_EXPIRED => (Fact::AuthorizationExpired, None),
            (Operation::Refund, Ok(reference)) => (Fact::Refunded { reference }, None),
            (Operation::Void | Operation::Refund | Operation::Query, Err(reason)) => {
                let wait_ms = self.wait_after_refusal_ms();
                self.emit(Fact::ReversalDeclined { reason: reason.clone() });
                self.watch_expiry(wait_ms);
                if self.draft.state.status == Status::RequiresAction {
                    self.ask_again_while_the_customer_acts();
                }
                let is_held = matches!(self.draft.state.status, Status::Authorized | Status::RequiresAction);
                let reason = if is_held { format!("{VOID_DECLINED}: {reason}") } else { reason };
                return self.tell_order(order::Command::PaymentUnresolved { reason });
            }
            (Operation::Query, Ok(_)) => return,
        };
        self.emit(fact);
        self.watch_expiry(0);
        // An order that requested a reversal needs only the result of the reversal.
        if reversing {
            self.advance_reversal();
        } else if let Some(answer) = answer {
            self.tell_order(answer);
        }
    }

    /// Starts the requested reversal, or reports that nothing is left to reverse.
    fn advance_reversal(&mut self) {
        let state = &self.draft.state;
        if state.in_flight.is_some() || state.refunds_pending() > 0 {
            return;
        }
        let outcome = match state.status {
            Status::Authorized | Status::RequiresAction => {
                self.emit(Fact::VoidRequested);
                return self.run_in_flight();
            }
            Status::Captured if state.refunded < state.captured && state.has_lost_dispute() => {
                return self.tell_order(order::Command::PaymentUnresolved { reason: DISPUTED.to_owned() });
            }
            Status::Captured if state.refunded < state.captured => {
                self.emit(Fact::RefundRequested);
                return self.run_in_flight();
            }
            Status::Captured => Reversal::Refunded,
            Status::Declined => Reversal::Declined,
            Status::AuthorizationExpired => Reversal::AuthorizationExpired,
            _ => Reversal::Voided,
        };
        self.tell_order(order::Command::PaymentReversed { outcome });
    }

    fn run_in_flight(&mut self) {
        if let Some(in_flight) = self.draft.state.in_flight {
            self.run(in_flight.operation, in_flight);
        }
    }

    /// Runs `operation` (the one in progress, or a query for it) under the key of the one in progress.
    fn run(&mut self, operation: Operation, in_flight: InFlight) {
        self.run_as(operation, in_flight, in_flight.tag());
    }

    fn run_as(&mut self, operation: Operation, in_flight: InFlight, tag: String) {
        let state = &self.draft.state;
        let Some(amount) = state.amount_of(in_flight) else { return };
        let request = GatewayRequest {
            operation,
            key: gateway::key(self.context.id, in_flight.operation, in_flight.number),
            payment_method: state.payment_method.clone(),
            amount,
            capture: in_flight.operation == Operation::Authorize && state.capture_at_once,
            authorization: state.authorization.clone(),
            metadata: if operation == Operation::Authorize { gateway_metadata(state) } else { BTreeMap::new() },
        };
        self.draft.effect(task(&request, tag));
    }

    fn emit(&mut self, fact: Fact) {
        self.draft.emit(Event { at_ms: self.context.now_ms, fact });
    }

    fn tell_order(&mut self, command: order::Command) {
        if let Some(order_id) = self.draft.state.order_id.clone() {
            self.tell(order_id, command);
        }
    }

    fn tell(&mut self, order_id: String, command: order::Command) {
        self.draft.effect(Effect::tell::<Order>(order_id, &command));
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

/// Truncates to [`REASON_BYTES_MAX`] bytes, or a little less to end at a character boundary.
fn clipped(mut reason: String) -> String {
    let end = (0..=REASON_BYTES_MAX).rev().find(|at| reason.is_char_boundary(*at));
    reason.truncate(end.unwrap_or(0));
    reason
}

fn query_wait_ms(round: u32) -> u64 {
    let doublings = round.saturating_sub(1).min(20);
    QUERY_WAIT_MIN_MS.saturating_mul(1 << doublings).min(QUERY_WAIT_MAX_MS)
}

#[expect(clippy::expect_used, reason = "a request that cannot be encoded is a defect of its type, as in Effect::tell")]
fn task(request: &GatewayRequest, tag: String) -> Effect {
    let payload = request.encode().expect("a gateway request must be encodable");
    Effect::job_with_retry(gateway::HANDLER, tag, payload, RETRY)
}
