//! Connections that have not finished the handshake. If there are too many, the oldest is dropped. So a flood of silent
//! clients cannot keep out a node, which needs only a moment.

use parking_lot::Mutex;
use std::{collections::VecDeque, sync::Arc};
use tokio::task::AbortHandle;

/// The Tokio tasks of all such connections, oldest first.
pub(super) struct PendingHandshakes {
    max: usize,
    waiting: Mutex<Waiting>,
}

#[derive(Default)]
struct Waiting {
    next: u64,
    tasks: VecDeque<(u64, AbortHandle)>,
}

/// The entry of one connection. Dropped when the connection has finished the handshake, or has failed.
pub(super) struct PendingHandshake {
    all: Arc<PendingHandshakes>,
    number: u64,
}

impl PendingHandshakes {
    pub fn new(max: usize) -> Arc<Self> {
        Arc::new(Self { max, waiting: Mutex::default() })
    }

    /// Runs a task with an entry of its own. Returns `true` if the oldest task was aborted for it.
    pub fn spawn<F>(self: &Arc<Self>, task: impl FnOnce(PendingHandshake) -> F) -> bool
    where
        F: Future<Output = ()> + Send + 'static,
    {
        // Locked while spawning, so that the task cannot end before it is listed.
        let mut waiting = self.waiting.lock();
        let number = waiting.next;
        waiting.next += 1;
        let pending = PendingHandshake { all: self.clone(), number };
        let handle = crate::__private::supervision::spawn(task(pending)).abort_handle();
        waiting.tasks.push_back((number, handle));
        if waiting.tasks.len() <= self.max {
            return false;
        }
        let oldest = waiting.tasks.pop_front();
        drop(waiting);
        if let Some((_, oldest)) = oldest {
            oldest.abort();
        }
        true
    }

    #[cfg(test)]
    pub fn len(&self) -> usize {
        self.waiting.lock().tasks.len()
    }

    /// Aborts all tasks.
    pub fn clear(&self) {
        let tasks = std::mem::take(&mut self.waiting.lock().tasks);
        for (_, task) in tasks {
            task.abort();
        }
    }
}

impl Drop for PendingHandshake {
    fn drop(&mut self) {
        self.all.waiting.lock().tasks.retain(|(number, _)| *number != self.number);
    }
}
