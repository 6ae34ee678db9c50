//! A replica's applied state: its parts, their loading, and their checkpoints. [`items`] changes them.
//!
//! Each part owns its fields, and gets the rows as a parameter. Work on several parts is done by a *writer*, which
//! borrows only those.
//!
//! DETERMINISTIC-APPLY: this module reads no clock and draws no random numbers. The result of an item depends only on
//! the item and the state, so all replicas end up with the same state.

mod answers;
mod changes;
pub mod dead_letters;
mod effects;
mod entities;
mod erased;
pub mod feed;
pub mod hold;
mod inspector;
mod items;
mod outbox;
mod received;
mod rejected_tells;
mod stopped;
mod timers;
mod transfers;

pub use answers::Answers;
pub use entities::{
    Entity, EntityCache, EntityReader, EntityRecord, EntityWriter, EventRow, Rebuild, changed_at_ms, without_state,
};
pub use inspector::ListedId;
pub use outbox::{Delivery, Gathering, Outgoing, QueuedTask};
pub use rejected_tells::RejectedTell;
pub use timers::Timer;

use super::{
    applied_entries::{AppliedEntryIndex, LogPlace},
    entry::Proposal,
    integrity::running_hash::RunningHash,
    lists::{self, Indexes, ListPart, ListQuery, Lists, Room},
    registry::Registry,
    rows::{decode, encode, keys, overlay::Overlay},
    transfer::{
        backup::Restores,
        moving::{Moving, tracking},
    },
};
use crate::{
    replication::{self, Position},
    request::Unavailable,
};
use dead_letters::DeadLetters;
use effects::EffectWriter;
use feed::AppliedFeed;
use hold::ShardHold;
use outbox::Outbox;
use quorate_entity::{EntityKey, GroupId, Versioned, codec};
use quorate_storage::{Error, Storage};
use received::ReceivedTells;
use rejected_tells::RejectedTells;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use stopped::Stopped;
pub(crate) use timers::Timers;

/// Progress and counters, written with every checkpoint.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Meta {
    pub progress: replication::Applied,
    /// The last number given to an effect.
    pub next_effect: u64,
    /// The last number given to a timer.
    pub next_timer: u64,
    /// The last entry that a session proposed.
    pub proposal: Proposal,
}

/// Index of the last entry in a replica's state on disk; 0 if there is none. The replica need not be open.
pub fn checkpointed_index(storage: &Arc<dyn Storage>, group: GroupId) -> Result<u64, Error> {
    let meta = Overlay::open(storage.clone(), group)?.get(keys::META)?;
    // A replica whose row cannot be decoded is barred when it opens.
    let meta: Option<Meta> = meta.and_then(|bytes| decode(&bytes).ok());
    Ok(meta.and_then(|meta| meta.progress.position).map_or(0, |position| position.index))
}

pub struct AppliedState {
    pub overlay: Overlay,
    pub meta: Meta,
    pub registry: Arc<Registry>,
    pub applied_entries: AppliedEntryIndex,
    /// The entry that is being applied.
    pub(super) current_entry: LogPlace,
    /// True from the beginning of an entry to its end. It stays true if the entry fails.
    is_in_entry: bool,

    pub entities: EntityCache,
    pub stopped: Stopped,
    pub(crate) answers: Answers,

    pub outbox: Outbox,
    pub letters: DeadLetters,
    pub(crate) timers: Timers,
    pub(crate) received: ReceivedTells,
    pub(crate) rejected_tells: RejectedTells,

    pub(crate) lists: Lists,
    pub(crate) indexes: Indexes,
    pub(crate) feed: AppliedFeed,

    pub restores: Restores,
    pub(crate) hold: ShardHold,
    pub(crate) moving: Moving,
}

impl AppliedState {
    /// Opens the state of the last checkpoint.
    pub fn open(storage: Arc<dyn Storage>, group: GroupId, registry: Arc<Registry>) -> Result<Self, Error> {
        Self::on(Overlay::open(storage, group)?, registry)
    }

    /// Opens the state that these rows hold.
    pub fn on(mut overlay: Overlay, registry: Arc<Registry>) -> Result<Self, Error> {
        let meta: Meta = overlay.value(keys::META)?.unwrap_or_default();
        let applied_index = meta.progress.position.map(|position| position.index);
        let running_hash = overlay.value(keys::RUNNING_HASH)?;
        overlay.running_hash = RunningHash::open(running_hash);
        let applied_entries = AppliedEntryIndex::open(&overlay, applied_index)?;
        let hold = overlay.value(keys::HOLD)?.unwrap_or_default();
        let restores = Restores::load(&overlay)?;
        let moving = Moving::load(&mut overlay)?;
        let mut feed = AppliedFeed::default();
        feed.load(&overlay, applied_index.map_or(0, |index| index + 1))?;
        let mut state = Self {
            overlay,
            meta,
            registry,
            applied_entries,
            current_entry: LogPlace::default(),
            is_in_entry: false,
            entities: EntityCache::default(),
            stopped: Stopped::default(),
            answers: Answers::default(),
            outbox: Outbox::default(),
            letters: DeadLetters::default(),
            timers: Timers::default(),
            received: ReceivedTells::default(),
            rejected_tells: RejectedTells::default(),
            lists: Lists::default(),
            indexes: Indexes::default(),
            feed,
            restores,
            hold,
            moving,
        };
        state.load()?;
        state.indexes = Indexes::load(&state.overlay)?;
        lists::open(&mut state.entity_writer())?;
        Ok(state)
    }

