//! The replicated state machine of a shard: applies packed entries, and lets others read the result.

mod barring;
mod decoded;
mod rebuilds;
mod snapshots;
mod state_lock;

use super::{
    applied::{Answers, AppliedState, Outgoing, Timer, hold::HoldWatch, unreadable_entry},
    applied_entries::LogPlace,
    changed_entities::{ChangedEntities, Followers},
    entry::{self, Kept, KeyedAnswer, Outcome, Proposal},
    generations,
    integrity::{
        audit::Auditor,
        running_hash::StateHash,
        standing::{Standing, Stored},
    },
    options::{LARGE_BYTES, Options},
    registry::{Registry, State, app_code::AppCode},
    rows::is_wrong_row,
    transfer::{backup::Pinned, moving::Access},
};
use crate::{
    replication::{Applied, CommittedEntry, EntryKind, Machine, Position, SnapshotSink, SnapshotSource},
    request::{Receipt, StoredEvent, StoredState},
};
use bytes::Bytes;
use decoded::DecodedEvents;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use quorate_entity::{__private::invariant, EntityKey, GroupId, ShardId};
use quorate_storage::{Error, StateRead, Storage};
use smallvec::SmallVec;
use state_lock::StateLock;
use std::{
    collections::HashMap,
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
};
use tokio::sync::{Notify, oneshot, watch};
use tracing::Span;

/// The state of one replica. Cheap to clone.
#[derive(Clone)]
pub struct ShardMachine(Arc<Inner>);

struct Inner {
    group: GroupId,
    storage: Arc<dyn Storage>,
    registry: Arc<Registry>,
    app_code: AppCode,
    entities_cached: usize,
    /// Number of entries in the index of applied entries.
    receipts_kept: AtomicU64,
    state: StateLock<AppliedState>,
    /// Held while the stored rows or their generations change.
    writing: tokio::sync::Mutex<snapshots::Staging>,
    views: Mutex<Vec<Weak<dyn StateRead>>>,
    /// Locked after `state`.
    standing: watch::Sender<Standing>,
    /// Locked after `state`.
    wanted_scans: Mutex<barring::WantedScans>,
    /// Progress of the last durable checkpoint.
    checkpoint: Mutex<Option<Applied>>,
    auditor: Auditor,
    /// Number of entities that an operator has stopped. If it is 0, a command needs no further check.
    stopped_count: AtomicUsize,
    /// Locked after `state`.
    watchers: Mutex<foldhash::HashMap<EntityKey, SmallVec<oneshot::Sender<()>, 1>>>,
    followers: Followers,
    /// Term and index of the last applied entry.
    progress: watch::Sender<(u64, u64)>,
    outbox_grew: Notify,
    timers_changed: Notify,
    rebuild_wanted: Notify,
    /// True while a backup is being restored into the shard, or while the shard waits for one.
    restoring: watch::Sender<bool>,
    hold: HoldWatch,
    access: watch::Sender<Access>,
    /// Notified when a checkpoint is durable.
    flushed: Notify,
    /// The spans of commits whose entries were proposed here and are not applied yet.
    commits: Mutex<HashMap<Proposal, Vec<Span>>>,
    decoded: DecodedEvents,
}

/// The result of looking up a log entry in a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Found {
    /// The replica has applied this entry at the index.
    Applied(LogPlace),
    /// The replica has not reached the index yet.
    NotYet,
    /// Older than the index of applied entries.
    Forgotten,
}

impl ShardMachine {
    /// Opens the state machine of a group at its last checkpoint, or empty if there is none.
    pub fn open(
        group: GroupId,
        storage: Arc<dyn Storage>,
        registry: Arc<Registry>,
        entities_cached: usize,
    ) -> Result<Self, Error> {
        let state = AppliedState::open(storage.clone(), group, registry)?;
        let stored = Stored { bar: None, ..Stored::load(&*storage, group, state.overlay.generation())? };
        Ok(Self::with(state, stored, entities_cached))
    }

