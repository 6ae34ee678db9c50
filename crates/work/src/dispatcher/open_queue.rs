//! [`OpenQueue`]: the part of the index for one queue. It chooses the tasks that are leased next.

use super::{
    gathering::Gathering,
    leasable::Leasable,
    notes::{self, Note, Subject},
    rate::Rate,
    running::{Running, SeenLease, Tally},
    stopping::{Attempt, Interruption, Stopping},
    turns::Turns,
    window::Window,
    workers::Workers,
};
use crate::{
    queues::{
        Queue, Settings,
        sweep::{Kind, Sweeps},
    },
    tasks::{
        Status, Task,
        id::is_hook,
        rows::{QUEUE_STATUS, READY, RUNNING, queue_status},
        state::rank_of,
    },
};
use quorate_entity::Place;
use quorate_runtime::cluster::{OwnedShard, Unavailable};
use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    time::Duration,
};
use tokio::{sync::Notify, time::Instant};

/// Maximum number of leased tasks per queue. With so many in a shard, its queues share that number equally.
pub const LEASED_MAX: usize = 100_000;
/// Maximum size of the payloads in one answer.
const LEASE_BYTES_MAX: usize = 512 << 10;
/// Maximum number of tasks that are skipped while the index is locked: a sweep cancels them, or they are past their
/// deadline.
const SKIP_STEP: usize = 256;
const READ_STEP: usize = 1024;
/// A new owner looks for attempts that still run among so many of the newest cancelled tasks, and of the failed ones.
const INTERRUPTED_MAX: usize = 1024;
/// Time within which the index usually learns of a change.
const REPORT_LAG_MS: u64 = 2000;
/// A queue with this many leases ignores announcements. Its workers save more by getting several tasks together.
const BUSY_LEASES: usize = 8;

#[derive(Default)]
pub struct OpenQueue {
    /// False until its rows are read, and after changes were missed.
    is_read: bool,
    /// True if its rows were read before.
    was_read: bool,
    pub settings: Settings,
    /// The bound of the unfinished sweep that cancels the waiting tasks; 0 if there is none. Tasks below it are not
    /// leased any more.
    pub purge_bound: u64,
    /// The tasks without a key.
    ready: Window,
    turns: Turns,
    /// A task without a key that is being created.
    announced: Option<Arc<str>>,
    pub running: Running,
    /// The queue's part of the leases, while its shard has too many.
    leases_max: Option<usize>,
    /// Empty unless the queue limits its concurrency.
    pub stopping: Stopping,
    /// Tasks between [`OpenQueue::leased`] and their update. One may have been cancelled right after its lease.
    just_leased: HashSet<Arc<str>>,
    /// Tasks that are being leased, with their keys. Their rows do not show that yet.
    leasing: HashMap<Arc<str>, Option<Arc<str>>>,
    leasing_by_key: Tally,
    pub workers: Workers,
    pub gathering: Gathering,
    /// No task is queued since an earlier time. A read begins here, and so passes no deleted rows.
    queued_from_ms: u64,
    rate: Rate,
    /// Notified once for each worker that may find a task.
    changed: Arc<Notify>,
    /// Makes all waiting workers return.
    pub waits_ended: Arc<Notify>,
}

/// The part of a task's state that matters here, as in its rows.
#[derive(Debug, Default)]
pub struct Seen {
    pub ready: Option<u64>,
    pub key: Option<Arc<str>>,
    pub lease: Option<SeenLease>,
    pub interruption: Option<Interruption>,
    pub queued_since_ms: Option<u64>,
    /// The end of the last attempt that has counted.
    pub attempt_ended_at_ms: Option<u64>,
    pub due: Option<u64>,
}

/// The result of looking for tasks to lease.
pub enum Taken {
    /// Empty if the first tasks of the queue were all skipped: look again.
    Tasks(Vec<Arc<str>>),
    /// None now. If the rate or an attempt that stops is the reason, there may be one at this time.
    Nothing(Option<Instant>),
}

impl OpenQueue {
    /// Reads the rows, unless they are known.
    pub fn read<E: Leasable>(&mut self, shard: &OwnedShard, name: &str) -> Result<(), Unavailable> {
        if self.is_read {
            return Ok(());
        }
        self.configure(shard, name)?;
        let noted = if self.was_read { HashMap::new() } else { self.read_notes::<E>(shard, name)? };
        self.read_interrupted::<E>(shard, name, &noted)?;
        (self.ready, self.turns, self.running, self.queued_from_ms) = Default::default();
        let mut after: Option<Place> = None;
        loop {
            let found = shard.places::<E>((RUNNING, name), after.as_ref(), READ_STEP)?;
            for Place { id, .. } in &found {
                let lease = shard.look::<E, _>(id, |state| E::seen(id, state).lease)?;
                self.set_lease(&id.as_str().into(), lease.flatten());
            }
            after = found.last().cloned();
            if found.len() < READ_STEP {
                break;
            }
        }
        (self.is_read, self.was_read) = (true, true);
        Ok(())
    }

