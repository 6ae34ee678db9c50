//! Sends Raft requests as messages on the node links.

use super::{
    capacity::Replicas,
    elections::Rivals,
    messages::{Appended, Candidacy, Transfer},
    pacing::{Pacing, Request, size},
    pipeline::{self, Appending, Follower},
    rest::Rest,
    stalls::Stalls,
    transfer::{Checkpoint, Outgoing},
    types::{LogId, SnapshotData, Types, decode, encode_into},
};
use bytes::{BufMut, Bytes, BytesMut};
use futures::{Stream, future::BoxFuture, stream::BoxStream};
use openraft::{
    AnyError, LogIdOptionExt, OptionalSend,
    alias::{SnapshotOf, VoteOf},
    errors::{RPCError, ReplicationClosed, StreamingError, Unreachable},
    network::{Backoff, RPCOption, RaftNetworkFactory, stream_append_sequential, v2::RaftNetworkV2},
    raft::{
        AppendEntriesRequest, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest,
        VoteResponse,
    },
};
use parking_lot::Mutex;
use quorate_entity::{ClusterId, GroupId, NodeId};
use quorate_net::transport::{Class, Error, Transport, is_up};
use serde::{Serialize, de::DeserializeOwned};
use std::{sync::Arc, time::Duration};

/// Pause between attempts to replicate to a follower without disk space.
const FULL_BACKOFF: Duration = Duration::from_secs(1);
/// An append gets a millisecond more for this many bytes, so that a follower behind a slow link can catch up.
const BYTES_PER_MS_MIN: usize = 32;
/// Most requests without log entries are smaller.
const SMALL_REQUEST_BYTES: usize = 256;
/// A leader keeps a larger buffer for its next request only while its requests fill a quarter of it.
const REQUEST_BYTES_KEPT: usize = 64 << 10;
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
    /// The version of the app that the node runs. With a body, its owner priority.
    AppVersion = 9,
    /// One heartbeat for many resting groups.
    Heartbeats = 10,
}

impl PeerClient {
    /// The version of the protocol that a peer speaks; 0 if it is not known yet.
    pub fn version(&self, peer: NodeId) -> u16 {
        self.transport.links().borrow().get(&peer).map_or(0, |link| link.version)
    }

    /// True if this process has reached the peer at some time.
    pub(crate) fn was_linked(&self, peer: NodeId) -> bool {
        self.version(peer) > 0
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
        let mut request = BytesMut::new();
        self.begin(service, &mut request);
        write_body(&mut request);
        self.transport.request(to, class, request.freeze(), timeout).await
    }

    /// Replaces the content of `request` with the header of a new one.
    fn begin(&self, service: Service, request: &mut BytesMut) {
        request.clear();
        request.reserve(SMALL_REQUEST_BYTES);
        request.put_u128(self.cluster.0);
        request.put_u8(service as u8);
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
    /// Reserved. A node refuses it.
    SnapshotChunk = 5,
    /// Reserved. A node refuses it.
    SnapshotEnd = 6,
    /// Asks if a replica still accepts the sender as leader; see `read_barrier`.
    Confirm = 7,
    /// Reserved. A node refuses it.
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
    pub stalls: Stalls,
    pub rivals: Rivals,
    pub outgoing: Outgoing,
    pub rpc_timeout: Duration,
    pub snapshot_chunk: usize,
    pub snapshot_timeout: Duration,
}

pub(super) struct Network {
    pub target: NodeId,
    pub factory: Factory,
    /// Openraft sends its heartbeats through clients of their own.
    is_for_heartbeats: bool,
    /// The last request, whose memory the next one uses.
    last_request: Mutex<Bytes>,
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
        Network { target, factory: self.clone(), is_for_heartbeats: false, last_request: Mutex::default() }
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
        self.call_as(kind as u8, class, argument, timeout).await
    }

