//! The values of payments, stock, reservations and webhooks in format 1, where their shapes have changed.
//!
//! A command converts to `None` if its step no longer exists. [`super::resume`] takes these steps from the states.

use super::orders::Refusal;
use quorate_shop::{
    Money,
    gateway::messages::{self, GatewayResponse, Operation},
    order, payment,
    reservation::{self, NewReservation},
    stock::{self, Answer, Leg, Owner, Restock, Route, Undo},
    webhooks::delivery,
};
use serde::Deserialize;
use std::collections::BTreeMap;

#[derive(Deserialize)]
#[expect(dead_code, reason = "dropped commands are decoded, too")]
pub(super) enum PaymentCommand {
    Authorize(payment::Charge),
    Capture(String),
    Reverse(String),
    GatewayAnswered(String, Result<GatewayResponse, String>),
    QueryDue(u32),
    Ask(payment::Ask),
    ExpiryDue,
    RefundQueryDue(u16, u32),
    RefundPart(String, String, Money),
}

#[derive(Deserialize)]
pub(super) struct GatewayRequest {
    operation: Operation,
    key: String,
    payment_method: String,
    amount: Money,
    authorization: Option<String>,
    metadata: BTreeMap<String, String>,
}

#[derive(Deserialize)]
#[expect(dead_code, reason = "dropped commands are decoded, too")]
pub(super) enum StockCommand {
    Put(u64, u64),
    Adjust(i64, String),
    Reserve { route: Route, until_ms: Option<u64>, may_wait: bool },
    Commit(Route),
    Undo(Undo),
    Sweep,
    Serve,
    Restock(Restock),
}

#[derive(Deserialize)]
#[expect(dead_code, reason = "a stock no longer keeps the deadlines of reservations")]
pub(super) enum StockEvent {
    Put { on_hand: u64, backorder_limit: u64, previous: u64 },
    Adjusted { delta: i64, reason: String, previous: u64 },
    Reserved { owner: Owner, quantity: u32, until_ms: Option<u64> },
    Committed(Owner),
    Released(Owner),
    Restocked(Owner, u32),
    Expired(Owner),
    Swept { expired: Vec<Owner>, next_sweep_ms: Option<u64> },
    Backordered(Owner, u32, u16),
    Served(Vec<Owner>),
    Withdrawn(Owner),
    Returned { order_id: String, return_id: String, quantity: u32 },
}

#[derive(Deserialize)]
pub(super) enum ReservationCommand {
    Hold(NewReservation),
    Commit,
    Release,
    Extend(u64),
    Due,
    Stock(StockAnswer),
}

/// The first answers of a stock. A reservation had no deadline at its stocks and never waited, so it ignored the rest.
#[derive(Deserialize)]
#[expect(dead_code, reason = "dropped commands are decoded, too")]
pub(super) enum StockAnswer {
    Reserved,
    Refused(u16, String, Refusal),
    Committed,
    CommitRefused(u16),
    Expired(String),
    Undone,
}

#[derive(Deserialize)]
pub(super) enum ReservationFact {
    Requested(Vec<Leg>, u64),
    Held(u64),
    Refused(u16, String, Refusal),
    Committed,
    Released,
    Extended(u64),
    Expired,
    StockCommitted,
    StockUndone,
}

#[derive(Deserialize)]
pub(super) enum DeliveryCommand {
    Poke { first: u64, last: u64, slot: u8 },
    RoundEnded(String, Result<Progress, String>),
    RoundDiscarded(String),
}

#[derive(Deserialize)]
pub(super) enum Progress {
    Reached(u64, Option<u64>),
    Stopped,
}

impl PaymentCommand {
    pub fn convert(self) -> Option<payment::Command> {
        use payment::Command as New;
        Some(match self {
            Self::Capture(_) => return None,
            Self::Authorize(charge) => New::Charge(charge),
            Self::Reverse(order_id) => New::Reverse { order_id },
            Self::GatewayAnswered(tag, result) => New::GatewayAnswered { tag, result },
            Self::QueryDue(round) => New::QueryDue { round },
            Self::Ask(ask) => New::Ask(ask),
            Self::ExpiryDue => New::ExpiryDue,
            Self::RefundQueryDue(number, round) => New::RefundQueryDue { number, round },
            Self::RefundPart(order_id, refund_id, amount) => New::RefundPart { order_id, refund_id, amount },
        })
    }
}

