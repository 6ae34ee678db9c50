//! The one owner of a group's incoming snapshot. It is idle, receiving or installing.
//!
//! SNAPSHOT-IS-WHOLE: all work happens under one lock, in a Tokio task that no request can cancel. So no transfer
//! begins during an installation, and no staged rows are deleted while they are in use.
//!
//! The rows are stored beside the old state, and one write switches to them. An installation in place would leave a
//! mixture of old and new rows after a crash.

use super::{CHUNK_BYTES_MAX, Place, Reply, Request, SnapshotEnd, TransferId, decompress, too_large};
use crate::{
    probe::{self, Point},
    replication::{
        group::RaftOf,
        machine::{Applied, Machine, RowSum, SnapshotSink},
        quiet::Quiet,
        types::{SnapshotData, Types, encode, position},
    },
};
use bytes::Bytes;
use futures::{FutureExt, future::BoxFuture};
use openraft::{
    alias::{SnapshotMetaOf, SnapshotOf, VoteOf},
    raft::{AppendEntriesRequest, AppendError},
};
use quorate_entity::{GroupId, NodeId};
use quorate_telemetry::names;
use std::{io, sync::Arc, time::Duration};
use tokio::{
    sync::{Mutex, oneshot},
    time::{Instant, timeout},
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// A request waits this long for the lock, and this long for its own work. The sender then asks again.
const BUSY_AFTER: Duration = Duration::from_secs(2);

/// Cheap to clone.
#[derive(Clone)]
pub(in crate::replication) struct Incoming {
    receiver: Arc<Mutex<Receiver>>,
    tasks: TaskTracker,
}

struct Receiver {
    group: GroupId,
    me: NodeId,
    raft: RaftOf,
    quiet: Quiet,
    machine: Arc<dyn Machine>,
    stop: CancellationToken,
    stage: Stage,
    /// The latest transfer that has begun. A late request of an earlier one must not replace it.
    latest: TransferId,
    heard_at: Instant,
}

enum Stage {
    Idle,
    Receiving(Receiving),
    /// The reply to the end of the latest transfer, in case that is repeated.
    Ended(VoteOf<Types>),
    /// The stored rows are no longer those of the open replica.
    Refilled,
}

struct Receiving {
    transfer: TransferId,
    sink: Box<dyn SnapshotSink>,
    /// Number of stored chunks.
    chunks: u32,
    /// The first pieces of the next chunk.
    pieces: Vec<u8>,
}

impl Incoming {
    pub fn new(
        (group, me): (GroupId, NodeId),
        raft: RaftOf,
        machine: Arc<dyn Machine>,
        tasks: TaskTracker,
        stop: CancellationToken,
    ) -> Self {
        let (quiet, stage, latest, heard_at) = (Quiet::current(), Stage::Idle, TransferId::default(), Instant::now());
        let receiver = Receiver { group, me, raft, quiet, machine, stop, stage, latest, heard_at };
        Self { receiver: Arc::new(Mutex::new(receiver)), tasks }
    }

    pub async fn answer(&self, request: Request) -> Reply {
        let Some(work) = self.begin(|receiver| receiver.answer(request).boxed()).await else { return Reply::Busy };
        match timeout(BUSY_AFTER, work).await {
            Ok(done) => done.unwrap_or_else(|error| Reply::Refused(error.to_string())),
            Err(_) => Reply::Busy,
        }
    }

    /// Deletes the staged rows if no request has come for `silence`. Returns `false` if a transfer may be in progress.
    pub async fn delete_broken_transfer(&self, silence: Duration) -> io::Result<bool> {
        match self.begin(move |receiver| receiver.delete_broken_transfer(silence).boxed()).await {
            Some(work) => work.await,
            None => Ok(false),
        }
    }

    /// Like [`Self::delete_broken_transfer`], but does not wait for other work, nor for a long deletion.
    pub async fn give_way(&self, silence: Duration) -> bool {
        let is_working = self.receiver.try_lock().is_err();
        !is_working && matches!(timeout(BUSY_AFTER, self.delete_broken_transfer(silence)).await, Ok(Ok(true)))
    }

    /// Begins work that goes on if its caller is dropped. `None` if earlier work does not end soon.
    async fn begin<T, W>(&self, work: W) -> Option<impl Future<Output = io::Result<T>> + use<T, W>>
    where
        T: Send + 'static,
        W: for<'a> FnOnce(&'a mut Receiver) -> BoxFuture<'a, io::Result<T>> + Send + 'static,
    {
        let mut receiver = timeout(BUSY_AFTER, self.receiver.clone().lock_owned()).await.ok()?;
        let (done, result) = oneshot::channel();
        quorate_net::__private::supervision::spawn(self.tasks.track_future(async move {
            if !receiver.stop.is_cancelled() && !matches!(receiver.stage, Stage::Refilled) {
                // The caller may no longer wait.
                let _ = done.send(work(&mut receiver).await);
            }
        }));
        Some(result.map(|result| result.unwrap_or_else(|_| Err(stopped()))))
    }
}

impl Receiver {
    async fn answer(&mut self, request: Request) -> io::Result<Reply> {
        let (Request::Piece { transfer, .. } | Request::End { transfer, .. }) = request;
        if transfer < self.latest {
            return Err(io::Error::other("a later transfer has begun"));
        }
        match (std::mem::replace(&mut self.latest, transfer) == transfer, &self.stage) {
            (true, Stage::Ended(vote)) => return Ok(Reply::Ended(*vote)),
            (_, Stage::Receiving(receiving)) if receiving.transfer == transfer => {}
            _ => self.receive(transfer).await?,
        }
        match request {
            Request::Piece { at, bytes, is_last, .. } => self.take_piece(at, &bytes, is_last).await.map(Reply::Expects),
            Request::End { end, sum, .. } => self.end(end, sum).await.map(Reply::Ended),
        }
    }

