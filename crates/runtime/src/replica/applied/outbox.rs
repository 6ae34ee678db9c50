//! The effects that wait for delivery.

use crate::{
    replica::rows::{RowKind, decode, encode_in_buffer, keys, overlay::Overlay},
    request::{AskPlace, CausalChain},
};
use foldhash::HashMap;
use quorate_entity::{__private::invariant, AskOutcome, EntityKey, Replies, Task, Versioned};
use quorate_storage::Error;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Deref,
};

/// An effect that waits for delivery.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outgoing {
    /// The entity that requested the effect.
    pub from: EntityKey,
    /// The command or the job to deliver.
    pub delivery: Delivery,
    /// The causal chain that the effect belongs to.
    pub chain: CausalChain,
}

/// The contents of an effect in the outbox.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Delivery {
    /// A command to an entity.
    Tell {
        /// The receiver.
        to: EntityKey,
        /// The encoded command.
        command: Versioned,
    },
    /// A job for a handler.
    Task(QueuedTask),
    /// A tell whose reply goes to a gathering.
    Ask {
        /// The receiver.
        to: EntityKey,
        /// The encoded command.
        command: Versioned,
        /// The place of its reply.
        place: AskPlace,
    },
    /// The replies that the sender gets once it has all of them.
    Gathering(Gathering),
}

/// The outcomes of the asks of one `Effect::Ask`, as far as they are known.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gathering {
    /// The sender's name for the asks.
    pub tag: String,
    /// The type of the receivers.
    pub entity_type: String,
    /// One for each ask.
    pub outcomes: Vec<Option<AskOutcome>>,
}

/// A job and its progress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueuedTask {
    /// The job as the entity requested it.
    pub task: Task,
    /// The number under which the job was first requested, if it was a dead letter since and has a new one. The
    /// handler's idempotency key contains the first number, so the key never changes.
    pub first_number: Option<u64>,
    /// The time of the request or of the operator's retry, in milliseconds since the epoch.
    pub queued_at_ms: u64,
    /// The time at which the job is given up, in milliseconds since the epoch; `None` if it has no deadline.
    pub deadline_ms: Option<u64>,
    /// Number of failed attempts.
    pub attempts: u32,
    /// Earliest time of the next attempt.
    pub next_at_ms: u64,
    /// The error of the last failed attempt; `None` if none has failed.
    pub last_error: Option<String>,
}

/// The effects by their numbers. Others read them as a map. Only this module changes them, so the other fields agree.
#[derive(Default)]
pub struct Outbox {
    effects: BTreeMap<u64, Outgoing>,
    /// The rows of effects up to this number are written. The others follow at the end of the log entry, so that an effect
    /// that is delivered in the entry of its cause needs no row.
    written: u64,
    /// The gatherings that have got outcomes since their rows were written.
    answered: BTreeSet<u64>,
    /// Number of effects, by the root of their causal chain.
    by_root: HashMap<u32, usize>,
    /// The lowest number of a tell.
    first_tell: Option<u64>,
    /// Size of the commands and of the jobs' inputs.
    payload_bytes: usize,
}

impl Delivery {
    /// The receiver and the command of a tell or an ask.
    pub fn tell(&self) -> Option<(&EntityKey, &Versioned)> {
        match self {
            Self::Tell { to, command } | Self::Ask { to, command, .. } => Some((to, command)),
            Self::Task(_) | Self::Gathering(_) => None,
        }
    }

    /// The place of the reply to an ask.
    pub fn ask_place(&self) -> Option<AskPlace> {
        if let Self::Ask { place, .. } = self { Some(*place) } else { None }
    }

    fn payload_bytes(&self) -> usize {
        match self {
            Self::Tell { command, .. } | Self::Ask { command, .. } => command.bytes.len(),
            Self::Task(queued) => queued.task.payload.len(),
            Self::Gathering(gathering) => gathering.outcomes.iter().flatten().map(AskOutcome::bytes).sum(),
        }
    }
}

impl Gathering {
    /// A gathering for `count` asks, without outcomes.
    pub fn new(tag: String, entity_type: String, count: u16) -> Self {
        Self { tag, entity_type, outcomes: vec![None; count.into()] }
    }

    /// Number of asks without an outcome.
    pub fn missing(&self) -> usize {
        self.outcomes.iter().filter(|outcome| outcome.is_none()).count()
    }

    /// Gives an ask its outcome. Returns `false` if it has one already.
    pub fn fill(&mut self, index: usize, outcome: AskOutcome) -> bool {
        let empty = self.outcomes.get_mut(index).filter(|known| known.is_none());
        empty.map(|empty| *empty = Some(outcome)).is_some()
    }

    /// The replies for the sender. Call it when no outcome is missing.
    pub fn into_replies(self) -> Replies {
        let outcomes = self.outcomes.into_iter().flatten().collect();
        Replies { tag: self.tag, entity_type: self.entity_type, outcomes }
    }
}

impl QueuedTask {
    pub(super) fn new(task: Task, queued_at_ms: u64) -> Self {
        let (attempts, next_at_ms) = (0, 0);
        Self { task, first_number: None, queued_at_ms, deadline_ms: None, attempts, next_at_ms, last_error: None }
    }
}

