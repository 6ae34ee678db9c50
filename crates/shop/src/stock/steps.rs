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

const DONE: batch::Command = batch::Command::Answered { missed: None };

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
    /// Like `TryOrQueue` without `may_wait`. Only [`Work::Reserve`](batch::Work::Reserve) sends it.
    Try {
        leg: usize,
        quantity: u32,
    },
    /// Give up the units, or the place in the queue, if they are tentative.
    Release,
    /// Like one leg of `Command::Reserve`. Only [`Work::Reserve`](batch::Work::Reserve) sends it.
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
    /// Hold the units or join the queue, tentatively. It misses if that is not possible at once.
    TryOrQueue(Wanted),
    /// Like `TryOrQueue`, but it waits until the tentative units of others are settled, and is refused in place of a miss.
    ClaimOrQueue(Wanted),
    /// Release the addition of a reservation, and hold `quantity` of the two's units for the reservation.
    Resize {
        quantity: u32,
    },
}

/// One leg of a basket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Wanted {
    pub leg: u16,
    pub quantity: u32,
    pub may_wait: bool,
}

pub(super) fn decide(state: &State, request: Request, context: &Context<'_>) -> Decision<Stock> {
    let owner = &request.owner;
    let mut draft = StockDraft::of(state);
    let mut answer = DONE;
    // An order that has taken over a reservation holds some of its units already.
    let held = state.open.get(owner).unwrap_or(0);
    match request.step {
        Step::TakeOver { ref cart, quantity } => {
            let released = draft.release(&Owner::reservation(cart));
            draft.hold(owner, quantity.min(released));
        }
        Step::Resize { quantity } => {
            let added = draft.release(&Owner::addition(owner.id()));
            if quantity != held {
                draft.hold(owner, quantity.min(held + added));
            }
        }
        Step::Try { leg, quantity } => {
            answer = try_leg(&mut draft, state, owner, Wanted { leg: leg as u16, quantity, may_wait: false });
        }
        Step::TryOrQueue(wanted) => answer = try_leg(&mut draft, state, owner, wanted),
        Step::ClaimOrQueue(wanted) => match claim_leg(&mut draft, state, owner, wanted, context) {
            Some(claimed) => answer = claimed,
            None => return put_off(owner, &Command::Batched(request.clone()), context),
        },
        Step::Release if state.is_tentative(owner) => undo_leg(&mut draft, state, owner.clone(), 0, false),
        Step::Release => {}
        Step::Claim { quantity, .. } if held >= quantity => {}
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
        Step::UndoCleared { quantity } => undo_cleared_leg(&mut draft, state, owner.clone(), quantity),
        Step::Restock { ref return_id, quantity } => restock_leg(&mut draft, state, owner.id(), return_id, quantity),
    }
    draft.effects.push(Effect::tell::<Batch>(request.batch, &answer));
    draft.serve(context).accept()
}

fn try_leg(draft: &mut StockDraft<'_>, state: &State, owner: &Owner, wanted: Wanted) -> batch::Command {
    let Wanted { leg, quantity, may_wait } = wanted;
    let missed = batch::Command::Answered { missed: Some(leg.into()) };
    // A hold is tentative as a whole, so an owner that has units of a cart must claim the rest.
    if let Some(held) = state.open.get(owner) {
        return if held >= quantity { DONE } else { missed };
    }
    match state.admit(quantity, may_wait) {
        Admission::Hold if state.shelf.tentative.len() < TENTATIVE_MAX => {
            draft.hold_tentatively(owner, quantity);
            DONE
        }
        Admission::Wait if !state.is_contested(quantity, may_wait) => {
            draft.queue_tentatively(owner, quantity, leg);
            batch::Command::Queued(leg)
        }
        _ => missed,
    }
}

/// `None` while the answer depends on the tentative units of others.
fn claim_leg(
    draft: &mut StockDraft<'_>,
    state: &State,
    owner: &Owner,
    Wanted { leg, quantity, may_wait }: Wanted,
    context: &Context<'_>,
) -> Option<batch::Command> {
    let held = state.open.get(owner).unwrap_or(0);
    if held >= quantity {
        return Some(DONE);
    }
    match state.admit(quantity - held, may_wait) {
        Admission::Hold if held == 0 && state.shelf.tentative.len() < TENTATIVE_MAX => {
            draft.hold_tentatively(owner, quantity);
        }
        Admission::Hold => draft.hold(owner, quantity),
        _ if state.is_contested(quantity - held, may_wait) => return None,
        Admission::Wait => {
            draft.queue_tentatively(owner, quantity, leg);
            return Some(batch::Command::Queued(leg));
        }
        Admission::Refuse(refusal) => {
            let sku = sku::of_entity_id(context.id).into_owned();
            return Some(batch::Command::Stopped(Answer::Refused { done: leg, sku, refusal }));
        }
    }
    Some(DONE)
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

/// Decides a command again after a pause. A batch waits only for SKUs that sort after its tentative ones, so those are
/// soon kept or released.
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
