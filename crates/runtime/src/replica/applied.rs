//! A replica's applied state, and how a log item changes it.
//!
//! DETERMINISTIC-APPLY: this module reads no clock and draws no random numbers. The result of an item depends only on
//! the item and the state, so all replicas end up with the same state.

mod history;

use super::{
    applied_entries::{AppliedEntryIndex, LogPlace},
    backup::Restores,
    dead_letters::shorten,
    entry::{self, Change, Item, Kept, KeyedAnswer, Outcome, Proposal},
    keys, lists,
    overlay::Overlay,
    registry::{Registry, State},
    running_hash::RunningHash,
};
use crate::{
    replication::{self, Position},
    request::{CausalChain, Cause},
};
use bytes::Bytes;
use foldhash::HashMap;
use quorate_entity::{Effect, EntityKey, GroupId, Row, Task, TimedTask, Versioned, codec, wire};
use quorate_storage::{Error, Storage};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{
    collections::{BTreeMap, BTreeSet},
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

/// Progress and counters, written with every checkpoint.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Meta {
    pub progress: replication::Applied,
    /// The last number given to an effect,
    pub next_effect: u64,
    /// and to a timer.
    pub next_timer: u64,
    /// The last entry that a session proposed.
    pub proposal: Proposal,
}

/// Index of the last entry in a replica's state on disk; 0 if there is none. The replica need not be open.
pub fn checkpointed_index(storage: &Arc<dyn Storage>, group: GroupId) -> Result<u64, Error> {
    let meta = Overlay::open(storage.clone(), group)?.get(keys::META)?;
    let meta: Option<Meta> = meta.map(|bytes| decode(&bytes)).transpose()?;
    Ok(meta.and_then(|meta| meta.progress.position).map_or(0, |position| position.index))
}

/// An effect that waits for delivery.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outgoing {
    pub from: EntityKey,
    pub delivery: Delivery,
    pub chain: CausalChain,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Delivery {
    Tell { to: EntityKey, command: Versioned },
    Task(QueuedTask),
}

/// A task and its progress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueuedTask {
    pub task: Task,
    /// The number under which the task was first requested, if it was a dead letter since and has a new one. The
    /// handler's idempotency key contains the first number, so the key never changes.
    pub first_number: Option<u64>,
    pub queued_at_ms: u64,
    pub deadline_ms: Option<u64>,
    /// Number of failed attempts.
    pub attempts: u32,
    /// Earliest time of the next attempt.
    pub next_at_ms: u64,
    pub last_error: Option<String>,
}

impl QueuedTask {
    fn new(task: Task, queued_at_ms: u64) -> Self {
        let (attempts, next_at_ms) = (0, 0);
        Self { task, first_number: None, queued_at_ms, deadline_ms: None, attempts, next_at_ms, last_error: None }
    }
}

/// A command that an entity gets at a later time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timer {
    pub entity: EntityKey,
    pub name: String,
    pub command: Versioned,
    pub chain: CausalChain,
}

#[derive(Serialize, Deserialize)]
pub struct EntityRecord {
    version: u64,
    /// The first events, up to this number, are deleted.
    forgotten: u64,
    at_ms: u64,
    state: Option<Versioned>,
}

impl EntityRecord {
    /// True for a record as backups contain it: readable and without a state.
    pub fn is_valid(record: &[u8]) -> bool {
        let is_valid =
            |record: Self| record.state.is_none() && record.version < 1 << 62 && record.forgotten <= record.version;
        decode::<Self>(record).is_ok_and(is_valid)
    }
}

#[derive(Serialize, Deserialize)]
pub struct EventRecord<E = Versioned> {
    at_ms: u64,
    event: E,
}

impl EventRecord {
    pub fn is_readable(record: &[u8]) -> bool {
        decode::<Self>(record).is_ok()
    }
}

