//! A replica's applied state, and how a log item changes it.
//!
//! DETERMINISTIC-APPLY: this module reads no clock and draws no random numbers. The result of an item depends only on
//! the item and the state, so all replicas end up with the same state.

mod answers;
mod entities;
pub mod feed;
mod history;
mod outbox;
mod received;
mod spare_effects;
mod timers;

pub use entities::{Entity, EntityRecord, EventRecord, Rebuild, changed_at_ms, without_state};
pub use outbox::{Delivery, Outgoing, QueuedTask};
pub use timers::Timer;

use super::{
    applied_entries::{AppliedEntryIndex, LogPlace},
    backup::Restores,
    dead_letters::shorten,
    entry::{self, ChangeRef, EffectRef, Item, KeyRef, KeyedAnswer, Outcome, Proposal},
    hold::{ShardHold, Stage},
    keys, lists,
    moving::{Access, Moving, Step},
    overlay::Overlay,
    registry::{Events, Registry, app_code::hand_off},
    running_hash::RunningHash,
};
use crate::{
    replication::{self, Position},
    request::{CausalChain, Cause},
};
use foldhash::HashMap;
use quorate_entity::{
    EntityKey, GroupId, RowBuffer, TimedTask, Versioned, codec,
    wire::{self, Buffer},
};
use quorate_storage::{Error, Storage};
use received::ReceivedEffects;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use spare_effects::SpareEffects;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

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
    /// The outbox during [`AppliedState::with_released_outbox`], and empty otherwise. Releases have this field.
    pub outbox: BTreeMap<u64, Outgoing>,
    is_outbox_shown: bool,
    /// The outbox. Without boxes, the tree would move large values, and leave half of their room empty.
    pub(crate) effects: BTreeMap<u64, Box<Outgoing>>,
    spare_effects: SpareEffects,
    /// The outbox rows of effects up to this number are written. The others follow at the end of the log entry, so that
    /// an effect that is delivered in the entry of its cause needs no row.
    written_effects: u64,
    /// Number of effects in the outbox, by the root of their causal chain.
    by_root: HashMap<u32, usize>,
    /// The lowest number of a tell in the outbox.
    first_tell: Option<u64>,
    /// Numbers of the dead letters.
    pub letters: BTreeSet<u64>,
    /// Entities that an operator has stopped.
    pub stopped: BTreeSet<EntityKey>,
    /// Due time and number of the next timer. May be too early after a cancellation, but never too late. Scans start
    /// here, so that they skip the timers that have fired since the last checkpoint.
    next_timer: Option<(u64, u64)>,
    /// No stored answer expires before this time. Scans start here, so that they skip the deleted ones.
    first_expiry_ms: u64,
    pub applied_entries: AppliedEntryIndex,
    /// The entry that is being applied.
    current_entry: LogPlace,
    /// True from the beginning of an entry to its end. It stays true if the entry fails.
    is_in_entry: bool,
    /// The event that is being folded.
    event: Versioned,
    /// Versions of the stored list rows. Written with a checkpoint if they changed.
    pub lists: lists::Versions,
    pub lists_changed: bool,
    pub(crate) unlisted: lists::Unlisted,
    pub(super) indexes: lists::Indexes,
    /// The entities that wait for [`AppliedState::update_rows`].
    pub(super) with_outdated_rows: Vec<EntityKey>,
    /// The change of a list's count that waits for [`AppliedState::update_rows`].
    pub(super) unwritten_count: Option<lists::CountChange>,
    /// Empty between the updates of two entities.
    pub(super) row_buffer: RowBuffer,
    pub registry: Arc<Registry>,
    pub restores: Restores,
    pub(crate) hold: ShardHold,
    pub(crate) moving: Moving,
    pub(crate) feed: feed::AppliedFeed,
    pub entities: HashMap<EntityKey, Entity>,
    rebuilds: entities::PendingRebuilds,
    received: HashMap<GroupId, ReceivedEffects>,
}

impl AppliedState {
    /// Opens the state of the last checkpoint.
    pub fn open(storage: Arc<dyn Storage>, group: GroupId, registry: Arc<Registry>) -> Result<Self, Error> {
        Self::on(Overlay::open(storage, group)?, registry)
    }

