//! Passes committed entries to a [`Machine`], and the machine's snapshots to openraft.

use super::{
    machine::{Applied, Machine, SnapshotSink},
    types::{LogId, Membership, Reply, SnapshotData, Types, committed, encode, position, progress},
};
use futures::{FutureExt, Stream, StreamExt};
use openraft::{
    OptionalSend, RaftSnapshotBuilder,
    alias::{SnapshotMetaOf, SnapshotOf},
    storage::{EntryResponder, RaftStateMachine},
};
use std::{io, sync::Arc};
use tokio_util::task::task_tracker::TaskTrackerToken;

/// Entries applied under one lock of the machine.
const APPLY_BATCH_MAX: usize = 64;

/// Usually, only a few entries are applied together.
type Batch<T> = smallvec::SmallVec<T, 4>;

#[derive(Clone)]
pub(crate) struct StateMachine {
    machine: Arc<dyn Machine>,
    /// The last field, so that it is dropped after the machine.
    _alive: Vec<TaskTrackerToken>,
}

impl StateMachine {
    pub fn new(machine: Arc<dyn Machine>, alive: Vec<TaskTrackerToken>) -> Self {
        Self { machine, _alive: alive }
    }

    /// Copies a local snapshot that was never sent.
    async fn stage(&self, from: &dyn Machine) -> io::Result<Box<dyn SnapshotSink>> {
        const CHUNK_BYTES: usize = 64 << 10;
        let source = from.snapshot().await.map_err(io::Error::other)?;
        let mut source = source.ok_or_else(|| io::Error::other("there is no checkpoint to copy"))?;
        let mut sink = self.machine.receive().await.map_err(io::Error::other)?;
        while let Some(chunk) = source.next_chunk(CHUNK_BYTES).map_err(io::Error::other)? {
            sink.put(chunk).await.map_err(io::Error::other)?;
        }
        Ok(sink)
    }

    fn checkpoint_at(&self, applied: &Applied) -> io::Result<SnapshotOf<Types, SnapshotData>> {
        let (last_log_id, last_membership) = progress(applied)?;
        let meta = SnapshotMetaOf::<Types> { last_log_id, last_membership };
        Ok(SnapshotOf::<Types, SnapshotData> { meta, snapshot: SnapshotData::Checkpoint(self.machine.clone()) })
    }

    fn apply_batch(&self, batch: &mut Batch<EntryResponder<Types>>) -> io::Result<()> {
        let mut entries = Vec::with_capacity(batch.len());
        let mut responders = Batch::with_capacity(batch.len());
        for (entry, responder) in batch.drain(..) {
            entries.push(committed(entry)?);
            responders.push(responder);
        }
        let replies = self.machine.apply(entries).map_err(io::Error::other)?;
        for (responder, reply) in responders.into_iter().zip(replies) {
            if let Some(responder) = responder {
                responder.send(Reply(reply));
            }
        }
        Ok(())
    }
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, Membership)> {
        progress(&self.machine.applied())
    }

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = Result<EntryResponder<Types>, io::Error>> + Unpin + OptionalSend,
    {
        let mut entries = entries.fuse();
        let mut batch = Batch::new();
        while let Some(first) = entries.next().await {
            batch.push(first?);
            // Add all entries that are already committed.
            while batch.len() < APPLY_BATCH_MAX
                && let Some(Some(next)) = entries.next().now_or_never()
            {
                batch.push(next?);
            }
            self.apply_batch(&mut batch)?;
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMetaOf<Types>, data: SnapshotData) -> io::Result<()> {
        let received = match data {
            SnapshotData::Staged(received) => received,
            SnapshotData::Checkpoint(machine) => self.stage(&*machine).await?,
        };
        let applied =
            Applied { position: meta.last_log_id.as_ref().map(position), membership: encode(&meta.last_membership)? };
        self.machine.install(received, applied).await.map_err(io::Error::other)
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Types, SnapshotData>>> {
        let applied = self.machine.checkpointed().await.map_err(io::Error::other)?;
        applied.map(|applied| self.checkpoint_at(&applied)).transpose()
    }
}

impl RaftSnapshotBuilder<Types> for StateMachine {
    type SnapshotData = SnapshotData;

    /// A checkpoint serves as the snapshot. It is in the state store, and is read only if a replica needs it.
    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, SnapshotData>> {
        self.checkpoint_at(&self.machine.checkpoint().await.map_err(io::Error::other)?)
    }
}
