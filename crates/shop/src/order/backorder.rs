//! Orders that may wait for stock: `pending → backordered → reserved`.
//!
//! ```text
//! order ─▶ batch ─▶ stock(a): held, stock(b): queued, stock(c): queued ─▶ order: backordered
//!                                        └─ stock comes in ─┴─▶ order: reserved, after the last one
//! ```
//!
//! A leg can wait for weeks. The order keeps the legs that it already holds until all are held, or until it is
//! cancelled. An order of format 5, or with a chain, waits for one leg at a time, and then asks for the later ones.
//!
//! Effects arrive in any order: the message that such a leg is served can arrive before the message that it
//! waits. A message about a leg that is already held is late and changes nothing.

use super::{
    Command, Ending, Fact, Order, OrderState, PaymentTrack, Reason, ReservationStatus, Status, StockTrack, saga::Saga,
};
use crate::{
    Reservation, payment, reservation,
    stock::{
        self, Owner,
        batch::{Basket, Work},
    },
};
use quorate_entity::Effect;

const DUE_TIMER: &str = "reservation";
/// The code of an order that could not take over its reservation.
pub(super) const NOT_HELD: &str = "reservation-not-held";

impl Saga<'_> {
    pub(super) fn reserve_all(&mut self) {
        let Some(details) = self.details() else { return };
        let route = self.state.route_from(self.context.id, 0);
        let may_wait = details.backorder;
        let request = match &self.state.books().terms.reservation {
            Some(id) => Effect::tell::<Reservation>(id, &reservation::Command::HandOverAll { route, may_wait }),
            None if route.legs.is_empty() => return self.stock_reserved(),
            None => Work::ReserveAll(Basket { route, may_wait, cart: None }).begin(),
        };
        self.effect(request);
    }

    /// The stocks serve the order only after its `Keep`, so no leg is served before this message.
    pub(super) fn lines_queued(&mut self, legs: &[u16]) {
        let sku_of = |leg: &u16| Some(self.state.stocked().get(usize::from(*leg))?.sku.clone());
        let skus: Vec<_> = legs.iter().filter_map(sku_of).collect();
        let (StockTrack::Reserving, Some(done), Some(sku)) = (self.state.stock, legs.first(), skus.first()) else {
            return;
        };
        self.emit(Fact::StockBackordered { done: *done, sku: sku.clone() });
        self.emit(Fact::LinesQueued { skus });
        if self.state.ending.is_none() {
            self.tell_stocks(&stock::Command::Keep(Owner::order(self.context.id)));
        }
    }

    /// Requests the legs after the first `done`, up to the first one that waits.
    pub(super) fn reserve_from(&mut self, done: u16) {
        let Some(details) = self.details() else { return };
        let state = &self.state;
        let route = state.route_from(self.context.id, done);
        let may_wait = details.backorder;
        let request = match (state.books().terms.reservation.clone(), state.stocked().get(usize::from(done))) {
            (Some(id), _) if done == 0 => {
                Effect::tell::<Reservation>(id, &reservation::Command::HandOver { route, may_wait })
            }
            (_, None) => return self.stock_reserved(),
            _ if state.is_batched() => Work::Reserve(Basket { route, may_wait, cart: None }).begin(),
            (_, Some(first)) => stock::tell(&first.sku, &stock::Command::Reserve { route, may_wait }),
        };
        self.effect(request);
    }

    pub(super) fn reservation_not_held(&mut self, detail: String) {
        let ending = Ending { status: Status::Rejected, reason: Reason::new(NOT_HELD, detail) };
        self.stock_settles(StockTrack::Reserving, Fact::StockRefused { done: 0, ending });
    }

    pub(super) fn keep_stock(&mut self) {
        if self.state.stock == StockTrack::Held {
            self.tell_stocks(&stock::Command::Keep(Owner::order(self.context.id)));
        }
    }

    pub(super) fn stock_backordered(&mut self, done: u16, sku: String) {
        if self.state.stock == StockTrack::Reserving && self.state.is_asked_for(done, &sku) {
            self.emit(Fact::StockBackordered { done, sku });
        }
    }

    pub(super) fn backorder_served(&mut self, done: u16, sku: String) {
        let waits = matches!(self.state.stock, StockTrack::Reserving | StockTrack::Waiting);
        if !waits || !self.state.is_asked_for(done, &sku) {
            return;
        }
        self.emit(Fact::BackorderServed { done, sku });
        match self.state.stock {
            StockTrack::Reserving => self.reserve_from(done + 1),
            _ => self.begin_payment(),
        }
    }

    /// A customer who has to confirm the payment may never do so, and a timer then sends `due`. All other payments end by
    /// themselves.
    pub(super) fn await_customer(&mut self, due: &Command) {
        if self.state.payment != PaymentTrack::Authorizing {
            return;
        }
        self.emit(Fact::PaymentActionRequired);
        if let (Some(until_ms), Some(details)) = (self.state.held_until_ms(), self.details()) {
            // A payment that has waited for the gateway must not have used up its customer's time.
            let ttl_ms = details.reserved_until_ms.saturating_sub(details.created_at_ms);
            let at_ms = until_ms.max(self.context.now_ms.saturating_add(ttl_ms - ttl_ms / 10));
            self.effect(Effect::schedule::<Order>(DUE_TIMER, at_ms, due));
        }
    }

    /// The payment answers with `ReservationDue` if the customer has not confirmed it.
    pub(super) fn confirmation_due(&mut self) {
        if self.state.payment == PaymentTrack::RequiresAction {
            self.tell_payment(&payment::Command::ConfirmationDue);
        }
    }

    pub(super) fn payment_processing(&mut self) {
        if self.state.payment == PaymentTrack::RequiresAction {
            self.emit(Fact::PaymentProcessing);
        }
    }

    pub(super) fn reservation_due(&mut self) {
        if self.state.payment == PaymentTrack::RequiresAction {
            self.give_up(Ending::expired("the order was not paid in time"));
        }
    }
}

