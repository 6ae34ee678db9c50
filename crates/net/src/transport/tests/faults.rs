//! Faults of the network in memory, and the reaction of the links.

use super::*;
use std::collections::HashSet;

fn quick() -> Options {
    Options {
        heartbeat_interval: Duration::from_millis(50),
        dead_after: Duration::from_millis(250),
        connect_timeout: Duration::from_millis(200),
        redial_max: Duration::from_millis(100),
        ..Options::default()
    }
}

async fn pair() -> (Pair, Network) {
    let pair = Pair::start(Kind::Memory, quick(), Arc::new(Obedient::default())).await;
    let network = pair.network.clone().unwrap();
    (pair, network)
}

#[tokio::test]
async fn a_crash_breaks_what_waits_at_once() {
    let (pair, network) = pair().await;
    let waiting: Vec<_> = (0..100)
        .map(|_| {
            tokio::spawn(pair.a.transport.request(
                pair.b.peer.node,
                Class::Command,
                Bytes::from_static(b"never"),
                PATIENCE,
            ))
        })
        .collect();
    assert!(pair.a.ask(&pair.b, "sent after them").await.is_ok());
    network.crash(&pair.b.peer.address);
    for waiting in waiting {
        assert_eq!(waiting.await.unwrap(), Err(Error::Broken(pair.b.peer.node)));
    }
    pair.b.wait_link(&pair.a, "down on the crashed node itself", |state| !state.up).await;
    assert_eq!(pair.b.ask(&pair.a, "ghost").await, Err(Error::NotConnected(pair.a.peer.node)));
    let error = pair.b.transport.introduce(pair.a.peer.address.clone(), Bytes::new(), PATIENCE).await.unwrap_err();
    assert_eq!(error, "this node has stopped");
    let error = pair.a.transport.introduce(pair.b.peer.address.clone(), Bytes::new(), PATIENCE).await.unwrap_err();
    assert!(error.contains("nothing listens"), "{error}");
}

#[tokio::test]
async fn a_frozen_peer_is_noticed_by_its_silence() {
    let (pair, network) = pair().await;
    let waiting = tokio::spawn(pair.a.transport.request(
        pair.b.peer.node,
        Class::Command,
        Bytes::from_static(b"never"),
        PATIENCE,
    ));
    assert!(pair.a.ask(&pair.b, "sent after it").await.is_ok());
    let cut = tokio::time::Instant::now();
    network.partition(&pair.a.peer.address, &pair.b.peer.address);
    pair.a.wait_link(&pair.b, "down after the silence", |state| !state.up).await;
    pair.b.wait_link(&pair.a, "down after the silence", |state| !state.up).await;
    assert!(cut.elapsed() >= Duration::from_millis(150), "closed before the peer was silent for long");
    assert_eq!(waiting.await.unwrap(), Err(Error::Broken(pair.b.peer.node)));
    network.heal_all();
    pair.wait_up().await;
    assert!(pair.a.ask(&pair.b, "again").await.is_ok());
}

#[tokio::test]
async fn a_cut_of_one_direction_closes_the_link_on_both_sides() {
    for (from, to) in [(1, 2), (2, 1)] {
        let (pair, network) = pair().await;
        let address = |number| if number == 1 { &pair.a.peer.address } else { &pair.b.peer.address };
        network.cut(address(from), address(to));
        pair.a.wait_link(&pair.b, "down", |state| !state.up).await;
        pair.b.wait_link(&pair.a, "down", |state| !state.up).await;
        network.heal_all();
        pair.wait_up().await;
    }
}

#[tokio::test]
async fn a_short_cut_delays_and_loses_nothing() {
    let (pair, network) = pair().await;
    network.cut(&pair.a.peer.address, &pair.b.peer.address);
    let asked: Vec<_> = (0..50)
        .map(|number| {
            tokio::spawn(pair.a.transport.request(pair.b.peer.node, Class::Raft, Bytes::from(vec![number]), PATIENCE))
        })
        .collect();
    // Some heartbeats of the other direction get through in the meantime.
    tokio::time::timeout(Duration::from_millis(100), std::future::pending::<()>()).await.unwrap_err();
    network.heal_all();
    for (number, asked) in asked.into_iter().enumerate() {
        assert_eq!(asked.await.unwrap(), Ok(Bytes::from(vec![number as u8])));
    }
}

#[tokio::test]
async fn delay_adds_to_the_round_trip() {
    let (pair, network) = pair().await;
    network.delay(&pair.a.peer.address, &pair.b.peer.address, Duration::from_millis(30));
    network.delay(&pair.b.peer.address, &pair.a.peer.address, Duration::from_millis(40));
    let asked = tokio::time::Instant::now();
    assert!(pair.a.ask(&pair.b, "slow").await.is_ok());
    assert!(asked.elapsed() >= Duration::from_millis(70), "{:?}", asked.elapsed());
}

