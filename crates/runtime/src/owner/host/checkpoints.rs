//! Writes the checkpoints of a replica, and deletes the rows that a snapshot has replaced.

use crate::{
    probe::{self, Point},
    replica::{Options, ShardMachine},
    replication::{Group, Machine as _},
};
use quorate_entity::ShardId;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};

const CHECKPOINT_TICK: Duration = Duration::from_millis(250);
/// Replaces [`CHECKPOINT_TICK`] while a replica applies nothing.
const IDLE_CHECKPOINT_TICK: Duration = Duration::from_secs(1);
/// A node's shards write their checkpoints at this many different times of the interval.
const CHECKPOINT_PHASES: u16 = 16;
const DELETION_RETRY_PAUSE: Duration = Duration::from_secs(10);

pub struct Checkpoints {
    pub group: Arc<Group>,
    pub machine: ShardMachine,
    pub options: Arc<Options>,
    pub backlog_bytes_max: Option<usize>,
}

impl Checkpoints {
    pub async fn run(self) {
        let shard = self.group.id().shard();
        let bytes_max = self.options.checkpoint_bytes();
        // Shards with the same load must not all write their checkpoints at the same time.
        let phase = |period: Duration| period * u32::from(shard.0 % CHECKPOINT_PHASES) / u32::from(CHECKPOINT_PHASES);
        let start = tokio::time::Instant::now() + phase(CHECKPOINT_TICK);
        let mut tick = tokio::time::interval_at(start, CHECKPOINT_TICK);
        tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut last = Instant::now();
        last = last.checked_sub(phase(self.options.checkpoint_interval)).unwrap_or(last);
        let mut progress = self.machine.progress();
        loop {
            tick.tick().await;
            if progress.has_changed().is_ok_and(|changed| !changed) && self.machine.outdated_log().is_none() {
                // The machine outlives this Tokio task, so the watch cannot close.
                let _ = tokio::time::timeout_at(self.group.next_shared_time(IDLE_CHECKPOINT_TICK), progress.changed())
                    .await;
            }
            progress.mark_unchanged();
            if self.group.is_full_here() && !self.can_free_journal() || self.machine.is_barred() {
                // The log still contains all changes.
                self.machine.free_spare();
                continue;
            }
            let dirty = self.machine.dirty_bytes();
            if dirty == 0 && last.elapsed() >= self.options.checkpoint_interval {
                self.machine.free_spare();
            }
            let outdated = self.machine.outdated_log();
            let is_due = dirty >= bytes_max
                || dirty > 0 && last.elapsed() >= self.options.checkpoint_interval
                // Entries that change nothing are purged after a checkpoint, too.
                || outdated.is_some_and(|upto| !self.group.is_checkpointed(upto));
            if is_due {
                last = Instant::now();
            }
            if let Err(error) = self.checkpoint_and_purge(is_due, outdated).await {
                tracing::error!(%shard, error, "a checkpoint failed");
                return;
            }
            // The buffers of such a checkpoint exceed the shard's share of `node.memory_max`.
            if self.backlog_bytes_max.is_some_and(|bytes_max| dirty > bytes_max) {
                self.machine.free_spare();
            }
        }
    }

    async fn checkpoint_and_purge(&self, is_due: bool, outdated: Option<u64>) -> Result<(), String> {
        if is_due {
            probe::reached(Point::WritesCheckpoint, self.group.me());
            self.group.checkpoint().await?;
        }
        self.group.trim_log(outdated).await
    }

    /// True if a checkpoint lets the journal delete old segments, and fits into the space that a full disk has left.
    fn can_free_journal(&self) -> bool {
        let space = self.machine.look(|state| state.overlay.storage().space().clone());
        self.machine.outdated_log().is_some() && space.has_room_to_free(self.machine.dirty_bytes() as u64)
    }
}

pub async fn delete_replaced_rows(shard: ShardId, machine: ShardMachine) {
    let mut standing = machine.watch_standing();
    loop {
        let generation = machine.generation();
        // The node receives no further snapshot until these rows are gone.
        while let Err(error) = machine.drop_old_generation().await {
            tracing::warn!(%shard, %error, "replaced rows cannot be deleted yet");
            tokio::time::sleep(DELETION_RETRY_PAUSE).await;
        }
        // The machine outlives this task, so the watch cannot close.
        let _ = standing.wait_for(|now| now.stored.generation != generation && !now.needs_reopening).await;
    }
}
