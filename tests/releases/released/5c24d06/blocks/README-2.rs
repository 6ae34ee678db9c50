use quorate::{Cluster, Config, Context, Decision, Entity};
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

async fn count() -> Result<(), Box<dyn std::error::Error>> {
    let config = Config::for_node("till-1", "/var/lib/till"); // a cluster of one; set `node.seeds` for more
    let cluster = Cluster::builder(config).entity::<Counter>().start().await?;
    let visits = cluster.entity::<Counter>("visits").ask(1u64).await?;
    println!("{visits} visits, durably");
    cluster.shutdown().await;
    Ok(())
}
