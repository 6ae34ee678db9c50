//! A standalone reservation: units of several SKUs, all or none, held for a limited time without an order.
//!
//! ```text
//! hold ─▶ stock(a) ─▶ stock(b) ─▶ … ─▶ held ─▶ committed | released | expired
//!             └──────────┴─▶ rejected: granted legs are released
//! ```
//!
//! It asks the same stocks in the same ways as an order ([`crate::stock`]). It keeps its deadline
//! itself, with a durable timer; the stocks have no deadline for it. So one place decides whether a
//! commit came in time. Once it has accepted a commit, every stock still holds its leg, none can refuse, and the
//! reservation needs no answer. And an extension costs one command, however many SKUs there are.
//!
//! The items of a held reservation can change (`change.rs`).
//!
//! Invariants: the status changes only as [`Status::allowed`] permits; a commit is accepted only before
//! the deadline; the granted units are committed as a whole or released as a whole.

mod change;
mod messages;
mod request;
pub(crate) mod routes;
mod state;
mod view;

pub use change::{Change, HandOver};
pub use messages::{Command, Event, Fact, Rejection, Reply};
pub use request::{
    ChangeReservation, ExtendReservation, MakeReservation, NewReservation, ReserveItem, TTL_MAX_MS, TTL_MIN_MS,
};
pub use state::{Refused, State, Status, StockTrack};
pub use view::ReservationView;

use crate::{
    order::{self, Order},
    stock::{
        self, Answer, Owner,
        batch::{Basket, CHAIN_LEGS_MAX, Cart, Work},
    },
};
use quorate_entity::{Codec, Context, Decision, Draft, Effect, Entity, Row};

/// Maximum length of a reservation id, in bytes. It bounds what a stock stores per reservation.
pub const ID_BYTES_MAX: usize = 64;
const DUE_TIMER: &str = "due";

/// The entity; its id is `res_…`.
pub struct Reservation;

impl Entity for Reservation {
    const TYPE: &'static str = "reservation";
    const IS_BUILT_IN: bool = true;
    const HANDLES_ERASURE: bool = true;
    const CODEC: Codec = Codec::Bincode;
    const LISTS_VERSION: u16 = 1;
    const SKIPS_UNDONE_VERSIONS: bool = true;

    type State = State;
    type Command = Command;
    type Event = Event;
    type Reply = Reply;
    type Rejection = Rejection;

    /// An order, its payment and its reservations share a shard.
    fn placement(id: &str) -> &str {
        crate::without_prefix(id)
    }

    fn decide(state: &State, command: Command, context: &Context<'_>) -> Decision<Self> {
        let mut decider = ReservationDecider { draft: Draft::new(state), context };
        let from_client = !matches!(
            command,
            Command::Due
                | Command::Stock(_)
                | Command::Addition(_)
                | Command::Resized
                | Command::Delete
                | Command::HandOver { .. }
                | Command::HandOverAll { .. }
        );
        match decider.handle(command) {
            Err(rejection) => Decision::Reject(rejection),
            Ok(()) if from_client => decider.draft.accept_with(|after| Reply::Reservation(Box::new(after.clone()))),
            Ok(()) => decider.draft.accept(Reply::Ack),
        }
    }

    fn evolve(state: &mut State, event: &Event) {
        state.apply(event);
    }

    fn rows(state: &State) -> Vec<Row> {
        state.rows()
    }

    fn check(state: &State) -> Result<(), String> {
        state.check()
    }
}

struct ReservationDecider<'a> {
    draft: Draft<Reservation>,
    context: &'a Context<'a>,
}

