//! Sends snapshots, and keeps the entries that their receivers need next.
//!
//! MINORITY-NEVER-STALLS: a transfer reads a pinned view, so checkpoints and writes go on however slow it is.
//!
//! Without those entries, a slow receiver would need another snapshot as soon as it had installed the first, and a
//! large shard would never catch up.

use super::{KIND, Place, Reply, Request, SnapshotEnd, TransferId, compress};
use crate::{
    probe::{self, Point},
    replication::{
        machine::{Machine, SnapshotSource},
        network::Network,
        step_size::StepSize,
        types::{Types, progress},
    },
};
use bytes::Bytes;
use futures::future::try_join;
use openraft::alias::VoteOf;
use parking_lot::Mutex;
use quorate_entity::NodeId;
use quorate_net::{transport::Class, yielding::Pace};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::Arc,
    time::Duration,
};
use tokio::time::{Instant, sleep};

/// Time limit for one request. The receiver answers `Busy` before that.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// A receiver may be busy with one request for this many times `replication.snapshot_timeout`. At the end it reads the
/// whole snapshot back, and gets that time once more for each chunk.
const BUSY_TIMEOUTS: u32 = 10;
/// A sender compresses this many bytes in one step.
const FRAME_BYTES: usize = 256 << 10;
/// The size of the first piece, and the largest size, in bytes.
const PIECE_BYTES: [usize; 2] = [32 << 10, 1 << 20];

/// The snapshots that a leader sends. Cheap to clone.
#[derive(Clone, Default)]
pub(in crate::replication) struct Outgoing(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// Number of transfers so far.
    begun: u64,
    /// Each receiver gets one transfer at a time, because a second one would replace the first.
    receivers: BTreeSet<NodeId>,
    /// The replicas whose last transfer has not ended well. They may be waiting for their turn.
    unfinished: BTreeSet<NodeId>,
    /// The replicas that get a snapshot, or catch up after one.
    filled: BTreeMap<NodeId, Filled>,
}

struct Filled {
    /// It needs the entries after this one.
    after: u64,
    advanced_at: Instant,
}

/// The checkpoint that a transfer sends.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::replication) enum Checkpoint {
    Last,
    /// It is written when the receiver is ready.
    New,
}

/// A transfer in progress.
struct Sender<'a> {
    outgoing: &'a Outgoing,
    network: &'a Network,
    machine: &'a dyn Machine,
    id: TransferId,
    piece_bytes: StepSize,
    has_ended: bool,
}

impl Outgoing {
    /// Sends a checkpoint, and returns the receiver's vote. Keeps the entries after `after` for the receiver.
    ///
    /// The error is [`io::ErrorKind::WouldBlock`] if the receiver takes another shard first. Waiting here would keep
    /// entries that a later checkpoint covers, so the caller tries again.
    pub async fn send(
        &self,
        network: &Network,
        machine: &dyn Machine,
        vote: VoteOf<Types>,
        after: u64,
        checkpoint: Checkpoint,
    ) -> io::Result<VoteOf<Types>> {
        let (target, [first, largest]) = (network.target, PIECE_BYTES);
        let id = {
            let mut state = self.0.lock();
            if !state.receivers.insert(target) {
                return Err(io::Error::other("the replica is receiving a snapshot already"));
            }
            state.filled.insert(target, Filled { after, advanced_at: Instant::now() });
            state.unfinished.insert(target);
            state.begun += 1;
            TransferId { term: vote.leader_id.term, number: state.begun }
        };
        let piece_bytes = StepSize::new(first, largest);
        let mut sender = Sender { outgoing: self, network, machine, id, piece_bytes, has_ended: false };
        if !network.factory.peers.was_linked(target) {
            return Err(io::Error::other("there is no link to the replica"));
        }
        let theirs = sender.send(vote, checkpoint).await?;
        sender.has_ended = true;
        Ok(theirs)
    }

    pub fn is_sending(&self) -> bool {
        !self.0.lock().receivers.is_empty()
    }

