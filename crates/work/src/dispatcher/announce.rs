//! Announcements, with which the creation and the first lease of a task share a log entry.
//!
//! ```text
//! Create ───────────────────────────────────▶ mailbox of the task ─▶ one log entry
//!    └─▶ announce ─▶ a waiting worker ─▶ Start ───▲
//! ```
//!
//! An announcement is only a hint. The task decides on its lease as always, and refuses one that comes too early. The
//! worker gets the task only after the commit. Workflows are announced in the same way.

use futures::future::join;
use std::sync::Arc;
use tokio::sync::mpsc;

/// Maximum number of announcements that wait for the index. Further ones are dropped.
const ANNOUNCED_MAX: usize = 16;

/// Sends the ids of entities that are being created to the index.
pub struct Announcer(mpsc::Sender<Arc<str>>);

impl Announcer {
    pub fn channel() -> (Self, mpsc::Receiver<Arc<str>>) {
        let (sender, receiver) = mpsc::channel(ANNOUNCED_MAX);
        (Self(sender), receiver)
    }

    /// Runs `create`, and announces the entity as soon as its command is sent.
    pub async fn announcing<T>(&self, id: &str, create: impl Future<Output = T>) -> T {
        join(create, async { self.announce(id) }).await.0
    }

    pub fn announce(&self, id: &str) {
        _ = self.0.try_send(Arc::from(id));
    }
}
