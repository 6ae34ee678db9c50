//! A node with several replicas gets snapshots for all of them.

use super::*;
use crate::replication::PeerClient;
use quorate_entity::ClusterId;
use tokio_util::task::TaskTracker;

const GROUPS: [GroupId; 3] = [GroupId(0), GroupId(1), GroupId::CATALOG];
const SECOND: TransferId = TransferId { number: 2, ..FIRST };
const BEGINNING: Reply = Reply::Expects(Place { chunk: 0, offset: 0 });

struct Replica {
    group: Group,
    machine: ShardMachine,
}

impl Shard for Replica {
    fn group(&self) -> &Group {
        &self.group
    }

    fn has_replaced_rows(&self) -> bool {
        self.machine.has_replaced_rows().unwrap()
    }
}

struct Node {
    turn: Turn,
    replicas: Vec<Arc<Replica>>,
    snapshot: Snapshot,
}

impl Node {
    /// Each replica has an old row.
    async fn start() -> Self {
        let (storage, _) = in_memory();
        let transport = receiver(&in_memory().0).await.network.peers.transport.clone();
        let mut replicas = Vec::new();
        for id in GROUPS {
            let old = ([keys::prefix(id, 0), b"zold".into()].concat(), Some(Bytes::from_static(b"old")));
            storage.write(Write::State(vec![old])).await.unwrap();
            let machine = ShardMachine::open(id, storage.clone(), Arc::default(), 100).unwrap();
            let peers = PeerClient { transport: transport.clone(), cluster: ClusterId(7) };
            let options = crate::replication::Options::default();
            let alive = TaskTracker::new().token();
            let opened = Group::open(id, NODES[1], &options, peers, storage.clone(), Arc::new(machine.clone()), alive);
            replicas.push(Arc::new(Replica { group: opened.await.unwrap(), machine }));
        }
        Self { turn: Turn::default(), replicas, snapshot: Snapshot::new().await }
    }

    async fn ask(&self, replica: usize, request: Request) -> Reply {
        let body = encode(&request).unwrap().into();
        let reply = self.turn.answer(&self.replicas[replica].group, body, || self.replicas.clone()).await;
        decode(&reply.unwrap()).unwrap()
    }

    async fn send(&self, replica: usize, chunks: Range<usize>) {
        for chunk in chunks {
            let next = Place { chunk: chunk as u32 + 1, offset: 0 };
            assert_eq!(self.ask(replica, self.snapshot.piece(FIRST, chunk)).await, Reply::Expects(next));
        }
    }

    fn has_staged(&self, replica: usize) -> bool {
        self.replicas[replica].machine.has_staged().unwrap()
    }
}

fn first(transfer: TransferId) -> Request {
    Request::Piece { transfer, at: Place::default(), bytes: Bytes::new(), is_last: false }
}

#[tokio::test]
async fn next_shard_waits_until_the_old_copy_is_deleted_and_the_catalog_does_not() {
    let node = Node::start().await;
    let needs_snapshot = |replica: usize| node.replicas[replica].group.needs_snapshot(NODES[1]);
    assert!(!needs_snapshot(1));
    assert_eq!(node.ask(0, first(FIRST)).await, BEGINNING);
    assert_eq!(node.ask(1, first(FIRST)).await, Reply::NotYet);
    assert!(needs_snapshot(1), "the status shows a replica that waits");
    node.send(2, 0..2).await;

    node.send(0, 0..node.snapshot.chunks.len()).await;
    assert_eq!(node.ask(0, node.snapshot.last_request(FIRST)).await, Reply::Ended(vote()));
    assert!(!needs_snapshot(0));
    assert_eq!(node.ask(1, first(FIRST)).await, Reply::NotYet);
    node.replicas[0].machine.drop_old_generation().await.unwrap();
    assert_eq!(node.ask(1, first(FIRST)).await, BEGINNING);
    assert_eq!(node.ask(0, node.snapshot.last_request(FIRST)).await, Reply::Ended(vote()), "its reply was lost");
}

#[tokio::test]
async fn silent_sender_loses_its_turn_and_its_rows() {
    let mut node = Node::start().await;
    node.send(0, 0..2).await;
    // A restart forgets the turn.
    node.turn = Turn::default();
    assert_eq!(node.ask(1, first(FIRST)).await, Reply::NotYet);
    node.send(0, 2..3).await;

    node.turn.silence_max = Duration::ZERO;
    assert_eq!(node.ask(1, first(FIRST)).await, BEGINNING);
    assert!(!node.has_staged(0));
    node.turn.silence_max = PATIENCE;
    assert!(matches!(node.ask(0, node.snapshot.piece(FIRST, 3)).await, Reply::Refused(_)));
}

#[tokio::test]
async fn shard_whose_transfer_begins_again_lets_a_waiting_one_go_first() {
    let node = Node::start().await;
    node.send(0, 0..2).await;
    assert_eq!(node.ask(1, first(FIRST)).await, Reply::NotYet);
    assert_eq!(node.ask(0, first(SECOND)).await, Reply::NotYet);
    assert_eq!(node.ask(1, first(FIRST)).await, BEGINNING);
    assert!(!node.has_staged(0));

    assert_eq!(node.ask(0, first(SECOND)).await, Reply::NotYet);
    assert_eq!(node.ask(1, first(SECOND)).await, Reply::NotYet);
    assert_eq!(node.ask(1, first(SECOND)).await, BEGINNING, "the other shard has not asked again");
}
