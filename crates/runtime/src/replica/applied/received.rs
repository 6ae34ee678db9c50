//! The record of the tells that other shards have delivered here.
//!
//! Each source shard has a watermark, below which all its tells are settled. The numbers above it are kept in memory. The
//! watermark soon passes most of them, so only those that are left at a checkpoint become rows. The running hash covers
//! each number as if it had its row at once, because replicas take their checkpoints at different times.
//!
//! ASKS-ARE-ANSWERED-ONCE: the record of an ask has its outcome. The watermark passes it only when the sender has that.

use crate::replica::rows::{RowKind, decode, encode_in_buffer, keys, overlay::Overlay};
use bytes::Bytes;
use foldhash::HashMap;
use quorate_entity::{__private::invariant, AskOutcome, GroupId, ShardId};
use quorate_storage::Error;
use smallvec::SmallVec;
use std::collections::BTreeMap;

#[derive(Default)]
pub struct ReceivedTells(HashMap<GroupId, ReceivedEffects>);

/// Effects received from one source shard.
#[derive(Default)]
struct ReceivedEffects {
    /// All effects with lower numbers have been received.
    below: u64,
    /// The higher numbers that were received.
    numbers: BTreeMap<u64, Record>,
}

struct Record {
    has_row: bool,
    /// The encoded outcome of an ask; empty for a tell.
    value: SmallVec<u8, 16>,
}

/// A shard whose tells have records here.
pub struct Sender {
    pub shard: ShardId,
    /// Its watermark.
    pub below: u64,
    pub records: usize,
}

impl ReceivedTells {
    pub(super) fn load(rows: &Overlay) -> Result<Self, Error> {
        let mut loaded = Self::default();
        for (key, value) in rows.scan_all(RowKind::Received)? {
            match keys::parse_received(&key) {
                Some((source, 0)) => loaded.0.entry(source).or_default().below = decode(&value)?,
                Some((source, number)) => {
                    let record = Record { has_row: true, value: SmallVec::from(&value[..]) };
                    loaded.0.entry(source).or_default().numbers.insert(number, record);
                }
                None => {}
            }
        }
        Ok(loaded)
    }

    pub(super) fn has(&self, source: GroupId, number: u64) -> bool {
        let received = self.0.get(&GroupId(source.shard().0));
        received.is_some_and(|r| number < r.below || r.numbers.contains_key(&number))
    }

    /// The stored outcome of an ask.
    pub fn outcome(&self, source: GroupId, number: u64) -> Option<AskOutcome> {
        decode(&self.0.get(&GroupId(source.shard().0))?.numbers.get(&number)?.value).ok()
    }

    /// The source, the number and the encoded outcome of each ask.
    pub fn outcomes(&self) -> Vec<(ShardId, u64, Bytes)> {
        let records = self.0.iter().flat_map(|(source, of)| of.numbers.iter().map(move |record| (source, record)));
        let asks = records.filter(|(_, (_, record))| !record.value.is_empty());
        let mut all: Vec<_> =
            asks.map(|(source, (number, ask))| (source.shard(), *number, Bytes::copy_from_slice(&ask.value))).collect();
        all.sort_unstable();
        all
    }

    /// For each other shard: the number below which all its tells were received, and the higher numbers that were.
    pub fn of_others(&self, own: ShardId) -> Vec<(ShardId, u64, Vec<u64>)> {
        let others = self.0.iter().filter(|(source, _)| source.shard() != own);
        let mut all: Vec<_> =
            others.map(|(source, of)| (source.shard(), of.below, of.numbers.keys().copied().collect())).collect();
        all.sort_unstable();
        all
    }

    /// Number of the records of single received tells.
    pub fn count(&self) -> usize {
        self.0.values().map(|received| received.numbers.len()).sum()
    }

    pub fn senders_with_records(&self) -> Vec<Sender> {
        let senders = self.0.iter().filter(|(_, of)| !of.numbers.is_empty());
        senders
            .map(|(source, of)| Sender { shard: source.shard(), below: of.below, records: of.numbers.len() })
            .collect()
    }

