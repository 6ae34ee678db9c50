//! Resting groups on three nodes in one process.

use crate::{
    replica::{
        Registry, ShardMachine,
        entry::{Pack, Proposal},
    },
    replication::{
        Group, Options, PeerClient, ProposeError, RpcKind, Service, heartbeats,
        messages::Candidacy,
        parse_raft,
        types::{Types, decode, encode},
    },
};
use bytes::Bytes;
use futures::future::{BoxFuture, join_all};
use openraft::{
    Instant as _, Vote,
    async_runtime::watch::WatchReceiver,
    raft::{VoteRequest, VoteResponse},
};
use parking_lot::Mutex;
use quorate_entity::{ClusterId, GroupId, NodeId};
use quorate_net::transport::{Class, Counterpart, Handler, Peer, memory::Network};
use quorate_storage::MemoryStorage;
use std::{
    collections::BTreeMap,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst},
    },
    time::Duration,
};
use tokio_util::task::TaskTracker;

const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
const GROUPS: [GroupId; 3] = [GroupId(0), GroupId(1), GroupId(2)];

struct Node {
    me: NodeId,
    options: Options,
    storage: Arc<MemoryStorage>,
    peers: OnceLock<PeerClient>,
    groups: Mutex<BTreeMap<GroupId, Arc<Group>>>,
    /// Numbers of received requests: for single groups, and shared heartbeats.
    raft_requests: AtomicUsize,
    heartbeats: AtomicUsize,
    loses_transfers: AtomicBool,
    is_deaf: AtomicBool,
    /// The node takes the Raft requests of this peer, and its answers are lost.
    loses_answers_to: Mutex<Option<NodeId>>,
}

struct Requests(Arc<Node>);

impl Handler for Requests {
    fn handle(&self, from: NodeId, _: Class, request: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        let node = self.0.clone();
        Box::pin(async move {
            if node.is_deaf.load(SeqCst) {
                return Err("lost".into());
            }
            let (service, body) = node.peers.get().ok_or("not started")?.open(request)?;
            if service == Service::Heartbeats {
                node.heartbeats.fetch_add(1, SeqCst);
                return heartbeats::answer(from, &body, |id| node.replica(id));
            }
            node.raft_requests.fetch_add(1, SeqCst);
            let (id, kind, body) = parse_raft(body)?;
            if kind == RpcKind::Transfer && node.loses_transfers.load(SeqCst) {
                return Err("lost".into());
            }
            let answer = node.replica(id).ok_or("no replica")?.handle(kind, body).await;
            if *node.loses_answers_to.lock() == Some(from) {
                return Err("lost".into());
            }
            answer
        })
    }

    fn introduce(&self, _: Counterpart, _: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        Box::pin(async { Err("not a cluster".into()) })
    }
}

impl Node {
    async fn start(network: &Network, me: NodeId, options: &Options) -> Arc<Self> {
        let (peers, groups, raft_requests, heartbeats, loses_transfers, is_deaf) = Default::default();
        let (options, storage) = (options.clone(), Arc::new(MemoryStorage::new()));
        let node = Arc::new(Self {
            me,
            options,
            storage,
            peers,
            groups,
            raft_requests,
            heartbeats,
            loses_transfers,
            is_deaf,
            loses_answers_to: Mutex::default(),
        });
        let transport = network.join(me.to_string(), me.to_string(), Arc::new(Requests(node.clone())));
        transport
            .set_peers(me, NODES.map(|node| Peer { node, name: node.to_string(), address: node.to_string() }).into());
        let peers = node.peers.get_or_init(|| PeerClient { transport, cluster: ClusterId(7) }).clone();
        for id in GROUPS {
            node.open(id).await;
        }
        let theirs = node.clone();
        let groups = move || theirs.groups.lock().values().cloned().collect();
        tokio::spawn(heartbeats::send(peers, node.options.clone(), groups));
        node
    }

    async fn open(&self, id: GroupId) {
        let machine =
            Arc::new(ShardMachine::open(id, self.storage.clone(), Arc::new(Registry::default()), 100).unwrap());
        let (peers, alive) = (self.peers.get().unwrap().clone(), TaskTracker::new().token());
        let group = Group::open(id, self.me, &self.options, peers, self.storage.clone(), machine, alive).await.unwrap();
        self.groups.lock().insert(id, Arc::new(group));
    }

    fn replica(&self, id: GroupId) -> Option<Arc<Group>> {
        self.groups.lock().get(&id).cloned()
    }

    /// The replica of the first group.
    fn group(&self) -> Arc<Group> {
        self.replica(GROUPS[0]).unwrap()
    }
}

