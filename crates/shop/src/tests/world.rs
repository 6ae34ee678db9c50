//! The shop in a world of the test kit, with a card gateway. The tests choose the order of messages themselves, and
//! also let tells overtake each other, except for an owner's steps at one stock. Every event is checked against the transition tables and CONSERVATION.

use super::gateway::{Balance, Gateway, Mood};
use crate::{
    gateway::messages::GatewayRequest,
    order::{self, Order, payment_id},
    payment::{self, Payment},
    reservation::{self, Reservation},
    stock::{self, Stock},
    stored::reserving::batch::Batch,
};
use quorate_entity::Entity;
use quorate_testing::{self as kit, Message};
use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

pub const START_MS: u64 = kit::World::START_MS;

pub struct World {
    pub kit: kit::World,
    pub gateway: Gateway,
    /// Per SKU: the sum of all changes by people.
    pub supplied: BTreeMap<String, i64>,
    /// The SKUs that were ever removed.
    pub removed: BTreeSet<String>,
}

impl World {
    pub fn new() -> Self {
        let kit = kit::World::new(0)
            .skew_clocks(Duration::from_millis(400))
            .entity::<Batch>()
            .check_events::<Order>(check_order)
            .check_events::<Stock>(check_stock)
            .check_events::<Reservation>(check_reservation)
            .check_events::<Payment>(check_payment);
        Self { kit, gateway: Gateway::default(), supplied: BTreeMap::new(), removed: BTreeSet::new() }
    }

    /// Makes it a cluster with a member of 0.1.5, where orders and reservations use chains and batches.
    pub fn without_asks(mut self) -> Self {
        self.kit.store_asks(false);
        self
    }

    /// Sends a command, which the runtime must not refuse.
    pub fn ask<E: Entity<Command: Clone>>(&mut self, id: &str, command: &E::Command) -> Result<E::Reply, E::Rejection> {
        let answer = self.kit.ask::<E>(id, command.clone());
        answer.map_err(|error| error.rejection().cloned().unwrap_or_else(|| panic!("{id}: {error:?}")))
    }

    /// Delivers one message, or the step that it must not overtake. `mood` is the gateway's behaviour for a job.
    pub fn deliver(&mut self, at: usize, mood: Mood) {
        let messages = self.kit.messages();
        let is_earlier_step = |earlier: &Message| {
            (earlier.sender(), earlier.receiver()) == (messages[at].sender(), messages[at].receiver())
                && matches!(earlier.command::<Stock>(), Some(stock::Command::Step { .. }))
        };
        let at = messages[..at].iter().position(is_earlier_step).unwrap_or(at);
        let message = self.kit.messages_mut().remove(at);
        let Some(task) = message.task() else {
            self.kit.deliver(message);
            let rejections = self.kit.rejections();
            return assert!(rejections.is_empty(), "entities never reject each other's commands: {rejections:?}");
        };
        let response = self.gateway.run(&GatewayRequest::decode(&task.payload).expect("decodes"), mood);
        let waiting = self.kit.messages().len();
        self.kit.finish_task(message, response.map(|response| response.encode().expect("encodes")));
        assert_eq!(self.kit.messages().len(), waiting + 1, "a payment wants to know each outcome");
    }

    /// Delivers a copy of one message later, as a network may do. Only for messages whose receiver
    /// guarantees that a copy changes nothing. All other messages take effect once because of the
    /// runtime; docs/shop/shop.md says what relies on that.
    pub fn repeat(&mut self, at: usize) {
        let message = self.kit.messages()[at].clone();
        let is_restock = matches!(message.command::<Stock>(), Some(stock::Command::Restock(_)));
        let is_news = message.command::<Order>().is_some_and(|command| {
            !matches!(command, order::Command::AskStocks | order::Command::AskStocksExclusively)
        });
        if is_restock || is_news || message.command::<Payment>().is_some() {
            self.kit.messages_mut().push(message);
        }
    }

    /// Moves the clock, and turns timers that are due into messages, which nothing cancels any more.
    pub fn advance(&mut self, by_ms: u64) {
        self.kit.skip(Duration::from_millis(by_ms));
        let now_ms = self.kit.now_ms();
        let mut due: Vec<_> = self.kit.timers_mut().extract_if(.., |timer| timer.due_ms() <= now_ms).collect();
        due.sort_by(|a, b| a.sender().cmp(b.sender()));
        self.kit.messages_mut().extend(due);
    }

    /// Delivers messages, oldest first, until none is left. Does not fire timers.
    pub fn settle(&mut self, mood: Mood) {
        for _ in 0..100_000 {
            if self.kit.messages().is_empty() {
                return;
            }
            self.deliver(0, mood);
        }
        panic!("the mail never ends");
    }

