//! Lets orders, payments and reservations go on that were in the middle of a step that no longer exists.
//!
//! ```text
//! format 1   reserve ─▶ authorize ─▶ commit, SKU after SKU ─▶ capture       reservations at a stock run out
//! now        reserve ─▶ authorize and capture ─▶ commit
//! ```
//!
//! The commands of the old steps are dropped. The states show what is left to do: this module appends those events and
//! adds their effects.
//!
//! NO-SECOND-CHARGE: a payment that has begun ends in two operations, under the keys and with the requests of format 1.
//! Its events have the time of the backup, so an operation is only looked up if the gateway may have forgotten its key.

use super::{fold, text, write};
use crate::stored::format_1::{Data, Pending, rows::queued};
use quorate_entity::{Entity, EntityKey, Retry, Task, decode_event};
use quorate_runtime::replica::backup::rows::{Delivery, Outgoing};
use quorate_shop::{
    Order, Payment, Reservation, Stock,
    gateway::{
        messages as gateway,
        messages::{GatewayRequest, Operation},
    },
    order::{self, Ending, Fact, Reason, StockTrack},
    payment, reservation,
    stock::{self, Owner},
    webhooks::announcement::{Announcement, Notice},
};
use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

/// The policy of gateway jobs in format 1.
const RETRY: Retry = Retry { attempts_max: 8, backoff_min_ms: 100, backoff_max_ms: 10_000, attempt_timeout_ms: 10_000 };

/// The reservations that ran out at a stock: the owner and the SKU.
type Expired = BTreeSet<(Owner, String)>;

pub(super) fn all(data: &mut Data, too_late: &HashMap<String, u16>) -> Result<(), String> {
    let mut expired = Expired::new();
    for (key, history) in data.histories.iter().filter(|(key, _)| &*key.entity_type == Stock::TYPE) {
        for (_, event) in &history.events {
            if let stock::Event::Expired { owners } = decode_event::<Stock>(event).map_err(text)? {
                expired.extend(owners.into_iter().map(|owner| (owner, key.id.to_string())));
            }
        }
    }
    for key in data.histories.keys().cloned().collect::<Vec<_>>() {
        let resumed = match &*key.entity_type {
            Order::TYPE => resume_order(data, &key, &expired, too_late.get(&*key.id).copied()),
            Payment::TYPE => resume_authorization(data, &key),
            Reservation::TYPE => resume_reservation(data, &key),
            _ => Ok(()),
        };
        resumed.map_err(|why| format!("{key}: {why}"))?;
    }
    Ok(())
}

fn resume_order(data: &mut Data, key: &EntityKey, expired: &Expired, too_late: Option<u16>) -> Result<(), String> {
    let (order, owner) = (data.state::<Order>(key)?, Owner::order(&key.id));
    let payment_key = key_of::<Payment>(&order::payment_id(&key.id));
    let payment = data.state::<Payment>(&payment_key)?;
    let skus: Vec<_> = order.reservations.iter().map(|leg| leg.sku.clone()).collect();
    let lost = skus.iter().position(|sku| expired.contains(&(owner.clone(), sku.clone())));
    let ran_out = || ending(order::Status::Expired, "reservation-expired", "a reservation ran out");

    let mut facts = Vec::new();
    // Format 1 left this track as soon as its commits were answered.
    let is_committing = order.stock == StockTrack::Held && data.has::<Order>(key, is_authorization)?;
    if is_committing {
        // The commits went in the order of the SKUs, and ended at the first reservation that had run out.
        for sku in &skus[..lost.unwrap_or(skus.len())] {
            data.tell::<Stock>(key, sku, stock::Command::Commit(owner.clone()))?;
        }
        facts.push(lost.map_or(Fact::StockCommitted, |done| Fact::CommitRefused { done: done as u16 }));
    }
    if let Some(done) = too_late.filter(|_| order.stock == StockTrack::Reserving) {
        facts.push(Fact::StockRefused { done, ending: ran_out() });
    } else if order.ending.is_none() && lost.is_some() {
        facts.push(Fact::CompensationStarted { ending: ran_out() });
    } else if order.ending.is_none() && payment.captures_declined > 0 {
        let reason = payment.reason.unwrap_or_default();
        let ending = ending(order::Status::Cancelled, "capture-declined", &reason);
        facts.extend([Fact::CaptureDeclined { reason }, Fact::CompensationStarted { ending }]);
    } else if order.ending.is_none() && payment.status == payment::Status::Authorized {
        capture(data, &payment_key, payment)?;
    }

    if !facts.is_empty() {
        // This command changes nothing by itself. Like any other, it lets an order with an ending take its next steps.
        data.tell::<Order>(key, &key.id, order::Command::ReservationDue)?;
    }
    for fact in facts {
        let announced = matches!(fact, Fact::CompensationStarted { .. }).then_some("order.compensating");
        data.append(key, fact, announced)?;
    }
    Ok(())
}