    pub(super) fn add(
        &mut self,
        rows: &mut Overlay,
        source: GroupId,
        number: u64,
        done_below: u64,
        outcome: Option<&AskOutcome>,
    ) -> Result<(), Error> {
        invariant!(!self.has(source, number), "EFFECTS-WITH-EVENTS: tell {number} of {source:?} takes effect again");
        let source = GroupId(source.shard().0);
        let received = self.0.entry(source).or_default();
        let value = outcome.map(encode_in_buffer).transpose()?;
        let value = value.map_or_else(SmallVec::new, |value| SmallVec::from(value.as_ref()));
        rows.running_hash.put(&keys::received(source, number), &value);
        received.numbers.entry(number).or_insert(Record { has_row: false, value });
        self.raise_watermark(rows, source, done_below)
    }

    pub(super) fn raise_watermark(
        &mut self,
        rows: &mut Overlay,
        source: GroupId,
        done_below: u64,
    ) -> Result<(), Error> {
        let received = self.0.entry(source).or_default();
        if done_below <= received.below {
            return Ok(());
        }
        received.below = done_below;
        while let Some(passed) = received.numbers.first_entry().filter(|first| *first.key() < done_below) {
            let (number, Record { has_row, .. }) = passed.remove_entry();
            let key = keys::received(source, number);
            rows.running_hash.delete(&key);
            if has_row {
                rows.local().delete(key);
            }
        }
        rows.replicated().put(keys::received(source, 0), encode_in_buffer(&done_below)?);
        Ok(())
    }

    /// Gives each number above a watermark its row. Call this before anything reads those rows.
    pub fn write(&mut self, rows: &mut Overlay) {
        for (source, received) in &mut self.0 {
            for (number, record) in received.numbers.iter_mut().filter(|(_, record)| !record.has_row) {
                rows.local().put_new(keys::received(*source, *number), &record.value[..]);
                record.has_row = true;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{super::tests::checkpoint, *};
    use crate::replica::{applied::AppliedState, applied_entries::LogPlace};
    use proptest::{collection::vec, prelude::*};
    use quorate_storage::MemoryStorage;
    use std::sync::Arc;

    const GROUP: GroupId = GroupId(3);
    const SOURCE: GroupId = GroupId(1);

    /// Writes a row for each tell at once. The running hash is defined by these rows.
    fn receive_with_rows(rows: &mut Overlay, number: u64, done_below: u64) {
        let key = |number| keys::received(SOURCE, number);
        rows.replicated().put_new(key(number), b"");
        if done_below > rows.get(&key(0)).unwrap().map_or(0, |bytes| decode(&bytes).unwrap()) {
            for (old, _) in rows.scan(&key(1), &key(done_below), 100).unwrap() {
                rows.replicated().delete(old);
            }
            rows.replicated().put(key(0), encode_in_buffer(&done_below).unwrap());
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(46), ..ProptestConfig::with_cases(64) })]
        #[test]
        fn rows_and_hash_do_not_depend_on_checkpoints_and_restarts(tells in vec((1..9_u64, 0..9_u64, 0..8), 0..40)) {
            let storage = Arc::new(MemoryStorage::new());
            let open = || AppliedState::open(storage.clone(), GROUP, Arc::default()).unwrap();
            let (mut state, mut model) = (open(), Overlay::at(Arc::new(MemoryStorage::new()), GROUP, 0));
            for (index, (ahead, behind, then)) in (1_u64..).zip(tells) {
                let (number, done_below) = (index + ahead, index.saturating_sub(behind));
                let is_known = model.get(&keys::received(SOURCE, number)).unwrap().is_some();
                assert_eq!(state.has_received(SOURCE, number), is_known);
                let place = LogPlace { term: 1, index, entry_hash: 0 };
                state.begin(place);
                if !is_known {
                    state.received.add(&mut state.overlay, SOURCE, number, done_below, None).unwrap();
                    receive_with_rows(&mut model, number, done_below);
                    assert_eq!(state.overlay.get(&keys::received(SOURCE, number)).unwrap(), None);
                }
                state.end().unwrap();
                model.running_hash.end(place);
                assert_eq!(state.overlay.running_hash.now(), model.running_hash.now());
                match then {
                    0 => state.load().unwrap(),
                    1 => checkpoint(&mut state),
                    2 => {
                        checkpoint(&mut state);
                        state = open();
                    }
                    _ => continue,
                }
                assert_eq!(state.overlay.scan(b"r", b"s", 100).unwrap(), model.scan(b"r", b"s", 100).unwrap());
            }
        }
    }
}
