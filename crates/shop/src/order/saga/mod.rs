//! The entity, and the rules that decide its commands. Each file has the rules of one action.
//!
//! A rule is a function over a `Saga`. It checks that its track waits for the answer, records the fact, and requests
//! the next step. Late and repeated answers change nothing. `compensate` runs after every command. It advances an order
//! that is being unwound as far as the settled tracks allow.

mod cancel;
mod charge;
mod compensate;
mod dispute;
mod draft;
mod erase;
mod fulfill;
mod hold;
pub(crate) mod input;
pub(crate) mod invoice;
mod place;
mod refund_reports;
mod reserve;
mod resolve;
mod returns;

use crate::{
    order::model::{Command, Event, OrderState, Rejection, Reply, lists},
    stock::{Answer, basket},
    stored::reserving::without_asks,
};
use draft::Saga;
use hold::guard_last_money;
use input::{Input, Notice, Request};
use quorate_entity::{
    __private::{ListSource, RowBuffer},
    Codec, Context, Decision, Effect, Entity, Replies, Row,
};

/// Maximum number of stocks that the decision on a client's request asks. That decision also stores the order as its reply,
/// and more asks might not fit into its log entry.
const REQUEST_ASKS_MAX: usize = 100;

/// The entity; its id is `ord_…`.
pub struct Order;

impl Entity for Order {
    const TYPE: &'static str = "order";
    const IS_BUILT_IN: bool = true;
    const HANDLES_ERASURE: bool = true;
    const CODEC: Codec = Codec::Bincode;
    const LISTS_VERSION: u16 = 5;
    /// Nodes of 0.1.5 send this version with their queries.
    const LIST_QUERY_VERSION: u16 = 2;
    const SKIPS_UNDONE_VERSIONS: bool = true;
    const IS_PREDICTABLE: bool = true;

    type State = OrderState;
    type Command = Command;
    type Event = Event;
    type Reply = Reply;
    type Rejection = Rejection;

    /// An order, its payment and its reservations share a shard.
    fn placement(id: &str) -> &str {
        crate::without_prefix(id)
    }

    fn decide(state: &OrderState, command: Command, context: &Context<'_>) -> Decision<Self> {
        let mut decision = decide(state, command, context);
        if let Decision::Accept { effects, reply: Reply::Order(_), .. } = &mut decision {
            effects.iter_mut().for_each(|effect| postpone_many_asks(effect, context.id));
        }
        decision
    }

    fn decide_without_asks(state: &OrderState, command: Command, context: &Context<'_>) -> Decision<Self> {
        without_asks::decide_order(state, command, context)
    }

    fn replied(replies: Replies) -> Option<Command> {
        Some(match replies.tag.as_str() {
            basket::TRY => Command::StocksTried(basket::grants(&replies)),
            basket::TRY_EXCLUSIVELY => Command::StocksTriedExclusively(basket::grants(&replies)),
            basket::UNDO => Command::Stock(Answer::Undone),
            _ => Command::ReturnRestocked { return_id: replies.tag },
        })
    }

    fn evolve(state: &mut OrderState, event: &Event) {
        state.apply(event);
    }

    fn is_in_progress(state: &OrderState) -> bool {
        !state.payment.is_settled_in(state.status)
    }

    fn rows(state: &OrderState) -> Vec<Row> {
        RowBuffer::collect(|buffer| lists::write_rows(state, buffer))
    }

    fn write_rows(state: &OrderState, buffer: &mut RowBuffer) {
        lists::write_rows(state, buffer);
    }

    fn list_source(list: &str, of: &str) -> ListSource {
        lists::source(list, of)
    }

    fn check(state: &OrderState) -> Result<(), String> {
        state.check()
    }
}

pub(crate) fn decide(state: &OrderState, command: Command, context: &Context<'_>) -> Decision<Order> {
    let input = Input::from(command);
    let is_request = matches!(input, Input::Request(_));
    let mut saga = Saga::new(state, context);
    if let Err(rejection) = handle(&mut saga, input) {
        return Decision::Reject(rejection);
    }
    compensate::compensate(&mut saga);
    saga.accept(is_request)
}

/// Leaves the asks to a decision of their own.
fn postpone_many_asks(effect: &mut Effect, id: &str) {
    let command = match effect {
        Effect::Ask(asks) if asks.commands.len() > REQUEST_ASKS_MAX => match asks.tag.as_str() {
            basket::TRY => Command::AskStocks,
            basket::UNDO => Command::UndoStock,
            return_id => Command::RestockReturn { return_id: return_id.to_owned() },
        },
        _ => return,
    };
    *effect = Effect::tell::<Order>(id, &command);
}