    /// Takes over the notes of earlier owners. Returns the end of each task whose attempt has one.
    fn read_notes<E: Leasable>(
        &mut self,
        shard: &OwnedShard,
        name: &str,
    ) -> Result<HashMap<Arc<str>, u64>, Unavailable> {
        let mut noted = HashMap::new();
        for (id, subject) in notes::read(shard, name)? {
            match subject {
                // A kind of run may have the name of a queue.
                Subject::Attempt(_) if E::queue_of(&id).is_none() => {}
                Subject::Attempt(attempt) => {
                    noted.insert(id.clone(), attempt.ended_at_ms);
                    self.stopping.set(id, attempt);
                }
                Subject::LastLease { at_ms } => {
                    let ago = Duration::from_millis(shard.now_ms().saturating_sub(at_ms));
                    self.rate = Rate::used_up_at(Instant::now().checked_sub(ago));
                }
            }
        }
        Ok(noted)
    }

    /// The note lasts as long as a new owner would otherwise give the attempt a place.
    pub fn note_of(&self, name: &str, attempt: Attempt) -> Note {
        let expires_at_ms = attempt.until_ms.max(attempt.ended_at_ms.saturating_add(self.settings.lease_ms()));
        Note { queue: name.to_owned(), expires_at_ms, subject: Subject::Attempt(attempt) }
    }

    /// Finds the attempts whose tasks have ended while the index did not follow them.
    fn read_interrupted<E: Leasable>(
        &mut self,
        shard: &OwnedShard,
        name: &str,
        noted: &HashMap<Arc<str>, u64>,
    ) -> Result<(), Unavailable> {
        if !self.is_limited() {
            return Ok(());
        }
        let known = std::mem::take(&mut self.running).into_leases();
        let mut tasks: Vec<_> = known.into_iter().map(|(id, lease)| (id, Some(lease))).collect();
        for status in [Status::Cancelled, Status::Failed].into_iter().filter(|_| !self.was_read) {
            let newest = shard.places::<E>((QUEUE_STATUS, &queue_status(name, status)), None, INTERRUPTED_MAX)?;
            tasks.extend(newest.into_iter().map(|place| (place.id.into(), None)));
        }
        for (id, lease) in tasks {
            if let Some(end) = shard.look::<E, _>(&id, |state| E::seen(&id, state).interruption)?.flatten()
                && noted.get(&id) != Some(&end.at_ms)
            {
                self.stopping.add(&id, end, lease, self.settings.lease_ms());
            }
        }
        Ok(())
    }

    fn is_limited(&self) -> bool {
        self.settings.concurrency.is_some() || self.settings.concurrency_per_key.is_some()
    }

    pub fn forget(&mut self) {
        self.is_read = false;
        self.changed.notify_one();
    }

    /// Reads the settings and the sweep, and lets a worker look again.
    pub fn configure(&mut self, shard: &OwnedShard, name: &str) -> Result<(), Unavailable> {
        self.read_settings(shard, name)?;
        let bound = shard.look::<Sweeps, _>(name, |bounds| bounds.get(&Kind::Purge).copied())?.flatten().unwrap_or(0);
        // A task that came back from its worker during a sweep may have been skipped here, and missed by the sweep.
        self.is_read &= bound >= self.purge_bound;
        self.purge_bound = bound;
        self.changed.notify_one();
        Ok(())
    }

    fn read_settings(&mut self, shard: &OwnedShard, name: &str) -> Result<(), Unavailable> {
        self.settings = shard.look::<Queue, _>(name, Settings::clone)?.unwrap_or_default();
        Ok(())
    }

    /// Keeps at most this many ready tasks in memory, and as many workers. Other tasks are read again in their turn.
    pub fn limit_entries(&mut self, entries_max: usize) {
        self.ready.truncate(entries_max);
        self.ready.shrink();
        self.turns.limit_positions(entries_max);
        self.workers.truncate(entries_max);
    }

    /// No lease begins while the queue has this many. `None` ends that limit.
    pub fn limit_leases(&mut self, leases_max: Option<usize>) {
        if std::mem::replace(&mut self.leases_max, leases_max) != leases_max {
            self.changed.notify_one();
        }
    }

    pub fn is_in_use(&self) -> bool {
        Arc::strong_count(&self.changed) > 1 || !self.leasing.is_empty()
    }

