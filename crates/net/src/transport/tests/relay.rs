//! Requests through a third node, while the link between two nodes is cut.

use super::*;
use crate::{
    impairment::{Condition, Direction, Impairment},
    transport::{
        frame::{self, Frame, Frames, Header, Report},
        links::Links,
        wire::{Line, LinkId, Process},
    },
};
use parking_lot::Mutex;
use tokio::time::sleep;

/// Longer than several attempts to find a relay.
const SEVERAL_ATTEMPTS: Duration = Duration::from_secs(1);

fn quick() -> Options {
    Options {
        heartbeat_interval: Duration::from_millis(50),
        dead_after: Duration::from_millis(400),
        connect_timeout: Duration::from_millis(200),
        redial_max: Duration::from_millis(100),
        ..Options::default()
    }
}

/// Nodes 1, 2, … in memory, which all know each other. Indexes start at 0.
struct Mesh {
    network: Network,
    nodes: Vec<Node>,
    handler: Arc<Obedient>,
    gate: Arc<Semaphore>,
}

impl Mesh {
    async fn start(size: u64, options: Options) -> Self {
        let (network, gate) = (Network::with(options, 1), Arc::new(Semaphore::new(0)));
        let handler = Arc::new(Obedient { gate: Some(gate.clone()), ..Obedient::default() });
        let node = |number| Node::memory(&network, number, &format!("n{number}"), handler.clone());
        let nodes: Vec<Node> = (1..=size).map(node).collect();
        link_all(&nodes).await;
        Self { network, nodes, handler, gate }
    }

    /// A mesh in which the link between the first two nodes is cut, and relayed.
    async fn with_cut(size: u64, options: Options) -> Self {
        let mesh = Self::start(size, options).await;
        mesh.network.partition(mesh.address(0), mesh.address(1));
        wait_cut(&mesh.nodes).await;
        mesh
    }

    fn address(&self, node: usize) -> &str {
        &self.nodes[node].peer.address
    }

    /// Sends a request from the first node to the second one, and waits until its handler runs.
    async fn begin(&self, request: &'static str) -> tokio::task::JoinHandle<Result<Bytes, Error>> {
        let handled = self.handler.handled.load(Ordering::SeqCst);
        let reply = tokio::spawn(self.nodes[0].transport.request(NodeId(2), Class::Command, request.into(), PATIENCE));
        self.handler.wait_handled(handled + 1).await;
        reply
    }

    /// Returns `true` if one node sees the other as up at any time within [`SEVERAL_ATTEMPTS`].
    async fn comes_up(&self, (from, to): (usize, usize)) -> bool {
        let mut links = self.nodes[from].transport.links();
        timeout(SEVERAL_ATTEMPTS, links.wait_for(|links| is_up(links, self.nodes[to].peer.node))).await.is_ok()
    }
}

fn peers(nodes: &[Node]) -> Vec<Peer> {
    nodes.iter().map(|node| node.peer.clone()).collect()
}

async fn link_all(nodes: &[Node]) {
    for node in nodes {
        node.transport.set_peers(node.peer.node, peers(nodes));
    }
    let is_linked = |one: &Node, other: &Node| one.peer == other.peer || one.transport.is_linked(other.peer.node);
    eventually("all are linked", || nodes.iter().all(|one| nodes.iter().all(|other| is_linked(one, other)))).await;
}

/// Waits until nodes 1 and 2 reach each other without a link, and all nodes name that link and no other.
async fn wait_cut(nodes: &[Node]) {
    let names_it = |node: &Node| node.transport.cut_links().iter().map(|cut| cut.between).eq([[NodeId(1), NodeId(2)]]);
    let is_relayed =
        |from: usize, to| is_up(&nodes[from].transport.links().borrow(), to) && !nodes[from].transport.is_linked(to);
    let holds = || nodes.iter().all(names_it) && is_relayed(0, NodeId(2)) && is_relayed(1, NodeId(1));
    eventually("the link is relayed and named", holds).await;
}

