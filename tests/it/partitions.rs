//! The behavior of an owner during a network partition.

use crate::entities::{Command, Counter};
use bytes::Bytes;
use futures::future::BoxFuture;
use quorate::{
    Cluster,
    cluster::{AskError, AskOptions, Consistency, Idempotency, Unavailable},
    entity::NodeId,
};
use quorate_net::transport::{Class, Counterpart, Handler, memory::Network};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::time::Instant;

const DEADLINE: Duration = Duration::from_secs(20);

struct Fixture {
    cluster: Cluster,
    network: Network,
}

impl Fixture {
    async fn start() -> Self {
        Self::of(3).await
    }

    async fn of(nodes: usize) -> Self {
        let network = Network::new();
        let cluster =
            Cluster::in_memory_over(network.clone(), nodes).entity::<Counter>().start().await.expect("the nodes start");
        Self { cluster, network }
    }

    /// 0-based index of the node that owns a counter, as every node sees it.
    async fn owner(&self, id: &str) -> usize {
        let (status, _) =
            self.cluster.inspect("counter", id, Consistency::Linearizable).await.expect("a healthy cluster answers");
        let owner = status.owner.expect("a linearizable read has an owner");
        let members = self.cluster.members();
        let name = &members.iter().find(|m| m.node == owner).expect("the owner is a member").name;
        name.trim_start_matches("node-").parse::<usize>().expect("a node is called node-N") - 1
    }

    fn isolate(&self, node: usize) {
        self.network.isolate(&format!("node-{}", node + 1));
    }
}