    /// Delivers all messages, then moves the time from timer to timer until nothing is left to do.
    pub fn run_to_the_end(&mut self) {
        for _ in 0..10_000 {
            self.settle(Mood::Approve);
            let Some(next_ms) = self.kit.timers().iter().map(Message::due_ms).min() else { return };
            self.advance(next_ms.saturating_sub(self.kit.now_ms()));
        }
        panic!("timers never end");
    }

    pub fn put_stock(&mut self, sku: &str, on_hand: u64) -> Result<stock::Reply, stock::Rejection> {
        self.supply(sku, &stock::Command::Put { on_hand, backorder_limit: 0 })
    }

    /// Sends a change by people, and keeps a separate record of it.
    pub fn supply(&mut self, sku: &str, command: &stock::Command) -> Result<stock::Reply, stock::Rejection> {
        let on_hand = |world: &World| world.kit.state::<Stock>(sku).levels.on_hand as i64;
        let before = on_hand(self);
        let reply = self.ask::<Stock>(sku, command)?;
        *self.supplied.entry(sku.into()).or_default() += on_hand(self) - before;
        if *command == stock::Command::Remove {
            self.removed.insert(sku.into());
        }
        Ok(reply)
    }

    pub fn order(&self, id: &str) -> &order::OrderState {
        self.kit.states::<Order>()[id]
    }

    pub fn payment_of(&self, order_id: &str) -> &payment::State {
        self.kit.states::<Payment>()[payment_id(order_id).as_str()]
    }

    pub fn reservation(&self, id: &str) -> &reservation::State {
        self.kit.states::<Reservation>()[id]
    }

    pub fn levels(&self, sku: &str) -> stock::Levels {
        self.kit.states::<Stock>()[sku].levels
    }

    pub fn balance(&self, order_id: &str) -> Balance {
        self.gateway.balance(&payment_id(order_id))
    }

    /// Checks everything that must hold once nothing is in progress.
    pub fn verdict(&self) -> Result<(), String> {
        let mut taken: BTreeMap<Cow<str>, u64> = BTreeMap::new();
        let mut returned: BTreeMap<Cow<str>, u64> = BTreeMap::new();
        for (id, state) in self.kit.states::<Order>() {
            self.order_verdict(id, state)?;
            let stocked = state.stocked().len();
            for (at, (leg, count)) in state.reservations[..stocked].iter().zip(state.counts()).enumerate() {
                let sku = stock::sku::entity_id(&leg.sku);
                let restocked =
                    state.shipping.returns.iter().filter(|back| back.restocked).flat_map(|back| &back.lines);
                let back: u32 = restocked.filter(|line| usize::from(line.leg) == at).map(|line| line.quantity).sum();
                // Units that were cancelled before the whole order was stay in `committed` and `returned`.
                let is_sold = leg.status == order::ReservationStatus::Committed;
                let sold = if is_sold { leg.quantity } else { count.cancelled };
                *taken.entry(sku.clone()).or_default() += u64::from(sold);
                *returned.entry(sku).or_default() += u64::from(back);
            }
        }
        for (id, state) in self.kit.states::<Reservation>().into_iter().filter(|(_, state)| state.exists()) {
            let ended = state.status.allowed().is_empty() && state.is_settled();
            ensure(ended, || format!("{id} never ended: {state:?}"))?;
            for leg in state.items.iter().filter(|_| state.stock == reservation::StockTrack::Committed) {
                *taken.entry(stock::sku::entity_id(&leg.sku)).or_default() += u64::from(leg.quantity);
            }
        }
        for (sku, state) in self.kit.states::<Stock>() {
            let levels = state.levels;
            let taken = taken.get(sku).copied().unwrap_or(0);
            let returned = returned.get(sku).copied().unwrap_or(0);
            let supplied = self.supplied.get(sku).copied().unwrap_or(0);
            ensure(state.open.is_empty() && levels.reserved == 0, || format!("{sku} stays reserved"))?;
            ensure(state.waiting.is_empty(), || format!("someone waits for {sku} for ever"))?;
            let is_settled = state.shelf.claims.is_empty() && state.shelf.tentative_owners() == 0;
            ensure(is_settled, || format!("{sku} stays contested: {:?}", state.shelf))?;
            // A removal sets these two counters back.
            if !self.removed.contains(sku) {
                ensure(levels.committed == taken, || format!("{sku}: {levels:?}, orders took {taken}"))?;
                ensure(levels.returned == returned, || format!("{sku}: {levels:?}, customers sent {returned} back"))?;
            }
            let expected = supplied + returned as i64 - taken as i64;
            ensure(levels.on_hand as i64 == expected, || format!("{sku}: {levels:?}, supplied {supplied}"))?;
        }
        self.kit.check_histories();
        self.payment_verdicts()
    }

