//! The commands and events of orders in format 1. Only the order of fields and variants matters in bincode.

use quorate_shop::{
    Currency, Money,
    order::{self, Action, Contact, Ending, GivenBack, Item, RefundOutcome, Reversal, Status},
    stock::{Answer, Leg},
};
use serde::Deserialize;
use std::collections::BTreeMap;

/// The first byte of the only rejection whose shape has changed.
pub(super) const ILLEGAL_TRANSITION: u8 = 2;

#[derive(Deserialize)]
#[expect(dead_code, reason = "dropped commands are decoded, too")]
pub(super) enum Command {
    Place(NewOrder),
    Cancel(String),
    StockReserved,
    StockRefused(u16, String, Refusal),
    StockCommitted,
    CommitRefused(u16),
    ReservationExpired(String),
    StockUndone,
    PaymentAuthorized,
    PaymentDeclined(String),
    PaymentCaptured,
    CaptureDeclined(String),
    PaymentReversed(Reversal),
    PaymentUnresolved(String),
    StockBackordered(u16, String),
    BackorderServed(u16, String),
    ReservationDue,
    Fulfill(Vec<Leg>, Option<String>),
    Return(Vec<Leg>, Option<String>),
    ReturnRestocked(String),
    RefundSettled(String, RefundOutcome),
}

#[derive(Deserialize)]
pub(super) struct NewOrder {
    customer_id: String,
    items: Vec<Item>,
    currency: Currency,
    payment_method: String,
    backorder: bool,
    metadata: BTreeMap<String, String>,
    reservation_ttl_ms: u64,
}

#[derive(Deserialize)]
pub(super) enum Refusal {
    UnknownSku,
    InsufficientStock(u64),
    TooManyReservations,
    TooLate,
    BackorderLimit(u64),
    TooManyBackorders,
}

#[derive(Deserialize)]
pub(super) enum Fact {
    Placed(Details),
    StockReserved,
    StockRefused(u16, Ending),
    PaymentAuthorized,
    StockCommitted,
    PaymentCaptured,
    PaymentDeclined(String),
    CaptureDeclined(String),
    CommitRefused(u16),
    ReservationExpired(String),
    CompensationStarted(Ending),
    UndoStarted,
    StockUndone,
    ReversalStarted,
    PaymentReversed(Reversal),
    AttentionNeeded(String),
    CompensationResumed,
    Ended,
    StockBackordered(u16, String),
    BackorderServed(u16, String),
    Fulfilled(Vec<Leg>, Option<String>),
    Returned { return_id: String, items: Vec<Leg>, reason: Option<String>, refund: Money },
    ReturnRestocked(String),
    ReturnRefunded(String),
    RefundDeclined(String, String),
    RefundUnresolved(String, String),
    RefundRetried(String),
}

#[derive(Deserialize)]
pub(super) struct Details {
    customer_id: String,
    items: Vec<Item>,
    total: Money,
    payment_method: String,
    backorder: bool,
    metadata: BTreeMap<String, String>,
    created_at_ms: u64,
    reserved_until_ms: u64,
}

impl Command {
    /// For the refusal that no longer exists: the number of SKUs that were reserved before it.
    pub fn too_late(&self) -> Option<u16> {
        match self {
            Self::StockRefused(done, _, Refusal::TooLate) => Some(*done),
            _ => None,
        }
    }

    /// `None` for steps that no longer exist. [`super::resume`] takes them from the states.
    pub fn convert(self) -> Option<order::Command> {
        use order::Command as New;
        Some(match self {
            Self::StockCommitted
            | Self::CommitRefused(_)
            | Self::ReservationExpired(_)
            | Self::PaymentAuthorized
            | Self::CaptureDeclined(_) => return None,
            Self::Place(order) => New::Place(Box::new(order.convert())),
            Self::Cancel(reason) => New::Cancel { reason },
            Self::StockReserved => New::Stock(Answer::Reserved),
            Self::StockRefused(done, sku, refusal) => {
                New::Stock(Answer::Refused { done, sku, refusal: refusal.convert()? })
            }
            Self::StockUndone => New::Stock(Answer::Undone),
            Self::StockBackordered(done, sku) => New::Stock(Answer::Backordered { done, sku }),
            Self::BackorderServed(done, sku) => New::Stock(Answer::Served { done, sku }),
            Self::PaymentDeclined(reason) => New::PaymentDeclined { reason },
            Self::PaymentCaptured => New::PaymentCaptured,
            Self::PaymentReversed(outcome) => New::PaymentReversed { outcome },
            Self::PaymentUnresolved(reason) => New::PaymentUnresolved { reason },
            Self::ReservationDue => New::ReservationDue,
            Self::Fulfill(items, tracking) => New::Fulfill { items, tracking },
            Self::Return(items, reason) => New::Return { items, reason },
            Self::ReturnRestocked(return_id) => New::ReturnRestocked { return_id },
            Self::RefundSettled(refund_id, outcome) => New::RefundSettled { refund_id, outcome },
        })
    }
}