    /// Loads the parts that are kept in memory: outbox, stopped entities, received effects, and the times of the next
    /// timer and of the next expiry. The count of the dead letters begins again.
    pub fn load(&mut self) -> Result<(), Error> {
        self.received.write(&mut self.overlay);
        self.outbox = Outbox::load(&self.overlay, self.meta.next_effect)?;
        self.letters = DeadLetters::default();
        self.stopped = Stopped::load(&self.overlay)?;
        self.received = ReceivedTells::load(&self.overlay)?;
        self.rejected_tells = RejectedTells::load(&self.overlay)?;
        self.answers = Answers::load(&self.overlay)?;
        self.timers = Timers::load(&self.overlay)?;
        Ok(())
    }

    /// Begins a log entry. The following calls belong to it.
    pub fn begin(&mut self, place: LogPlace) {
        (self.current_entry, self.is_in_entry) = (place, true);
    }

    /// True if an entry has failed halfway. Such a state must not reach the disk.
    pub(super) fn is_torn(&self) -> bool {
        self.is_in_entry
    }

    /// SESSION-IN-ORDER: returns `false` if the items of this entry must be ignored.
    pub fn accept(&mut self, proposal: Proposal) -> bool {
        let follows = proposal.follows(self.meta.proposal);
        if follows && proposal != Proposal::WITHOUT_SESSION {
            self.meta.proposal = proposal;
        }
        follows
    }

    /// Ends the log entry.
    pub fn end(&mut self) -> Result<(), Error> {
        self.outbox.write(&mut self.overlay, self.meta.next_effect)?;
        self.feed.write_row(&mut self.overlay, self.current_entry.index)?;
        tracking::write_tracked(&mut self.overlay, self.current_entry.index)?;
        self.applied_entries.record(self.current_entry);
        self.overlay.running_hash.end(self.current_entry);
        self.meta.progress.position = Some(Position { term: self.current_entry.term, index: self.current_entry.index });
        self.is_in_entry = false;
        Ok(())
    }

    /// Writes changed entities and the progress into the overlay, before a flush.
    pub fn prepare_checkpoint(&mut self, receipts_kept: u64) -> Result<(), Error> {
        self.settle()?;
        self.applied_entries.checkpoint(&mut self.overlay, receipts_kept)?;
        let running_hash = encode(self.overlay.running_hash.saved())?;
        self.overlay.local().put(keys::RUNNING_HASH, running_hash);
        self.overlay.local().put(keys::META, encode(&self.meta)?);
        Ok(())
    }

    /// Writes all changes into the overlay, so that overlay and store contain the complete state.
    pub fn settle(&mut self) -> Result<(), Error> {
        self.outbox.write(&mut self.overlay, self.meta.next_effect)?;
        self.received.write(&mut self.overlay);
        self.entity_writer().settle()
    }

    pub fn entity_reader(&self) -> EntityReader<'_> {
        EntityReader { overlay: &self.overlay, registry: &self.registry, cache: &self.entities }
    }

    pub fn entity_writer(&mut self) -> EntityWriter<'_> {
        self.indexes_and_entities().1
    }

    fn indexes_and_entities(&mut self) -> (&mut Indexes, EntityWriter<'_>) {
        let Self { overlay, registry, entities: cache, lists, rejected_tells, indexes, .. } = self;
        (indexes, EntityWriter { overlay, registry, cache, lists, rejected_tells })
    }

    fn effect_writer(&mut self) -> EffectWriter<'_> {
        let Self { overlay, meta, outbox, letters, timers, answers, entities, current_entry, .. } = self;
        EffectWriter { overlay, meta, outbox, letters, timers, answers, entities, current_entry }
    }

    /// The index that the next log entry gets.
    pub fn next_index(&self) -> u64 {
        self.meta.progress.position.map_or(0, |position| position.index + 1)
    }

    /// The index that the feed's row of the next log entry gets.
    pub(crate) fn next_feed_index(&self) -> u64 {
        self.feed.index_of(self.next_index())
    }

    /// The lowest number of a tell in the outbox, or the next number if there is none. Receivers ignore lower numbers, so
    /// a late copy of a dead letter has no effect. Jobs do not count, because they can wait for months.
    pub fn first_waiting_tell(&self) -> u64 {
        self.outbox.first_tell().unwrap_or(self.meta.next_effect + 1)
    }

    /// The highest version that an erased entity of this type has had; 0 if there is none.
    pub(crate) fn erased_version(&self, entity_type: &str) -> Result<u64, Error> {
        erased::version(&self.overlay, entity_type)
    }

    /// See [`lists::read`].
    pub fn list(&mut self, asked: &ListQuery, room: Room) -> Result<Result<ListPart, Unavailable>, Error> {
        let applied_index = self.meta.progress.position.map_or(0, |position| position.index);
        lists::read(&mut self.entity_writer(), applied_index, asked, room)
    }

    /// See [`EntityCache::shrink`].
    pub fn shrink_cache(&mut self, max: usize) {
        self.entities.shrink(max);
    }

    /// See [`EntityWriter::encoded_state`].
    pub fn encoded_state(&mut self, key: &EntityKey) -> Result<(u64, Option<Versioned>), Error> {
        self.entity_writer().encoded_state(key)
    }
}

pub fn unreadable_entry(index: u64, group: GroupId, error: &codec::Error) -> Error {
    Error::Corrupt { place: format!("log entry {index} of group {}", group.0), detail: error.to_string() }
}

#[cfg(test)]
mod plain_value_tests;
#[cfg(test)]
pub mod tests;
