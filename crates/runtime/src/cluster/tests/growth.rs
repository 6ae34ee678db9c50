//! Timeouts and readiness during a resharding.

use crate::{
    catalog::Layouts,
    cluster::{
        AskOptions, Clock, Cluster,
        builder::in_memory_configs,
        tests::{Tally, start_node},
    },
    config::Config,
    replica::{Registry, observed_storage::ObservedStorage},
    request::{Consistency, Query, QueryReply, QueryRequest},
};
use parking_lot::Mutex;
use quorate_entity::{Context, Decision, Entity, EntityKey, GroupId};
use quorate_net::transport::memory::Network;
use quorate_storage::MemoryStorage;
use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::time::{Instant, timeout};

const PATIENCE: Duration = Duration::from_secs(60);

/// The ids of the brakes that are applied. Each test has its own id.
static APPLIED: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());

/// Keeps a resharding from ending: it waits while the `placement` of a stored entity panics.
struct Brake(&'static str);

impl Brake {
    async fn apply(cluster: &Cluster, id: &'static str) -> Self {
        cluster.entity::<Self>(id).ask(()).await.unwrap();
        APPLIED.lock().insert(id);
        Self(id)
    }

    fn release(self) {
        APPLIED.lock().remove(self.0);
    }
}

impl Entity for Brake {
    const TYPE: &'static str = "brake";
    type State = bool;
    type Command = ();
    type Event = bool;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &bool, (): (), _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![true], ())
    }

    fn evolve(exists: &mut bool, event: &bool) {
        *exists = *event;
    }

    fn placement(id: &str) -> &str {
        let is_applied = APPLIED.lock().contains(id);
        assert!(!is_applied, "the test holds the move back");
        id
    }
}

/// Starts a node with an empty disk, for a cluster with one shard.
async fn start(network: &Network, mut config: Config) -> Cluster {
    config.cluster.shards = 1;
    let mut registry = Registry::default();
    registry.add_entity::<Brake>();
    let storage = Arc::new(MemoryStorage::new());
    Cluster::of(vec![start_node(network, config, registry, storage, Clock::default()).await])
}

async fn until_layouts(node: &Cluster, hold: impl FnMut(&Layouts) -> bool) {
    let mut layouts = node.node().router(PATIENCE).await.unwrap().layouts();
    timeout(PATIENCE, layouts.wait_for(hold)).await.expect("the move advances").unwrap();
}

async fn begin(node: &Cluster, shards: u16) {
    node.grow(shards).await.unwrap();
    until_layouts(node, |now| now.next.is_some()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_do_not_time_out_at_a_switch_to_more_shards() {
    let cluster = start(&Network::new(), in_memory_configs(1).remove(0)).await;
    cluster.ready(PATIENCE).await.unwrap();
    let (tally, brake) = (cluster.entity::<Tally>("a"), Brake::apply(&cluster, "timeouts").await);
    tally.ask(1_u64).await.unwrap();
    let before = Instant::now();
    assert_eq!(cluster.extend_for_switch(before), before);
    begin(&cluster, 2).await;
    let after_beginning = cluster.extend_for_switch(before);
    assert!(after_beginning > before);

    brake.release();
    // From the seal on, neither the old shard nor the new ones answer at once.
    until_layouts(&cluster, |now| now.serving == 1 || now.next.is_some_and(|next| next.is_sealing)).await;
    assert!(cluster.extend_for_switch(before) > after_beginning, "a long copy must not use up the extension");
    let no_time = AskOptions { timeout: Some(Duration::ZERO), ..AskOptions::default() };
    assert_eq!(tally.ask_with(2_u64, no_time).await.unwrap().reply, 3);
    let key = EntityKey::new(Tally::TYPE, "a").unwrap();
    let query = QueryRequest { key, query: Query::State, consistency: Consistency::Linearizable };
    let read = cluster.node().router(PATIENCE).await.unwrap().query(query, Duration::ZERO).await;
    assert!(matches!(&read, Ok(QueryReply::State(stored)) if stored.version == 2), "{read:?}");
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn move_survives_two_lost_disks_if_the_first_replacement_was_ready() {
    const SHARDS: u16 = 6;
    let (network, configs, mut nodes) = (Network::new(), in_memory_configs(3), Vec::new());
    for config in &configs {
        nodes.push(start(&network, config.clone()).await);
    }
    for node in &nodes {
        node.ready(PATIENCE).await.unwrap();
    }
    nodes[0].entity::<Tally>("a").ask(7_u64).await.unwrap();
    let brake = Brake::apply(&nodes[0], "disks").await;
    begin(&nodes[0], SHARDS).await;

    for lost in [1, 2] {
        nodes[lost].shutdown().await;
        let mut config = configs[lost].clone();
        config.node.replace = true;
        nodes[lost] = start(&network, config).await;
        nodes[lost].ready(PATIENCE).await.unwrap();
        let hosts = nodes[lost].node().router(PATIENCE).await.unwrap().hosts();
        let voting = hosts.iter().filter(|host| host.group().id().layout() == Some(1) && host.group().is_voter());
        assert_eq!(voting.count(), usize::from(SHARDS), "a ready node votes in all new shards");
    }

    brake.release();
    until_layouts(&nodes[0], |now| now.serving == 1).await;
    assert_eq!(nodes[0].entity::<Tally>("a").ask(1_u64).await.unwrap(), 8);
    for node in &nodes {
        node.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn comparison_and_copy_go_on_after_the_store_has_revoked_their_pins() {
    let (network, mut stores, mut nodes) = (Network::new(), Vec::new(), Vec::new());
    for mut config in in_memory_configs(2) {
        (config.cluster.shards, config.shard.audit_interval) = (1, Duration::from_millis(5));
        let store = ObservedStorage::new();
        nodes.push(start_node(&network, config, Registry::default(), store.clone(), Clock::default()).await);
        stores.push(store);
    }
    let revoke_pins = |revokes| stores.iter().for_each(|store| store.revokes_pins.store(revokes, Ordering::Relaxed));
    let cluster = Cluster::of(nodes);
    cluster.ready(PATIENCE).await.unwrap();
    cluster.entity::<Tally>("a").ask(7_u64).await.unwrap();
    let host = cluster.node().router(PATIENCE).await.unwrap().host(GroupId(0)).unwrap();
    let has_failed = || crate::comparison::Scans::of(&host).last().map(|last| last.has_failed);

    revoke_pins(true);
    until("a scan fails", async || has_failed() == Some(true)).await;
    revoke_pins(false);
    until("it is repeated", async || has_failed() == Some(false)).await;
    assert!(cluster.replicas().await.iter().all(|replica| replica.bar.is_none() && replica.differs_from.is_empty()));

    revoke_pins(true);
    begin(&cluster, 2).await;
    let problems = async || cluster.growth().await.unwrap().moving.unwrap().problems.concat();
    until("the copy waits", async || problems().await.contains("the pin is revoked")).await;
    revoke_pins(false);
    until_layouts(&cluster, |now| now.serving == 1).await;
    assert_eq!(cluster.entity::<Tally>("a").ask(1_u64).await.unwrap(), 8);
    cluster.shutdown().await;
}

async fn until(reason: &str, holds: impl AsyncFn() -> bool) {
    let wait = async {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    timeout(PATIENCE, wait).await.expect(reason);
}