impl ReservationDecider<'_> {
    fn handle(&mut self, command: Command) -> Result<(), Rejection> {
        match command {
            Command::Hold(wanted) => self.hold(wanted, None)?,
            Command::HoldAtOnce(wanted) => self.hold(wanted, Some(Work::Reserve))?,
            Command::HoldAll(wanted) => self.hold(wanted, Some(Work::ReserveAll))?,
            Command::HandOver { route, may_wait } => self.hand_over(HandOver { route, may_wait, queues_all: false }),
            Command::HandOverAll { route, may_wait } => self.hand_over(HandOver { route, may_wait, queues_all: true }),
            _ if !self.draft.state.exists() => return Err(Rejection::NotFound),
            Command::Commit => self.commit()?,
            Command::Release => self.release()?,
            Command::Extend { ttl_ms } => self.extend(ttl_ms)?,
            Command::Due => self.due(),
            Command::Delete => self.delete()?,
            Command::Stock(answer) => self.heard(answer),
            Command::Change { items } => self.change(items)?,
            Command::Addition(answer) => self.addition_answered(answer),
            Command::Resized => self.resized(),
        }
        Ok(())
    }

    /// Without the work of a batch, a chain asks the stocks, unless it would be too long.
    fn hold(&mut self, wanted: NewReservation, work: Option<fn(Basket) -> Work>) -> Result<(), Rejection> {
        if self.draft.state.exists() {
            return Err(Rejection::AlreadyExists);
        }
        if self.context.id.len() > ID_BYTES_MAX {
            return Err(Rejection::Invalid { detail: format!("a reservation id has at most {ID_BYTES_MAX} bytes") });
        }
        let ttl_ms = wanted.ttl_ms;
        let items = request::merge(wanted.items).map_err(|detail| Rejection::Invalid { detail })?;
        self.emit(Fact::Requested { items, ttl_ms });
        let Some((sku, route)) = self.draft.state.route(self.context.id) else { return Ok(()) };
        let is_short = route.legs.len() <= CHAIN_LEGS_MAX;
        let basket = Basket { route, may_wait: false, cart: None };
        match work {
            None if is_short => {
                self.tell_stock(sku, &stock::Command::Reserve { route: basket.route, may_wait: false });
            }
            None => self.draft.effect(Work::Reserve(basket).begin()),
            Some(work) => self.draft.effect(work(basket).begin()),
        }
        Ok(())
    }

    fn hand_over(&mut self, hand_over: HandOver) {
        let id = self.context.id;
        let order_id = hand_over.route.owner.id().to_owned();
        let status = self.draft.state.status_at(self.context.now_ms);
        if status != Status::Held {
            let detail = if self.draft.state.exists() {
                format!("the reservation {id} is {status}")
            } else {
                format!("there is no reservation {id}")
            };
            return self.draft.effect(Effect::tell::<Order>(order_id, &order::Command::ReservationNotHeld { detail }));
        }
        self.emit(Fact::HandedOver { order_id });
        self.draft.effect(Effect::cancel_schedule(DUE_TIMER));
        if self.draft.state.is_changing() {
            self.emit(Fact::HandOverDelayed(hand_over));
        } else {
            self.pass_units(hand_over);
        }
    }

    fn pass_units(&mut self, HandOver { route, may_wait, queues_all }: HandOver) {
        let skus = self.draft.state.items.iter().map(|leg| leg.sku.clone()).collect();
        let basket = Basket { route, may_wait, cart: Some(Cart { id: self.context.id.to_owned(), skus }) };
        let work = if queues_all { Work::ReserveAll(basket) } else { Work::Reserve(basket) };
        self.draft.effect(work.begin());
    }

    fn commit(&mut self) -> Result<(), Rejection> {
        if self.is_to_become(Status::Committed)? {
            self.emit(Fact::Committed);
            self.draft.effect(Effect::cancel_schedule(DUE_TIMER));
            self.commit_units();
        }
        Ok(())
    }

    /// Does nothing during a change, whose end calls it again.
    fn commit_units(&mut self) {
        if self.draft.state.is_changing() {
            return;
        }
        let commit = stock::Command::Commit(Owner::reservation(self.context.id));
        let skus: Vec<_> = self.draft.state.items.iter().map(|leg| leg.sku.clone()).collect();
        skus.into_iter().for_each(|sku| self.tell_stock(sku, &commit));
    }

    fn release(&mut self) -> Result<(), Rejection> {
        if self.is_to_become(Status::Released)? {
            self.emit(Fact::Released);
            self.draft.effect(Effect::cancel_schedule(DUE_TIMER));
            self.give_back(usize::MAX);
        }
        Ok(())
    }

    /// Never shortens the time, so a repeated request is harmless.
    fn extend(&mut self, ttl_ms: u64) -> Result<(), Rejection> {
        let from = self.draft.state.status_at(self.context.now_ms);
        if from != Status::Held {
            return Err(Rejection::IllegalTransition { from, to: Status::Held });
        }
        let until_ms = self.context.now_ms.saturating_add(ttl_ms);
        if self.draft.state.until_ms.is_some_and(|now| now < until_ms) {
            self.emit(Fact::Extended { until_ms });
            self.draft.effect(due_at(until_ms));
        }
        Ok(())
    }

    fn delete(&mut self) -> Result<(), Rejection> {
        if !self.draft.state.has_ended() {
            return Err(Rejection::Invalid { detail: "the reservation has not ended".to_owned() });
        }
        self.draft.effect(Effect::erase());
        Ok(())
    }

    /// The timer fired. It may be an old timer that an extension has replaced.
    fn due(&mut self) {
        let state = &self.draft.state;
        if state.status == Status::Held && state.status_at(self.context.now_ms) == Status::Expired {
            self.emit(Fact::Expired);
            self.give_back(usize::MAX);
        }
    }

    /// Handles an answer from a stock. Late and repeated answers change nothing.
    fn heard(&mut self, answer: Answer) {
        match (self.draft.state.stock, answer) {
            (StockTrack::Reserving, Answer::Reserved) => {
                // The time starts once all units are held.
                let until_ms = self.context.now_ms.saturating_add(self.draft.state.ttl_ms);
                self.emit(Fact::Held { until_ms });
                self.draft.effect(due_at(until_ms));
            }
            (StockTrack::Reserving, Answer::Refused { done, sku, refusal }) => {
                self.emit(Fact::Refused { done, sku, refusal });
                self.give_back(usize::from(done));
            }
            (StockTrack::Undoing, Answer::Undone) => self.emit(Fact::StockUndone),
            _ => {}
        }
    }

    /// True if the status must still change to `to`; false if it already has. An error if the change is not allowed.
    fn is_to_become(&self, to: Status) -> Result<bool, Rejection> {
        match self.draft.state.status_at(self.context.now_ms) {
            from if from == to => Ok(false),
            from if from.may_become(to) => Ok(true),
            from => Err(Rejection::IllegalTransition { from, to }),
        }
    }

    /// Releases the first `legs` of the requested legs. Does nothing during a change, whose end calls it again.
    fn give_back(&mut self, legs: usize) {
        if self.draft.state.is_changing() {
            return;
        }
        let Some((sku, undo)) = self.draft.state.undo(self.context.id, legs) else { return };
        if self.draft.state.items.len() > CHAIN_LEGS_MAX {
            self.draft.effect(Work::Undo(undo).begin());
        } else {
            self.tell_stock(sku, &stock::Command::Undo(undo));
        }
    }

    fn emit(&mut self, fact: Fact) {
        self.draft.emit(Event { at_ms: self.context.now_ms, fact });
    }

    fn tell_stock(&mut self, sku: String, command: &stock::Command) {
        self.draft.effect(stock::tell(&sku, command));
    }
}

fn due_at(at_ms: u64) -> Effect {
    Effect::schedule::<Reservation>(DUE_TIMER, at_ms, &Command::Due)
}
