//! A stock's side of the [rule for baskets](super::basket): tries, and the line of claims.
//!
//! A request is *contested* if its answer depends on the tentative units of others. It then waits as a claim, and no later
//! request gets units before it. The stock settles its claims in the order of their arrival, in the decision that ends the
//! contest, and tells each owner to try again.
//!
//! With retries after a pause, the timers would decide who is next. A try that would be refused even without the
//! tentative units is refused at once, or its owner could return to the end of the line for ever. An owner with one SKU
//! cannot fail for another one, so its units are never tentative, and its contested try becomes a claim at once.

use super::{
    BACKORDERS_MAX, Command, Event, Owner, RESERVATIONS_MAX, Reply, SERVE_BATCH_MAX, State, Stock, Wanted,
    serve::StockDraft, state::Admission,
};
use crate::order::{self, Order, Refusal};
use quorate_entity::{Context, Decision, Effect};
use serde::{Deserialize, Serialize};

/// Maximum number of owners with tentative units of one SKU. Further owners hold their units finally.
///
/// This bounds the state. Such an owner can make another order fail although it then fails itself. A miss would cost
/// each of them a second round, just when the stock is busiest.
pub(crate) const TENTATIVE_MAX: usize = 512;

/// An owner's request for the units of one SKU.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// The order or reservation that wants the units.
    pub owner: Owner,
    /// The leg for this SKU.
    pub wanted: Wanted,
    /// The kind of hold, or of place in the queue, that it gets.
    pub kind: Kind,
}

/// The kinds of a hold, or of a place in the queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// It is tentative. Such a place is taken only when nothing else is tentative, and nobody joins the queue behind it.
    Exclusive,
    /// It is not tentative, because the owner needs no other SKU.
    Final,
    /// It is tentative, but such a place keeps only exclusive ones out of the queue. Its owner may wait for no other SKU.
    Shared,
}

/// A stock's reply to a try.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Grant {
    /// The owner holds the units.
    Held,
    /// The owner has a place in the queue of backorders.
    Queued,
    /// The owner must claim the units.
    Missed,
    /// The owner cannot get the units, whatever happens to the tentative units of others.
    Refused(Refusal),
    /// The try has become a claim.
    Waits,
    /// Stands for a reply that is lost. No stock gives it.
    Lost,
}

impl Claim {
    /// Tells the owner to begin a new round.
    fn wake(&self) -> Effect {
        match (&self.owner, self.kind) {
            (Owner::Order(id), Kind::Exclusive) => Effect::tell::<Order>(&**id, &order::Command::AskStocksExclusively),
            (owner, _) => owner.wake(),
        }
    }
}

