//! One charge on one card: authorize, capture, void, refund. The payment calls the gateway through
//! durable jobs and answers the order that requested it.
//!
//! ```text
//! order ─ Charge / Reverse ─▶ payment ─▶ job ──▶ gateway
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
//! At most one gateway operation is in progress, besides the partial refunds ([`Refund`]). If its job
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
//! The rules that decide a command are functions over a `Step`, which collects the events and effects.
//!
//! Invariants: ONE-KEY-PER-CHARGE; `refunded + pending refunds ≤ captured ≤ authorized`.

mod answer;
mod apply;
mod ask;
mod charge;
mod customer;
mod dispute;
mod expiry;
mod follow;
mod history;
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
mod state;
mod status;
mod step;
mod view;

pub use answer::QUERIES_BEFORE_NOTICE;
pub use dispute::{DISPUTES_MAX, Dispute, DisputeStatus, Disputes};
pub(crate) use history::History;
pub use messages::{Ask, Charge, Command, Event, Fact, NewPayment, Rejection, Reply, Settlement};
pub use notice::Notice;
pub use outside::{FoundCharge, OutsideRefund};
pub use payer::Payer;
pub(crate) use payer::{is_confirmation_token, payment_source};
pub use refund::{Refund, RefundStatus, Refunds};
pub use report::Report;
pub use request::{Amount, CreatePayment, PartOfPayment, VoidPayment};
pub(crate) use state::{AUTHORIZATION_EXPIRED, BY_AUTHORIZATION};
pub use state::{Extra, InFlight, State};
pub use status::{Action, Status};
pub use step::ATTEMPT_TIMEOUT_MS;
pub use view::{PaymentView, RefundView};

use crate::{
    gateway::messages::JobResult,
    order::lists::{ALL, STATUS},
};
use quorate_entity::{
    __private::{ListSource, RowBuffer},
    Codec, Context, Decision, Entity, Row, TaskOutcome,
};
use step::Step;

/// The start of every text that tells an order of an unknown outcome.
pub(crate) const NO_OUTCOME: &str = "the gateway does not report the outcome";
/// The start of the text that tells an order of a declined void.
pub(crate) const VOID_DECLINED: &str = "the void was declined";
/// The reason why the refund of a disputed charge is declined.
pub(crate) const DISPUTED: &str = "charge_disputed";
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
    const LISTS_VERSION: u16 = 2;
    /// Nodes of 0.1.5 send this version with their queries.
    const LIST_QUERY_VERSION: u16 = 1;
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
        let mut step = Step::new(state, context, has_format_4);
        let own = |id: &str| !state.exists() || state.order_id.as_deref() == Some(id);
        if command.order_id().is_some_and(|id| !own(id)) {
            return Decision::reject(Rejection::OtherOrder);
        }
        match command {
            Command::Charge(charge) => charge::charge(&mut step, charge, Payer::default()),
            Command::ChargeFor(charge, payer) => charge::charge(&mut step, charge, payer),
            Command::GatewayNotified { authorization, notice } => notice::notified(&mut step, authorization, notice),
            Command::Reverse { order_id } => charge::reverse(&mut step, order_id),
            Command::GatewayAnswered { tag, result } => answer::gateway_answered(&mut step, &tag, result, None),
            Command::GatewayResponded { tag, response, shop } => {
                answer::gateway_answered(&mut step, &tag, Ok(response), shop)
            }
            Command::GatewayReported { authorization, report, deferrals } => {
                report::reported(&mut step, authorization, report, deferrals);
            }
            Command::ConfirmationDue => customer::confirmation_due(&mut step),
            Command::Record(found) => outside::record_charge(&mut step, *found),
            Command::QueryDue { round } => answer::query_due(&mut step, round),
            Command::RefundQueryDue { number, round } => parts::refund_query_due(&mut step, number, round),
            Command::RefundPart { order_id, refund_id, amount } => {
                parts::refund_part(&mut step, order_id, refund_id, amount)
            }
            Command::Repaid { refund_id: Some(refund_id), amount, .. } => {
                repaid::part_repaid(&mut step, refund_id, amount)
            }
            Command::Repaid { order_id, refund_id: None, amount } => repaid::rest_repaid(&mut step, order_id, amount),
            Command::ExpiryDue => expiry::expiry_due(&mut step),
            Command::Redact(timeline) => return redaction::redact(state, timeline, context),
            Command::Delete => return redaction::delete(state),
            Command::Ask(ask) => {
                return match ask::ask(&mut step, ask) {
                    Ok(()) => step.into_draft().accept_with(|after| Reply::Payment(Box::new(after.clone()))),
                    Err(rejection) => Decision::reject(rejection),
                };
            }
        }
        step.into_draft().accept(Reply::Ack)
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

    fn list_source(list: &str, of: &str) -> ListSource {
        match (list, of) {
            (ALL, "") => ListSource::Union { list: STATUS, values: Status::ALL.map(Status::name).into() },
            _ => ListSource::Rows,
        }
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
