//! Decides as usual, and then replaces each ask by the chain or the batch that does the same.
//!
//! Some asks have no such form, and stay: those of a reservation's change, and those that follow other asks. They happen
//! only after every member has had the feature.

use super::{
    batch::{Basket, Batch, Cart, Work},
    chain::{Restock, Undo, UndoLeg},
};
use crate::{
    Order, Reservation, Stock,
    order::{self, OrderState, ReservationStatus, model::Terms},
    reservation,
    stock::{Command, Leg, Route, Step, sku, tell},
};
use quorate_entity::{Asks, Context, Decision, Effect, Entity, decode_command};
use quorate_runtime::{__private::Feature, Cluster};

/// Maximum number of legs in a chain. Each link carries all later legs.
const CHAIN_LEGS_MAX: usize = 100;

/// The form of a new order for which an owner of 0.1.5 gives the same guarantees, if the cluster can have such an owner.
pub(crate) fn place_command(cluster: &Cluster, command: order::Command) -> order::Command {
    if needs_batches(cluster) { in_batch(command) } else { command }
}

/// Like [`place_command`], for a new reservation.
pub(crate) fn hold_command(cluster: &Cluster, command: reservation::Command) -> reservation::Command {
    match command {
        reservation::Command::Hold(wanted) if wanted.items.len() > 1 && needs_batches(cluster) => {
            reservation::Command::HoldAll(wanted)
        }
        command => command,
    }
}

/// A node of 0.1.5 keeps the tentative units of a slow payment only if the order's terms name a batch.
pub(crate) fn in_batch(command: order::Command) -> order::Command {
    use order::Command::{Place, PlaceAllLines, PlaceOnTerms, PlaceWith};
    let (order, extras, terms): (_, _, Box<Terms>) = match command {
        Place(order) if order.items.len() > 1 => (order, Box::default(), Box::default()),
        PlaceWith(order, extras) if order.items.len() > 1 => (order, extras, Box::default()),
        PlaceOnTerms(order, extras, terms) if order.items.len() > 1 || terms.is_batched => (order, extras, terms),
        command => return command,
    };
    PlaceAllLines(order, extras, Box::new(Terms { is_batched: true, ..*terms }))
}

pub(crate) fn decide_order(state: &OrderState, command: order::Command, context: &Context<'_>) -> Decision<Order> {
    use order::Command::{
        AskStocks, AskStocksExclusively, PlaceAllLines, PlaceOnTerms, StocksTried, StocksTriedExclusively,
    };
    let terms = match &command {
        AskStocks | AskStocksExclusively | StocksTried(_) | StocksTriedExclusively(_) => {
            return Order::decide(state, command, context);
        }
        PlaceOnTerms(.., terms) | PlaceAllLines(.., terms) => &**terms,
        _ => &state.books().terms,
    };
    // A backorder that is served asks again. Its last batch may still exist, so the next one needs another id.
    let number = state.reservations.iter().filter(|leg| leg.status != ReservationStatus::Requested).count();
    let number = if state.details.is_some() { number + 1 } else { 0 };
    let batch = Batching { is_wanted: terms.is_batched, number: number as u16 };
    replace_asks(order::saga::decide(state, command, context), |asks| old_effect(asks, batch))
}

pub(crate) fn decide_reservation(
    state: &reservation::State,
    command: reservation::Command,
    context: &Context<'_>,
) -> Decision<Reservation> {
    use reservation::Command::{AskStocks, Change, HandOver, HandOverAll, HoldAll, HoldAtOnce, StocksTried};
    let decision = Reservation::decide(state, command.clone(), context);
    match command {
        AskStocks | StocksTried(_) | Change { .. } => decision,
        HandOver { route, may_wait } | HandOverAll { route, may_wait } => {
            let skus = state.items.iter().map(|leg| leg.sku.clone()).collect();
            let basket = Basket { route, may_wait, cart: Some(Cart { id: context.id.to_owned(), skus }) };
            replace_asks(decision, |_| Some(Work::ReserveAll(basket.clone()).begin()))
        }
        command => {
            let batch = Batching { is_wanted: matches!(command, HoldAll(_) | HoldAtOnce(_)), number: 0 };
            replace_asks(decision, |asks| old_effect(asks, batch))
        }
    }
}

/// The batch for a round of tries.
#[derive(Clone, Copy)]
struct Batching {
    /// Without it, only a round that is too long for a chain gets a batch.
    is_wanted: bool,
    /// A part of the batch's id.
    number: u16,
}

fn needs_batches(cluster: &Cluster) -> bool {
    !cluster.supports(Feature::Asks) && cluster.has_entity::<Batch>()
}

fn replace_asks<E: Entity>(mut decision: Decision<E>, replace: impl Fn(&Asks) -> Option<Effect>) -> Decision<E> {
    if let Decision::Accept { effects, .. } = &mut decision {
        for effect in effects {
            if let Effect::Ask(asks) = effect
                && let Some(old) = replace(asks)
            {
                *effect = old;
            }
        }
    }
    decision
}

fn old_effect(asks: &Asks, batch: Batching) -> Option<Effect> {
    let mut legs = Vec::new();
    let mut last = None;
    for (id, command) in &asks.commands {
        let Ok(Command::Step { owner, step }) = decode_command::<Stock>(command) else { return None };
        let (quantity, is_committed) = match step {
            Step::TryShared(wanted) | Step::TryAlone(wanted) => (wanted.quantity, false),
            Step::Undo { quantity, is_committed } => (quantity, is_committed),
            Step::UndoCleared { quantity } | Step::Restock { quantity, .. } => (quantity, true),
            _ => return None,
        };
        legs.push(UndoLeg { sku: sku::of_entity_id(id).into_owned(), quantity, is_committed });
        last = Some((owner, step));
    }
    let is_long = legs.len() > CHAIN_LEGS_MAX;
    let plain = |legs: Vec<UndoLeg>| legs.into_iter().map(|UndoLeg { sku, quantity, .. }| Leg { sku, quantity });
    Some(match last? {
        (owner, Step::TryShared(wanted) | Step::TryAlone(wanted)) => {
            let may_wait = wanted.may_wait;
            let route = Route { owner, done: 0, legs: plain(legs).collect() };
            if is_long || batch.is_wanted {
                Work::ReserveAll(Basket { route: Route { done: batch.number, ..route }, may_wait, cart: None }).begin()
            } else {
                tell(&route.legs[0].sku.clone(), &Command::Reserve { route, may_wait })
            }
        }
        (owner, Step::Restock { return_id, .. }) => {
            let restock = Restock { order_id: owner.id().to_owned(), return_id, legs: plain(legs).collect() };
            if is_long { Work::Restock(restock).begin() } else { restock.pass_on() }
        }
        (owner, Step::UndoCleared { .. }) if is_long => Work::UndoCleared(Undo { owner, legs }).begin(),
        (owner, _) if is_long => Work::Undo(Undo { owner, legs }).begin(),
        (owner, step) => Undo { owner, legs }.pass_on(matches!(step, Step::UndoCleared { .. })),
    })
}
