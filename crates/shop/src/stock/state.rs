//! The state of a stock: its levels, its open reservations and its backorders.

use super::{BACKORDERS_MAX, Event, Open, Owner, Queue, RESERVATIONS_MAX, RETURNS_REMEMBERED, Shelf, Waiting};
use crate::{order::Refusal, tail::Tail};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// The state of the stock of one SKU.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// The counters, such as the units on hand and the reserved units.
    pub levels: Levels,
    /// Reservations that have ended are not kept.
    pub open: Open,
    /// The owners that wait for new stock.
    pub waiting: Queue,
    /// The number of the last event.
    pub version: u64,
    /// The number of the last `Put` or `Adjusted` event; 0 if there is none.
    pub last_supply: u64,
    /// The ids of the last returns that were restocked, oldest first.
    pub returns: VecDeque<String>,
    /// The units that are sold and not shipped. Must stay the last field.
    #[serde(default)]
    pub shelf: Tail<Shelf>,
}

/// The counters of one SKU.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Levels {
    /// False until the first `Put`, and after a removal.
    pub listed: bool,
    /// Units that are not sold, including reserved ones.
    pub on_hand: u64,
    /// Sum of the open reservations.
    pub reserved: u64,
    /// Units taken by orders and reservations, minus those put back before they were shipped.
    pub committed: u64,
    /// The first supply and every later change by people: `on_hand + committed − returned`.
    pub supplied: i64,
    /// Maximum number of units by which `available` can be negative.
    pub backorder_limit: u64,
    /// Sum of the backorders.
    pub backordered: u64,
    /// Units that customers returned, and units that were not sent because the rest of an order was cancelled.
    pub returned: u64,
}

/// The decision on a request to reserve.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Admission {
    Hold,
    Wait,
    Refuse(Refusal),
}

impl Levels {
    /// Units that a new reservation can get: on hand, and neither reserved nor backordered. Negative if
    /// the backorders exceed the free units.
    pub fn available(&self) -> i64 {
        // Sums of at most RESERVATIONS_MAX quantities and counts below ON_HAND_MAX: far from 2^63.
        self.on_hand as i64 - self.reserved as i64 - self.backordered as i64
    }

    /// Units that are on hand and not reserved. Backorders are served from them.
    pub fn free(&self) -> u64 {
        self.on_hand.saturating_sub(self.reserved)
    }

    /// The unshipped units, if the levels alone show them: a stock without sales has none.
    pub(super) fn unshipped(&self) -> Option<u64> {
        (self.committed == 0).then_some(0)
    }

    pub(super) fn put(&mut self, on_hand: u64, backorder_limit: u64) {
        self.supplied += on_hand as i64 - self.on_hand as i64;
        self.on_hand = on_hand;
        self.backorder_limit = backorder_limit;
        self.listed = true;
    }

    pub(super) fn adjust(&mut self, delta: i64) {
        self.supplied += delta;
        self.on_hand = self.on_hand.saturating_add_signed(delta);
    }

    pub(super) fn release(&mut self, quantity: u64) {
        self.reserved -= quantity;
    }

    pub(super) fn commit(&mut self, quantity: u64) {
        self.reserved -= quantity;
        self.on_hand -= quantity;
        self.committed += quantity;
    }

    /// Units that were sold before a removal are not in `committed`, and count as returned.
    pub(super) fn restock(&mut self, quantity: u64) {
        let committed = quantity.min(self.committed);
        self.on_hand += quantity;
        self.committed -= committed;
        self.returned += quantity - committed;
    }

    /// Adds units that a customer returned.
    pub(super) fn take_back(&mut self, quantity: u64) {
        self.on_hand += quantity;
        self.returned += quantity;
    }

    pub(super) fn serve(&mut self, quantity: u64) {
        self.backordered -= quantity;
        self.reserved += quantity;
    }
}

impl State {
    pub(super) fn apply(&mut self, event: &Event) {
        self.version += 1;
        match event {
            Event::Put { on_hand, backorder_limit, .. } => self.put(*on_hand, *backorder_limit),
            Event::Removed => self.remove(),
            Event::Missing { missing, replaced } => {
                self.levels.adjust(-(*replaced as i64));
                self.shelf.missing = *missing;
            }
            Event::Adjusted { delta, .. } => {
                self.levels.adjust(*delta);
                self.last_supply = self.version;
            }
            Event::Reserved { owner, quantity } => {
                self.levels.reserved += u64::from(*quantity);
                self.open.insert(owner.clone(), *quantity);
            }
            Event::ReservedTentatively { owner, quantity } => {
                self.levels.reserved += u64::from(*quantity);
                self.open.insert(owner.clone(), self.open.get(owner).unwrap_or(0) + quantity);
                self.shelf.tentative.insert(owner.id().to_owned(), *quantity);
            }
            Event::Claimed(claim) => self.shelf.claims.push_back(claim.clone()),
            Event::ClaimSettled { .. } => _ = self.shelf.claims.pop_front(),
            Event::Kept { owner } => self.shelf.end_tentative(owner),
            Event::Reshelved { owner, quantity } => self.shelf.add(owner, i64::from(*quantity)),
            Event::Committed { owner } => {
                let quantity = self.close(owner);
                self.levels.commit(quantity);
                self.shelf.add(owner, quantity as i64);
            }
            Event::Released { owner } => {
                let quantity = self.close(owner);
                self.levels.release(quantity);
            }
            Event::Restocked { owner, quantity } => {
                self.levels.restock(u64::from(*quantity));
                self.shelf.add(owner, -i64::from(*quantity));
            }
            Event::Backordered { owner, quantity, done } => self.enqueue(owner, *quantity, *done),
            Event::BackorderedTentatively { owner, quantity, done } => {
                self.enqueue(owner, *quantity, *done);
                self.shelf.tentative.insert(owner.id().to_owned(), *quantity);
            }
            Event::BackorderedShared { owner, quantity, done } => {
                self.enqueue(owner, *quantity, *done);
                self.shelf.shared.insert(owner.id().to_owned(), *quantity);
            }
            Event::Served { owners } => owners.iter().for_each(|owner| self.serve(owner)),
            Event::Withdrawn { owner } => {
                self.shelf.end_tentative(owner);
                if let Some(waiting) = self.waiting.remove(owner) {
                    self.levels.backordered -= u64::from(waiting.quantity);
                }
            }
            Event::Returned { return_id, quantity, .. } => self.take_in(return_id, *quantity),
            Event::Set { on_hand, backorder_limit, .. } => {
                self.put(*on_hand, *backorder_limit);
                self.shelf.track(0);
            }
            Event::Cleared { id, quantity } => self.shelf.clear(id, *quantity),
            Event::Tracked { unshipped } => self.shelf.track(*unshipped),
            Event::Snapshot(state) => *self = State::clone(state),
            Event::Renumbered { number } => self.version = *number,
            Event::Expired { owners } => {
                let quantity = owners.iter().map(|owner| self.close(owner)).sum();
                self.levels.release(quantity);
            }
        }
    }

