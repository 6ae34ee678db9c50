//! The bytes that openraft's types have on links and disks, and the behaviour of a group when a leader changes.

use super::{
    COMMAND_TAG, Group, Options, PeerClient, Position, RpcKind, emptied,
    founding::store_voters,
    messages::{AppendResponse, Appended, Candidacy, Transfer},
    parse_raft,
    transfer::{Place, Request, SnapshotEnd, TransferId, compress},
    types::{Command, Entry, LogId, Membership, Types, decode, encode, log_id, position},
};
use crate::replica::{Registry, ShardMachine, generations::has_rows};
use bytes::Bytes;
use futures::future::{BoxFuture, select_all};
use openraft::{
    EntryPayload, Vote,
    entry::RaftEntry,
    raft::{AppendEntriesRequest, VoteRequest, VoteResponse},
};
use quorate_entity::{ClusterId, GroupId, NodeId};
use quorate_net::transport::{Class, Counterpart, Handler, Peer, memory::Network};
use quorate_storage::{EntryRecord, MemoryStorage, Storage, Write};
use serde::{Serialize, de::DeserializeOwned};
use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};
use tokio_util::task::TaskTracker;

pub(super) const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
pub(super) const PATIENCE: Duration = Duration::from_secs(20);

pub(super) fn at(term: u64, index: u64) -> LogId {
    log_id(Position { term, index })
}

#[track_caller]
fn assert_bytes<T: Serialize + DeserializeOwned>(value: &T, released: &[u8]) {
    assert_eq!(encode(value).unwrap(), released);
    assert_eq!(encode(&decode::<T>(released).unwrap()).unwrap(), released);
}

/// Released nodes send and store these bytes. If another version of openraft changes a type, convert it to the old
/// shape instead of changing a line here.
#[test]
fn raft_messages_and_stored_values_keep_their_released_bytes() {
    let (vote, last) = (Vote::new_committed(3, 1), Some(at(2, 7)));
    let voters = openraft::Membership::new_with_defaults(vec![[1, 2].into()], [4]);
    let membership = Membership::new(last, voters.clone());
    assert_bytes(&vote, &[3, 1, 1, 1]);
    assert_bytes(&at(2, 7), &[2, 7]);
    assert_bytes(&voters, &[1, 2, 1, 2, 3, 1, 2, 4]);
    assert_bytes(&membership, &[1, 2, 7, 1, 2, 1, 2, 3, 1, 2, 4]);

    let ask = VoteRequest::<Types>::new(Vote::new(4, 2), last);
    assert_bytes(&Candidacy::from(ask.clone()), &[4, 1, 2, 0, 1, 2, 7, 0]);
    assert_bytes(
        &Candidacy::from(VoteRequest { leadership_transfer_from: Some(vote), ..ask }),
        &[4, 1, 2, 0, 1, 2, 7, 1],
    );
    assert_bytes(&VoteResponse::<Types>::new(vote, last, false), &[3, 1, 1, 1, 0, 1, 2, 7]);

    let command = EntryPayload::Normal(Command(Bytes::from_static(&[COMMAND_TAG, 9])));
    let payloads = [EntryPayload::Blank, command, EntryPayload::Membership(voters)];
    let entries = (8..).zip(payloads).map(|(index, payload)| Entry::new(at(3, index), payload)).collect();
    assert_bytes(
        &AppendEntriesRequest::<Types> { vote, prev_log_id: last, entries, leader_commit: None },
        &[3, 1, 1, 1, 1, 2, 7, 3, 3, 8, 0, 3, 9, 1, 2, 1, 9, 3, 10, 2, 1, 2, 1, 2, 3, 1, 2, 4, 0],
    );
    for (response, released) in [
        (AppendResponse::Success, &[0, 1][..]),
        (AppendResponse::PartialSuccess(last), &[1, 1, 2, 7, 1]),
        (AppendResponse::Conflict, &[2, 1]),
        (AppendResponse::HigherVote(vote), &[3, 3, 1, 1, 1, 1]),
    ] {
        assert_bytes(&Appended { response, is_full: true }, released);
    }

    assert_bytes(&Transfer { from: vote, to: 2, last_log_id: last }, &[3, 1, 1, 1, 2, 1, 2, 7]);
    assert_bytes(
        &SnapshotEnd { transfer: 5, chunks: 6, vote, last_log_id: None, membership },
        &[5, 6, 3, 1, 1, 1, 0, 1, 2, 7, 1, 2, 1, 2, 3, 1, 2, 4],
    );
}

