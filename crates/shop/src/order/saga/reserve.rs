//! The reservation of an order's stock. An order may wait for it: `pending → backordered → reserved`.
//!
//! ```text
//! order ─▶ stock(a): held, stock(b): queued, stock(c): queued ─▶ order: backordered
//!                               └─ stock comes in ─┴─▶ order: reserved, after the last one
//! ```
//!
//! A leg can wait for weeks. The order keeps the legs that it already holds until all are held, or until it is
//! cancelled. An order that a chain or a batch of format 5 has queued waits for one leg, and then asks for all legs.
//!
//! Effects arrive in any order: the message that such a leg is served can arrive before the message that it
//! waits. A message about a leg that is already held is late and changes nothing.
//!
//! The decision on a client's request also stores the order as its reply. With 1,500 asks it might not fit into a log
//! entry, so an order of more than 100 SKUs asks its stocks in a decision of its own.

use super::{charge, draft::Saga};
use crate::{
    Reservation,
    order::model::{self, Ending, Fact, NOT_HELD, OrderState, Reason, ReservationStatus, Status, StockTrack},
    reservation,
    stock::{self, Answer, Grant, Leg, Owner, Route, basket::Basket},
};
use quorate_entity::Effect;

/// An order with a cart asks its stocks after the reservation has handed its units over.
pub(super) fn begin(saga: &mut Saga) {
    let Some(cart) = &saga.state().books().terms.reservation else { return ask_stocks(saga, false) };
    let Basket { owner, legs, may_wait, .. } = basket(saga, false);
    let hand_over = reservation::Command::HandOverAll { route: Route { owner, done: 0, legs }, may_wait };
    saga.effect(Effect::tell::<Reservation>(cart, &hand_over));
}

pub(super) fn ask_stocks(saga: &mut Saga, is_exclusive: bool) {
    if saga.state().stocked().is_empty() {
        stock_reserved(saga);
    } else if saga.state().stock == StockTrack::Reserving {
        saga.effect(basket(saga, is_exclusive).try_all());
    }
}

pub(super) fn stocks_tried(saga: &mut Saga, grants: &[Grant], is_exclusive: bool) {
    if saga.state().stock != StockTrack::Reserving {
        return;
    }
    let (answer, tells) = basket(saga, is_exclusive).conclude(grants);
    tells.into_iter().for_each(|tell| saga.effect(tell));
    match answer {
        Some(Answer::Backordered { .. }) if saga.state().reservations.len() > 1 => {
            let queued = (0..).zip(grants).filter(|(_, grant)| **grant == Grant::Queued);
            lines_queued(saga, &queued.map(|(leg, _)| leg).collect::<Vec<_>>());
        }
        Some(answer) => stock_answered(saga, answer),
        None => {}
    }
}

pub(super) fn stock_answered(saga: &mut Saga, answer: Answer) {
    match answer {
        Answer::Reserved => stock_reserved(saga),
        Answer::Refused { done, sku, refusal } => {
            let ending = Ending::refused(&sku, &refusal);
            stock_settles(saga, StockTrack::Reserving, Fact::StockRefused { done, ending });
        }
        Answer::Undone => {
            stock_settles(saga, StockTrack::Undoing, Fact::StockUndone);
        }
        Answer::Backordered { done, sku } => stock_backordered(saga, done, sku),
        Answer::Served { done, sku } => backorder_served(saga, done, sku),
    }
}

fn stock_reserved(saga: &mut Saga) {
    if stock_settles(saga, StockTrack::Reserving, Fact::StockReserved) {
        charge::begin_payment(saga);
    }
}

/// The stocks serve the order only after its `Keep`, so no leg is served before this message.
pub(super) fn lines_queued(saga: &mut Saga, legs: &[u16]) {
    let sku_of = |leg: &u16| Some(saga.state().stocked().get(usize::from(*leg))?.sku.clone());
    let skus: Vec<_> = legs.iter().filter_map(sku_of).collect();
    let (StockTrack::Reserving, Some(done), Some(sku)) = (saga.state().stock, legs.first(), skus.first()) else {
        return;
    };
    saga.emit(Fact::StockBackordered { done: *done, sku: sku.clone() });
    saga.emit(Fact::LinesQueued { skus });
    if saga.state().ending.is_none() {
        saga.tell_stocks(&stock::Command::Keep(Owner::order(saga.id)));
    }
}

pub(super) fn reservation_not_held(saga: &mut Saga, detail: String) {
    let ending = Ending { status: Status::Rejected, reason: Reason::new(NOT_HELD, detail) };
    stock_settles(saga, StockTrack::Reserving, Fact::StockRefused { done: 0, ending });
}

pub(super) fn keep_stock(saga: &mut Saga) {
    if saga.state().stock == StockTrack::Held {
        saga.tell_stocks(&stock::Command::Keep(Owner::order(saga.id)));
    }
}

fn stock_backordered(saga: &mut Saga, done: u16, sku: String) {
    if saga.state().stock == StockTrack::Reserving && is_asked_for(saga.state(), done, &sku) {
        saga.emit(Fact::StockBackordered { done, sku });
    }
}

fn backorder_served(saga: &mut Saga, done: u16, sku: String) {
    let waits = matches!(saga.state().stock, StockTrack::Reserving | StockTrack::Waiting);
    if !waits || !is_asked_for(saga.state(), done, &sku) {
        return;
    }
    saga.emit(Fact::BackorderServed { done, sku });
    match saga.state().stock {
        StockTrack::Reserving => ask_stocks(saga, false),
        _ => charge::begin_payment(saga),
    }
}

/// Records the answer of the stocks if the order waits for it in this track. Returns whether it did.
fn stock_settles(saga: &mut Saga, waiting: StockTrack, fact: Fact) -> bool {
    let waits = saga.state().stock == waiting;
    if waits {
        saga.emit(fact);
    }
    waits
}

fn basket(saga: &Saga, is_exclusive: bool) -> Basket {
    let state = saga.state();
    let leg = |leg: &model::Reservation| Leg { sku: leg.sku.clone(), quantity: leg.quantity };
    let may_wait = state.details.as_ref().is_some_and(|details| details.backorder);
    Basket { owner: Owner::order(saga.id), legs: state.stocked().iter().map(leg).collect(), may_wait, is_exclusive }
}

/// True if this is the leg after the first `done` legs, and it is neither held nor released.
fn is_asked_for(state: &OrderState, done: u16, sku: &str) -> bool {
    let leg = state.reservations.get(usize::from(done)).filter(|leg| leg.sku == sku);
    leg.is_some_and(|leg| matches!(leg.status, ReservationStatus::Requested | ReservationStatus::Backordered))
}
