//! The history of a redacted order or payment.
//!
//! A redaction replaces the history by one event, which contains the earlier ones without their personal data. Readers
//! unfold it. So lists of events keep their ids, webhooks that are not sent yet go out in their redacted form, and a
//! payment still knows the gateway's ids of its refunds.

use crate::Reservation;
use quorate_entity::{Entity, Versioned, codec, decode_event, encode_event};
use quorate_runtime::cluster::{Recorded, Unavailable};
use serde::{Deserialize, Serialize};

/// Maximum size of a timeline, in bytes. It must fit into one log entry with the state.
const BYTES_MAX: usize = 256 << 10;
/// The size of an entry without its event, at most.
const ENTRY_BYTES: usize = 24;

/// The first events of an entity, without personal data. Usually these are all of them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timeline(Vec<Entry>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Entry {
    sequence: u64,
    at_ms: u64,
    event: Versioned,
}

/// An entity whose history may begin with a timeline.
pub(crate) trait Folded: Entity {
    /// The timeline in an event, if it has one.
    fn timeline(_event: &Self::Event) -> Option<&Timeline> {
        None
    }
}

/// A reservation has no personal data, and is never redacted.
impl Folded for Reservation {}

impl Timeline {
    /// Appends as many of the events as fit. Returns `false` if the timeline is full.
    pub(crate) fn extend<E: Entity>(&mut self, events: &[Recorded<E::Event>]) -> Result<bool, Unavailable> {
        let size = |entry: &Entry| ENTRY_BYTES + entry.event.bytes.len();
        let mut bytes: usize = self.0.iter().map(size).sum();
        for Recorded { sequence, at_ms, event } in events {
            let entry = Entry { sequence: *sequence, at_ms: *at_ms, event: encode_event::<E>(event).map_err(invalid)? };
            bytes += size(&entry);
            if bytes > BYTES_MAX {
                return Ok(false);
            }
            self.0.push(entry);
        }
        Ok(true)
    }
}

/// Puts the events of a timeline before the event that contains it. `page` is a part of the history after number `after`.
pub(crate) fn unfold<E: Folded>(
    page: Vec<Recorded<E::Event>>,
    after: u64,
) -> Result<Vec<Recorded<E::Event>>, Unavailable> {
    // The event of a redaction is always the first one that is left.
    let Some(timeline) = page.first().and_then(|first| E::timeline(&first.event)) else { return Ok(page) };
    let mut events = Vec::new();
    for Entry { sequence, at_ms, event } in timeline.0.iter().filter(|entry| entry.sequence > after) {
        events.push(Recorded { sequence: *sequence, at_ms: *at_ms, event: decode_event::<E>(event).map_err(invalid)? });
    }
    events.extend(page);
    Ok(events)
}

fn invalid(error: codec::Error) -> Unavailable {
    Unavailable::Invalid { detail: error.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Order, order};

    #[test]
    fn timeline_keeps_the_first_events_up_to_its_limit() {
        let fact = order::Fact::AttentionNeeded { reason: "x".repeat(100 << 10) };
        let event = |sequence| Recorded { sequence, at_ms: 1, event: order::Event { at_ms: 1, fact: fact.clone() } };
        let mut timeline = Timeline::default();
        assert_eq!(timeline.extend::<Order>(&[event(1)]), Ok(true));
        assert_eq!(timeline.extend::<Order>(&[event(2), event(3)]), Ok(false));

        let fact = order::Fact::Redacted { timeline, state: Box::default() };
        let redacted = Recorded { sequence: 4, at_ms: 2, event: order::Event { at_ms: 2, fact } };
        let unfolded = unfold::<Order>(vec![redacted.clone()], 1).expect("readable");
        assert_eq!(unfolded, [event(2), redacted]);
    }
}
