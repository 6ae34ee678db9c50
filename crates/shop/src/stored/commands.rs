//! Turns each command that a release can have sent into its newest form.
//!
//! A plain cancel is `CancelItems` without items, which no release takes as a resolution. `Cancel` and `CancelWith {
//! strict: false }` can also resolve an order, because nodes of 0.1.5 forward them with that meaning.

use crate::order::{
    Command, ReturnTerms,
    saga::input::{Cancellation, Input, Notice, OnAttention, Request},
};

impl From<Command> for Input {
    fn from(command: Command) -> Self {
        match command {
            Command::Place(order) => Self::Request(Request::Place { order, extras: None, terms: None }),
            Command::PlaceWith(order, extras) => {
                Self::Request(Request::Place { order, extras: Some(extras), terms: None })
            }
            Command::PlaceOnTerms(order, extras, terms) | Command::PlaceAllLines(order, extras, terms) => {
                Self::Request(Request::Place { order, extras: Some(extras), terms: Some(terms) })
            }
            Command::AskStocks => Self::Notice(Notice::AskStocks { is_exclusive: false }),
            Command::AskStocksExclusively => Self::Notice(Notice::AskStocks { is_exclusive: true }),
            Command::StocksTried(grants) => Self::Notice(Notice::StocksTried { grants, is_exclusive: false }),
            Command::StocksTriedExclusively(grants) => Self::Notice(Notice::StocksTried { grants, is_exclusive: true }),
            Command::UndoStock => Self::Notice(Notice::UndoStock),
            Command::RestockReturn { return_id } => Self::Notice(Notice::RestockReturn { return_id }),
            Command::LinesQueued { legs } => Self::Notice(Notice::LinesQueued { legs }),
            Command::Cancel { reason } => {
                Command::CancelWith { items: Vec::new(), reason, restock: true, strict: false }.into()
            }
            Command::CancelItems { items, reason } => {
                let on_attention = if items.is_empty() { OnAttention::Refuse } else { OnAttention::Cancel };
                Self::Request(Request::Cancel(Cancellation {
                    items,
                    reason,
                    restock: true,
                    on_attention,
                    refund: None,
                }))
            }
            Command::CancelWith { items, reason, restock, strict } => {
                let is_strict = strict || !restock || !items.is_empty();
                let on_attention = if is_strict { OnAttention::Cancel } else { OnAttention::Resolve };
                Self::Request(Request::Cancel(Cancellation { items, reason, restock, on_attention, refund: None }))
            }
            Command::CancelFor { items, reason, restock, refund } => Self::Request(Request::Cancel(Cancellation {
                items,
                reason,
                restock,
                on_attention: OnAttention::Cancel,
                refund: Some(refund),
            })),
            Command::Return { items, reason } => {
                Command::ReturnWith { items, reason, terms: ReturnTerms::USUAL }.into()
            }
            Command::ReturnWith { items, reason, terms } => {
                Self::Request(Request::Return { items, reason, terms, refund: None })
            }
            Command::ReturnFor { items, reason, terms, refund } => {
                Self::Request(Request::Return { items, reason, terms, refund: Some(refund) })
            }
            Command::Update(update) => Self::Request(Request::Update(update)),
            Command::Fulfill { items, tracking } => Self::Request(Request::Fulfill { items, tracking }),
            Command::CorrectTracking { fulfillment_id, tracking } => {
                Self::Request(Request::CorrectTracking { fulfillment_id, tracking })
            }
            Command::UndoFulfillment { fulfillment_id } => Self::Request(Request::UndoFulfillment { fulfillment_id }),
            Command::Refund { amount, reason } => Self::Request(Request::Refund { amount, reason }),
            Command::RecordPayment { amount, reference } => Self::Request(Request::RecordPayment { amount, reference }),
            Command::UndoPayment { payment_id } => Self::Request(Request::UndoPayment { payment_id }),
            Command::Credit { amount, reason } => Self::Request(Request::Credit { amount, reason }),
            Command::Acknowledge => Self::Request(Request::Acknowledge),
            Command::Resolve(action) => Self::Request(Request::Resolve(action)),
            Command::Redact(timeline) => Self::Redact(timeline),
            Command::Delete => Self::Delete,
            Command::Stock(answer) => Self::Notice(Notice::Stock(answer)),
            Command::ReservationNotHeld { detail } => Self::Notice(Notice::ReservationNotHeld { detail }),
            Command::ReturnRestocked { return_id } => Self::Notice(Notice::ReturnRestocked { return_id }),
            Command::KeepStock => Self::Notice(Notice::KeepStock),
            Command::PaymentCaptured => Self::Notice(Notice::PaymentCaptured),
            Command::PaymentDeclined { reason } => Self::Notice(Notice::PaymentDeclined { reason }),
            Command::PaymentReversed { outcome } => Self::Notice(Notice::PaymentReversed { outcome }),
            Command::PaymentUnresolved { reason } => Self::Notice(Notice::PaymentUnresolved { reason }),
            Command::PaymentActionRequired => {
                Self::Notice(Notice::PaymentAwaitsCustomer { at_deadline: Command::ReservationDue })
            }
            Command::PaymentAwaitsCustomer => {
                Self::Notice(Notice::PaymentAwaitsCustomer { at_deadline: Command::ConfirmationDue })
            }
            Command::PaymentProcessing => Self::Notice(Notice::PaymentProcessing),
            Command::ConfirmationDue => Self::Notice(Notice::ConfirmationDue),
            Command::ReservationDue => Self::Notice(Notice::ReservationDue),
            Command::RefundSettled { refund_id, outcome } => Self::Notice(Notice::RefundSettled { refund_id, outcome }),
            Command::RefundFailedLate { refund_id, reason } => {
                Self::Notice(Notice::RefundFailedLate { refund_id, reason })
            }
            Command::RefundChanged { change, refunded } => Self::Notice(Notice::RefundChanged { change, refunded }),
            Command::DisputeChanged { needs_attention, reason } => {
                Self::Notice(Notice::DisputeChanged { attention: needs_attention.then_some(reason) })
            }
            Command::DisputeLost { refunded } => Self::Notice(Notice::DisputeLost { amount: None, refunded }),
            Command::ChargedBack { amount, refunded } => {
                Self::Notice(Notice::DisputeLost { amount: Some(amount), refunded })
            }
        }
    }
}
