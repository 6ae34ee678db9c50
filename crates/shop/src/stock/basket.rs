//! The rule by which an owner reserves its legs. Orders, reservations and their additions all follow it.
//!
//! ```text
//! try all legs ─┬─ all are held or queued ─▶ reserved, or backordered
//!      ▲        ├─ a refusal comes first ──▶ undo the later legs ─▶ refused
//!      │        └─ a miss comes first ─────▶ release the later legs, and claim the missed one
//!      └───────────────── the stock has settled the claim ──────────────────────┘
//! ```
//!
//! An owner stores nothing about a round. It has one round or one claim at a time, and a repeated try changes nothing.
//!
//! The units and the places in queues of several legs are tentative until the owner keeps or commits them. A stock neither
//! refuses nor queues anybody because of tentative ones. So a basket that fails makes nobody else fail, and a backorder
//! waits only for orders that had all their legs before it. A claim's owner has only SKUs that sort before the claimed one,
//! so claims never wait in a circle.
//!
//! Backorders for one SKU would join its queue one at a time. So a round first takes *shared* places, which do not wait for
//! each other. A circle needs an order that waits for two SKUs. Such an order releases its places, and claims exclusive ones.
//!
//! Queues that are sorted by the time of the order would need no lock, but a stock could serve a later order before an
//! earlier one has reached it.
//!
//! Units from a cart are an exception: their order holds them from the start, and only the units beyond them are
//! tentative. Such an order and another one can each hold what the other one needs, until one of those SKUs is
//! delivered. A line that must wait gives up the units of its cart when it joins the queue. In a shared round it does
//! so only as a claim, because a release could not bring them back. An exclusive round takes that risk, so that many
//! such lines do not cost one round each.

use super::{Answer, Command, Grant, Leg, Owner, Reply, Step, Stock, Wanted, sku, tell};
use quorate_entity::{Effect, Replies};

/// The tag of the asks of a round.
pub(crate) const TRY: &str = "try";
/// Like [`TRY`], for a round that takes exclusive places.
pub(crate) const TRY_EXCLUSIVELY: &str = "try exclusively";
/// The tag of the asks that give units back.
pub(crate) const UNDO: &str = "undo";

/// The units that one owner wants.
pub(crate) struct Basket {
    pub owner: Owner,
    /// Sorted by SKU.
    pub legs: Vec<Leg>,
    pub may_wait: bool,
    /// Its places in queues are exclusive, and not shared.
    pub is_exclusive: bool,
}

impl Basket {
    /// Begins a round.
    pub fn try_all(&self) -> Effect {
        let (tag, step): (_, fn(Wanted) -> Step) = match self.is_exclusive {
            _ if self.legs.len() == 1 => (TRY, Step::TryAlone),
            true => (TRY_EXCLUSIVELY, Step::Try),
            false => (TRY, Step::TryShared),
        };
        ask(tag, &self.owner, self.legs.iter().enumerate().map(|(at, leg)| (&leg.sku, step(self.wanted(at)))))
    }

    /// Ends a round. Returns the owner's answer, unless it must wait for a claim, and its tells to the stocks.
    pub fn conclude(&self, grants: &[Grant]) -> (Option<Answer>, Vec<Effect>) {
        let granted = grants.iter().take_while(|grant| matches!(grant, Grant::Held | Grant::Queued)).count();
        let mut queued = (0..granted).filter(|at| grants[*at] == Grant::Queued);
        match (grants.get(granted), queued.next(), queued.next()) {
            (Some(Grant::Refused(refusal)), ..) => {
                let undo = |leg: &Leg| self.tell(leg, Step::Undo { quantity: leg.quantity, is_committed: false });
                let (done, sku) = (self.wanted(granted).leg, self.legs[granted].sku.clone());
                let refused = Answer::Refused { done, sku, refusal: refusal.clone() };
                (Some(refused), self.granted_from(granted, grants).map(undo).collect())
            }
            (Some(Grant::Waits), ..) => (None, Vec::new()),
            // The reply is lost. A claim would make the only leg tentative, and nobody would keep it.
            (Some(_), ..) if self.legs.len() == 1 => (None, vec![self.try_all()]),
            (_, Some(first), Some(_)) if !self.is_exclusive => (None, self.claim(first, Step::Claim, grants)),
            (Some(_), ..) if self.is_exclusive => (None, self.claim(granted, Step::Claim, grants)),
            (Some(_), ..) => (None, self.claim(granted, Step::ClaimShared, grants)),
            (None, Some(first), _) => {
                let (done, sku) = (self.wanted(first).leg, self.legs[first].sku.clone());
                (Some(Answer::Backordered { done, sku }), Vec::new())
            }
            (None, None, _) => (Some(Answer::Reserved), self.keep()),
        }
    }

    /// Releases the legs from `at` on, and claims that one. The claim follows at once, so the owner keeps its turn.
    fn claim(&self, at: usize, step: fn(Wanted) -> Step, grants: &[Grant]) -> Vec<Effect> {
        let releases = self.granted_from(at, grants).map(|leg| self.tell(leg, Step::Release));
        releases.chain([self.tell(&self.legs[at], step(self.wanted(at)))]).collect()
    }

    /// The legs from `first` on that may have units or a place in a queue.
    fn granted_from(&self, first: usize, grants: &[Grant]) -> impl Iterator<Item = &Leg> {
        let legs = self.legs.iter().zip(grants).skip(first);
        legs.filter(|(_, grant)| !matches!(grant, Grant::Missed | Grant::Refused(_))).map(|(leg, _)| leg)
    }

    fn keep(&self) -> Vec<Effect> {
        // An order usually commits at once, and keeps its units itself if its payment is slow. A resize ends an addition.
        let must_keep = matches!(self.owner, Owner::Reservation(_)) && self.legs.len() > 1;
        let kept = if must_keep { &self.legs[..] } else { &[] };
        kept.iter().map(|leg| tell(&leg.sku, &Command::Keep(self.owner.clone()))).collect()
    }

    fn tell(&self, leg: &Leg, step: Step) -> Effect {
        tell(&leg.sku, &Command::Step { owner: self.owner.clone(), step })
    }

    fn wanted(&self, at: usize) -> Wanted {
        let leg = u16::try_from(at).expect("an owner has at most 1,500 legs");
        Wanted { leg, quantity: self.legs[at].quantity, may_wait: self.may_wait }
    }
}

/// Asks the stock of each SKU for one step of `owner`.
pub(crate) fn ask<'a>(tag: &str, owner: &Owner, steps: impl Iterator<Item = (&'a String, Step)>) -> Effect {
    let commands = steps.map(|(sku, step)| (sku::entity_id(sku), Command::Step { owner: owner.clone(), step }));
    Effect::ask_all::<Stock>(tag, commands)
}

/// The replies of a round, in the order of the legs.
pub(crate) fn grants(replies: &Replies) -> Vec<Grant> {
    replies.of::<Stock>().map(|reply| if let Ok(Reply::Tried(grant)) = reply { grant } else { Grant::Lost }).collect()
}