impl Deref for Outbox {
    type Target = BTreeMap<u64, Outgoing>;

    fn deref(&self) -> &Self::Target {
        &self.effects
    }
}

impl Outbox {
    /// `last_number` is the last number that the shard has given to an effect.
    pub(super) fn load(rows: &Overlay, last_number: u64) -> Result<Self, Error> {
        let mut outbox = Self::default();
        for (key, value) in rows.scan_all(RowKind::Outbox)? {
            if let Some(number) = keys::parse_number(&key) {
                outbox.insert(number, decode(&value)?);
            }
        }
        // While a backup is being restored, there are rows with higher numbers.
        let last = outbox.effects.last_key_value().map_or(0, |(last, _)| *last);
        outbox.written = last.max(last_number);
        Ok(outbox)
    }

    pub(super) fn first_tell(&self) -> Option<u64> {
        self.first_tell
    }

    /// Writes the outbox rows of new effects, and of gatherings with new outcomes.
    pub(super) fn write(&mut self, rows: &mut Overlay, last_number: u64) -> Result<(), Error> {
        while let Some(number) = self.answered.pop_first() {
            if let Some(gathering) = self.effects.get(&number) {
                rows.replicated().put(keys::outbox(number), encode_in_buffer(gathering)?);
            }
        }
        for (number, outgoing) in self.effects.range(self.written + 1..) {
            rows.replicated().put_new(keys::outbox(*number), encode_in_buffer(outgoing)?);
        }
        self.written = self.written.max(last_number);
        Ok(())
    }

    pub(super) fn insert(&mut self, number: u64, outgoing: Outgoing) {
        *self.by_root.entry(outgoing.chain.root).or_default() += 1;
        if outgoing.delivery.tell().is_some() {
            self.first_tell = Some(self.first_tell.map_or(number, |first| first.min(number)));
        }
        self.payload_bytes += outgoing.delivery.payload_bytes();
        let replaced = self.effects.insert(number, outgoing);
        invariant!(replaced.is_none(), "NUMBERS-GO-ON: two effects have the number {number}");
    }

    pub(super) fn remove(&mut self, rows: &mut Overlay, number: u64) {
        let Some(outgoing) = self.effects.remove(&number) else { return };
        self.payload_bytes -= outgoing.delivery.payload_bytes();
        if self.first_tell == Some(number) {
            // Numbers only rise, so this search passes each job at most once.
            let next = self.effects.range(number..).find(|(_, later)| later.delivery.tell().is_some());
            self.first_tell = next.map(|(number, _)| *number);
        }
        if number <= self.written {
            rows.replicated().delete(keys::outbox(number));
        }
        let root = outgoing.chain.root;
        if let Some(waiting) = self.by_root.get_mut(&root) {
            *waiting -= 1;
            if *waiting == 0 {
                self.by_root.remove(&root);
            }
        }
    }

    /// Removes an ask, and stores its outcome.
    pub(super) fn settle_ask(&mut self, rows: &mut Overlay, number: u64, outcome: AskOutcome) {
        if let Some(place) = self.effects.get(&number).and_then(|ask| ask.delivery.ask_place()) {
            self.remove(rows, number);
            self.store_outcome(place, outcome);
        }
    }

    /// Does nothing if the gathering is gone.
    pub(super) fn store_outcome(&mut self, place: AskPlace, outcome: AskOutcome) {
        let bytes = outcome.bytes();
        if let Some(Outgoing { delivery: Delivery::Gathering(gathering), .. }) = self.effects.get_mut(&place.gathering)
            && gathering.fill(place.index.into(), outcome)
        {
            self.payload_bytes += bytes;
            self.answered.extend((place.gathering <= self.written).then_some(place.gathering));
        }
    }

    /// True if a gathering lacks only the outcomes of these asks. An owner relies on the changes that it has proposed
    /// for the others, and one of those can have been refused.
    pub(super) fn lacks_only(&self, gathering: u64, asks: &[u64]) -> bool {
        let waiting = asks.iter().filter(|ask| self.effects.contains_key(ask)).count();
        let found = self.effects.get(&gathering).map(|outgoing| &outgoing.delivery);
        matches!(found, Some(Delivery::Gathering(found)) if found.missing() == waiting)
    }

    /// True if the outbox has reached this number of effects, or this size of their payloads.
    pub fn is_full(&self, effects_max: usize, bytes_max: usize) -> bool {
        self.effects.len() >= effects_max || self.payload_bytes >= bytes_max
    }

    /// Number of effects in the outbox with this root.
    pub fn waiting_of(&self, root: u32) -> usize {
        self.by_root.get(&root).copied().unwrap_or_default()
    }

    pub(super) fn note_failure(
        &mut self,
        rows: &mut Overlay,
        number: u64,
        failures: u32,
        at_ms: u64,
        error: String,
    ) -> Result<(), Error> {
        if let Some(outgoing) = self.effects.get_mut(&number) {
            if let Delivery::Task(task) = &mut outgoing.delivery {
                (task.attempts, task.next_at_ms, task.last_error) = (failures, at_ms, Some(error));
            }
            if number <= self.written {
                rows.replicated().put(keys::outbox(number), encode_in_buffer(outgoing)?);
            }
        }
        Ok(())
    }
}