/// Three nodes with all groups. The first node leads the first group.
async fn start(network: &Network, options: &Options) -> [Arc<Node>; 3] {
    let mut nodes = join_all(NODES.map(|me| Node::start(network, me, options))).await;
    let is_linked =
        |node: &Arc<Node>| node.peers.get().unwrap().transport.links().borrow().values().all(|link| link.up);
    wait_until("all are linked", || nodes.iter().all(is_linked)).await;
    for id in GROUPS {
        nodes[0].replica(id).unwrap().initialize(&NODES).await.unwrap();
    }
    wait_until("there is a leader", || nodes.iter().any(|node| leads(&node.group()))).await;
    nodes.sort_by_key(|node| !leads(&node.group()));
    std::array::from_fn(|number| nodes[number].clone())
}

/// Like [`start`], and waits until the groups rest.
async fn start_resting(network: &Network) -> [Arc<Node>; 3] {
    let nodes = start(network, &Options::default()).await;
    for id in GROUPS {
        wait_until("the group rests", || nodes.iter().any(|node| rests(&node.replica(id).unwrap()))).await;
    }
    nodes
}

fn leads(group: &Group) -> bool {
    group.leadership().borrow().is_me
}

/// True for a leader whose followers would have started an election with openraft's timers.
fn rests(group: &Group) -> bool {
    let acknowledged = group.raft.metrics().borrow_watched().last_quorum_acked;
    acknowledged.is_some_and(|at| at.elapsed() > Options::default().election_max * 2)
}

async fn write(group: &Group) -> u64 {
    let entry = Pack::new(Proposal::default()).finish();
    group.propose(entry).await.unwrap().done().await.unwrap().0.index
}

async fn wait_until(reason: &str, mut condition: impl FnMut() -> bool) {
    let waiting = async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), waiting).await.expect(reason);
}

async fn another_leads(others: &[Arc<Node>]) -> Arc<Group> {
    let leader = || others.iter().map(|node| node.group()).find(|group| leads(group));
    let has_committed = |group: Arc<Group>| group.raft.metrics().borrow_watched().last_quorum_acked.is_some();
    wait_until("another replica leads", || leader().is_some_and(has_committed)).await;
    leader().unwrap()
}

#[tokio::test]
async fn idle_groups_send_only_shared_heartbeats_and_wake_for_a_write() {
    let nodes = start_resting(&Network::new()).await;
    let (leader, follower) = (nodes[0].group(), &nodes[1]);
    let raft_requests = || nodes.iter().map(|node| node.raft_requests.load(SeqCst)).sum::<usize>();
    let (requests, beats, leadership) =
        (raft_requests(), follower.heartbeats.load(SeqCst), *leader.leadership().borrow());
    wait_until("more heartbeats come", || follower.heartbeats.load(SeqCst) >= beats + 3).await;
    assert_eq!(raft_requests(), requests);
    assert!(leader.hears_quorum());
    assert_eq!(leader.read_barrier().await, Ok(()));

    let index = write(&leader).await;
    wait_until("all apply it", || nodes.iter().all(|node| node.group().lag().applied_index == index)).await;
    assert_eq!(*leader.leadership().borrow(), leadership);
}

#[tokio::test]
async fn no_replica_of_a_resting_group_votes() {
    let nodes = start_resting(&Network::new()).await;
    let leader = nodes[0].group();
    let (leadership, last) = (*leader.leadership().borrow(), leader.raft.metrics().borrow_watched().last_applied);
    let request =
        encode(&Candidacy::from(VoteRequest::new(Vote::new(leadership.term + 1, nodes[2].me.0), last))).unwrap();
    for node in &nodes[..2] {
        for kind in [RpcKind::PreVote, RpcKind::Vote] {
            let response = node.group().handle(kind, request.clone().into()).await.unwrap();
            assert!(!decode::<VoteResponse<Types>>(&response).unwrap().vote_granted, "{kind:?} on {}", node.me);
        }
    }
    write(&leader).await;
    assert_eq!(*leader.leadership().borrow(), leadership);
}

#[tokio::test]
async fn leader_of_a_resting_group_is_replaced_when_it_is_dead_or_cut_off_in_any_direction() {
    let faults: [fn(&Network, &str, &str); 4] = [
        |network, leader, _| network.crash(leader),
        |network, leader, other| network.partition(leader, other),
        |network, leader, other| network.cut(leader, other),
        |network, leader, other| network.cut(other, leader),
    ];
    join_all(faults.map(|fault| async move {
        let network = Network::new();
        let [old, others @ ..] = start_resting(&network).await;
        for other in &others {
            fault(&network, &old.me.to_string(), &other.me.to_string());
        }
        write(&*another_leads(&others).await).await;
        assert!(old.group().read_barrier().await.is_err());
        wait_until("the old leader takes no writes", || !old.group().hears_quorum()).await;
    }))
    .await;
}

