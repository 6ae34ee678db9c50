//! Sends Raft requests as messages on the node links.

use super::{
    capacity::Replicas,
    machine::SnapshotSource,
    pacing::Pacing,
    rest::Rest,
    types::{LogId, Membership, SnapshotData, Types, decode, encode, position},
};
use crate::probe::{self, Point};
use bytes::{BufMut, Bytes, BytesMut};
use futures::{Stream, future::BoxFuture, stream::BoxStream};
use openraft::{
    AnyError, OptionalSend,
    alias::{SnapshotOf, VoteOf},
    errors::{RPCError, ReplicationClosed, StreamingError, Unreachable},
    network::{Backoff, RPCOption, RaftNetworkFactory, stream_append_sequential, v2::RaftNetworkV2},
    raft::{
        AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, StreamAppendResult, TransferLeaderRequest,
        TransferLeaderResponse, VoteRequest, VoteResponse,
    },
};
use quorate_entity::{ClusterId, GroupId, NodeId};
use quorate_net::transport::{Class, Error, Transport, is_up};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{
    io::{self, Read as _},
    sync::Arc,
    time::Duration,
};
use tokio::sync::watch;

/// Pause between attempts to replicate to a follower without disk space.
const FULL_BACKOFF: Duration = Duration::from_secs(1);
/// Largest chunk of a snapshot after decompression, in bytes. A chunk may consist of one large pair.
const CHUNK_BYTES_MAX: u64 = 64 << 20;
/// Length of the header of every request between nodes: cluster id and service.
pub(crate) const HEADER_BYTES: usize = 17;

/// Sends requests to the nodes of one cluster. Every request begins with the cluster's id, so that a node of another
/// cluster can refuse it.
#[derive(Clone)]
pub struct PeerClient {
    /// The links of this node.
    pub transport: Arc<dyn Transport>,
    /// The id with which every request begins.
    pub cluster: ClusterId,
}

/// The service that handles a request between nodes: the byte after the cluster id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Service {
    /// A Raft request to one group.
    Raft = 1,
    /// A command to an entity.
    Command = 2,
    /// A read of an entity.
    Query = 3,
    /// Operator requests to a shard.
    Shard = 4,
    /// A part of a shard's list of entities.
    List = 5,
    /// The owners of the groups that have a replica on the node.
    Owners = 6,
    /// The node's system clock, in milliseconds since the epoch.
    Time = 7,
    /// A batch of tells.
    Tells = 8,
    /// The version of the app that the node runs. Since protocol 3.
    AppVersion = 9,
    /// One heartbeat for many resting groups. Since protocol 3.
    Heartbeats = 10,
}

impl PeerClient {
    /// The version of the protocol that a peer speaks; 0 if it is not known yet.
    pub fn version(&self, peer: NodeId) -> u16 {
        self.transport.links().borrow().get(&peer).map_or(0, |link| link.version)
    }

    /// Waits until there is no link with the peer.
    pub async fn link_lost(&self, peer: NodeId) {
        // An error means that all links are closed.
        let _ = self.transport.links().wait_for(|links| !is_up(links, peer)).await;
    }

    /// Sends a request to a service of a peer, and waits for the reply. `write_body` appends the body after the header.
    pub async fn request(
        &self,
        to: NodeId,
        class: Class,
        service: Service,
        timeout: Duration,
        write_body: impl FnOnce(&mut BytesMut) + Send,
    ) -> Result<Bytes, Error> {
        let mut request = BytesMut::with_capacity(256);
        request.put_u128(self.cluster.0);
        request.put_u8(service as u8);
        write_body(&mut request);
        self.transport.request(to, class, request.freeze(), timeout).await
    }

    /// Splits a request into service and body; refuses other clusters' requests.
    pub fn open(&self, mut request: Bytes) -> Result<(Service, Bytes), String> {
        if request.len() < HEADER_BYTES {
            return Err("request shorter than its header".into());
        }
        let body = request.split_off(HEADER_BYTES);
        if request[..16] != self.cluster.0.to_be_bytes() {
            return Err(format!("this node belongs to cluster {}", self.cluster));
        }
        let service = match request[16] {
            1 => Service::Raft,
            2 => Service::Command,
            3 => Service::Query,
            4 => Service::Shard,
            5 => Service::List,
            6 => Service::Owners,
            7 => Service::Time,
            8 => Service::Tells,
            9 => Service::AppVersion,
            10 => Service::Heartbeats,
            other => return Err(format!("unknown service {other}")),
        };
        Ok((service, body))
    }
}

/// The kinds of Raft request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum RpcKind {
    /// Appends log entries. Without entries, it is a heartbeat.
    Append = 1,
    /// Asks for a vote in an election.
    Vote = 2,
    /// Asks if a replica would vote for the sender, without raising the term.
    PreVote = 3,
    /// Transfers the leadership to another replica.
    Transfer = 4,
    /// One chunk of a snapshot.
    SnapshotChunk = 5,
    /// Ends a snapshot. The receiver then installs it.
    SnapshotEnd = 6,
    /// Asks if a replica still accepts the sender as leader; see `read_barrier`.
    Confirm = 7,
    /// Like `SnapshotChunk`, compressed with zstd.
    CompressedChunk = 8,
}

