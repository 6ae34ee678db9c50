//! Orders, payments, stock and reservations in the feed of changes. A state is what `GET` shows.

use crate::{Order, Payment, Reservation, Stock, history, order, payment, reservation, stock};
use quorate_entity::Published;
use quorate_http::resource::Shown;
use serde::Serialize;
use serde_json::{
    Value,
    value::{RawValue, to_raw_value},
};
use std::borrow::Cow;

impl Published for Order {
    fn view(id: &str, state: &order::OrderState, version: u64) -> Option<Value> {
        view::<Self>(id, state, version)
    }

    fn view_text(id: &str, state: &order::OrderState, version: u64) -> Option<Box<RawValue>> {
        view_text::<Self>(id, state, version)
    }

    /// The type is the `step` of the order's history.
    fn event(event: &order::Event) -> Option<(String, Value)> {
        parts(&order::api::events::fact_json(&event.fact))
    }
}

impl Published for Payment {
    fn view(id: &str, state: &payment::State, version: u64) -> Option<Value> {
        view::<Self>(id, state, version)
    }

    fn view_text(id: &str, state: &payment::State, version: u64) -> Option<Box<RawValue>> {
        view_text::<Self>(id, state, version)
    }

    fn event(event: &payment::Event) -> Option<(String, Value)> {
        parts(&event.fact)
    }
}

impl Published for Reservation {
    fn view(id: &str, state: &reservation::State, version: u64) -> Option<Value> {
        view::<Self>(id, state, version)
    }

    fn event(event: &reservation::Event) -> Option<(String, Value)> {
        parts(&event.fact)
    }
}

impl Published for Stock {
    const COMPACTS_HISTORY: bool = true;

    fn view(id: &str, state: &stock::State, version: u64) -> Option<Value> {
        view::<Self>(id, state, version)
    }

    fn event(event: &stock::Event) -> Option<(String, Value)> {
        match event {
            stock::Event::ReservedTentatively { owner, quantity } => {
                parts(&stock::Event::Reserved { owner: owner.clone(), quantity: *quantity })
            }
            stock::Event::BackorderedTentatively { owner, quantity, done }
            | stock::Event::BackorderedShared { owner, quantity, done } => {
                parts(&stock::Event::Backordered { owner: owner.clone(), quantity: *quantity, done: *done })
            }
            // Claims change no level.
            stock::Event::Claimed(_) | stock::Event::ClaimSettled { .. } => None,
            event => parts(event),
        }
    }

    fn public_id(id: &str) -> Cow<'_, str> {
        stock::sku::of_entity_id(id)
    }
}

fn view<E: Shown>(id: &str, state: &E::State, version: u64) -> Option<Value> {
    serde_json::to_value(E::view(id, state, version)?).ok()
}

fn view_text<E: Shown>(id: &str, state: &E::State, version: u64) -> Option<Box<RawValue>> {
    to_raw_value(&E::view(id, state, version)?).ok()
}

/// The type and the data of a fact, as histories show them.
fn parts(fact: &impl Serialize) -> Option<(String, Value)> {
    history::parts(fact).ok()
}