    fn with(state: AppliedState, stored: Stored, entities_cached: usize) -> Self {
        let applied = state.meta.progress.clone();
        let at = applied.position.map_or((0, 0), |p| (p.term, p.index));
        let restoring = state.is_restoring();
        let hold = HoldWatch::new(state.hold.stage());
        let access = watch::Sender::new(state.moving.access());
        let stopped_count = AtomicUsize::new(state.stopped.len());
        let checkpoint = applied.position.is_some().then_some(applied);
        Self(Arc::new(Inner {
            group: state.overlay.group(),
            storage: state.overlay.storage().clone(),
            registry: state.registry.clone(),
            app_code: AppCode::current(),
            entities_cached,
            receipts_kept: AtomicU64::new(Options::default().receipts_kept),
            state: StateLock::new(state),
            writing: tokio::sync::Mutex::default(),
            views: Mutex::default(),
            standing: watch::Sender::new(Standing { stored, ..Standing::default() }),
            wanted_scans: Mutex::default(),
            checkpoint: Mutex::new(checkpoint),
            auditor: Auditor::default(),
            stopped_count,
            watchers: Mutex::default(),
            followers: Followers::default(),
            progress: watch::Sender::new(at),
            outbox_grew: Notify::new(),
            timers_changed: Notify::new(),
            rebuild_wanted: Notify::new(),
            restoring: watch::Sender::new(restoring),
            hold,
            access,
            flushed: Notify::new(),
            commits: Mutex::default(),
            decoded: DecodedEvents::default(),
        }))
    }

    /// Sets the number of entries in the index of applied entries. Older ones are dropped with the next checkpoints.
    pub fn keep_receipts(&self, entries: u64) {
        self.0.receipts_kept.store(entries, Ordering::Relaxed);
    }

    /// The entry that this replica applied at `index`.
    pub fn applied_at(&self, index: u64) -> Result<Found, Error> {
        let state = self.0.state.lock();
        if state.meta.progress.position.is_none_or(|last| last.index < index) {
            return Ok(Found::NotYet);
        }
        let place = state.applied_entries.find(&state.overlay, index)?;
        Ok(place.map_or(Found::Forgotten, Found::Applied))
    }

    /// The running hash over the replicated rows.
    pub fn state_hash(&self) -> StateHash {
        self.0.state.lock().overlay.running_hash.shown()
    }

    /// Makes this replica's hash differ from the others.
    #[cfg(test)]
    pub fn disturb(&self) {
        self.0.state.lock().overlay.running_hash.disturb();
    }

    /// The Raft group whose entries this machine applies.
    pub fn group(&self) -> GroupId {
        self.0.group
    }

    /// The record of this replica's invariant checks.
    pub fn auditor(&self) -> &Auditor {
        &self.0.auditor
    }

    /// The entity types and job handlers of this node.
    pub fn registry(&self) -> &Arc<Registry> {
        &self.0.registry
    }

    pub(crate) fn app_code(&self) -> &AppCode {
        &self.0.app_code
    }

    /// A watch on the term and index of the last applied entry.
    pub fn progress(&self) -> watch::Receiver<(u64, u64)> {
        self.0.progress.subscribe()
    }

    /// Version, time of the last change, and a copy of the state for an actor. The state is `None` if this build cannot
    /// read the entity.
    pub fn entity(&self, key: &EntityKey) -> Result<(u64, u64, Option<State>), Error> {
        self.0.state.lock().copy_of(key)
    }

    /// The size of a state that [`Self::entity`] has just loaded, if it is large. The cache then returns to its limit.
    pub fn large_state_bytes(&self, key: &EntityKey) -> Option<usize> {
        let mut state = self.0.state.lock();
        let bytes = Some(state.stored_bytes(key)).filter(|bytes| *bytes >= LARGE_BYTES)?;
        state.shrink_cache(self.0.entities_cached);
        Some(bytes)
    }

    /// True if the entity has no state because this build cannot decode one of its events.
    pub fn has_unknown_event(&self, key: &EntityKey) -> bool {
        self.0.state.lock().entity(key).is_ok_and(|entity| entity.has_unknown_event)
    }

    /// True if this build has ignored values in the entity's events.
    pub fn ignores_values(&self, key: &EntityKey) -> bool {
        self.0.state.lock().entity(key).is_ok_and(|entity| entity.loss == Some(quorate_entity::compare::Loss::Values))
    }

    /// The applied version of an entity; 0 if it does not exist. Does not rebuild its state.
    pub fn version(&self, key: &EntityKey) -> Result<u64, Error> {
        self.0.state.lock().entity_without_rebuild(key).map(|entity| entity.version)
    }