impl NewOrder {
    fn convert(self) -> order::NewOrder {
        let Self { customer_id, items, currency, payment_method, backorder, metadata, reservation_ttl_ms } = self;
        let (adjustments, contact) = (Vec::new(), Contact::default());
        order::NewOrder {
            customer_id,
            items,
            adjustments,
            currency,
            payment_method,
            backorder,
            contact,
            metadata,
            reservation_ttl_ms,
        }
    }
}

impl Refusal {
    /// `None` for the refusal that no longer exists.
    pub fn convert(self) -> Option<order::Refusal> {
        Some(match self {
            Self::TooLate => return None,
            Self::UnknownSku => order::Refusal::UnknownSku,
            Self::InsufficientStock(available) => order::Refusal::InsufficientStock { available },
            Self::TooManyReservations => order::Refusal::TooManyReservations,
            Self::BackorderLimit(limit) => order::Refusal::BackorderLimit { limit },
            Self::TooManyBackorders => order::Refusal::TooManyBackorders,
        })
    }
}

impl Fact {
    pub fn convert(self, order_id: &str) -> order::Fact {
        use order::Fact as New;
        match self {
            Self::Placed(details) => New::Placed(details.convert(order_id).into()),
            Self::StockReserved => New::StockReserved,
            Self::StockRefused(done, ending) => New::StockRefused { done, ending },
            Self::PaymentAuthorized => New::PaymentAuthorized,
            Self::StockCommitted => New::StockCommitted,
            Self::PaymentCaptured => New::PaymentCaptured,
            Self::PaymentDeclined(reason) => New::PaymentDeclined { reason },
            Self::CaptureDeclined(reason) => New::CaptureDeclined { reason },
            Self::CommitRefused(done) => New::CommitRefused { done },
            Self::ReservationExpired(sku) => New::ReservationExpired { sku },
            Self::CompensationStarted(ending) => New::CompensationStarted { ending },
            Self::UndoStarted => New::UndoStarted,
            Self::StockUndone => New::StockUndone,
            Self::ReversalStarted => New::ReversalStarted,
            Self::PaymentReversed(outcome) => New::PaymentReversed { outcome },
            Self::AttentionNeeded(reason) => New::AttentionNeeded { reason },
            Self::CompensationResumed => New::CompensationResumed,
            Self::Ended => New::Ended,
            Self::StockBackordered(done, sku) => New::StockBackordered { done, sku },
            Self::BackorderServed(done, sku) => New::BackorderServed { done, sku },
            Self::Fulfilled(items, tracking) => New::Fulfilled { items, tracking },
            // Orders had no adjustments, so a refund was the price of the items.
            Self::Returned { return_id, items, reason, refund } => {
                New::Returned(GivenBack { return_id, items, price: refund.amount(), refund, reason })
            }
            Self::ReturnRestocked(return_id) => New::ReturnRestocked { return_id },
            Self::ReturnRefunded(return_id) => New::ReturnRefunded { return_id },
            Self::RefundDeclined(return_id, reason) => New::RefundDeclined { return_id, reason },
            Self::RefundUnresolved(return_id, reason) => New::RefundUnresolved { return_id, reason },
            Self::RefundRetried(return_id) => New::RefundRetried { return_id },
        }
    }
}

impl Details {
    fn convert(self, order_id: &str) -> order::Details {
        order::Details {
            number: order::number(order_id),
            customer_id: self.customer_id,
            items: self.items,
            adjustments: Vec::new(),
            total: self.total,
            payment_method: self.payment_method,
            backorder: self.backorder,
            contact: Contact::default(),
            metadata: self.metadata,
            created_at_ms: self.created_at_ms,
            reserved_until_ms: self.reserved_until_ms,
        }
    }
}

/// Format 1 named the status to which the action leads.
pub(super) fn illegal_transition((from, to, allowed): (Status, Status, Vec<Status>)) -> order::Rejection {
    let action = match to {
        Status::Fulfilled => Action::Fulfill,
        Status::Returned => Action::Return,
        _ => Action::Cancel,
    };
    order::Rejection::IllegalTransition { action, from, allowed }
}
