//! Reads from a leader that may have been replaced, with three replicas in one process.

use crate::{
    replica::{Registry, ShardMachine},
    replication::{Group, Options, PeerClient, ReadError, RpcKind, parse_raft},
};
use bytes::Bytes;
use futures::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use quorate_entity::{ClusterId, GroupId, NodeId};
use quorate_net::transport::{Class, Counterpart, Handler, Peer, memory::Network};
use quorate_storage::MemoryStorage;
use std::{
    sync::{
        Arc, OnceLock,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio_util::task::TaskTracker;

const GROUP: GroupId = GroupId(3);

/// A node with a replica of one group.
struct Replica {
    me: NodeId,
    storage: Arc<MemoryStorage>,
    peers: OnceLock<PeerClient>,
    group: Mutex<Option<Arc<Group>>>,
    /// Number of received leadership checks.
    confirmations: AtomicUsize,
}

impl Replica {
    /// Three replicas of a group, on nodes 1, 2 and 3. There are no automatic heartbeats or elections.
    async fn three(network: &Network) -> [Arc<Self>; 3] {
        let nodes = [1, 2, 3].map(NodeId);
        let replicas = nodes.map(|me| {
            let storage = Arc::new(MemoryStorage::new());
            let (peers, group, confirmations) = (OnceLock::new(), Mutex::default(), AtomicUsize::new(0));
            Arc::new(Self { me, storage, peers, group, confirmations })
        });
        for replica in &replicas {
            let name = replica.me.to_string();
            let transport = network.join(name.clone(), name, Arc::new(Requests(replica.clone())));
            let others = nodes.iter().filter(|node| **node != replica.me);
            let peer = |node: &NodeId| Peer { node: *node, name: node.to_string(), address: node.to_string() };
            transport.set_peers(replica.me, others.map(peer).collect());
            assert!(replica.peers.set(PeerClient { transport, cluster: ClusterId(7) }).is_ok());
            replica.open().await;
        }
        replicas[0].group().initialize(&nodes).await.unwrap();
        replicas
    }

    async fn open(&self) {
        let seconds = Duration::from_secs;
        let timing = Options {
            heartbeat: seconds(100),
            election_min: seconds(300),
            election_max: seconds(400),
            ..Options::default()
        };
        let machine = ShardMachine::open(GROUP, self.storage.clone(), Arc::new(Registry::default()), 100).unwrap();
        let (peers, alive) = (self.peers.get().unwrap().clone(), TaskTracker::new().token());
        let group = Group::open(GROUP, self.me, &timing, peers, self.storage.clone(), Arc::new(machine), alive).await;
        *self.group.lock() = Some(Arc::new(group.unwrap()));
    }

    fn group(&self) -> Arc<Group> {
        self.group.lock().clone().unwrap()
    }

    /// Starts elections until it wins one, and waits until it has committed an entry.
    async fn lead(&self) {
        let group = self.group();
        let mut leadership = group.leadership();
        wait_until("a majority votes for it", async || {
            group.elect().await;
            tokio::time::timeout(Duration::from_millis(500), leadership.wait_for(|now| now.is_me)).await.is_ok()
        })
        .await;
        wait_until("its first entry is applied", async || group.lag().applied_index == group.lag().last_log_index)
            .await;
    }

    /// Waits until the replica has applied the leader's whole log. The leader then has nothing left to send to it.
    async fn follows(&self, leader: &Self) {
        let last = leader.group().lag().last_log_index;
        wait_until("the follower applies everything", async || self.group().lag().applied_index == last).await;
    }
}

async fn wait_until(reason: &str, mut condition: impl AsyncFnMut() -> bool) {
    let waiting = async {
        while !condition().await {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), waiting).await.expect(reason);
}

/// Handles the requests of a replica's peers.
struct Requests(Arc<Replica>);

impl Handler for Requests {
    fn handle(&self, _: NodeId, _: Class, request: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        let replica = self.0.clone();
        Box::pin(async move {
            let (_, body) = replica.peers.get().unwrap().open(request)?;
            let (_, kind, body) = parse_raft(body)?;
            replica.confirmations.fetch_add(usize::from(kind == RpcKind::Confirm), Ordering::SeqCst);
            replica.group().handle(kind, body).await
        })
    }

    fn introduce(&self, _: Counterpart, _: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        Box::pin(async { Err("nobody introduces itself".into()) })
    }
}

/// A follower that takes its leader for crashed votes before that leader's lease is over.
#[tokio::test]
async fn a_leader_answers_no_reads_once_a_follower_has_voted_for_another() {
    let network = Network::new();
    let [leader, other, follower] = Replica::three(&network).await;
    leader.lead().await;
    for replica in [&other, &follower] {
        replica.follows(&leader).await;
    }
    assert_eq!(leader.group().read_barrier().await, Ok(()));
    network.partition("1", "2");
    for replica in [&other, &follower] {
        replica.group().end_lease(leader.me).await;
    }
    other.lead().await;
    assert_eq!(leader.group().read_barrier().await, Err(ReadError::NotLeader));
    assert_eq!(other.group().read_barrier().await, Ok(()));
}

#[tokio::test]
async fn reads_that_wait_together_share_one_round() {
    let [leader, others @ ..] = Replica::three(&Network::new()).await;
    leader.lead().await;
    let group = leader.group();
    let reads = join_all((0..100).map(|_| group.read_barrier())).await;
    assert!(reads.iter().all(Result::is_ok), "{reads:?}");
    let asked = others.map(|replica| replica.confirmations.load(Ordering::SeqCst));
    assert!(asked.iter().all(|requests| *requests <= 1), "{asked:?}");
}

#[tokio::test]
async fn forwarded_read_needs_no_round() {
    let network = Network::new();
    let [leader, follower, _other] = Replica::three(&network).await;
    leader.lead().await;
    network.isolate("1");
    assert_eq!(leader.group().read_barrier_with(Some(follower.group().confirmation())).await, Ok(()));
    let own = leader.group().confirmation();
    assert_eq!(leader.group().read_barrier_with(Some(own)).await, Err(ReadError::NotLeader), "it is no majority");
}

#[tokio::test]
async fn follower_that_has_voted_for_another_confirms_no_read() {
    let network = Network::new();
    let [leader, other, follower] = Replica::three(&network).await;
    leader.lead().await;
    for replica in [&other, &follower] {
        replica.follows(&leader).await;
    }
    network.isolate("1");
    for replica in [&other, &follower] {
        replica.group().end_lease(leader.me).await;
    }
    other.lead().await;
    assert!(leader.group().leadership().borrow().is_me);
    let confirmation = follower.group().confirmation();
    assert_eq!(leader.group().read_barrier_with(Some(confirmation)).await, Err(ReadError::NotLeader));
}