    /// The encoded state of an entity, as this replica has applied it.
    pub fn read(&self, key: &EntityKey) -> Result<StoredState, Error> {
        let mut state = self.0.state.lock();
        let (version, encoded) = state.encoded_state(key)?;
        let applied_index = state.meta.progress.position.map_or(0, |p| p.index);
        let stopped = state.stopped.contains(key);
        if encoded.as_ref().is_some_and(|state| state.bytes.len() >= LARGE_BYTES) {
            state.shrink_cache(self.0.entities_cached);
        }
        Ok(StoredState { state: encoded, version, applied_index, stopped })
    }

    /// Up to `limit` events of an entity with a sequence number above `after`, oldest first.
    pub fn history(&self, key: &EntityKey, after: u64, limit: usize) -> Result<Vec<StoredEvent>, Error> {
        self.0.state.lock().history(key, after, limit)
    }

    /// The answer that an entity keeps under an idempotency key, if there is one.
    pub fn answer(&self, key: &EntityKey, idempotency_key: &str) -> Result<Option<Kept>, Error> {
        self.0.state.lock().answer(key, idempotency_key)
    }

    /// The receipt of the change that this answer belongs to; `None` if it was restored from a backup.
    pub fn receipt_of(&self, key: &EntityKey, answer: &KeyedAnswer) -> Result<Option<Receipt>, Error> {
        let place = Answers::place_of(&self.0.state.lock().overlay, key, answer)?;
        Ok(place.map(|place| Receipt {
            shard: ShardId(self.0.group.0),
            term: place.term,
            index: place.index,
            entry_hash: place.entry_hash,
        }))
    }

    /// True if effect `number` of `source` has taken effect here or was given up.
    pub fn has_received(&self, source: GroupId, number: u64) -> bool {
        self.0.state.lock().has_received(source, number)
    }

    /// Watches for the next change of the entity after this call.
    pub fn watch(&self, key: &EntityKey) -> Watch {
        let (tx, change) = oneshot::channel();
        self.0.watchers.lock().entry(key.clone()).or_default().push(tx);
        Watch { machine: self.clone(), key: key.clone(), change }
    }

    /// Collects the entities of a type that change from now on.
    pub fn follow(&self, entity_type: &'static str) -> Arc<ChangedEntities> {
        self.0.followers.add(entity_type)
    }

    /// Number of effects that wait for delivery.
    pub fn outbox_len(&self) -> usize {
        self.0.state.lock().outbox.len()
    }

    /// True if an operator has stopped the entity.
    pub fn is_stopped(&self, key: &EntityKey) -> bool {
        self.0.stopped_count.load(Ordering::Acquire) > 0 && self.0.state.lock().stopped.contains(key)
    }

    /// Shows the application of an entry as a part of these spans.
    pub fn show_apply_in(&self, proposal: Proposal, commits: Vec<Span>) {
        let mut waiting = self.0.commits.lock();
        // Entries of earlier sessions are never applied.
        waiting.retain(|earlier, _| earlier.session == proposal.session);
        waiting.insert(proposal, commits);
    }

    pub(crate) fn decoded(&self) -> &DecodedEvents {
        &self.0.decoded
    }

    /// Passes the applied state to `with`. Keep it short: nothing is applied meanwhile.
    pub fn look<R>(&self, with: impl FnOnce(&AppliedState) -> R) -> R {
        with(&self.0.state.lock())
    }

    /// Like [`ShardMachine::look`], for calls that also change caches in memory.
    pub fn look_mut<R>(&self, with: impl FnOnce(&mut AppliedState) -> R) -> R {
        with(&mut self.0.state.lock())
    }

    /// Frees the memory that is kept for further changes.
    pub(crate) fn free_spare(&self) {
        self.0.state.lock().overlay.free_spare();
    }

    /// A copy of the effect with this number; `None` if it is not in the outbox.
    pub fn outgoing(&self, number: u64) -> Option<Outgoing> {
        self.0.state.lock().outbox.get(&number).cloned()
    }

    /// Notifies one waiter when applied entries add effects to the outbox.
    pub fn outbox_grew(&self) -> &Notify {
        &self.0.outbox_grew
    }

    /// The due time of the earliest timer; `None` if there is none. It may be too early after a timer was cancelled.
    pub fn next_timer_at_ms(&self) -> Option<u64> {
        self.0.state.lock().timers.next_at_ms()
    }

