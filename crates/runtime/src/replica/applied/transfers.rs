//! Passes the steps of restores and reshardings to their writers, and does the work that concerns the whole state.

use super::{AppliedState, EntityWriter};
use crate::replica::{
    entry::Outcome,
    rows::wrong_row,
    transfer::{
        backup::{BackupId, Ignored, Restore, RestoreWriter, ShardHead, emptiness},
        moving::{ChunkWriter, OutflowWriter, Step},
    },
};
use quorate_storage::Error;

impl AppliedState {
    /// True if this node was started for a restore, and the shard has neither served nor been restored.
    pub(crate) fn awaits_restore(&self) -> bool {
        self.registry.awaits_restore
            && self.overlay.group().layout() == Some(0)
            && self.meta.proposal.session == 0
            && !self.restores.has_past()
    }

    /// True if the shard refuses requests until a restore has ended. A replica without any entry cannot know that yet.
    pub(crate) fn is_restoring(&self) -> bool {
        self.restores.under_way() || self.awaits_restore() && self.meta.progress.position.is_some()
    }

    /// The head of the shard's part in a backup.
    pub fn head(&self) -> ShardHead {
        let position = self.meta.progress.position;
        ShardHead {
            shard: self.overlay.group().shard(),
            term: position.map_or(0, |position| position.term),
            index: position.map_or(0, |position| position.index),
            effects: self.meta.next_effect,
            timers: self.meta.next_timer,
            origins: self.restores.origins().to_vec(),
        }
    }

    /// The result that the first step of a restore would have now.
    pub fn probe(&mut self, backup: BackupId) -> Result<Outcome, Error> {
        let is_empty = self.is_empty(Ignored::LeasesAndFeed)?;
        Ok(self.restores.probe(backup, is_empty))
    }

    pub(super) fn step_restore(&mut self, backup: BackupId, step: Restore, ignored: Ignored) -> Result<Outcome, Error> {
        let may_begin = match &step {
            Restore::Begin { head, .. } => head.is_valid() && !self.moving.is_under_way() && self.is_empty(ignored)?,
            _ => false,
        };
        let was_under_way = self.restores.under_way();
        let outcome = self.restore_writer().step(backup, step, ignored, may_begin)?;
        if was_under_way && !self.restores.under_way() {
            self.load()?;
        }
        Ok(outcome)
    }

    pub(super) fn step_move(&mut self, step: Step) -> Result<(), Error> {
        match step {
            Step::Chunk(chunk) => self.chunk_writer().take_rows(chunk),
            Step::Open { at_ms } => {
                if !self.open_child(at_ms)? {
                    return Err(wrong_row("a new shard lacks its inheritance"));
                }
                Ok(())
            }
            Step::Track(next) => self.outflow_writer().begin_tracking(next),
            Step::Sent { layout, position } => self.outflow_writer().note_sent(layout, position),
            Step::FeedSent { layout, below } => self.outflow_writer().note_feed_sent(layout, below),
            Step::Seal { layout, attempt } => self.outflow_writer().seal(layout, attempt),
            Step::Unseal { layout, attempt, at_ms } => self.outflow_writer().unseal(layout, attempt, at_ms),
            Step::Forget { layout, at_ms } => self.outflow_writer().forget_move(layout, at_ms),
        }
    }

    fn is_empty(&mut self, ignored: Ignored) -> Result<bool, Error> {
        self.settle()?;
        emptiness::is_empty(&self.overlay, &self.meta, ignored)
    }

    fn restore_writer(&mut self) -> RestoreWriter<'_> {
        let Self { overlay, registry, entities: cache, lists, rejected_tells, restores, meta, feed, .. } = self;
        let entities = EntityWriter { overlay, registry, cache, lists, rejected_tells };
        RestoreWriter { restores, entities, meta, feed, entry_index: self.current_entry.index }
    }

    fn chunk_writer(&mut self) -> ChunkWriter<'_> {
        let Self { overlay, registry, entities: cache, lists, rejected_tells, moving, indexes, .. } = self;
        ChunkWriter { moving, entities: EntityWriter { overlay, registry, cache, lists, rejected_tells }, indexes }
    }

    fn outflow_writer(&mut self) -> OutflowWriter<'_> {
        let Self { overlay, moving, hold, feed, .. } = self;
        OutflowWriter { overlay, moving, hold, feed }
    }
}
