//! Backorders are served as soon as units are free, in the same decision that freed them. Only a long
//! queue takes more than one decision.

use super::{
    Answer, Command, Event, Kind, Levels, Owner, RESERVATIONS_MAX, Reply, SERVE_BATCH_MAX, State, Stock, Wanted, sku,
};
use quorate_entity::{Context, Decision, Effect};

/// A decision that is being built: the levels and counts as they will be after it. The state itself, with
/// thousands of reservations, is not copied.
pub(crate) struct StockDraft<'a> {
    /// The state before the decision.
    pub state: &'a State,
    pub levels: Levels,
    /// Number of reserved or unshipped units that are not on the shelf.
    pub missing: u64,
    /// Number of open reservations.
    pub open: usize,
    /// An owner in the state's queue that leaves it with this decision.
    pub gone: Option<Owner>,
    pub events: Vec<Event>,
    pub effects: Vec<Effect>,
}

impl<'a> StockDraft<'a> {
    pub fn of(state: &'a State) -> Self {
        let (levels, open) = (state.levels, state.open.len());
        Self { state, levels, missing: state.shelf.missing, open, gone: None, events: Vec::new(), effects: Vec::new() }
    }

    /// Commits the units that an owner holds, if it holds any.
    pub fn commit(&mut self, owner: Owner) {
        if let Some(quantity) = self.state.open.get(&owner) {
            self.open -= 1;
            self.levels.commit(u64::from(quantity));
            // It is usually the only event, and `push` would make room for four.
            self.events.reserve_exact(1);
            self.events.push(Event::Committed { owner });
        }
    }

    /// Releases the units that an owner holds, and returns their number.
    pub fn release(&mut self, owner: &Owner) -> u32 {
        let Some(held) = self.state.open.get(owner) else { return 0 };
        self.levels.release(u64::from(held));
        self.open -= 1;
        self.events.push(Event::Released { owner: owner.clone() });
        held
    }

    /// Holds free units for an owner, in place of those that it holds already.
    pub fn hold(&mut self, owner: &Owner, quantity: u32) {
        self.release(owner);
        if quantity > 0 {
            self.levels.reserved += u64::from(quantity);
            self.open += 1;
            self.events.push(Event::Reserved { owner: owner.clone(), quantity });
        }
    }

    /// Holds further free units for an owner that may release them again at once.
    pub fn hold_tentatively(&mut self, owner: &Owner, quantity: u32) {
        self.levels.reserved += u64::from(quantity);
        self.open += usize::from(!self.state.open.contains(owner));
        self.events.push(Event::ReservedTentatively { owner: owner.clone(), quantity });
    }

    /// Puts an owner at the end of the queue, in place of the units that it holds.
    pub fn queue(&mut self, owner: &Owner, Wanted { leg: done, quantity, .. }: Wanted, kind: Kind) {
        self.release(owner);
        self.levels.backordered += u64::from(quantity);
        let owner = owner.clone();
        self.events.push(match kind {
            Kind::Exclusive => Event::BackorderedTentatively { owner, quantity, done },
            Kind::Final => Event::Backordered { owner, quantity, done },
            Kind::Shared => Event::BackorderedShared { owner, quantity, done },
        });
    }

    /// Replaces missing units by free ones, so that nobody else can buy those.
    fn replace_missing(&mut self) {
        let replaced = self.missing.min(self.levels.free());
        self.levels.adjust(-(replaced as i64));
        self.missing -= replaced;
        self.events.push(Event::Missing { missing: self.missing, replaced });
    }

    /// Serves the queue in order, as far as the free units suffice. Never skips an owner.
    pub fn serve(mut self, context: &Context<'_>) -> Self {
        if self.missing != self.state.shelf.missing || (self.missing > 0 && self.levels.free() > 0) {
            self.replace_missing();
        }
        let mut owners = Vec::new();
        let waiting = self.state.waiting.iter().filter(|waiting| self.gone.as_ref() != Some(&waiting.owner));
        for waiting in waiting {
            let quantity = u64::from(waiting.quantity);
            if quantity > self.levels.free() || self.open >= RESERVATIONS_MAX || self.state.is_tentative(&waiting.owner)
            {
                break;
            }
            if owners.len() == SERVE_BATCH_MAX {
                self.effects.push(Effect::tell::<Stock>(context.id, &Command::Serve));
                break;
            }
            self.levels.serve(quantity);
            self.open += 1;
            let answer = Answer::Served { done: waiting.done, sku: sku::of_entity_id(context.id).into_owned() };
            self.effects.push(waiting.owner.tell(answer));
            owners.push(waiting.owner.clone());
        }
        if !owners.is_empty() {
            self.events.push(Event::Served { owners });
        }
        self
    }

    pub fn accept(self) -> Decision<Stock> {
        self.accept_with(Reply::Ack)
    }

    pub fn accept_with(self, reply: Reply) -> Decision<Stock> {
        Decision::accept(self.events, reply).with_all(self.effects)
    }
}

/// Continues to serve a long queue.
pub(super) fn go_on(state: &State, context: &Context<'_>) -> Decision<Stock> {
    StockDraft::of(state).serve(context).accept()
}
