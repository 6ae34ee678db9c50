//! Delays or holds the batches of a link on purpose.
//!
//! ```text
//! send ─▶ Gate (outgoing) ─▶ line          without impairments: pass on at once
//! wire ─▶ Gate (incoming) ─▶ link          otherwise: queue ─▶ delay ─▶ wait while cut ─▶ pass on in order
//! ```
//!
//! The sender's credit window bounds the waiting batches. They are dropped with the link, which closes after
//! `dead_after` of silence, as it does in a network that is really cut.

use super::wire::Line;
use crate::impairment::{Direction, Impairments, Path};
use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::mpsc,
    task::AbortHandle,
    time::{Instant, sleep_until},
};

/// One direction of a link. It has one producer.
pub(super) struct Gate<T> {
    path: Path,
    queue: mpsc::UnboundedSender<(Instant, T)>,
    /// Number of batches in the queue or being passed on. Later ones must not overtake them.
    waiting: Arc<AtomicUsize>,
    pump: AbortHandle,
}

impl<T: Send + 'static> Gate<T> {
    /// `hand_on` gets the delayed items, in order. The gate ends when it returns `false`.
    pub fn new(path: Path, hand_on: impl FnMut(T) -> bool + Send + 'static) -> Self {
        let (queue, items) = mpsc::unbounded_channel();
        let waiting = Arc::new(AtomicUsize::new(0));
        let pump =
            crate::__private::supervision::spawn(pump(path.clone(), items, waiting.clone(), hand_on)).abort_handle();
        Self { path, queue, waiting, pump }
    }

    /// Returns the item if the caller may pass it on at once. Otherwise keeps it and passes it on later.
    pub fn pass(&self, item: T) -> Option<T> {
        if self.waiting.load(Ordering::Acquire) == 0 && self.path.condition().is_clear() {
            return Some(item);
        }
        self.waiting.fetch_add(1, Ordering::AcqRel);
        // Fails if the gate has ended, which happens with its link.
        let _ = self.queue.send((Instant::now(), item));
        None
    }

    fn has_ended(&self) -> bool {
        self.queue.is_closed()
    }
}

impl<T> Drop for Gate<T> {
    fn drop(&mut self) {
        self.pump.abort();
    }
}

async fn pump<T>(
    mut path: Path,
    mut items: mpsc::UnboundedReceiver<(Instant, T)>,
    waiting: Arc<AtomicUsize>,
    mut hand_on: impl FnMut(T) -> bool,
) {
    let mut last = Instant::now();
    while let Some((came_at, item)) = items.recv().await {
        // Never before the previous item.
        last = last.max(came_at + path.condition().stream_delay());
        sleep_until(last).await;
        path.open().await;
        if !hand_on(item) {
            return;
        }
        waiting.fetch_sub(1, Ordering::AcqRel);
    }
}

/// The line of a link to `peer`, behind a gate if it can be impaired.
pub(super) fn outgoing(impairments: &Impairments, peer: &str, line: Arc<dyn Line>) -> Arc<dyn Line> {
    let Some(path) = impairments.path(peer, Direction::Outgoing) else { return line };
    let behind = line.clone();
    let gate = Gate::new(path, move |batch| behind.send(batch));
    Arc::new(ImpairedLine { line, gate, incoming: impairments.path(peer, Direction::Incoming) })
}

struct ImpairedLine {
    line: Arc<dyn Line>,
    gate: Gate<Vec<u8>>,
    incoming: Option<Path>,
}

impl Line for ImpairedLine {
    fn send(&self, batch: Vec<u8>) -> bool {
        match self.gate.pass(batch) {
            Some(batch) => self.line.send(batch),
            None => !self.gate.has_ended(),
        }
    }

    fn hang_up(&self) {
        self.line.hang_up();
    }

    fn since_last_part(&self) -> Option<Duration> {
        self.line.since_last_part().filter(|_| self.incoming.as_ref().is_none_or(|path| path.condition().is_clear()))
    }
}
