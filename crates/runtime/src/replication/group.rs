//! One Raft group on this node. The interface hides openraft.

use super::{
    Options,
    append::{check_append, decode_append},
    capacity::{Capacity, Replicas},
    catch_up::{CatchUp, complete_commit},
    elections::{Elections, Rivals},
    emptied,
    leadership::{self, Leadership},
    log_store::{LogStore, VotedTerm},
    machine::{Machine, Position},
    messages::{AppendResponse, Appended, Transfer},
    network::{Factory, PeerClient, RpcKind},
    options::raft_config,
    pacing::Pacing,
    pipeline::wait_for_turn,
    proposal::is_alone,
    quiet::Quiet,
    read_barrier::{Confirmation, LeaderCheck, ReadBarrier},
    rest::{Rest, Resting},
    stalls::{StallWatch, Stalls},
    state_machine::StateMachine,
    transfer::{Incoming, Outgoing},
    types::{LogId, Types, decode, encode, position},
};
use crate::{
    catalog::LogEnd,
    probe::{self, Point},
};
use bytes::Bytes;
use openraft::{
    Config, Instant as _, Raft, ServerState,
    async_runtime::watch::WatchReceiver,
    errors::{InitializeError, RaftError},
    raft::TransferLeaderRequest,
};
use parking_lot::Mutex;
use quorate_entity::{GroupId, NodeId};
use quorate_storage::Storage;
use std::{collections::BTreeMap, io, sync::Arc, time::Duration};
use tokio::{sync::watch, time::Instant};
use tokio_util::{
    sync::CancellationToken,
    task::{TaskTracker, task_tracker::TaskTrackerToken},
};

pub(super) type RaftOf = Raft<Types, StateMachine>;

/// Longest wait of a stopping replica for the requests that it is answering.
const LAST_ANSWERS_TIMEOUT: Duration = Duration::from_secs(1);

/// A group's replica on this node.
pub struct Group {
    id: GroupId,
    me: NodeId,
    pub(super) raft: RaftOf,
    /// For the calls of `raft` that log.
    pub(super) quiet: Quiet,
    pub(super) machine: Arc<dyn Machine>,
    pub(super) replicas: Replicas,
    pub(super) pacing: Pacing,
    pub(super) rest: Rest,
    leadership: watch::Receiver<Leadership>,
    /// A leader that has heard from no quorum for this long accepts no writes.
    pub(super) silence_max: Duration,
    voted_term: VotedTerm,
    last_appended: watch::Sender<Option<LogId>>,
    read_barrier: ReadBarrier,
    pub(super) network: Factory,
    pub(super) incoming: Incoming,
    /// The time of the last request of a transfer that has not ended.
    pub(super) offered_snapshot_at: Mutex<Option<Instant>>,
    pub(super) storage: Arc<dyn Storage>,
    /// Number of entries that the log keeps behind a checkpoint.
    pub(super) entries_kept: u64,
    /// Tracks everything that may change the machine's stored state.
    tasks: TaskTracker,
    stop: CancellationToken,
    catch_up: CatchUp,
    pub(super) elections: Elections,
    /// Locked for reading by each peer request while it is answered. False once the replica stops.
    takes_requests: tokio::sync::RwLock<bool>,
}

/// The progress of the replicas, compared with their leader.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Lag {
    /// The index of the last entry in this replica's log; 0 if there is none.
    pub last_log_index: u64,
    /// The index of the last entry that this replica has applied; 0 if there is none.
    pub applied_index: u64,
    /// The highest index known to be on each other replica (on the leader only).
    pub matched: BTreeMap<NodeId, u64>,
}

/// The reason why a replica cannot serve a linearizable read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// This node is not the leader, or cannot confirm that it is.
    #[error("this node does not lead the group")]
    NotLeader,
    /// The replica has stopped permanently, with the reason.
    #[error("the replica has stopped: {0}")]
    Stopped(String),
}

