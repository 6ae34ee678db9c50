//! Converts a backup of format 1 (release 0.1.0) to the present format. A restore calls it once, before it changes
//! anything.
//!
//! ```text
//! pairs ─▶ read ─▶ Data ─▶ recode each value ─▶ shop: resume payments ─▶ write ─▶ pairs
//! ```
//!
//! - Every event keeps its number, so versions, ETags and the positions of webhooks stay valid.
//! - Every job keeps its idempotency key, and every gateway operation its key and its request.
//! - A value that cannot be carried over is an error that names it.
//!
//! Format 1 encoded every value in bincode. The values of an app's own types are decoded as that and encoded in the
//! type's present codec, so the running system never has to guess a codec.

mod rows;
#[cfg(feature = "shop")]
mod shop;

use quorate_entity::{EntityKey, Task, Versioned, codec::format_1::Value};
use quorate_runtime::replica::{
    Registry,
    backup::{
        ShardHead, Unpacked,
        rows::{Delivery, Kept, Outgoing, Timer},
    },
};
use std::collections::BTreeMap;

/// The rows of a backup. The values of entity types and jobs in them are bytes.
#[derive(Default)]
struct Data {
    taken_at_ms: u64,
    heads: Vec<ShardHead>,
    histories: BTreeMap<EntityKey, History>,
    answers: Vec<(EntityKey, Kept)>,
    timers: Vec<Due>,
    /// Effects that no receiver has yet, and dead letters.
    effects: Vec<Pending>,
}

#[derive(Default)]
struct History {
    /// Each with its time.
    events: Vec<(u64, Versioned)>,
    changed_at_ms: u64,
}

struct Due {
    shard: usize,
    number: u64,
    at_ms: u64,
    timer: Timer,
}

struct Pending {
    shard: usize,
    number: u64,
    outgoing: Outgoing,
    /// For a dead letter: its error, and the time at which it was given up.
    given_up: Option<(String, u64)>,
}

/// Converts the values of entity types and jobs.
trait Recode {
    /// `None` drops a command that the present entity type has no use for.
    fn command(&mut self, to: &EntityKey, command: &Versioned) -> Result<Option<Versioned>, String>;
    fn event(&self, of: &EntityKey, event: &Versioned) -> Result<Versioned, String>;
    /// `history` is already converted.
    fn answer(&self, of: &EntityKey, kept: &Kept, history: Option<&History>) -> Result<Vec<u8>, String>;
    fn payload(&self, task: &Task) -> Result<Vec<u8>, String>;
}

pub(crate) fn convert(registry: &Registry, backup: Unpacked) -> Result<Unpacked, String> {
    let mut data = rows::read(backup)?;
    #[cfg(feature = "shop")]
    shop::convert(Registered(registry), &mut data)?;
    #[cfg(not(feature = "shop"))]
    data.recode(&mut Registered(registry))?;
    rows::write(data).map_err(|error| error.to_string())
}

impl Data {
    fn recode(&mut self, types: &mut impl Recode) -> Result<(), String> {
        for (entity, history) in &mut self.histories {
            for (number, (_, event)) in (1_u64..).zip(&mut history.events) {
                *event = types.event(entity, event).map_err(|why| format!("event {number} of {entity}: {why}"))?;
            }
        }
        for (entity, kept) in &mut self.answers {
            let reply = types.answer(entity, kept, self.histories.get(entity));
            let key = &kept.answer.idempotency_key;
            kept.answer.reply = reply.map_err(|why| format!("the reply of {entity} to the key `{key}`: {why}"))?;
        }
        for mut due in std::mem::take(&mut self.timers) {
            let Timer { entity, name, command, .. } = &due.timer;
            let command = types.command(entity, command).map_err(|why| format!("timer `{name}` of {entity}: {why}"))?;
            if let Some(command) = command {
                due.timer.command = command;
                self.timers.push(due);
            }
        }
        for mut pending in std::mem::take(&mut self.effects) {
            let kind = if pending.given_up.is_some() { "dead letter" } else { "effect" };
            let named =
                |why| format!("{kind} {}_{} of {}: {why}", pending.shard, pending.number, pending.outgoing.from);
            match &mut pending.outgoing.delivery {
                Delivery::Task(queued) => queued.task.payload = types.payload(&queued.task).map_err(named)?,
                Delivery::Tell { to, command } => match types.command(to, command).map_err(named)? {
                    Some(converted) => *command = converted,
                    None => continue,
                },
                // Format 1 has no asks.
                Delivery::Ask { .. } | Delivery::Gathering(_) => {}
            }
            self.effects.push(pending);
        }
        Ok(())
    }
}

/// The types of this program, for values whose shape is still the same.
struct Registered<'a>(&'a Registry);

impl Registered<'_> {
    fn value(&self, of: &EntityKey, value: Value, bytes: &[u8]) -> Result<Versioned, String> {
        let name = &of.entity_type;
        let unknown = || format!("this program has no entity type `{name}`; restore with a program that registers it");
        self.0.entity_type(name).ok_or_else(unknown)?.recode(value, bytes).map_err(|error| error.to_string())
    }
}

impl Recode for Registered<'_> {
    fn command(&mut self, to: &EntityKey, command: &Versioned) -> Result<Option<Versioned>, String> {
        self.value(to, Value::Command(command.version), &command.bytes).map(Some)
    }

    fn event(&self, of: &EntityKey, event: &Versioned) -> Result<Versioned, String> {
        self.value(of, Value::Event(event.version), &event.bytes)
    }

    fn answer(&self, of: &EntityKey, kept: &Kept, _: Option<&History>) -> Result<Vec<u8>, String> {
        let value = if kept.rejected { Value::Rejection } else { Value::Reply };
        Ok(self.value(of, value, &kept.answer.reply)?.bytes)
    }

    fn payload(&self, task: &Task) -> Result<Vec<u8>, String> {
        let name = &task.handler;
        let unknown = || format!("this program has no task handler `{name}`; restore with a program that registers it");
        self.0.recode_payload(name).ok_or_else(unknown)?(&task.payload).map_err(|error| error.to_string())
    }
}
