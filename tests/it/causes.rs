//! BOUNDED-CAUSES: the effects of one command are bounded, do not delay other commands, and can be stopped.

use crate::entities::{Command as Count, Counter, wait_value};
use quorate::{Cluster, Context, Decision, Effect, Entity};
use quorate_net::transport::memory::Network;
use quorate_runtime::{
    cluster::{AskError, Consistency, DeadLetterStatus, Unavailable},
    replica as shard,
};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::time::Instant;

const PATIENCE: Duration = Duration::from_secs(30);

/// Forwards messages to other entities or to itself.
struct Gossip;

#[derive(Clone, Serialize, Deserialize)]
enum Word {
    /// The entity sends this to itself twice.
    Double,
    /// The entity and the named one pass this back and forth.
    Pass(String),
    /// Repeats after this many milliseconds.
    Again(u64),
    /// Sends `count` messages to the entity `to`. A `#` in its id is the number of the message.
    Send {
        count: u32,
        to: String,
        word: Box<Word>,
    },
    /// Sends a message to the named entity and to a counter.
    Answer(String),
    Heard,
    /// Sends the named entity a message that it answers, and tells a counter.
    Ask(String),
    /// Sends this to two of eight entities.
    Spread,
}

impl Entity for Gossip {
    const TYPE: &'static str = "gossip";
    type State = u64;
    type Command = Word;
    type Event = ();
    type Reply = ();
    type Rejection = String;

    fn decide(_: &u64, word: Word, context: &Context<'_>) -> Decision<Self> {
        let tell = |id: &str, word: &Word| Effect::tell::<Gossip>(id, word);
        let effects = match &word {
            Word::Double => vec![tell(context.id, &word), tell(context.id, &word)],
            Word::Pass(to) => vec![tell(to, &Word::Pass(context.id.to_owned()))],
            Word::Again(after_ms) => {
                vec![Effect::schedule::<Gossip>("again", context.now_ms + after_ms, &word)]
            }
            Word::Send { count, to, word } => {
                (0..*count).map(|n| tell(&to.replace('#', &n.to_string()), word)).collect()
            }
            Word::Answer(to) => vec![tell(to, &Word::Heard), Effect::tell::<Counter>("heard", &Count::Add(1))],
            Word::Heard => Vec::new(),
            Word::Ask(to) => {
                let answer = Word::Send { count: 1, to: context.id.to_owned(), word: Box::new(Word::Heard) };
                vec![tell(to, &answer), Effect::tell::<Counter>("heard", &Count::Add(1))]
            }
            Word::Spread => (0..2).map(|n| tell(&format!("s{}", (context.version + n) % 8), &word)).collect(),
        };
        Decision::accept(vec![()], ()).with_all(effects)
    }

    fn evolve(heard: &mut u64, (): &()) {
        *heard += 1;
    }
}

async fn start(nodes: usize, limit: impl Fn(&mut shard::Options) + Send + Sync + 'static) -> Cluster {
    crate::logs();
    let builder = Cluster::in_memory(nodes).entity::<Gossip>().entity::<Counter>();
    builder.configure(move |config| limit(&mut config.shard)).start().await.expect("a cluster in memory starts")
}

async fn heard(cluster: &Cluster, id: &str) -> u64 {
    cluster.entity::<Gossip>(id).state(Consistency::Linearizable).await.expect("a healthy cluster answers").state
}

/// Waits until an entity has received `count` messages.
async fn wait_heard(cluster: &Cluster, id: &str, count: u64, why: &str) {
    let (gossip, deadline) = (cluster.entity::<Gossip>(id), Instant::now() + PATIENCE);
    let mut version = 0;
    while version < count {
        version = gossip.changed(version, Duration::from_secs(5)).await.expect(why).version;
        assert!(Instant::now() < deadline, "{why}: {version} instead of {count}");
    }
}

