//! The durable timers of a shard. Each has a row by its due time, and one by its entity and name.

use super::{AppliedState, Delivery, decode, encode_in_buffer};
use crate::{replica::keys, request::CausalChain};
use quorate_entity::{EntityKey, Versioned};
use quorate_storage::Error;
use serde::{Deserialize, Serialize};

/// A command that an entity gets at a later time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timer {
    /// The entity that set the timer and gets the command.
    pub entity: EntityKey,
    /// Identifies the timer within its entity.
    pub name: String,
    /// The encoded command.
    pub command: Versioned,
    /// The causal chain that the command continues when the timer fires.
    pub chain: CausalChain,
}

impl AppliedState {
    pub fn next_timer_at_ms(&self) -> Option<u64> {
        self.next_timer.map(|(at_ms, _)| at_ms)
    }

    pub fn refresh_next_timer(&mut self) -> Result<(), Error> {
        if let Some((at_ms, number)) = self.next_timer {
            let first = self.overlay.scan(&keys::timer(at_ms, number), b"u", 1)?;
            self.next_timer = first.first().and_then(|(key, _)| keys::parse_timer(key));
        }
        Ok(())
    }

    /// Up to `limit` timers due at `now_ms`, earliest first.
    pub fn due_timers(&self, now_ms: u64, limit: usize) -> Result<Vec<(u64, u64, Timer)>, Error> {
        let Some((at_ms, number)) = self.next_timer else { return Ok(Vec::new()) };
        let (start, end) = (keys::timer(at_ms, number), keys::timer(now_ms.saturating_add(1), 0));
        let mut due = Vec::new();
        for (key, value) in self.overlay.scan(&start, &end, limit)? {
            if let Some((at_ms, number)) = keys::parse_timer(&key) {
                due.push((at_ms, number, decode(&value)?));
            }
        }
        Ok(due)
    }

    pub(super) fn add_timer(&mut self, timer: Timer, at_ms: u64) -> Result<(), Error> {
        self.meta.next_timer += 1;
        let number = self.meta.next_timer;
        self.overlay
            .replicated()
            .put(keys::timer_name(&timer.entity, &timer.name), encode_in_buffer(&(at_ms, number))?);
        self.overlay.replicated().put_new(keys::timer(at_ms, number), encode_in_buffer(&timer)?);
        let added = (at_ms, number);
        self.next_timer = Some(self.next_timer.map_or(added, |next| next.min(added)));
        Ok(())
    }

    pub(super) fn cancel_timer(&mut self, entity: &EntityKey, name: &str) -> Result<(), Error> {
        let by_name = keys::timer_name(entity, name);
        if let Some(bytes) = self.overlay.get(&by_name)? {
            let (at_ms, number) = decode(&bytes)?;
            self.overlay.replicated().delete(keys::timer(at_ms, number));
            self.overlay.replicated().delete(by_name);
        }
        Ok(())
    }

    pub(super) fn drop_timer(&mut self, at_ms: u64, number: u64) -> Result<Option<Timer>, Error> {
        let key = keys::timer(at_ms, number);
        let timer: Option<Timer> = self.overlay.get(&key)?.map(|bytes| decode(&bytes)).transpose()?;
        if let Some(timer) = &timer {
            self.overlay.replicated().delete(key);
            self.overlay.replicated().delete(keys::timer_name(&timer.entity, &timer.name));
        }
        self.refresh_next_timer()?;
        Ok(timer)
    }

    /// Replaces a timer by a tell from its entity to itself.
    pub(super) fn move_timer(&mut self, at_ms: u64, number: u64) -> Result<(), Error> {
        let Some(Timer { entity, command, chain, .. }) = self.drop_timer(at_ms, number)? else { return Ok(()) };
        let chain = self.next_link(chain);
        self.add_outgoing(&entity, Delivery::Tell { to: entity.clone(), command }, chain)
    }
}