impl StockDraft<'_> {
    pub(super) fn try_leg(&mut self, claim: Claim) -> Grant {
        let held = self.state.open.get(&claim.owner).unwrap_or(0);
        let Wanted { quantity, may_wait, .. } = claim.wanted;
        // A place in the queue costs the units of a cart, and a release could not give those back. An order that takes
        // exclusive places accepts that, because a claim for each of its legs would take quadratic time.
        let would_lose_units = claim.kind == Kind::Shared
            && (1..quantity).contains(&held)
            && self.state.admit(quantity - held, may_wait) == Admission::Wait;
        let grant = if would_lose_units { Grant::Missed } else { self.grant_in_turn(&claim) };
        match (grant, self.refusal_of_claim(may_wait)) {
            (Grant::Missed, Some(refusal)) => Grant::Refused(refusal),
            (Grant::Missed, None) if claim.kind == Kind::Final => {
                self.join_line(claim);
                Grant::Waits
            }
            (grant, _) => grant,
        }
    }

    /// If the line is full, the owner's next try is refused.
    pub(super) fn claim_leg(&mut self, claim: Claim) {
        if self.grant_in_turn(&claim) == Grant::Missed && self.refusal_of_claim(claim.wanted.may_wait).is_none() {
            self.join_line(claim);
        } else {
            self.effects.push(claim.wake());
        }
    }

    /// Holds the units or joins the queue, unless the request is contested or claims wait.
    pub fn grant_in_turn(&mut self, claim: &Claim) -> Grant {
        self.grant(claim, self.state.shelf.claims.is_empty())
    }

    fn grant(&mut self, Claim { owner, wanted, kind }: &Claim, is_first: bool) -> Grant {
        let state = self.state;
        // An order that has taken over a cart can hold some of its units.
        let lacking = wanted.quantity.saturating_sub(state.open.get(owner).unwrap_or(0));
        if lacking == 0 {
            return Grant::Held;
        }
        if state.waiting.get(owner).is_some() {
            return Grant::Queued;
        }
        match state.admit(lacking, wanted.may_wait) {
            Admission::Hold if is_first => {
                if *kind == Kind::Final || state.shelf.tentative_owners() >= TENTATIVE_MAX {
                    self.hold(owner, wanted.quantity);
                } else {
                    self.hold_tentatively(owner, lacking);
                }
                Grant::Held
            }
            Admission::Wait if is_first && may_queue(state, lacking, *kind) => {
                self.queue(owner, *wanted, *kind);
                Grant::Queued
            }
            Admission::Refuse(refusal) if !state.is_contested(lacking, wanted.may_wait) => Grant::Refused(refusal),
            _ => Grant::Missed,
        }
    }

    /// A claim can become a reservation or a backorder, so it counts towards both limits.
    fn refusal_of_claim(&self, may_wait: bool) -> Option<Refusal> {
        let State { open, waiting, shelf, .. } = self.state;
        let claims = shelf.claims.len();
        let is_full = open.len() + claims >= RESERVATIONS_MAX || waiting.len() + claims >= BACKORDERS_MAX;
        is_full.then_some(if may_wait { Refusal::TooManyBackorders } else { Refusal::TooManyReservations })
    }

    fn join_line(&mut self, claim: Claim) {
        if !self.state.shelf.claims.iter().any(|earlier| earlier.owner == claim.owner) {
            self.events.push(Event::Claimed(claim));
        }
    }
}

/// True if a request whose units are not available can join the queue now. It can follow shared places if it would have to
/// wait without them, too.
fn may_queue(state: &State, quantity: u32, kind: Kind) -> bool {
    let shelf = &state.shelf;
    let has_room = kind == Kind::Final || shelf.shared.len() < TENTATIVE_MAX;
    let may_follow = kind != Kind::Exclusive && shelf.tentative.is_empty() && has_room;
    !state.is_contested(quantity, !may_follow)
}

/// Adds to a decision the claims that it lets the stock settle. `goes_on` is true for the command `Serve`.
pub(super) fn settle(state: &State, decision: &mut Decision<Stock>, goes_on: bool, context: &Context<'_>) {
    let Decision::Accept { events, effects, reply } = decision else { return };
    let is_unchanged = events.iter().all(|event| matches!(event, Event::Claimed(_)));
    if state.shelf.claims.is_empty() || (is_unchanged && !goes_on) {
        return;
    }
    let mut state = state.clone();
    events.iter().for_each(|event| state.apply(event));
    for settled in 0.. {
        let Some(claim) = state.shelf.claims.front() else { break };
        let mut draft = StockDraft::of(&state);
        draft.events.push(Event::ClaimSettled { owner: claim.owner.clone() });
        if draft.grant(claim, true) == Grant::Missed {
            break;
        }
        if settled == SERVE_BATCH_MAX {
            effects.push(Effect::tell::<Stock>(context.id, &Command::Serve));
            break;
        }
        effects.push(claim.wake());
        // The units of a cart become free if its order joins the queue.
        let StockDraft { events: granted, effects: served, .. } = draft.serve(context);
        granted.iter().for_each(|event| state.apply(event));
        events.extend(granted);
        effects.extend(served);
    }
    if let Reply::Levels(levels) | Reply::Supplied { levels, .. } | Reply::Short { levels, .. } = reply {
        *levels = state.levels;
    }
}
