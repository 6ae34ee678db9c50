use quorate::{
    Published,
    cluster::FeedSettings,
    prelude::*,
};
use serde_json::{Value, json};

struct Counter;

impl Entity for Counter {
    const TYPE: &'static str = "counter";
    type State = u64;
    type Command = u64;
    type Event = u64;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &u64, added: u64, _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![added], ())
    }

    fn evolve(count: &mut u64, added: &u64) {
        *count += *added;
    }
}

impl Published for Counter {
    fn view(_id: &str, count: &u64, _version: u64) -> Option<Value> {
        Some(json!({"count": count}))
    }

    fn event(added: &u64) -> Option<(String, Value)> {
        Some(("added".to_owned(), json!(added)))
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let (found, mut ids) = tokio::sync::mpsc::unbounded_channel();
    let builder = Cluster::in_memory(1).publish::<Counter>().consumer("search", ["counter"], move |_cluster, changes| {
        let found = found.clone();
        async move { changes.into_iter().try_for_each(|change| found.send(change.id)) }
    });
    let cluster = builder.start().await?;
    cluster.set_feed(FeedSettings::new(["counter"])).await?;
    cluster.entity::<Counter>("visits").ask(3_u64).await?;
    assert_eq!(ids.recv().await.as_deref(), Some("visits"));
    cluster.shutdown().await;
    Ok(())
}
