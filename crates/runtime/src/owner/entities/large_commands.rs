//! Keeps a shard with large commands within its share of `node.memory_max`.
//!
//! All other limits of an owner count commands. A large one is copied several times before its commit, stays in memory
//! until the next checkpoint, and leaves a large state in its actor. So clients' large commands also wait for bytes.

use super::Scheduler;
use crate::{
    owner::session::Session,
    replica::options::LARGE_BYTES,
    request::{Cause, CommandRequest},
};
use std::{sync::Arc, time::Duration};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The commands in progress may have 1/4 of the backlog.
const IN_PROGRESS_SHARE: usize = 4;
/// The backlog is 1/4 of the shard's share.
const BACKLOG_SHARE: usize = 4;
/// A shard with a smaller share still has room for a few of the largest changes.
const DIRTY_BYTES_MIN: usize = 4 << 20;

pub struct LargeCommands {
    /// Maximum size of the changes that wait for a checkpoint.
    backlog_bytes_max: usize,
    /// One permit for each byte of the commands in progress.
    in_progress: Arc<Semaphore>,
}

/// The command has waited for half of its time.
pub struct NoRoom;

impl LargeCommands {
    pub fn new(backlog_bytes_max: usize) -> Self {
        Self { backlog_bytes_max, in_progress: Arc::new(Semaphore::new(backlog_bytes_max / IN_PROGRESS_SHARE)) }
    }

    /// Size of the changes that wait for a checkpoint from which all commands of clients are refused.
    pub fn dirty_bytes_max(backlog_bytes_max: usize) -> usize {
        backlog_bytes_max.saturating_mul(BACKLOG_SHARE).max(DIRTY_BYTES_MIN)
    }

    pub fn must_wait(request: &CommandRequest) -> bool {
        request.cause == Cause::Client && request.command.bytes.len() >= LARGE_BYTES
    }

    /// Waits for room. Hold the permit until the command is answered.
    pub async fn room(
        &self,
        session: &Session,
        scheduler: &Scheduler,
        bytes: usize,
    ) -> Result<OwnedSemaphorePermit, NoRoom> {
        // A larger command goes alone.
        let bytes = u32::try_from(bytes.min(self.backlog_bytes_max / IN_PROGRESS_SHARE)).unwrap_or(u32::MAX);
        let room = async {
            let permit = self.in_progress.clone().acquire_many_owned(bytes).await.ok()?;
            if session.machine.dirty_bytes() >= self.backlog_bytes_max {
                scheduler.passivate(Duration::ZERO);
                session.machine.room(self.backlog_bytes_max).await;
            }
            Some(permit)
        };
        tokio::time::timeout(session.options.command_timeout / 2, room).await.ok().flatten().ok_or(NoRoom)
    }
}
