//! The library as an app uses it: the prelude, apps, `ask_once`, errors, start and stop.

mod routes;
mod shop;
mod traps;

use quorate::{
    cluster::{Network, StartError},
    entity::ShardId,
    prelude::*,
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, HashMap},
    time::Duration,
};
use tokio::{sync::mpsc, time::timeout};

const PATIENCE: Duration = Duration::from_secs(30);

/// A sum. Its type has the name of one of the shop's.
struct Tally;

#[derive(Serialize, Deserialize)]
enum Command {
    Add(u64),
    AddAll(HashMap<String, u64>),
    /// It has no JSON form.
    AddCells(BTreeMap<(u8, u8), u64>),
    AddLater(u64),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, thiserror::Error)]
#[error("adding 0 changes nothing")]
struct Zero;

impl Entity for Tally {
    const TYPE: &'static str = "order";
    type State = u64;
    type Command = Command;
    type Event = u64;
    type Reply = u64;
    type Rejection = Zero;

    fn decide(sum: &u64, command: Command, _: &Context<'_>) -> Decision<Self> {
        let add = match command {
            Command::Add(add) => add,
            Command::AddAll(all) => all.values().sum(),
            Command::AddCells(all) => all.values().sum(),
            Command::AddLater(add) => return Decision::reply(*sum).with(Effect::task("add", "later", add)),
        };
        if add == 0 { Decision::reject(Zero) } else { Decision::accept(vec![add], sum + add) }
    }

    fn evolve(sum: &mut u64, add: &u64) {
        *sum += add;
    }
}

async fn start(builder: Builder) -> Cluster {
    crate::logs();
    builder.entity::<Tally>().start().await.expect("it starts")
}

#[tokio::test]
async fn ask_once_repeats_the_first_answer_and_refuses_another_command() {
    let cluster = start(Cluster::in_memory(1)).await;
    let tally = cluster.entity::<Tally>("t");
    for _ in 0..2 {
        assert_eq!(tally.ask_once("add", Command::Add(1)).await, Ok(1));
        // Each map has an order of its own.
        let all = (0..50).map(|number| (number.to_string(), 2)).collect();
        assert_eq!(tally.ask_once("all", Command::AddAll(all)).await, Ok(101));
        assert_eq!(tally.ask_once("cells", Command::AddCells([((0, 0), 3)].into())).await, Ok(104));
    }
    assert_eq!(tally.ask_once("add", Command::Add(2)).await, Err(AskError::IdempotencyKeyReused));
    let other_cells = Command::AddCells([((0, 1), 3)].into());
    assert_eq!(tally.ask_once("cells", other_cells).await, Err(AskError::IdempotencyKeyReused));
    let without_key = tally.ask_once("", Command::Add(1)).await;
    assert!(matches!(without_key, Err(AskError::Unavailable(Unavailable::Invalid { .. }))), "{without_key:?}");
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ask_once_repeats_while_the_outcome_is_unknown() {
    let network = Network::new();
    let short = |config: &mut Config| config.shard.command_timeout = Duration::from_secs(1);
    let cluster = start(Cluster::in_memory_over(network.clone(), 3).configure(short)).await;
    assert_eq!(cluster.entity::<Tally>("t").ask_once("first", Command::Add(1)).await, Ok(1));
    let owner = cluster.inspect(Tally::TYPE, "t", Consistency::Linearizable).await.expect("readable").0.owner;
    let caller =
        (0..3).map(|node| cluster.on_node(node)).find(|node| node.status().node != owner).expect("three nodes");
    let tally = caller.entity::<Tally>("t");
    assert_eq!(tally.ask_once("first", Command::Add(1)).await, Ok(1));

    // The caller's commands arrive, and all answers are lost.
    for other in cluster.members().iter().filter(|member| member.name != caller.name()) {
        network.cut(&other.name, caller.name());
    }
    let brief = AskOptions { timeout: Some(Duration::from_millis(2500)), ..AskOptions::default() };
    let gives_up = tally.ask_once_with("second", Command::Add(10), brief);
    let heals = async {
        let error = gives_up.await.expect_err("no answer");
        assert!(error.is_outcome_unknown(), "later attempts that reach nobody do not hide it: {error}");
        network.heal_all();
    };
    let (reply, ()) = tokio::join!(tally.ask_once("second", Command::Add(10)), heals);
    assert_eq!(reply, Ok(11));
    assert_eq!(tally.state(Consistency::Linearizable).await.expect("readable").state, 11);
    cluster.shutdown().await;
}

#[test]
fn errors_say_whether_a_retry_can_help() {
    let shard = ShardId(1);
    let verdict = |error: AskError<Zero>| (error.is_retryable(), error.is_outcome_unknown());
    assert_eq!(verdict(Unavailable::NoQuorum { shard }.into()), (true, false));
    assert_eq!(verdict(Unavailable::OutcomeUnknown { shard }.into()), (true, true));
    assert_eq!(verdict(Unavailable::Invalid { detail: String::new() }.into()), (false, false));
    assert_eq!(verdict(AskError::Rejected(Zero)), (false, false));
    assert_eq!(verdict(AskError::IdempotencyKeyReused), (false, false));
    assert_eq!(AskError::Rejected(Zero).to_string(), "rejected: adding 0 changes nothing");
}

#[tokio::test(flavor = "multi_thread")]
async fn start_can_be_spawned_and_shutdown_releases_the_directory() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut handles = Vec::new();
    for sum in 1..=3 {
        let started = tokio::spawn(Cluster::single_node(dir.path()).entity::<Tally>().start());
        let cluster = started.await.expect("no panic").expect("the directory is free");
        let tally = cluster.entity::<Tally>("t");
        assert_eq!(tally.ask(Command::Add(1)).await, Ok(sum));
        // Either call returns only when the node has stopped.
        let first = tokio::spawn({
            let cluster = cluster.clone();
            async move { cluster.shutdown().await }
        });
        cluster.draining().await;
        cluster.shutdown().await;
        assert_eq!(tally.ask(Command::Add(1)).await, Err(Unavailable::ShuttingDown.into()));
        assert_eq!(cluster.status().name, "node-1");
        handles.push((cluster, tally, first));
    }
}

