//! Tests of idempotency keys over a day with inspection of the replicas, of wrong clocks, and of commands that arrive
//! while their owner changes.

mod format_5;
mod growth;

use super::{
    Answer, AskError, AskOptions, Clock, Cluster,
    builder::{in_memory_configs, in_memory_links},
};
use crate::{
    catalog::Catalog,
    config::Config,
    node::{Engines, Node},
    replica::Registry,
    request::{
        CausalChain, Cause, CommandReply, CommandRequest, Consistency, Idempotency, Query, QueryReply, QueryRequest,
    },
    services::Services,
};
use quorate_entity::{Context, Decision, Entity, EntityKey, encode_command};
use quorate_net::transport::memory::Network;
use quorate_storage::MemoryStorage;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};

const PATIENCE: Duration = Duration::from_secs(30);

/// A counter that refuses 0.
pub struct Tally;

impl Entity for Tally {
    const TYPE: &'static str = "tally";
    type State = u64;
    type Command = u64;
    type Event = u64;
    type Reply = u64;
    type Rejection = String;

    fn decide(total: &u64, add: u64, _: &Context<'_>) -> Decision<Self> {
        match add {
            0 => Decision::reject("nothing to add"),
            _ => Decision::accept(vec![add], total + add),
        }
    }

    fn evolve(total: &mut u64, add: &u64) {
        *total += add;
    }
}

async fn start(network: &Network, storages: &[Arc<MemoryStorage>], clock: &Clock) -> Cluster {
    start_with(network, storages, &vec![clock.clone(); storages.len()]).await
}

/// Starts nodes on separate machines, each with its own clock.
async fn start_with(network: &Network, storages: &[Arc<MemoryStorage>], clocks: &[Clock]) -> Cluster {
    let mut nodes = Vec::new();
    for ((config, storage), clock) in in_memory_configs(storages.len()).into_iter().zip(storages).zip(clocks) {
        nodes.push(start_node(network, config, Registry::default(), storage.clone(), clock.clone()).await);
    }
    let cluster = Cluster::of(nodes);
    for node in 0..storages.len() {
        cluster.on_node(node).ready(PATIENCE).await.expect("every node gets ready");
    }
    cluster
}

/// Starts a node that has the catalog and [`Tally`], besides the types in `registry`.
pub async fn start_node(
    network: &Network,
    config: Config,
    mut registry: Registry,
    storage: Arc<dyn quorate_storage::Storage>,
    clock: Clock,
) -> Arc<Node> {
    registry.add_entity::<Catalog>();
    registry.add_entity::<Tally>();
    let links = in_memory_links(network, &config, quorate_net::impairment::Impairments::none());
    let engines = Engines { storage, empty: None, links, gossip: None, clock, faults: None, boot_id: 1 };
    Node::start(config, (Arc::new(registry), Services::default()), engines).await.expect("a node starts")
}

/// Adds `amount` under a key of its own. Retries until the outcome is known.
async fn add(cluster: &Cluster, amount: u64) -> Result<Answer<u64>, AskError<String>> {
    let began = Instant::now();
    loop {
        let idempotency = Some(Idempotency { key: format!("add-{amount}"), fingerprint: [0; 16] });
        let options = AskOptions { idempotency, ..AskOptions::default() };
        match cluster.entity::<Tally>("t").ask_with(amount, options).await {
            Err(AskError::Unavailable(error)) => assert!(began.elapsed() < PATIENCE, "{error}"),
            answer => return answer,
        }
    }
}

/// The numbers of answers and index entries that the replicas of each node hold.
fn kept(cluster: &Cluster, nodes: usize) -> Vec<usize> {
    let rows = |node: usize| {
        let rows = |first: &[u8], end: &[u8]| {
            let hosts = cluster.on_node(node).node().roster.hosts();
            let count = hosts.iter().map(|host| host.machine().look(|s| s.overlay.scan(first, end, 1000)));
            count.map(|rows| rows.expect("readable").len()).sum::<usize>()
        };
        rows(b"i", b"j") + rows(b"x", b"y")
    };
    (0..nodes).map(rows).collect()
}

