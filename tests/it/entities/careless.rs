//! Careless programs: they drop their nodes, and pass extreme values.

use super::{
    Command, Counter,
    nodes::{PATIENCE, until},
};
use quorate::prelude::*;
use quorate_entity::codec::LEVELS_MAX;
use serde::{Deserialize, Serialize};
use std::{
    collections::{HashMap, HashSet},
    net::{TcpListener, UdpSocket},
    path::Path,
    time::Duration,
};

/// Keeps the last value.
struct Keep<T>(std::marker::PhantomData<T>);

trait Value: Serialize + serde::de::DeserializeOwned + Clone + Default + Send + Sync + 'static {}

impl<T: Serialize + serde::de::DeserializeOwned + Clone + Default + Send + Sync + 'static> Value for T {}

impl<T: Value> Entity for Keep<T> {
    const TYPE: &'static str = "keep";
    type State = T;
    type Command = T;
    type Event = T;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &T, value: T, _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![value], ())
    }

    fn evolve(state: &mut T, value: &T) {
        state.clone_from(value);
    }
}

/// Its state gains or loses a level with each command.
struct Page;

#[derive(Default, Clone, Serialize, Deserialize)]
struct Revision {
    before: Option<Box<Revision>>,
}

impl Entity for Page {
    const TYPE: &'static str = "page";
    type State = Revision;
    type Command = bool;
    type Event = bool;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &Revision, grows: bool, _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![grows], ())
    }

    fn evolve(page: &mut Revision, grows: &bool) {
        *page = match grows {
            true => Revision { before: Some(Box::new(std::mem::take(page))) },
            false => *page.before.take().unwrap_or_default(),
        };
    }
}

/// An address whose port is free for links and for gossip.
fn free_address() -> String {
    let free = |_| TcpListener::bind("127.0.0.1:0").ok()?.local_addr().ok().filter(|at| UdpSocket::bind(at).is_ok());
    (0..100).find_map(free).expect("a free port").to_string()
}

fn networked(dir: &Path, address: &str) -> Builder {
    let mut config = Config::for_node("alone", dir);
    (config.node.listen, config.node.http) = (address.to_owned(), "127.0.0.1:0".into());
    (config.node.seeds, config.cluster.shards) = (vec![address.to_owned()], 1);
    Cluster::builder(config).entity::<Counter>()
}

/// Starts a node as soon as its directory and its ports are free, and adds 1.
async fn start_and_add(dir: &Path, address: &str) -> (Cluster, i64) {
    let mut started = None;
    until("the directory and the ports", async || {
        started = networked(dir, address).start().await.inspect_err(|why| println!("{why}")).ok();
        started.is_some()
    })
    .await;
    let cluster = started.expect("it has started");
    cluster.ready(PATIENCE).await.expect("it is ready");
    let value = cluster.entity::<Counter>("a").ask(Command::Add(1)).await.expect("it adds");
    (cluster, value)
}

async fn assert_key_tells_apart<T: Value>(make: impl Fn() -> T, other: T) {
    let cluster = Cluster::in_memory(1).entity::<Keep<T>>().start().await.expect("it starts");
    let keep = cluster.entity::<Keep<T>>("a");
    for _ in 0..4 {
        keep.ask_once("key", make()).await.expect("an equal command is a repetition");
    }
    assert!(matches!(keep.ask_once("key", other).await, Err(AskError::IdempotencyKeyReused)));
    cluster.shutdown().await;
}

