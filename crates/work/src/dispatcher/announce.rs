//! Announcements, with which the creation and the first lease of a task share a log entry.
//!
//! ```text
//! Create ───────────────────────────────────▶ mailbox of the task ─▶ one log entry
//!    └─▶ announce ─▶ a waiting worker ─▶ Start ───▲
//! ```
//!
//! An announcement is only a hint. The task decides on its lease as always, and refuses one that comes too early. The
//! worker gets the task only after the commit. Workflows are announced in the same way.

use super::{Dispatcher, leasable::Leasable};
use futures::future::join;
use std::sync::Arc;

/// Maximum number of announcements that wait for the index. Further ones are dropped.
pub(super) const ANNOUNCED_MAX: usize = 16;

impl<E: Leasable> Dispatcher<E> {
    /// Runs `create`, and announces the entity as soon as its command is sent.
    pub(super) async fn announcing<T>(&self, id: &str, create: impl Future<Output = T>) -> T {
        join(create, async { self.announce(id) }).await.0
    }

    pub(super) fn announce(&self, id: &str) {
        _ = self.announced.try_send(Arc::from(id));
    }
}