    /// Decides whether `quantity` can be held. An owner that must wait joins the end of the queue. The queue
    /// is never overtaken, because backordered units do not count as available.
    pub(super) fn admit(&self, quantity: u32, may_wait: bool) -> Admission {
        let left = self.levels.available() - i64::from(quantity);
        let limit = self.levels.backorder_limit;
        if !self.levels.listed {
            Admission::Refuse(Refusal::UnknownSku)
        } else if left >= 0 && self.open.len() >= RESERVATIONS_MAX {
            Admission::Refuse(Refusal::TooManyReservations)
        } else if left >= 0 {
            Admission::Hold
        } else if !may_wait || limit == 0 {
            Admission::Refuse(Refusal::InsufficientStock { available: self.levels.available().max(0) as u64 })
        } else if left.unsigned_abs() > limit {
            Admission::Refuse(Refusal::BackorderLimit { limit })
        } else if self.waiting.len() >= BACKORDERS_MAX {
            Admission::Refuse(Refusal::TooManyBackorders)
        } else {
            Admission::Wait
        }
    }

    /// True if a request for units that are not available could get another answer without the tentative units. It adds
    /// those up, so a request that is held at once must not call it.
    pub(super) fn is_contested(&self, quantity: u32, may_wait: bool) -> bool {
        let tentative: i64 =
            self.shelf.tentative.values().chain(self.shelf.shared.values()).copied().map(i64::from).sum();
        let limit = if may_wait { self.levels.backorder_limit } else { 0 };
        tentative > 0 && (self.levels.available() + tentative).saturating_add_unsigned(limit) >= i64::from(quantity)
    }

    /// Checks CONSERVATION for this SKU. The error says which part does not hold.
    pub fn check(&self) -> Result<(), String> {
        let Levels { on_hand, reserved, committed, supplied, backordered, returned, .. } = self.levels;
        let balance = i128::from(supplied) + i128::from(returned) - i128::from(committed);
        let (held, waiting) = (self.open.units(), self.waiting.units());
        if held != reserved {
            Err(format!("reserved is {reserved}, the open reservations hold {held}"))
        } else if waiting != backordered {
            Err(format!("backordered is {backordered}, the backorders add up to {waiting}"))
        } else if reserved > on_hand {
            Err(format!("reserved is {reserved}, on hand are {on_hand}"))
        } else if self.shelf.missing > 0 && reserved < on_hand {
            Err(format!("{} are missing, but {} are free", self.shelf.missing, on_hand - reserved))
        } else if i128::from(on_hand) != balance {
            Err(format!("on hand are {on_hand}, supplied {supplied} + returned {returned} − committed {committed}"))
        } else {
            Ok(())
        }
    }

    pub(super) fn is_tentative(&self, owner: &Owner) -> bool {
        self.shelf.tentative_of(owner).is_some()
    }

    fn put(&mut self, on_hand: u64, backorder_limit: u64) {
        self.levels = self.levels_to_set();
        self.levels.put(on_hand, backorder_limit);
        self.last_supply = self.version;
    }

    fn take_in(&mut self, return_id: &str, quantity: u32) {
        self.levels.take_back(u64::from(quantity));
        if self.returns.len() >= RETURNS_REMEMBERED {
            self.returns.pop_front();
        }
        self.returns.push_back(return_id.to_owned());
    }

    fn enqueue(&mut self, owner: &Owner, quantity: u32, done: u16) {
        self.levels.backordered += u64::from(quantity);
        self.waiting.push(Waiting { owner: owner.clone(), quantity, done });
    }

    fn serve(&mut self, owner: &Owner) {
        let Some(Waiting { owner, quantity, .. }) = self.waiting.remove(owner) else { return };
        self.levels.serve(u64::from(quantity));
        self.open.insert(owner, quantity);
    }

    fn close(&mut self, owner: &Owner) -> u64 {
        self.shelf.end_tentative(owner);
        self.open.remove(owner).map_or(0, u64::from)
    }
}