    pub fn changed(&self) -> Arc<Notify> {
        self.changed.clone()
    }

    /// Lets a waiting worker lease a task before its creation is committed.
    pub fn announce(&mut self, id: Arc<str>) {
        if self.is_in_use() && self.leasing.is_empty() && self.running.count() < BUSY_LEASES {
            self.announced = Some(id);
            self.changed.notify_one();
        }
    }

    /// True if the worker has returned the task since its last update, without an attempt.
    pub fn is_returned(&self, id: &str, seen: &Seen) -> bool {
        let has_no_attempt = |lease: &SeenLease| seen.attempt_ended_at_ms < Some(lease.updated_at_ms);
        seen.queued_since_ms.is_some() && self.running.get(id).is_some_and(has_no_attempt)
    }

    /// Takes the lease of a returned task out of the rate. Returns the note that tells the next owner.
    pub fn refund(&mut self, shard: &OwnedShard, name: &str, id: &str) -> Option<Note> {
        if !self.rate.refund(id) {
            return None;
        }
        self.changed.notify_one();
        notes::of_refund(shard, name, &self.settings)
    }

    /// Returns a note if the task has ended in the middle of an attempt.
    pub fn update(&mut self, name: &str, id: &Arc<str>, seen: Seen) -> Option<Note> {
        self.queued_from_ms = self.queued_from_ms.min(seen.queued_since_ms.unwrap_or(u64::MAX));
        if self.leasing.contains_key(id) {
            return None;
        }
        let is_leased = seen.lease.is_some();
        let (before, is_just_leased) = (self.set_lease(id, seen.lease), self.just_leased.remove(id));
        let has_ended = before.is_some() && !is_leased;
        let interruption = seen.interruption.filter(|_| self.is_limited() && (has_ended || is_just_leased));
        let attempt = interruption.map(|end| self.stopping.add(id, end, before, self.settings.lease_ms()));
        let is_ready = match (seen.key, seen.ready) {
            (Some(key), Some(place)) => {
                self.turns.add(name, &key, place);
                true
            }
            (_, place) => self.ready.set(id, place),
        };
        if is_ready || has_ended {
            self.changed.notify_one();
        }
        attempt.map(|attempt| self.note_of(name, attempt))
    }

    /// Returns the lease that the task had before.
    fn set_lease(&mut self, id: &Arc<str>, lease: Option<SeenLease>) -> Option<SeenLease> {
        if let Some(lease) = &lease {
            self.workers.see(&lease.worker, lease.updated_at_ms);
        }
        self.running.set(id, lease)
    }

    /// The lease of a task that was taken is committed, or refused.
    pub fn leased(&mut self, id: &Arc<str>) {
        if self.is_limited() {
            self.just_leased.insert(id.clone());
        }
        if let Some(Some(key)) = self.leasing.remove(id) {
            self.leasing_by_key.remove(&key);
            // The place of its key is free again if the lease was refused.
            self.changed.notify_one();
        }
    }

    /// The time since which a task waits for a worker, for the one that has waited longest.
    pub fn oldest_queued_ms(&mut self, shard: &OwnedShard, name: &str) -> Result<Option<u64>, Unavailable> {
        let from = Place { order: self.queued_from_ms, id: String::new() };
        let first = shard.places::<Task>((QUEUE_STATUS, &queue_status(name, Status::Queued)), Some(&from), 1)?;
        let since_ms = first.first().map(|place| place.order);
        // A task that was queued just now may not have been reported yet.
        self.queued_from_ms = since_ms.unwrap_or(u64::MAX).min(shard.now_ms().saturating_sub(REPORT_LAG_MS));
        Ok(since_ms.filter(|since_ms| *since_ms <= shard.now_ms()))
    }

