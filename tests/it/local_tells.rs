//! Tells between entities of one shard, which are delivered before their cause is committed.

use quorate::{
    Cluster, Context, Decision, Effect, Entity,
    cluster::{AskError, AskOptions, Consistency, Idempotency},
};
use quorate_net::transport::memory::Network;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, time::Duration};
use tokio::time::Instant;

const PATIENCE: Duration = Duration::from_secs(30);

/// Takes a parcel, and passes it on to the next stop. The part of its id before the colon selects the shard.
struct Stop;

#[derive(Clone, Serialize, Deserialize)]
struct Parcel {
    number: u32,
    /// The ids of the next stops.
    route: Vec<String>,
    last: Last,
}

/// The action of the last stop.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
enum Last {
    Takes,
    Rejects,
    Panics,
}

impl Entity for Stop {
    const TYPE: &'static str = "stop";
    /// How often each parcel came by.
    type State = BTreeMap<u32, u32>;
    type Command = Parcel;
    type Event = u32;
    type Reply = ();
    type Rejection = String;

    fn placement(id: &str) -> &str {
        id.split_once(':').map_or(id, |(placement, _)| placement)
    }

    fn decide(_: &Self::State, parcel: Parcel, _: &Context<'_>) -> Decision<Self> {
        let Parcel { number, mut route, last } = parcel;
        if route.is_empty() {
            assert!(last != Last::Panics, "asked to");
            return if last == Last::Rejects { Decision::reject("no") } else { Decision::accept(vec![number], ()) };
        }
        let next = route.remove(0);
        Decision::accept(vec![number], ()).with(Effect::tell::<Stop>(next, &Parcel { number, route, last }))
    }

    fn evolve(seen: &mut Self::State, number: &u32) {
        *seen.entry(*number).or_default() += 1;
    }
}

fn parcel(number: u32, route: &[&str], last: Last) -> Parcel {
    Parcel { number, route: route.iter().map(|id| (*id).to_owned()).collect(), last }
}

async fn start(nodes: usize, configure: impl Fn(&mut quorate::Config) + Send + Sync + 'static) -> Cluster {
    crate::logs();
    Cluster::in_memory(nodes).entity::<Stop>().configure(configure).start().await.expect("a cluster in memory starts")
}

async fn seen(cluster: &Cluster, id: &str) -> BTreeMap<u32, u32> {
    cluster.entity::<Stop>(id).state(Consistency::Linearizable).await.expect("a healthy cluster answers").state
}

