//! One Raft group on this node. The interface hides openraft.

use super::{
    Options,
    append::{check_append, decode_append},
    capacity::{Capacity, Replicas},
    catch_up::complete_commit,
    elections::Rivals,
    emptied,
    log_store::{LogStore, VotedTerm},
    machine::{Machine, Position},
    messages::{AppendResponse, Appended, Transfer},
    network::{Factory, PeerClient, RpcKind},
    pacing::Pacing,
    pipeline::wait_for_turn,
    proposal::is_alone,
    quiet::Quiet,
    read_barrier::{LeaderCheck, ReadBarrier},
    rest::Rest,
    stalls::Stalls,
    state_machine::StateMachine,
    transfer::{Incoming, Outgoing},
    types::{LogId, Types, decode, encode},
};
use crate::{
    catalog::LogEnd,
    probe::{self, Point},
};
use bytes::Bytes;
use openraft::{
    Config, Instant as _, Raft, ServerState, SnapshotPolicy,
    async_runtime::watch::WatchReceiver,
    errors::{InitializeError, RaftError},
    raft::TransferLeaderRequest,
};
use parking_lot::Mutex;
use quorate_entity::{GroupId, NodeId};
use quorate_net::__private::supervision;
use quorate_storage::Storage;
use std::{
    collections::BTreeMap,
    io,
    sync::{Arc, OnceLock},
    time::Duration,
};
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
    pub(super) voted_term: VotedTerm,
    last_appended: watch::Sender<Option<LogId>>,
    pub(super) leader_check: Arc<LeaderCheck>,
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
    /// The end of the log before a purge emptied this replica.
    pub(super) former_log_end: Option<Position>,
    /// See [`super::catch_up`].
    pub(super) catch_up_target: OnceLock<u64>,
    /// True while a new replica leaves the first election to another one.
    pub(super) awaits_turn: Mutex<bool>,
    /// Locked for reading by each peer request while it is answered. False once the replica stops.
    takes_requests: tokio::sync::RwLock<bool>,
}

/// The leader of a group, as far as this node knows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The current Raft term of this replica.
    pub term: u64,
    /// `None` if this node knows no leader.
    pub leader: Option<NodeId>,
    /// This node is the leader. It may serve once it has applied an entry of `term`.
    pub is_me: bool,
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
    /// Opens the replica from storage. Openraft's tasks end some time after [`Group::shutdown`]; `alive` is held as
    /// long as one of them uses the storage or the machine.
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
        let config = Arc::new(Config { enable_elect: former_log_end.is_none(), ..config(id, options)? });
        let (tasks, stop) = (TaskTracker::new(), CancellationToken::new());
        let state_machine = StateMachine::new(machine.clone(), vec![alive, tasks.token()]);
        let raft = Raft::new(me.0, config, factory.clone(), log, state_machine)
            .await
            .map_err(|e| format!("group {}: {e}", id.0))?;
        replicas.follow(raft.metrics());
        let leadership = follow_leadership(&raft, me);
        let leader_leases = options.leader_leases;
        let leader_check = Arc::new(LeaderCheck { raft: raft.clone(), network: factory.clone(), leader_leases });
        let incoming = Incoming::new((id, me), raft.clone(), machine.clone(), tasks.clone(), stop.clone());
        let read_barrier = ReadBarrier::start(leader_check.clone());
        Ok(Self {
            id,
            me,
            raft,
            quiet: Quiet::current(),
            machine,
            leadership,
            silence_max: options.election_max * 2,
            voted_term,
            last_appended,
            leader_check,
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
            former_log_end,
            catch_up_target: OnceLock::new(),
            awaits_turn: Mutex::new(false),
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

    /// True if the group exists on this replica. False if the replica has stopped.
    pub async fn is_initialized(&self) -> bool {
        self.raft.is_initialized().await.unwrap_or(false)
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

    /// Like [`Group::read_barrier`], but never relies on a leader lease.
    pub async fn confirm_leadership(&self) -> Result<(), ReadError> {
        self.leader_check.ask_quorum().await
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
                        self.note_leader_commit(index);
                    }
                }
                encode(&Appended { response, is_full: self.replicas.is_full_here() })
            }
            RpcKind::Vote | RpcKind::PreVote => encode(&Box::pin(self.answer_candidate(kind, decode(&body)?)).await?),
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

fn config(id: GroupId, options: &Options) -> Result<Config, String> {
    let millis = |d: Duration| u64::try_from(d.as_millis()).unwrap_or(u64::MAX);
    let config = Config {
        cluster_name: format!("group {}", id.0),
        heartbeat_interval: millis(options.heartbeat),
        election_timeout_min: millis(options.election_min),
        election_timeout_max: millis(options.election_max),
        // The shard decides when to checkpoint: it knows how much memory that would free.
        snapshot_policy: SnapshotPolicy::Never,
        // `Group::trim_log` decides, because it knows which entries the receivers of snapshots need.
        max_in_snapshot_log_to_keep: u64::MAX,
        install_snapshot_timeout: millis(options.snapshot_timeout),
        max_payload_entries: 256,
        // A replica asks before it raises its term, so a broken link can start an election without harm.
        enable_pre_vote: Some(true),
        // A restarted leader starts over in a new term, so that no entity actor spans a restart.
        enable_leader_restore: Some(false),
        ..Config::default()
    };
    config.validate().map_err(|e| e.to_string())
}

/// Mirrors the part of openraft's metrics that the runtime acts on, so that watchers wake only
/// when it changes.
fn follow_leadership(raft: &RaftOf, me: NodeId) -> watch::Receiver<Leadership> {
    let mut metrics = raft.server_metrics();
    let current = move |m: &openraft::metrics::RaftServerMetrics<Types>| Leadership {
        term: m.vote.leader_id.term,
        leader: m.current_leader.map(NodeId),
        is_me: m.state == ServerState::Leader && m.current_leader == Some(me.0),
    };
    let (tx, rx) = watch::channel(current(&metrics.borrow_watched()));
    // A panic closes the channel, which ends the node.
    supervision::spawn(async move {
        while metrics.changed().await.is_ok() {
            let now = current(&metrics.borrow_watched());
            tx.send_if_modified(|old| std::mem::replace(old, now) != now);
            if tx.is_closed() {
                return;
            }
        }
        tx.send_replace(Leadership::default());
    });
    rx
}
