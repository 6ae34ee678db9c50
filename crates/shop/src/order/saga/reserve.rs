//! The reservation of an order's stock. An order may wait for it: `pending → backordered → reserved`.
//!
//! ```text
//! order ─▶ batch ─▶ stock(a): held, stock(b): queued, stock(c): queued ─▶ order: backordered
//!                                        └─ stock comes in ─┴─▶ order: reserved, after the last one
//! ```
//!
//! A leg can wait for weeks. The order keeps the legs that it already holds until all are held, or until it is
//! cancelled. An order of format 5, or with a chain, waits for one leg at a time, and then asks for the later ones.
//!
//! Effects arrive in any order: the message that such a leg is served can arrive before the message that it
//! waits. A message about a leg that is already held is late and changes nothing.

use super::{charge, draft::Saga};
use crate::{
    Reservation,
    order::model::{self, Ending, Fact, NOT_HELD, OrderState, Reason, ReservationStatus, Status, StockTrack},
    reservation,
    stock::{
        self, Answer, Leg, Owner, Route,
        batch::{Basket, Work},
    },
};
use quorate_entity::Effect;

pub(super) fn reserve_all(saga: &mut Saga) {
    let Some(details) = saga.details() else { return };
    let route = route_from(saga.state(), saga.id, 0);
    let may_wait = details.backorder;
    let request = match &saga.state().books().terms.reservation {
        Some(id) => Effect::tell::<Reservation>(id, &reservation::Command::HandOverAll { route, may_wait }),
        None if route.legs.is_empty() => return stock_reserved(saga),
        None => Work::ReserveAll(Basket { route, may_wait, cart: None }).begin(),
    };
    saga.effect(request);
}

/// Requests the legs after the first `done`, up to the first one that waits.
pub(super) fn reserve_from(saga: &mut Saga, done: u16) {
    let Some(details) = saga.details() else { return };
    let state = saga.state();
    let route = route_from(state, saga.id, done);
    let may_wait = details.backorder;
    let request = match (state.books().terms.reservation.clone(), state.stocked().get(usize::from(done))) {
        (Some(id), _) if done == 0 => {
            Effect::tell::<Reservation>(id, &reservation::Command::HandOver { route, may_wait })
        }
        (_, None) => return stock_reserved(saga),
        _ if state.is_batched() => Work::Reserve(Basket { route, may_wait, cart: None }).begin(),
        (_, Some(first)) => stock::tell(&first.sku, &stock::Command::Reserve { route, may_wait }),
    };
    saga.effect(request);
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
        StockTrack::Reserving => reserve_from(saga, done + 1),
        _ => charge::begin_payment(saga),
    }
}

/// Records the end of a stock chain if the order waits for it in this track. Returns whether it did.
fn stock_settles(saga: &mut Saga, waiting: StockTrack, fact: Fact) -> bool {
    let waits = saga.state().stock == waiting;
    if waits {
        saga.emit(fact);
    }
    waits
}

/// The legs after the first `done`.
fn route_from(state: &OrderState, order_id: &str, done: u16) -> Route {
    let leg = |r: &model::Reservation| Leg { sku: r.sku.clone(), quantity: r.quantity };
    let legs = state.stocked().iter().skip(usize::from(done)).map(leg).collect();
    Route { owner: Owner::order(order_id), done, legs }
}

/// True if this is the leg after the first `done` legs, and it is neither held nor released.
fn is_asked_for(state: &OrderState, done: u16, sku: &str) -> bool {
    let leg = state.reservations.get(usize::from(done)).filter(|leg| leg.sku == sku);
    leg.is_some_and(|leg| matches!(leg.status, ReservationStatus::Requested | ReservationStatus::Backordered))
}