    /// Opens the state that these rows hold.
    pub fn on(mut overlay: Overlay, registry: Arc<Registry>) -> Result<Self, Error> {
        let meta: Meta = match overlay.get(keys::META)? {
            Some(bytes) => decode(&bytes)?,
            None => Meta::default(),
        };
        let applied_index = meta.progress.position.map(|position| position.index);
        let running_hash = overlay.get(keys::RUNNING_HASH)?.map(|bytes| decode(&bytes)).transpose()?;
        overlay.running_hash = RunningHash::open(running_hash);
        let applied_entries = AppliedEntryIndex::open(&overlay, applied_index)?;
        let mut state = Self {
            overlay,
            meta,
            registry,
            outbox: BTreeMap::new(),
            is_outbox_shown: false,
            effects: BTreeMap::new(),
            spare_effects: SpareEffects::default(),
            written_effects: 0,
            by_root: HashMap::default(),
            first_tell: None,
            letters: BTreeSet::new(),
            stopped: BTreeSet::new(),
            next_timer: None,
            first_expiry_ms: 0,
            lists: lists::Versions::new(),
            lists_changed: false,
            unlisted: lists::Unlisted::default(),
            indexes: lists::Indexes::default(),
            with_outdated_rows: Vec::new(),
            unwritten_count: None,
            row_buffer: RowBuffer::default(),
            applied_entries,
            current_entry: LogPlace::default(),
            is_in_entry: false,
            event: Versioned { version: 0, bytes: Vec::new() },
            restores: Restores::default(),
            hold: ShardHold::default(),
            moving: Moving::default(),
            feed: feed::AppliedFeed::default(),
            entities: HashMap::default(),
            rebuilds: entities::PendingRebuilds::default(),
            received: HashMap::default(),
        };
        state.load_restores()?;
        state.load_hold()?;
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
        self.effects.clear();
        self.outbox.clear();
        self.by_root.clear();
        self.first_tell = None;
        self.letters.clear();
        self.write_received();
        self.received.clear();
        self.load_outbox()?;
        // While a backup is being restored, there are rows with higher numbers.
        let last = self.effects.last_key_value().map_or(0, |(last, _)| *last);
        self.written_effects = last.max(self.meta.next_effect);
        self.load_letters()?;
        self.load_stopped()?;
        self.load_received()?;
        self.find_first_expiry(0)?;
        // Start the search at the beginning.
        self.next_timer = Some((0, 0));
        self.refresh_next_timer()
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

    #[cfg(test)]
    pub fn apply(&mut self, item: Item) -> Result<Outcome, Error> {
        self.apply_encoded(&encode(&item)?, None, &mut Vec::new())
    }

    /// Applies an item of the present entry. Adds the entity that it changes to `changed`.
    pub(super) fn apply_encoded(
        &mut self,
        item: &[u8],
        decoded: Option<Events>,
        changed: &mut Vec<EntityKey>,
    ) -> Result<Outcome, Error> {
        let (index, group, before) = (self.current_entry.index, self.overlay.group(), self.meta.next_effect);
        let unreadable = |error| unreadable_entry(index, group, &error);
        let (effect_numbers, outcome) = match ChangeRef::of(item, |key| self.shared_key(key)).map_err(unreadable)? {
            Some(ref change) if !self.takes_changes() => (change.effects.len() as u64, Outcome::Refused { actual: 0 }),
            Some(ref mut change) => {
                change.decoded = decoded;
                let (key, effect_numbers) = (change.key.clone(), change.effects.len() as u64);
                let is_new = change.base_version == 0;
                let outcome = self.apply_indexed(change, Self::apply_change)?;
                if matches!(outcome, Outcome::Changed { .. }) {
                    self.track_entity(&key);
                    if is_new && self.registry.is_plain_value(&key) {
                        self.write_through(&key)?;
                    }
                    changed.push(key);
                }
                (effect_numbers, outcome)
            }
            None => {
                let item = entry::decode(item).map_err(unreadable)?;
                (item.effect_numbers(), self.apply_item(item)?)
            }
        };
        self.meta.next_effect = self.meta.next_effect.max(before + effect_numbers);
        Ok(outcome)
    }

    fn takes_changes(&self) -> bool {
        !self.restores.under_way() && self.hold.stage != Stage::Complete && self.moving.access() == Access::Open
    }

    fn apply_item(&mut self, item: Item) -> Result<Outcome, Error> {
        // These steps read and replace rows of all kinds.
        if matches!(item, Item::Restore { .. } | Item::Move(_)) {
            self.write_received();
        }
        match item {
            // A chunk rebuilds many entities. Each would otherwise move the tasks of this thread to another one.
            Item::Restore { backup, step } => hand_off(|| self.restore(backup, step)),
            // The owner proposed these before the restore began.
            Item::Rejected { .. } if self.restores.under_way() => Ok(Outcome::Refused { actual: 0 }),
            _ if self.restores.under_way() => Ok(Outcome::Done),
            Item::Move(step @ Step::Chunk(_)) => hand_off(|| self.step_move(step)).map(|()| Outcome::Done),
            Item::Move(step) => self.step_move(step).map(|()| Outcome::Done),
            Item::Index(step) if self.moving.access() == Access::Filling => hand_off(|| self.step_indexes(step)),
            _ if self.moving.access() != Access::Open => Ok(Outcome::Refused { actual: 0 }),
            Item::Hold(step) => {
                self.step_hold(step)?;
                Ok(Outcome::Done)
            }
            _ if self.hold.stage == Stage::Complete => Ok(Outcome::Refused { actual: 0 }),
            // `ChangeRef` reads every change that has the shortest form of its tag, and no owner writes another form.
            Item::Change(_) => Ok(Outcome::Refused { actual: 0 }),
            Item::Index(step) => hand_off(|| self.step_indexes(step)),
            Item::EffectsDone(numbers) => {
                for number in numbers {
                    self.drop_outgoing(number);
                }
                Ok(Outcome::Done)
            }
            Item::TellsDone { source, below } => {
                self.raise_watermark(GroupId(source.0), below)?;
                Ok(Outcome::Done)
            }
            Item::TaskFailed { number, attempts, retry_at_ms, error } => {
                self.note_failure(number, attempts, retry_at_ms, error)?;
                Ok(Outcome::Done)
            }
            Item::TimerDone { at_ms, number } => {
                self.drop_timer(at_ms, number)?;
                Ok(Outcome::Done)
            }
            Item::TimerToOutbox { at_ms, number } => {
                self.move_timer(at_ms, number)?;
                Ok(Outcome::Done)
            }
            Item::SetStopped { key, stopped, answer } => {
                self.set_stopped(key, stopped, answer)?;
                Ok(Outcome::Done)
            }
            Item::ForgetKeys { before_ms, limit } => {
                self.forget_answers(before_ms, limit as usize)?;
                Ok(Outcome::Done)
            }
            Item::Feed(step) => {
                self.step_feed(step)?;
                Ok(Outcome::Done)
            }
            Item::GiveUp { number, at_ms, error } => {
                self.bury(number, at_ms, error)?;
                Ok(Outcome::Done)
            }
            Item::RetryDeadLetter { number, at_ms, answer } => {
                self.retry_letter(number, at_ms, answer)?;
                Ok(Outcome::Done)
            }
            Item::DiscardDeadLetter { number, answer, notice } => {
                self.discard_letter(number, answer, notice)?;
                Ok(Outcome::Done)
            }
            Item::Rejected { key, base_version, answer } => self.apply_rejection(&key, base_version, answer),
        }
    }

    fn apply_change(&mut self, change: &mut ChangeRef<'_>) -> Result<Outcome, Error> {
        if self.has_happened(change)? {
            return Ok(Outcome::Duplicate);
        }
        let actual = self.entity_without_rebuild(&change.key)?.version;
        if actual != change.base_version {
            return Ok(Outcome::Refused { actual });
        }
        let version = self.fold(change)?;
        self.note_in_feed(change, version);
        self.take_cause(&change.cause, change.at_ms)?;
        if let Some(answer) = change.answer {
            self.write_answer(&change.key, answer, false)?;
        }
        let (chain, before) = (self.next_link(change.chain), self.meta.next_effect);
        for (at, effect) in (0..).zip(change.effects.drain(..)) {
            self.meta.next_effect = before + at;
            match effect {
                EffectRef::Erase => self.erase(&change.key)?,
                EffectRef::ForgetHistory if change.events.is_empty() || change.base_version == 0 => {}
                EffectRef::ForgetHistory => self.forget_history(&change.key, version - change.events.len() as u64)?,
                effect => self.add_effect(&change.key, effect, change.at_ms, chain)?,
            }
        }
        Ok(Outcome::Changed { version })
    }

    /// Stores the rejection as the answer of its idempotency key, and changes nothing else. Like a change, it is
    /// refused if the entity has another version than the one it was decided on.
    fn apply_rejection(&mut self, key: &EntityKey, base_version: u64, answer: KeyedAnswer) -> Result<Outcome, Error> {
        if self.answer(key, &answer.idempotency_key)?.is_some() {
            return Ok(Outcome::Duplicate);
        }
        let version = self.entity_without_rebuild(key)?.version;
        if version != base_version {
            return Ok(Outcome::Refused { actual: version });
        }
        self.write_answer(key, (&answer).into(), true)?;
        Ok(Outcome::Changed { version })
    }

    fn has_happened(&self, change: &ChangeRef<'_>) -> Result<bool, Error> {
        let is_settled = match &change.cause {
            // An effect that was never added: its own cause was refused.
            Cause::Effect { source, number, .. } if *source == self.overlay.group() => {
                !self.effects.contains_key(number)
            }
            cause => self.is_settled(cause)?,
        };
        Ok(is_settled
            || match &change.answer {
                Some(answer) => self.answer(&change.key, answer.idempotency_key)?.is_some(),
                None => false,
            })
    }

    /// True if a command with this cause has taken effect, or if the cause was given up.
    pub fn is_settled(&self, cause: &Cause) -> Result<bool, Error> {
        Ok(match cause {
            Cause::Client => false,
            Cause::Effect { source, number, .. } => self.has_received(*source, *number),
            Cause::Timer { at_ms, number } => self.overlay.get(&keys::timer(*at_ms, *number))?.is_none(),
            Cause::Task { number, .. } => !self.effects.contains_key(number),
        })
    }

    fn take_cause(&mut self, cause: &Cause, now_ms: u64) -> Result<(), Error> {
        match cause {
            Cause::Client => {}
            Cause::Effect { source, number, .. } if *source == self.overlay.group() => self.drop_outgoing(*number),
            Cause::Effect { source, number, done_below } => self.receive(*source, *number, *done_below)?,
            Cause::Timer { at_ms, number } => _ = self.drop_timer(*at_ms, *number)?,
            Cause::Task { number, dead: Some(error) } => self.bury(*number, now_ms, error.clone())?,
            Cause::Task { number, dead: None } => self.drop_outgoing(*number),
        }
        Ok(())
    }

    fn add_effect(
        &mut self,
        from: &EntityKey,
        effect: EffectRef<'_>,
        now_ms: u64,
        chain: CausalChain,
    ) -> Result<(), Error> {
        match effect {
            EffectRef::Tell { entity_type, id, command } => match EntityKey::check_id(id) {
                Ok(()) => {
                    let to = self.shared_key(KeyRef { entity_type, id });
                    let command = self.spare_effects.command(&command);
                    self.add_outgoing(from, Delivery::Tell { to, command }, chain)?;
                }
                // Owners refuse such decisions before they are proposed: see `Registry::check_effect`.
                Err(error) => tracing::error!(entity = %from, %error, "an effect names no entity and is dropped"),
            },
            EffectRef::Task(task) => {
                let task = self.spare_effects.task(&task);
                self.add_outgoing(from, Delivery::Task(QueuedTask::new(task, now_ms)), chain)?;
            }
            EffectRef::TimedTask(TimedTask { task, run_at_ms, deadline_ms }) => {
                let queued = QueuedTask { next_at_ms: run_at_ms, deadline_ms, ..QueuedTask::new(task, now_ms) };
                self.add_outgoing(from, Delivery::Task(queued), chain.until(run_at_ms, now_ms))?;
            }
            EffectRef::Schedule { name, at_ms, command } => {
                self.cancel_timer(from, &name)?;
                let chain = chain.until(at_ms, now_ms);
                self.add_timer(Timer { entity: from.clone(), name, command, chain }, at_ms)?;
            }
            EffectRef::CancelSchedule { name } => self.cancel_timer(from, name)?,
            EffectRef::DeadLetter { task, attempts, error } => {
                let queued = QueuedTask { attempts, ..QueuedTask::new(task, now_ms) };
                self.add_outgoing(from, Delivery::Task(queued), chain)?;
                self.bury(self.meta.next_effect, now_ms, shorten(error))?;
            }
            // They change the entity itself: see `apply_change`.
            EffectRef::Erase | EffectRef::ForgetHistory | EffectRef::StartVersion(_) => {}
        }
        Ok(())
    }

    /// Frees the memory that is kept for further changes.
    pub(super) fn free_spare(&mut self) {
        self.spare_effects = SpareEffects::default();
        self.with_outdated_rows.shrink_to_fit();
        self.overlay.free_spare();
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
        self.write_received();
        self.update_rows();
        self.write_entities()?;
        if std::mem::take(&mut self.lists_changed) | self.unlisted.take_changed() {
            let lists = encode(&self.complete_lists())?;
            self.overlay.local().put(keys::LISTS, lists);
        }
        Ok(())
    }
}

pub fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>, Error> {
    wire::encode_any_size("applied state", value).map_err(corrupt)
}

/// Like [`encode`], for a value that the overlay copies at once.
fn encode_in_buffer<T: Serialize>(value: &T) -> Result<Buffer, Error> {
    Buffer::encode("applied state", value).map_err(corrupt)
}

pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Error> {
    wire::decode("applied state", bytes).map_err(corrupt)
}

pub fn corrupt(error: codec::Error) -> Error {
    Error::Corrupt { place: "applied state".into(), detail: error.to_string() }
}

pub fn unreadable_entry(index: u64, group: GroupId, error: &codec::Error) -> Error {
    Error::Corrupt { place: format!("log entry {index} of group {}", group.0), detail: error.to_string() }
}

/// True if the store has read a row as it was written, but the row makes no sense.
pub fn is_wrong_row(error: &Error) -> bool {
    matches!(error, Error::Corrupt { place, .. } if place.ends_with("applied state"))
}

#[cfg(test)]
mod plain_value_tests;
#[cfg(test)]
pub mod tests;
