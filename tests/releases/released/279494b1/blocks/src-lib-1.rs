use quorate::prelude::*;
use serde::{Deserialize, Serialize};

struct Counter;

#[derive(Clone, Serialize, Deserialize)]
struct Added(u64);

impl Entity for Counter {
    const TYPE: &'static str = "counter";
    type State = u64;
    type Command = u64;
    type Event = Added;
    type Reply = u64;
    type Rejection = String;

    fn decide(state: &u64, add: u64, _: &Context<'_>) -> Decision<Self> {
        match state.checked_add(add) {
            Some(sum) => Decision::accept(vec![Added(add)], sum),
            None => Decision::reject("the counter is full".to_owned()),
        }
    }

    fn evolve(state: &mut u64, event: &Added) {
        *state += event.0;
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    // For a real node: `Cluster::builder(Config::from_file_and_env("node.toml")?)`.
    let cluster = Cluster::in_memory(3).entity::<Counter>().start().await?;
    let visits = cluster.entity::<Counter>("visits");
    assert_eq!(visits.ask_once("request-17", 1u64).await?, 1);
    assert_eq!(visits.ask_once("request-17", 1u64).await?, 1, "it counts once");
    cluster.shutdown().await;
    Ok(())
}