/// A node with one replica. It loses every request to transfer the leadership.
#[derive(Default)]
struct Node(OnceLock<(PeerClient, Arc<Group>)>);

impl Handler for Node {
    fn handle(&self, _: NodeId, _: Class, request: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        let started = self.0.get().cloned();
        Box::pin(async move {
            let (peers, group) = started.ok_or("not started")?;
            match parse_raft(peers.open(request)?.1)? {
                (_, RpcKind::Transfer, _) => Err("lost".into()),
                (_, kind, body) => group.handle(kind, body).await,
            }
        })
    }

    fn introduce(&self, _: Counterpart, _: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        Box::pin(async { Err("not a cluster".into()) })
    }
}

async fn start(network: &Network, me: NodeId) -> Arc<Group> {
    start_on(network, me, Arc::new(MemoryStorage::new())).await
}

pub(super) async fn start_on(network: &Network, me: NodeId, storage: Arc<dyn Storage>) -> Arc<Group> {
    start_with(network, me, storage, &Options::default()).await
}

pub(super) async fn start_with(
    network: &Network,
    me: NodeId,
    storage: Arc<dyn Storage>,
    options: &Options,
) -> Arc<Group> {
    let peer = |node: NodeId| Peer { node, name: format!("n{node}"), address: format!("n{node}:1") };
    let node = Arc::new(Node::default());
    let transport = network.join(&peer(me).name, &peer(me).address, node.clone());
    transport.set_peers(me, NODES.into_iter().filter(|other| *other != me).map(peer).collect());
    let peers = PeerClient { transport, cluster: ClusterId(7) };
    let id = GroupId(3);
    let machine = Arc::new(ShardMachine::open(id, storage.clone(), Arc::new(Registry::default()), 100).unwrap());
    let alive = TaskTracker::new().token();
    let group = Group::open(id, me, options, peers.clone(), storage, machine, alive).await.unwrap();
    node.0.get_or_init(|| (peers, Arc::new(group))).1.clone()
}

/// Waits until a replica leads in a term after `term`.
async fn leader_after(groups: &[Arc<Group>], term: u64) -> &Group {
    let leads = groups.iter().map(|group| {
        Box::pin(async move { group.leadership().wait_for(|now| now.is_me && now.term > term).await.is_ok() })
    });
    let (is_leader, which, _) = tokio::time::timeout(PATIENCE, select_all(leads)).await.expect("a leader");
    assert!(is_leader, "the replica stopped");
    &groups[which]
}

#[tokio::test]
async fn follower_refuses_the_commit_of_a_later_term_than_its_leader() {
    let follower = start(&Network::new(), NODES[1]).await;
    let append = |leader_commit| {
        let entries = vec![Entry::new(at(1, 0), EntryPayload::Blank), Entry::new(at(1, 1), EntryPayload::Blank)];
        let vote = Vote::new_committed(1, 1);
        let request = AppendEntriesRequest::<Types> { vote, prev_log_id: None, entries, leader_commit };
        follower.handle(RpcKind::Append, encode(&request).unwrap().into())
    };
    // The leader of term 2 has committed another entry at index 1.
    assert_eq!(append(Some(at(2, 1))).await, Err("the sender of this append no longer leads".into()));
    assert_eq!(follower.raft.with_raft_state(|state| state.local_committed().copied()).await, Ok(None));

    append(Some(at(1, 1))).await.unwrap();
    assert_eq!(follower.raft.with_raft_state(|state| state.local_committed().copied()).await, Ok(Some(at(1, 1))));
}