#[tokio::test]
async fn services_and_handlers_of_an_app_get_the_same_cluster_type() {
    async fn add(cluster: Cluster, context: TaskContext, add: u64) -> Result<u64, TaskError> {
        let added = cluster.entity::<Tally>("sum").ask_once(context.idempotency_key, Command::Add(add)).await;
        added.map_err(|error| TaskError::Retry(error.to_string()))
    }
    let (handles, mut received) = mpsc::channel::<Cluster>(1);
    let app = quorate::app(move |builder| {
        builder.task_handler_with_cluster("add", add).service(move |cluster| {
            let handles = handles.clone();
            async move { drop(handles.send(cluster).await) }
        })
    });
    let started = start(Cluster::in_memory(1).app(app)).await;
    let cluster = timeout(PATIENCE, received.recv()).await.expect("the service runs").expect("a handle");
    cluster.entity::<Tally>("t").ask(Command::AddLater(7)).await.expect("accepted");
    assert_eq!(cluster.entity::<Tally>("sum").changed(0, PATIENCE).await.expect("readable").state, 7);
    started.shutdown().await;
}

#[tokio::test]
async fn shop_uses_the_configuration_that_the_node_starts_with() {
    let without_key = |config: &mut Config| config.gateway.kind = quorate::shop::gateway::Kind::Http;
    let started = Cluster::in_memory(1).app(Shop::new()).configure(without_key).start().await;
    assert!(matches!(started, Err(StartError::Config(why)) if why.contains("gateway.")));
}

#[test]
fn missing_configuration_file_is_named() {
    let error = Config::from_file_and_env("absent.toml").expect_err("no such file");
    assert!(error.to_string().contains("absent.toml"), "{error}");
}

/// The signals go to this whole process, which would end.
#[tokio::test]
async fn serving_program_survives_the_signals_for_a_reload() {
    use rustix::process::{Signal, getpid, kill_process};
    let cluster = Cluster::in_memory(1).start().await.unwrap();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = quorate_client::node::Client::new(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
    let node = cluster.clone();
    let server = tokio::spawn(async move { node.serve_on(listener, axum::Router::new()).await });
    assert_eq!(client.get("/readyz").await.unwrap().status, 200);
    for signal in [Signal::HUP, Signal::USR1, Signal::USR2] {
        kill_process(getpid(), signal).unwrap();
        assert_eq!(client.get("/readyz").await.unwrap().status, 200);
    }
    drop(client);
    cluster.shutdown().await;
    timeout(PATIENCE, server).await.unwrap().unwrap().unwrap();
}