async fn wait_kept(cluster: &Cluster, expected: &[usize], reason: &str) {
    let began = Instant::now();
    while kept(cluster, expected.len()) != expected {
        assert!(began.elapsed() < PATIENCE, "{reason}: {:?}", kept(cluster, expected.len()));
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

async fn assert_replays(cluster: &Cluster, when: &str) {
    let again = add(cluster, 5).await.expect("it was taken");
    assert_eq!((again.replayed, again.reply, again.version), (true, 5, 1), "{when}");
    assert_eq!(add(cluster, 0).await, Err(AskError::RejectedBefore("nothing to add".into())), "{when}");
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_are_kept_for_a_day_over_owners_and_restarts_and_then_dropped_on_every_replica() {
    let (network, (clock, hand)) = (Network::new(), Clock::movable());
    let mut storages: Vec<_> = (0..3).map(|_| Arc::new(MemoryStorage::new())).collect();
    let cluster = start(&network, &storages, &clock).await;
    assert!(!add(&cluster, 5).await.expect("it is taken").replayed);
    assert_eq!(add(&cluster, 0).await, Err(AskError::Rejected("nothing to add".into())));
    wait_kept(&cluster, &[4; 3], "every replica keeps both answers").await;

    hand.advance(Duration::from_secs(24 * 3600 - 1));
    assert_replays(&cluster, "at 23:59:59").await;
    let (status, _) = cluster.inspect(Tally::TYPE, "t", Consistency::Linearizable).await.expect("it is there");
    let owner = status.owner.expect("someone owns it");
    let name = cluster.members().into_iter().find(|member| member.node == owner).expect("a member").name;
    let other = (0..3).find(|node| cluster.on_node(*node).name() != name).expect("another node");
    network.isolate(&name);
    assert_replays(&cluster.on_node(other), "at the next owner").await;
    network.heal_all();

    cluster.shutdown().await;
    storages = storages.iter().map(|storage| Arc::new(storage.crash())).collect();
    let cluster = start(&network, &storages, &clock).await;
    assert_replays(&cluster, "after every node was restarted").await;
    assert_eq!(kept(&cluster, 3).iter().max(), Some(&4));

    hand.advance(Duration::from_secs(120));
    wait_kept(&cluster, &[0; 3], "every replica forgets both answers").await;
    let anew = add(&cluster, 5).await.expect("it is taken");
    assert_eq!((anew.replayed, anew.reply), (false, 10), "a forgotten key is a new one");
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_whose_time_ran_out_while_nobody_ran_are_dropped_by_the_next_owner() {
    let (network, (clock, hand)) = (Network::new(), Clock::movable());
    let storages = [Arc::new(MemoryStorage::new())];
    let cluster = start(&network, &storages, &clock).await;
    add(&cluster, 5).await.expect("it is taken");
    cluster.shutdown().await;
    hand.advance(Duration::from_secs(25 * 3600));
    let cluster = start(&network, &[Arc::new(storages[0].crash())], &clock).await;
    wait_kept(&cluster, &[0], "the answer is forgotten").await;
    cluster.shutdown().await;
}

/// The node compares its clock with its peers' before it decides anything.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_starts_with_a_wrong_clock_decides_by_its_peers_time() {
    const HOUR_MS: i64 = 3_600_000;
    for wrong_ms in [HOUR_MS, -HOUR_MS] {
        let (clock, hand) = Clock::movable();
        hand.set_offset_ms(wrong_ms);
        let storages: Vec<_> = (0..3).map(|_| Arc::new(MemoryStorage::new())).collect();
        let cluster = start_with(&Network::new(), &storages, &[clock, Clock::default(), Clock::default()]).await;
        for number in 0..20 {
            let entity = cluster.entity::<Tally>(format!("t-{number}"));
            let began = Instant::now();
            let decided_at_ms = loop {
                // The shard may be moving to another node. Only the time of the first decision counts.
                let asked = entity.ask(1_u64).await;
                let history = entity.history(0, 1, Consistency::Linearizable).await.unwrap_or_default();
                if let Some(first) = history.first() {
                    break first.at_ms;
                }
                assert!(began.elapsed() < PATIENCE, "nothing is decided: {asked:?}");
            };
            let difference_ms = decided_at_ms.abs_diff(crate::clock::now_ms());
            assert!(difference_ms < HOUR_MS.unsigned_abs() / 2, "decided {difference_ms} ms off");
        }
        cluster.shutdown().await;
    }
}

/// The old answer was that the entity had failed, or there was none, although only the owner had changed.
#[tokio::test]
async fn a_command_that_comes_as_its_owner_goes_is_tried_again() {
    let storage = [Arc::new(MemoryStorage::new())];
    let cluster = start(&Network::new(), &storage, &Clock::default()).await;
    let router = cluster.node().router(PATIENCE).await.expect("a member");
    for number in 0..20 {
        let key = EntityKey::new(Tally::TYPE, format!("late-{number}")).expect("a good id");
        let host = router.host(router.group_of(&key).expect("a shard")).expect("the only node");
        let command = encode_command::<Tally>(&1).expect("encodes");
        let request = CommandRequest::new(key, command, Cause::Client, CausalChain::default());
        let reply = tokio::time::timeout(PATIENCE, host.command_too_late(request)).await.expect("an answer");
        assert!(matches!(reply, CommandReply::TryAgain), "{reply:?}");
    }
    cluster.shutdown().await;
}

/// Otherwise the old owner would keep a client waiting, and could not close its links.
#[tokio::test(flavor = "multi_thread")]
async fn a_wait_for_a_change_ends_at_an_owner_that_hands_its_shard_over() {
    let storages = [(); 3].map(|()| Arc::new(MemoryStorage::new()));
    let cluster = start(&Network::new(), &storages, &Clock::default()).await;
    let router = cluster.node().router(PATIENCE).await.expect("a member");
    let key = EntityKey::new(Tally::TYPE, "awaited").expect("a good id");
    let group = router.group_of(&key).expect("a shard");
    let hosts: Vec<_> = (0..3)
        .filter_map(|node| cluster.on_node(node).node().roster.hosts().into_iter().find(|h| h.group().id() == group))
        .collect();
    let owner = hosts.iter().find(|host| host.is_serving()).expect("an owner").clone();
    let query = Query::Changed { after: 0, timeout_ms: 3_600_000 };
    let request = QueryRequest { key, query, consistency: Consistency::Linearizable };
    let waiting = tokio::spawn({
        let owner = owner.clone();
        async move { owner.query(request, None).await }
    });
    let next = hosts.iter().map(|host| host.group().me()).find(|me| *me != owner.group().me()).expect("three replicas");
    let began = Instant::now();
    while owner.leadership().is_me {
        assert!(began.elapsed() < PATIENCE, "{next} does not take over");
        owner.hand_over(next).await;
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let reply = tokio::time::timeout(PATIENCE, waiting).await.expect("an answer").expect("no panic");
    assert!(matches!(reply, QueryReply::State(_) | QueryReply::NotOwner { .. }), "{reply:?}");
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stopped_node_is_freed_with_its_last_handle() {
    let cluster = Cluster::in_memory(1).entity::<Tally>().start().await.expect("starts");
    cluster.entity::<Tally>("t").ask(1_u64).await.expect("acknowledged");
    let hosts: Vec<_> = cluster.node().roster.hosts().iter().map(Arc::downgrade).collect();
    assert!(!hosts.is_empty());
    cluster.shutdown().await;
    drop(cluster);
    let began = Instant::now();
    while hosts.iter().any(|host| host.strong_count() > 0) {
        assert!(began.elapsed() < PATIENCE, "something keeps a replica alive");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}