#[tokio::test]
async fn replica_reports_that_it_has_stopped_after_a_cancelled_shutdown() {
    let replica = start(&Network::new(), NODES[1]).await;
    assert_eq!(futures::FutureExt::now_or_never(replica.shutdown()), None);
    replica.stopped().await;
    let read = replica.confirm_leadership().await;
    assert!(matches!(read, Err(super::ReadError::Stopped(_))), "{read:?}");
}

async fn start_with_long_leases(storage: Arc<dyn Storage>) -> Arc<Group> {
    let options = Options { election_max: Duration::from_secs(3_600), ..Options::default() };
    start_with(&Network::new(), NODES[1], storage, &options).await
}

/// Returns a follower that has just heard from node 1, the leader of term 3.
async fn follower_with_lease(storage: Arc<dyn Storage>) -> Arc<Group> {
    let follower = start_with_long_leases(storage).await;
    let vote = Vote::new_committed(3, 1);
    let request = AppendEntriesRequest::<Types> { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
    follower.handle(RpcKind::Append, encode(&request).unwrap().into()).await.unwrap();
    follower
}

async fn grants_vote(replica: &Group, term: u64, leadership_transfer: bool) -> bool {
    let candidacy = Candidacy { vote: Vote::new(term, 3), last_log_id: None, leadership_transfer };
    let answer = replica.handle(RpcKind::Vote, encode(&candidacy).unwrap().into()).await.unwrap();
    decode::<VoteResponse<Types>>(&answer).unwrap().vote_granted
}

#[tokio::test]
async fn transfer_overrides_only_the_lease_of_the_leader_that_began_it() {
    let follower = follower_with_lease(Arc::new(MemoryStorage::new())).await;
    assert!(!grants_vote(&follower, 4, false).await);
    assert!(!grants_vote(&follower, 5, true).await);
    assert!(grants_vote(&follower, 4, true).await);
}

#[tokio::test]
async fn restarted_follower_keeps_the_lease_of_its_leader() {
    let storage: Arc<dyn Storage> = Arc::new(MemoryStorage::new());
    follower_with_lease(storage.clone()).await.shutdown().await;
    let restarted = start_with_long_leases(storage).await;
    assert!(!grants_vote(&restarted, 4, false).await);
    assert!(grants_vote(&restarted, 4, true).await);
}

#[tokio::test]
async fn lost_transfer_of_leadership_ends_in_an_election() {
    for successor_dies in [false, true] {
        let network = Network::new();
        let groups = futures::future::join_all(NODES.map(|node| start(&network, node))).await;
        groups[0].initialize(&NODES).await.unwrap();
        let leader = leader_after(&groups, 0).await;
        let term = leader.leadership().borrow().term;
        let successor = NODES.into_iter().find(|node| *node != leader.me()).unwrap();
        // All replicas have the first entry before one is cut off.
        let applied = groups.iter().map(|group| async { group.raft.wait(None).applied_index(Some(1), "").await });
        futures::future::try_join_all(applied).await.unwrap();
        if successor_dies {
            network.isolate(&format!("n{successor}:1"));
        }
        leader.transfer(successor).await;

        let next = leader_after(&groups, term).await;
        next.raft.wait(Some(PATIENCE)).applied_index_at_least(Some(2), "the entry of the new term").await.unwrap();
        next.read_barrier().await.unwrap();
    }
}

async fn found_on(storage: &Arc<dyn Storage>) -> bool {
    let machine = ShardMachine::open(GroupId(3), storage.clone(), Arc::new(Registry::default()), 100).unwrap();
    store_voters(storage, GroupId(3), &machine, &NODES).await.unwrap()
}

#[tokio::test]
async fn founders_elect_a_leader_although_their_first_candidate_is_lost() {
    let (network, mut groups) = (Network::new(), Vec::new());
    for node in &NODES[1..] {
        let storage: Arc<dyn Storage> = Arc::new(MemoryStorage::new());
        assert!(found_on(&storage).await);
        let group = start_on(&network, *node, storage).await;
        let ask = Candidacy::from(VoteRequest::new(Vote::new(1, NODES[0].0), Some(at(0, 0))));
        let answer = group.handle(RpcKind::Vote, encode(&ask).unwrap().into()).await.unwrap();
        assert!(decode::<VoteResponse<Types>>(&answer).unwrap().vote_granted);
        groups.push(group);
    }
    assert_eq!(leader_after(&groups, 1).await.voters(), NODES);
}

/// Nodes of earlier releases create a group with `initialize`.
#[tokio::test]
async fn founder_stores_the_entry_of_initialize_and_only_in_a_new_replica() {
    let [stored, initialized] = [(); 2].map(|()| Arc::new(MemoryStorage::new()) as Arc<dyn Storage>);
    assert!(found_on(&stored).await);
    start_on(&Network::new(), NODES[0], initialized.clone()).await.initialize(&NODES).await.unwrap();
    let first = |storage: &Arc<dyn Storage>| storage.entries(GroupId(3), 0..1).unwrap();
    assert_eq!(first(&stored), first(&initialized));
    assert!(!found_on(&stored).await);

    emptied::note_log_end(&stored, GroupId(3)).await.unwrap();
    stored.write(Write::Truncate { group: GroupId(3), from: 0 }).await.unwrap();
    assert!(!found_on(&stored).await, "an emptied replica must not begin a second log");
}

#[tokio::test]
async fn former_leader_drops_the_entries_that_it_kept_for_a_dead_follower() {
    let network = Network::new();
    // The third node never starts, so the leader keeps sending it the log.
    let groups = [start(&network, NODES[0]).await, start(&network, NODES[1]).await];
    groups[0].initialize(&NODES).await.unwrap();
    let leader = leader_after(&groups, 0).await;
    let wait = leader.raft.wait(Some(PATIENCE));
    let last = wait.applied_index_at_least(Some(1), "its first entry").await.unwrap().last_applied.unwrap();
    let Position { term, index } = position(&last);
    leader.checkpoint().await.unwrap();
    wait.snapshot(last, "the checkpoint").await.unwrap();
    leader.purge(index).await.unwrap();

    network.isolate(&format!("n{}:1", leader.me()));
    let (vote, next) = (Vote::new_committed(term + 1, 3), at(term + 1, index + 1));
    let entries = vec![Entry::new(next, EntryPayload::Blank)];
    let request = AppendEntriesRequest::<Types> { vote, prev_log_id: Some(last), entries, leader_commit: Some(next) };
    leader.handle(RpcKind::Append, encode(&request).unwrap().into()).await.unwrap();
    wait.applied_index(Some(index + 1), "the entry of the next leader").await.unwrap();

    // The shard's host does this at each tick.
    if !leader.is_checkpointed(index) {
        leader.checkpoint().await.unwrap();
    }
    leader.purge(index).await.unwrap();
    wait.purged(Some(last), "the old entries are dropped").await.unwrap();
}

#[tokio::test]
async fn emptied_replica_votes_for_no_log_that_is_older_than_its_own_was() {
    let (group, storage) = (GroupId(3), Arc::new(MemoryStorage::new()) as Arc<dyn Storage>);
    let entries = vec![EntryRecord { index: 7, term: 2, payload: Bytes::from_static(&[0]) }];
    storage.write(Write::Append { group, entries }).await.unwrap();
    emptied::note_log_end(&storage, group).await.unwrap();
    storage.write(Write::Truncate { group, from: 0 }).await.unwrap();
    emptied::note_log_end(&storage, group).await.unwrap();
    let replica = start_on(&Network::new(), NODES[1], storage).await;
    replica.beat();
    assert!(!replica.elections.is_refilled() && !replica.raft.runtime_config().is_elect_enabled());
    for (last, is_granted) in [(None, false), (Some(at(1, 9)), false), (Some(at(2, 6)), false), (Some(at(2, 7)), true)]
    {
        let request = Candidacy::from(VoteRequest::new(Vote::new(4, 1), last));
        let answer = replica.handle(RpcKind::Vote, encode(&request).unwrap().into()).await.unwrap();
        assert_eq!(decode::<VoteResponse<Types>>(&answer).unwrap().vote_granted, is_granted, "{last:?}");
    }
}

#[tokio::test]
async fn rows_of_a_snapshot_are_deleted_only_after_its_transfer_has_broken_off() {
    let storage: Arc<dyn Storage> = Arc::new(MemoryStorage::new());
    let replica = start_on(&Network::new(), NODES[1], storage.clone()).await;
    let rows = vec![(b"e".to_vec(), Bytes::from_static(b"row"))];
    let bytes = compress(&quorate_entity::wire::encode("rows", &rows).unwrap()).unwrap();
    let piece =
        Request::Piece { transfer: TransferId { term: 1, number: 1 }, at: Place::default(), bytes, is_last: true };
    replica.incoming.answer(piece).await;
    assert!(!replica.delete_broken_transfer(Duration::MAX).await.unwrap());
    assert!(has_rows(&*storage, GroupId(3)).unwrap());
    assert!(replica.delete_broken_transfer(Duration::ZERO).await.unwrap());
    assert!(!has_rows(&*storage, GroupId(3)).unwrap());
}

#[tokio::test]
async fn purge_waits_for_the_disk_only_if_it_moves_the_end_of_the_log() {
    use futures::FutureExt;
    use openraft::storage::RaftLogStorage;
    let (group, faults) = (GroupId(3), quorate_storage::Faults::armed());
    let storage: Arc<dyn Storage> = Arc::new(MemoryStorage::with_faults(&Default::default(), faults.clone()));
    let entries = (0..10).map(|index| EntryRecord { index, term: 1, payload: Bytes::from_static(&[0]) }).collect();
    storage.write(Write::Append { group, entries }).await.unwrap();
    let mut log = super::log_store::LogStore::open(group, storage, 0, usize::MAX, TaskTracker::new().token()).unwrap();
    faults.hold();
    assert!(matches!(log.purge(at(1, 9)).now_or_never(), Some(Ok(()))));
    let mut after_snapshot = Box::pin(log.purge(at(2, 10)));
    assert!(after_snapshot.as_mut().now_or_never().is_none());
    faults.release();
    after_snapshot.await.unwrap();
}

#[tokio::test]
async fn follower_has_caught_up_at_the_first_commit_position_of_its_leaders_term() {
    let follower = start(&Network::new(), NODES[1]).await;
    let append = async |prev_log_id: Option<LogId>, last: LogId, commit: LogId| {
        let (vote, entries) = (Vote::new_committed(2, 1), vec![Entry::new(last, EntryPayload::Blank)]);
        let request = AppendEntriesRequest::<Types> { vote, prev_log_id, entries, leader_commit: Some(commit) };
        follower.handle(RpcKind::Append, encode(&request).unwrap().into()).await.unwrap();
        follower.raft.wait(Some(PATIENCE)).applied_index(Some(last.index()), "the entry").await.unwrap();
    };
    append(None, at(1, 0), at(1, 0)).await;
    assert!(!follower.has_caught_up(), "the leader does not know yet what is committed");
    append(Some(at(1, 0)), at(2, 1), at(2, 2)).await;
    assert!(!follower.has_caught_up(), "an entry of the leader's term is not enough");
    append(Some(at(2, 1)), at(2, 2), at(2, 900)).await;
    assert!(follower.has_caught_up(), "later commits do not move the target");
}
