//! [`EventRow`]: the value of a row in an entity's history.
//!
//! ```text
//! time | event | event | …
//! ```
//!
//! A row has consecutive events of one change, and its key has the number of the first one. So the oldest row of an
//! entity has a known key, and a deletion of earlier changes never divides a row. Before format 7, each row has one
//! event. An entity can have rows of both kinds.

use crate::replica::{
    entry::VersionedRef,
    rows::{decode_start, encode_in_buffer, keys, overlay::Overlay, wrong_row},
};
use quorate_entity::{EntityKey, Versioned};
use quorate_storage::Error;
use smallvec::SmallVec;

/// Maximum number of events in a row. A reader tries this many keys for an event, so it is a part of the format.
const EVENTS_MAX: usize = 8;
/// Maximum size of the events that share a row, in bytes. A row must fit into a chunk of a restore or of a resharding.
const SHARED_BYTES_MAX: usize = 16 << 10;

/// A decoded row. It has at least one event.
pub struct EventRow<'a> {
    pub at_ms: u64,
    pub events: SmallVec<VersionedRef<'a>, 4>,
}

impl<'a> EventRow<'a> {
    pub fn decode(row: &'a [u8]) -> Result<Self, Error> {
        let (at_ms, mut rest) = decode_start(row)?;
        let mut events = SmallVec::new();
        while events.len() < EVENTS_MAX {
            let (event, after) = decode_start(rest)?;
            events.push(event);
            rest = after;
            if rest.is_empty() {
                return Ok(Self { at_ms, events });
            }
        }
        Err(wrong_row("a row has too many events"))
    }

    /// The events with their numbers. `first` is the number in the row's key.
    pub fn numbered(self, first: u64) -> impl Iterator<Item = (u64, VersionedRef<'a>)> {
        (first..=u64::MAX).zip(self.events)
    }

    /// Copies of the events.
    pub fn owned_events(self) -> impl Iterator<Item = Versioned> {
        self.events.into_iter().map(Versioned::from)
    }
}

/// Stores events in as few rows as the limits allow. The first event gets the number `first`.
pub(super) fn write(
    rows: &mut Overlay,
    key: &EntityKey,
    mut first: u64,
    at_ms: u64,
    mut events: &[VersionedRef<'_>],
) -> Result<(), Error> {
    while !events.is_empty() {
        let (shared, rest) = events.split_at(count_for_row(events));
        let mut row = encode_in_buffer(&(at_ms, &shared[0]))?;
        for event in &shared[1..] {
            row.append(encode_in_buffer(event)?.as_ref());
        }
        rows.replicated().put_new(keys::history(key, first), row);
        first += shared.len() as u64;
        events = rest;
    }
    Ok(())
}

/// Passes the only row that can have the event `sequence` to `read`, with the number in its key. That row may end
/// before the event.
pub(super) fn read_at<R>(
    rows: &Overlay,
    key: &EntityKey,
    sequence: u64,
    mut read: impl FnMut(u64, &[u8]) -> Result<R, Error>,
) -> Result<Option<R>, Error> {
    for first in (1..=sequence).rev().take(EVENTS_MAX) {
        if let Some(result) = rows.read(&keys::history(key, first), |row| read(first, row))? {
            return result.map(Some);
        }
    }
    Ok(None)
}

/// The number of leading events that get one row. The first event may have any size.
fn count_for_row(events: &[VersionedRef<'_>]) -> usize {
    let mut bytes = 0;
    let fitting = events.iter().take(EVENTS_MAX).take_while(|event| {
        bytes += event.bytes.len();
        bytes <= SHARED_BYTES_MAX
    });
    fitting.count().max(1)
}

impl From<VersionedRef<'_>> for Versioned {
    fn from(event: VersionedRef<'_>) -> Self {
        Self { version: event.version, bytes: event.bytes.to_vec() }
    }
}

#[cfg(test)]
mod tests;