/// An entity's applied state. `state` is `None` if its type is not registered, or if this build cannot read its
/// history.
pub struct Entity {
    pub version: u64,
    forgotten: u64,
    pub at_ms: u64,
    pub state: Option<State>,
    /// The list rows that were written last, if the entity has changed since. Such an entity is dirty and stays cached.
    pub(super) outdated_rows: Option<Vec<Row>>,
    dirty: bool,
    used: bool,
}

impl Entity {
    /// Includes the entity in the next checkpoint.
    pub fn touch(&mut self) {
        self.dirty = true;
    }
}

/// Effects received from one source shard.
#[derive(Default)]
struct Received {
    /// All effects with lower numbers have been received.
    below: u64,
    numbers: BTreeSet<u64>,
}

pub struct AppliedState {
    pub overlay: Overlay,
    pub meta: Meta,
    pub outbox: BTreeMap<u64, Outgoing>,
    /// The outbox rows of effects up to this number are written. The others follow at the end of the log entry, so that
    /// an effect that is delivered in the entry of its cause needs no row.
    written_effects: u64,
    /// Number of effects in the outbox, by the root of their causal chain.
    by_root: HashMap<u32, usize>,
    /// Numbers of the dead letters.
    pub letters: BTreeSet<u64>,
    /// Entities that an operator has stopped.
    pub stopped: BTreeSet<EntityKey>,
    /// Due time and number of the next timer. May be too early after a cancellation, but never too late. Scans start
    /// here, so that they skip the timers that have fired since the last checkpoint.
    next_timer: Option<(u64, u64)>,
    pub applied_entries: AppliedEntryIndex,
    /// The entry that is being applied.
    place: LogPlace,
    /// Versions of the stored list rows. Written with a checkpoint if they changed.
    pub lists: lists::Versions,
    pub lists_changed: bool,
    /// The entities that wait for [`AppliedState::update_rows`].
    pub(super) with_outdated_rows: Vec<EntityKey>,
    pub registry: Arc<Registry>,
    pub restores: Restores,
    pub entities: HashMap<EntityKey, Entity>,
    received: HashMap<GroupId, Received>,
}

