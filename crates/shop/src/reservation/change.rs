//! A change of the items of a held reservation.
//!
//! ```text
//! requested ─▶ reserve the addition ─▶ changed | refused | abandoned ─▶ resize the holds ─▶ ended
//! ```
//!
//! The *addition* is the units that the new items need beyond the old ones. It has an owner of its own, so the units of
//! the reservation stay held whatever happens to it. The resize cannot fail: each stock releases the addition, and
//! in the same decision sets the reservation's hold to the quantity that its items now have.
//!
//! A commit, a release, the expiry and an order change the status at once, even during a change. They apply to the items
//! of that moment, and a change that is not decided yet is abandoned. The stocks hear of them after the change has ended.

use super::{Fact, Rejection, ReservationDecider, Status, StockTrack, request::merge};
use crate::{
    order::Refusal,
    stock::{
        Answer, Leg, Owner, Route, Step,
        basket::{self, Basket},
    },
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The tag of the asks that end a change.
pub(super) const RESIZE: &str = "resize";

/// A change that is in progress.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// The new items; `None` once the change is decided.
    pub wanted: Option<Vec<Leg>>,
    /// The order that has taken the reservation during the change.
    pub hand_over: Option<Route>,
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
        self.emit(Fact::ChangeRequested { items });
        match self.addition() {
            Some(addition) if !addition.legs.is_empty() => self.draft.effect(addition.try_all()),
            _ => self.addition_answered(Answer::Reserved),
        }
        Ok(())
    }

    /// `None` unless a change waits for its addition.
    pub(super) fn addition(&self) -> Option<Basket> {
        let state = &self.draft.state;
        let further = |leg: &Leg| {
            let quantity = leg.quantity.saturating_sub(quantity_of(&state.items, &leg.sku));
            (quantity > 0).then(|| Leg { sku: leg.sku.clone(), quantity })
        };
        let legs = state.change.as_ref()?.wanted.as_ref()?.iter().filter_map(further).collect();
        Some(Basket { owner: Owner::addition(self.context.id), legs, may_wait: false, is_exclusive: false })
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
        let steps = skus.iter().map(|sku| (sku, Step::Resize { quantity: quantity_of(items, sku) }));
        self.draft.effect(basket::ask(RESIZE, &Owner::reservation(self.context.id), steps));
    }

    /// Ends the change, and tells the stocks what has become of the reservation in the meantime.
    pub(super) fn resized(&mut self) {
        let Some(Change { wanted: None, hand_over }) = self.draft.state.change.0.clone() else { return };
        self.emit(Fact::ChangeEnded);
        match (hand_over, self.draft.state.stock) {
            (Some(hand_over), _) => self.pass_units(&hand_over),
            (None, StockTrack::Committed) => self.commit_units(),
            (None, StockTrack::Undoing) => self.give_back(usize::MAX),
            (None, StockTrack::Reserving | StockTrack::Held | StockTrack::Clear) => {}
        }
    }
}

/// `items` are sorted by SKU.
pub(super) fn quantity_of(items: &[Leg], sku: &str) -> u32 {
    items.binary_search_by(|leg| leg.sku.as_str().cmp(sku)).map_or(0, |at| items[at].quantity)
}

fn differing_skus(old: &[Leg], new: &[Leg]) -> BTreeSet<String> {
    let skus = old.iter().chain(new).map(|leg| &leg.sku);
    skus.filter(|sku| quantity_of(old, sku) != quantity_of(new, sku)).cloned().collect()
}
