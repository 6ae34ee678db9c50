use quorate::{
    Published,
    cluster::{FeedCursor, FeedOptions, FeedSettings},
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
    let cluster = Cluster::in_memory(1).publish::<Counter>().start().await?;
    let status = cluster.set_feed(FeedSettings::new(["counter"])).await?;
    cluster.entity::<Counter>("visits").ask(3_u64).await.expect("it is accepted");
    for part in status.parts {
        let (feed, mut cursor) = (cluster.shard_feed(part.shard), FeedCursor::snapshot());
        loop {
            let page = feed.read(&cursor, FeedOptions { state: true, ..FeedOptions::default() }).await?;
            println!("{:?}, and then {}", page.data, page.cursor);
            cursor = page.cursor;
            if !page.has_more {
                break;
            }
        }
    }
    cluster.shutdown().await;
    Ok(())
}
