//! The steps that an owner asks of the stock of one SKU.
//!
//! The order of variants and fields is the stored format: append, never reorder.

use super::{Claim, Command, Event, Kind, Owner, Reply, State, Stock, serve::StockDraft};
use quorate_entity::{Context, Decision, Effect};
use serde::{Deserialize, Serialize};

/// Number of restocked returns that a stock remembers, so that a repeated one takes effect once.
pub const RETURNS_REMEMBERED: usize = 128;

/// One step of an owner. Only a try has a reply with data.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// Give the owner up to `quantity` of a reservation's units, and release the others.
    TakeOver { cart: String, quantity: u32 },
    /// Only in the batches of format 5.
    OldTry { leg: usize, quantity: u32 },
    /// Give up the tentative units, or the tentative place in the queue.
    Release,
    /// Only in the batches of format 5.
    OldClaim { done: u16, quantity: u32, may_wait: bool },
    /// Give up all units, or the place in the queue. `is_committed` is true if the owner has bought the units.
    Undo { quantity: u32, is_committed: bool },
    /// Put units back that a customer has returned or cancelled.
    Restock { return_id: String, quantity: u32 },
    /// Take sold units back, and leave the number of unshipped units to the order's `Clear`.
    UndoCleared { quantity: u32 },
    /// Hold the units or join the queue, tentatively. It misses if that is not possible at once.
    Try(Wanted),
    /// Like `Try`, but it waits for its turn, and then tells the owner to try again.
    Claim(Wanted),
    /// Like `Try`, for an owner's only leg. Nothing is tentative, and a miss becomes a claim at once.
    TryAlone(Wanted),
    /// Release the addition of a reservation, and hold `quantity` of the two's units for the reservation.
    Resize { quantity: u32 },
    /// Like `Try`, for a [shared](Kind::Shared) place.
    TryShared(Wanted),
    /// Like `Claim`, for a shared place.
    ClaimShared(Wanted),
}

/// One leg of a basket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wanted {
    /// Number of the owner's SKUs that sort before this one.
    pub leg: u16,
    /// Number of units.
    pub quantity: u32,
    /// If there is no stock, the owner waits for it.
    pub may_wait: bool,
}

impl StockDraft<'_> {
    /// Must be the first change of the draft.
    pub fn step(&mut self, owner: Owner, step: Step) -> Reply {
        match step {
            Step::Try(wanted) => return self.tried(Claim { owner, wanted, kind: Kind::Exclusive }),
            Step::TryAlone(wanted) => return self.tried(Claim { owner, wanted, kind: Kind::Final }),
            Step::TryShared(wanted) => return self.tried(Claim { owner, wanted, kind: Kind::Shared }),
            Step::Claim(wanted) => self.claim_leg(Claim { owner, wanted, kind: Kind::Exclusive }),
            Step::ClaimShared(wanted) => self.claim_leg(Claim { owner, wanted, kind: Kind::Shared }),
            Step::Release => self.release_tentative(owner),
            Step::TakeOver { cart, quantity } => {
                let released = self.release(&Owner::reservation(&cart));
                self.hold(&owner, quantity.min(released));
            }
            Step::Resize { quantity } => {
                let held = self.state.open.get(&owner).unwrap_or(0);
                let added = self.release(&Owner::addition(owner.id()));
                if quantity != held {
                    self.hold(&owner, quantity.min(held + added));
                }
            }
            Step::Undo { quantity, is_committed } => self.undo(owner, quantity, is_committed),
            Step::UndoCleared { quantity } => self.undo_cleared(owner, quantity),
            Step::Restock { return_id, quantity } => self.restock(owner, return_id, quantity),
            Step::OldTry { .. } | Step::OldClaim { .. } => {}
        }
        Reply::Ack
    }

    fn tried(&mut self, claim: Claim) -> Reply {
        Reply::Tried(self.try_leg(claim))
    }

    /// The owner keeps the units of its cart.
    fn release_tentative(&mut self, owner: Owner) {
        match (self.state.shelf.tentative_of(&owner), self.state.open.get(&owner)) {
            (Some(tentative), Some(held)) => self.hold(&owner, held.saturating_sub(tentative)),
            (Some(_), None) => self.undo(owner, 0, false),
            (None, _) => {}
        }
    }

    fn undo(&mut self, owner: Owner, quantity: u32, is_committed: bool) {
        if self.state.open.contains(&owner) {
            self.release(&owner);
        } else if let Some(waiting) = self.state.waiting.get(&owner) {
            self.levels.backordered -= u64::from(waiting.quantity);
            self.gone = Some(owner.clone());
            self.events.push(Event::Withdrawn { owner });
        } else if is_committed && self.state.may_have_sold(self.levels.committed, quantity) {
            self.levels.restock(u64::from(quantity));
            self.events.push(Event::Restocked { owner, quantity });
        }
    }

    fn undo_cleared(&mut self, owner: Owner, quantity: u32) {
        // In a chain or a batch, this step can overtake the commit, which also has the units that were written off.
        self.commit(owner.clone());
        if self.state.may_have_sold(self.levels.committed, quantity) {
            self.levels.restock(u64::from(quantity));
            // The first event adds the unshipped units that the second one takes away.
            self.events.push(Event::Reshelved { owner: owner.clone(), quantity });
            self.events.push(Event::Restocked { owner, quantity });
        }
    }

    fn restock(&mut self, owner: Owner, return_id: String, quantity: u32) {
        let order_id = owner.id().to_owned();
        // In a chain or a batch, a cancellation can overtake the commit of its units.
        self.commit(owner);
        if !self.state.returns.contains(&return_id) {
            self.levels.take_back(u64::from(quantity));
            self.events.push(Event::Returned { order_id, return_id, quantity });
        }
    }
}

pub(super) fn decide(state: &State, owner: Owner, step: Step, context: &Context<'_>) -> Decision<Stock> {
    let mut draft = StockDraft::of(state);
    let reply = draft.step(owner, step);
    draft.serve(context).accept_with(reply)
}

pub(super) fn commit(state: &State, owner: Owner, context: &Context<'_>) -> Decision<Stock> {
    // An undo or the same command may have arrived first.
    if !state.open.contains(&owner) {
        return Decision::reply(Reply::Ack);
    }
    let mut draft = StockDraft::of(state);
    draft.commit(owner);
    // Others may have waited only because of the limit on open reservations.
    draft.serve(context).accept()
}

pub(super) fn keep(state: &State, owner: Owner, context: &Context<'_>) -> Decision<Stock> {
    if !state.is_tentative(&owner) {
        return Decision::reply(Reply::Ack);
    }
    // Units may have arrived while the owner's place in the queue was tentative.
    let may_be_served = state.waiting.get(&owner).is_some() && state.levels.free() > 0;
    let serve = may_be_served.then(|| Effect::tell::<Stock>(context.id, &Command::Serve));
    Decision::accept(vec![Event::Kept { owner }], Reply::Ack).with_all(serve)
}
