//! Bars a replica whose rows are wrong.
//!
//! WRONG-REPLICA-NEVER-SERVES: a barred replica gives no rows to anybody. It keeps its vote and its log, but it only
//! counts the committed entries, because applying them to wrong rows could fail in any way.

use super::ShardMachine;
use crate::{
    clock::now_ms,
    probe::{self, Point},
    replica::{
        applied::{AppliedState, Meta},
        generations,
        integrity::{
            digest::DigestScan,
            running_hash::Mark,
            standing::{Bar, Standing, Stored},
        },
        registry::Registry,
        rows::{
            decode, is_wrong_row, keys,
            overlay::{Overlay, read_generation},
        },
    },
    replication::{Applied, Machine as _, log_store::purged_position},
};
use quorate_entity::GroupId;
use quorate_storage::{Error, Storage, Write};
use std::sync::Arc;
use tokio::sync::{oneshot, watch};

/// The scans that wait for their entry.
pub(super) type WantedScans = Vec<(u64, oneshot::Sender<DigestScan>)>;

impl ShardMachine {
    /// Like [`ShardMachine::open`]. The replica is barred if it was so before, or if its rows cannot be used.
    pub(crate) fn open_or_bar(
        group: GroupId,
        storage: Arc<dyn Storage>,
        registry: Arc<Registry>,
        entities_cached: usize,
    ) -> Result<Self, Error> {
        let mut stored = Stored::load(&*storage, group, read_generation(&*storage, group)?)?;
        let rows = Overlay::at(storage.clone(), group, stored.generation);
        let meta = rows.get(keys::META)?.and_then(|meta| decode::<Meta>(&meta).ok());
        let mut progress = meta.map(|meta| meta.progress).unwrap_or_default();
        let purged = purged_position(&*storage, group)?;
        let reason = if progress.position < purged {
            progress = Applied { position: purged, ..progress };
            "its rows are older than the beginning of its log".to_owned()
        } else if let Some(bar) = &stored.bar {
            bar.reason.clone()
        } else {
            match AppliedState::on(rows, registry.clone()) {
                Ok(state) => return Ok(Self::with(state, stored, entities_cached)),
                Err(error) if is_wrong_row(&error) => error.to_string(),
                Err(error) => return Err(error),
            }
        };
        report(group, &reason);
        if stored.bar.is_none() {
            probe::reached(Point::IsBarred, None);
        }
        probe::reached(Point::OpensBarred, None);
        stored.bar.get_or_insert(Bar { since_ms: now_ms(), reason, hash: Mark { index: 0, hash: 0 } });
        let mut state = AppliedState::on(Overlay::at(storage, group, generations::EMPTY), registry)?;
        state.meta.progress = progress;
        Ok(Self::with(state, stored, entities_cached))
    }

    pub(crate) fn standing<R>(&self, look: impl FnOnce(&Standing) -> R) -> R {
        look(&self.0.standing.borrow())
    }

    /// Changes when the replica is barred, gets other rows, or has a new digest.
    pub(crate) fn watch_standing(&self) -> watch::Receiver<Standing> {
        self.0.standing.subscribe()
    }

    /// Changes the standing, unless the rows of `generation` were replaced. `change` returns `true` to wake the watchers.
    pub(crate) fn change_standing(&self, generation: u32, change: impl FnOnce(&mut Standing) -> bool) -> bool {
        self.0.standing.send_if_modified(|standing| standing.stored.generation == generation && change(standing))
    }

    /// Bars the rows of `generation` at once, and then also for the next start.
    pub(crate) async fn bar(&self, generation: u32, reason: String) -> Result<(), Error> {
        self.bar_until_restart(&self.0.state.lock(), generation, reason);
        self.store_standing().await
    }

    /// Notes that the rows of `generation` equal those of all other replicas.
    pub(crate) async fn confirm(&self, generation: u32) -> Result<(), Error> {
        match self.change_standing(generation, |standing| standing.stored.origin.take().is_some()) {
            true => self.store_standing().await,
            false => Ok(()),
        }
    }

    async fn store_standing(&self) -> Result<(), Error> {
        let _writing = self.0.writing.lock().await;
        match self.standing(|standing| (!standing.needs_reopening).then(|| standing.stored.change(self.0.group))) {
            Some(change) => self.0.storage.write(Write::State(vec![change?])).await,
            None => Ok(()),
        }
    }

    /// A row that cannot be decoded may be the fault of this build, and of every replica. So such a bar is not stored.
    pub(super) fn bar_until_restart(&self, state: &AppliedState, generation: u32, reason: String) {
        let bar = Bar { since_ms: now_ms(), reason: reason.clone(), hash: state.overlay.running_hash.now() };
        let begin =
            |standing: &mut Standing| standing.stored.bar.is_none() && standing.stored.bar.replace(bar).is_none();
        if self.change_standing(generation, begin) {
            probe::reached(Point::IsBarred, None);
            report(self.0.group, &reason);
        }
    }

    /// A scan of the rows just after the entry `index`. The error is the last applied entry, if that is a later one. The
    /// receiver fails if the scan cannot begin.
    pub(crate) fn scan_at(&self, index: u64) -> Result<oneshot::Receiver<DigestScan>, u64> {
        let (mut state, (wanted, scan)) = (self.0.state.lock(), oneshot::channel());
        if let Some(applied) = state.meta.progress.position.filter(|applied| applied.index > index) {
            return Err(applied.index);
        }
        let mut scans = self.0.wanted_scans.lock();
        scans.retain(|(_, wanted)| !wanted.is_closed());
        scans.push((index, wanted));
        self.begin_scans(&mut state, &mut scans);
        Ok(scan)
    }

    /// Begins the scans that wait for the last applied entry.
    pub(super) fn begin_scans(&self, state: &mut AppliedState, scans: &mut WantedScans) {
        let applied = state.meta.progress.position.map(|position| position.index);
        for (index, wanted) in scans.extract_if(.., |(index, _)| Some(*index) <= applied) {
            if Some(index) == applied
                && !wanted.is_closed()
                && !self.is_barred()
                && let Ok(scan) = DigestScan::of(state)
            {
                self.note_view(scan.rows());
                // The caller may just have stopped waiting.
                let _ = wanted.send(scan);
            }
        }
    }
}

fn report(group: GroupId, reason: &str) {
    tracing::error!(group = group.0, reason, "this node's replica is barred: it serves nothing until it is refilled");
}
