//! A change of the items of a held reservation.
//!
//! ```text
//! requested ─▶ a batch reserves the addition ─▶ changed | refused | abandoned ─▶ a batch resizes the holds ─▶ ended
//! ```
//!
//! The *addition* is the units that the new items need beyond the old ones. It has an owner of its own, so the units of
//! the reservation stay held whatever happens to it. The second batch cannot fail: each stock releases the addition, and
//! in the same decision sets the reservation's hold to the quantity that its items now have.
//!
//! A commit, a release, the expiry and an order change the status at once, even during a change. They apply to the items
//! of that moment, and a change that is not decided yet is abandoned. The stocks hear of them after the change has ended.

use super::{Fact, Rejection, ReservationDecider, Status, StockTrack, request::merge};
use crate::{
    order::Refusal,
    stock::{
        Answer, Leg, Owner, Route,
        batch::{Basket, Work},
    },
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// A change that is in progress.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// The new items; `None` once the change is decided.
    pub wanted: Option<Vec<Leg>>,
    /// The order that has taken the reservation during the change.
    pub hand_over: Option<HandOver>,
}

/// The request of an order for the units of a reservation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HandOver {
    /// The order and all its legs.
    pub route: Route,
    /// The order may wait for stock.
    pub may_wait: bool,
    /// The order holds or queues every line.
    pub queues_all: bool,
}

impl ReservationDecider<'_> {
    pub(super) fn change(&mut self, items: Vec<Leg>) -> Result<(), Rejection> {
        let state = &self.draft.state;
        let from = state.status_at(self.context.now_ms);
        if from != Status::Held {
            return Err(Rejection::IllegalTransition { from, to: Status::Held });
        }
        if state.is_changing() {
            return Err(Rejection::ChangeInProgress);
        }
        let items = merge(items).map_err(|detail| Rejection::Invalid { detail })?;
        if items == state.items {
            return Ok(());
        }
        let addition = |leg: &Leg| {
            let quantity = leg.quantity.saturating_sub(quantity_of(&state.items, &leg.sku));
            (quantity > 0).then(|| Leg { sku: leg.sku.clone(), quantity })
        };
        let legs: Vec<_> = items.iter().filter_map(addition).collect();
        self.emit(Fact::ChangeRequested { items });
        if legs.is_empty() {
            self.addition_answered(Answer::Reserved);
        } else {
            let route = Route { owner: Owner::addition(self.context.id), done: 0, legs };
            self.draft.effect(Work::ReserveAll(Basket { route, may_wait: false, cart: None }).begin());
        }
        Ok(())
    }

    /// Decides the change. Late and repeated answers change nothing.
    pub(super) fn addition_answered(&mut self, answer: Answer) {
        let state = &self.draft.state;
        let Some(wanted) = state.change.as_ref().and_then(|change| change.wanted.as_ref()) else { return };
        let skus = differing_skus(&state.items, wanted);
        let is_held = state.status_at(self.context.now_ms) == Status::Held;
        let outcome = match answer {
            Answer::Reserved | Answer::Refused { .. } if !is_held => Fact::ChangeAbandoned,
            Answer::Reserved => Fact::Changed { items: wanted.clone() },
            Answer::Refused { sku, mut refusal, .. } => {
                // The client has asked for a total, so the refusal names the total that is possible.
                if let Refusal::InsufficientStock { available } = &mut refusal {
                    *available += u64::from(quantity_of(&state.items, &sku));
                }
                Fact::ChangeRefused { sku, refusal }
            }
            Answer::Undone | Answer::Backordered { .. } | Answer::Served { .. } => return,
        };
        self.emit(outcome);
        let items = &self.draft.state.items;
        let legs = skus.into_iter().map(|sku| Leg { quantity: quantity_of(items, &sku), sku }).collect();
        self.draft.effect(Work::Resize(Route { owner: Owner::reservation(self.context.id), done: 0, legs }).begin());
    }

    /// Ends the change, and tells the stocks what has become of the reservation in the meantime.
    pub(super) fn resized(&mut self) {
        let Some(Change { wanted: None, hand_over }) = self.draft.state.change.0.clone() else { return };
        self.emit(Fact::ChangeEnded);
        match (hand_over, self.draft.state.stock) {
            (Some(hand_over), _) => self.pass_units(hand_over),
            (None, StockTrack::Committed) => self.commit_units(),
            (None, StockTrack::Undoing) => self.give_back(usize::MAX),
            (None, StockTrack::Reserving | StockTrack::Held | StockTrack::Clear) => {}
        }
    }
}

/// `items` are sorted by SKU.
fn quantity_of(items: &[Leg], sku: &str) -> u32 {
    items.binary_search_by(|leg| leg.sku.as_str().cmp(sku)).map_or(0, |at| items[at].quantity)
}

fn differing_skus(old: &[Leg], new: &[Leg]) -> BTreeSet<String> {
    let skus = old.iter().chain(new).map(|leg| &leg.sku);
    skus.filter(|sku| quantity_of(old, sku) != quantity_of(new, sku)).cloned().collect()
}
