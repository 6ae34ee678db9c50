//! Limits the number of open connections. At the limit, a new connection replaces the one that
//! has been idle for longest. A connection with a request in progress is never replaced.
//!
//! So clients that send nothing cannot lock others out.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::task;
use tokio_util::sync::CancellationToken;

/// Stands for a connection with a request in progress, instead of the time since which it is idle.
const BUSY: u64 = u64::MAX;

/// Limits the number of open connections of one server.
pub(super) struct ConnectionLimit {
    max: usize,
    taken: HashMap<task::Id, Arc<Slot>>,
    /// Orders the moments at which connections become idle.
    clock: Arc<AtomicU64>,
}

impl ConnectionLimit {
    pub fn new(max: usize) -> Self {
        Self { max, taken: HashMap::new(), clock: Arc::default() }
    }

    /// Number of connections that have a slot.
    pub fn len(&self) -> usize {
        self.taken.len()
    }

    /// Finds a slot for a new connection. The connection must close when `close` is cancelled. `None` if
    /// all connections have a request in progress.
    pub fn find(&mut self, close: CancellationToken) -> Option<Arc<Slot>> {
        if self.taken.len() >= self.max {
            // Reads all slots, but only if none is free.
            let idle = self.taken.iter().map(|(task, slot)| (slot.idle_since(), *task));
            let (_, longest) = idle.filter(|(since, _)| *since != BUSY).min_by_key(|(since, _)| *since)?;
            if let Some(slot) = self.taken.remove(&longest) {
                slot.close.cancel();
            }
        }
        let accepted = self.clock.fetch_add(1, Ordering::Relaxed);
        Some(Arc::new(Slot {
            close,
            accepted,
            idle_since: AtomicU64::new(accepted),
            clock: self.clock.clone(),
            requests: AtomicUsize::new(0),
            working: AtomicUsize::new(0),
            steps: AtomicUsize::new(0),
        }))
    }

    /// Records the task that serves the connection.
    pub fn take(&mut self, task: task::Id, slot: Arc<Slot>) {
        self.taken.insert(task, slot);
    }

    pub fn free(&mut self, task: task::Id) {
        self.taken.remove(&task);
    }
}

/// The slot of one connection.
pub(super) struct Slot {
    close: CancellationToken,
    accepted: u64,
    idle_since: AtomicU64,
    clock: Arc<AtomicU64>,
    /// Requests in progress. With HTTP/2 there can be several.
    requests: AtomicUsize,
    /// Requests in progress whose next step is the node's. The others wait for the client to accept their response.
    working: AtomicUsize,
    /// Number of steps of all requests, which shows whether anything happens.
    steps: AtomicUsize,
}

impl Slot {
    /// Resolves when the connection must close: it is replaced, or the server stops.
    pub async fn closing(&self) {
        self.close.cancelled().await;
    }

    /// True if no request has begun yet.
    pub fn is_unused(&self) -> bool {
        self.idle_since() == self.accepted
    }

    pub fn is_idle(&self) -> bool {
        self.requests.load(Ordering::Relaxed) == 0
    }

    pub fn begin_request(self: &Arc<Self>) -> InProgress {
        self.requests.fetch_add(1, Ordering::Relaxed);
        self.working.fetch_add(1, Ordering::Relaxed);
        self.steps.fetch_add(1, Ordering::Relaxed);
        InProgress { slot: self.clone(), is_working: true }
    }

    /// Resolves when the client has done nothing for too long although the next step is its own: for `idle` without a
    /// request, or for `unread` while a response is ready. Measures in units of the shorter one.
    pub async fn client_is_silent(&self, idle: Duration, unread: Duration) {
        let interval = idle.min(unread);
        let (mut steps, mut silent) = (self.steps.load(Ordering::Relaxed), Duration::ZERO);
        loop {
            tokio::time::sleep(interval).await;
            let before = std::mem::replace(&mut steps, self.steps.load(Ordering::Relaxed));
            let is_silent = steps == before && self.working.load(Ordering::Relaxed) == 0;
            silent = if is_silent { silent + interval } else { Duration::ZERO };
            if silent >= if self.is_idle() { idle } else { unread } {
                return;
            }
        }
    }

    fn idle_since(&self) -> u64 {
        if self.is_idle() { self.idle_since.load(Ordering::Relaxed) } else { BUSY }
    }
}

/// A request in progress, until it is dropped.
pub(super) struct InProgress {
    slot: Arc<Slot>,
    is_working: bool,
}

impl InProgress {
    /// Records a step of the request, and whether the next one is the node's.
    pub fn step(&mut self, is_working: bool) {
        match (self.is_working, is_working) {
            (false, true) => _ = self.slot.working.fetch_add(1, Ordering::Relaxed),
            (true, false) => _ = self.slot.working.fetch_sub(1, Ordering::Relaxed),
            _ => {}
        }
        self.is_working = is_working;
        self.slot.steps.fetch_add(1, Ordering::Relaxed);
    }
}

impl Drop for InProgress {
    fn drop(&mut self) {
        self.step(false);
        let now = self.slot.clock.fetch_add(1, Ordering::Relaxed);
        self.slot.idle_since.store(now, Ordering::Relaxed);
        self.slot.requests.fetch_sub(1, Ordering::Relaxed);
    }
}
