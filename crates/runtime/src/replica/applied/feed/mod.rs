//! A shard's feed of committed changes: one row for each log entry that changes entities of the published types.
//!
//! ```text
//! row:  time of its latest change (u64, big endian) · pointers · their offsets, if a resharding has divided the row
//! ```
//!
//! A row has only pointers to events. So data that an entity deletes leaves no copy here.
//!
//! FEED-NEVER-SKIPS: from [`FeedRecord::first`] on, the rows have every change of a type since that type was added. A
//! backup contains neither the rows nor the record, so a restored shard begins a new epoch.

mod lookup;
mod moves;
#[cfg(test)]
mod tests;

pub use lookup::Current;
pub use moves::Ancestry;

use crate::replica::{
    entry::{ChangeRef, EffectRef},
    rows::{decode, encode, keys, overlay::Overlay, wrong_row},
};
use bytes::Bytes;
use quorate_entity::{__private::invariant, EntityKey, codec::Tail};
use quorate_storage::Error;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The cluster's settings of the feed, as a shard gets them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// Later settings have a higher one.
    pub revision: u64,
    /// Empty if the feed is off.
    pub types: Vec<String>,
    pub retention_ms: u64,
}

/// A change of the feed itself, in a log entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum FeedStep {
    /// Does nothing if the shard has this revision or a later one. `epoch` is used if this turns the feed on.
    Set { settings: Settings, epoch: u64 },
    /// Deletes up to `limit` of the oldest rows, as far as they are older than `before_ms` or belong to no epoch.
    Trim { before_ms: u64, limit: u32 },
}

/// The stored settings and bounds of a shard's feed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedRecord {
    pub revision: u64,
    pub retention_ms: u64,
    /// A random number that names the time since the feed was turned on in this shard.
    pub epoch: u64,
    /// The published types, each with the index of the log entry that added it.
    pub types: BTreeMap<String, u64>,
    /// Index of the last log entry that added or removed a type.
    pub types_changed: u64,
    /// The lowest index from which the rows are complete.
    pub first: u64,
    /// No row has a lower index. Scans begin here, so that they skip the deleted rows.
    deleted_below: u64,
}

/// The feed in a replica's applied state. In its methods, `entry` is the index of the log entry that is being applied.
#[derive(Default)]
pub struct AppliedFeed {
    record: FeedRecord,
    ancestry: Ancestry,
    /// No row and no change of the settings has this index or a higher one.
    end: u64,
    /// The changes of the entry that is being applied.
    pending: Vec<Pointer>,
}

/// One committed command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pointer {
    pub key: EntityKey,
    pub at_ms: u64,
    /// The number of its last event.
    pub version: u64,
    /// Number of its events.
    pub events: u64,
    pub deleted: Deleted,
}

/// The part of its entity that a command has deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Deleted {
    Nothing,
    EarlierEvents,
    Entity,
}

/// The row of one log entry.
pub struct FeedRow {
    pub index: u64,
    pub at_ms: u64,
    pointers: Bytes,
}

impl FeedRow {
    /// The changes, each with its offset among those of its log entry.
    pub fn changes(&self) -> Result<Vec<(usize, Pointer)>, Error> {
        let (pointers, offsets): (Vec<Pointer>, Tail<Vec<usize>>) = decode(&self.pointers)?;
        let with_offset = |(at, pointer): (usize, Pointer)| (offsets.get(at).copied().unwrap_or(at), pointer);
        Ok(pointers.into_iter().enumerate().map(with_offset).collect())
    }

    /// The size of its pointers, in bytes.
    pub fn size(&self) -> usize {
        self.pointers.len()
    }

    fn parse(key: &[u8], value: &Bytes) -> Option<Self> {
        let at_ms = u64::from_be_bytes(*value.first_chunk::<8>()?);
        Some(Self { index: keys::parse_number(key)?, at_ms, pointers: value.slice(8..) })
    }
}

impl FeedRecord {
    pub fn is_on(&self) -> bool {
        !self.types.is_empty()
    }

    /// True if no cursor can reach the row.
    pub fn is_unreachable(&self, row: &FeedRow) -> bool {
        !self.is_on() || row.index < self.first
    }
}

impl AppliedFeed {
    pub fn record(&self) -> &FeedRecord {
        &self.record
    }

    pub fn ancestry(&self) -> &Ancestry {
        &self.ancestry
    }

    pub fn end(&self) -> u64 {
        self.end
    }

    /// The index of the row of a log entry.
    pub fn index_of(&self, entry: u64) -> u64 {
        self.ancestry.base + entry
    }

    /// Up to `limit` rows, from `index` on.
    pub fn rows(&self, rows: &Overlay, index: u64, limit: usize) -> Result<Vec<FeedRow>, Error> {
        if index >= self.end {
            return Ok(Vec::new());
        }
        let found = rows.scan(&keys::feed_row(index), &keys::feed_row(self.end), limit)?;
        let damaged = || wrong_row("a row of the feed is cut");
        found.iter().map(|(key, value)| FeedRow::parse(key, value).ok_or_else(damaged)).collect()
    }

