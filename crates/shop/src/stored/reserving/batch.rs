//! A batch tells many stocks at once, counts their answers, and gives its owner one answer. It then deletes itself. It
//! follows the [rule for baskets](crate::stock::basket), and stores each phase of it.

use super::{
    PAUSE_MS,
    chain::{Restock, Undo},
    requests::Request,
};
use crate::{
    order::{self, Order},
    stock::{self, Answer, Leg, Owner, Route, Step, Wanted, tell},
    tail::Tail,
    webhooks::delivery::Never,
};
use quorate_entity::{Codec, Context, Decision, Draft, Effect, Entity};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc};

/// After a claim of one of these first legs, the next try needs no pause, because the chain of tells is still short.
const LEGS_WITHOUT_PAUSE: usize = 16;

/// The entity. Its id is that of its owner, a colon, and the name of its work.
pub struct Batch;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Work {
    /// The way of format 5: it keeps the legs before a miss, and ends at the first leg that waits.
    Reserve(Basket),
    Undo(Undo),
    Restock(Restock),
    UndoCleared(Undo),
    ReserveAll(Basket),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Basket {
    pub route: Route,
    pub may_wait: bool,
    pub cart: Option<Cart>,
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
    /// The legs that have a place in a queue. Must stay the last field.
    #[serde(default)]
    queued: Tail<Vec<u16>>,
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
    /// From a stock: this leg has a place in its queue.
    Queued(u16),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    Began(Arc<Work>),
    Asked { phase: Phase, stocks: usize },
    Answered { missed: Option<usize> },
    Queued(u16),
}

impl Work {
    /// Starts the batch for this work.
    pub fn begin(self) -> Effect {
        let id = match &self {
            Self::Reserve(Basket { route, .. }) | Self::ReserveAll(Basket { route, .. }) => {
                format!("{}:reserve-{}", route.owner.id(), route.done)
            }
            Self::Undo(undo) | Self::UndoCleared(undo) => format!("{}:undo", undo.owner.id()),
            Self::Restock(Restock { order_id, return_id, .. }) => {
                format!("{order_id}:restock-{}", return_id.rsplit('_').next().unwrap_or_default())
            }
        };
        Effect::tell::<Batch>(id, &Command::Begin(self))
    }

    fn basket(&self) -> Option<&Basket> {
        match self {
            Self::Reserve(basket) | Self::ReserveAll(basket) => Some(basket),
            Self::Undo(_) | Self::Restock(_) | Self::UndoCleared(_) => None,
        }
    }

