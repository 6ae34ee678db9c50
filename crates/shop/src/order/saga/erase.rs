//! The redaction and the deletion of an order.

use super::{Order, draft::Saga, fulfill};
use crate::{
    erasure::Personal,
    order::model::{Action, Command, Event, Fact, OrderState, Rejection, StockTrack, fulfillment_id, redaction},
    timeline::{Folded, Timeline},
};
use quorate_entity::Effect;

impl Folded for Order {
    fn timeline(event: &Event) -> Option<&Timeline> {
        match &event.fact {
            Fact::Redacted { timeline, .. } => Some(timeline),
            _ => None,
        }
    }
}

impl Personal for Order {
    fn redacted_at_ms(state: &OrderState) -> Option<u64> {
        state.redacted_at_ms
    }

    fn obstacle(state: &OrderState, unshipped: bool) -> Option<&'static str> {
        redaction::obstacle(state)
            .or_else(|| (!unshipped && state.is_to_ship()).then_some("the order has units left to ship"))
    }

    fn redact_event(event: &mut Event) {
        event.fact.redact();
    }

    fn redact_command(timeline: Timeline) -> Command {
        Command::Redact(timeline)
    }
}

pub(super) fn redact(saga: &mut Saga, timeline: Timeline) -> Result<(), Rejection> {
    if saga.state().redacted_at_ms.is_some() {
        return Ok(());
    }
    require_settled(saga.state())?;
    let mut state = saga.state().clone();
    redaction::redact(&mut state, saga.now_ms);
    saga.emit(Fact::Redacted { timeline, state: Box::new(state) });
    saga.effect(Effect::forget_history());
    Ok(())
}

pub(super) fn delete(saga: &mut Saga) -> Result<(), Rejection> {
    if saga.state().details.is_none() {
        return Ok(());
    }
    require_settled(saga.state())?;
    // The unshipped units of a stock are the sum of those of its orders.
    let state = saga.state();
    let left = if state.stock == StockTrack::Committed { state.left_to_fulfill() } else { Vec::new() };
    let unshipped = state.choose(Action::Fulfill, Vec::new(), &left)?;
    let parcel = fulfillment_id(saga.id, state.shipping.fulfillments.len());
    fulfill::clear_shelves(saga, &parcel, &unshipped);
    saga.effect(Effect::erase());
    Ok(())
}

fn require_settled(state: &OrderState) -> Result<(), Rejection> {
    match redaction::obstacle(state) {
        Some(obstacle) => Err(Rejection::Invalid { detail: obstacle.to_owned() }),
        None => Ok(()),
    }
}