    pub async fn call_as<A: Serialize, R: DeserializeOwned>(
        &self,
        kind: u8,
        class: Class,
        argument: &A,
        timeout: Duration,
    ) -> Result<R, Unreachable<Types>> {
        let Factory { peers, group, .. } = &self.factory;
        let mut request = std::mem::take(&mut *self.last_request.lock()).try_into_mut().unwrap_or_default();
        peers.begin(Service::Raft, &mut request);
        request.put_u16(group.0);
        request.put_u8(kind);
        encode_into(argument, &mut request).map_err(|e| unreachable(&e))?;
        let (is_kept, request) = (request.capacity() <= REQUEST_BYTES_KEPT.max(4 * request.len()), request.freeze());
        if is_kept {
            self.last_request.lock().clone_from(&request);
        }
        let reply = peers.transport.request(self.target, class, request, timeout);
        let reply = reply.await.map_err(|e| unreachable(&e))?;
        decode(&reply).map_err(|e| unreachable(&e))
    }
}

/// The follower has no disk space; openraft tries again later.
#[derive(Debug, thiserror::Error)]
#[error("the follower has no disk space")]
struct NoSpace;

/// An append would renew the follower's lease, and keep it from electing another leader.
#[derive(Debug, thiserror::Error)]
#[error("this leader has given way")]
struct Resigned;

fn unreachable<E: std::error::Error + 'static>(error: &E) -> Unreachable<Types> {
    Unreachable::new(error)
}

impl Follower for Network {
    fn append(&self, request: Request) -> BoxFuture<'_, Appending> {
        Box::pin(async move {
            if self.factory.stalls.has_resigned(request.vote.leader_id.term) {
                return Err(unreachable(&Resigned).into());
            }
            if self.is_for_heartbeats && self.factory.rest.take_voucher(self.target) {
                return Ok(Ok(request.prev_log_id));
            }
            if !request.entries.is_empty() && self.factory.replicas.is_spared(self.target) {
                return Err(unreachable(&NoSpace).into());
            }
            let timeout = self.factory.rpc_timeout + Duration::from_millis((size(&request) / BYTES_PER_MS_MIN) as u64);
            let Appended { response, is_full } = self.call(RpcKind::Append, Class::Raft, &request, timeout).await?;
            self.factory.replicas.heard(self.target, is_full);
            Ok(response.into_result(&request).map_err(|e| unreachable(&e))?)
        })
    }

    fn acknowledged(&self, last: LogId) {
        let Factory { replicas, pacing, .. } = &self.factory;
        replicas.with_voters(|voters| pacing.acknowledged(self.target, last, voters));
    }

    fn is_spare(&self) -> bool {
        self.factory.pacing.is_spare(self.target)
    }
}

impl RaftNetworkV2<Types> for Network {
    type SnapshotData = SnapshotData;

    async fn append_entries(&mut self, request: AppendEntriesRequest<Types>, _option: RPCOption) -> Appending {
        self.append(request).await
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
        let requests = Box::pin(self.factory.pacing.pace(self.target, requests));
        let results: BoxStream<'s, Appending> = Box::pin(pipeline::send(self, requests));
        Box::pin(std::future::ready(Ok(results)))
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
        Ok(self.call(RpcKind::Vote, Class::Raft, &Candidacy::from(request), self.factory.rpc_timeout).await?)
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        _option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        let rivals_before = self.factory.rivals.count();
        let mut response: VoteResponse<Types> =
            self.call(RpcKind::PreVote, Class::Raft, &Candidacy::from(request), self.factory.rpc_timeout).await?;
        response.vote_granted &= self.factory.rivals.count() == rivals_before;
        Ok(response)
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: SnapshotOf<Types, SnapshotData>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let SnapshotData::Checkpoint(machine) = snapshot.snapshot else {
            let error = AnyError::error("a received snapshot cannot be sent");
            return Err(StreamingError::Unreachable(Unreachable::new(&error)));
        };
        // The checkpoint may be newer by now. Openraft then sends some entries that the follower does not need.
        let after = snapshot.meta.last_log_id.index().unwrap_or(0);
        tokio::select! {
            sent = self.factory.outgoing.send(self, &*machine, vote, after, Checkpoint::Last) => {
                sent.map(SnapshotResponse::new).map_err(|error| StreamingError::Unreachable(unreachable(&error)))
            }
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
