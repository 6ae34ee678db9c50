//! An entity that is erased and created again, or restored, gets neither the versions nor the timers of its past.

use super::nodes::{Nodes, until};
use quorate::{
    Builder, Cluster, Context, Decision, Effect, Entity,
    cluster::{AskError, AskOptions, Consistency},
};
use serde::{Deserialize, Serialize};
use std::time::Duration;

const HOUR: Duration = Duration::from_secs(3600);
const HOUR_MS: u64 = 3_600_000;

/// A list of items, with every default.
pub struct Cart;

#[derive(Serialize, Deserialize)]
pub enum Command {
    Add(String),
    /// Sets this many timers, each of which adds the item in an hour.
    AddLater(String, u16),
    Erase,
    /// Erases the cart, and adds the item in an hour.
    EraseAndAddLater(String),
}

impl Entity for Cart {
    const TYPE: &'static str = "successor_cart";
    type State = Vec<String>;
    type Command = Command;
    type Event = String;
    /// The version that `decide` has seen.
    type Reply = u64;
    type Rejection = String;

    fn decide(_: &Vec<String>, command: Command, context: &Context<'_>) -> Decision<Self> {
        let later = |name: String, item: &str| {
            Effect::schedule::<Self>(name, context.now_ms + HOUR_MS, &Command::Add(item.to_owned()))
        };
        let unchanged = Decision::reply(context.version);
        match command {
            Command::Add(item) => Decision::accept(vec![item], context.version),
            Command::AddLater(item, timers) => unchanged.with_all((0..timers).map(|n| later(n.to_string(), &item))),
            Command::Erase => unchanged.with(Effect::erase()),
            Command::EraseAndAddLater(item) => unchanged.with(later("0".into(), &item)).with(Effect::erase()),
        }
    }

    fn evolve(items: &mut Vec<String>, item: &String) {
        items.push(item.clone());
    }
}

/// Returns the version after the command.
async fn ask(cluster: &Cluster, id: &str, command: Command) -> u64 {
    cluster.entity::<Cart>(id).ask_with(command, AskOptions::default()).await.expect("it is accepted").version
}

async fn add(cluster: &Cluster, id: &str, item: &str) -> u64 {
    ask(cluster, id, Command::Add(item.to_owned())).await
}

async fn items(cluster: &Cluster, id: &str) -> Vec<String> {
    cluster.entity::<Cart>(id).state(Consistency::Linearizable).await.expect("readable").state
}

async fn is_stale(cluster: &Cluster, id: &str, version: u64) -> bool {
    let options = AskOptions { if_version: Some(version), ..AskOptions::default() };
    let answer = cluster.entity::<Cart>(id).ask_with(Command::Add("stale".into()), options).await;
    matches!(answer, Err(AskError::VersionMismatch { .. }))
}

async fn start(shards: u16) -> Cluster {
    crate::logs();
    let builder = Cluster::in_memory(1).configure(move |config| config.cluster.shards = shards);
    builder.entity::<Cart>().start().await.expect("it starts")
}

/// Erases a cart and creates it again.
pub async fn successor_has_new_versions(cluster: &Cluster) -> bool {
    let old = add(cluster, "a", "old").await;
    ask(cluster, "a", Command::Erase).await;
    add(cluster, "a", "new").await > old
}

#[tokio::test(flavor = "multi_thread")]
async fn version_does_not_repeat_after_an_erasure() {
    let cluster = start(1).await;
    let mut last = add(&cluster, "a", "first").await;
    assert_eq!(last, 1);
    for _ in 0..3 {
        let cart = cluster.entity::<Cart>("a");
        // The second command is decided before the first one is committed.
        let (erased, seen) = tokio::join!(biased; cart.ask(Command::Erase), cart.ask(Command::Add("new".into())));
        assert_eq!((erased, seen), (Ok(last), Ok(0)), "a new entity sees the version 0");
        assert!(is_stale(&cluster, "a", last).await);
        let history = cart.history(0, 10, Consistency::Linearizable).await.expect("readable");
        assert!(history.len() == 1 && history[0].sequence > last);
        last = history[0].sequence;
    }
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn erased_versions_are_known_after_a_restart() {
    let mut nodes = Nodes::start(1, Builder::entity::<Cart>).await;
    let old = add(nodes.node(0), "a", "old").await;
    ask(nodes.node(0), "a", Command::Erase).await;
    nodes.restart(0, Builder::entity::<Cart>).await;
    assert!(add(nodes.node(0), "a", "new").await > old);
    nodes.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn erased_versions_are_known_after_a_move_to_more_shards() {
    let cluster = start(1).await;
    let ids = ["a", "b", "c", "d", "e", "f"];
    let mut erased = Vec::new();
    for id in ids {
        erased.push(add(&cluster, id, "old").await);
        ask(&cluster, id, Command::Erase).await;
    }
    until("the move begins", async || cluster.grow(2).await.is_ok()).await;
    until("the move ends", async || cluster.status().shards_owned == 2 && cluster.shards().len() == 2).await;
    for (id, old) in ids.into_iter().zip(erased) {
        assert!(add(&cluster, id, "new").await > old, "{id}");
    }
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn version_does_not_repeat_after_a_restore() {
    let (cluster, restored) = (start(1).await, start(1).await);
    add(&cluster, "kept", "first").await;
    add(&cluster, "erased", "first").await;
    ask(&cluster, "erased", Command::Erase).await;
    let backup = cluster.backup().await.expect("a backup");
    restored.restore(Box::pin(backup.into_stream())).await.expect("it is restored");
    for (id, seen) in [("kept", 1), ("erased", 0), ("new", 0)] {
        let undone = add(&cluster, id, "undone").await;
        assert_eq!(restored.entity::<Cart>(id).ask(Command::Add("second".into())).await, Ok(seen), "{id}");
        assert!(is_stale(&restored, id, undone).await && is_stale(&restored, id, 1).await, "{id}");
    }
    assert_eq!(items(&restored, "kept").await, ["first", "second"]);
    tokio::join!(cluster.shutdown(), restored.shutdown());
}

#[tokio::test(flavor = "multi_thread")]
async fn erasure_cancels_only_the_earlier_timers_of_its_entity() {
    let cluster = start(1).await;
    for (id, timers) in [("a", 1500), ("ab", 1), ("b", 2)] {
        ask(&cluster, id, Command::AddLater("old".into(), timers)).await;
    }
    ask(&cluster, "a", Command::Erase).await;
    add(&cluster, "a", "new").await;
    ask(&cluster, "b", Command::EraseAndAddLater("wanted".into())).await;
    cluster.advance(2 * HOUR).await;
    assert_eq!(items(&cluster, "a").await, ["new"]);
    assert_eq!(items(&cluster, "ab").await, ["old"]);
    assert_eq!(items(&cluster, "b").await, ["wanted"]);
    cluster.shutdown().await;
}
