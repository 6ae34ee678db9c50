//! The commands of an order in their newest form: one variant for each action. `stored` converts each stored
//! [`Command`] to it.

use crate::{
    Money,
    order::model::{
        Command, Extras, NewOrder, RefundChange, RefundOutcome, Resolution, ReturnTerms, Reversal, Terms, Update,
    },
    stock::{Answer, Grant, Leg},
    timeline::Timeline,
};

pub(crate) enum Input {
    /// The reply has the order after the request.
    Request(Request),
    Notice(Notice),
    Redact(Timeline),
    Delete,
}

/// A client's request. An empty list of items means all that are left.
pub(crate) enum Request {
    Place { order: Box<NewOrder>, extras: Option<Box<Extras>>, terms: Option<Box<Terms>> },
    Update(Box<Update>),
    Cancel(Cancellation),
    Fulfill { items: Vec<Leg>, tracking: Option<String> },
    CorrectTracking { fulfillment_id: String, tracking: Option<String> },
    UndoFulfillment { fulfillment_id: String },
    Return { items: Vec<Leg>, reason: Option<String>, terms: ReturnTerms, refund: Option<Money> },
    Refund { amount: Option<Money>, reason: Option<String> },
    RecordPayment { amount: Money, reference: Option<String> },
    UndoPayment { payment_id: String },
    Credit { amount: Money, reason: Option<String> },
    Resolve(Resolution),
    Acknowledge,
}

pub(crate) struct Cancellation {
    pub items: Vec<Leg>,
    pub reason: String,
    /// False writes the units off.
    pub restock: bool,
    pub on_attention: OnAttention,
    /// Replaces the computed refund.
    pub refund: Option<Money>,
}

/// The meaning of a cancellation for an order that needs attention.
#[derive(Clone, Copy)]
pub(crate) enum OnAttention {
    /// The order rejects it. Only for a whole order.
    Refuse,
    /// The order cancels the units, if it has any to cancel.
    Cancel,
    /// The order retries, acknowledges or closes instead. Only nodes of 0.1.5 send this, for a whole order.
    Resolve,
}

/// A message from a stock, a reservation, the payment or a timer. [`Command`] describes the fields.
pub(crate) enum Notice {
    Stock(Answer),
    AskStocks {
        is_exclusive: bool,
    },
    StocksTried {
        grants: Vec<Grant>,
        is_exclusive: bool,
    },
    UndoStock,
    RestockReturn {
        return_id: String,
    },
    LinesQueued {
        legs: Vec<u16>,
    },
    ReservationNotHeld {
        detail: String,
    },
    ReturnRestocked {
        return_id: String,
    },
    KeepStock,
    PaymentCaptured,
    PaymentDeclined {
        reason: String,
    },
    PaymentReversed {
        outcome: Reversal,
    },
    PaymentUnresolved {
        reason: String,
    },
    /// The order sends itself `at_deadline` when the customer's time has ended.
    PaymentAwaitsCustomer {
        at_deadline: Command,
    },
    PaymentProcessing,
    ConfirmationDue,
    ReservationDue,
    RefundSettled {
        refund_id: String,
        outcome: RefundOutcome,
    },
    RefundFailedLate {
        refund_id: Option<String>,
        reason: String,
    },
    RefundChanged {
        change: RefundChange,
        refunded: i64,
    },
    /// `None` ends the hold of the dispute.
    DisputeChanged {
        attention: Option<String>,
    },
    /// Without an amount, the dispute is about the order's total.
    DisputeLost {
        amount: Option<i64>,
        refunded: i64,
    },
}

impl Notice {
    /// True if the order may be unknown: a reconciliation records the payments of orders that a restore has undone.
    pub fn may_lack_order(&self) -> bool {
        matches!(
            self,
            Self::PaymentCaptured
                | Self::PaymentDeclined { .. }
                | Self::RefundChanged { .. }
                | Self::DisputeChanged { .. }
                | Self::DisputeLost { .. }
                | Self::KeepStock
                | Self::AskStocks { .. }
        )
    }
}
