//! A replica's checkpoints, and the snapshots that it sends and receives.

use super::ShardMachine;
use crate::{
    replica::{
        applied::AppliedState,
        generations::{self, Staged},
        integrity::standing::{Refill, Standing, Stored},
        rows::overlay::Overlay,
        transfer::snapshot::{Sink, Source, Verified, stored_sum},
    },
    replication::{Applied, Machine as _, SnapshotSink, SnapshotSource},
};
use quorate_storage::{Error, Write};
use quorate_telemetry::names;
use std::sync::{Arc, Weak, atomic::Ordering};

/// The state that [`super::Inner::writing`] protects.
#[derive(Default)]
pub(super) struct Staging {
    /// The generation of the one sink that may be installed.
    generation: Option<u32>,
    /// The highest generation that a sink has got.
    used: u32,
}

impl ShardMachine {
    /// Deletes the rows that installed snapshots have replaced.
    pub async fn drop_old_generation(&self) -> Result<(), Error> {
        generations::delete(&self.0.storage, self.0.group, 0..self.generation()).await
    }

    /// True until [`Self::drop_old_generation`] has deleted those rows.
    pub(crate) fn has_replaced_rows(&self) -> Result<bool, Error> {
        generations::has_rows_in(&*self.0.storage, self.0.group, 0..self.generation())
    }

    /// The generation of the rows in use.
    pub(crate) fn generation(&self) -> u32 {
        self.0.standing.borrow().stored.generation
    }

    /// The views of snapshots and digests that are open now. Each keeps the files that it reads.
    pub(crate) fn open_views(&self) -> Vec<Weak<dyn quorate_storage::StateRead>> {
        let mut views = self.0.views.lock();
        views.retain(|view| view.strong_count() > 0);
        views.clone()
    }

    pub(super) fn note_view(&self, rows: &Overlay) {
        let mut views = self.0.views.lock();
        views.retain(|view| view.strong_count() > 0);
        views.push(Arc::downgrade(rows.reads()));
    }

    pub(super) async fn write_checkpoint(self) -> Result<Applied, Error> {
        let writing = self.0.writing.lock().await;
        let (changes, applied) = {
            let mut state = self.0.state.lock();
            // A barred replica keeps its log, because it applies that again after its refill.
            if self.is_barred() {
                return Ok(self.0.checkpoint.lock().clone().unwrap_or_default());
            }
            if state.overlay.is_flushing() || state.is_torn() {
                return Err(Error::Poisoned { detail: "an earlier checkpoint or log entry has failed".into() });
            }
            state.prepare_checkpoint(self.0.receipts_kept.load(Ordering::Relaxed))?;
            (state.overlay.begin_checkpoint(), state.meta.progress.clone())
        };
        self.write_after_log(changes).await?;
        let written = {
            let mut state = self.0.state.lock();
            state.shrink_cache(self.0.entities_cached);
            state.overlay.flushed()
        };
        *self.0.checkpoint.lock() = Some(applied.clone());
        self.0.flushed.notify_waiters();
        drop(writing);
        drop(written);
        Ok(applied)
    }

    /// The state must not overtake the removal of entries that were never committed. After a crash, the log would
    /// contradict the state.
    async fn write_after_log(&self, changes: Box<dyn quorate_storage::StateChanges>) -> Result<(), Error> {
        self.0.storage.write(Write::Append { group: self.0.group, entries: Vec::new() }).await?;
        self.0.storage.write_state(changes).await
    }

    pub(super) async fn open_source(self) -> Result<Option<Box<dyn SnapshotSource>>, Error> {
        let _writing = self.0.writing.lock().await;
        let Some(applied) = self.0.checkpoint.lock().clone().filter(|_| !self.is_barred()) else { return Ok(None) };
        let rows = Overlay::at(self.0.storage.clone(), self.0.group, self.generation()).pin();
        self.note_view(&rows);
        Ok(Some(Box::new(Source::new(rows, applied))))
    }

    /// Continues the transfer with this name if the store has a part of it. Every other staged row is deleted.
    pub(super) async fn open_sink(self, transfer: Option<u128>) -> Result<Box<dyn SnapshotSink>, Error> {
        let mut staging = self.0.writing.lock().await;
        let (stored, present) = (Staged::load(&*self.0.storage, self.0.group)?, self.generation());
        let staged = if transfer.is_some() && stored.transfer == transfer && stored.generation > present {
            stored
        } else {
            self.delete_staged_rows(&mut staging).await?;
            let generation = generations::next_after(present, staging.used.max(stored.generation));
            Staged { transfer, generation, chunks: 0 }
        };
        *staging = Staging { generation: Some(staged.generation), used: staged.generation };
        Ok(Box::new(Sink::new(self.0.storage.clone(), self.0.group, staged)))
    }

