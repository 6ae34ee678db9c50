use quorate::prelude::*;

struct Counter;

impl Entity for Counter {
    const TYPE: &'static str = "counter";
    type State = u64;
    type Command = u64;
    type Event = u64;
    type Reply = u64;
    type Rejection = String;

    fn decide(count: &u64, amount: u64, _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![amount], count + amount)
    }

    fn evolve(count: &mut u64, amount: &u64) {
        *count += amount;
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let cluster = Cluster::in_memory(3).entity::<Counter>().start().await?;
    assert_eq!(cluster.on_node(0).entity::<Counter>("visits").ask(2_u64).await?, 2);
    assert_eq!(cluster.on_node(1).entity::<Counter>("visits").ask(3_u64).await?, 5);
    cluster.shutdown().await;
    Ok(())
}