impl TryFrom<u8> for RpcKind {
    type Error = String;

    fn try_from(byte: u8) -> Result<Self, String> {
        Ok(match byte {
            1 => Self::Append,
            2 => Self::Vote,
            3 => Self::PreVote,
            4 => Self::Transfer,
            5 => Self::SnapshotChunk,
            6 => Self::SnapshotEnd,
            7 => Self::Confirm,
            8 => Self::CompressedChunk,
            other => return Err(format!("unknown raft request {other}")),
        })
    }
}

/// The answer to an append.
#[derive(Serialize, Deserialize)]
pub(super) struct Appended {
    pub response: AppendEntriesResponse<Types>,
    /// The follower's node refuses writes because its disk is full.
    pub is_full: bool,
}

/// One chunk of a snapshot. The chunks of a transfer are sent in order, from 0.
#[derive(Serialize, Deserialize)]
pub(super) struct SnapshotChunk {
    pub transfer: u64,
    pub sequence: u32,
    pub bytes: Bytes,
}

/// All chunks are sent; the receiver installs the snapshot.
#[derive(Serialize, Deserialize)]
pub(super) struct SnapshotEnd {
    pub transfer: u64,
    pub chunks: u32,
    pub vote: VoteOf<Types>,
    pub last_log_id: Option<LogId>,
    pub membership: Membership,
}

/// `TransferLeaderRequest` has no public fields to serialize.
#[derive(Serialize, Deserialize)]
pub(super) struct Transfer {
    pub from: VoteOf<Types>,
    pub to: u64,
    pub last_log_id: Option<LogId>,
}

/// Splits a Raft request into its group, kind and body.
pub fn parse_raft(mut body: Bytes) -> Result<(GroupId, RpcKind, Bytes), String> {
    if body.len() < 3 {
        return Err("raft request shorter than its header".into());
    }
    let rest = body.split_off(3);
    let group = GroupId(u16::from_be_bytes([body[0], body[1]]));
    Ok((group, RpcKind::try_from(body[2])?, rest))
}

#[derive(Clone)]
pub(super) struct Factory {
    pub group: GroupId,
    pub peers: PeerClient,
    pub replicas: Replicas,
    pub pacing: Pacing,
    pub rest: Rest,
    /// Changes with every append to this node's log.
    pub appended: watch::Receiver<()>,
    pub rpc_timeout: Duration,
    pub snapshot_chunk: usize,
    pub snapshot_timeout: Duration,
}

pub(super) struct Network {
    target: NodeId,
    factory: Factory,
    /// Openraft sends its heartbeats through clients of their own.
    is_for_heartbeats: bool,
}

impl RaftNetworkFactory<Types> for Factory {
    type Network = Network;

    async fn new_client(&mut self, target: u64, (): &()) -> Network {
        self.client(NodeId(target))
    }

    async fn new_heartbeat_client(&mut self, target: u64, (): &()) -> Network {
        Network { is_for_heartbeats: true, ..self.client(NodeId(target)) }
    }
}

impl Factory {
    pub fn client(&self, target: NodeId) -> Network {
        Network { target, factory: self.clone(), is_for_heartbeats: false }
    }
}

impl Network {
    pub async fn call<A: Serialize, R: DeserializeOwned>(
        &self,
        kind: RpcKind,
        class: Class,
        argument: &A,
        timeout: Duration,
    ) -> Result<R, Unreachable<Types>> {
        let body = encode(argument).map_err(|e| unreachable(&e))?;
        let group = self.factory.group;
        let reply = self.factory.peers.request(self.target, class, Service::Raft, timeout, |out| {
            out.put_u16(group.0);
            out.put_u8(kind as u8);
            out.extend_from_slice(&body);
        });
        let reply = reply.await.map_err(|e| unreachable(&e))?;
        decode(&reply).map_err(|e| unreachable(&e))
    }

    async fn send_snapshot(
        &self,
        vote: VoteOf<Types>,
        meta: openraft::alias::SnapshotMetaOf<Types>,
        mut source: Box<dyn SnapshotSource>,
    ) -> Result<SnapshotResponse<Types>, Unreachable<Types>> {
        let (transfer, mut sequence) = (rand::random::<u64>(), 0);
        let timeout = Duration::from_secs(10);
        probe::pause(Point::SendsSnapshot, NodeId(vote.leader_id.voted_for)).await;
        while let Some(bytes) = next_chunk(&mut source, self.factory.snapshot_chunk).map_err(|e| unreachable(&e))? {
            if self.factory.replicas.is_full(self.target) {
                return Err(unreachable(&NoSpace));
            }
            let chunk = SnapshotChunk { transfer, sequence, bytes: compress(&bytes).map_err(|e| unreachable(&e))? };
            let () = self.call(RpcKind::CompressedChunk, Class::Command, &chunk, timeout).await?;
            sequence += 1;
        }
        let end = SnapshotEnd {
            transfer,
            chunks: sequence,
            vote,
            last_log_id: meta.last_log_id,
            membership: meta.last_membership,
        };
        let vote = self.call(RpcKind::SnapshotEnd, Class::Command, &end, self.factory.snapshot_timeout).await?;
        Ok(SnapshotResponse::new(vote))
    }
}

