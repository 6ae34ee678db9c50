//! Many entities share the workers of one shard. These tests have one thread, and so one worker.

use futures::future::join_all;
use quorate::{
    Cluster, Context, Decision, Entity,
    cluster::{AskError, Unavailable},
};
use serde::{Deserialize, Serialize};
use std::sync::atomic::{AtomicU64, Ordering};

/// Replies with the number of its commands, and with the place of this one among those of all entities.
struct Counter;

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
enum Command {
    Count,
    Read,
    PanicInEvolve,
}

#[derive(Debug, Clone, Serialize, Deserialize, thiserror::Error)]
enum Never {}

impl Entity for Counter {
    const TYPE: &'static str = "counter";
    type State = u64;
    type Command = Command;
    type Event = Command;
    type Reply = (u64, u64);
    type Rejection = Never;

    fn placement(_id: &str) -> &str {
        "one shard"
    }

    fn decide(count: &u64, command: Command, _: &Context<'_>) -> Decision<Self> {
        static DECISIONS: AtomicU64 = AtomicU64::new(0);
        if matches!(command, Command::Read) {
            return Decision::reply((*count, 0));
        }
        Decision::accept(vec![command], (count + 1, DECISIONS.fetch_add(1, Ordering::Relaxed)))
    }

    fn evolve(count: &mut u64, event: &Command) {
        *count += 1;
        assert!(matches!(event, Command::Count), "the test asked for this panic");
    }
}

async fn start(active_entities: usize) -> Cluster {
    let builder = Cluster::in_memory(1).configure(move |config| config.shard.active_entities = active_entities);
    let cluster = builder.entity::<Counter>().start().await.expect("it starts");
    // Commands that find no owner are repeated, and would lose their order.
    count(&cluster, "first").await.expect("the shard has an owner");
    cluster
}

async fn count(cluster: &Cluster, id: &str) -> Result<(u64, u64), AskError<Never>> {
    cluster.entity::<Counter>(id).ask(Command::Count).await
}

#[tokio::test]
async fn a_busy_entity_keeps_its_order_and_takes_turns_with_others() {
    let cluster = start(100).await;
    let ids = ["busy"; 20].into_iter().chain(["other"]);
    let replies = join_all(ids.map(|id| count(&cluster, id))).await;
    let (counts, places): (Vec<_>, Vec<_>) = replies.into_iter().map(|reply| reply.expect("counted")).unzip();
    assert_eq!(counts, (1..=20).chain([1]).collect::<Vec<_>>());
    assert!(places[20] < places[1], "{places:?}");
    cluster.shutdown().await;
}

#[tokio::test]
async fn only_idle_actors_make_room_and_their_entities_keep_their_state() {
    let cluster = start(2).await;
    for round in 1..=3 {
        for id in ["a", "b", "c"] {
            assert_eq!(count(&cluster, id).await.expect("an idle actor makes room").0, round);
        }
    }
    let replies = join_all(["a", "b", "c"].map(|id| count(&cluster, id))).await;
    let [Ok((4, _)), Ok((4, _)), Err(AskError::Unavailable(Unavailable::Overloaded { limit }))] = &replies[..] else {
        panic!("{replies:?}")
    };
    assert_eq!(limit, "shard.active_entities");
    cluster.shutdown().await;
}

#[tokio::test]
async fn a_panic_drops_the_half_changed_state_and_leaves_the_worker_to_others() {
    let cluster = start(100).await;
    let failing = cluster.entity::<Counter>("failing");
    let (failed, other) = tokio::join!(failing.ask(Command::PanicInEvolve), count(&cluster, "other"));
    assert!(matches!(failed, Err(AskError::Unavailable(Unavailable::EntityFailed { .. }))), "{failed:?}");
    assert_eq!(other.expect("it has not failed").0, 1);
    let restarted = tokio::time::timeout(std::time::Duration::from_secs(60), async {
        loop {
            match count(&cluster, "failing").await {
                Err(AskError::Unavailable(Unavailable::EntityFailed { .. })) => tokio::task::yield_now().await,
                reply => return reply,
            }
        }
    });
    assert_eq!(restarted.await.expect("the backoff ends").expect("counted").0, 1);
    cluster.shutdown().await;
}

#[tokio::test]
async fn a_failed_entity_restarts_only_after_its_earlier_changes_are_applied() {
    let cluster = start(100).await;
    let entity = cluster.entity::<Counter>("failing");
    let (counted, ()) = tokio::join!(biased; entity.ask(Command::Count), async {
        entity.ask(Command::PanicInEvolve).await.expect_err("it panics");
        // Freezes the node, so that the commit of the first command takes longer than the backoff.
        std::thread::sleep(std::time::Duration::from_millis(50));
        entity.ask(Command::Read).await.expect("the backoff is over");
    });
    assert_eq!(counted.expect("counted").0, 1);
    assert_eq!(entity.ask(Command::Read).await.expect("it has restarted").0, 1);
    cluster.shutdown().await;
}