    /// Due timers, earliest first. Also corrects [`ShardMachine::next_timer_at_ms`].
    pub fn due_timers(&self, now_ms: u64, limit: usize) -> Result<Vec<(u64, u64, Timer)>, Error> {
        let state = &mut *self.0.state.lock();
        state.timers.find_next(&state.overlay)?;
        state.timers.due(&state.overlay, now_ms, limit)
    }

    /// Notifies a waiter that it must read the next due time again.
    pub fn timers_changed(&self) -> &Notify {
        &self.0.timers_changed
    }

    /// True if a kept answer has expired at `now_ms`.
    pub fn has_expired_answers(&self, now_ms: u64) -> Result<bool, Error> {
        self.look(|state| state.answers.has_expired(&state.overlay, now_ms))
    }

    /// Index of the last log entry that the journal need not keep any longer.
    pub fn outdated_log(&self) -> Option<u64> {
        self.0.storage.outdated(self.0.group)
    }

    /// Size of the changes that wait for a checkpoint.
    pub fn dirty_bytes(&self) -> usize {
        self.0.state.lock().overlay.dirty_bytes()
    }

    /// Waits until fewer than `dirty_bytes_max` bytes wait for a checkpoint.
    pub async fn room(&self, dirty_bytes_max: usize) {
        loop {
            let flushed = self.0.flushed.notified();
            tokio::pin!(flushed);
            // Listen before checking the state, so that no checkpoint between the two is missed.
            flushed.as_mut().enable();
            if self.dirty_bytes() < dirty_bytes_max {
                return;
            }
            flushed.await;
        }
    }

    /// The position of the last applied entry; `None` before the first one.
    pub fn position(&self) -> Option<Position> {
        self.0.state.lock().meta.progress.position
    }

    /// A reader of the present state; `None` if an entry was applied after `position`.
    pub fn pin_at(&self, position: Option<Position>) -> Result<Option<Pinned>, Error> {
        let mut state = self.0.state.lock();
        if state.meta.progress.position != position || state.restores.under_way() {
            return Ok(None);
        }
        Pinned::of(&mut state).map(Some)
    }

    /// A watch that is true while a backup is being restored into the shard.
    pub fn restoring(&self) -> watch::Receiver<bool> {
        self.0.restoring.subscribe()
    }

    /// True if the shard was restored from a backup.
    pub fn was_restored(&self) -> bool {
        self.0.state.lock().restores.has_past()
    }

    /// True if the shard waits for a restore, or for the end of its first one.
    pub(crate) fn awaits_restore(&self) -> bool {
        self.0.registry.awaits_restore && self.look(AppliedState::awaits_restore)
    }

    /// True while a backup is being restored into the shard, or while the shard waits for one.
    pub fn is_restoring(&self) -> bool {
        *self.0.restoring.borrow()
    }

    pub(crate) fn hold(&self) -> &HoldWatch {
        &self.0.hold
    }

    pub(crate) fn access(&self) -> Access {
        *self.0.access.borrow()
    }

    pub(crate) async fn until_access_differs(&self, from: Access) {
        // `self` keeps the sender alive.
        let _ = self.0.access.subscribe().wait_for(|access| *access != from).await;
    }

    fn note_access(&self, now: Access) {
        self.0.access.send_if_modified(|before| std::mem::replace(before, now) != now);
    }

    /// The caller holds the state's lock, so that whoever has read a row of a restore also sees this flag.
    fn note_restoring(&self, now: bool) {
        self.0.restoring.send_if_modified(|before| std::mem::replace(before, now) != now);
    }

    fn notify_watchers(&self, changed: &[EntityKey]) {
        let mut watchers = self.0.watchers.lock();
        if watchers.is_empty() {
            return;
        }
        for key in changed {
            for watcher in watchers.remove(key).into_iter().flatten() {
                // The watcher may no longer wait.
                let _ = watcher.send(());
            }
        }
    }

