//! A stock's decisions on the requests of a [batch](super::batch).

use super::{
    batch::{Batch, Command},
    put_off,
};
use crate::stock::{
    self, Answer, Claim, Grant, Kind, Owner, State, Step, Stock, Wanted, claims::TENTATIVE_MAX, serve::StockDraft, sku,
};
use quorate_entity::{Context, Decision, Effect};
use serde::{Deserialize, Serialize};

const DONE: Command = Command::Answered { missed: None };

/// The request of a batch to one stock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    pub(super) batch: String,
    pub(super) owner: Owner,
    pub(super) step: Step,
}

pub(crate) fn decide(state: &State, request: Request, context: &Context<'_>) -> Decision<Stock> {
    let mut draft = StockDraft::of(state);
    let owner = request.owner.clone();
    let answer = match request.step.clone() {
        Step::OldTry { leg, quantity } => {
            Some(try_leg(&mut draft, owner, Wanted { leg: leg as u16, quantity, may_wait: false }))
        }
        Step::Try(wanted) => Some(try_leg(&mut draft, owner, wanted)),
        Step::OldClaim { done, quantity, may_wait } => {
            let wanted = Wanted { leg: done, quantity, may_wait };
            claim_leg(&mut draft, &Claim { owner, wanted, kind: Kind::Final }, context)
        }
        Step::Claim(wanted) => {
            // For a node of 0.1.5, a hold is tentative as a whole. So the units beyond those of a cart are final.
            let is_final = state
                .open
                .get(&owner)
                .is_some_and(|held| state.levels.available() >= i64::from(wanted.quantity) - i64::from(held));
            let kind = if is_final { Kind::Final } else { Kind::Exclusive };
            claim_leg(&mut draft, &Claim { owner, wanted, kind }, context)
        }
        step => {
            draft.step(owner, step);
            Some(DONE)
        }
    };
    let Some(answer) = answer else {
        return put_off(&request.owner, &stock::Command::Batched(request.clone()), context);
    };
    draft.effects.push(Effect::tell::<Batch>(request.batch, &answer));
    draft.serve(context).accept()
}

/// A batch gives its later legs back with `Release`, so a try may get only units that are tentative as a whole.
fn try_leg(draft: &mut StockDraft<'_>, owner: Owner, wanted: Wanted) -> Command {
    let must_claim = match draft.state.open.get(&owner) {
        Some(held) => held < wanted.quantity,
        None => draft.state.shelf.tentative_owners() >= TENTATIVE_MAX,
    };
    match (!must_claim).then(|| draft.grant_in_turn(&Claim { owner, wanted, kind: Kind::Exclusive })) {
        Some(Grant::Held) => DONE,
        Some(Grant::Queued) => Command::Queued(wanted.leg),
        _ => Command::Answered { missed: Some(wanted.leg.into()) },
    }
}

/// `None` while the claim is contested.
fn claim_leg(draft: &mut StockDraft<'_>, claim: &Claim, context: &Context<'_>) -> Option<Command> {
    let done = claim.wanted.leg;
    let sku = sku::of_entity_id(context.id).into_owned();
    match draft.grant_in_turn(claim) {
        Grant::Held => Some(DONE),
        Grant::Queued if claim.kind == Kind::Final => Some(Command::Stopped(Answer::Backordered { done, sku })),
        Grant::Queued => Some(Command::Queued(done)),
        Grant::Refused(refusal) => Some(Command::Stopped(Answer::Refused { done, sku, refusal })),
        _ => None,
    }
}
