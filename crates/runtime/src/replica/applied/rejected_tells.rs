//! The last tells that the entities of a shard have rejected. No caller sees such a rejection, so operators need a record.
//!
//! A record has no data of the command, because the erasure of the sender would not reach it. It is deleted with the
//! history of its receiver.

use crate::replica::rows::{RowKind, decode, encode, keys, overlay::Overlay};
use foldhash::HashMap;
use quorate_entity::EntityKey;
use quorate_storage::Error;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Maximum number of records of one entity.
const OF_ENTITY_MAX: usize = 10;
/// Maximum number of records in a shard. Receivers need not exist, so their number has no other limit.
const OF_SHARD_MAX: usize = 1000;

/// A tell that its receiver has rejected.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RejectedTell {
    /// The time of the decision, in milliseconds since the epoch.
    pub at_ms: u64,
    /// The name of the command's variant; `None` if it has none.
    pub command: Option<String>,
    /// The text of the rejection.
    pub reason: String,
}

/// The index of the records. Their numbers rise with time.
#[derive(Default)]
pub struct RejectedTells {
    receivers: BTreeMap<u64, EntityKey>,
    /// The numbers of each receiver, oldest first. No list is empty.
    numbers: HashMap<EntityKey, Vec<u64>>,
}

impl RejectedTells {
    pub(super) fn load(rows: &Overlay) -> Result<Self, Error> {
        let mut loaded = Self::default();
        for (key, value) in rows.scan_all(RowKind::RejectedTell)? {
            if let Some(number) = keys::parse_number(&key) {
                let (receiver, _): (EntityKey, RejectedTell) = decode(&value)?;
                loaded.insert(number, receiver);
            }
        }
        Ok(loaded)
    }

    /// The records of an entity, newest first.
    pub fn of(&self, rows: &Overlay, receiver: &EntityKey) -> Result<Vec<RejectedTell>, Error> {
        let mut tells = Vec::new();
        for number in self.numbers.get(receiver).into_iter().flatten().rev() {
            let record: Option<(EntityKey, RejectedTell)> = rows.value(&row_key(*number))?;
            tells.extend(record.map(|(_, tell)| tell));
        }
        Ok(tells)
    }

    /// Deletes the records of an entity.
    pub(super) fn forget(&mut self, rows: &mut Overlay, receiver: &EntityKey) {
        while self.remove_oldest(rows, receiver) {}
    }

    pub(super) fn add(&mut self, rows: &mut Overlay, receiver: EntityKey, tell: &RejectedTell) -> Result<(), Error> {
        let number = self.receivers.last_key_value().map_or(0, |(last, _)| last + 1);
        rows.replicated().put(row_key(number), encode(&(&receiver, tell))?);
        if self.numbers.get(&receiver).is_some_and(|numbers| numbers.len() >= OF_ENTITY_MAX) {
            self.remove_oldest(rows, &receiver);
        }
        if self.receivers.len() >= OF_SHARD_MAX
            && let Some(oldest) = self.receivers.values().next().cloned()
        {
            self.remove_oldest(rows, &oldest);
        }
        self.insert(number, receiver);
        Ok(())
    }

    fn insert(&mut self, number: u64, receiver: EntityKey) {
        self.numbers.entry(receiver.clone()).or_default().push(number);
        self.receivers.insert(number, receiver);
    }

    /// Returns `false` if the entity has no record.
    fn remove_oldest(&mut self, rows: &mut Overlay, receiver: &EntityKey) -> bool {
        let Some(numbers) = self.numbers.get_mut(receiver) else { return false };
        let number = numbers.remove(0);
        if numbers.is_empty() {
            self.numbers.remove(receiver);
        }
        self.receivers.remove(&number);
        rows.replicated().delete(row_key(number));
        true
    }
}

fn row_key(number: u64) -> keys::Key {
    keys::join(&[RowKind::RejectedTell.prefix(), &number.to_be_bytes()])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        replica::{
            applied::AppliedState,
            entry::{Change, Item, Outcome},
        },
        request::{CausalChain, Cause},
    };
    use quorate_entity::GroupId;
    use quorate_storage::MemoryStorage;
    use std::sync::Arc;

    fn open() -> AppliedState {
        AppliedState::open(Arc::new(MemoryStorage::new()), GroupId(0), Arc::default()).unwrap()
    }

    fn key(id: &str) -> EntityKey {
        EntityKey::new("tally", id).unwrap()
    }

    /// Rejects the tell `number` of another shard, at the time `number`.
    fn reject(state: &mut AppliedState, id: &str, number: u64) -> Outcome {
        let change = Change {
            key: key(id),
            base_version: 0,
            at_ms: 0,
            events: Vec::new(),
            effects: Vec::new(),
            cause: Cause::Effect { source: GroupId(1), number, done_below: 0 },
            chain: CausalChain::default(),
            answer: None,
        };
        let tell = RejectedTell { at_ms: number, command: None, reason: "no".into() };
        state.apply(Item::RejectedTell { change, tell }).unwrap()
    }

    fn times(state: &AppliedState, id: &str) -> Vec<u64> {
        state.rejected_tells.of(&state.overlay, &key(id)).unwrap().iter().map(|tell| tell.at_ms).collect()
    }

    #[test]
    fn repeated_tell_is_recorded_once() {
        let mut state = open();
        assert_eq!(reject(&mut state, "a", 7), Outcome::Changed { version: 0 });
        assert_eq!(reject(&mut state, "a", 7), Outcome::Duplicate);
        assert_eq!(times(&state, "a"), [7]);
    }

    #[test]
    fn oldest_records_go_at_the_limits_of_the_entity_and_of_the_shard() {
        let mut state = open();
        for number in 1..=12 {
            reject(&mut state, "a", number);
        }
        assert_eq!(times(&state, "a"), [12, 11, 10, 9, 8, 7, 6, 5, 4, 3]);
        state.load().unwrap();
        for number in 100..100 + OF_SHARD_MAX as u64 - 2 {
            reject(&mut state, &number.to_string(), number);
        }
        assert_eq!(times(&state, "a"), [12, 11]);
        assert_eq!(state.overlay.scan_all(RowKind::RejectedTell).unwrap().len(), OF_SHARD_MAX);
    }

    #[test]
    fn erasure_deletes_the_rows_of_its_entity() {
        let mut state = open();
        for (id, number) in [("a", 1), ("b", 2), ("a", 3)] {
            reject(&mut state, id, number);
        }
        state.entity_writer().erase(&key("a")).unwrap();
        assert_eq!(state.overlay.scan_all(RowKind::RejectedTell).unwrap().len(), 1);
        assert_eq!((times(&state, "a"), times(&state, "b")), (vec![], vec![2]));
    }
}