    /// Every payment has ended, and the gateway's record agrees to the unit.
    fn payment_verdicts(&self) -> Result<(), String> {
        use payment::Status::{Authorized, Captured};
        for (id, state) in self.kit.states::<Payment>() {
            let under_way = state.in_flight.is_some() || state.refunds.pending_amount() > 0;
            ensure(!under_way, || format!("{id} never ended: {state:?}"))?;
            let amount = state.amount.map_or(0, |amount| amount.amount());
            let held = if state.status == Authorized { amount } else { 0 };
            let expected = Balance { held, captured: state.captured, refunded: state.refunded };
            let found = self.gateway.balance(id);
            ensure(found == expected, || format!("{id}: {expected:?} here, {found:?} at the gateway"))?;
            ensure(state.captured == 0 || state.status == Captured, || format!("{id}: {state:?}"))?;
        }
        Ok(())
    }

    fn order_verdict(&self, id: &str, state: &order::OrderState) -> Result<(), String> {
        use order::Status::*;
        let total = state.details.as_ref().map_or(0, |details| details.total.amount());
        let money = self.balance(id);
        let kept = money.captured - money.refunded;
        match state.status {
            Confirmed | PartiallyFulfilled | Fulfilled | PartiallyReturned | Returned => {
                let backs = &state.shipping.returns;
                let done = !state.is_restocking() && backs.iter().all(|back| back.refund == order::Refund::Succeeded);
                ensure(done, || format!("{id}: a return never ended: {backs:?}"))?;
                let owed = total - state.shipping.refunds();
                ensure(kept == owed && money.held == 0, || format!("{id} is {}: {money:?}", state.status))
            }
            Rejected | Cancelled | Expired => {
                ensure(kept == 0 && money.held == 0, || format!("{id} is {}: {money:?}", state.status))
            }
            other => Err(format!("{id} never ended: it is {other}")),
        }
    }
}

fn check_order(before: &order::OrderState, event: &order::Event, after: &order::OrderState) {
    use order::Fact::{AttentionNeeded, CompensationStarted, Fulfilled, FulfillmentUndone, ReversalFailed};
    let (from, to) = (before.status, after.status);
    let is_allowed = match event.fact {
        // The gateway can reopen an order that has ended.
        ReversalFailed { .. } | AttentionNeeded { .. } => {
            before.ending.is_some() && to == order::Status::NeedsAttention
        }
        // An order that needs attention can be shipped or cancelled.
        Fulfilled { .. } | CompensationStarted { .. } => from.may_become(to),
        FulfillmentUndone { .. } => matches!(to, order::Status::Confirmed | order::Status::PartiallyFulfilled),
        _ => before.next().contains(&to),
    };
    // A cancellation with a fee does not unwind the order, and a refund can interrupt it like any paid order.
    let has_fee = after.ending.is_none()
        && after.reservations.iter().zip(after.counts()).all(|(leg, count)| count.cancelled == leg.quantity);
    let is_allowed = is_allowed || has_fee && matches!(to, order::Status::Cancelled | order::Status::NeedsAttention);
    assert!(from == to || is_allowed, "no transition from {from} to {to}");
    super::parcels::check(after);
    check_laws::<Order>(after);
}

fn check_stock(_: &stock::State, _: &stock::Event, after: &stock::State) {
    assert_eq!(after.check(), Ok(()), "not conserved: {after:?}");
    check_laws::<Stock>(after);
}

fn check_reservation(before: &reservation::State, _: &reservation::Event, after: &reservation::State) {
    let (from, to) = (before.status, after.status);
    assert!(from == to || from.may_become(to), "no transition from {from} to {to}");
    check_laws::<Reservation>(after);
}

fn check_payment(before: &payment::State, _: &payment::Event, after: &payment::State) {
    let (from, to) = (before.status, after.status);
    assert!(from == to || from.may_become(to), "no transition from {from} to {to}");
    let authorized = after.amount.map_or(0, |amount| amount.amount());
    let refunds = after.refunded + after.refunds.pending_amount();
    assert!(refunds <= after.captured && after.captured <= authorized, "{after:?}");
    check_laws::<Payment>(after);
}

/// The kit checks the laws after each decision. The shop's also hold between the events of one decision.
fn check_laws<E: Entity>(state: &E::State) {
    assert_eq!(E::check(state), Ok(()), "each {} obeys its own laws", E::TYPE);
}

fn ensure(holds: bool, otherwise: impl FnOnce() -> String) -> Result<(), String> {
    if holds { Ok(()) } else { Err(otherwise()) }
}
