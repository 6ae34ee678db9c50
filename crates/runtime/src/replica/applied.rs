//! A replica's applied state: its parts, their loading, and their checkpoints. [`items`] changes them.
//!
//! DETERMINISTIC-APPLY: this module reads no clock and draws no random numbers. The result of an item depends only on
//! the item and the state, so all replicas end up with the same state.

mod answers;
pub mod dead_letters;
mod entities;
pub mod feed;
mod history;
pub mod hold;
mod inspector;
mod items;
mod outbox;
mod received;
mod rejected_tells;
mod stopped;
mod timers;

pub use answers::Answers;
pub use entities::{Entity, EntityRecord, EventRecord, Rebuild, changed_at_ms, without_state};
pub use inspector::ListedId;
pub use outbox::{Delivery, Outgoing, QueuedTask};
pub use rejected_tells::RejectedTell;
pub use timers::Timer;

use super::{
    applied_entries::{AppliedEntryIndex, LogPlace},
    entry::Proposal,
    integrity::running_hash::RunningHash,
    lists,
    registry::Registry,
    rows::{decode, encode, keys, overlay::Overlay},
    transfer::{backup::Restores, moving::Moving},
};
use crate::replication::{self, Position};
use foldhash::HashMap;
use hold::ShardHold;
use outbox::OutboxIndex;
use quorate_entity::{EntityKey, GroupId, Versioned, codec};
use quorate_storage::{Error, Storage};
use received::ReceivedTells;
use rejected_tells::RejectedTells;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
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

/// Each part keeps its own fields private.
pub struct AppliedState {
    pub overlay: Overlay,
    pub meta: Meta,
    pub registry: Arc<Registry>,
    pub applied_entries: AppliedEntryIndex,
    /// The entry that is being applied.
    current_entry: LogPlace,
    /// True from the beginning of an entry to its end. It stays true if the entry fails.
    is_in_entry: bool,

    pub entities: HashMap<EntityKey, Entity>,
    rebuilds: entities::PendingRebuilds,
    /// The event that is being folded.
    event: Versioned,
    /// Entities that an operator has stopped.
    pub stopped: BTreeSet<EntityKey>,
    pub(crate) answers: Answers,

    /// The effects that wait for delivery, by their numbers.
    pub outbox: BTreeMap<u64, Outgoing>,
    outbox_index: OutboxIndex,
    /// Numbers of the dead letters.
    pub letters: BTreeSet<u64>,
    /// Those of `letters` that are in [`dead_letters::Pool::Tasks`].
    task_letters: BTreeSet<u64>,
    pub(crate) timers: Timers,
    pub(crate) received: ReceivedTells,
    pub(crate) rejected_tells: RejectedTells,

    /// Versions of the stored list rows. Written with a checkpoint if they changed.
    pub lists: lists::Versions,
    pub lists_changed: bool,
    pub(super) unwritten_rows: lists::UnwrittenRows,
    pub(crate) unlisted: lists::Unlisted,
    pub(crate) indexes: lists::Indexes,
    pub(crate) feed: feed::AppliedFeed,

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
        let mut state = Self {
            overlay,
            meta,
            registry,
            outbox: BTreeMap::new(),
            outbox_index: OutboxIndex::default(),
            letters: BTreeSet::new(),
            task_letters: BTreeSet::new(),
            stopped: BTreeSet::new(),
            timers: Timers::default(),
            answers: Answers::default(),
            lists: lists::Versions::new(),
            lists_changed: false,
            unlisted: lists::Unlisted::default(),
            indexes: lists::Indexes::default(),
            unwritten_rows: lists::UnwrittenRows::default(),
            applied_entries,
            current_entry: LogPlace::default(),
            is_in_entry: false,
            event: Versioned { version: 0, bytes: Vec::new() },
            restores: Restores::default(),
            hold,
            moving: Moving::default(),
            feed: feed::AppliedFeed::default(),
            entities: HashMap::default(),
            rebuilds: entities::PendingRebuilds::default(),
            received: ReceivedTells::default(),
            rejected_tells: RejectedTells::default(),
        };
        state.load_restores()?;
        state.load_moving()?;
        state.load_feed()?;
        state.load()?;
        state.load_indexes()?;
        state.open_lists()?;
        Ok(state)
    }

    /// Loads the parts that are kept in memory: outbox, dead letters, stopped entities, received effects, and
    /// the times of the next timer and of the next expiry.
    pub fn load(&mut self) -> Result<(), Error> {
        self.received.write(&mut self.overlay);
        self.letters.clear();
        self.task_letters.clear();
        self.load_outbox()?;
        self.load_letters()?;
        self.load_stopped()?;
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
        self.write_effects()?;
        self.write_feed_row()?;
        self.write_tracked(self.current_entry.index)?;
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
        self.write_effects()?;
        self.received.write(&mut self.overlay);
        self.update_rows();
        self.write_entities()?;
        if std::mem::take(&mut self.lists_changed) | self.unlisted.take_changed() {
            let lists = encode(&self.complete_lists())?;
            self.overlay.local().put(keys::LISTS, lists);
        }
        Ok(())
    }
}

pub fn unreadable_entry(index: u64, group: GroupId, error: &codec::Error) -> Error {
    Error::Corrupt { place: format!("log entry {index} of group {}", group.0), detail: error.to_string() }
}

#[cfg(test)]
mod plain_value_tests;
#[cfg(test)]
pub mod tests;