impl Group {
    /// Opens the replica from storage. Openraft's Tokio tasks end some time after [`Group::shutdown`]; `alive` is held
    /// as long as one of them uses the storage or the machine.
    pub async fn open(
        id: GroupId,
        me: NodeId,
        options: &Options,
        peers: PeerClient,
        storage: Arc<dyn Storage>,
        machine: Arc<dyn Machine>,
        alive: TaskTrackerToken,
    ) -> Result<Self, String> {
        let bytes = |size: bytesize::ByteSize| usize::try_from(size.as_u64()).unwrap_or(usize::MAX);
        let replicas = Replicas::new(id, me, storage.space().clone(), peers.transport.links());
        let former_log_end = emptied::former_log_end(&*storage, id).map_err(|e| format!("group {}: {e}", id.0))?;
        if former_log_end.is_some() {
            probe::reached(Point::OpensEmptiedReplica, me);
        }
        let cache_bytes = bytes(options.log_cache);
        let log = LogStore::open(id, storage.clone(), cache_bytes, bytes(options.append_bytes_max), alive.clone())
            .map_err(|e| format!("log of group {}: {e}", id.0))?;
        let voted_term = log.voted_term();
        let last_appended = log.last_appended();
        let (pacing, rest) = (Pacing::new(), Rest::new(options));
        let factory = Factory {
            group: id,
            peers,
            replicas: replicas.clone(),
            pacing: pacing.clone(),
            rest: rest.clone(),
            stalls: Stalls::default(),
            rivals: Rivals::default(),
            outgoing: Outgoing::default(),
            rpc_timeout: options.election_max.max(Duration::from_millis(500)),
            snapshot_chunk: bytes(options.snapshot_chunk),
            snapshot_timeout: options.snapshot_timeout,
        };
        let config = Arc::new(Config { enable_elect: former_log_end.is_none(), ..raft_config(id, options)? });
        let (tasks, stop) = (TaskTracker::new(), CancellationToken::new());
        let state_machine = StateMachine::new(machine.clone(), vec![alive, tasks.token()]);
        let raft = Raft::new(me.0, config, factory.clone(), log, state_machine)
            .await
            .map_err(|e| format!("group {}: {e}", id.0))?;
        replicas.follow(raft.metrics());
        let leadership = leadership::follow(&raft, me);
        let leader_leases = options.leader_leases;
        let leader_check = LeaderCheck { raft: raft.clone(), network: factory.clone(), leader_leases };
        let incoming = Incoming::new((id, me), raft.clone(), machine.clone(), tasks.clone(), stop.clone());
        let read_barrier = ReadBarrier::start(leader_check);
        let quiet = Quiet::current();
        let elections = Elections {
            group: id,
            me,
            raft: raft.clone(),
            quiet: quiet.clone(),
            machine: machine.clone(),
            rest: rest.clone(),
            voted_term: voted_term.clone(),
            rivals: factory.rivals.clone(),
            former_log_end,
            awaits_turn: Mutex::new(false),
        };
        Ok(Self {
            id,
            me,
            raft,
            quiet,
            machine,
            leadership,
            silence_max: options.election_max * 2,
            voted_term,
            last_appended,
            read_barrier,
            replicas,
            pacing,
            rest,
            network: factory,
            incoming,
            offered_snapshot_at: Mutex::default(),
            storage,
            entries_kept: options.entries_kept,
            tasks,
            stop,
            catch_up: CatchUp::default(),
            elections,
            takes_requests: tokio::sync::RwLock::new(true),
        })
    }

    /// The group's number.
    pub fn id(&self) -> GroupId {
        self.id
    }

    /// Creates the group with these voters, unless it exists already. Several nodes may call this, if they name the
    /// same voters.
    pub async fn initialize(&self, voters: &[NodeId]) -> Result<(), String> {
        let members: BTreeMap<u64, ()> = voters.iter().map(|n| (n.0, ())).collect();
        match self.raft.initialize(members).await {
            Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
            Err(error) => Err(error.to_string()),
        }
    }

