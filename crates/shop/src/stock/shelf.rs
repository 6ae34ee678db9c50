//! Units that orders have bought and that are still on the shelf. A count of the shelf includes them; `on_hand` does not.
//!
//! Format 2 did not tell stocks about shipments. A stock that sold units in that format does not know the number until it
//! gets a [`Survey`] of its orders.

use super::{Claim, Event, Owner, Reply, State, Stock, serve::StockDraft};
use quorate_entity::{Context, Decision};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};

/// Number of parcels and cancellations that a stock remembers, for responses that wait for them.
const RECENT_MAX: usize = 32;

/// A stock's record of the units that are sold and not shipped.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Shelf {
    /// `None` while the stock does not keep track.
    unshipped: Option<u64>,
    /// The ids of the last parcels and cancellations, oldest first.
    recent: VecDeque<String>,
    /// The units that each owner holds or waits for tentatively, by its id. They are here because [`State`] can get no new field.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) tentative: BTreeMap<String, u32>,
    /// True if the SKU was ever removed, even if it was created again.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) was_removed: bool,
    /// Reserved or unshipped units that the last count has not found. Units that become free replace them first.
    #[serde(skip_serializing_if = "is_zero")]
    pub(super) missing: u64,
    /// Like `tentative`, for the [shared](super::Kind::Shared) places in the queue.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) shared: BTreeMap<String, u32>,
    /// The line of claims, oldest first.
    #[serde(skip_serializing_if = "VecDeque::is_empty")]
    pub(crate) claims: VecDeque<Claim>,
}

/// The unshipped units of a SKU, added up from its orders.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Survey {
    /// Units that the orders have bought, and that are neither shipped nor cancelled.
    pub unshipped: u64,
    /// The stock's `committed` when the survey began. Units that were sold later are not in the survey.
    pub committed: u64,
}

impl Shelf {
    pub(super) fn is_tracked(&self) -> bool {
        self.unshipped.is_some()
    }

    /// The units that this owner holds or waits for tentatively.
    pub(crate) fn tentative_of(&self, owner: &Owner) -> Option<u32> {
        self.tentative.get(owner.id()).or_else(|| self.shared.get(owner.id())).copied()
    }

    /// Number of owners with tentative units or places.
    pub(crate) fn tentative_owners(&self) -> usize {
        self.tentative.len() + self.shared.len()
    }

    pub(super) fn end_tentative(&mut self, owner: &Owner) {
        self.tentative.remove(owner.id());
        self.shared.remove(owner.id());
    }

    pub(super) fn without_parcels(&self) -> Self {
        Self { unshipped: self.unshipped, missing: self.missing, ..Self::default() }
    }

    /// Begins to keep track, unless the stock does already.
    pub(super) fn track(&mut self, unshipped: u64) {
        self.unshipped.get_or_insert(unshipped);
    }

    /// Adds sold units, or takes them away. Reservations without an order are never shipped, so they do not count.
    pub(super) fn add(&mut self, owner: &Owner, units: i64) {
        if let (Some(unshipped), Owner::Order(_)) = (&mut self.unshipped, owner) {
            *unshipped = unshipped.saturating_add_signed(units);
        }
    }

    pub(super) fn clear(&mut self, id: &str, quantity: u32) {
        self.unshipped = self.unshipped.map(|unshipped| unshipped.saturating_sub(quantity.into()));
        if self.recent.len() >= RECENT_MAX {
            self.recent.pop_front();
        }
        self.recent.push_back(id.to_owned());
    }

    /// True if the stock keeps track, and this parcel or cancellation is not among its last ones.
    pub(super) fn misses(&self, id: &str) -> bool {
        self.is_tracked() && !self.recent.iter().any(|recent| recent == id)
    }
}

impl State {
    /// Units that are sold and still on the shelf; `None` if only the orders know.
    pub fn unshipped(&self) -> Option<u64> {
        self.shelf.unshipped.or(self.levels.unshipped())
    }
}

/// Sold units were shipped or cancelled.
pub(super) fn clear(state: &State, owner: Owner, id: String, quantity: u32, context: &Context<'_>) -> Decision<Stock> {
    let mut draft = StockDraft::of(state);
    // This command can overtake the commit of the same units.
    draft.commit(owner);
    if state.shelf.is_tracked() {
        draft.events.push(Event::Cleared { id, quantity });
    }
    draft.serve(context).accept()
}

/// A shipment was undone.
pub(super) fn reshelve(state: &State, owner: Owner, quantity: u32) -> Decision<Stock> {
    let event = state.shelf.is_tracked().then_some(Event::Reshelved { owner, quantity });
    Decision::accept(Vec::from_iter(event), Reply::Ack)
}

pub(super) fn track(state: &State, survey: Survey) -> Decision<Stock> {
    let unshipped = (survey.unshipped + state.levels.committed).saturating_sub(survey.committed);
    let is_needed = state.levels.listed && !state.shelf.is_tracked();
    Decision::accept(Vec::from_iter(is_needed.then_some(Event::Tracked { unshipped })), Reply::Ack)
}

pub(super) fn is_zero(units: &u64) -> bool {
    *units == 0
}
