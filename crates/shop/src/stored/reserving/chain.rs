//! A chain passes from stock to stock, in the order of the SKUs. Each stock decides the first leg, and sends the others on.
//! The last stock answers the owner. So does one that refuses or queues its leg.

use super::put_off;
use crate::{
    order::{self, Order},
    stock::{
        Answer, Claim, Command, Grant, Kind, Leg, Owner, Reply, Route, State, Step, Stock, Wanted, serve::StockDraft,
        sku, tell,
    },
};
use quorate_entity::{Context, Decision, Effect};
use serde::{Deserialize, Serialize};

/// The remaining legs of a chain that undoes reservations, the current one first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Undo {
    /// The order or reservation that gives the units back, and gets the answer.
    pub owner: Owner,
    /// The legs that are not undone yet, the current one first.
    pub legs: Vec<UndoLeg>,
}

/// The units of one SKU that an owner gives back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UndoLeg {
    /// The SKU that the units belong to.
    pub sku: String,
    /// Number of units.
    pub quantity: u32,
    /// True if the owner has committed the leg. The commit itself may still be on its way.
    pub is_committed: bool,
}

/// The remaining legs of a chain that restocks a return, the current one first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restock {
    /// The order whose items were returned.
    pub order_id: String,
    /// The id by which a stock recognises a repeated return.
    pub return_id: String,
    /// The legs that are not restocked yet, the current one first.
    pub legs: Vec<Leg>,
}

pub(crate) fn reserve(state: &State, mut route: Route, may_wait: bool, context: &Context<'_>) -> Decision<Stock> {
    let Some(Leg { sku, quantity }) = route.legs.first().filter(|leg| is_own(&leg.sku, context)).cloned() else {
        return Decision::reply(Reply::Ack);
    };
    let done = route.done;
    let claim =
        Claim { owner: route.owner.clone(), wanted: Wanted { leg: done, quantity, may_wait }, kind: Kind::Final };
    let mut draft = StockDraft::of(state);
    let next = match draft.grant_in_turn(&claim) {
        Grant::Held if route.legs.len() == 1 => claim.owner.tell(Answer::Reserved),
        Grant::Held => {
            route.legs.remove(0);
            route.done += 1;
            tell(&route.legs[0].sku.clone(), &Command::Reserve { route, may_wait })
        }
        Grant::Queued => claim.owner.tell(Answer::Backordered { done, sku }),
        Grant::Refused(refusal) => claim.owner.tell(Answer::Refused { done, sku, refusal }),
        _ => return put_off(&claim.owner, &Command::Reserve { route, may_wait }, context),
    };
    draft.effects.push(next);
    draft.serve(context).accept()
}

pub(crate) fn undo(state: &State, mut undo: Undo, is_cleared: bool, context: &Context<'_>) -> Decision<Stock> {
    if !undo.legs.first().is_some_and(|leg| is_own(&leg.sku, context)) {
        return Decision::reply(Reply::Ack);
    }
    let mut draft = StockDraft::of(state);
    draft.step(undo.owner.clone(), undo.legs.remove(0).step(is_cleared));
    draft.effects.push(undo.pass_on(is_cleared));
    draft.serve(context).accept()
}

pub(crate) fn restock(state: &State, mut restock: Restock, context: &Context<'_>) -> Decision<Stock> {
    if !restock.legs.first().is_some_and(|leg| is_own(&leg.sku, context)) {
        return Decision::reply(Reply::Ack);
    }
    let step = Step::Restock { return_id: restock.return_id.clone(), quantity: restock.legs.remove(0).quantity };
    let mut draft = StockDraft::of(state);
    draft.step(Owner::order(&restock.order_id), step);
    draft.effects.push(restock.pass_on());
    draft.serve(context).accept()
}

impl Undo {
    /// The tell to the stock of the first leg. Without legs, it is the answer to the owner.
    pub(super) fn pass_on(self, is_cleared: bool) -> Effect {
        let command = if is_cleared { Command::UndoCleared } else { Command::Undo };
        match self.legs.first() {
            Some(leg) => tell(&leg.sku.clone(), &command(self)),
            None => self.owner.tell(Answer::Undone),
        }
    }
}

impl UndoLeg {
    pub(super) fn step(&self, is_cleared: bool) -> Step {
        let Self { quantity, is_committed, .. } = *self;
        if is_cleared { Step::UndoCleared { quantity } } else { Step::Undo { quantity, is_committed } }
    }
}

impl Restock {
    /// Like [`Undo::pass_on`].
    pub(super) fn pass_on(self) -> Effect {
        match self.legs.first() {
            Some(leg) => tell(&leg.sku.clone(), &Command::Restock(self)),
            None => {
                Effect::tell::<Order>(self.order_id, &order::Command::ReturnRestocked { return_id: self.return_id })
            }
        }
    }
}

fn is_own(sku: &str, context: &Context<'_>) -> bool {
    sku::entity_id(sku) == context.id
}