/// The result of one request of a stream.
type Appending = Result<StreamAppendResult<Types>, RPCError<Types>>;

/// Refuses an append whose commit position is from a later term than its leader. Openraft before 0.10.2 can build one
/// when a leader has just been replaced. A follower of the old term would then apply entries that were never committed.
pub(super) fn check_commit(request: &AppendEntriesRequest<Types>) -> io::Result<()> {
    match request.leader_commit.as_ref().map(position) {
        Some(commit) if commit.term > request.vote.leader_id.term => {
            Err(io::Error::other("the sender of this append no longer leads"))
        }
        _ => Ok(()),
    }
}

/// The follower has no disk space; openraft tries again later.
#[derive(Debug, thiserror::Error)]
#[error("the follower has no disk space")]
struct NoSpace;

fn compress(chunk: &[u8]) -> io::Result<Bytes> {
    zstd::bulk::compress(chunk, zstd::DEFAULT_COMPRESSION_LEVEL).map(Bytes::from)
}

impl SnapshotChunk {
    pub fn decompress(self) -> io::Result<Self> {
        let mut bytes = Vec::new();
        let decoder = zstd::Decoder::new(&self.bytes[..])?;
        if decoder.take(CHUNK_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > CHUNK_BYTES_MAX {
            return Err(io::Error::other("a chunk of a snapshot is too large"));
        }
        Ok(Self { bytes: bytes.into(), ..self })
    }
}

fn next_chunk(source: &mut Box<dyn SnapshotSource>, bytes_max: usize) -> io::Result<Option<Bytes>> {
    source.next_chunk(bytes_max).map_err(io::Error::other)
}

fn unreachable<E: std::error::Error + 'static>(error: &E) -> Unreachable<Types> {
    Unreachable::new(error)
}

impl RaftNetworkV2<Types> for Network {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _option: RPCOption,
    ) -> Result<AppendEntriesResponse<Types>, RPCError<Types>> {
        check_commit(&request).map_err(|e| unreachable(&e))?;
        if self.is_for_heartbeats && self.factory.rest.take_voucher(self.target) {
            return Ok(AppendEntriesResponse::Success);
        }
        if !request.entries.is_empty() && self.factory.replicas.is_spared(self.target) {
            return Err(unreachable(&NoSpace).into());
        }
        let Appended { response, is_full } =
            self.call(RpcKind::Append, Class::Raft, &request, self.factory.rpc_timeout).await?;
        self.factory.replicas.heard(self.target, is_full);
        if let (AppendEntriesResponse::Success, Some(last)) = (&response, request.entries.last()) {
            let Factory { replicas, pacing, .. } = &self.factory;
            replicas.with_voters(|voters| pacing.acknowledged(self.target, last.log_id, voters));
        }
        Ok(response)
    }

    fn stream_append<'s, S>(
        &'s mut self,
        requests: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Appending>, RPCError<Types>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        if self.is_for_heartbeats {
            return stream_append_sequential(self, requests, option);
        }
        let requests = self.factory.pacing.pace(self.target, requests, self.factory.appended.clone());
        stream_append_sequential(self, Box::pin(requests), option)
    }

    /// Each attempt reads entries from the log, and a disk may stay full for hours.
    fn backoff(&self) -> Option<Backoff> {
        self.factory.replicas.is_full(self.target).then(|| Backoff::new(std::iter::repeat(FULL_BACKOFF)))
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        Ok(self.call(RpcKind::Vote, Class::Raft, &request, self.factory.rpc_timeout).await?)
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        _option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        Ok(self.call(RpcKind::PreVote, Class::Raft, &request, self.factory.rpc_timeout).await?)
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: SnapshotOf<Types, SnapshotData>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let SnapshotData::Source(source) = snapshot.snapshot else {
            let error = AnyError::error("a received snapshot cannot be sent");
            return Err(StreamingError::Unreachable(Unreachable::new(&error)));
        };
        let transfer = self.send_snapshot(vote, snapshot.meta, source);
        tokio::select! {
            result = tokio::time::timeout(self.factory.snapshot_timeout, transfer) => match result {
                Ok(response) => Ok(response.map_err(StreamingError::Unreachable)?),
                Err(elapsed) => Err(StreamingError::Unreachable(Unreachable::new(&elapsed))),
            },
            closed = cancel => Err(StreamingError::Closed(closed)),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        _option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        let transfer = Transfer {
            from: *request.from_leader(),
            to: *request.to_node_id(),
            last_log_id: request.last_log_id().copied(),
        };
        let () = self.call(RpcKind::Transfer, Class::Raft, &transfer, self.factory.rpc_timeout).await?;
        Ok(Ok(()))
    }
}
