//! The effects that wait for delivery.

use super::{AppliedState, decode, encode_in_buffer};
use crate::{replica::keys, request::CausalChain};
use quorate_entity::{EntityKey, Task, Versioned};
use quorate_storage::Error;
use serde::{Deserialize, Serialize};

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
}

/// A task and its progress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueuedTask {
    /// The job as the entity requested it.
    pub task: Task,
    /// The number under which the task was first requested, if it was a dead letter since and has a new one. The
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

impl QueuedTask {
    pub(super) fn new(task: Task, queued_at_ms: u64) -> Self {
        let (attempts, next_at_ms) = (0, 0);
        Self { task, first_number: None, queued_at_ms, deadline_ms: None, attempts, next_at_ms, last_error: None }
    }
}

impl AppliedState {
    pub(super) fn load_outbox(&mut self) -> Result<(), Error> {
        for (key, value) in self.overlay.scan(b"o", b"p", usize::MAX / 2)? {
            if let Some(number) = keys::parse_number(&key) {
                self.insert_outgoing(number, decode(&value)?);
            }
        }
        Ok(())
    }

    /// Calls `with` while the field `outbox` has all effects, and takes over its changes of that field.
    pub(in crate::replica) fn with_released_outbox<R>(&mut self, with: impl FnOnce(&mut Self) -> R) -> R {
        self.outbox = self.effects.iter().map(|(number, outgoing)| (*number, Outgoing::clone(outgoing))).collect();
        self.is_outbox_shown = true;
        let result = with(self);
        self.is_outbox_shown = false;
        let shown = std::mem::take(&mut self.outbox);
        self.effects = shown.into_iter().map(|(number, outgoing)| (number, Box::new(outgoing))).collect();
        result
    }

    /// The causal chain for the effects of a command whose own chain is `chain`.
    pub fn next_link(&self, chain: CausalChain) -> CausalChain {
        chain.next(self.overlay.group(), self.meta.next_effect)
    }

    pub fn add_outgoing(&mut self, from: &EntityKey, delivery: Delivery, chain: CausalChain) -> Result<(), Error> {
        self.meta.next_effect += 1;
        self.insert_outgoing(self.meta.next_effect, Outgoing { from: from.clone(), delivery, chain });
        Ok(())
    }

    /// Writes the outbox rows of new effects.
    pub(super) fn write_effects(&mut self) -> Result<(), Error> {
        for (number, outgoing) in self.effects.range(self.written_effects + 1..) {
            self.overlay.replicated().put_new(keys::outbox(*number), encode_in_buffer(outgoing)?);
        }
        self.written_effects = self.written_effects.max(self.meta.next_effect);
        Ok(())
    }

    fn insert_outgoing(&mut self, number: u64, outgoing: Outgoing) {
        *self.by_root.entry(outgoing.chain.root).or_default() += 1;
        if matches!(outgoing.delivery, Delivery::Tell { .. }) {
            self.first_tell = Some(self.first_tell.map_or(number, |first| first.min(number)));
        }
        if self.is_outbox_shown {
            self.outbox.insert(number, outgoing.clone());
        }
        self.effects.insert(number, self.spare_effects.boxed(outgoing));
    }

    pub fn drop_outgoing(&mut self, number: u64) {
        if self.is_outbox_shown {
            self.outbox.remove(&number);
        }
        let Some(outgoing) = self.effects.remove(&number) else { return };
        if self.first_tell == Some(number) {
            // Numbers only rise, so this search passes each job at most once.
            let next = self.effects.range(number..).find(|(_, later)| matches!(later.delivery, Delivery::Tell { .. }));
            self.first_tell = next.map(|(number, _)| *number);
        }
        if number <= self.written_effects {
            self.overlay.replicated().delete(keys::outbox(number));
        }
        let root = outgoing.chain.root;
        self.spare_effects.keep(outgoing);
        if let Some(waiting) = self.by_root.get_mut(&root) {
            *waiting -= 1;
            if *waiting == 0 {
                self.by_root.remove(&root);
            }
        }
    }

    /// The lowest number of a tell in the outbox, or the next number if there is none. Receivers ignore lower numbers, so
    /// a late copy of a dead letter has no effect. Tasks do not count, because they can wait for months.
    pub fn first_waiting_tell(&self) -> u64 {
        self.first_tell.unwrap_or(self.meta.next_effect + 1)
    }

    /// Number of effects in the outbox with this root.
    pub fn waiting_of(&self, root: u32) -> usize {
        self.by_root.get(&root).copied().unwrap_or_default()
    }

    pub(super) fn note_failure(&mut self, number: u64, failures: u32, at_ms: u64, error: String) -> Result<(), Error> {
        if let Some(outgoing) = self.effects.get_mut(&number) {
            if let Delivery::Task(task) = &mut outgoing.delivery {
                (task.attempts, task.next_at_ms, task.last_error) = (failures, at_ms, Some(error));
            }
            if number <= self.written_effects {
                self.overlay.replicated().put(keys::outbox(number), encode_in_buffer(outgoing)?);
            }
        }
        Ok(())
    }
}