impl OrderState {
    /// Every leg is held.
    pub(super) fn reserved(&mut self, now_ms: u64) {
        self.stock = StockTrack::Held;
        self.mark_all(ReservationStatus::Held);
        if matches!(self.status, Status::Pending | Status::Backordered) && self.ending.is_none() {
            self.status = Status::Reserved;
            self.payment = PaymentTrack::Authorizing;
            let time = self.details.as_ref().filter(|details| details.backorder);
            let ttl_ms = time.map(|details| details.reserved_until_ms.saturating_sub(details.created_at_ms));
            self.due_ms = ttl_ms.map(|ttl_ms| now_ms.saturating_add(ttl_ms));
        }
    }

    pub(super) fn leg_waits(&mut self, done: usize) {
        self.stock = StockTrack::Waiting;
        self.mark_held(done);
        if let Some(leg) = self.reservations.get_mut(done) {
            leg.status = ReservationStatus::Backordered;
        }
        if self.status == Status::Pending && self.ending.is_none() {
            self.status = Status::Backordered;
        }
    }

    pub(super) fn lines_wait(&mut self, skus: &[String]) {
        for leg in &mut self.reservations {
            let waits = skus.binary_search(&leg.sku).is_ok();
            leg.status = if waits { ReservationStatus::Backordered } else { ReservationStatus::Held };
        }
    }

    pub(super) fn leg_served(&mut self, done: usize, now_ms: u64) {
        for (at, leg) in self.reservations.iter_mut().enumerate().take(done + 1) {
            if at == done || leg.status != ReservationStatus::Backordered {
                leg.status = ReservationStatus::Held;
            }
        }
        let has_leg = |status| self.stocked().iter().any(|leg| leg.status == status);
        if has_leg(ReservationStatus::Backordered) {
            self.stock = StockTrack::Waiting;
        } else if !has_leg(ReservationStatus::Requested) {
            self.reserved(now_ms);
        } else if self.ending.is_some() {
            // The order is being unwound: the legs that it holds are returned.
            self.stock = StockTrack::Held;
        } else {
            self.stock = StockTrack::Reserving;
        }
    }

    /// The time until which the order waits for its customer to confirm the payment; `None` while it waits for stock.
    pub(super) fn held_until_ms(&self) -> Option<u64> {
        let details = self.details.as_ref()?;
        if details.backorder { self.due_ms } else { Some(details.reserved_until_ms) }
    }

    /// True if this is the leg after the first `done` legs, and it is neither held nor released.
    fn is_asked_for(&self, done: u16, sku: &str) -> bool {
        let leg = self.reservations.get(usize::from(done)).filter(|leg| leg.sku == sku);
        leg.is_some_and(|leg| matches!(leg.status, ReservationStatus::Requested | ReservationStatus::Backordered))
    }

    pub(super) fn mark_held(&mut self, legs: usize) {
        self.reservations.iter_mut().take(legs).for_each(|leg| leg.status = ReservationStatus::Held);
    }
}
