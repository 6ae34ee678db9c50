//! Reads of a replica's applied state. Each takes the lock of the state for a short time.

use super::ShardMachine;
use crate::{
    replica::{
        applied::{Answers, AppliedState, Outgoing, Timer},
        applied_entries::LogPlace,
        entry::{Kept, KeyedAnswer},
        integrity::running_hash::StateHash,
        lists::{Span, StoredList},
        options::LARGE_BYTES,
        registry::State,
        rows::scan::Pairs,
        transfer::backup::Pinned,
    },
    replication::Position,
    request::{Receipt, StoredEvent, StoredState, Unavailable},
};
use quorate_entity::{EntityKey, GroupId, Place, ShardId};
use quorate_storage::Error;
use smallvec::SmallVec;
use std::sync::atomic::Ordering;
use tokio::sync::watch;

/// After so many checkpoints have disturbed a scan of list rows, it keeps the lock.
const SCAN_ATTEMPTS_MAX: usize = 3;

/// The rows of each range of a scan.
type Parts = SmallVec<Pairs, 1>;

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

    /// Version, time of the last change, and a copy of the state for an actor. The state is `None` if this build cannot
    /// read the entity.
    pub fn entity(&self, key: &EntityKey) -> Result<(u64, u64, Option<State>), Error> {
        self.0.state.lock().entity_writer().copy_of(key)
    }

    /// The size of a state that [`Self::entity`] has just loaded, if it is large. The cache then returns to its limit.
    pub fn large_state_bytes(&self, key: &EntityKey) -> Option<usize> {
        let mut state = self.0.state.lock();
        let bytes = Some(state.entities.stored_bytes(key)).filter(|bytes| *bytes >= LARGE_BYTES)?;
        state.shrink_cache(self.0.entities_cached);
        Some(bytes)
    }

    /// True if the entity has no state because this build cannot decode one of its events.
    pub fn has_unknown_event(&self, key: &EntityKey) -> bool {
        self.0.state.lock().entity_writer().entity(key).is_ok_and(|entity| entity.has_unknown_event)
    }

    /// True if this build has ignored values in the entity's events.
    pub fn ignores_values(&self, key: &EntityKey) -> bool {
        self.0
            .state
            .lock()
            .entity_writer()
            .entity(key)
            .is_ok_and(|entity| entity.loss == Some(quorate_entity::compare::Loss::Values))
    }

    /// The applied version of an entity; 0 if it does not exist. Does not rebuild its state.
    pub fn version(&self, key: &EntityKey) -> Result<u64, Error> {
        self.0.state.lock().entity_writer().entity_without_rebuild(key).map(|entity| entity.version)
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
        self.0.state.lock().entity_reader().history(key, after, limit)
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

    /// Number of effects that wait for delivery.
    pub fn outbox_len(&self) -> usize {
        self.0.state.lock().outbox.len()
    }

    /// True if an operator has stopped the entity.
    pub fn is_stopped(&self, key: &EntityKey) -> bool {
        self.0.stopped_count.load(Ordering::Acquire) > 0 && self.0.state.lock().stopped.contains(key)
    }

    /// A copy of the effect with this number; `None` if it is not in the outbox.
    pub fn outgoing(&self, number: u64) -> Option<Outgoing> {
        self.0.state.lock().outbox.get(&number).cloned()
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

    /// True if a kept answer has expired at `now_ms`.
    pub fn has_expired_answers(&self, now_ms: u64) -> Result<bool, Error> {
        self.look(|state| state.answers.has_expired(&state.overlay, now_ms))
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

    /// True if the shard was restored from a backup.
    pub fn was_restored(&self) -> bool {
        self.0.state.lock().restores.has_past()
    }

    /// True if the shard waits for a restore, or for the end of its first one.
    pub(crate) fn awaits_restore(&self) -> bool {
        self.0.registry.awaits_restore && self.look(AppliedState::awaits_restore)
    }

    /// Up to `limit` list rows of a type with `start <= key < end`. They show all changes that were applied before the
    /// call. The inner error says that the lists of the type lack an entity.
    ///
    /// The shard goes on meanwhile. Services and their gauges read lists that most entities only pass through, so these
    /// lists have many deleted rows.
    pub(crate) fn scan_rows(
        &self,
        entity_type: &str,
        range: (&[u8], &[u8]),
        limit: usize,
    ) -> Result<Result<Pairs, Unavailable>, Error> {
        Ok(self.scan_ranges(entity_type, &[range], limit)?.map(|mut parts| parts.pop().unwrap_or_default()))
    }

    /// Like [`Self::scan_rows`], for the first `limit` positions in a list with any source.
    pub(crate) fn places(
        &self,
        entity_type: &str,
        list: (&str, &str),
        span: Span<'_>,
        limit: usize,
    ) -> Result<Result<Vec<Place>, Unavailable>, Error> {
        let list = match self.look(|state| StoredList::open(state.entity_reader(), entity_type, list))? {
            Ok(list) => list,
            Err(unavailable) => return Ok(Err(unavailable)),
        };
        let ranges = list.ranges(span);
        let ranges: Vec<_> = ranges.iter().map(|(start, end)| (start.as_slice(), end.as_slice())).collect();
        match self.scan_ranges(entity_type, &ranges, limit)? {
            Ok(parts) => list.merge(&parts, span, limit).map(Ok),
            Err(unavailable) => Ok(Err(unavailable)),
        }
    }

    /// Like [`Self::scan_rows`], for several ranges. All of them show the same state.
    fn scan_ranges(
        &self,
        entity_type: &str,
        ranges: &[(&[u8], &[u8])],
        limit: usize,
    ) -> Result<Result<Parts, Unavailable>, Error> {
        for _ in 0..SCAN_ATTEMPTS_MAX {
            let (scans, version, is_whole) = self.look_mut(|state| -> Result<_, Error> {
                ranges.iter().try_for_each(|(start, _)| state.entity_writer().rebuild_for_rows(start))?;
                state.entity_writer().update_rows();
                let scans: SmallVec<_, 1> =
                    ranges.iter().map(|(start, end)| state.overlay.detach_scan(start, end, limit)).collect();
                Ok((scans, state.overlay.stored_version(), state.lists.unlisted.check(entity_type)))
            })?;
            let parts = scans.into_iter().map(|scan| scan.finish()).collect::<Result<Parts, _>>()?;
            if self.look(|state| state.overlay.stored_version()) == version {
                return Ok(is_whole.map(|()| parts));
            }
        }
        self.look_mut(|state| {
            let parts = ranges.iter().map(|(start, end)| state.entity_writer().scan_rows(start, end, limit));
            let parts = parts.collect::<Result<Parts, _>>()?;
            Ok(state.lists.unlisted.check(entity_type).map(|()| parts))
        })
    }

    /// True if the entity's state is not there yet. Its rebuild then runs, or begins soon.
    pub fn needs_rebuild(&self, key: &EntityKey) -> bool {
        self.pending_rebuild(key).is_some()
    }

    /// Waits until the entity needs no rebuild.
    pub async fn rebuilt(&self, key: &EntityKey) {
        while let Some(mut pending) = self.pending_rebuild(key) {
            // It ends with an error, because the sender is only ever dropped.
            let _ = pending.changed().await;
        }
    }

    fn pending_rebuild(&self, key: &EntityKey) -> Option<watch::Receiver<()>> {
        // If the entity cannot be read, the caller's own read reports the error.
        let pending = self.0.state.lock().entity_writer().pending_rebuild(key).ok()??;
        self.0.rebuild_wanted.notify_one();
        Some(pending)
    }
}