fn handle(saga: &mut Saga, input: Input) -> Result<(), Rejection> {
    let is_placed = saga.state().details.is_some();
    match input {
        Input::Delete => erase::delete(saga),
        Input::Request(request) if is_placed || matches!(request, Request::Place { .. }) => serve(saga, request),
        Input::Redact(timeline) if is_placed => erase::redact(saga, timeline),
        Input::Notice(notice) if is_placed => {
            take_notice(saga, notice);
            Ok(())
        }
        Input::Notice(notice) if notice.may_lack_order() => Ok(()),
        _ => Err(Rejection::NotFound),
    }
}

fn serve(saga: &mut Saga, request: Request) -> Result<(), Rejection> {
    match request {
        Request::Place { order, extras, terms } => place::place(saga, *order, extras, terms),
        Request::Update(update) => place::update(saga, *update),
        Request::Cancel(cancellation) => guard_last_money(saga, |saga| cancel::cancel(saga, cancellation)),
        Request::Fulfill { items, tracking } => fulfill::fulfill(saga, items, tracking),
        Request::CorrectTracking { fulfillment_id, tracking } => {
            fulfill::correct_tracking(saga, fulfillment_id, tracking)
        }
        Request::UndoFulfillment { fulfillment_id } => fulfill::undo_fulfillment(saga, fulfillment_id),
        Request::Return { items, reason, terms, refund } => {
            guard_last_money(saga, |saga| returns::take_back(saga, items, reason, terms, refund))
        }
        Request::Refund { amount, reason } => guard_last_money(saga, |saga| returns::refund(saga, amount, reason)),
        Request::RecordPayment { amount, reference } => invoice::record_payment(saga, amount, reference),
        Request::UndoPayment { payment_id } => guard_last_money(saga, |saga| invoice::undo_payment(saga, payment_id)),
        Request::Credit { amount, reason } => guard_last_money(saga, |saga| invoice::credit(saga, amount, reason)),
        Request::Resolve(action) => guard_last_money(saga, |saga| resolve::resolve(saga, action)),
        Request::Acknowledge => resolve::acknowledge(saga),
    }
}

fn take_notice(saga: &mut Saga, notice: Notice) {
    match notice {
        Notice::Stock(answer) => reserve::stock_answered(saga, answer),
        Notice::AskStocks { is_exclusive } => reserve::ask_stocks(saga, is_exclusive),
        Notice::StocksTried { grants, is_exclusive } => reserve::stocks_tried(saga, &grants, is_exclusive),
        Notice::UndoStock => compensate::undo_stock(saga),
        Notice::RestockReturn { return_id } => returns::restock_return(saga, &return_id),
        Notice::LinesQueued { legs } => reserve::lines_queued(saga, &legs),
        Notice::ReservationNotHeld { detail } => reserve::reservation_not_held(saga, detail),
        Notice::ReturnRestocked { return_id } => returns::return_restocked(saga, return_id),
        Notice::KeepStock => reserve::keep_stock(saga),
        Notice::PaymentCaptured => charge::payment_captured(saga),
        Notice::PaymentDeclined { reason } => charge::payment_declined(saga, reason),
        Notice::PaymentReversed { outcome } => compensate::payment_reversed(saga, outcome),
        Notice::PaymentUnresolved { reason } => charge::payment_unresolved(saga, reason),
        Notice::PaymentAwaitsCustomer { at_deadline } => charge::await_customer(saga, &at_deadline),
        Notice::PaymentProcessing => charge::payment_processing(saga),
        Notice::ConfirmationDue => charge::confirmation_due(saga),
        Notice::ReservationDue => charge::reservation_due(saga),
        Notice::RefundSettled { refund_id, outcome } => {
            guard_last_money(saga, |saga| refund_reports::refund_settled(saga, &refund_id, outcome))
        }
        Notice::RefundFailedLate { refund_id, reason } => {
            guard_last_money(saga, |saga| refund_reports::refund_failed_late(saga, refund_id, reason))
        }
        Notice::RefundChanged { change, refunded } => refund_reports::refund_changed(saga, change, refunded),
        Notice::DisputeChanged { attention } => dispute::dispute_changed(saga, attention),
        Notice::DisputeLost { amount, refunded } => dispute::dispute_lost(saga, amount, refunded),
    }
}