#[test]
fn dropped_start_handle_or_runtime_frees_the_directory_and_the_ports() {
    let (dir, address) = (tempfile::tempdir().expect("a directory"), free_address());
    let runtime = || tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    let outlives_its_runtime = runtime().expect("a runtime").block_on(async {
        for micros in [0, 1_000, 20_000] {
            _ = tokio::time::timeout(Duration::from_micros(micros), networked(dir.path(), &address).start()).await;
        }
        let counter = start_and_add(dir.path(), &address).await.0.entity::<Counter>("a");
        assert_eq!(counter.ask(Command::Add(1)).await.expect("an address keeps its node running"), 2);
        drop(counter);
        start_and_add(dir.path(), &address).await.0
    });
    runtime().expect("a runtime").block_on(async {
        let (cluster, value) = start_and_add(dir.path(), &address).await;
        assert_eq!(value, 4);
        cluster.shutdown().await;
    });
    drop(outlives_its_runtime);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn extreme_values_are_refused_or_mean_no_limit() {
    assert!(Cluster::in_memory(usize::MAX).start().await.is_err());
    let zero = Cluster::in_memory(1).configure(|config| config.cluster.shards = 0).start().await;
    assert!(zero.is_err_and(|why| why.to_string().contains("cluster.shards")));

    let unlimited = |config: &mut Config| {
        (config.shard.command_timeout, config.shard.checkpoint_interval) = (Duration::MAX, Duration::MAX);
        (config.shard.entries_in_flight, config.shard.pack_count) = (usize::MAX, usize::MAX);
    };
    let cluster = Cluster::in_memory(1).entity::<Counter>().configure(unlimited).start().await.expect("it starts");
    let (counter, options) = (cluster.entity::<Counter>("a"), AskOptions::default());
    let patient = AskOptions { timeout: Some(Duration::MAX), ..AskOptions::default() };
    cluster.ready(Duration::MAX).await.expect("it is ready");
    counter.ask_with(Command::Add(1), patient.clone()).await.expect("it adds");
    counter.ask_once_with("key", Command::Add(1), patient).await.expect("it adds");
    counter.ask_and_settle(Command::Add(1), options, "counter", Duration::MAX).await.expect("it adds");
    assert_eq!(counter.changed(0, Duration::MAX).await.expect("it has changed").version, 3);
    assert_eq!(counter.new_events(0, usize::MAX, Duration::MAX).await.expect("it has events").len(), 3);
    assert!(counter.history(u64::MAX, usize::MAX, Consistency::Local).await.expect("it is read").is_empty());
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ask_and_settle_waits_without_a_key() {
    let cluster = super::cluster(3).await;
    for amount in 1..=20 {
        let (from, to) = (cluster.entity::<Counter>("from"), cluster.entity::<Counter>(format!("to-{amount}")));
        let send = Command::AddTo { id: to.id().to_owned(), amount };
        let settling = from.ask_and_settle(send, AskOptions::default(), "counter", PATIENCE).await.expect("it sends");
        assert!(settling.events.is_some());
        assert_eq!(to.state(Consistency::Linearizable).await.expect("it is read").state.value(), amount);
    }
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ask_once_and_settle_takes_effect_once_and_waits_each_time() {
    let cluster = super::cluster(3).await;
    let (from, to) = (cluster.entity::<Counter>("from"), cluster.entity::<Counter>("to"));
    for is_repeated in [false, true] {
        let send = Command::AddTo { id: "to".into(), amount: 7 };
        let settling = from.ask_once_and_settle("key", send, "counter", PATIENCE).await.expect("it sends");
        assert_eq!((settling.answer.replayed, settling.events.is_some()), (is_repeated, true));
        assert_eq!(to.state(Consistency::Linearizable).await.expect("it is read").state.value(), 7);
    }
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn state_that_nests_too_deeply_is_refused_and_its_entity_goes_on() {
    let mut nodes = super::nodes::Nodes::start(1, |builder| builder.entity::<Page>()).await;
    let (page, mut edits) = (nodes.node(0).entity::<Page>("a"), 0);
    let why = loop {
        match page.ask(true).await {
            Ok(()) => edits += 1,
            Err(why) => break why.to_string(),
        }
        assert!(edits <= u64::from(LEVELS_MAX));
    };
    assert!(edits > 100 && why.contains("page/a") && why.contains("levels"), "after {edits}: {why}");
    nodes.checkpointed(page.state(Consistency::Linearizable).await.expect("it is read").applied_index).await;

    nodes.restart(0, |builder| builder.entity::<Page>()).await;
    let page = nodes.node(0).entity::<Page>("a");
    assert_eq!(page.state(Consistency::Linearizable).await.expect("it is read").version, edits);
    page.ask(false).await.expect("it shrinks");
    page.ask(true).await.expect("it grows again");
    nodes.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idempotency_key_takes_equal_commands_and_refuses_others() {
    let cells = |value| (0..20).map(|n| ((n, n), value)).collect::<HashMap<(u8, u8), u8>>();
    assert_key_tells_apart(|| cells(1), cells(2)).await;
    assert_key_tells_apart(|| (0..20).collect::<HashSet<u8>>(), (1..21).collect()).await;
    assert_key_tells_apart(|| vec![1, 2], vec![2, 1]).await;
    assert_key_tells_apart(|| f64::INFINITY, f64::NEG_INFINITY).await;
    assert_key_tells_apart(|| f64::NAN, f64::INFINITY).await;
    assert_key_tells_apart(|| u128::MAX, u128::MAX - 1).await;
}