    /// Takes up to `max` tasks in the order of the queue. Call [`OpenQueue::leased`] for each afterwards.
    pub fn take<E: Leasable>(&mut self, shard: &OwnedShard, name: &str, max: usize) -> Result<Taken, Unavailable> {
        // A pause or a limit may be acknowledged before the index is told of it.
        self.read_settings(shard, name)?;
        let announced = self.announced.take();
        let (now_ms, purge_bound) = (shard.now_ms(), self.purge_bound);
        let freed_at = self.stopping.expire(now_ms).map(|at_ms| Instant::now() + Duration::from_millis(at_ms - now_ms));
        let allowed = match self.allowed(max) {
            Ok(allowed) => allowed,
            Err(Some(at)) => return Ok(self.take_hook::<E>(shard, name)?.unwrap_or(Taken::Nothing(Some(at)))),
            Err(None) => return Ok(Taken::Nothing(freed_at)),
        };
        let (mut taken, mut bytes, mut skipped, mut is_all) = (Vec::new(), 0, 0, false);
        while taken.len() < allowed && skipped < SKIP_STEP && bytes + E::OFFER_BYTES_MAX <= LEASE_BYTES_MAX {
            let Some(id) = self.next::<E>(shard, name)? else {
                // Tasks may wait for a place of their key.
                is_all = self.settings.concurrency_per_key.is_none();
                break;
            };
            match shard.look::<E, _>(&id, |state| E::offer(state, now_ms, purge_bound))?.flatten() {
                Some((payload_bytes, key)) if !self.leasing.contains_key(&id) => {
                    key.iter().for_each(|key| self.leasing_by_key.add(key));
                    self.leasing.insert(id.clone(), key);
                    bytes += payload_bytes;
                    taken.push(id);
                }
                _ => skipped += 1,
            }
        }
        if let Some(id) = announced
            && is_all
            && taken.is_empty()
            && self.may_lease_early::<E>(shard, &id)?
        {
            self.leasing.insert(id.clone(), None);
            taken.push(id);
        }
        if self.settings.rate_per_second.is_some() {
            self.rate.spend(taken.iter().filter(|id| !is_hook(id)).cloned().collect());
        }
        if taken.is_empty() && skipped < SKIP_STEP {
            return Ok(Taken::Nothing(freed_at));
        }
        self.gathering.leased(is_all);
        // There may be something left for the next worker.
        self.changed.notify_one();
        Ok(Taken::Tasks(taken))
    }

    /// True if the announced task is still being created, and the queue has no rate. An early lease may be refused, and
    /// would then use up a part of the rate for nothing.
    fn may_lease_early<E: Leasable>(&self, shard: &OwnedShard, id: &str) -> Result<bool, Unavailable> {
        Ok(self.settings.rate_per_second.is_none() && shard.look::<E, _>(id, |_| ())?.is_none())
    }

    /// Takes the first task if it is a hook. The rate does not apply to hooks.
    fn take_hook<E: Leasable>(&mut self, shard: &OwnedShard, name: &str) -> Result<Option<Taken>, Unavailable> {
        let first = self.ready.first(|after, limit| shard.places::<E>((READY, name), Some(after), limit))?;
        let Some((_, id)) = first.filter(|(_, id)| is_hook(id)) else { return Ok(None) };
        self.ready.remove(&id);
        self.changed.notify_one();
        let is_free = self.leasing.insert(id.clone(), None).is_none();
        Ok(Some(Taken::Tasks(Vec::from_iter(is_free.then_some(id)))))
    }

    /// The number of leases that may begin now, up to `max`. If the rate allows none, the time of the next one.
    fn allowed(&mut self, max: usize) -> Result<usize, Option<Instant>> {
        let part = self.leases_max.unwrap_or(LEASED_MAX);
        let limit = self.settings.concurrency.map_or(part, |limit| (limit as usize).min(part));
        let free = limit.saturating_sub(self.running.count() + self.leasing.len() + self.stopping.count());
        match self.settings.rate_per_second {
            _ if self.settings.paused || free == 0 => Err(None),
            Some(per_second) => self.rate.allowed(per_second, max.min(free), Instant::now()).map_err(Some),
            None => Ok(max.min(free)),
        }
    }

    /// Removes the task whose turn it is from the ready ones.
    fn next<E: Leasable>(&mut self, shard: &OwnedShard, name: &str) -> Result<Option<Arc<str>>, Unavailable> {
        let without_key = self.ready.first(|after, limit| shard.places::<E>((READY, name), Some(after), limit))?;
        let limit = self.settings.concurrency_per_key.map_or(usize::MAX, |limit| limit as usize);
        let tallies = [&self.running.by_key, &self.leasing_by_key, &self.stopping.by_key];
        let has_room = |key: &str| tallies.iter().map(|tally| tally.get(key)).sum::<usize>() < limit;
        let rank = without_key.as_ref().map(|(place, _)| rank_of(*place));
        if let Some(id) = self.turns.next::<E>(shard, name, rank, &has_room)? {
            return Ok(Some(id));
        }
        Ok(without_key.map(|(_, id)| id).inspect(|id| _ = self.ready.remove(id)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queue_begins_no_lease_beyond_its_part() {
        let mut queue = OpenQueue::default();
        queue.leasing.extend(["a", "b"].map(|id| (Arc::from(id), None)));
        for (part, allowed) in [(Some(5), Ok(3)), (Some(2), Err(None)), (None, Ok(10))] {
            queue.limit_leases(part);
            assert_eq!(queue.allowed(10), allowed);
        }
    }
}