#[tokio::test]
async fn a_link_that_is_cut_in_any_direction_is_relayed_and_named() {
    for (size, cuts) in [(3, &[(0, 1), (1, 0)][..]), (3, &[(0, 1)]), (3, &[(1, 0)]), (5, &[(0, 1), (1, 0)])] {
        let mesh = Mesh::start(size, quick()).await;
        cuts.iter().for_each(|(from, to)| mesh.network.cut(mesh.address(*from), mesh.address(*to)));
        wait_cut(&mesh.nodes).await;
        let (a, b) = (&mesh.nodes[0], &mesh.nodes[1]);
        assert_eq!(a.ask(b, "who").await.unwrap(), NodeId(1).to_string());
        assert_eq!(b.ask(a, "who").await.unwrap(), NodeId(2).to_string());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_largest_request_is_relayed_over_tls() {
    let (certificates, impairments, tag) = (Certificates::new(), Impairments::armed(), rand::random::<u32>());
    let mut nodes = Vec::new();
    for number in 1..=3 {
        let name = format!("{tag:08x}-{number}");
        let options = Options { tls: certificates.issue(&name), ..Options::default() };
        let tls = crate::transport::tls::Tls::open(&options.tls, &name).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let own = if number == 1 { impairments.clone() } else { Impairments::none() };
        let identity = Identity { tls, ..Identity::new(&name, "secret") };
        let transport = start(&options, identity, listener, Arc::new(Obedient::default()), own).await.unwrap();
        nodes.push(Node { transport, peer: Peer { node: NodeId(number), name, address } });
    }
    link_all(&nodes).await;
    let peers = Some(vec![nodes[1].peer.name.clone()]);
    impairments.replace(vec![Impairment { peers, direction: Direction::Outgoing, condition: Condition::cut() }]);
    wait_cut(&nodes).await;
    let largest = Bytes::from(vec![7; FRAME_BYTES_MAX]);
    assert!(nodes[0].ask(&nodes[1], largest.clone()).await.unwrap() == largest);
    futures::future::join_all(nodes.iter().map(|node| node.transport.close(PATIENCE))).await;
}

#[tokio::test]
async fn relayed_errors_keep_their_meaning_and_name_the_receiver() {
    let mesh = Mesh::with_cut(3, Options { command_handlers_max: 2, ..quick() }).await;
    let (a, b, node) = (&mesh.nodes[0], &mesh.nodes[1], NodeId(2));
    assert_eq!(a.ask(b, "fail").await, Err(Error::Refused { node, detail: "as you asked".into() }));
    for too_large in [Bytes::from("too much"), Bytes::from(vec![0; FRAME_BYTES_MAX + 1])] {
        assert!(matches!(a.ask(b, too_large).await, Err(Error::Refused { node: NodeId(2), .. })));
    }
    let slow = a.transport.request(node, Class::Raft, "never".into(), Duration::from_millis(100));
    assert_eq!(slow.await, Err(Error::TimedOut(node)));

    let waiting = [mesh.begin("never").await, mesh.begin("never").await];
    assert_eq!(a.ask(b, "one too many").await, Err(Error::Overloaded(node)));

    mesh.network.crash(mesh.address(1));
    for waiting in waiting {
        assert_eq!(waiting.await.unwrap(), Err(Error::Broken(node)));
    }
    assert_eq!(a.ask(b, "after the crash").await, Err(Error::NotConnected(node)));
    a.wait_link(b, "down", |state| !state.up).await;
}

#[tokio::test]
async fn a_frozen_peer_is_down_although_a_relay_has_not_noticed_yet() {
    let mesh = Mesh::start(3, quick()).await;
    let (a, b) = (&mesh.nodes[0], &mesh.nodes[1]);
    // Node 1 learns late that the relay has lost node 2 as well.
    mesh.network.delay(mesh.address(2), mesh.address(0), quick().dead_after / 2);
    mesh.network.isolate(mesh.address(1));
    a.wait_link(b, "down", |state| !state.up).await;
    assert_eq!(a.ask(b, "frozen").await, Err(Error::NotConnected(NodeId(2))));
    assert!(!mesh.comes_up((0, 1)).await);
    assert!(mesh.nodes.iter().all(|node| node.transport.cut_links().is_empty()));
}

#[tokio::test]
async fn another_relay_replaces_one_that_is_gone() {
    let mut mesh = Mesh::with_cut(4, quick()).await;
    assert_eq!(mesh.nodes[0].transport.cut_links()[0].via, NodeId(3));
    mesh.network.crash(mesh.address(2));
    mesh.nodes.remove(2);
    eventually("node 4 relays", || mesh.nodes[0].transport.cut_links().iter().any(|cut| cut.via == NodeId(4))).await;
    assert_eq!(mesh.nodes[0].ask(&mesh.nodes[1], "again").await.unwrap(), "again");
}

#[tokio::test]
async fn a_request_passes_one_relay_at_most() {
    let mesh = Mesh::start(4, quick()).await;
    // What remains is the chain 1, 3, 4, 2.
    for (a, b) in [(0, 1), (0, 3), (1, 2)] {
        mesh.network.partition(mesh.address(a), mesh.address(b));
    }
    eventually("two links are relayed", || mesh.nodes[2].transport.cut_links().len() == 2).await;
    assert!(!mesh.comes_up((0, 1)).await);
}

#[tokio::test]
async fn no_request_fails_when_the_link_comes_back() {
    let mesh = Mesh::with_cut(3, quick()).await;
    let (a, b) = (&mesh.nodes[0], &mesh.nodes[1]);
    let held = mesh.begin("hold").await;
    mesh.network.heal_all();
    let until = tokio::time::Instant::now() + quick().dead_after * 5;
    while tokio::time::Instant::now() < until {
        assert_eq!(a.ask(b, "meanwhile").await.unwrap(), "meanwhile");
        sleep(Duration::from_millis(5)).await;
    }
    mesh.gate.add_permits(1);
    assert_eq!(held.await.unwrap().unwrap(), "hold");
    assert!(mesh.nodes.iter().all(|node| node.transport.cut_links().is_empty()));
    // A request that still took the relay would break with this link.
    mesh.network.cut(mesh.address(2), mesh.address(1));
    assert_eq!(a.ask(b, "without the relay").await.unwrap(), "without the relay");
}

#[tokio::test]
async fn no_request_fails_while_a_link_comes_and_goes() {
    let mesh = Mesh::with_cut(3, quick()).await;
    let mut was_linked = false;
    for step in 0..120 {
        match step % 40 {
            0 => mesh.network.heal_all(),
            10 => mesh.network.partition(mesh.address(0), mesh.address(1)),
            _ => {}
        }
        was_linked |= mesh.nodes[0].transport.is_linked(NodeId(2));
        assert_eq!(mesh.nodes[0].ask(&mesh.nodes[1], "steady").await.unwrap(), "steady");
        sleep(Duration::from_millis(20)).await;
    }
    assert!(was_linked);
}

#[tokio::test]
async fn a_removed_node_gets_nothing_through_a_relay() {
    let mesh = Mesh::with_cut(3, quick()).await;
    let (a, b) = (&mesh.nodes[0], &mesh.nodes[1]);
    b.transport.set_peers(NodeId(2), peers(&mesh.nodes[1..]));
    assert_eq!(a.ask(b, "removed").await, Err(Error::NotConnected(NodeId(2))));
    a.wait_link(b, "down", |state| !state.up).await;
    assert!(!mesh.comes_up((0, 1)).await);
    assert_eq!(mesh.handler.handled.load(Ordering::SeqCst), 0);
}

#[tokio::test]
async fn a_node_that_restarts_behind_a_cut_is_reached_as_a_new_process() {
    let mut mesh = Mesh::with_cut(3, quick()).await;
    let former = mesh.nodes[0].transport.links().borrow()[&NodeId(2)].boot_id;
    mesh.nodes[1] = Node::memory(&mesh.network, 2, "n2", mesh.handler.clone());
    mesh.nodes[1].transport.set_peers(NodeId(2), peers(&mesh.nodes));
    let (a, b) = (&mesh.nodes[0], &mesh.nodes[1]);
    let state = a.wait_link(b, "up with the new process", |state| state.up && state.boot_id != former).await;
    assert_eq!(state.version, *PROTOCOLS.end());
    wait_cut(&mesh.nodes).await;
    assert_eq!(b.ask(a, "who").await.unwrap(), NodeId(2).to_string());
}

#[tokio::test]
async fn a_replaced_process_gets_nothing_through_a_relay() {
    let mesh = Mesh::with_cut(3, quick()).await;
    let (a, b) = (&mesh.nodes[0], &mesh.nodes[1]);
    // A second process of node 1 links with node 2 only, so the relay keeps the first one.
    let second = mesh.network.join("n1", "elsewhere", mesh.handler.clone());
    second.set_peers(NodeId(1), vec![b.peer.clone()]);
    eventually("the second process is linked", || b.transport.is_linked(NodeId(1))).await;
    assert_eq!(a.ask(b, "replaced").await, Err(Error::NotConnected(NodeId(2))));
    mesh.network.crash("elsewhere");
    a.wait_link(b, "down", |state| !state.up).await;
    assert!(!mesh.comes_up((0, 1)).await && !mesh.comes_up((1, 0)).await);
    assert_eq!(mesh.handler.handled.load(Ordering::SeqCst), 0);
}

/// Records the frames that a node sends.
#[derive(Default)]
struct Recorder(Mutex<Vec<Frame>>);

impl Line for Recorder {
    fn send(&self, batch: Vec<u8>) -> bool {
        let mut batch = Bytes::from(batch);
        Header::take(&mut batch).unwrap();
        self.0.lock().extend(Frames(batch).map(Result::unwrap));
        true
    }

    fn hang_up(&self) {}
}

#[tokio::test]
async fn no_route_leads_to_a_node_that_is_too_old() {
    let handler = Arc::new(Obedient::default());
    let links = Links::new("n4".into(), 4, Options::default(), handler, Impairments::none(), Arc::default());
    let peer = |number| Peer { node: NodeId(number), name: format!("n{number}"), address: String::new() };
    links.set_peers(NodeId(4), (1..=3).map(peer).collect());
    let last_release = Process { boot_id: 1, version: *PROTOCOLS.start() };
    let older = Process { version: last_release.version - 1, ..last_release };
    assert!(links.link_up(LinkId(1), NodeId(1), last_release, Arc::new(Recorder::default())));
    let mut batch = Vec::new();
    Header { flags: 0, link: 1, position: 0, ack: 0 }.put(&mut batch);
    let report = Report { links: vec![(NodeId(2), last_release), (NodeId(3), older)], cuts: Vec::new() };
    frame::put(&mut batch, &Frame::Report(report));
    links.received(batch.into());
    let relay = links.current(NodeId(1)).unwrap();
    assert_eq!([2, 3].map(|node| relay.reported(NodeId(node))), [Some(last_release), None]);
}