fn is_authorization(event: &order::Event) -> bool {
    event.fact == Fact::PaymentAuthorized
}

/// Begins the capture that the order had not asked for yet.
fn capture(data: &mut Data, key: &EntityKey, payment: payment::State) -> Result<(), String> {
    let request = GatewayRequest {
        operation: Operation::Capture,
        key: gateway::key(&key.id, Operation::Capture, 1),
        payment_method: payment.payment_method,
        amount: payment.amount.ok_or("its payment has no amount")?,
        capture: false,
        authorization: payment.authorization,
        metadata: Default::default(),
    };
    // The tag names the first capture, in its first round.
    let task = Task { retry: RETRY, ..Task::new(gateway::HANDLER, "capture-1#0", request.encode().map_err(text)?) };
    data.send(key, Delivery::Task(queued(task, data.taken_at_ms)));
    data.append(key, payment::Fact::CaptureRequested, Some("payment.capturing"))
}

fn resume_authorization(data: &mut Data, key: &EntityKey) -> Result<(), String> {
    let payment = data.state::<Payment>(key)?;
    let is_authorizing = payment.in_flight.is_some_and(|in_flight| in_flight.operation == Operation::Authorize);
    if is_authorizing && payment.capture_at_once {
        data.append(key, payment::Fact::CaptureDeferred, None)?;
    }
    Ok(())
}

fn resume_reservation(data: &mut Data, key: &EntityKey) -> Result<(), String> {
    let state = data.state::<Reservation>(key)?;
    let is_answer = |event: &reservation::Event| event.fact == reservation::Fact::StockCommitted;
    if state.status == reservation::Status::Committed && !data.has::<Reservation>(key, is_answer)? {
        for leg in &state.items {
            data.tell::<Stock>(key, &leg.sku, stock::Command::Commit(Owner::reservation(&key.id)))?;
        }
    }
    Ok(())
}

impl Data {
    fn state<E: Entity>(&self, key: &EntityKey) -> Result<E::State, String> {
        fold::<E>(self.histories.get(key).map_or(&[], |history| &history.events))
    }

    fn has<E: Entity>(&self, key: &EntityKey, is_meant: impl Fn(&E::Event) -> bool) -> Result<bool, String> {
        let events = self.histories.get(key).into_iter().flat_map(|history| &history.events);
        let events: Result<Vec<_>, _> = events.map(|(_, event)| decode_event::<E>(event)).collect();
        Ok(events.map_err(text)?.iter().any(is_meant))
    }

    /// Appends an event of an order or a payment. `announced` is its type in webhooks, if it has one.
    fn append(&mut self, key: &EntityKey, fact: impl serde::Serialize, announced: Option<&str>) -> Result<(), String> {
        let history = self.histories.entry(key.clone()).or_default();
        history.changed_at_ms = history.changed_at_ms.max(self.taken_at_ms);
        history.events.push((history.changed_at_ms, write((history.changed_at_ms, fact))?));
        let Some(kind) = announced else { return Ok(()) };
        let events = vec![(history.events.len() as u64, kind.to_owned())];
        let notice = Notice { subject_type: key.entity_type.to_string(), subject_id: key.id.to_string(), events };
        self.tell::<Announcement>(key, &format!("{}:{}", key.entity_type, key.id), notice)
    }

    fn tell<E: Entity>(&mut self, from: &EntityKey, id: &str, command: E::Command) -> Result<(), String> {
        self.send(from, Delivery::Tell { to: key_of::<E>(id), command: write(command)? });
        Ok(())
    }

    /// Adds an effect under the next number of the first shard.
    fn send(&mut self, from: &EntityKey, delivery: Delivery) {
        self.heads[0].effects += 1;
        let outgoing = Outgoing { from: from.clone(), delivery, chain: Default::default() };
        self.effects.push(Pending { shard: 0, number: self.heads[0].effects, outgoing, given_up: None });
    }
}

