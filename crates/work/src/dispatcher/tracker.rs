//! [`Tracker`]: keeps the index up to date with the committed changes, and shares it among the dispatcher's parts.

use super::{announce::Announcer, index::Index, leasable::Leasable, open_queue::OpenQueue, workers::Worker};
use crate::queues::Queue;
use parking_lot::Mutex;
use quorate_runtime::cluster::{Changed, ChangesOf, OwnedShard, Unavailable};
use std::sync::Arc;
use tokio::sync::{Notify, mpsc};

pub struct Tracker<E> {
    pub shard: OwnedShard,
    pub index: Mutex<Index<E>>,
    /// Notified when the next time to wake an entity may have changed.
    pub due_changed: Notify,
    /// Notified when the index has unsaved notes.
    pub notes_changed: Notify,
}

impl<E: Leasable> Tracker<E> {
    /// Begins to follow the entities and their queues.
    pub fn start(shard: &OwnedShard) -> (Arc<Self>, Announcer) {
        let (announcer, announcements) = Announcer::channel();
        let tracker = Arc::new(Self {
            shard: shard.clone(),
            index: Mutex::default(),
            due_changed: Notify::new(),
            notes_changed: Notify::new(),
        });
        // Follow the changes before the first row is read, so that none is missed.
        let (entities, queues) = (shard.follow::<E>(), shard.follow::<Queue>());
        shard.spawn(tracker.clone().follow_entities(entities, announcements));
        shard.spawn(tracker.clone().follow_queues(queues));
        (tracker, announcer)
    }

    /// Calls `visit` while the index is locked.
    pub fn with_queue<T>(&self, name: &str, visit: impl FnOnce(&mut OpenQueue) -> T) -> Result<T, Unavailable> {
        self.index.lock().queue(&self.shard, name).map(visit)
    }

    pub fn workers(&self, name: &str) -> Result<Vec<Worker>, Unavailable> {
        self.with_queue(name, |queue| queue.workers.present(&queue.running.by_worker, self.shard.now_ms()))
    }

    /// Gives the waiting requests of a queue an empty answer. Those of nodes that go on are sent again.
    pub fn end_waits(&self, name: &str) -> Result<(), Unavailable> {
        self.with_queue(name, |queue| queue.waits_ended.notify_waiters())
    }

    /// Calls `look` for each entity that the index knows as leased for a request, and returns its findings.
    pub fn leased_for<T>(
        &self,
        name: &str,
        request: u64,
        look: impl Fn(&Arc<str>, &E::State) -> Option<T>,
    ) -> Result<Vec<T>, Unavailable> {
        let mut found = Vec::new();
        for id in self.with_queue(name, |queue| queue.running.of_request(request))? {
            found.extend(self.shard.look::<E, _>(&id, |state| look(&id, state))?.flatten());
        }
        Ok(found)
    }

    /// Brings the index up to date with a task.
    pub fn update(&self, id: &Arc<str>) {
        // Locked before the task is read: an older state must not replace a newer one.
        self.update_in(&mut self.index.lock(), id);
    }

    pub fn update_in(&self, index: &mut Index<E>, id: &Arc<str>) {
        match self.shard.look::<E, _>(id, |state| E::seen(id, state)) {
            Ok(seen) => {
                if index.update(&self.shard, id, seen.unwrap_or_default()) {
                    self.due_changed.notify_one();
                }
                if !index.unsaved.is_empty() {
                    self.notes_changed.notify_one();
                }
            }
            // The node fails, too, and the next owner reads everything again.
            Err(error) => tracing::error!(%id, %error, "the dispatcher cannot read an entity"),
        }
    }

    pub async fn follow_queues(self: Arc<Self>, mut changes: ChangesOf) {
        loop {
            match changes.next().await {
                Changed::Entities(names) => {
                    for name in names {
                        if let Err(error) = self.index.lock().configure(&self.shard, &name) {
                            tracing::error!(%name, %error, "the dispatcher cannot read a queue");
                        }
                    }
                }
                Changed::TooMany => self.index.lock().forget(),
            }
        }
    }

    async fn follow_entities(self: Arc<Self>, mut changes: ChangesOf, mut announcements: mpsc::Receiver<Arc<str>>) {
        loop {
            let changed = tokio::select! {
                // An announced task must not overtake one whose creation is acknowledged.
                biased;
                changed = changes.next() => changed,
                Some(id) = announcements.recv() => {
                    self.index.lock().announce(id);
                    continue;
                }
            };
            match changed {
                Changed::Entities(ids) => ids.iter().for_each(|id| self.update(id)),
                Changed::TooMany => {
                    self.index.lock().forget();
                    self.due_changed.notify_one();
                }
            }
        }
    }
}