    pub(super) async fn end_staging(self) -> Result<(), Error> {
        self.delete_staged_rows(&mut *self.0.writing.lock().await).await
    }

    async fn delete_staged_rows(&self, staging: &mut Staging) -> Result<(), Error> {
        let (storage, group, present) = (&self.0.storage, self.0.group, self.generation());
        let stored = Staged::load(&**storage, group)?;
        staging.generation = None;
        // A transfer must not continue after a crash in the middle of the deletion.
        if stored.transfer.is_some() && stored.generation > present {
            storage.write(Write::State(vec![Staged { transfer: None, ..stored }.change(group)?])).await?;
        }
        generations::delete(storage, group, present + 1..generations::EMPTY).await
    }

    pub(super) async fn install_received(self, received: Box<dyn SnapshotSink>, applied: Applied) -> Result<(), Error> {
        let mut staging = self.0.writing.lock().await;
        let (fresh, stored) = self.switch_to(received, &applied, &mut staging).await?;
        self.0.stopped_count.store(fresh.stopped.count(), Ordering::Release);
        self.0.hold.set(fresh.hold.stage());
        self.note_access(fresh.moving.access());
        {
            let mut state = self.0.state.lock();
            *state = fresh;
            self.note_restoring(state.is_restoring());
            self.0.standing.send_replace(Standing { stored, ..Standing::default() });
        }
        self.0.auditor.forget();
        let at = applied.position.map_or((0, 0), |p| (p.term, p.index));
        *self.0.checkpoint.lock() = Some(applied);
        self.0.progress.send_replace(at);
        Ok(())
    }

    /// Replaces the stored rows of a barred replica by those of an earlier entry. It stays barred until it is opened again.
    pub(super) async fn refill_stored(self, received: Box<dyn SnapshotSink>, applied: Applied) -> Result<(), Error> {
        let mut staging = self.0.writing.lock().await;
        if self.0.checkpoint.lock().as_ref().is_some_and(|own| own.position > applied.position) {
            return Err(Error::Refused { detail: "the log may no longer have the entries after the snapshot".into() });
        }
        let (_, stored) = self.switch_to(received, &applied, &mut staging).await?;
        self.0.standing.send_modify(|standing| {
            (standing.stored.generation, standing.needs_reopening) = (stored.generation, true);
        });
        Ok(())
    }

    /// SNAPSHOT-IS-WHOLE: checks the staged rows and opens them. Only then does one write make them the present ones.
    async fn switch_to(
        &self,
        received: Box<dyn SnapshotSink>,
        applied: &Applied,
        staging: &mut Staging,
    ) -> Result<(AppliedState, Stored), Error> {
        let foreign = |_| Error::Poisoned { detail: "a snapshot sink of another machine".into() };
        let mut sink = received.into_any().downcast::<Sink>().map_err(foreign)?;
        let (storage, group, generation) = (&self.0.storage, self.0.group, sink.staged.generation);
        if sink.verified.is_none() {
            sink.verify(applied, None, None).await?;
        }
        let verified = sink.verified.filter(|_| staging.generation.take_if(|staged| *staged == generation).is_some());
        let Verified { sum, origin } = verified.ok_or_else(|| sink.unusable("a later one has replaced it".into()))?;
        let fresh = AppliedState::on(Overlay::at(storage.clone(), group, generation), self.0.registry.clone())?;
        let Stored { generation: old, bar, mut refill, .. } = self.standing(|standing| standing.stored.clone());
        if let Some(bar) = bar.clone() {
            let old_rows = stored_sum(&**storage, group, old).await?;
            refill = Some(Refill { bar, at_ms: crate::clock::now_ms(), old_rows, new_rows: sum });
        }
        let stored = Stored { generation, bar: None, origin, refill };
        let changes = [generations::switch(group, generation), stored.change(group)?];
        self.write_after_log(Box::new(Vec::from(changes))).await?;
        if bar.is_some() {
            metrics::counter!(names::REPLICAS_REFILLED).increment(1);
            tracing::warn!(group = group.0, refill = ?stored.refill, "a barred replica has been refilled");
        }
        Ok((fresh, stored))
    }
}