fn key_of<E: Entity>(id: &str) -> EntityKey {
    EntityKey { entity_type: Arc::from(E::TYPE), id: id.into() }
}

fn ending(status: order::Status, code: &str, detail: &str) -> Ending {
    Ending { status, reason: Reason { code: code.to_owned(), detail: detail.to_owned() } }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_entity::{Context, Decision, ShardId, decode_command};
    use quorate_runtime::replica::backup::ShardHead;
    use quorate_shop::order::ReservationStatus;
    use serde_json::json;

    /// An order of three SKUs with these facts. Its reservation of `expired` has run out.
    fn resumed(facts: &[Fact], expired: Option<&str>, too_late: Option<u16>) -> (order::OrderState, Vec<String>) {
        let head = ShardHead { shard: ShardId(0), term: 1, index: 1, effects: 0, timers: 0, origins: vec![] };
        let (mut data, key) = (Data { heads: vec![head], ..Data::default() }, key_of::<Order>("ord_1"));
        let items = ["a", "b", "c"].map(|sku| json!({"sku": sku, "quantity": 1, "unit_price": 1}));
        let body = json!({
            "customer_id": "c", "currency": "USD", "payment_method": "pm", "items": items, "adjustments": [],
            "backorder": false, "contact": order::Contact::default(), "metadata": {},
            "reservation_ttl_ms": order::RESERVATION_TTL_MS,
        });
        let place = order::Command::Place(serde_json::from_value::<order::NewOrder>(body).unwrap().into());
        let context = Context { id: "ord_1", version: 0, now_ms: 1, random: 1 };
        let Decision::Accept { events, .. } = Order::decide(&Default::default(), place, &context) else { panic!() };
        for fact in events.iter().map(|event| &event.fact).chain(facts) {
            data.append(&key, fact, None).unwrap();
        }
        let expired = expired.map(|sku| (Owner::order("ord_1"), sku.to_owned())).into_iter().collect();
        resume_order(&mut data, &key, &expired, too_late).unwrap();

        let (mut state, mut committed) = (data.state::<Order>(&key).unwrap(), Vec::new());
        for pending in &data.effects {
            let Delivery::Tell { to, command } = &pending.outgoing.delivery else { panic!("a capture") };
            if *to == key {
                let decision = Order::decide(&state, decode_command::<Order>(command).unwrap(), &context);
                let Decision::Accept { events, .. } = decision else { panic!("rejected") };
                events.iter().for_each(|event| Order::evolve(&mut state, event));
            } else if &*to.entity_type == Stock::TYPE {
                committed.push(to.id.to_string());
            }
        }
        (state, committed)
    }

    #[test]
    fn commits_are_completed() {
        let (order, committed) = resumed(&[Fact::StockReserved, Fact::PaymentAuthorized], None, None);
        assert_eq!((order.status, order.stock), (order::Status::Authorized, StockTrack::Committed));
        assert_eq!(committed, ["a", "b", "c"]);
    }

    #[test]
    fn commits_end_at_a_reservation_that_ran_out() {
        let (order, committed) = resumed(&[Fact::StockReserved, Fact::PaymentAuthorized], Some("b"), None);
        assert_eq!((order.stock, order.payment), (StockTrack::Undoing, order::PaymentTrack::Reversing));
        let legs: Vec<_> = order.reservations.iter().map(|leg| leg.status).collect();
        assert_eq!(legs, [ReservationStatus::Committed, ReservationStatus::Expired, ReservationStatus::Held]);
        assert_eq!(committed, ["a"]);
    }

    #[test]
    fn order_that_was_cancelled_during_its_commits_gives_its_stock_back() {
        let cancelled = Fact::CompensationStarted { ending: ending(order::Status::Cancelled, "requested", "") };
        let facts = [Fact::StockReserved, Fact::PaymentAuthorized, cancelled, Fact::ReversalStarted];
        assert_eq!(resumed(&facts, None, None).0.stock, StockTrack::Undoing);
    }

    #[test]
    fn order_that_has_not_heard_of_its_expiry_is_not_paid() {
        for (facts, expired, too_late) in
            [(&[][..], Some("a"), None), (&[Fact::StockReserved], Some("c"), None), (&[], None, Some(1))]
        {
            let (order, committed) = resumed(facts, expired, too_late);
            assert_eq!((order.ending.map(|ending| ending.status), committed), (Some(order::Status::Expired), vec![]));
        }
    }
}