#[tokio::test]
async fn node_behind_a_slow_and_busy_link_closes_without_a_lost_request() {
    // A heartbeat is always on its way. A report, which follows every fifth one, is not.
    let options = Options { heartbeat_interval: Duration::from_millis(80), ..Options::default() };
    let pair = Pair::start(Kind::Memory, options, Arc::new(Obedient::default())).await;
    let network = pair.network.clone().unwrap();
    network.delay(&pair.a.peer.address, &pair.b.peer.address, Duration::from_millis(50));
    network.delay(&pair.b.peer.address, &pair.a.peer.address, Duration::from_millis(50));
    let mut closed = std::pin::pin!(timeout(PATIENCE, pair.b.transport.close(PATIENCE * 2)));
    let mut requests = Vec::new();
    loop {
        let request = pair.a.transport.request(pair.b.peer.node, Class::Command, Bytes::from_static(b"x"), PATIENCE);
        requests.push(tokio::spawn(request));
        if let Ok(closed) = timeout(Duration::from_millis(5), &mut closed).await {
            break closed.expect("it does not wait for its timeout");
        }
    }
    for request in requests {
        let result = request.await.unwrap();
        assert!(matches!(result, Ok(_) | Err(Error::Overloaded(_) | Error::NotConnected(_))), "{result:?}");
    }
}

#[tokio::test]
async fn a_reset_link_comes_back() {
    let (pair, network) = pair().await;
    let mut view = pair.a.transport.links();
    view.mark_unchanged();
    network.disconnect(&pair.b.peer.address, &pair.a.peer.address);
    timeout(PATIENCE, view.changed()).await.expect("notices").unwrap();
    pair.wait_up().await;
    assert!(pair.a.ask(&pair.b, "again").await.is_ok());
}

#[tokio::test]
async fn a_crash_behind_a_partition_is_no_refusal() {
    let (pair, network) = pair().await;
    network.partition(&pair.a.peer.address, &pair.b.peer.address);
    network.crash(&pair.b.peer.address);
    assert!(!pair.a.transport.refuses_connections(pair.b.peer.node).await);
}

#[tokio::test]
async fn lost_batches_cost_requests_but_neither_the_link_nor_its_credit() {
    let (pair, network) = pair().await;
    network.drop_probability(&pair.a.peer.address, &pair.b.peer.address, 0.3);
    network.drop_probability(&pair.b.peer.address, &pair.a.peer.address, 0.3);
    let mut outcomes = HashSet::new();
    // 60 MB through a window of 4 MiB: a leak of credit would end in Overloaded
    for _ in 0..600 {
        let answer = pair
            .a
            .transport
            .request(pair.b.peer.node, Class::Raft, Bytes::from(vec![7; 100_000]), Duration::from_millis(20))
            .await;
        outcomes.insert(format!("{:?}", answer.map(|_| ())));
    }
    assert!(outcomes.contains("Ok(())") && outcomes.contains("Err(TimedOut(NodeId(2)))"), "{outcomes:?}");
    assert!(!outcomes.contains("Err(Overloaded(NodeId(2)))"), "{outcomes:?}");
    network.heal_all();
    pair.wait_up().await;
    assert!(pair.a.ask(&pair.b, "fine").await.is_ok());
}

#[tokio::test]
async fn an_isolated_node_loses_every_link_and_only_those() {
    let network = Network::with(quick(), 1);
    let nodes: Vec<Node> = (1..=4)
        .map(|number| Node::memory(&network, number, &format!("n{number}"), Arc::new(Obedient::default())))
        .collect();
    let peers: Vec<Peer> = nodes.iter().map(|node| node.peer.clone()).collect();
    for node in &nodes {
        node.transport.set_peers(node.peer.node, peers.clone());
    }
    for (a, b) in [(0, 1), (0, 2), (0, 3), (1, 2), (1, 3), (2, 3)] {
        nodes[a].wait_link(&nodes[b], "up", |state| state.up).await;
        nodes[b].wait_link(&nodes[a], "up", |state| state.up).await;
    }
    network.isolate(&nodes[1].peer.address);
    for other in [0, 2, 3] {
        nodes[1].wait_link(&nodes[other], "down", |state| !state.up).await;
        nodes[other].wait_link(&nodes[1], "down", |state| !state.up).await;
    }
    assert!(nodes[0].ask(&nodes[3], "still here").await.is_ok());
    network.heal_all();
    nodes[1].wait_link(&nodes[3], "up again", |state| state.up).await;
}

