//! A batch asks many stocks at once, counts their answers, and gives its owner the one answer that a chain would give.
//! It then deletes itself. The owner cannot count: each of its decisions costs time for all of its lines.
//!
//! ```text
//! take over a cart ─▶ try all legs ─▶ none is missed ─▶ owner: reserved
//!                        ▲    └─▶ keep the legs before the first miss, and release those after it
//!                        └─ held ── claim the missed leg ── refused, or waits ─▶ owner
//! ```
//!
//! Only a claim is refused or waits, and its owner then holds exactly the SKUs before it, as in a chain. The units of a
//! try are tentative until they are kept or committed, and a stock refuses nobody because of tentative units. So batches
//! and chains compete as chains do among themselves.

use super::{
    Answer, Leg, Owner, Restock, Route, Undo,
    steps::{Request, Step},
    tell,
};
use crate::{
    order::{self, Order},
    webhooks::delivery::Never,
};
use quorate_entity::{Codec, Context, Decision, Draft, Effect, Entity};
use quorate_http::problem::{Code, Problem};
use quorate_runtime::Cluster;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc};

/// A chain over fewer legs is cheaper than a batch, and nearly as fast.
pub const LEGS_MIN: usize = 4;
/// Maximum number of legs in a chain. Each link carries all later legs.
pub const CHAIN_LEGS_MAX: usize = 100;
/// The pause before a further try. A timer of this length also begins a new count for `shard.chain_max`.
pub(super) const PAUSE_MS: u64 = 120;

/// The entity. Its id is that of its owner, a colon, and the name of its work.
pub struct Batch;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Work {
    Reserve { route: Route, may_wait: bool, cart: Option<Cart> },
    Undo(Undo),
    Restock(Restock),
    UndoCleared(Undo),
}

/// A reservation whose units an order takes over.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cart {
    pub id: String,
    pub skus: Vec<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    work: Option<Arc<Work>>,
    phase: Phase,
    /// Number of stocks that have not answered in this phase.
    awaited: usize,
    first_missed: Option<usize>,
}

/// The numbers are indexes of legs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    #[default]
    GivingBack,
    TakingOver,
    TryingFrom(usize),
    ReleasingAfter(usize),
    Claiming(usize),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    Begin(Work),
    /// From a stock. `missed` is the leg of a try that got no units.
    Answered {
        missed: Option<usize>,
    },
    /// From a stock: the claim is refused, or waits.
    Stopped(Answer),
    /// From the timer.
    TryFrom(usize),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    Began(Arc<Work>),
    Asked { phase: Phase, stocks: usize },
    Answered { missed: Option<usize> },
}

/// True if a new order or reservation with so many lines uses batches. An error if it has to, and cannot.
pub fn is_used(cluster: &Cluster, lines: usize, has_cart: bool) -> Result<bool, Problem> {
    if lines <= CHAIN_LEGS_MAX && !has_cart {
        return Ok(lines >= LEGS_MIN && cluster.has_entity::<Batch>());
    }
    if !cluster.has_entity::<Batch>() {
        let detail =
            format!("`reservation` and more than {CHAIN_LEGS_MAX} lines need the whole app: add `Shop::new()`");
        return Err(Problem::new(Code::ValidationFailed, detail));
    }
    Ok(true)
}

impl Work {
    /// Starts the batch for this work.
    pub fn begin(self) -> Effect {
        let id = match &self {
            Self::Reserve { route, .. } => format!("{}:reserve-{}", route.owner.id(), route.done),
            Self::Undo(undo) | Self::UndoCleared(undo) => format!("{}:undo", undo.owner.id()),
            Self::Restock(Restock { order_id, return_id, .. }) => {
                format!("{order_id}:restock-{}", return_id.rsplit('_').next().unwrap_or_default())
            }
        };
        Effect::tell::<Batch>(id, &Command::Begin(self))
    }

    fn owner(&self) -> Owner {
        match self {
            Self::Reserve { route, .. } => route.owner.clone(),
            Self::Undo(undo) | Self::UndoCleared(undo) => undo.owner.clone(),
            Self::Restock(restock) => Owner::order(&restock.order_id),
        }
    }
}

impl Entity for Batch {
    const TYPE: &'static str = "quorate_stock_batch";
    const CODEC: Codec = Codec::Bincode;
    const IS_PREDICTABLE: bool = true;

    type State = State;
    type Command = Command;
    type Event = Event;
    type Reply = ();
    type Rejection = Never;

    /// A batch is in the shard of its owner.
    fn placement(id: &str) -> &str {
        crate::without_prefix(id.rsplit_once(':').map_or(id, |(owner, _)| owner))
    }

    fn decide(state: &State, command: Command, context: &Context<'_>) -> Decision<Self> {
        let work = match (&state.work, &command) {
            (None, Command::Begin(work)) => Arc::new(work.clone()),
            (None, _) | (Some(_), Command::Begin(_)) => return Decision::reply(()),
            (Some(work), _) => Arc::clone(work),
        };
        let mut decider = Decider { draft: Draft::new(state), work: &work, context };
        match command {
            Command::Begin(_) => decider.begin(),
            Command::Answered { missed } => decider.answered(missed),
            Command::Stopped(answer) => decider.end(work.owner().tell(answer)),
            Command::TryFrom(first) => decider.try_legs(first),
        }
        decider.draft.accept(())
    }