impl GatewayRequest {
    /// The gateway may know the key, so the request stays the same: no authorization of format 1 captured.
    pub fn convert(self) -> messages::GatewayRequest {
        let Self { operation, key, payment_method, amount, authorization, metadata } = self;
        messages::GatewayRequest { operation, key, payment_method, amount, capture: false, authorization, metadata }
    }
}

impl StockCommand {
    pub fn convert(self) -> Option<stock::Command> {
        use stock::Command as New;
        Some(match self {
            Self::Commit(_) | Self::Sweep => return None,
            Self::Put(on_hand, backorder_limit) => New::Put { on_hand, backorder_limit },
            Self::Adjust(delta, reason) => New::Adjust { delta, reason },
            Self::Reserve { route, may_wait, .. } => New::Reserve { route, may_wait },
            Self::Undo(undo) => New::Undo(undo),
            Self::Serve => New::Serve,
            Self::Restock(restock) => New::Restock(restock),
        })
    }
}

impl StockEvent {
    pub fn convert(self) -> stock::Event {
        use stock::Event as New;
        match self {
            Self::Put { on_hand, backorder_limit, previous } => New::Put { on_hand, backorder_limit, previous },
            Self::Adjusted { delta, reason, previous } => New::Adjusted { delta, reason, previous },
            Self::Reserved { owner, quantity, .. } => New::Reserved { owner, quantity },
            Self::Committed(owner) => New::Committed { owner },
            Self::Released(owner) => New::Released { owner },
            Self::Restocked(owner, quantity) => New::Restocked { owner, quantity },
            Self::Expired(owner) => New::Expired { owners: vec![owner] },
            Self::Swept { expired, .. } => New::Expired { owners: expired },
            Self::Backordered(owner, quantity, done) => New::Backordered { owner, quantity, done },
            Self::Served(owners) => New::Served { owners },
            Self::Withdrawn(owner) => New::Withdrawn { owner },
            Self::Returned { order_id, return_id, quantity } => New::Returned { order_id, return_id, quantity },
        }
    }
}

impl ReservationCommand {
    pub fn convert(self) -> Result<Option<reservation::Command>, String> {
        use reservation::Command as New;
        Ok(Some(match self {
            Self::Hold(wanted) => New::Hold(wanted),
            Self::Commit => New::Commit,
            Self::Release => New::Release,
            Self::Extend(ttl_ms) => New::Extend { ttl_ms },
            Self::Due => New::Due,
            Self::Stock(StockAnswer::Reserved) => New::Stock(Answer::Reserved),
            Self::Stock(StockAnswer::Undone) => New::Stock(Answer::Undone),
            Self::Stock(StockAnswer::Refused(done, sku, refusal)) => {
                New::Stock(Answer::Refused { done, sku, refusal: of_reservation(refusal)? })
            }
            Self::Stock(StockAnswer::Committed | StockAnswer::CommitRefused(_) | StockAnswer::Expired(_)) => {
                return Ok(None);
            }
        }))
    }
}

impl ReservationFact {
    pub fn convert(self) -> Result<reservation::Fact, String> {
        use reservation::Fact as New;
        Ok(match self {
            Self::Requested(items, ttl_ms) => New::Requested { items, ttl_ms },
            Self::Held(until_ms) => New::Held { until_ms },
            Self::Refused(done, sku, refusal) => New::Refused { done, sku, refusal: of_reservation(refusal)? },
            Self::Committed => New::Committed,
            Self::Released => New::Released,
            Self::Extended(until_ms) => New::Extended { until_ms },
            Self::Expired => New::Expired,
            Self::StockCommitted => New::StockCommitted,
            Self::StockUndone => New::StockUndone,
        })
    }
}

impl DeliveryCommand {
    pub fn convert(self) -> delivery::Command {
        let progress = |progress| match progress {
            Progress::Reached(reached, sent_from) => {
                delivery::Progress::Reached { reached, sent_from, sent: Vec::new() }
            }
            Progress::Stopped => delivery::Progress::Stopped,
        };
        match self {
            Self::Poke { first, last, slot } => delivery::Command::Poke { first, last, slot },
            Self::RoundEnded(tag, result) => delivery::Command::RoundEnded { tag, result: result.map(progress) },
            Self::RoundDiscarded(tag) => delivery::Command::RoundDiscarded { tag },
        }
    }
}

fn of_reservation(refusal: Refusal) -> Result<order::Refusal, String> {
    refusal.convert().ok_or_else(|| "it was refused as too late, which only orders could be".to_owned())
}