#[tokio::test]
async fn a_node_at_a_borrowed_address_does_not_pass_for_the_one_that_was_there() {
    let (pair, network) = pair().await;
    network.crash(&pair.b.peer.address);
    pair.a.wait_link(&pair.b, "down", |state| !state.up).await;
    let stranger = network.join("stranger", &pair.b.peer.address, Arc::new(Obedient::default()));
    stranger.set_peers(NodeId(3), vec![pair.a.peer.clone()]);
    let knows = stranger.introduce(pair.a.peer.address.clone(), "stranger".into(), PATIENCE).await;
    assert_eq!(knows.unwrap().0, "nice to meet you, stranger");
    // Several dials happen in this time.
    tokio::time::timeout(Duration::from_millis(400), std::future::pending::<()>()).await.unwrap_err();
    assert!(!pair.a.transport.links().borrow()[&pair.b.peer.node].up);
}

#[tokio::test]
async fn a_peer_that_closes_each_link_at_once_is_dialled_after_ever_longer_pauses() {
    let (pair, network) = pair().await;
    let mut view = pair.a.transport.links();
    let began = tokio::time::Instant::now();
    let mut opened = 0u32;
    while opened < 12 {
        let is_up = |links: &LinkView| links.get(&pair.b.peer.node).is_some_and(|link| link.up);
        tokio::time::timeout(PATIENCE, view.wait_for(is_up)).await.expect("it is dialled again").expect("links");
        opened += 1;
        network.disconnect(&pair.a.peer.address, &pair.b.peer.address);
        let is_down = |links: &LinkView| !is_up(links);
        tokio::time::timeout(PATIENCE, view.wait_for(is_down)).await.expect("it breaks").expect("links");
    }
    // Eleven pauses of at least half of `redial_min` (50 ms), or of `redial_max` (100 ms) from the second one on.
    assert!(began.elapsed() >= Duration::from_millis(25 + 10 * 50), "dialled in a hurry: {:?}", began.elapsed());
}

#[tokio::test]
async fn a_node_that_is_gone_dials_nobody() {
    let (pair, network) = pair().await;
    network.crash(&pair.a.peer.address);
    pair.b.wait_link(&pair.a, "down", |state| !state.up).await;
    let mut view = pair.b.transport.links();
    let ghost = view.wait_for(|links| links.get(&pair.a.peer.node).is_some_and(|link| link.up));
    assert!(tokio::time::timeout(Duration::from_millis(500), ghost).await.is_err(), "a ghost has called");
}

#[tokio::test]
async fn a_node_of_another_cluster_gets_no_link_although_names_and_ids_agree() {
    for (kind, other_cluster) in [(Kind::Memory, 2), (Kind::Ractor, 2), (Kind::Ractor, 1)] {
        let (network, tag) = ((kind == Kind::Memory).then(|| Network::with(quick(), 1)), rand::random::<u32>());
        let start = async |number, cluster| {
            let (name, handler) = (format!("{tag:08x}-{number}"), Arc::new(Obedient::default()));
            let node = Node::start((network.as_ref(), None), number, &name, quick(), handler).await;
            node.transport.set_cluster(ClusterId(cluster));
            node
        };
        let pair = Pair { a: start(1, 1).await, b: start(2, other_cluster).await, network: None, certificates: None };
        pair.acquaint();
        if other_cluster == 1 {
            pair.wait_up().await;
        } else {
            let mut view = pair.b.transport.links();
            let linked = view.wait_for(|links| is_up(links, NodeId(1)));
            assert!(timeout(Duration::from_millis(500), linked).await.is_err(), "{kind:?} has linked them");
        }
        pair.close().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn link_stays_up_while_one_batch_takes_longer_than_the_allowed_silence() {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    const STEP_BYTES: usize = 4 << 10;
    let (options, tag, handler) = (Options::default(), rand::random::<u32>(), Arc::new(Obedient::default()));
    let a = Node::ractor(1, &format!("{tag:08x}-1"), &options, handler.clone()).await;
    let mut b = Node::ractor(2, &format!("{tag:08x}-2"), &options, handler).await;
    // It carries 200 kB per second towards the second node, over one connection only.
    let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let behind = std::mem::replace(&mut b.peer.address, proxy.local_addr().unwrap().to_string());
    tokio::spawn(async move {
        let (mut from_a, mut to_a) = proxy.accept().await?.0.into_split();
        let (mut from_b, mut to_b) = tokio::net::TcpStream::connect(behind).await?.into_split();
        tokio::spawn(async move { tokio::io::copy(&mut from_b, &mut to_a).await });
        let mut step = [0; STEP_BYTES];
        while let read @ 1.. = from_a.read(&mut step).await? {
            to_b.write_all(&step[..read]).await?;
            tokio::time::sleep(Duration::from_millis(20) * read as u32 / STEP_BYTES as u32).await;
        }
        std::io::Result::Ok(())
    });
    let pair = Pair { a, b, network: None, certificates: None };
    pair.acquaint();
    pair.wait_up().await;
    let request = Bytes::from(vec![7; 500_000]);
    assert_eq!(pair.a.ask(&pair.b, request.clone()).await.map(|reply| reply.len()), Ok(request.len()));
    pair.close().await;
}
