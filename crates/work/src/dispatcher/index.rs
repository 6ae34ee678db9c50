//! The dispatcher's index of the tasks of its shard.

use super::{
    leasable::Leasable,
    notes::{self, Unsaved},
    open_queue::{LEASED_MAX, OpenQueue, Seen},
    window::{ENTRIES_MAX, Window},
};
use crate::tasks::rows::DUE;
use quorate_runtime::cluster::{OwnedShard, Unavailable};
use std::{collections::HashMap, marker::PhantomData, sync::Arc};

/// Maximum number of queues in memory. Unused ones are dropped, and read again when they are needed.
const QUEUES_MAX: usize = 4096;
/// Maximum number of ready tasks that all queues keep in memory, in equal parts, and of workers.
const READY_MAX: usize = 8 * ENTRIES_MAX;
/// The queues return to their parts after this many uses of the index.
const LIMIT_INTERVAL: usize = 64;

pub struct Index<E> {
    due: Window,
    /// The queues that clients or workers have asked for.
    queues: HashMap<Arc<str>, OpenQueue>,
    pub unsaved: Unsaved,
    /// Number of uses since the queues were limited.
    uses: usize,
    of: PhantomData<E>,
}

pub enum Due {
    Now(Vec<Arc<str>>),
    /// The time of the next one, if there is one.
    At(Option<u64>),
}

impl<E> Default for Index<E> {
    fn default() -> Self {
        Self { due: Window::default(), queues: HashMap::new(), unsaved: Unsaved::new(), uses: 0, of: PhantomData }
    }
}

impl<E: Leasable> Index<E> {
    /// Drops everything that was read from rows. It is read again when it is needed.
    pub fn forget(&mut self) {
        self.due = Window::default();
        self.queues.values_mut().for_each(OpenQueue::forget);
    }

    /// The leases of these tasks were committed, or refused.
    pub fn leased(&mut self, name: &str, ids: &[Arc<str>]) {
        if let Some(queue) = self.queues.get_mut(name) {
            ids.iter().for_each(|id| queue.leased(id));
        }
    }

    /// An entity is being created.
    pub fn announce(&mut self, id: Arc<str>) {
        if let Some(queue) = E::queue_of(&id).and_then(|name| self.queues.get_mut(name)) {
            queue.announce(id);
        }
    }

    /// The settings or the sweeps of a queue may have changed.
    pub fn configure(&mut self, shard: &OwnedShard, name: &str) -> Result<(), Unavailable> {
        self.queues.get_mut(name).map_or(Ok(()), |queue| queue.configure(shard, name))
    }

    /// Returns `true` if the next time to wake a task may have changed.
    pub fn update(&mut self, shard: &OwnedShard, id: &Arc<str>, seen: Seen) -> bool {
        self.limit_queues();
        let next = self.due.lowest();
        self.due.set(id, seen.due);
        if let Some((name, queue)) = E::queue_of(id).and_then(|name| Some((name, self.queues.get_mut(name)?))) {
            let is_returned = queue.is_returned(id, &seen);
            self.unsaved.extend(queue.update(name, id, seen).map(|note| (id.clone(), note)));
            if is_returned {
                self.refund(shard, id);
            }
        }
        self.due.lowest() != next
    }

    /// A worker has returned this entity without working on it. Its lease does not count against the rate.
    pub fn refund(&mut self, shard: &OwnedShard, id: &str) {
        if let Some(name) = E::queue_of(id)
            && let Some(queue) = self.queues.get_mut(name)
            && let Some(note) = queue.refund(shard, name, id)
        {
            self.unsaved.insert(notes::rate_id(name), note);
        }
    }

    /// Takes the tasks that are due.
    pub fn due(&mut self, shard: &OwnedShard, now_ms: u64, limit: usize) -> Result<Due, Unavailable> {
        let mut due = Vec::new();
        while due.len() < limit {
            match self.due.first(|after, limit| shard.places::<E>((DUE, ""), Some(after), limit))? {
                Some((at_ms, id)) if at_ms <= now_ms => {
                    self.due.remove(&id);
                    due.push(id);
                }
                next if due.is_empty() => return Ok(Due::At(next.map(|(at_ms, _)| at_ms))),
                _ => break,
            }
        }
        Ok(Due::Now(due))
    }

    pub fn queue(&mut self, shard: &OwnedShard, name: &str) -> Result<&mut OpenQueue, Unavailable> {
        if self.queues.len() >= QUEUES_MAX && !self.queues.contains_key(name) {
            self.queues.retain(|_, queue| queue.is_in_use());
        }
        self.limit_queues();
        let queue = self.queues.entry(name.into()).or_default();
        queue.read::<E>(shard, name)?;
        Ok(queue)
    }

    fn limit_queues(&mut self) {
        self.uses += 1;
        // The more queues there are, the longer it takes to visit them.
        if self.uses >= LIMIT_INTERVAL.max(self.queues.len() / 16) {
            self.uses = 0;
            let part = READY_MAX / self.queues.len().max(1);
            if part < ENTRIES_MAX {
                self.queues.values_mut().for_each(|queue| queue.limit_entries(part));
            }
            let leased: usize = self.queues.values().map(|queue| queue.running.count()).sum();
            let part = (leased >= LEASED_MAX).then(|| LEASED_MAX / self.queues.len());
            self.queues.values_mut().for_each(|queue| queue.limit_leases(part));
        }
    }

    /// The names of the queues that have had a worker of late.
    pub fn with_workers(&self, now_ms: u64) -> impl Iterator<Item = &str> {
        self.queues.iter().filter(move |(_, queue)| queue.workers.has_recent(now_ms)).map(|(name, _)| &**name)
    }
}