    fn owner(&self) -> Owner {
        match self {
            Self::Reserve(Basket { route, .. }) | Self::ReserveAll(Basket { route, .. }) => route.owner.clone(),
            Self::Undo(undo) | Self::UndoCleared(undo) => undo.owner.clone(),
            Self::Restock(restock) => Owner::order(&restock.order_id),
        }
    }
}

impl Basket {
    fn wanted(&self, at: usize) -> Wanted {
        let leg = u16::try_from(at).expect("an owner has at most 1,500 legs");
        Wanted { leg, quantity: self.route.legs[at].quantity, may_wait: self.may_wait }
    }
}

impl Entity for Batch {
    const TYPE: &'static str = "quorate_stock_batch";
    const IS_BUILT_IN: bool = true;
    const HANDLES_ERASURE: bool = true;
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
            Command::Answered { missed } => decider.answered(Event::Answered { missed }),
            Command::Queued(leg) => decider.answered(Event::Queued(leg)),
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
                if let Phase::ReleasingAfter(missed) = phase {
                    state.queued.retain(|leg| usize::from(*leg) < *missed);
                }
            }
            Event::Answered { missed } => {
                state.awaited = state.awaited.saturating_sub(1);
                state.first_missed = state.first_missed.into_iter().chain(*missed).min();
            }
            Event::Queued(leg) => {
                state.awaited -= 1;
                state.queued.push(*leg);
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
            Work::Reserve(Basket { route, cart, .. }) | Work::ReserveAll(Basket { route, cart, .. }) => {
                let Some(cart) = cart else { return self.try_legs(0) };
                let wanted: BTreeMap<_, _> = route.legs.iter().map(|leg| (&leg.sku, leg.quantity)).collect();
                let step = |sku| Step::TakeOver { cart: cart.id.clone(), quantity: *wanted.get(sku).unwrap_or(&0) };
                self.ask(Phase::TakingOver, cart.skus.iter().map(|sku| (sku, step(sku))).collect());
            }
            Work::Undo(Undo { legs, .. }) | Work::UndoCleared(Undo { legs, .. }) => {
                let is_cleared = matches!(**self.work, Work::UndoCleared(_));
                self.ask(Phase::GivingBack, legs.iter().map(|leg| (&leg.sku, leg.step(is_cleared))).collect());
            }
            Work::Restock(Restock { return_id, legs, .. }) => {
                let step = |leg: &Leg| Step::Restock { return_id: return_id.clone(), quantity: leg.quantity };
                self.ask(Phase::GivingBack, legs.iter().map(|leg| (&leg.sku, step(leg))).collect());
            }
        }
    }

    fn try_legs(&mut self, first: usize) {
        let Some(basket) = self.work.basket() else { return };
        let step = |at, leg: &Leg| match **self.work {
            Work::ReserveAll(_) => Step::Try(basket.wanted(at)),
            _ => Step::OldTry { leg: at, quantity: leg.quantity },
        };
        let legs = basket.route.legs.iter().enumerate().skip(first);
        let steps: Vec<_> = legs.map(|(at, leg)| (&leg.sku, step(at, leg))).collect();
        self.ask(Phase::TryingFrom(first), steps);
    }

    fn ask(&mut self, phase: Phase, steps: Vec<(&String, Step)>) {
        self.draft.emit(Event::Asked { phase, stocks: steps.len() });
        let owner = self.work.owner();
        for (sku, step) in steps {
            let request = Request { batch: self.context.id.to_owned(), owner: owner.clone(), step };
            self.draft.effect(tell(sku, &stock::Command::Batched(request)));
        }
        self.advance();
    }

    fn answered(&mut self, answer: Event) {
        self.draft.emit(answer);
        self.advance();
    }

    /// Begins the next phase once all stocks have answered.
    fn advance(&mut self) {
        if self.draft.state.awaited > 0 {
            return;
        }
        match &**self.work {
            Work::ReserveAll(basket) => self.advance_all_legs(basket),
            Work::Reserve(basket) => self.advance_up_to_first_wait(basket),
            Work::Undo(undo) | Work::UndoCleared(undo) => self.end(undo.owner.tell(Answer::Undone)),
            Work::Restock(Restock { order_id, return_id, .. }) => {
                let restocked = order::Command::ReturnRestocked { return_id: return_id.clone() };
                self.end(Effect::tell::<Order>(order_id, &restocked));
            }
        }
    }

    fn advance_all_legs(&mut self, basket: &Basket) {
        let Route { owner, legs, .. } = &basket.route;
        match (self.draft.state.phase, self.draft.state.first_missed) {
            (Phase::TakingOver | Phase::GivingBack, _) => self.try_legs(0),
            (Phase::TryingFrom(_), None) if self.draft.state.queued.is_empty() => {
                // An order usually commits at once. It keeps its units itself if its payment is slow.
                if matches!(owner, Owner::Reservation(_)) {
                    self.keep(legs);
                }
                self.end(owner.tell(Answer::Reserved));
            }
            (Phase::TryingFrom(_), None) => {
                let mut legs = self.draft.state.queued.to_vec();
                legs.sort_unstable();
                self.end(Effect::tell::<Order>(owner.id(), &order::Command::LinesQueued { legs }));
            }
            (Phase::TryingFrom(_), Some(missed)) => {
                let steps = legs[missed + 1..].iter().map(|leg| (&leg.sku, Step::Release));
                self.ask(Phase::ReleasingAfter(missed), steps.collect());
            }
            (Phase::ReleasingAfter(missed), _) => {
                self.ask(Phase::Claiming(missed), vec![(&legs[missed].sku, Step::Claim(basket.wanted(missed)))]);
            }
            (Phase::Claiming(claimed), _) if claimed < LEGS_WITHOUT_PAUSE => self.try_legs(claimed + 1),
            (Phase::Claiming(claimed), _) => self.try_after_pause(claimed + 1),
        }
    }

    /// A node of 0.1.5 may go on with this work, and keeps only the legs of its last try.
    fn advance_up_to_first_wait(&mut self, basket: &Basket) {
        let Route { done, legs, .. } = &basket.route;
        match (self.draft.state.phase, self.draft.state.first_missed) {
            (Phase::TryingFrom(first), Some(missed)) => {
                self.keep(&legs[first..missed]);
                self.advance_all_legs(basket);
            }
            (Phase::ReleasingAfter(missed), _) => {
                let Wanted { leg, quantity, may_wait } = basket.wanted(missed);
                let claim = Step::OldClaim { done: done + leg, quantity, may_wait };
                self.ask(Phase::Claiming(missed), vec![(&legs[missed].sku, claim)]);
            }
            (Phase::Claiming(claimed), _) => self.try_after_pause(claimed + 1),
            _ => self.advance_all_legs(basket),
        }
    }

    fn try_after_pause(&mut self, first: usize) {
        let at_ms = self.context.now_ms + PAUSE_MS;
        self.draft.effect(Effect::schedule::<Batch>("try", at_ms, &Command::TryFrom(first)));
    }

    fn keep(&mut self, legs: &[Leg]) {
        let keep = stock::Command::Keep(self.work.owner());
        legs.iter().for_each(|leg| self.draft.effect(tell(&leg.sku, &keep)));
    }

    fn end(&mut self, answer: Effect) {
        self.draft.effect(answer);
        self.draft.effect(Effect::erase());
    }
}
