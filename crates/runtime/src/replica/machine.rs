//! The replicated state machine of a shard: applies packed entries, and lets others read the result.

mod barring;
mod decoded;
mod log_entry;
mod reads;
mod rebuilds;
mod snapshots;
mod state_lock;
mod watchers;

pub use reads::Found;
pub use watchers::Watch;

use super::{
    applied::{AppliedState, hold::HoldWatch},
    changed_entities::{ChangedEntities, Followers},
    entry::Proposal,
    generations,
    integrity::{
        audit::{Auditor, Broken},
        standing::{Standing, Stored},
    },
    options::Options,
    registry::{Registry, app_code::AppCode},
    rows::is_wrong_row,
    transfer::moving::Access,
};
use crate::replication::{Applied, CommittedEntry, Machine, SnapshotSink, SnapshotSource};
use bytes::Bytes;
use decoded::DecodedEvents;
use futures::future::BoxFuture;
use log_entry::CommitSpans;
use parking_lot::Mutex;
use quorate_entity::{__private::invariant, EntityKey, GroupId};
use quorate_storage::{Error, StateRead, Storage};
use rebuilds::RebuildTask;
use state_lock::StateLock;
use std::sync::{
    Arc, Weak,
    atomic::{AtomicU64, AtomicUsize, Ordering},
};
use tokio::sync::{Notify, watch};
use tracing::Span;
use watchers::Watchers;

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
    watchers: Watchers,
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
    commits: CommitSpans,
    decoded: DecodedEvents,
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
        let stopped_count = AtomicUsize::new(state.stopped.count());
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
            watchers: Watchers::default(),
            followers: Followers::default(),
            progress: watch::Sender::new(at),
            outbox_grew: Notify::new(),
            timers_changed: Notify::new(),
            rebuild_wanted: Notify::new(),
            restoring: watch::Sender::new(restoring),
            hold,
            access,
            flushed: Notify::new(),
            commits: CommitSpans::default(),
            decoded: DecodedEvents::default(),
        }))
    }

    /// Sets the number of entries in the index of applied entries. Older ones are dropped with the next checkpoints.
    pub fn keep_receipts(&self, entries: u64) {
        self.0.receipts_kept.store(entries, Ordering::Relaxed);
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

    /// Number of frozen entities.
    pub fn frozen_count(&self) -> usize {
        self.0.auditor.frozen_count()
    }

    /// The frozen entities, by key.
    pub fn frozen(&self) -> Vec<Broken> {
        self.0.auditor.frozen()
    }

    /// Checks up to `limit` changed entities.
    pub fn audit_changed(&self, limit: usize) -> Result<(), Error> {
        self.0.auditor.audit_changed(self, limit)
    }

    /// Checks about `limit` stored entities, and remembers where to continue.
    pub fn audit_stored(&self, limit: usize) -> Result<(), Error> {
        self.0.auditor.audit_stored(self, limit)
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

    /// Watches for the next change of the entity after this call.
    pub fn watch(&self, key: &EntityKey) -> Watch {
        self.0.watchers.watch(key)
    }

    /// Waits for a pending rebuild, and returns the future that does it.
    pub async fn next_rebuild(&self) -> impl Future<Output = ()> + Send + use<> {
        loop {
            let begun = self.0.state.lock().entity_writer().begin_rebuild();
            match begun {
                Some((key, rebuild)) => return RebuildTask { machine: self.clone(), key, rebuild }.run(),
                None => self.0.rebuild_wanted.notified().await,
            }
        }
    }

    /// Collects the entities of a type that change from now on.
    pub fn follow(&self, entity_type: &'static str) -> Arc<ChangedEntities> {
        self.0.followers.add(entity_type)
    }

    /// Shows the application of an entry as a part of these spans.
    pub fn show_apply_in(&self, proposal: Proposal, commits: Vec<Span>) {
        self.0.commits.keep(proposal, commits);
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

    /// Notifies one waiter when applied entries add effects to the outbox.
    pub fn outbox_grew(&self) -> &Notify {
        &self.0.outbox_grew
    }

    /// Notifies a waiter that it must read the next due time again.
    pub fn timers_changed(&self) -> &Notify {
        &self.0.timers_changed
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

    /// A watch that is true while a backup is being restored into the shard.
    pub fn restoring(&self) -> watch::Receiver<bool> {
        self.0.restoring.subscribe()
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
            log_entry::skip(state, committed);
            return Ok(None);
        }
        invariant!(!state.is_torn(), "DETERMINISTIC-APPLY: an entry follows one that has failed halfway");
        match log_entry::apply(state, committed, changed, &self.0.commits, &self.0.decoded) {
            Err(error) if is_wrong_row(&error) => {
                self.bar_until_restart(state, self.generation(), error.to_string());
                state.meta.progress.position = Some(position);
                Ok(None)
            }
            reply => reply.map(Some),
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
            if state.entities.has_waiting_rebuilds() {
                self.0.rebuild_wanted.notify_one();
            }
            self.note_restoring(state.is_restoring());
            self.0.stopped_count.store(state.stopped.count(), Ordering::Release);
            self.0.hold.set(state.hold.stage());
            self.note_access(state.moving.access());
            let grew = state.outbox.last_key_value().is_some_and(|(last, _)| *last > effects);
            (grew, state.timers.next_at_ms() != next_timer)
        };
        if let Some(at) = at {
            self.0.progress.send_replace((at.term, at.index));
        }
        self.0.watchers.notify(&changed);
        self.0.followers.tell(&changed);
        self.0.auditor.note(changed.into_iter().filter(|key| !self.0.registry.is_plain_value(key)));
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        replica::entry,
        replication::{EntryKind, Position},
    };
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
}
