//! A list has an entity whose state this build must fold from its history, and whose `placement` panics.

use quorate::prelude::*;
use serde::{Deserialize, Deserializer, Serialize, de::Error};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

static IS_BROKEN: AtomicBool = AtomicBool::new(false);

struct Lost;

#[derive(Debug, Default, Clone, Serialize)]
struct Count(u64);

impl<'de> Deserialize<'de> for Count {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        if IS_BROKEN.load(Relaxed) { Err(D::Error::custom("another shape")) } else { u64::deserialize(from).map(Self) }
    }
}

impl Entity for Lost {
    const TYPE: &'static str = "lost";
    const LISTS_VERSION: u16 = 1;
    type State = Count;
    type Command = u64;
    type Event = u64;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &Count, amount: u64, _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![amount], ())
    }

    fn evolve(count: &mut Count, amount: &u64) {
        count.0 += amount;
    }

    fn rows(_: &Count) -> Vec<Row> {
        vec![Row::new("all", "", 0)]
    }

    fn placement(id: &str) -> &str {
        assert!(!IS_BROKEN.load(Relaxed), "placement is broken");
        id
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn list_blames_the_entity_and_not_the_request() {
    let cluster = Cluster::in_memory(1).entity::<Lost>().start().await.expect("it starts");
    cluster.entity::<Lost>("a").ask(1_u64).await.expect("it adds");
    IS_BROKEN.store(true, Relaxed);
    let failed = cluster.list::<Lost>(&Listing::of("all", "")).await.err();
    assert_eq!(failed, Some(Unavailable::EntityFailed { key: "lost/a".into() }));
    IS_BROKEN.store(false, Relaxed);
    assert_eq!(cluster.list::<Lost>(&Listing::of("all", "")).await.expect("it is whole").data.len(), 1);
    cluster.shutdown().await;
}