    /// Ends the present transfer, and begins or continues another one.
    async fn receive(&mut self, transfer: TransferId) -> io::Result<()> {
        self.stage = Stage::Idle;
        let name = u128::from(transfer.term) << 64 | u128::from(transfer.number);
        let sink = self.machine.receive_named(name).await.map_err(io::Error::other)?;
        let chunks = sink.chunks();
        if chunks > 0 {
            probe::reached(Point::ResumesAfterRestart, self.me);
        }
        self.stage = Stage::Receiving(Receiving { transfer, sink, chunks, pieces: Vec::new() });
        Ok(())
    }

    /// Ignores a piece that is not the next one. Returns the place of the next one.
    async fn take_piece(&mut self, at: Place, bytes: &[u8], is_last: bool) -> io::Result<Place> {
        let Stage::Receiving(receiving) = &mut self.stage else { return Err(incomplete()) };
        if at == receiving.next() {
            if receiving.pieces.len() + bytes.len() > CHUNK_BYTES_MAX {
                return Err(too_large());
            }
            receiving.pieces.extend_from_slice(bytes);
            if is_last {
                let chunk = decompress(&std::mem::take(&mut receiving.pieces))?;
                receiving.store(chunk, self.me).await?;
            }
        }
        self.heard_at = Instant::now();
        Ok(receiving.next())
    }

    /// Installs the received snapshot, and returns this replica's vote.
    async fn end(&mut self, end: SnapshotEnd, sum: Option<RowSum>) -> io::Result<VoteOf<Types>> {
        let sink = match std::mem::replace(&mut self.stage, Stage::Idle) {
            Stage::Receiving(receiving) if receiving.chunks == end.chunks => receiving.sink,
            stage => {
                self.stage = stage;
                return Err(incomplete());
            }
        };
        tracing::info!(group = self.group.0, chunks = end.chunks, "installing a snapshot");
        let installed = self.install(sink, end, sum).await;
        match (&installed, &self.stage) {
            (_, Stage::Refilled) => return installed,
            (Ok(vote), _) => self.stage = Stage::Ended(*vote),
            // The installation may still be running, and the next start deletes what it leaves.
            (Err(_), _) if self.stop.is_cancelled() => return installed,
            (Err(error), _) => tracing::error!(group = self.group.0, %error, "a snapshot is not used"),
        }
        self.machine.delete_staged().await.map_err(io::Error::other)?;
        installed
    }

    async fn install(
        &mut self,
        mut sink: Box<dyn SnapshotSink>,
        SnapshotEnd { vote, last_log_id, membership, .. }: SnapshotEnd,
        sum: Option<RowSum>,
    ) -> io::Result<VoteOf<Types>> {
        let applied = Applied { position: last_log_id.as_ref().map(position), membership: encode(&membership)? };
        let sender = NodeId(vote.leader_id.voted_for);
        let verified = self.stop.run_until_cancelled(sink.verify(&applied, sum, Some(sender))).await;
        verified.ok_or_else(stopped)?.map_err(io::Error::other)?;
        probe::pause(Point::InstallsSnapshot, self.me).await;
        // An append without entries checks the sender's vote. If the log has the snapshot's last entry, the append also
        // commits that entry, and waits until it is durable.
        let commit =
            AppendEntriesRequest { vote, prev_log_id: last_log_id, entries: Vec::new(), leader_commit: last_log_id };
        let is_in_log = match self.raft.append_entries(commit).await.map_err(io::Error::other)? {
            Ok(_) => true,
            Err(AppendError::Conflict { .. }) => false,
            Err(AppendError::HigherVote(higher)) => return Ok(higher),
        };
        if !is_in_log {
            let meta = SnapshotMetaOf::<Types> { last_log_id, last_membership: membership };
            let snapshot = SnapshotOf::<Types, SnapshotData> { meta, snapshot: SnapshotData::Staged(sink) };
            let response = self.quiet.run(self.raft.install_full_snapshot(vote, snapshot)).await;
            metrics::counter!(names::SNAPSHOTS_INSTALLED).increment(1);
            return Ok(response.map_err(io::Error::other)?.vote);
        }
        // Openraft takes no snapshot that its log covers. A barred replica needs it all the same.
        if self.machine.is_barred() {
            probe::pause(Point::RefillsBehindLog, self.me).await;
            self.machine.refill(sink, applied).await.map_err(io::Error::other)?;
            self.stage = Stage::Refilled;
        } else {
            probe::reached(Point::SkipsSnapshot, self.me);
        }
        Ok(vote)
    }

    async fn delete_broken_transfer(&mut self, silence: Duration) -> io::Result<bool> {
        // After a restart, the stage is idle, and the sender may be about to continue.
        if matches!(self.stage, Stage::Receiving(_)) || self.machine.has_staged().map_err(io::Error::other)? {
            if self.heard_at.elapsed() < silence {
                return Ok(false);
            }
            self.stage = Stage::Idle;
            self.machine.delete_staged().await.map_err(io::Error::other)?;
        }
        Ok(true)
    }
}

impl Receiving {
    fn next(&self) -> Place {
        Place { chunk: self.chunks, offset: self.pieces.len() }
    }

    async fn store(&mut self, chunk: Bytes, me: NodeId) -> io::Result<()> {
        probe::pause(Point::StoresChunk, me).await;
        self.sink.put(chunk).await.map_err(io::Error::other)?;
        self.chunks += 1;
        Ok(())
    }
}

fn incomplete() -> io::Error {
    io::Error::other("an incomplete snapshot")
}

fn stopped() -> io::Error {
    io::Error::other("this replica has stopped")
}
