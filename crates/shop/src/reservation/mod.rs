//! A standalone reservation: units of several SKUs, all or none, held for a limited time without an order.
//!
//! ```text
//! hold ─▶ stock(a), stock(b), … ─▶ held ─▶ committed | released | expired
//!             └─▶ rejected: granted legs are released
//! ```
//!
//! It asks the same stocks in the same way as an order ([`crate::stock`]). It keeps its deadline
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
pub(crate) mod write;

pub use change::Change;
pub use messages::{Command, Event, Fact, Rejection, Reply};
pub use request::{
    ChangeReservation, ExtendReservation, MakeReservation, NewReservation, ReserveItem, TTL_MAX_MS, TTL_MIN_MS,
};
pub use state::{Refused, State, Status, StockTrack};
pub use view::ReservationView;

use crate::{
    order::{self, Order},
    stock::{
        self, Answer, Grant, Owner, Route, Step,
        basket::{self, Basket},
    },
    stored::reserving::without_asks,
};
use quorate_entity::{Codec, Context, Decision, Draft, Effect, Entity, Replies, Row};

/// Maximum length of a reservation id, in bytes. It bounds what a stock stores per reservation.
pub const ID_BYTES_MAX: usize = 64;
const DUE_TIMER: &str = "due";
/// The tag of the asks that give the units to an order. The id of that order follows.
const TAKE_OVER: &str = "take-over:";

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
                | Command::AskStocks
                | Command::StocksTried(_)
                | Command::TakenOver { .. }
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

    fn decide_without_asks(state: &State, command: Command, context: &Context<'_>) -> Decision<Self> {
        without_asks::decide_reservation(state, command, context)
    }

    fn replied(replies: Replies) -> Option<Command> {
        Some(match replies.tag.as_str() {
            basket::TRY => Command::StocksTried(basket::grants(&replies)),
            basket::UNDO => Command::Stock(Answer::Undone),
            change::RESIZE => Command::Resized,
            tag => Command::TakenOver { order_id: tag.strip_prefix(TAKE_OVER)?.to_owned() },
        })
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
            Command::Hold(wanted) | Command::HoldAtOnce(wanted) | Command::HoldAll(wanted) => self.hold(wanted)?,
            Command::HandOver { route, .. } | Command::HandOverAll { route, .. } => self.hand_over(route),
            Command::TakenOver { order_id } => self.draft.effect(Owner::order(&order_id).wake()),
            Command::AskStocks => self.ask_stocks(),
            _ if !self.draft.state.exists() => return Err(Rejection::NotFound),
            Command::Commit => self.commit()?,
            Command::Release => self.release()?,
            Command::Extend { ttl_ms } => self.extend(ttl_ms)?,
            Command::Due => self.due(),
            Command::Delete => self.delete()?,
            Command::Stock(answer) => self.heard(answer),
            Command::Change { items } => self.change(items)?,
            Command::StocksTried(grants) => self.stocks_tried(&grants),
            Command::Resized => self.resized(),
        }
        Ok(())
    }

    fn hold(&mut self, wanted: NewReservation) -> Result<(), Rejection> {
        if self.draft.state.exists() {
            return Err(Rejection::AlreadyExists);
        }
        if self.context.id.len() > ID_BYTES_MAX {
            return Err(Rejection::Invalid { detail: format!("a reservation id has at most {ID_BYTES_MAX} bytes") });
        }
        let ttl_ms = wanted.ttl_ms;
        let items = request::merge(wanted.items).map_err(|detail| Rejection::Invalid { detail })?;
        self.emit(Fact::Requested { items, ttl_ms });
        self.ask_stocks();
        Ok(())
    }

    /// The units that the reservation or its addition is reserving.
    fn basket(&self) -> Option<Basket> {
        let state = &self.draft.state;
        if !state.exists() || state.stock != StockTrack::Reserving {
            return self.addition();
        }
        Some(Basket {
            owner: Owner::reservation(self.context.id),
            legs: state.items.clone(),
            may_wait: false,
            is_exclusive: false,
        })
    }

    fn ask_stocks(&mut self) {
        if let Some(basket) = self.basket() {
            self.draft.effect(basket.try_all());
        }
    }

    fn stocks_tried(&mut self, grants: &[Grant]) {
        let Some((answer, tells)) = self.basket().map(|basket| basket.conclude(grants)) else { return };
        tells.into_iter().for_each(|tell| self.draft.effect(tell));
        match answer {
            Some(answer) if self.draft.state.is_changing() => self.addition_answered(answer),
            Some(answer) => self.heard(answer),
            None => {}
        }
    }

    fn hand_over(&mut self, route: Route) {
        let id = self.context.id;
        let order_id = route.owner.id().to_owned();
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
            self.emit(Fact::HandOverDelayed(route));
        } else {
            self.pass_units(&route);
        }
    }

    fn pass_units(&mut self, Route { owner, legs, .. }: &Route) {
        let step = |sku| Step::TakeOver { cart: self.context.id.to_owned(), quantity: change::quantity_of(legs, sku) };
        let steps = self.draft.state.items.iter().map(|leg| (&leg.sku, step(&leg.sku)));
        self.draft.effect(basket::ask(&format!("{TAKE_OVER}{}", owner.id()), owner, steps));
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
        skus.into_iter().for_each(|sku| self.draft.effect(stock::tell(&sku, &commit)));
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
        if legs == 0 || self.draft.state.is_changing() {
            return;
        }
        let items = self.draft.state.items.iter().take(legs);
        let steps = items.map(|leg| (&leg.sku, Step::Undo { quantity: leg.quantity, is_committed: false }));
        self.draft.effect(basket::ask(basket::UNDO, &Owner::reservation(self.context.id), steps));
    }

    fn emit(&mut self, fact: Fact) {
        self.draft.emit(Event { at_ms: self.context.now_ms, fact });
    }
}

fn due_at(at_ms: u64) -> Effect {
    Effect::schedule::<Reservation>(DUE_TIMER, at_ms, &Command::Due)
}