    /// Up to `limit` of the oldest rows, also of earlier epochs.
    pub fn oldest_rows(&self, rows: &Overlay, limit: usize) -> Result<Vec<FeedRow>, Error> {
        self.rows(rows, self.record.deleted_below, limit)
    }

    /// `next_entry` is the index that the next log entry gets.
    pub(super) fn load(&mut self, rows: &Overlay, next_entry: u64) -> Result<(), Error> {
        if let Some(record) = rows.get(keys::FEED)? {
            let ancestry = rows.value(keys::FEED_ANCESTRY)?;
            self.record = decode(&record)?;
            self.ancestry = ancestry.unwrap_or_default();
            self.end = self.index_of(next_entry);
        }
        Ok(())
    }

    /// Adds a change to the row of the present entry. `version` is the entity's version after its events.
    pub(super) fn note(&mut self, change: &ChangeRef<'_>, version: u64) {
        if !self.record.types.contains_key(&*change.key.entity_type) || version == 0 {
            return;
        }
        let forgets = || change.effects.iter().any(|effect| matches!(effect, EffectRef::ForgetHistory));
        let deleted = match change.effects.iter().any(|effect| matches!(effect, EffectRef::Erase)) {
            true => Deleted::Entity,
            false if change.events.is_empty() => return,
            false if change.base_version > 0 && forgets() => Deleted::EarlierEvents,
            false => Deleted::Nothing,
        };
        let events = change.events.len() as u64;
        self.pending.push(Pointer { key: change.key.clone(), at_ms: change.at_ms, version, events, deleted });
    }

    /// Writes the row of the present entry, if it has changes.
    pub(super) fn write_row(&mut self, rows: &mut Overlay, entry: u64) -> Result<(), Error> {
        let Some(at_ms) = self.pending.iter().map(|pointer| pointer.at_ms).max() else { return Ok(()) };
        let index = self.index_of(entry);
        invariant!(index + 1 >= self.end, "FEED-NEVER-SKIPS: consumers may have passed the new row {index}");
        let row = [&at_ms.to_be_bytes()[..], &encode(&self.pending)?].concat();
        rows.replicated().put_new(keys::feed_row(index), row);
        self.pending.clear();
        self.end = index + 1;
        Ok(())
    }

    pub(super) fn step(&mut self, rows: &mut Overlay, entry: u64, step: FeedStep) -> Result<(), Error> {
        match step {
            FeedStep::Set { settings, .. } if settings.revision <= self.record.revision => return Ok(()),
            FeedStep::Set { settings, epoch } => self.set(entry, settings, epoch),
            FeedStep::Trim { before_ms, limit } => self.trim(rows, before_ms, limit as usize)?,
        }
        let record = encode(&self.record)?;
        rows.replicated().put(keys::FEED, record);
        Ok(())
    }

    /// Begins another epoch with the same settings, so that no cursor skips the entities of a restore. `epoch` is random.
    pub(in crate::replica) fn restart(&mut self, rows: &mut Overlay, entry: u64, epoch: u64) -> Result<(), Error> {
        if !self.ancestry.earlier.is_empty() {
            self.ancestry.earlier.clear();
            rows.replicated().put(keys::FEED_ANCESTRY, encode(&self.ancestry)?);
        }
        let record = &mut self.record;
        let types = std::mem::take(&mut record.types).into_keys().collect();
        let settings = Settings { revision: record.revision, types, retention_ms: record.retention_ms };
        let epoch = record.epoch ^ epoch;
        self.set(entry, settings, epoch);
        rows.replicated().put(keys::FEED, encode(&self.record)?);
        Ok(())
    }

    fn set(&mut self, entry: u64, Settings { revision, types, retention_ms }: Settings, epoch: u64) {
        let index = self.index_of(entry);
        let record = &mut self.record;
        if !record.is_on() {
            (record.epoch, record.first) = (epoch, index);
        }
        let with_index = |name: String| {
            let added = record.types.get(&name).copied().unwrap_or(index);
            (name, added)
        };
        let types: BTreeMap<String, u64> = types.into_iter().map(with_index).collect();
        if types != record.types {
            (record.types, record.types_changed) = (types, index);
        }
        (record.revision, record.retention_ms) = (revision, retention_ms);
        self.end = index + 1;
    }

    fn trim(&mut self, rows: &mut Overlay, before_ms: u64, limit: usize) -> Result<(), Error> {
        for row in self.oldest_rows(rows, limit)? {
            let record = &mut self.record;
            if row.at_ms >= before_ms && !record.is_unreachable(&row) {
                break;
            }
            record.deleted_below = row.index + 1;
            record.first = record.first.max(record.deleted_below);
            rows.replicated().delete(keys::feed_row(row.index));
        }
        Ok(())
    }
}
