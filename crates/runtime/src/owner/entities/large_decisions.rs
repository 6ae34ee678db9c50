//! Limits the memory of the decisions that wait for their commit.
//!
//! A small command to a large state can have a large event and a large reply. Nobody knows that before the decision, so
//! the worker waits afterwards. Further commands stay in their mailboxes meanwhile, where they are small.

use crate::owner::session::Session;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The decisions in progress may have 1/4 of the limit on the changes that wait for a checkpoint.
const IN_PROGRESS_SHARE: usize = 4;
/// A shard with a lower limit can still commit large decisions together.
const IN_PROGRESS_BYTES_MIN: usize = 2 << 20;

pub struct LargeDecisions {
    dirty_bytes_max: usize,
    bytes_max: u32,
    /// One permit for each byte.
    in_progress: Arc<Semaphore>,
}

impl LargeDecisions {
    pub fn new(dirty_bytes_max: usize) -> Self {
        let bytes_max = (dirty_bytes_max / IN_PROGRESS_SHARE).max(IN_PROGRESS_BYTES_MIN);
        let bytes_max = u32::try_from(bytes_max).unwrap_or(u32::MAX);
        Self { dirty_bytes_max, bytes_max, in_progress: Arc::new(Semaphore::new(bytes_max as usize)) }
    }

    /// Waits for room. Hold the permit until the command is answered. `None` if the session has ended.
    pub async fn room(&self, session: &Session, bytes: usize) -> Option<OwnedSemaphorePermit> {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX).min(self.bytes_max);
        let room = async {
            let permit = self.in_progress.clone().acquire_many_owned(bytes).await.ok()?;
            // The decision is made, so it goes on even without a checkpoint. New commands are refused by then.
            let checkpoint = session.machine.room(self.dirty_bytes_max);
            _ = tokio::time::timeout(session.options.command_timeout / 2, checkpoint).await;
            Some(permit)
        };
        session.stop.run_until_cancelled(room).await.flatten()
    }
}