    fn evolve(state: &mut State, event: &Event) {
        match event {
            Event::Began(work) => state.work = Some(Arc::clone(work)),
            Event::Asked { phase, stocks } => {
                state.phase = *phase;
                state.awaited = *stocks;
                state.first_missed = None;
            }
            Event::Answered { missed } => {
                state.awaited = state.awaited.saturating_sub(1);
                state.first_missed = state.first_missed.into_iter().chain(*missed).min();
            }
        }
    }
}

struct Decider<'a> {
    draft: Draft<Batch>,
    work: &'a Arc<Work>,
    context: &'a Context<'a>,
}

impl Decider<'_> {
    fn begin(&mut self) {
        self.draft.emit(Event::Began(Arc::clone(self.work)));
        match &**self.work {
            Work::Reserve { cart: None, .. } => self.try_legs(0),
            Work::Reserve { cart: Some(cart), route, .. } => {
                let wanted: BTreeMap<_, _> = route.legs.iter().map(|leg| (&leg.sku, leg.quantity)).collect();
                let step = |sku| Step::TakeOver { cart: cart.id.clone(), quantity: *wanted.get(sku).unwrap_or(&0) };
                self.ask(Phase::TakingOver, cart.skus.iter().map(|sku| (sku, step(sku))).collect());
            }
            Work::Undo(Undo { legs, .. }) => {
                let steps = legs
                    .iter()
                    .map(|leg| (&leg.sku, Step::Undo { quantity: leg.quantity, is_committed: leg.is_committed }));
                self.ask(Phase::GivingBack, steps.collect());
            }
            Work::UndoCleared(Undo { legs, .. }) => {
                let steps = legs.iter().map(|leg| (&leg.sku, Step::UndoCleared { quantity: leg.quantity }));
                self.ask(Phase::GivingBack, steps.collect());
            }
            Work::Restock(Restock { return_id, legs, .. }) => {
                let step = |leg: &Leg| Step::Restock { return_id: return_id.clone(), quantity: leg.quantity };
                self.ask(Phase::GivingBack, legs.iter().map(|leg| (&leg.sku, step(leg))).collect());
            }
        }
    }

    fn try_legs(&mut self, first: usize) {
        let Work::Reserve { route, .. } = &**self.work else { return };
        let legs = route.legs.iter().enumerate().skip(first);
        let steps = legs.map(|(at, leg)| (&leg.sku, Step::Try { leg: at, quantity: leg.quantity }));
        self.ask(Phase::TryingFrom(first), steps.collect());
    }

    fn ask(&mut self, phase: Phase, steps: Vec<(&String, Step)>) {
        self.draft.emit(Event::Asked { phase, stocks: steps.len() });
        let owner = self.work.owner();
        for (sku, step) in steps {
            let request = Request { batch: self.context.id.to_owned(), owner: owner.clone(), step };
            self.draft.effect(tell(sku, &super::Command::Batched(request)));
        }
        self.advance();
    }

    fn answered(&mut self, missed: Option<usize>) {
        self.draft.emit(Event::Answered { missed });
        self.advance();
    }

    /// Begins the next phase once all stocks have answered.
    fn advance(&mut self) {
        if self.draft.state.awaited > 0 {
            return;
        }
        match &**self.work {
            Work::Reserve { route, may_wait, .. } => self.advance_reservation(route, *may_wait),
            Work::Undo(undo) | Work::UndoCleared(undo) => self.end(undo.owner.tell(Answer::Undone)),
            Work::Restock(Restock { order_id, return_id, .. }) => {
                let restocked = order::Command::ReturnRestocked { return_id: return_id.clone() };
                self.end(Effect::tell::<Order>(order_id, &restocked));
            }
        }
    }

    fn advance_reservation(&mut self, Route { owner, done, legs }: &Route, may_wait: bool) {
        match (self.draft.state.phase, self.draft.state.first_missed) {
            (Phase::TakingOver | Phase::GivingBack, _) => self.try_legs(0),
            (Phase::TryingFrom(first), None) => {
                // An order usually commits at once. It keeps its units itself if its payment is slow.
                if matches!(owner, Owner::Reservation(_)) {
                    self.keep(&legs[first..]);
                }
                self.end(owner.tell(Answer::Reserved));
            }
            (Phase::TryingFrom(first), Some(missed)) => {
                self.keep(&legs[first..missed]);
                let steps = legs[missed + 1..].iter().map(|leg| (&leg.sku, Step::Release));
                self.ask(Phase::ReleasingAfter(missed), steps.collect());
            }
            (Phase::ReleasingAfter(missed), _) => {
                let claim = Step::Claim { done: done + missed as u16, quantity: legs[missed].quantity, may_wait };
                self.ask(Phase::Claiming(missed), vec![(&legs[missed].sku, claim)]);
            }
            (Phase::Claiming(held), _) => {
                let at_ms = self.context.now_ms + PAUSE_MS;
                self.draft.effect(Effect::schedule::<Batch>("try", at_ms, &Command::TryFrom(held + 1)));
            }
        }
    }

    fn keep(&mut self, legs: &[Leg]) {
        let keep = super::Command::Keep(self.work.owner());
        legs.iter().for_each(|leg| self.draft.effect(tell(&leg.sku, &keep)));
    }

    fn end(&mut self, answer: Effect) {
        self.draft.effect(answer);
        self.draft.effect(Effect::erase());
    }
}