#[tokio::test]
async fn write_outlasts_a_gap_in_the_lease_but_not_a_lost_quorum() {
    let lease = Duration::from_secs(3);
    let [node, others @ ..] = start(&Network::new(), &Options { election_max: lease, ..Options::default() }).await;
    let leader = node.group();
    wait_until("the leader has a lease", || leader.lag().applied_index > 0).await;
    others.iter().for_each(|other| *other.group().elections.awaits_turn.lock() = true);
    let be_deaf = |is_deaf| others.iter().for_each(|other| other.is_deaf.store(is_deaf, SeqCst));
    let index = write(&leader).await;

    be_deaf(true);
    tokio::time::sleep(lease + lease / 16).await;
    let answer_again = async {
        tokio::time::sleep(lease / 16).await;
        be_deaf(false);
    };
    assert_eq!(tokio::join!(write(&leader), answer_again).0, index + 1);

    be_deaf(true);
    tokio::time::sleep(lease + lease / 16).await;
    let proposed = leader.propose(Pack::new(Proposal::default()).finish()).await.unwrap();
    assert_eq!(proposed.done().await, Err(ProposeError::NotLeader { leader: None }));
    assert_eq!(leader.lag().last_log_index, index + 1);
}

#[tokio::test]
async fn resting_leader_steps_down_when_it_hears_of_its_successor() {
    let network = Network::new();
    let [old, others @ ..] = start_resting(&network).await;
    network.isolate(&old.me.to_string());
    let index = write(&*another_leads(&others).await).await;
    network.heal_all();
    wait_until("it follows", || !leads(&old.group()) && old.group().lag().applied_index == index).await;
}

#[tokio::test]
async fn followers_of_a_resting_group_catch_up_after_a_partition_and_a_restart() {
    let network = Network::new();
    let [leader, restarted, cut_off] = start(&network, &Options::default()).await;
    wait_until("the leader has a lease", || leader.group().lag().applied_index > 0).await;
    network.isolate(&cut_off.me.to_string());
    let index = write(&leader.group()).await;
    wait_until("the group rests", || rests(&leader.group())).await;
    // Without a checkpoint, it applies its log again once it knows the commit position.
    restarted.group().shutdown().await;
    restarted.open(GROUPS[0]).await;
    wait_until("the restarted one applies its log", || restarted.group().lag().applied_index >= index).await;
    network.heal_all();
    wait_until("the other one gets the entry", || cut_off.group().lag().applied_index >= index).await;
}

#[tokio::test]
async fn resting_group_is_handed_over_or_elects_a_leader_if_the_request_is_lost() {
    join_all([false, true].map(|is_lost| async move {
        let nodes = start_resting(&Network::new()).await;
        nodes.iter().for_each(|node| node.loses_transfers.store(is_lost, SeqCst));
        let term = nodes[0].group().leadership().borrow().term;
        nodes[0].group().transfer(nodes[1].me).await;
        wait_until("the term ends", || nodes[0].group().leadership().borrow().term > term).await;
        // After a failed transfer, the former leader stands for election, too.
        let candidates = if is_lost { &nodes[..] } else { &nodes[1..] };
        write(&*another_leads(candidates).await).await;
    }))
    .await;
}

#[tokio::test]
async fn group_does_not_rest_with_leader_leases() {
    for leader_leases in [true, false] {
        let [leader, _follower, _] = start(&Network::new(), &Options { leader_leases, ..Options::default() }).await;
        let group = leader.group();
        let is_idle = || {
            let acknowledged = group.raft.metrics().borrow_watched().last_quorum_acked;
            let used_at = group.rest.state.lock().used_at;
            acknowledged.is_some_and(|at| at.elapsed() + group.rest.heartbeat < used_at.elapsed())
        };
        wait_until("the group is idle", || is_idle() && group.lag().applied_index > 0).await;
        assert_eq!(group.beat().is_some(), !leader_leases);
    }
}