    pub fn is_sending_to(&self, target: NodeId) -> bool {
        self.0.lock().receivers.contains(&target)
    }

    pub fn is_unfinished(&self, target: NodeId) -> bool {
        self.0.lock().unfinished.contains(&target)
    }

    /// True while a replica gets a snapshot, or catches up after one.
    pub fn is_filling(&self) -> bool {
        !self.0.lock().filled.is_empty()
    }

    /// The last entry that the log may drop without making a receiver begin again. A receiver counts until it has reached
    /// `checkpoint`, or has not advanced for `patience`. `matched` has the progress of the leader's followers.
    pub fn needed_after(&self, matched: &BTreeMap<NodeId, u64>, checkpoint: u64, patience: Duration) -> Option<u64> {
        let State { receivers, filled, .. } = &mut *self.0.lock();
        filled.retain(|node, filled| {
            let Some(matched) = matched.get(node) else { return false };
            if *matched > filled.after || receivers.contains(node) {
                *filled = Filled { after: filled.after.max(*matched), advanced_at: Instant::now() };
            }
            receivers.contains(node) || filled.after < checkpoint && filled.advanced_at.elapsed() < patience
        });
        filled.values().map(|filled| filled.after).min()
    }
}

impl Sender<'_> {
    async fn send(&mut self, vote: VoteOf<Types>, checkpoint: Checkpoint) -> io::Result<VoteOf<Types>> {
        // A replica that is away or must wait gets no view, because a view keeps old files.
        match self.insist(|sender| sender.piece(Place::default(), Bytes::new(), false)).await? {
            Reply::Expects(_) => {}
            Reply::NotYet => return Err(io::Error::new(io::ErrorKind::WouldBlock, "the replica waits for its turn")),
            reply => return Err(unexpected(&reply)),
        }
        if checkpoint == Checkpoint::New {
            self.machine.checkpoint().await.map_err(io::Error::other)?;
        }
        let mut source = self.open(vote).await?;
        let chunks = self.send_chunks(&mut *source).await.inspect_err(|error| {
            tracing::info!(group = self.network.factory.group.0, %error, "the transfer of a snapshot must begin again");
        })?;
        let (end, sum) = (self.end(&*source, chunks, vote)?, source.sum());
        drop(source);
        match self.insist(|sender| Request::End { transfer: sender.id, end: end.clone(), sum }).await? {
            Reply::Ended(theirs) => Ok(theirs),
            reply => Err(unexpected(&reply)),
        }
    }

    /// Reads each chunk while the one before it is sent. Returns the number of chunks.
    async fn send_chunks(&mut self, source: &mut dyn SnapshotSource) -> io::Result<u32> {
        let bytes_max = self.network.factory.snapshot_chunk;
        let mut next = next_chunk(source, bytes_max).await?;
        let mut chunks = 0;
        while let Some(chunk) = next {
            ((), next) = try_join(self.send_chunk(chunks, chunk), next_chunk(source, bytes_max)).await?;
            chunks += 1;
        }
        Ok(chunks)
    }

    async fn send_chunk(&mut self, chunk: u32, bytes: Bytes) -> io::Result<()> {
        let mut offset = 0;
        loop {
            let piece = |sender: &Self| {
                let end = bytes.len().min(offset + sender.piece_bytes.get());
                sender.piece(Place { chunk, offset }, bytes.slice(offset..end), end == bytes.len())
            };
            match self.insist(piece).await? {
                Reply::Expects(next) if next == (Place { chunk: chunk + 1, offset: 0 }) => return Ok(()),
                Reply::Expects(next) if next.chunk == chunk && next.offset < bytes.len() => offset = next.offset,
                reply => return Err(unexpected(&reply)),
            }
        }
    }

    /// Repeats a request until the receiver has answered it. Gives up when that was silent for too long.
    async fn insist(&mut self, request: impl Fn(&Self) -> Request) -> io::Result<Reply> {
        let (began, patience) = (Instant::now(), self.network.factory.snapshot_timeout);
        let mut heard_at = began;
        loop {
            self.check()?;
            let (request, sent_at) = (request(self), Instant::now());
            let error = match self.ask(&request).await {
                Ok(Reply::Busy) => {
                    probe::reached(Point::WaitsForReceiver, None);
                    heard_at = Instant::now();
                    io::Error::other("the replica stays busy")
                }
                Ok(reply) => {
                    if let Request::Piece { bytes, .. } = &request {
                        self.piece_bytes.took(bytes.len(), sent_at.elapsed());
                    }
                    return Ok(reply);
                }
                // The next attempt costs nothing as long as no transfer has begun.
                Err(error) if request.is_first() => return Err(error),
                Err(error) => {
                    probe::reached(Point::RepeatsPiece, None);
                    self.piece_bytes.failed();
                    error
                }
            };
            if heard_at.elapsed() >= patience || began.elapsed() >= busy_time_max(&request, patience) {
                return Err(error);
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn ask(&self, request: &Request) -> io::Result<Reply> {
        self.network.call_as(KIND, Class::Command, request, REQUEST_TIMEOUT).await.map_err(io::Error::other)
    }

    async fn open(&self, vote: VoteOf<Types>) -> io::Result<Box<dyn SnapshotSource>> {
        self.check()?;
        probe::pause(Point::SendsSnapshot, NodeId(vote.leader_id.voted_for)).await;
        let to = self.network.factory.peers.transport.name_of(self.network.target);
        tracing::info!(group = self.network.factory.group.0, to, "sending a snapshot");
        let source = self.machine.snapshot().await.map_err(io::Error::other)?;
        source.ok_or_else(|| io::Error::other("there is no checkpoint to send"))
    }

    fn check(&self) -> io::Result<()> {
        if !self.machine.may_send() {
            return Err(io::Error::other("this replica differs from another one, and no majority agrees with it"));
        }
        match self.network.factory.replicas.is_full(self.network.target) {
            true => Err(io::Error::other("the follower has no disk space")),
            false => Ok(()),
        }
    }

    fn piece(&self, at: Place, bytes: Bytes, is_last: bool) -> Request {
        Request::Piece { transfer: self.id, at, bytes, is_last }
    }

    fn end(&self, source: &dyn SnapshotSource, chunks: u32, vote: VoteOf<Types>) -> io::Result<SnapshotEnd> {
        let (last_log_id, membership) = progress(&source.applied())?;
        Ok(SnapshotEnd { transfer: self.id.number, chunks, vote, last_log_id, membership })
    }
}

impl Drop for Sender<'_> {
    fn drop(&mut self) {
        let mut state = self.outgoing.0.lock();
        state.receivers.remove(&self.network.target);
        if self.has_ended {
            state.unfinished.remove(&self.network.target);
        } else {
            state.filled.remove(&self.network.target);
        }
    }
}

/// The next chunk, compressed. A receiver reads consecutive frames like one.
pub(super) async fn next_chunk(source: &mut dyn SnapshotSource, bytes_max: usize) -> io::Result<Option<Bytes>> {
    let mut pace = Pace::default();
    while source.read_ahead(bytes_max).map_err(io::Error::other)? {
        pace.step().await;
    }
    let Some(chunk) = source.next_chunk(bytes_max).map_err(io::Error::other)? else { return Ok(None) };
    let mut frames = Vec::new();
    // An empty chunk needs a frame, too.
    for start in (0..chunk.len().max(1)).step_by(FRAME_BYTES) {
        frames.extend_from_slice(&compress(&chunk[start..chunk.len().min(start + FRAME_BYTES)])?);
        pace.step().await;
    }
    Ok(Some(frames.into()))
}

pub(super) fn busy_time_max(request: &Request, timeout: Duration) -> Duration {
    match request {
        Request::Piece { .. } => timeout.saturating_mul(BUSY_TIMEOUTS),
        Request::End { end, .. } => timeout.saturating_mul(BUSY_TIMEOUTS.saturating_add(end.chunks)),
    }
}

fn unexpected(reply: &Reply) -> io::Error {
    io::Error::other(format!("the transfer cannot continue: {reply:?}"))
}