    /// Applies one entry. Returns no reply if the replica is barred, before or by this entry.
    fn apply_next(
        &self,
        state: &mut AppliedState,
        committed: CommittedEntry,
        changed: &mut Vec<EntityKey>,
    ) -> Result<Option<Bytes>, Error> {
        let (position, last) = (committed.position, state.meta.progress.position);
        // APPLY-IS-CONSECUTIVE
        if last.is_some_and(|last| position.index != last.index + 1 || position.term < last.term) {
            let place = format!("the log of group {}", self.0.group.0);
            return Err(Error::Corrupt { place, detail: format!("entry {position:?} follows {last:?}") });
        }
        if self.is_barred() {
            barring::skip_entry(state, committed);
            return Ok(None);
        }
        invariant!(!state.is_torn(), "DETERMINISTIC-APPLY: an entry follows one that has failed halfway");
        match apply_entry(state, committed, changed, &self.0) {
            Err(error) if is_wrong_row(&error) => {
                self.bar_until_restart(state, self.generation(), error.to_string());
                state.meta.progress.position = Some(position);
                Ok(None)
            }
            reply => reply.map(Some),
        }
    }
}

/// Waits for the next change of one entity.
pub struct Watch {
    machine: ShardMachine,
    key: EntityKey,
    change: oneshot::Receiver<()>,
}

impl Watch {
    pub async fn changed(mut self) {
        // The sender is dropped only after it has sent.
        let _ = (&mut self.change).await;
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.change.close();
        let mut watchers = self.machine.0.watchers.lock();
        if let Some(list) = watchers.get_mut(&self.key) {
            list.retain(|watcher| !watcher.is_closed());
            if list.is_empty() {
                watchers.remove(&self.key);
            }
        }
    }
}

impl Machine for ShardMachine {
    fn applied(&self) -> Applied {
        self.0.state.lock().meta.progress.clone()
    }

    fn apply(&self, entries: Vec<CommittedEntry>) -> Result<Vec<Bytes>, Error> {
        let mut replies = Vec::with_capacity(entries.len());
        let mut changed = Vec::new();
        let at = entries.last().map(|e| e.position);
        let (grew, timers) = {
            let mut state = self.0.state.lock();
            let (effects, next_timer) = (state.meta.next_effect, state.timers.next_at_ms());
            let mut scans = self.0.wanted_scans.lock();
            for committed in entries {
                replies.extend(self.apply_next(&mut state, committed, &mut changed)?);
                self.begin_scans(&mut state, &mut scans);
            }
            if state.has_waiting_rebuilds() {
                self.0.rebuild_wanted.notify_one();
            }
            self.note_restoring(state.is_restoring());
            self.0.stopped_count.store(state.stopped.len(), Ordering::Release);
            self.0.hold.set(state.hold.stage());
            self.note_access(state.moving.access());
            let grew = state.outbox.last_key_value().is_some_and(|(last, _)| *last > effects);
            (grew, state.timers.next_at_ms() != next_timer)
        };
        if let Some(at) = at {
            self.0.progress.send_replace((at.term, at.index));
        }
        self.notify_watchers(&changed);
        self.0.followers.tell(&changed);
        self.0.auditor.note_each(changed.into_iter().filter(|key| !self.0.registry.is_plain_value(key)));
        if grew {
            self.0.outbox_grew.notify_one();
        }
        if timers {
            self.0.timers_changed.notify_one();
        }
        Ok(replies)
    }

    fn checkpoint(&self) -> BoxFuture<'static, Result<Applied, Error>> {
        let machine = self.clone();
        // A checkpoint that is dropped halfway would lose the changes that it has taken.
        Box::pin(async move {
            let written = quorate_net::__private::supervision::spawn(machine.write_checkpoint()).await.ok().flatten();
            written.unwrap_or_else(|| Err(Error::Poisoned { detail: "a checkpoint has ended early".into() }))
        })
    }

    fn snapshot(&self) -> BoxFuture<'static, Result<Option<Box<dyn SnapshotSource>>, Error>> {
        Box::pin(self.clone().open_source())
    }

    fn receive(&self) -> BoxFuture<'static, Result<Box<dyn SnapshotSink>, Error>> {
        Box::pin(self.clone().open_sink(None))
    }

    fn install(&self, received: Box<dyn SnapshotSink>, applied: Applied) -> BoxFuture<'static, Result<(), Error>> {
        Box::pin(self.clone().install_received(received, applied))
    }

    fn checkpointed(&self) -> BoxFuture<'static, Result<Option<Applied>, Error>> {
        Box::pin(std::future::ready(Ok(self.0.checkpoint.lock().clone())))
    }

    fn receive_named(&self, transfer: u128) -> BoxFuture<'static, Result<Box<dyn SnapshotSink>, Error>> {
        Box::pin(self.clone().open_sink(Some(transfer)))
    }

    fn has_staged(&self) -> Result<bool, Error> {
        generations::has_rows_from(&*self.0.storage, self.0.group, self.generation() + 1)
    }

    fn delete_staged(&self) -> BoxFuture<'static, Result<(), Error>> {
        Box::pin(self.clone().end_staging())
    }

    fn is_barred(&self) -> bool {
        self.standing(|standing| standing.stored.bar.is_some())
    }

    fn may_send(&self) -> bool {
        self.standing(|standing| standing.stored.bar.is_none() && !standing.is_disputed())
    }

    fn refill(&self, received: Box<dyn SnapshotSink>, applied: Applied) -> BoxFuture<'static, Result<(), Error>> {
        Box::pin(self.clone().refill_stored(received, applied))
    }
}

