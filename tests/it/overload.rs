//! A program's own entities under overload.

use futures::future::join_all;
use quorate::{
    Cluster, Context, Decision, Entity,
    cluster::{AskError, AskOptions, Consistency, Unavailable},
};
use quorate_net::transport::memory::Network;
use serde::{Deserialize, Serialize};
use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

const NODES: [&str; 3] = ["node-1", "node-2", "node-3"];
const PATIENCE: Duration = Duration::from_secs(60);
/// Only one test blocks its entity.
static HAS_BLOCKED: AtomicBool = AtomicBool::new(false);
static MAY_GO_ON: AtomicBool = AtomicBool::new(false);

struct Counter;

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
enum Command {
    Count,
    Block,
}

#[derive(Debug, Clone, Serialize, Deserialize, thiserror::Error)]
enum Never {}

impl Entity for Counter {
    const TYPE: &'static str = "counter";
    type State = u64;
    type Command = Command;
    type Event = ();
    type Reply = u64;
    type Rejection = Never;

    fn decide(count: &u64, command: Command, _: &Context<'_>) -> Decision<Self> {
        if matches!(command, Command::Count) {
            return Decision::accept(vec![()], count + 1);
        }
        HAS_BLOCKED.store(true, Ordering::SeqCst);
        while !MAY_GO_ON.load(Ordering::SeqCst) {
            std::thread::sleep(Duration::from_millis(5));
        }
        Decision::reply(*count)
    }

    fn evolve(count: &mut u64, (): &()) {
        *count += 1;
    }
}

async fn ask(cluster: &Cluster, command: Command, timeout: Duration) -> Result<u64, AskError<Never>> {
    let options = AskOptions { timeout: Some(timeout), ..AskOptions::default() };
    Ok(cluster.entity::<Counter>("one").ask_with(command, options).await?.reply)
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_commands_change_nothing_and_a_burst_is_served_whole() {
    let network = Network::new();
    let builder = Cluster::in_memory_over(network.clone(), 3).configure(|config| config.shard.pack_count = 16);
    let cluster = builder.entity::<Counter>().start().await.expect("it starts");
    for from in NODES {
        for to in NODES {
            network.delay(from, to, Duration::from_millis(15));
        }
    }
    let burst = join_all((0..700).map(|_| ask(&cluster, Command::Count, PATIENCE))).await;
    assert!(burst.iter().all(Result::is_ok));

    let has_refused = AtomicBool::new(false);
    let client = async |_| {
        let mut counted = 0;
        while !has_refused.load(Ordering::SeqCst) && counted < 20 {
            match ask(&cluster, Command::Count, PATIENCE).await {
                Ok(_) => counted += 1,
                Err(AskError::Unavailable(Unavailable::Overloaded { .. })) => has_refused.store(true, Ordering::SeqCst),
                Err(other) => panic!("{other}"),
            }
        }
        counted
    };
    let counted: u64 = join_all((0..900).map(client)).await.iter().sum();
    assert!(has_refused.load(Ordering::SeqCst));
    let found = cluster.entity::<Counter>("one").state(Consistency::Linearizable).await.expect("it is read");
    assert_eq!(found.state, 700 + counted);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn owner_drops_a_command_whose_time_is_up() {
    let cluster = Cluster::in_memory(3).entity::<Counter>().start().await.expect("it starts");
    let leave = async {
        crate::support::harness::wait_until("it blocks", PATIENCE, || async { HAS_BLOCKED.load(Ordering::SeqCst) })
            .await;
        let nodes = [0, 1, 2].map(|index| cluster.on_node(index));
        let left = join_all(nodes.iter().map(|node| ask(node, Command::Count, Duration::from_secs(1)))).await;
        // The owner counts the time from the arrival of a command. This one lets that much more time pass.
        let mut owner = &cluster;
        for node in &nodes {
            owner = if node.owns("one").await { node } else { owner };
        }
        let last = ask(owner, Command::Count, Duration::from_secs(1)).await;
        MAY_GO_ON.store(true, Ordering::SeqCst);
        assert!(left.iter().chain([&last]).all(Result::is_err));
    };
    let (blocked, ()) = tokio::join!(ask(&cluster, Command::Block, PATIENCE), leave);
    blocked.expect("it goes on");
    assert_eq!(ask(&cluster, Command::Count, PATIENCE).await.expect("it counts"), 1);
    cluster.shutdown().await;
}
