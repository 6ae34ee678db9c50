//! Converts the values of the shop whose shapes have changed. The others are read like those of an app's own types.

mod orders;
mod others;
mod resume;

use super::{Data, History, Recode, Registered};
use quorate_entity::{Entity, EntityKey, Task, Versioned, codec::Error, decode_event, wire};
use quorate_runtime::replica::backup::rows::Kept;
use quorate_shop::{
    Order, Payment, Reservation, Stock, gateway::messages::HANDLER, order, payment, reservation,
    webhooks::delivery::Delivery,
};
use serde::{Serialize, de::DeserializeOwned};
use std::{any::TypeId, collections::HashMap};

/// The version of the stock's events and commands in format 1. The other types had version 1, as all have now.
const STOCK_VERSION: u16 = 2;

struct Shop<'a> {
    registered: Registered<'a>,
    /// The orders to which a stock is about to say that no time is left, with the number of their reserved SKUs.
    too_late: HashMap<String, u16>,
}

pub(super) fn convert(mut registered: Registered<'_>, data: &mut Data) -> Result<(), String> {
    // A program without the shop may have types of its own with these names.
    let order = registered.0.entity_type(Order::TYPE);
    if order.is_none_or(|order| order.rust_type().0 != TypeId::of::<Order>()) {
        return data.recode(&mut registered);
    }
    let mut shop = Shop { registered, too_late: HashMap::new() };
    data.recode(&mut shop)?;
    resume::all(data, &shop.too_late)
}

impl Recode for Shop<'_> {
    fn command(&mut self, to: &EntityKey, command: &Versioned) -> Result<Option<Versioned>, String> {
        match &*to.entity_type {
            Order::TYPE => {
                let old: orders::Command = read(command, 1)?;
                self.too_late.extend(old.too_late().map(|done| (to.id.to_string(), done)));
                old.convert().map(write).transpose()
            }
            Payment::TYPE => read::<others::PaymentCommand>(command, 1)?.convert().map(write).transpose(),
            Stock::TYPE => read::<others::StockCommand>(command, STOCK_VERSION)?.convert().map(write).transpose(),
            Reservation::TYPE => read::<others::ReservationCommand>(command, 1)?.convert()?.map(write).transpose(),
            Delivery::TYPE => write(read::<others::DeliveryCommand>(command, 1)?.convert()).map(Some),
            _ => self.registered.command(to, command),
        }
    }

    fn event(&self, of: &EntityKey, event: &Versioned) -> Result<Versioned, String> {
        match &*of.entity_type {
            Order::TYPE => {
                let (at_ms, fact): (u64, orders::Fact) = read(event, 1)?;
                write(order::Event { at_ms, fact: fact.convert(&of.id) })
            }
            Stock::TYPE => write(read::<others::StockEvent>(event, STOCK_VERSION)?.convert()),
            Reservation::TYPE => {
                let (at_ms, fact): (u64, others::ReservationFact) = read(event, 1)?;
                write(reservation::Event { at_ms, fact: fact.convert()? })
            }
            _ => self.registered.event(of, event),
        }
    }

    /// A reply with a state has the state after its decision. The history gives that state in its present shape.
    fn answer(&self, of: &EntityKey, kept: &Kept, history: Option<&History>) -> Result<Vec<u8>, String> {
        let events = || {
            let events = history.and_then(|history| history.events.get(..usize::try_from(kept.answer.version).ok()?));
            events.ok_or("its events are missing")
        };
        let reply = match (&*of.entity_type, kept.rejected, kept.answer.reply.as_slice()) {
            (Order::TYPE, false, [0, ..]) => write(order::Reply::Order(fold::<Order>(events()?)?.into())),
            (Payment::TYPE, false, [1, ..]) => write(payment::Reply::Payment(fold::<Payment>(events()?)?.into())),
            (Reservation::TYPE, false, [0, ..]) => {
                write(reservation::Reply::Reservation(fold::<Reservation>(events()?)?.into()))
            }
            (Order::TYPE, true, [orders::ILLEGAL_TRANSITION, fields @ ..]) => {
                write(orders::illegal_transition(wire::decode("rejection", fields).map_err(text)?))
            }
            _ => return self.registered.answer(of, kept, history),
        };
        Ok(reply?.bytes)
    }

    fn payload(&self, task: &Task) -> Result<Vec<u8>, String> {
        if task.handler != HANDLER {
            return self.registered.payload(task);
        }
        let request: others::GatewayRequest = wire::decode("gateway request", &task.payload).map_err(text)?;
        request.convert().encode().map_err(text)
    }
}

/// The state after these converted events.
fn fold<E: Entity>(events: &[(u64, Versioned)]) -> Result<E::State, String> {
    let mut state = E::State::default();
    for (_, event) in events {
        E::evolve(&mut state, &decode_event::<E>(event).map_err(text)?);
    }
    Ok(state)
}

fn read<T: DeserializeOwned>(value: &Versioned, known: u16) -> Result<T, String> {
    if value.version != known {
        return Err(format!("it has version {}, which release 0.1.0 did not write", value.version));
    }
    wire::decode("value", &value.bytes).map_err(text)
}

/// Encodes a value of the shop as formats 2 and 3 have it.
fn write(value: impl Serialize) -> Result<Versioned, String> {
    Ok(Versioned { version: 1, bytes: wire::encode("value", &value).map_err(text)? })
}

fn text(error: Error) -> String {
    error.to_string()
}