fn apply_entry(
    state: &mut AppliedState,
    committed: CommittedEntry,
    changed: &mut Vec<EntityKey>,
    Inner { commits, decoded, .. }: &Inner,
) -> Result<Bytes, Error> {
    let position = committed.position;
    let entry_hash = match &committed.kind {
        EntryKind::Command(command) => crc32c::crc32c(command),
        EntryKind::Blank | EntryKind::Membership(_) => 0,
    };
    let place = LogPlace { term: position.term, index: position.index, entry_hash };
    state.begin(place);
    let reply = match committed.kind {
        EntryKind::Blank => Bytes::new(),
        EntryKind::Membership(membership) => {
            state.meta.progress.membership = membership;
            Bytes::new()
        }
        EntryKind::Command(command) => {
            let (proposal, items) =
                entry::split(&command).map_err(|e| unreadable_entry(position.index, state.overlay.group(), &e))?;
            let commits = commits.lock().remove(&proposal).unwrap_or_default();
            let _spans: Vec<Span> = commits
                .iter()
                .map(|commit| tracing::debug_span!(parent: commit, "apply", index = position.index))
                .collect();
            // An entry that begins a session has no items, and its owner must hear of a refusal, too.
            let refused = if state.accept(proposal) { 0 } else { items.len().max(1) };
            let mut outcomes = vec![entry::encode_outcome(&Outcome::Refused { actual: 0 }); refused];
            outcomes.reserve_exact(items.len());
            changed.reserve(items.len());
            let mut decoded = decoded.take(proposal, entry_hash).into_iter();
            for item in items.filter(|_| refused == 0) {
                outcomes.push(entry::encode_outcome(&state.apply_encoded(item, decoded.next().flatten(), changed)?));
            }
            outcomes.into_flattened().into()
        }
    };
    state.end()?;
    Ok(reply)
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;
    use quorate_storage::MemoryStorage;

    #[tokio::test]
    async fn entry_that_fails_halfway_is_in_no_checkpoint() {
        let storage = Arc::new(MemoryStorage::new());
        let machine = ShardMachine::open(GroupId(3), storage, Arc::new(Registry::default()), 100).expect("it opens");
        let mut pack = entry::Pack::new(Proposal { session: 1, number: 0 });
        pack.push(&entry::encode(&entry::Item::EffectsDone(vec![1])).expect("it encodes"));
        pack.push(&[200]);
        let entry =
            CommittedEntry { position: Position { term: 1, index: 0 }, kind: EntryKind::Command(pack.finish()) };
        let error = machine.apply(vec![entry]).expect_err("no build knows the second item").to_string();
        assert!(error.starts_with("log entry 0 of group 3 is corrupt"), "{error}");
        assert!(machine.checkpoint().await.is_err());
    }

    #[test]
    fn a_watch_that_ends_leaves_nothing_behind_and_does_not_end_the_others() {
        let storage = Arc::new(MemoryStorage::new());
        let machine = ShardMachine::open(GroupId(3), storage, Arc::new(Registry::default()), 100).expect("it opens");
        let entity = EntityKey::new("order", "a").expect("a valid id");
        let (first, second) = (machine.watch(&entity), machine.watch(&entity));
        drop(first);
        machine.notify_watchers(std::slice::from_ref(&entity));
        assert_eq!(second.changed().now_or_never(), Some(()));
        drop(machine.watch(&entity));
        assert!(machine.0.watchers.lock().is_empty());
    }
}