async fn wait_letter(cluster: &Cluster, why: &str) -> DeadLetterStatus {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let mut letters = cluster.dead_letters(None, 100).await.expect("a healthy cluster answers").data;
        match letters.pop() {
            Some(letter) if letters.is_empty() => return letter,
            Some(_) => panic!("{why}: more than one letter"),
            None => assert!(Instant::now() < deadline, "{why}"),
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

fn outbox(cluster: &Cluster) -> usize {
    cluster.shards().iter().map(|shard| shard.outbox).max().unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_entity_that_sends_two_tells_for_each_fills_a_bounded_part_and_others_go_on() {
    const LIMIT: usize = 300;
    let cluster = start(1, |shard| shard.outbox_per_cause = LIMIT).await;
    cluster.entity::<Gossip>("flood").ask(Word::Double).await.expect("a healthy cluster takes it");
    let deadline = Instant::now() + PATIENCE;
    while outbox(&cluster) < LIMIT {
        assert!(Instant::now() < deadline, "the flood grows up to its limit");
        tokio::task::yield_now().await;
    }
    // With four shards, some of these entities share the flooded shard and some do not.
    for round in 1..=20 {
        for id in 0..8 {
            let tell = Count::AddTo { id: format!("to-{id}"), amount: 1 };
            cluster.entity::<Counter>(format!("from-{id}")).ask(tell).await.expect("clients are served");
        }
        for id in 0..8 {
            wait_value(&cluster, &format!("to-{id}"), round, "tells of others are delivered").await;
        }
        // Deliveries are recorded with a short delay.
        assert!(outbox(&cluster) < LIMIT + 200, "{}", outbox(&cluster));
    }
    cluster.entity::<Gossip>("flood").ask(Word::Heard).await.expect("it takes what leads to nothing");
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chain_of_tells_without_end_ends_in_a_dead_letter() {
    let cluster = start(1, |shard| shard.chain_max = 20).await;
    cluster.entity::<Gossip>("ping").ask(Word::Pass("pong".into())).await.expect("a healthy cluster takes it");
    let letter = wait_letter(&cluster, "the chain has an end").await;
    assert!(letter.error.contains("20 effects in a row"), "{}", letter.error);
    assert_eq!(heard(&cluster, "ping").await + heard(&cluster, "pong").await, 1 + 20);

    // A retry starts a new chain.
    cluster.retry_dead_letter(letter.id, None).await.expect("it is there");
    wait_heard(&cluster, "ping", 21, "it goes on").await;
    wait_letter(&cluster, "and ends again").await;
    assert_eq!(heard(&cluster, "ping").await + heard(&cluster, "pong").await, 1 + 20 + 20);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn timers_that_are_due_at_once_are_a_chain_and_others_may_go_on_for_ever() {
    let cluster = start(1, |shard| shard.chain_max = 5).await;
    cluster.entity::<Gossip>("slow").ask(Word::Again(100)).await.expect("a healthy cluster takes it");
    cluster.entity::<Gossip>("hasty").ask(Word::Again(0)).await.expect("a healthy cluster takes it");
    let letter = wait_letter(&cluster, "the chain has an end").await;
    assert_eq!(&*letter.entity.id, "hasty");
    assert_eq!(heard(&cluster, "hasty").await, 1 + 5);
    wait_heard(&cluster, "slow", 8, "what waits for its time is no chain").await;
    wait_letter(&cluster, "there is still one").await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_shards_that_are_full_of_tells_for_each_other_drain() {
    const COUNT: u32 = 100;
    let cluster = start(1, |shard| shard.outbox_per_cause = 40).await;
    let mut ids = Vec::new();
    for id in 0.. {
        let (status, _) = cluster.inspect("gossip", &format!("g{id}"), Consistency::Local).await.expect("a replica");
        if ids.iter().all(|(_, shard)| *shard != status.shard) {
            ids.push((format!("g{id}"), status.shard));
        }
        if ids.len() == 2 {
            break;
        }
    }
    let (a, b) = (&ids[0].0, &ids[1].0);
    for (from, to) in [(a, b), (b, a)] {
        // Each of them answers, and tells a third one.
        let word = Word::Send { count: COUNT, to: to.clone(), word: Box::new(Word::Answer(from.clone())) };
        cluster.entity::<Gossip>(from).ask(word).await.expect("a healthy cluster takes it");
    }
    for id in [a, b] {
        wait_heard(&cluster, id, 1 + 2 * u64::from(COUNT), "all words and all answers arrive").await;
    }
    wait_value(&cluster, "heard", 2 * i64::from(COUNT), "and so does what the third one is told").await;
    cluster.shutdown().await;
}

/// One shard, with a low limit.
async fn start_small() -> Cluster {
    crate::logs();
    let builder = Cluster::in_memory(1).entity::<Gossip>().entity::<Counter>().configure(|config| {
        (config.cluster.shards, config.shard.outbox_per_cause, config.shard.tells_in_flight) = (1, 40, 64);
    });
    builder.start().await.expect("a cluster in memory starts")
}

#[tokio::test(flavor = "multi_thread")]
async fn more_tells_than_the_limit_arrive_although_each_causes_several() {
    let cluster = start_small().await;
    let send = |count, to: &str, word| Word::Send { count, to: to.to_owned(), word: Box::new(word) };
    let answer = || Word::Answer("a".into());
    let cases = [
        ("to one entity", send(100, "b", answer())),
        ("to many entities", send(100, "b#", answer())),
        ("to the sender itself", send(100, "a", answer())),
        ("with later tells of the pair behind them", send(100, "b", Word::Ask("a".into()))),
        ("in two steps", send(10, "b#", send(10, "c#", answer()))),
        ("later in a chain", send(1, "b", send(100, "c", answer()))),
    ];
    for (round, (case, word)) in (1..).zip(cases) {
        cluster.entity::<Gossip>("a").ask(word).await.expect("a healthy cluster takes it");
        wait_value(&cluster, "heard", round * 100, case).await;
    }
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_flood_among_many_entities_stops_near_twice_the_limit() {
    let cluster = start_small().await;
    cluster.entity::<Gossip>("s0").ask(Word::Spread).await.expect("a healthy cluster takes it");
    let deadline = Instant::now() + PATIENCE;
    while outbox(&cluster) < 40 {
        assert!(Instant::now() < deadline, "the flood grows up to its limit");
        tokio::task::yield_now().await;
    }
    for round in 1..=50 {
        let tell = Count::AddTo { id: "to".into(), amount: 1 };
        cluster.entity::<Counter>("from").ask(tell).await.expect("clients are served");
        wait_value(&cluster, "to", round, "tells of others are delivered").await;
        assert!(outbox(&cluster) < 120, "{}", outbox(&cluster));
    }
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_entity_takes_nothing_whoever_owns_it_until_it_is_resumed() {
    crate::logs();
    let network = Network::new();
    let cluster = Cluster::in_memory_over(network.clone(), 3).entity::<Counter>().start().await.expect("it starts");
    cluster.entity::<Counter>("c").ask(Count::Add(1)).await.expect("a healthy cluster takes it");
    cluster.stop_entity("counter", "c", None).await.expect("it stops");
    let is_stopped = |error: &AskError<String>| matches!(error, AskError::Unavailable(Unavailable::Stopped { .. }));
    let refused = cluster.entity::<Counter>("c").ask(Count::Add(1)).await.expect_err("refused");
    assert!(is_stopped(&refused), "{refused:?}");
    let tell = Count::AddTo { id: "c".into(), amount: 10 };
    cluster.entity::<Counter>("other").ask(tell).await.expect("others go on");

    let (status, _) = cluster.inspect("counter", "c", Consistency::Linearizable).await.expect("it can be read");
    assert!(status.stopped);
    let owner = cluster.members().into_iter().find(|member| Some(member.node) == status.owner).expect("a member");
    network.isolate(&owner.name);
    let survivor = cluster.on_node(usize::from(owner.name == "node-1"));
    let deadline = Instant::now() + PATIENCE;
    let refused = loop {
        match survivor.entity::<Counter>("c").ask(Count::Add(1)).await.expect_err("refused") {
            AskError::Unavailable(Unavailable::NoQuorum { .. } | Unavailable::OutcomeUnknown { .. }) => {
                assert!(Instant::now() < deadline, "another owner answers");
            }
            error => break error,
        }
    };
    assert!(is_stopped(&refused), "{refused:?}");
    network.heal_all();
    survivor.resume_entity("counter", "c", None).await.expect("it goes on");
    wait_value(&survivor, "c", 11, "what it was told waited").await;
    cluster.shutdown().await;
}
