//! Many commands, tells or timers at once, and entities that are idle.

use super::nodes::{PATIENCE, until};
use futures::future::join_all;
use quorate::prelude::*;
use serde::{Deserialize, Serialize};
use std::time::Duration;

const HOUR: Duration = Duration::from_secs(3600);

/// Counts its rings.
struct Bell;

#[derive(Clone, Serialize, Deserialize)]
enum Command {
    Ring,
    RingAt(u64),
    /// Tells this number of bells to ring at a time.
    AllAt(usize, u64),
}

impl Entity for Bell {
    const TYPE: &'static str = "bell";
    type State = usize;
    type Command = Command;
    type Event = ();
    type Reply = ();
    type Rejection = String;

    fn decide(_: &usize, command: Command, _: &Context<'_>) -> Decision<Self> {
        match command {
            Command::Ring => Decision::accept(vec![()], ()),
            Command::RingAt(at_ms) => Decision::reply(()).with(Effect::schedule::<Self>("ring", at_ms, &Command::Ring)),
            Command::AllAt(bells, at_ms) => {
                let tell = |bell: usize| Effect::tell::<Self>(bell.to_string(), &Command::RingAt(at_ms));
                Decision::reply(()).with_all((0..bells).map(tell))
            }
        }
    }

    fn evolve(rings: &mut usize, (): &()) {
        *rings += 1;
    }
}

async fn start(change: impl Fn(&mut Config) + Send + 'static) -> Cluster {
    crate::logs();
    Cluster::in_memory(1).entity::<Bell>().configure(change).start().await.expect("it starts")
}

async fn ask(cluster: &Cluster, id: &str, command: Command) -> Result<(), AskError<String>> {
    let patient = AskOptions { timeout: Some(PATIENCE), ..AskOptions::default() };
    cluster.entity::<Bell>(id).ask_with(command, patient).await.map(drop)
}

async fn rings(cluster: &Cluster, id: &str) -> usize {
    cluster.entity::<Bell>(id).state(Consistency::Linearizable).await.expect("readable").state
}

fn in_an_hour(cluster: &Cluster) -> u64 {
    cluster.now_ms() + HOUR.as_secs() * 1000
}

#[tokio::test]
async fn full_mailbox_refuses_commands_and_loses_none_that_it_takes() {
    let cluster = start(|config| config.shard.commands_per_entity = 8).await;
    ask(&cluster, "hot", Command::Ring).await.expect("the shard has an owner");
    let answers = join_all((0..100).map(|_| ask(&cluster, "hot", Command::Ring))).await;
    let refused: Vec<_> = answers.into_iter().filter_map(Result::err).collect();
    let full = AskError::Unavailable(Unavailable::Overloaded { limit: "shard.commands_per_entity".into() });
    assert!(!refused.is_empty() && refused.iter().all(|error| *error == full), "{refused:?}");
    assert_eq!(rings(&cluster, "hot").await, 101 - refused.len());
    cluster.shutdown().await;
}

#[tokio::test]
async fn timer_wakes_an_entity_that_was_passivated() {
    let cluster = start(|config| config.shard.idle_timeout = Duration::from_millis(100)).await;
    ask(&cluster, "idle", Command::RingAt(in_an_hour(&cluster))).await.expect("the timer is set");
    until("the passivation", async || cluster.shards().iter().all(|shard| shard.active_entities == 0)).await;
    assert_eq!(rings(&cluster, "idle").await, 0);
    cluster.advance(HOUR).await;
    assert_eq!(rings(&cluster, "idle").await, 1);
    cluster.shutdown().await;
}

#[tokio::test]
async fn tells_to_many_entities_and_their_timers_for_one_moment_take_effect_once() {
    const BELLS: usize = 800;
    let cluster = start(|_| {}).await;
    ask(&cluster, "hub", Command::AllAt(BELLS, in_an_hour(&cluster))).await.expect("it tells them");
    cluster.advance(HOUR).await;
    for bell in 0..BELLS {
        assert_eq!(rings(&cluster, &bell.to_string()).await, 1, "bell {bell}");
    }
    cluster.shutdown().await;
}