#[tokio::test]
async fn one_follower_that_takes_its_leader_for_crashed_gets_no_vote() {
    let [leader, doubter, other] = start_resting(&Network::new()).await;
    let (before, last) =
        (*leader.group().leadership().borrow(), leader.group().raft.metrics().borrow_watched().last_applied);
    doubter.group().end_lease(leader.me).await;
    doubter.group().elect().await;
    let request = encode(&Candidacy::from(VoteRequest::new(Vote::new(before.term + 1, doubter.me.0), last))).unwrap();
    let response = other.group().handle(RpcKind::PreVote, request.into()).await.unwrap();
    assert!(!decode::<VoteResponse<Types>>(&response).unwrap().vote_granted);
    write(&leader.group()).await;
    wait_until("the leader renews the lease", || doubter.group().may_end_lease()).await;
    assert_eq!(*leader.group().leadership().borrow(), before);
}

#[tokio::test]
async fn lease_that_reads_rely_on_is_never_ended_early() {
    let [leader, follower, _] = start(&Network::new(), &Options { leader_leases: true, ..Options::default() }).await;
    let group = follower.group();
    wait_until("it has a lease", || group.elections.refusal_to_vote().is_some()).await;
    group.end_lease(leader.me).await;
    assert!(!group.may_end_lease() && group.elections.refusal_to_vote().is_some());
}

#[tokio::test]
async fn leader_that_is_heard_but_gets_no_answers_gives_way() {
    let cases = [(false, false), (false, true), (true, false), (true, true)];
    join_all(cases.map(|(leader_leases, loses_transfers)| async move {
        let [old, others @ ..] = start(&Network::new(), &Options { leader_leases, ..Options::default() }).await;
        wait_until("the leader has a lease", || old.group().lag().applied_index > 0).await;
        for other in &others {
            *other.loses_answers_to.lock() = Some(old.me);
            other.loses_transfers.store(loses_transfers, SeqCst);
        }
        let _unanswered = old.group().propose(Pack::new(Proposal::default()).finish()).await.unwrap();
        wait_until("the leader reports the stall", || old.group().is_stalled()).await;
        let index = write(&*another_leads(&others).await).await;
        wait_until("it follows", || old.group().lag().applied_index >= index && !old.group().is_stalled()).await;
    }))
    .await;
}

fn set_round_trip(network: &Network, round_trip: Duration) {
    for from in NODES {
        for to in NODES {
            network.delay(&from.to_string(), &to.to_string(), round_trip / 2);
        }
    }
}

#[tokio::test]
async fn every_replica_reports_a_stall_until_round_trips_are_shorter_than_a_lease() {
    let network = Network::new();
    let nodes = start_resting(&network).await;
    assert!(!nodes.iter().any(|node| node.group().is_stalled()));
    set_round_trip(&network, Duration::from_secs(1));
    wait_until("all report the stall", || nodes.iter().all(|node| node.group().is_stalled())).await;
    // This is longer than the interval of heartbeats.
    set_round_trip(&network, Duration::from_millis(250));
    wait_until("none reports it", || !nodes.iter().any(|node| node.group().is_stalled())).await;
    write(&*another_leads(&nodes).await).await;
}

#[tokio::test]
async fn replicas_whose_pre_votes_cross_do_not_split_the_vote() {
    let network = Network::new();
    let [old, others @ ..] = start_resting(&network).await;
    let term = old.group().leadership().borrow().term;
    others.iter().for_each(|other| *other.group().elections.awaits_turn.lock() = true);
    network.crash(&old.me.to_string());
    set_round_trip(&network, Duration::from_millis(300));
    wait_until("the leases end", || !others.iter().any(|other| other.group().may_end_lease())).await;
    join_all(others.iter().map(async |other| other.group().elect().await)).await;
    assert_eq!(another_leads(&others).await.leadership().borrow().term, term + 1);
}

#[tokio::test]
async fn restarted_follower_of_a_resting_group_catches_up_although_it_lacks_nothing() {
    let [leader, restarted, _third] = start_resting(&Network::new()).await;
    let (group, index) = (restarted.group(), leader.group().lag().applied_index);
    wait_until("the follower has the whole log", || group.lag().applied_index >= index).await;
    group.checkpoint().await.unwrap();
    wait_until("it has a checkpoint", || group.is_checkpointed(index)).await;
    group.shutdown().await;
    restarted.open(GROUPS[0]).await;
    wait_until("it knows that it has caught up", || restarted.group().has_caught_up()).await;
}

#[tokio::test]
async fn no_heartbeat_answer_is_invented_with_leader_leases() {
    for leader_leases in [true, false] {
        let rest = super::Rest::new(&Options { leader_leases, ..Options::default() });
        rest.state.lock().vouched_for.insert(NODES[1]);
        assert_eq!(rest.take_voucher(NODES[1]), !leader_leases);
    }
}
