//! The encoded events of a decision, on their way into a log item.

use super::VersionedRef;
use quorate_entity::wire::Buffer;
use serde::{Serialize, Serializer};
use smallvec::SmallVec;

/// Events of one version in one buffer. They are encoded like a list of [`quorate_entity::Versioned`].
pub struct EncodedEvents {
    version: u16,
    bytes: Buffer,
    /// The end of each event in `bytes`.
    ends: SmallVec<usize, 4>,
}

impl EncodedEvents {
    pub fn new(version: u16) -> Self {
        Self { version, bytes: Buffer::take(), ends: SmallVec::new() }
    }

    pub fn push(&mut self, event: Buffer) {
        match self.is_empty() {
            true => self.bytes = event,
            false => self.bytes.append(event.as_ref()),
        }
        self.ends.push(self.bytes.as_ref().len());
    }

    pub fn len(&self) -> usize {
        self.ends.len()
    }

    pub fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }
}

impl Serialize for EncodedEvents {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let starts = std::iter::once(&0).chain(&self.ends);
        let events = starts.zip(&self.ends).map(|(start, end)| &self.bytes.as_ref()[*start..*end]);
        to.collect_seq(events.map(|bytes| VersionedRef { version: self.version, bytes }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        replica::entry::{Change, Item, encode, encode_change},
        request::{CausalChain, Cause},
    };
    use quorate_entity::{Effect, EntityKey, Versioned};

    fn change<E>(events: E) -> Change<E> {
        let (key, cause, chain) = (EntityKey::new("order", "a").unwrap(), Cause::Client, CausalChain::default());
        Change { key, base_version: 3, at_ms: 9, events, effects: vec![Effect::Erase], cause, chain, answer: None }
    }

    #[test]
    fn change_has_the_same_bytes_as_one_with_a_list_of_events() {
        for sizes in [&[][..], &[0], &[0, 5], &[300, 0, 1, 70_000, 2, 3]] {
            let list: Vec<_> =
                (0..).zip(sizes).map(|(at, size)| Versioned { version: 300, bytes: vec![at; *size] }).collect();
            let mut events = EncodedEvents::new(300);
            for event in &list {
                let mut buffer = Buffer::take();
                buffer.append(&event.bytes);
                events.push(buffer);
            }
            assert_eq!(encode_change(&change(events)).unwrap().to_vec(), encode(&Item::Change(change(list))).unwrap());
        }
    }
}