/// Waits until each of these parcels has come by a stop, and checks that each came `times` times.
async fn wait_seen(cluster: &Cluster, id: &str, numbers: std::ops::Range<u32>, times: u32, why: &str) {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let seen = seen(cluster, id).await;
        let all = numbers.clone().map(|number| seen.get(&number).copied().unwrap_or_default()).collect::<Vec<_>>();
        assert!(all.iter().all(|count| *count <= times), "{why}: {id} has seen {all:?}");
        if all.iter().all(|count| *count == times) {
            return;
        }
        assert!(Instant::now() < deadline, "{why}: {id} has seen {all:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

async fn wait_outbox(cluster: &Cluster, count: usize, why: &str) {
    let deadline = Instant::now() + PATIENCE;
    while cluster.shards().iter().map(|shard| shard.outbox).sum::<usize>() != count {
        assert!(Instant::now() < deadline, "{why}: {:?}", cluster.shards());
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// The name of the entity's owner. A node that was cut off knows none for a moment.
async fn wait_owner(cluster: &Cluster, id: &str) -> String {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let (status, _) = cluster.inspect("stop", id, Consistency::Linearizable).await.expect("it answers");
        if let Some(owner) = cluster.members().into_iter().find(|member| Some(member.node) == status.owner) {
            return owner.name;
        }
        assert!(Instant::now() < deadline, "{id} has no owner: {:?}", cluster.shards());
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

async fn applied_index(cluster: &Cluster, id: &str) -> u64 {
    cluster.entity::<Stop>(id).state(Consistency::Linearizable).await.expect("it answers").applied_index
}

/// Runs on one thread. Another thread would commit the tells of a cluster in memory almost as fast as they are decided.
#[tokio::test]
async fn a_long_chain_takes_few_log_entries() {
    const HOPS: usize = 400;
    let cluster = start(1, |_| {}).await;
    let first = cluster.entity::<Stop>("a:0");
    first.ask(parcel(0, &[], Last::Takes)).await.expect("it is taken");
    let before = applied_index(&cluster, "a:0").await;
    first.ask(parcel(1, &["a:1"; HOPS], Last::Takes)).await.expect("it is taken");
    wait_seen(&cluster, "a:1", 1..2, HOPS as u32, "an entity that tells itself hears each of its tells").await;
    let entries = applied_index(&cluster, "a:0").await - before;
    assert!(entries < HOPS as u64 / 2, "{entries} entries for {HOPS} tells");
    wait_outbox(&cluster, 0, "nothing is left to deliver").await;
    cluster.shutdown().await;
}

/// Each parcel goes in a circle, to a stop that it has left before, and to another shard.
#[tokio::test(flavor = "multi_thread")]
async fn every_tell_takes_effect_once_while_owners_are_cut_off() {
    const ROUNDS: u32 = 5;
    const PARCELS: u32 = 40;
    const LATER: u32 = 1_000_000;
    const ROUTE: [&str; 6] = ["a:2", "a:3", "a:1", "a:3", "b:1", "a:4"];
    crate::logs();
    let network = Network::new();
    let cluster = Cluster::in_memory_over(network.clone(), 3).entity::<Stop>().start().await.expect("it starts");
    for round in 0..ROUNDS {
        let owner = wait_owner(&cluster, "a:1").await;
        let sending = (round * PARCELS..(round + 1) * PARCELS).map(|number| {
            let cluster = cluster.on_node(number as usize);
            tokio::spawn(async move { send(&cluster, number, &ROUTE).await })
        });
        let sending: Vec<_> = sending.collect();
        // Some chains have begun by now.
        wait_seen(&cluster, "a:1", round * PARCELS..round * PARCELS + 1, 2, "the first one comes round").await;
        network.isolate(&owner);
        if round % 2 == 1 {
            // Another node owns the shard when this one is taken.
            let survivor = cluster.on_node(usize::from(owner == "node-1"));
            send(&survivor, LATER + round, &[]).await;
        }
        network.heal_all();
        for sent in sending {
            sent.await.expect("it is sent");
        }
    }
    for (id, times) in [("a:1", 2), ("a:2", 1), ("a:3", 2), ("b:1", 1), ("a:4", 1)] {
        wait_seen(&cluster, id, 0..ROUNDS * PARCELS, times, "each stop on the route").await;
    }
    wait_outbox(&cluster, 0, "nothing is left to deliver").await;
    for (id, times) in [("a:1", 2), ("a:3", 2), ("a:4", 1)] {
        wait_seen(&cluster, id, 0..ROUNDS * PARCELS, times, "there are no late duplicates").await;
    }
    cluster.shutdown().await;
}

/// Sends a parcel under a key of its own until it is known to be taken.
async fn send(cluster: &Cluster, number: u32, route: &[&str]) {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let idempotency = Some(Idempotency { key: number.to_string(), fingerprint: [0; 16] });
        let options = AskOptions { idempotency, ..AskOptions::default() };
        match cluster.entity::<Stop>("a:1").ask_with(parcel(number, route, Last::Takes), options).await {
            Ok(_) => return,
            Err(AskError::Unavailable(error)) => assert!(Instant::now() < deadline, "{error}"),
            Err(other) => panic!("{other:?}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tell_that_is_rejected_is_done() {
    let cluster = start(3, |_| {}).await;
    cluster.entity::<Stop>("a:1").ask(parcel(1, &["a:2", "a:3"], Last::Rejects)).await.expect("it is taken");
    wait_seen(&cluster, "a:2", 1..2, 1, "it is passed on").await;
    wait_outbox(&cluster, 0, "the rejected tell is not kept").await;
    assert!(seen(&cluster, "a:3").await.is_empty());
    assert!(cluster.dead_letters(None, 10).await.expect("it answers").data.is_empty());
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tell_whose_receiver_fails_each_time_becomes_a_dead_letter() {
    let cluster = start(3, |config| (config.shard.refusals_max, config.shard.refusals_for) = (3, Duration::ZERO)).await;
    cluster.entity::<Stop>("a:1").ask(parcel(1, &["a:2", "a:3"], Last::Panics)).await.expect("it is taken");
    let deadline = Instant::now() + PATIENCE;
    let letter = loop {
        match cluster.dead_letters(None, 10).await.expect("it answers").data.pop() {
            Some(letter) => break letter,
            None => assert!(Instant::now() < deadline, "it is given up"),
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    };
    assert_eq!(&*letter.entity.id, "a:2");
    wait_outbox(&cluster, 0, "nothing else waits").await;
    // The receiver has recovered and accepts new tells.
    for number in 2..5 {
        cluster.entity::<Stop>("a:1").ask(parcel(number, &["a:2", "a:3"], Last::Takes)).await.expect("it is taken");
    }
    wait_seen(&cluster, "a:3", 2..5, 1, "a tell that comes while the receiver rests is not lost").await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tell_to_a_stopped_entity_waits_until_it_is_resumed() {
    let cluster = start(3, |_| {}).await;
    cluster.stop_entity("stop", "a:2", None).await.expect("it stops");
    cluster.entity::<Stop>("a:1").ask(parcel(1, &["a:2", "a:3"], Last::Takes)).await.expect("it is taken");
    wait_outbox(&cluster, 1, "it waits").await;
    cluster.resume_entity("stop", "a:2", None).await.expect("it goes on");
    wait_seen(&cluster, "a:3", 1..2, 1, "it goes on").await;
    wait_outbox(&cluster, 0, "nothing is left to deliver").await;
    cluster.shutdown().await;
}
