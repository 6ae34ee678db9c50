//! Shows if a shard's workers have commands to decide.

use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::Notify;

#[derive(Default)]
pub struct Activity {
    is_busy: AtomicBool,
    ended: Notify,
}

impl Activity {
    pub fn is_busy(&self) -> bool {
        self.is_busy.load(Ordering::Acquire)
    }

    /// Waits until all workers are idle. It is for one caller at a time.
    pub async fn until_idle(&self) {
        while self.is_busy() {
            self.ended.notified().await;
        }
    }

    pub fn set_busy(&self, is_busy: bool) {
        if self.is_busy.swap(is_busy, Ordering::AcqRel) && !is_busy {
            self.ended.notify_one();
        }
    }
}
