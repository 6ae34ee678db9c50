//! A stock's decisions on the requests of a [batch](super::batch).

use super::{
    Answer, Command, Event, Owner, Reply, State, Stock,
    batch::{self, Batch, PAUSE_MS},
    legs::{undo_cleared_leg, undo_leg},
    restock::restock_leg,
    serve::StockDraft,
    sku,
    state::Admission,
};
use quorate_entity::{Context, Decision, Effect};
use serde::{Deserialize, Serialize};

/// Maximum number of owners with tentative units of one SKU. Further tries miss, and their batches claim the units.
pub(crate) const TENTATIVE_MAX: usize = 512;

/// The request of a batch to one stock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    pub(super) batch: String,
    pub(super) owner: Owner,
    pub(super) step: Step,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Step {
    /// Give the owner up to `quantity` of a reservation's units, and release the others.
    TakeOver {
        cart: String,
        quantity: u32,
    },
    /// Hold the units tentatively, if they are available.
    Try {
        leg: usize,
        quantity: u32,
    },
    /// Release the units if they are tentative.
    Release,
    /// Like one leg of `Command::Reserve`.
    Claim {
        done: u16,
        quantity: u32,
        may_wait: bool,
    },
    Undo {
        quantity: u32,
        is_committed: bool,
    },
    Restock {
        return_id: String,
        quantity: u32,
    },
    UndoCleared {
        quantity: u32,
    },
}

pub(super) fn decide(state: &State, request: Request, context: &Context<'_>) -> Decision<Stock> {
    let owner = &request.owner;
    let mut draft = StockDraft::of(state);
    let mut answer = batch::Command::Answered { missed: None };
    // An order that has taken over a reservation holds some of its units already.
    let held = state.open.get(owner).unwrap_or(0);
    match request.step {
        Step::TakeOver { ref cart, quantity } => {
            let released = draft.release(&Owner::reservation(cart));
            draft.hold(owner, quantity.min(released));
        }
        Step::Try { quantity, .. } | Step::Claim { quantity, .. } if held >= quantity => {}
        Step::Try { leg, quantity } => match state.admit(quantity - held, false) {
            // A hold is tentative as a whole, so an owner that has units already must claim the rest.
            Admission::Hold if held == 0 && state.shelf.tentative.len() < TENTATIVE_MAX => {
                draft.hold_tentatively(owner, quantity)
            }
            _ => answer = batch::Command::Answered { missed: Some(leg) },
        },
        Step::Release if state.shelf.tentative.contains_key(owner.id()) => _ = draft.release(owner),
        Step::Release => {}
        Step::Claim { done, quantity, may_wait } => {
            let sku = sku::of_entity_id(context.id).into_owned();
            match state.admit(quantity - held, may_wait) {
                Admission::Hold => draft.hold(owner, quantity),
                _ if state.is_contested(quantity - held, may_wait) => {
                    return put_off(owner, &Command::Batched(request.clone()), context);
                }
                Admission::Wait => {
                    draft.release(owner);
                    draft.events.push(Event::Backordered { owner: owner.clone(), quantity, done });
                    answer = batch::Command::Stopped(Answer::Backordered { done, sku });
                }
                Admission::Refuse(refusal) => answer = batch::Command::Stopped(Answer::Refused { done, sku, refusal }),
            }
        }
        Step::Undo { quantity, is_committed } => undo_leg(&mut draft, state, owner.clone(), quantity, is_committed),
        Step::UndoCleared { quantity } => undo_cleared_leg(&mut draft, owner.clone(), quantity),
        Step::Restock { ref return_id, quantity } => restock_leg(&mut draft, state, owner.id(), return_id, quantity),
    }
    draft.effects.push(Effect::tell::<Batch>(request.batch, &answer));
    draft.serve(context).accept()
}

pub(super) fn keep(state: &State, owner: Owner) -> Decision<Stock> {
    let is_tentative = state.shelf.tentative.contains_key(owner.id());
    Decision::accept(Vec::from_iter(is_tentative.then_some(Event::Kept { owner })), Reply::Ack)
}

/// Decides a command again after a pause. A try waits for no other owner, so its units are soon kept or released.
pub(super) fn put_off(owner: &Owner, command: &Command, context: &Context<'_>) -> Decision<Stock> {
    Decision::reply(Reply::Ack).with(Effect::schedule::<Stock>(owner.id(), context.now_ms + PAUSE_MS, command))
}

impl State {
    /// True if a request for units that are not available could get another answer without the tentative units.
    pub(super) fn is_contested(&self, quantity: u32, may_wait: bool) -> bool {
        let tentative: i64 = self.shelf.tentative.values().copied().map(i64::from).sum();
        let limit = if may_wait { self.levels.backorder_limit } else { 0 };
        tentative > 0 && (self.levels.available() + tentative).saturating_add_unsigned(limit) >= i64::from(quantity)
    }
}