    /// A watch on the term and the leader. It closes when the replica stops.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.clone()
    }

    /// Resolves when this replica has stopped permanently, with the reason.
    pub async fn stopped(&self) -> String {
        // The leadership channel closes when openraft's core has ended, for any reason. The core leaves a reason in
        // the metrics unless it panicked.
        let mut leadership = self.leadership();
        while leadership.changed().await.is_ok() {}
        match &self.raft.metrics().borrow_watched().running_state {
            Err(fatal) => fatal.to_string(),
            Ok(()) => "it panicked".into(),
        }
    }

    /// The present progress of this replica and, on the leader, of the others.
    pub fn lag(&self) -> Lag {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let others = metrics.replication.iter().flatten();
        Lag {
            last_log_index: metrics.last_log_index.unwrap_or(0),
            applied_index: metrics.last_applied.map_or(0, |id| id.index()),
            matched: others.map(|(node, id)| (NodeId(*node), id.map_or(0, |id| id.index()))).collect(),
        }
    }

    /// False for a leader that has heard from no quorum for a while. It could only add to its log, and nobody would know
    /// what becomes of that.
    pub fn hears_quorum(&self) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.last_quorum_acked.is_none_or(|acked| acked.elapsed() < self.silence_max)
            || is_alone(&metrics)
            || self.rest.quorum(&metrics, self.silence_max).is_some()
    }

    /// True if a follower has answered this leader within the time of a lease.
    pub(crate) fn hears(&self, follower: NodeId) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let answered = metrics.heartbeat.as_ref().and_then(|answers| *answers.get(&follower.0)?);
        answered.is_some_and(|at| at.elapsed() < self.rest.lease)
            || self.rest.quorum(&metrics, self.rest.lease).is_some_and(|followers| followers.contains(&follower))
    }

    /// True if this voter finds that its group cannot commit, even if it knows a leader. An owner then refuses
    /// the commands of clients, because their outcomes would stay unknown.
    pub(crate) fn is_stalled(&self) -> bool {
        !self.hears_quorum() || self.stall_watch().is_stalled()
    }

    fn stall_watch(&self) -> StallWatch<'_> {
        StallWatch { me: self.me, raft: &self.raft, network: &self.network }
    }

    /// True if this replica has applied the first commit position that a leader has told it since it was opened.
    pub(crate) fn has_caught_up(&self) -> bool {
        self.catch_up.target().is_some_and(|target| self.lag().applied_index >= target)
    }

    /// Does the work of openraft's timers for one heartbeat interval. Returns the heartbeat that the caller must send,
    /// if the group rests.
    pub(super) fn beat(&self) -> Option<Resting> {
        let switches = self.raft.runtime_config();
        if switches.is_tick_enabled() {
            switches.tick(false);
        }
        self.elections.switch_timer();
        let metrics = self.raft.metrics();
        let (metrics, term) = (metrics.borrow_watched(), self.voted_term.get());
        self.stall_watch().track(&metrics);
        let leads = metrics.state == ServerState::Leader && metrics.current_term == term;
        if leads { self.rest.beat(&self.raft, &metrics) } else { None }
    }

    /// Takes a shared heartbeat. Returns `true` if this replica follows that leader and has applied its whole log.
    pub(super) fn take_heartbeat(&self, leader: NodeId, last: Position) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let follows = metrics.running_state.is_ok()
            && metrics.current_leader == Some(leader.0)
            && [metrics.current_term, self.voted_term.get()] == [last.term; 2];
        if follows {
            self.rest.heard_leader(last.term, Instant::now());
            // A follower whose checkpoint has the whole log gets no append while the group rests.
            self.catch_up.note_leader_commit(last.index);
        }
        follows && metrics.last_applied.as_ref().map(position) == Some(last)
    }

    /// Starts an election without waiting for the timeout, unless this replica still hears from a leader.
    pub async fn elect(&self) {
        self.elections.elect().await;
    }

    /// See [`Elections::elect_after`].
    pub(crate) async fn elect_after(&self, turn: impl Future<Output = ()>) {
        self.elections.elect_after(self.leadership(), turn).await;
    }

    /// True if this replica has begun to vote in a later term. [`Group::leadership`] shows that only after the disk has
    /// the vote.
    pub(crate) fn has_voted_after(&self, term: u64) -> bool {
        self.voted_term.get() > term
    }

    /// See [`Elections::may_end_lease`].
    pub(crate) fn may_end_lease(&self) -> bool {
        self.elections.may_end_lease()
    }

    /// See [`Elections::end_lease`].
    pub(crate) async fn end_lease(&self, leader: NodeId) {
        self.elections.end_lease(leader).await;
    }

    /// The next of the times, `interval` apart, that all groups of this node share. Timers that expire together wake a
    /// thread only once.
    pub(crate) fn next_shared_time(&self, interval: Duration) -> Instant {
        self.pacing.next_multiple(interval)
    }

    /// The disk space for more commands. Only the leader's replica knows it.
    pub fn capacity(&self) -> Capacity {
        self.replicas.capacity()
    }

    /// True if this node refuses writes because its disk is full.
    pub fn is_full_here(&self) -> bool {
        self.replicas.is_full_here()
    }

    /// True while this node's state grows faster than its merges remove the garbage.
    pub(crate) fn is_outgrowing_merges(&self) -> bool {
        self.replicas.space_here().is_outgrowing_merges()
    }

    /// True while a merge of garbage on this node waits for a reader of old files.
    pub(crate) fn has_pinned_garbage(&self) -> bool {
        self.replicas.space_here().has_pinned_garbage()
    }

    /// True if the follower had no disk space when it last answered this leader.
    pub fn is_full(&self, follower: NodeId) -> bool {
        self.replicas.is_full(follower)
    }

    /// The last entry that `node` has acknowledged to this leader, if the node's log no longer has it. A follower
    /// never truncates such an entry in the leader's term.
    pub fn lost_by(&self, node: NodeId, log: &LogEnd) -> Option<u64> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let acknowledged = metrics.replication.as_ref()?.get(&node.0)?.as_ref()?.index();
        (log.term <= metrics.current_term && log.last < acknowledged).then_some(acknowledged)
    }

    /// Returns once a quorum has confirmed, after the call began, that this node leads, and once this replica has
    /// applied everything that was acknowledged before the call. Concurrent calls share one round of requests.
    pub async fn read_barrier(&self) -> Result<(), ReadError> {
        self.read_barrier.pass().await
    }

    /// A confirmation for a read that has already arrived at this node.
    pub(crate) fn confirmation(&self) -> Confirmation {
        Confirmation::new(self.id, self.me, self.voted_term.get())
    }

    /// Like [`Group::read_barrier`], but asks nobody if the confirmation completes a majority.
    pub(crate) fn read_barrier_with(
        &self,
        confirmation: Option<Confirmation>,
    ) -> impl Future<Output = Result<(), ReadError>> {
        self.read_barrier.pass_with(confirmation)
    }

    /// Like [`Group::read_barrier`], but never relies on a leader lease.
    pub async fn confirm_leadership(&self) -> Result<(), ReadError> {
        self.read_barrier.check().ask_quorum().await
    }

    /// Asks `to` to become the leader. [`Group::leadership`] shows the result.
    pub async fn transfer(&self, to: NodeId) {
        let leadership = *self.leadership.borrow();
        if leadership.is_me {
            self.rest.transfer(leadership.term);
        }
        if let Err(error) = self.raft.trigger().transfer_leader(to.0).await {
            tracing::debug!(group = self.id.0, %error, "cannot transfer leadership");
        }
    }

    /// Answers the requests of peers that have come, refuses later ones, and stops.
    pub async fn shutdown(&self) {
        if let Ok(mut takes_requests) = tokio::time::timeout(LAST_ANSWERS_TIMEOUT, self.takes_requests.write()).await {
            *takes_requests = false;
        }
        self.stop.cancel();
        if let Err(error) = self.quiet.run(self.raft.try_shutdown()).await {
            tracing::warn!(group = self.id.0, %error, "a raft task ended badly");
        }
    }

    /// Waits until no installation and no checkpoint of a stopped replica runs any more. Only then may the replica be
    /// opened again, or its rows be deleted.
    pub(crate) async fn released(&self) {
        self.tasks.close();
        self.tasks.wait().await;
    }

    /// Answers a Raft request of a peer.
    pub async fn handle(&self, kind: RpcKind, body: Bytes) -> Result<Bytes, String> {
        let takes_requests = self.takes_requests.read().await;
        if !*takes_requests {
            return Err("this replica has stopped".into());
        }
        self.dispatch(kind, body).await.map(Bytes::from).map_err(|e| e.to_string())
    }

    /// The futures of rare requests are boxed, because every append would allocate their size otherwise.
    async fn dispatch(&self, kind: RpcKind, body: Bytes) -> io::Result<Vec<u8>> {
        match kind {
            RpcKind::Append => {
                let request = decode_append(&body)?;
                check_append(&request)?;
                let (term, arrived) = (request.vote.leader_id.term, Instant::now());
                let commit = complete_commit(&request);
                wait_for_turn(&request, &self.last_appended).await;
                let response = self.raft.append_entries(request).await.map_err(io::Error::other)?.into();
                if !matches!(response, AppendResponse::HigherVote(_)) {
                    self.rest.heard_leader(term, arrived);
                    if let Some(index) = commit {
                        self.catch_up.note_leader_commit(index);
                    }
                }
                encode(&Appended { response, is_full: self.replicas.is_full_here() })
            }
            RpcKind::Vote | RpcKind::PreVote => {
                encode(&Box::pin(self.elections.answer_candidate(kind, decode(&body)?)).await?)
            }
            RpcKind::Transfer => {
                let t: Transfer = decode(&body)?;
                self.rest.transfer(t.from.leader_id.term);
                let request = TransferLeaderRequest::new(t.from, t.to, t.last_log_id);
                let answer = Box::pin(self.quiet.run(self.raft.handle_transfer_leader(request)))
                    .await
                    .map_err(io::Error::other)?;
                answer.map_err(io::Error::other)?;
                encode(&())
            }
            RpcKind::SnapshotChunk | RpcKind::CompressedChunk | RpcKind::SnapshotEnd => {
                Err(io::Error::other("this kind of request belongs to an older protocol"))
            }
            RpcKind::Confirm => {
                let term: u64 = decode(&body)?;
                encode(&(self.voted_term.get() <= term))
            }
        }
    }

    /// The id of this node.
    pub fn me(&self) -> NodeId {
        self.me
    }

    /// The name of another replica's node, for the log.
    pub(crate) fn name_of(&self, peer: NodeId) -> String {
        self.network.peers.transport.name_of(peer)
    }
}
