//! Decisions on one leg of an owner's chain: reserve, commit, undo.

use super::{
    Answer, Command, Event, Owner, Reply, Route, State, Stock, Undo, UndoLeg, serve::StockDraft, sku, state::Admission,
    steps::put_off, tell,
};
use quorate_entity::{Context, Decision, Effect};

pub(super) fn reserve(state: &State, route: Route, may_wait: bool, context: &Context<'_>) -> Decision<Stock> {
    let sku = sku::of_entity_id(context.id);
    let Some(leg) = route.leg_of(&sku) else {
        return Decision::reply(Reply::Ack);
    };
    let (owner, quantity, done) = (route.owner.clone(), leg.quantity, route.done);
    // Already granted: the answer may have been lost, so pass the chain on again.
    if state.open.contains(&owner) {
        return Decision::reply(Reply::Ack).with(next_reserve(route, may_wait));
    }
    if state.waiting.get(&owner).is_some() {
        return Decision::reply(Reply::Ack).with(owner.tell(Answer::Backordered { done, sku: sku.into() }));
    }
    match state.admit(quantity, may_wait) {
        Admission::Hold => {
            let next = next_reserve(route, may_wait);
            Decision::accept(vec![Event::Reserved { owner, quantity }], Reply::Ack).with(next)
        }
        _ if state.is_contested(quantity, may_wait) => put_off(&owner, &Command::Reserve { route, may_wait }, context),
        Admission::Wait => {
            let answer = owner.tell(Answer::Backordered { done, sku: sku.into() });
            Decision::accept(vec![Event::Backordered { owner, quantity, done }], Reply::Ack).with(answer)
        }
        Admission::Refuse(refusal) => {
            Decision::reply(Reply::Ack).with(owner.tell(Answer::Refused { done, sku: sku.into(), refusal }))
        }
    }
}

fn next_reserve(route: Route, may_wait: bool) -> Effect {
    match route.next() {
        Ok((sku, route)) => tell(&sku, &Command::Reserve { route, may_wait }),
        Err(owner) => owner.tell(Answer::Reserved),
    }
}

pub(super) fn commit(state: &State, owner: Owner, context: &Context<'_>) -> Decision<Stock> {
    // An undo may have arrived first.
    if !state.open.contains(&owner) {
        return Decision::reply(Reply::Ack);
    }
    let mut draft = StockDraft::of(state);
    draft.commit(owner);
    // Others may have waited only because of the limit on open reservations.
    draft.serve(context).accept()
}

pub(super) fn give_back(state: &State, undo: Undo, context: &Context<'_>) -> Decision<Stock> {
    let Some(leg) = own_leg(&undo, context) else { return Decision::reply(Reply::Ack) };
    let mut draft = StockDraft::of(state);
    undo_leg(&mut draft, state, undo.owner.clone(), leg.quantity, leg.is_committed);
    draft.effects.push(next_undo(undo, Command::Undo));
    draft.serve(context).accept()
}

pub(super) fn give_back_cleared(state: &State, undo: Undo, context: &Context<'_>) -> Decision<Stock> {
    let Some(leg) = own_leg(&undo, context) else { return Decision::reply(Reply::Ack) };
    let mut draft = StockDraft::of(state);
    undo_cleared_leg(&mut draft, state, undo.owner.clone(), leg.quantity);
    draft.effects.push(next_undo(undo, Command::UndoCleared));
    draft.serve(context).accept()
}

fn own_leg<'a>(undo: &'a Undo, context: &Context<'_>) -> Option<&'a UndoLeg> {
    undo.legs.first().filter(|leg| sku::entity_id(&leg.sku) == context.id)
}

fn next_undo(undo: Undo, command: fn(Undo) -> Command) -> Effect {
    match undo.next() {
        Ok((sku, undo)) => tell(&sku, &command(undo)),
        Err(owner) => owner.tell(Answer::Undone),
    }
}

/// Takes sold units back, and leaves the number of unshipped units to the order's `Clear`.
pub(super) fn undo_cleared_leg(draft: &mut StockDraft<'_>, state: &State, owner: Owner, quantity: u32) {
    // This command can overtake the commit, which also has the units that were written off.
    draft.commit(owner.clone());
    if state.may_have_sold(draft.levels.committed, quantity) {
        draft.levels.restock(u64::from(quantity));
        // The first event adds the unshipped units that the second one takes away.
        draft.events.push(Event::Reshelved { owner: owner.clone(), quantity });
        draft.events.push(Event::Restocked { owner, quantity });
    }
}

pub(super) fn undo_leg(draft: &mut StockDraft<'_>, state: &State, owner: Owner, quantity: u32, is_committed: bool) {
    if state.open.contains(&owner) {
        draft.release(&owner);
    } else if let Some(waiting) = state.waiting.get(&owner) {
        draft.levels.backordered -= u64::from(waiting.quantity);
        draft.gone = Some(owner.clone());
        draft.events.push(Event::Withdrawn { owner });
    } else if is_committed && state.may_have_sold(state.levels.committed, quantity) {
        draft.levels.restock(u64::from(quantity));
        draft.events.push(Event::Restocked { owner, quantity });
    }
}