impl AppliedState {
    /// Opens the state of the last checkpoint.
    pub fn open(storage: Arc<dyn Storage>, group: GroupId, registry: Arc<Registry>) -> Result<Self, Error> {
        let mut overlay = Overlay::open(storage, group)?;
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
            written_effects: 0,
            by_root: HashMap::default(),
            letters: BTreeSet::new(),
            stopped: BTreeSet::new(),
            next_timer: None,
            lists: lists::Versions::new(),
            lists_changed: false,
            with_outdated_rows: Vec::new(),
            applied_entries,
            place: LogPlace::default(),
            restores: Restores::default(),
            entities: HashMap::default(),
            received: HashMap::default(),
        };
        state.load_restores()?;
        state.load()?;
        state.open_lists()?;
        Ok(state)
    }

    /// Loads the parts that are kept in memory: outbox, dead letters, stopped entities, received effects, next timer.
    pub fn load(&mut self) -> Result<(), Error> {
        self.outbox.clear();
        self.by_root.clear();
        self.letters.clear();
        self.received.clear();
        self.load_outbox()?;
        // While a backup is being restored, there are rows with higher numbers.
        let last = self.outbox.last_key_value().map_or(0, |(last, _)| *last);
        self.written_effects = last.max(self.meta.next_effect);
        self.load_letters()?;
        self.load_stopped()?;
        self.load_received()?;
        // Start the search at the beginning.
        self.next_timer = Some((0, 0));
        self.refresh_next_timer()
    }

    fn load_outbox(&mut self) -> Result<(), Error> {
        for (key, value) in self.overlay.scan(b"o", b"p", usize::MAX / 2)? {
            if let Some(number) = keys::parse_number(&key) {
                self.wait(number, decode(&value)?);
            }
        }
        Ok(())
    }

    fn load_received(&mut self) -> Result<(), Error> {
        for (key, value) in self.overlay.scan(b"r", b"s", usize::MAX / 2)? {
            match keys::parse_received(&key) {
                Some((source, 0)) => self.received.entry(source).or_default().below = decode(&value)?,
                Some((source, number)) => {
                    self.received.entry(source).or_default().numbers.insert(number);
                }
                None => {}
            }
        }
        Ok(())
    }

    pub fn next_timer_at_ms(&self) -> Option<u64> {
        self.next_timer.map(|(at_ms, _)| at_ms)
    }

    pub fn refresh_next_timer(&mut self) -> Result<(), Error> {
        if let Some((at_ms, number)) = self.next_timer {
            let first = self.overlay.scan(&keys::timer(at_ms, number), b"u", 1)?;
            self.next_timer = first.first().and_then(|(key, _)| keys::parse_timer(key));
        }
        Ok(())
    }

    /// Begins a log entry. The following calls belong to it.
    pub fn begin(&mut self, place: LogPlace) {
        self.place = place;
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
        self.applied_entries.record(self.place);
        self.overlay.running_hash.end(self.place);
        self.meta.progress.position = Some(Position { term: self.place.term, index: self.place.index });
        Ok(())
    }

    pub fn apply(&mut self, item: Item) -> Result<Outcome, Error> {
        let last_effect = self.meta.next_effect + item.effect_numbers();
        let outcome = self.apply_item(item)?;
        self.meta.next_effect = self.meta.next_effect.max(last_effect);
        Ok(outcome)
    }

    fn apply_item(&mut self, item: Item) -> Result<Outcome, Error> {
        match item {
            Item::Restore { backup, step } => self.restore(backup, step),
            // The owner proposed these before the restore began.
            Item::Change(_) | Item::Rejected { .. } if self.restores.under_way() => Ok(Outcome::Refused { actual: 0 }),
            _ if self.restores.under_way() => Ok(Outcome::Done),
            Item::Change(change) => self.apply_change(change),
            Item::EffectsDone(numbers) => {
                for number in numbers {
                    self.drop_outgoing(number);
                }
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

    fn apply_change(&mut self, change: Change) -> Result<Outcome, Error> {
        if self.has_happened(&change)? {
            return Ok(Outcome::Duplicate);
        }
        let actual = self.entity(&change.key)?.version;
        if actual != change.base_version {
            return Ok(Outcome::Refused { actual });
        }
        let version = self.fold(&change)?;
        self.take_cause(&change.cause, change.at_ms)?;
        if let Some(answer) = change.answer {
            self.keep_answer(&change.key, answer)?;
        }
        let (chain, before) = (self.next_link(change.chain), self.meta.next_effect);
        for (at, effect) in (0..).zip(change.effects) {
            self.meta.next_effect = before + at;
            match effect {
                Effect::Erase => self.erase(&change.key)?,
                Effect::ForgetHistory if change.events.is_empty() => {}
                Effect::ForgetHistory => self.forget_history(&change.key, version - change.events.len() as u64)?,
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
        let version = self.entity(key)?.version;
        if version != base_version {
            return Ok(Outcome::Refused { actual: version });
        }
        self.keep(key, Kept { answer, rejected: true })?;
        Ok(Outcome::Changed { version })
    }

    fn has_happened(&self, change: &Change) -> Result<bool, Error> {
        let is_settled = match &change.cause {
            // An effect that was never added: its own cause was refused.
            Cause::Effect { source, number, .. } if *source == self.overlay.group() => {
                !self.outbox.contains_key(number)
            }
            cause => self.is_settled(cause)?,
        };
        Ok(is_settled
            || match &change.answer {
                Some(answer) => self.answer(&change.key, &answer.idempotency_key)?.is_some(),
                None => false,
            })
    }

    /// True if a command with this cause has taken effect, or if the cause was given up.
    pub fn is_settled(&self, cause: &Cause) -> Result<bool, Error> {
        Ok(match cause {
            Cause::Client => false,
            Cause::Effect { source, number, .. } => self.has_received(*source, *number),
            Cause::Timer { at_ms, number } => self.overlay.get(&keys::timer(*at_ms, *number))?.is_none(),
            Cause::Task { number, .. } => !self.outbox.contains_key(number),
        })
    }

    /// Appends the events to the history and folds them into the state.
    fn fold(&mut self, change: &Change) -> Result<u64, Error> {
        let entity_type = self.registry.entity_type(&change.key.entity_type).cloned();
        let floor = self.restores.version_floor();
        let start = entry::start_version(change.base_version, floor, &change.events, &change.effects);
        let mut version = start;
        for event in &change.events {
            version += 1;
            let record = EventRecord { at_ms: change.at_ms, event };
            self.overlay.replicated().put_new(keys::history(&change.key, version), encode(&record)?);
        }
        let Some(entity) = self.entities.get_mut(&change.key) else { return Ok(version) };
        if let (Some(entity_type), Some(state), None) = (&entity_type, &entity.state, &entity.outdated_rows)
            && !change.events.is_empty()
        {
            entity.outdated_rows = Some(lists::of(entity_type, &change.key, entity.version, state));
            self.with_outdated_rows.push(change.key.clone());
        }
        for event in &change.events {
            let folded = match (&entity_type, &mut entity.state) {
                (Some(entity_type), Some(state)) => catch_unwind(AssertUnwindSafe(|| entity_type.evolve(state, event))),
                _ => break,
            };
            if !matches!(folded, Ok(Ok(()))) {
                tracing::error!(entity = %change.key, version, "an event cannot be folded; the entity is closed");
                entity.state = None;
            }
        }
        entity.version = version;
        if change.base_version == 0 {
            entity.forgotten = start;
        }
        // An entity without events needs no row.
        if version > 0 {
            entity.at_ms = entity.at_ms.max(change.at_ms);
            entity.dirty = true;
        }
        if entity.state.is_none() && !change.events.is_empty() {
            self.rows_are_lost(&change.key.entity_type);
        }
        Ok(version)
    }

    /// Deletes an entity. The next command finds it without events.
    fn erase(&mut self, key: &EntityKey) -> Result<(), Error> {
        self.forget_history(key, u64::MAX)?;
        let entity_type = self.registry.entity_type(&key.entity_type).cloned();
        let entity = self.entities.remove(key);
        match (entity_type, entity) {
            (Some(entity_type), Some(Entity { version, state: Some(state), outdated_rows, .. })) => {
                let rows = outdated_rows.unwrap_or_else(|| lists::of(&entity_type, key, version, &state));
                self.move_rows(key, &rows, &[]);
            }
            _ => self.rows_are_lost(&key.entity_type),
        }
        self.overlay.local().delete(keys::entity(key));
        Ok(())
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

    /// The causal chain for the effects of a command whose own chain is `chain`.
    pub fn next_link(&self, chain: CausalChain) -> CausalChain {
        chain.next(self.overlay.group(), self.meta.next_effect)
    }

    fn add_effect(&mut self, from: &EntityKey, effect: Effect, now_ms: u64, chain: CausalChain) -> Result<(), Error> {
        match effect {
            Effect::Tell { entity_type, id, command } => match EntityKey::new(entity_type, id) {
                Ok(to) => self.add_outgoing(from, Delivery::Tell { to, command }, chain)?,
                // Owners refuse such decisions before they are proposed: see `Registry::check_effect`.
                Err(error) => tracing::error!(entity = %from, %error, "an effect names no entity and is dropped"),
            },
            Effect::Task(task) => {
                self.add_outgoing(from, Delivery::Task(QueuedTask::new(task, now_ms)), chain)?;
            }
            Effect::TimedTask(TimedTask { task, run_at_ms, deadline_ms }) => {
                let queued = QueuedTask { next_at_ms: run_at_ms, deadline_ms, ..QueuedTask::new(task, now_ms) };
                self.add_outgoing(from, Delivery::Task(queued), chain.until(run_at_ms, now_ms))?;
            }
            Effect::Schedule { name, at_ms, command } => {
                self.cancel_timer(from, &name)?;
                let chain = chain.until(at_ms, now_ms);
                self.add_timer(Timer { entity: from.clone(), name, command, chain }, at_ms)?;
            }
            Effect::CancelSchedule { name } => self.cancel_timer(from, &name)?,
            Effect::DeadLetter { task, attempts, error } => {
                let queued = QueuedTask { attempts, ..QueuedTask::new(task, now_ms) };
                self.add_outgoing(from, Delivery::Task(queued), chain)?;
                self.bury(self.meta.next_effect, now_ms, shorten(error))?;
            }
            // They change the entity itself: see `apply_change`.
            Effect::Erase | Effect::ForgetHistory | Effect::StartVersion(_) => {}
        }
        Ok(())
    }

    pub fn add_outgoing(&mut self, from: &EntityKey, delivery: Delivery, chain: CausalChain) -> Result<(), Error> {
        self.meta.next_effect += 1;
        self.wait(self.meta.next_effect, Outgoing { from: from.clone(), delivery, chain });
        Ok(())
    }

    /// Writes the outbox rows of new effects.
    fn write_effects(&mut self) -> Result<(), Error> {
        for (number, outgoing) in self.outbox.range(self.written_effects + 1..) {
            self.overlay.replicated().put_new(keys::outbox(*number), encode(outgoing)?);
        }
        self.written_effects = self.written_effects.max(self.meta.next_effect);
        Ok(())
    }

    fn wait(&mut self, number: u64, outgoing: Outgoing) {
        *self.by_root.entry(outgoing.chain.root).or_default() += 1;
        self.outbox.insert(number, outgoing);
    }

    pub fn drop_outgoing(&mut self, number: u64) {
        let Some(outgoing) = self.outbox.remove(&number) else { return };
        if number <= self.written_effects {
            self.overlay.replicated().delete(keys::outbox(number));
        }
        let root = outgoing.chain.root;
        if let Some(waiting) = self.by_root.get_mut(&root) {
            *waiting -= 1;
            if *waiting == 0 {
                self.by_root.remove(&root);
            }
        }
    }

    /// Number of effects in the outbox with this root.
    pub fn waiting_of(&self, root: u32) -> usize {
        self.by_root.get(&root).copied().unwrap_or_default()
    }

    fn note_failure(&mut self, number: u64, failures: u32, at_ms: u64, error: String) -> Result<(), Error> {
        if let Some(outgoing) = self.outbox.get_mut(&number) {
            if let Delivery::Task(task) = &mut outgoing.delivery {
                (task.attempts, task.next_at_ms, task.last_error) = (failures, at_ms, Some(error));
            }
            if number <= self.written_effects {
                self.overlay.replicated().put(keys::outbox(number), encode(outgoing)?);
            }
        }
        Ok(())
    }

    fn add_timer(&mut self, timer: Timer, at_ms: u64) -> Result<(), Error> {
        self.meta.next_timer += 1;
        let number = self.meta.next_timer;
        self.overlay.replicated().put(keys::timer_name(&timer.entity, &timer.name), encode(&(at_ms, number))?);
        self.overlay.replicated().put_new(keys::timer(at_ms, number), encode(&timer)?);
        let added = (at_ms, number);
        self.next_timer = Some(self.next_timer.map_or(added, |next| next.min(added)));
        Ok(())
    }

    fn cancel_timer(&mut self, entity: &EntityKey, name: &str) -> Result<(), Error> {
        let by_name = keys::timer_name(entity, name);
        if let Some(bytes) = self.overlay.get(&by_name)? {
            let (at_ms, number) = decode(&bytes)?;
            self.overlay.replicated().delete(keys::timer(at_ms, number));
            self.overlay.replicated().delete(by_name);
        }
        Ok(())
    }

    fn drop_timer(&mut self, at_ms: u64, number: u64) -> Result<Option<Timer>, Error> {
        let key = keys::timer(at_ms, number);
        let timer: Option<Timer> = self.overlay.get(&key)?.map(|bytes| decode(&bytes)).transpose()?;
        if let Some(timer) = &timer {
            self.overlay.replicated().delete(key);
            self.overlay.replicated().delete(keys::timer_name(&timer.entity, &timer.name));
        }
        self.refresh_next_timer()?;
        Ok(timer)
    }

    /// Replaces a timer by a tell from its entity to itself.
    fn move_timer(&mut self, at_ms: u64, number: u64) -> Result<(), Error> {
        let Some(Timer { entity, command, chain, .. }) = self.drop_timer(at_ms, number)? else { return Ok(()) };
        let chain = self.next_link(chain);
        self.add_outgoing(&entity, Delivery::Tell { to: entity.clone(), command }, chain)
    }

    /// Up to `limit` timers due at `now_ms`, earliest first.
    pub fn due_timers(&self, now_ms: u64, limit: usize) -> Result<Vec<(u64, u64, Timer)>, Error> {
        let Some((at_ms, number)) = self.next_timer else { return Ok(Vec::new()) };
        let (start, end) = (keys::timer(at_ms, number), keys::timer(now_ms.saturating_add(1), 0));
        let mut due = Vec::new();
        for (key, value) in self.overlay.scan(&start, &end, limit)? {
            if let Some((at_ms, number)) = keys::parse_timer(&key) {
                due.push((at_ms, number, decode(&value)?));
            }
        }
        Ok(due)
    }

    /// True if an effect has taken effect here or was given up. An effect of this shard itself waits in the outbox until
    /// then.
    pub fn has_received(&self, source: GroupId, number: u64) -> bool {
        if source == self.overlay.group() {
            return number <= self.meta.next_effect && !self.outbox.contains_key(&number);
        }
        self.received.get(&source).is_some_and(|r| number < r.below || r.numbers.contains(&number))
    }

    fn receive(&mut self, source: GroupId, number: u64, done_below: u64) -> Result<(), Error> {
        let received = self.received.entry(source).or_default();
        received.numbers.insert(number);
        self.overlay.replicated().put_new(keys::received(source, number), Bytes::new());
        if done_below > received.below {
            received.below = done_below;
            let kept = received.numbers.split_off(&done_below);
            for old in std::mem::replace(&mut received.numbers, kept) {
                self.overlay.replicated().delete(keys::received(source, old));
            }
            self.overlay.replicated().put(keys::received(source, 0), encode(&done_below)?);
        }
        Ok(())
    }

    pub fn keep_answer(&mut self, entity: &EntityKey, answer: KeyedAnswer) -> Result<(), Error> {
        self.keep(entity, Kept { answer, rejected: false })
    }

    fn keep(&mut self, entity: &EntityKey, kept: Kept) -> Result<(), Error> {
        let KeyedAnswer { idempotency_key, expires_at_ms, .. } = &kept.answer;
        let expiry = keys::answer_expiry(*expires_at_ms, entity, idempotency_key);
        self.overlay.replicated().put(keys::answer(entity, idempotency_key), encode(&kept)?);
        self.overlay.replicated().put(expiry, encode(&self.place)?);
        Ok(())
    }

    pub fn answer(&self, entity: &EntityKey, idempotency_key: &str) -> Result<Option<Kept>, Error> {
        let kept = self.overlay.get(&keys::answer(entity, idempotency_key))?;
        kept.map(|bytes| decode(&bytes)).transpose()
    }

    /// The log entry of the change that this answer belongs to; `None` if it was restored from a backup.
    pub fn place_of(&self, entity: &EntityKey, answer: &KeyedAnswer) -> Result<Option<LogPlace>, Error> {
        let expiry = keys::answer_expiry(answer.expires_at_ms, entity, &answer.idempotency_key);
        let place = self.overlay.get(&expiry)?.filter(|bytes| !bytes.is_empty());
        place.map(|bytes| decode(&bytes)).transpose()
    }

    /// True if an answer expired before `now_ms`.
    pub fn has_expired_answers(&self, now_ms: u64) -> Result<bool, Error> {
        Ok(!self.overlay.scan(b"x", &[b"x".as_slice(), &now_ms.to_be_bytes()].concat(), 1)?.is_empty())
    }

    fn forget_answers(&mut self, before_ms: u64, limit: usize) -> Result<(), Error> {
        let end = [b"x".as_slice(), &before_ms.to_be_bytes()].concat();
        for (key, _) in self.overlay.scan(b"x", &end, limit)? {
            if let Some((_, answer)) = keys::parse_answer_expiry(&key) {
                self.overlay.replicated().delete(answer);
            }
            self.overlay.replicated().delete(key);
        }
        Ok(())
    }

    /// The applied entity. Version 0 and an empty state if it has no events.
    pub fn entity(&mut self, key: &EntityKey) -> Result<&mut Entity, Error> {
        if !self.entities.contains_key(key) {
            let loaded = self.load_entity(key)?;
            self.entities.insert(key.clone(), loaded);
        }
        match self.entities.get_mut(key) {
            Some(entity) => {
                entity.used = true;
                Ok(entity)
            }
            None => Err(Error::Poisoned { detail: format!("entity {key} vanished from the cache") }),
        }
    }

    /// Passes the applied entity to `show`. Does not add it to the cache.
    pub fn with_entity<R>(&self, key: &EntityKey, show: impl FnOnce(&Entity) -> Result<R, Error>) -> Result<R, Error> {
        match self.entities.get(key) {
            Some(entity) => show(entity),
            None => show(&self.load_entity(key)?),
        }
    }

    fn load_entity(&self, key: &EntityKey) -> Result<Entity, Error> {
        let record: Option<EntityRecord> =
            self.overlay.get(&keys::entity(key))?.map(|bytes| decode(&bytes)).transpose()?;
        let (version, forgotten, at_ms, stored) =
            record.map_or((0, 0, 0, None), |r| (r.version, r.forgotten, r.at_ms, r.state));
        let state = match (self.registry.entity_type(&key.entity_type), stored) {
            (None, _) => None,
            (Some(entity_type), _) if version == 0 => Some(entity_type.empty()),
            (Some(entity_type), Some(stored)) => match entity_type.load(&stored) {
                Ok(Some(state)) => Some(state),
                Ok(None) => self.refold(key, version)?,
                Err(error) => {
                    tracing::error!(entity = %key, %error, "a stored state cannot be read; folding its history");
                    self.refold(key, version)?
                }
            },
            (_, None) => self.refold(key, version)?,
        };
        Ok(Entity { version, forgotten, at_ms, state, outdated_rows: None, dirty: false, used: true })
    }

    /// Folds the whole history again, after a change of the state's encoding.
    fn refold(&self, key: &EntityKey, version: u64) -> Result<Option<State>, Error> {
        const STEP: usize = 256;
        let Some(entity_type) = self.registry.entity_type(&key.entity_type) else { return Ok(None) };
        let (mut state, mut after) = (entity_type.empty(), 0);
        while after < version {
            let events = self.history(key, after, STEP)?;
            let Some(last) = events.last().map(|e| e.sequence) else { return Ok(None) };
            for stored in &events {
                let folded = catch_unwind(AssertUnwindSafe(|| entity_type.evolve(&mut state, &stored.event)));
                if !matches!(folded, Ok(Ok(()))) {
                    tracing::error!(entity = %key, sequence = stored.sequence, "an event cannot be folded");
                    return Ok(None);
                }
            }
            after = last;
        }
        Ok(Some(state))
    }

    /// The entity's version, the time of its last change, and a copy of its state.
    pub fn copy_of(&mut self, key: &EntityKey) -> Result<(u64, u64, Option<State>), Error> {
        let entity_type = self.registry.entity_type(&key.entity_type).cloned();
        let entity = self.entity(key)?;
        let state = match (&entity_type, &entity.state) {
            (Some(entity_type), Some(state)) => Some(entity_type.copy(state)),
            _ => None,
        };
        Ok((entity.version, entity.at_ms, state))
    }

    /// Passes an entity's state to `look`, without adding it to the cache. Returns the version and the result. `None`
    /// if the entity has no events or no readable state.
    pub fn with_state<R>(&self, key: &EntityKey, look: impl FnOnce(&State) -> R) -> Result<Option<(u64, R)>, Error> {
        self.with_entity(key, |entity| {
            Ok(entity.state.as_ref().filter(|_| entity.version > 0).map(|state| (entity.version, look(state))))
        })
    }

    /// The applied state in encoded form. `None` if the entity has no events, or if its state cannot be encoded; the
    /// caller then folds the history.
    pub fn encoded_state(&mut self, key: &EntityKey) -> Result<(u64, Option<Versioned>), Error> {
        let entity_type = self.registry.entity_type(&key.entity_type).cloned();
        let entity = self.entity(key)?;
        let state = match (&entity_type, &entity.state) {
            (Some(entity_type), Some(state)) if entity.version > 0 => entity_type.save(state).ok(),
            _ => None,
        };
        Ok((entity.version, state))
    }

    /// Writes changed entities and the progress into the overlay, before a flush.
    pub fn prepare_checkpoint(&mut self, receipts_kept: u64) -> Result<(), Error> {
        self.settle()?;
        self.applied_entries.checkpoint(&mut self.overlay, receipts_kept)?;
        let running_hash = encode(self.overlay.running_hash.saved())?;
        self.overlay.local().put(keys::RUNNING_HASH.to_vec(), running_hash);
        self.overlay.local().put(keys::META.to_vec(), encode(&self.meta)?);
        Ok(())
    }

    /// Writes changed entities into the overlay, so that overlay and store contain the complete state. A state that
    /// cannot be encoded is left out; it is folded from its history when the entity is next loaded.
    pub fn settle(&mut self) -> Result<(), Error> {
        self.write_effects()?;
        self.update_rows();
        let mut unstored = Vec::new();
        for (key, entity) in self.entities.iter_mut().filter(|(_, e)| e.dirty) {
            let entity_type = self.registry.entity_type(&key.entity_type);
            let state = match (entity_type, &entity.state) {
                (Some(entity_type), Some(state)) => {
                    entity_type.save(state).map_err(|error| unstored.push((key.clone(), error))).ok()
                }
                _ => None,
            };
            let Entity { version, forgotten, at_ms, .. } = *entity;
            let record = EntityRecord { version, forgotten, at_ms, state };
            self.overlay.local().put(keys::entity(key), encode(&record)?);
            entity.dirty = false;
        }
        // One log line per checkpoint, not one per entity.
        if let Some((entity, error)) = unstored.iter().min_by_key(|(entity, _)| entity) {
            let states = unstored.len();
            tracing::error!(%entity, %error, states, "a state cannot be stored; its history is folded when it is needed");
        }
        if std::mem::take(&mut self.lists_changed) {
            self.overlay.local().put(keys::LISTS.to_vec(), encode(&self.lists)?);
        }
        Ok(())
    }

    /// Drops clean entities that were not used since the last call, if there are more than `max`.
    pub fn shrink_cache(&mut self, max: usize) {
        if self.entities.len() > max {
            self.entities.retain(|_, e| e.dirty || std::mem::take(&mut e.used));
        }
        if self.entities.len() > max {
            self.entities.retain(|_, e| e.dirty);
        }
    }
}

/// An entity's record without its state, which follows from the history, and the number of its events. That number
/// includes the versions that were skipped after a restore.
pub fn without_state(record: &[u8]) -> Result<(Bytes, u64), Error> {
    let record = EntityRecord { state: None, ..decode(record)? };
    Ok((encode(&record)?.into(), record.version.saturating_sub(record.forgotten)))
}

/// The time of an entity's last change, in its record.
pub fn changed_at_ms(record: &[u8]) -> Result<u64, Error> {
    Ok(decode::<EntityRecord>(record)?.at_ms)
}

pub fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>, Error> {
    wire::encode_any_size("applied state", value).map_err(corrupt)
}

pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Error> {
    wire::decode("applied state", bytes).map_err(corrupt)
}

pub fn corrupt(error: codec::Error) -> Error {
    Error::Corrupt { place: "applied state".into(), detail: error.to_string() }
}

#[cfg(test)]
pub mod tests;
