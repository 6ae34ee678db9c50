//! Counts the tells within a shard that are about to be decided. The proposer waits for them, so that a cause and its
//! consequences share a log entry.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::sync::Notify;

/// A slow receiver delays a log entry by no more than this.
const WAIT_MAX: Duration = Duration::from_millis(1);

/// Clones share the count.
#[derive(Clone, Default)]
pub struct Undecided(Arc<(AtomicUsize, Notify)>);

/// Counts until it is dropped.
pub struct UndecidedTell(Undecided);

impl Undecided {
    pub fn add(&self) -> UndecidedTell {
        self.0.0.fetch_add(1, Ordering::AcqRel);
        UndecidedTell(self.clone())
    }

    /// Waits until none is left, for at most [`WAIT_MAX`].
    pub async fn wait(&self) {
        let (count, none_left) = &*self.0;
        let notified = none_left.notified();
        if count.load(Ordering::Acquire) > 0 && !super::QX.no_gate {
            _ = tokio::time::timeout(WAIT_MAX, notified).await;
        }
    }
}

impl Drop for UndecidedTell {
    fn drop(&mut self) {
        let (count, none_left) = &*self.0.0;
        if count.fetch_sub(1, Ordering::AcqRel) == 1 {
            none_left.notify_waiters();
        }
    }
}
