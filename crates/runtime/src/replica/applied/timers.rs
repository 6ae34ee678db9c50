//! The durable timers of a shard. Each has a row by its due time, and one by its entity and name.

use crate::{
    replica::rows::{RowKind, decode, encode_in_buffer, keys, overlay::Overlay},
    request::CausalChain,
};
use quorate_entity::{EntityKey, Versioned};
use quorate_storage::Error;
use serde::{Deserialize, Serialize};

/// Number of an entity's timers that are read at once.
const CANCEL_STEP: usize = 1024;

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

#[derive(Default)]
pub struct Timers {
    /// Due time and number of the next timer. May be too early after a cancellation, but never too late. Scans start
    /// here, so that they skip the timers that have fired since the last checkpoint.
    next: Option<(u64, u64)>,
}

impl Timers {
    pub(super) fn load(rows: &Overlay) -> Result<Self, Error> {
        let mut timers = Self { next: Some((0, 0)) };
        timers.find_next(rows)?;
        Ok(timers)
    }

    pub(super) fn next(&self) -> Option<(u64, u64)> {
        self.next
    }

    pub fn next_at_ms(&self) -> Option<u64> {
        self.next().map(|(at_ms, _)| at_ms)
    }

    pub fn find_next(&mut self, rows: &Overlay) -> Result<(), Error> {
        if let Some((at_ms, number)) = self.next {
            let first = rows.scan(&keys::timer(at_ms, number), RowKind::Timer.end(), 1)?;
            self.next = first.first().and_then(|(key, _)| keys::parse_timer(key));
        }
        Ok(())
    }

    /// Up to `limit` timers due at `now_ms`, earliest first.
    pub fn due(&self, rows: &Overlay, now_ms: u64, limit: usize) -> Result<Vec<(u64, u64, Timer)>, Error> {
        let Some((at_ms, number)) = self.next else { return Ok(Vec::new()) };
        let end = keys::timer(now_ms.saturating_add(1), 0);
        let mut due = Vec::new();
        for (key, value) in rows.scan(&keys::timer(at_ms, number), &end, limit)? {
            if let Some((at_ms, number)) = keys::parse_timer(&key) {
                due.push((at_ms, number, decode(&value)?));
            }
        }
        Ok(due)
    }

    pub fn get(rows: &Overlay, at_ms: u64, number: u64) -> Result<Option<Timer>, Error> {
        rows.value(&keys::timer(at_ms, number))
    }

    /// Up to `limit` timers of an entity with their due times, in the order of their names.
    pub fn of(rows: &Overlay, key: &EntityKey, limit: usize) -> Result<Vec<(u64, Timer)>, Error> {
        let start = keys::timer_name(key, "");
        // No text contains this byte.
        let end = keys::join(&[&start, &[0xff]]);
        let mut timers = Vec::new();
        for (_, value) in rows.scan(&start, &end, limit)? {
            let (at_ms, number) = decode(&value)?;
            timers.extend(Self::get(rows, at_ms, number)?.map(|timer| (at_ms, timer)));
        }
        Ok(timers)
    }

    /// Adds a timer, in place of its entity's timer with the same name.
    pub(super) fn set(&mut self, rows: &mut Overlay, at_ms: u64, number: u64, timer: &Timer) -> Result<(), Error> {
        Self::cancel(rows, &timer.entity, &timer.name)?;
        let added = (at_ms, number);
        rows.replicated().put(keys::timer_name(&timer.entity, &timer.name), encode_in_buffer(&added)?);
        rows.replicated().put_new(keys::timer(at_ms, number), encode_in_buffer(timer)?);
        self.next = Some(self.next.map_or(added, |next| next.min(added)));
        Ok(())
    }

    pub(super) fn cancel(rows: &mut Overlay, entity: &EntityKey, name: &str) -> Result<(), Error> {
        let by_name = keys::timer_name(entity, name);
        if let Some((at_ms, number)) = rows.value(&by_name)? {
            rows.replicated().delete(keys::timer(at_ms, number));
            rows.replicated().delete(by_name);
        }
        Ok(())
    }

    pub(super) fn cancel_all(rows: &mut Overlay, entity: &EntityKey) -> Result<(), Error> {
        let mut start = keys::timer_name(entity, "").into_vec();
        // A name is UTF-8, which never has this byte.
        let end = keys::join(&[&start, keys::END]);
        loop {
            let found = rows.scan(&start, &end, CANCEL_STEP)?;
            let next = found.last().filter(|_| found.len() == CANCEL_STEP).map(|(last, _)| keys::after(last));
            for (by_name, timer) in found {
                let (at_ms, number) = decode(&timer)?;
                rows.replicated().delete(keys::timer(at_ms, number));
                rows.replicated().delete(by_name);
            }
            let Some(next) = next else { return Ok(()) };
            start = next;
        }
    }

    pub(super) fn remove(&mut self, rows: &mut Overlay, at_ms: u64, number: u64) -> Result<Option<Timer>, Error> {
        let key = keys::timer(at_ms, number);
        let timer: Option<Timer> = rows.value(&key)?;
        if let Some(timer) = &timer {
            rows.replicated().delete(key);
            rows.replicated().delete(keys::timer_name(&timer.entity, &timer.name));
        }
        self.find_next(rows)?;
        Ok(timer)
    }
}