/// Adds through a node, and retries with the same key until it is acknowledged.
async fn add(cluster: &Cluster, node: usize, id: &str, key: &str, why: &str) -> i64 {
    let deadline = Instant::now() + DEADLINE;
    loop {
        let options = AskOptions {
            idempotency: Some(Idempotency { key: key.into(), fingerprint: [0; 16] }),
            ..AskOptions::default()
        };
        match cluster.on_node(node).entity::<Counter>(id).ask_with(Command::Add(1), options).await {
            Ok(answer) => return answer.reply,
            Err(AskError::Unavailable(error)) => assert!(Instant::now() < deadline, "{why}: {error}"),
            Err(other) => panic!("{why}: {other:?}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cut_off_owner_acknowledges_nothing_and_reads_nothing_stale() {
    let fixture = Fixture::start().await;
    let cluster = &fixture.cluster;
    add(cluster, 0, "c", "before", "a healthy cluster").await;
    let old = fixture.owner("c").await;
    let other = (old + 1) % 3;
    fixture.isolate(old);

    // The other nodes elect a new owner and keep serving the counter.
    assert_eq!(add(cluster, other, "c", "during", "the majority goes on").await, 2);

    // The old owner must neither acknowledge a write nor serve a linearizable read.
    let stranded = cluster.on_node(old).entity::<Counter>("c");
    let write = stranded.ask(Command::Add(100)).await;
    let refused =
        matches!(write, Err(AskError::Unavailable(Unavailable::NoQuorum { .. } | Unavailable::OutcomeUnknown { .. })));
    assert!(refused, "{write:?}");
    let read = stranded.state(Consistency::Linearizable).await;
    assert!(matches!(read, Err(Unavailable::NoQuorum { .. })), "{:?}", read.map(|s| s.state.value()));
    // Its replica still serves local reads.
    assert_eq!(stranded.state(Consistency::Local).await.unwrap().state.value(), 1);

    fixture.network.heal_all();
    assert_eq!(add(cluster, old, "c", "after", "the healed node routes to the new owner").await, 3);
    let healed = cluster
        .on_node(old)
        .entity::<Counter>("c")
        .state(Consistency::Linearizable)
        .await
        .expect("a healthy cluster answers");
    assert_eq!(healed.state.value(), 3, "the stranded write never took effect");
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_key_counts_once_however_often_the_owner_changes() {
    let fixture = Fixture::start().await;
    let cluster = &fixture.cluster;
    for round in 0..3 {
        let owner = fixture.owner("k").await;
        let asking = tokio::spawn({
            let cluster = cluster.clone();
            async move {
                for i in 0..20 {
                    let key = format!("{round}-{i}");
                    add(&cluster, (owner + 1) % 3, "k", &key, "the majority goes on").await;
                    add(&cluster, (owner + 2) % 3, "k", &key, "a retry through another node").await;
                }
            }
        });
        fixture.isolate(owner);
        asking.await.unwrap();
        fixture.network.heal_all();
        add(cluster, owner, "k", &format!("healed-{round}"), "the healed node is back").await;
    }
    let value = cluster.entity::<Counter>("k").state(Consistency::Linearizable).await.unwrap().state.value();
    assert_eq!(value, 3 * 21);
    let history = cluster
        .entity::<Counter>("k")
        .history(0, 1000, Consistency::Linearizable)
        .await
        .expect("a healthy cluster answers");
    let gapless: Vec<u64> = (1..=63).collect();
    assert_eq!(history.iter().map(|e| e.sequence).collect::<Vec<_>>(), gapless, "GAPLESS");
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn effects_cross_a_partition_once() {
    let fixture = Fixture::start().await;
    let cluster = &fixture.cluster;
    // Twenty senders and receivers, so that some pair is on either side of the cut.
    fixture.isolate(2);
    for i in 0..20 {
        let id = format!("to-{i}");
        let from = cluster.on_node(i % 2).entity::<Counter>(format!("from-{i}"));
        let deadline = Instant::now() + DEADLINE;
        let options = || AskOptions {
            idempotency: Some(Idempotency { key: "send".into(), fingerprint: [0; 16] }),
            ..AskOptions::default()
        };
        while let Err(error) = from.ask_with(Command::AddTo { id: id.clone(), amount: 1 }, options()).await {
            assert!(Instant::now() < deadline, "sending through the majority: {error:?}");
        }
    }
    fixture.network.heal_all();
    for i in 0..20 {
        crate::entities::wait_value(cluster, &format!("to-{i}"), 1, "an effect arrives, once").await;
    }
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_serves_every_shard_while_one_link_is_cut() {
    for (nodes, both_directions) in [(3, true), (5, false)] {
        let Fixture { cluster, network } = Fixture::of(nodes).await;
        network.cut("node-1", "node-2");
        if both_directions {
            network.cut("node-2", "node-1");
        }
        let is_named = |node| {
            let cut = cluster.on_node(node).cut_links();
            cut.len() == 1 && cut[0].between == ["node-1", "node-2"]
        };
        let is_served = |node| cluster.on_node(node).status().shards_under_replicated.is_empty();
        wait_until("every node names the link", || (0..nodes).all(|node| is_named(node) && is_served(node))).await;
        let mut value = 0;
        let mut ask_everywhere = async || {
            for node in 0..nodes {
                value += 1;
                for id in 0..16 {
                    let counter = cluster.on_node(node).entity::<Counter>(format!("c{id}"));
                    // With a key, a request survives a change of the owner.
                    let idempotency = Some(Idempotency { key: value.to_string(), fingerprint: [0; 16] });
                    let added = counter.ask_with(Command::Add(1), AskOptions { idempotency, ..AskOptions::default() });
                    assert_eq!(added.await.unwrap().reply, value);
                    assert_eq!(counter.state(Consistency::Linearizable).await.unwrap().state.value(), value);
                }
            }
        };
        ask_everywhere().await;
        network.heal_all();
        wait_until("no link is cut", || (0..nodes).all(|node| cluster.on_node(node).cut_links().is_empty())).await;
        ask_everywhere().await;
        cluster.shutdown().await;
    }
}

async fn wait_until(reason: &str, holds: impl Fn() -> bool) {
    let deadline = Instant::now() + DEADLINE;
    while !holds() {
        assert!(Instant::now() < deadline, "never happened: {reason}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

const LOST_KEY: &str = "the-first-reply-is-lost";

/// Handles all requests, but makes its first reply to a command with [`LOST_KEY`] unreadable.
struct LosesReply {
    handler: Arc<dyn Handler>,
    has_lost: AtomicBool,
}

impl Handler for LosesReply {
    fn handle(&self, from: NodeId, class: Class, request: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        let has_key = request.windows(LOST_KEY.len()).any(|part| part == LOST_KEY.as_bytes());
        let is_lost = class == Class::Command && has_key && !self.has_lost.swap(true, Ordering::Relaxed);
        let reply = self.handler.handle(from, class, request);
        Box::pin(async move { reply.await.map(|reply| if is_lost { Bytes::new() } else { reply }) })
    }

    fn introduce(&self, caller: Counterpart, request: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        self.handler.introduce(caller, request)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn refusal_of_a_repeated_attempt_does_not_deny_the_effect_of_the_first() {
    let network = Network::new();
    network.intercept(|_, handler| Arc::new(LosesReply { handler, has_lost: AtomicBool::new(false) }));
    // The job never ends, so it fills the outbox, and the owner refuses all further commands.
    let builder = Cluster::in_memory_over(network, 3).entity::<Counter>();
    let builder = builder.task_handler("double", |_, _: Vec<u8>| std::future::pending::<Result<Vec<u8>, _>>());
    let cluster = builder.configure(|config| config.shard.outbox = 1).start().await.expect("the nodes start");
    cluster.on_node(0).take_shards(DEADLINE).await.expect("the first node owns all shards");
    let counter = cluster.on_node(1).entity::<Counter>("c");
    let idempotency = Some(Idempotency { key: LOST_KEY.into(), fingerprint: [0; 16] });
    let answer = counter.ask_with(Command::AddByTask(1), AskOptions { idempotency, ..AskOptions::default() }).await;
    assert!(matches!(answer, Err(AskError::Unavailable(Unavailable::OutcomeUnknown { .. }))), "{answer:?}");
    assert_eq!(counter.state(Consistency::Linearizable).await.expect("the owner answers").version, 1);
    let refused = counter.ask(Command::Add(1)).await;
    assert!(matches!(refused, Err(AskError::Unavailable(Unavailable::Overloaded { .. }))), "{refused:?}");
    cluster.shutdown().await;
}
