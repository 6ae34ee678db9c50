//! Lists while some nodes lack the newest one.

use crate::http::{PATIENCE, Shop, router};
use quorate::{cluster::Environment, prelude::*};
use quorate_net::transport::{PROTOCOLS, memory::Network};
use quorate_storage::MemoryStorage;
use std::{sync::Arc, time::Duration};

const NODES: [&str; 3] = ["n1", "n2", "n3"];

/// Its second version only adds a list.
struct Note<const LISTS: u16>;

impl<const LISTS: u16> Entity for Note<LISTS> {
    const TYPE: &'static str = "note";
    const LISTS_VERSION: u16 = LISTS;
    const LIST_QUERY_VERSION: u16 = 1;
    type State = ();
    type Command = ();
    type Event = ();
    type Reply = ();
    type Rejection = String;

    fn decide((): &(), (): (), _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![()], ())
    }

    fn evolve((): &mut (), (): &()) {}

    fn rows((): &()) -> Vec<Row> {
        ["all", "added"][..usize::from(LISTS)].iter().map(|list| Row::new(list, "", 0)).collect()
    }
}

async fn start(network: &Network, name: &str, app: fn(Builder) -> Builder) -> Cluster {
    let mut config = Config::for_node(name, "");
    config.node.listen = name.into();
    config.node.seeds = NODES.map(String::from).into();
    config.cluster.shards = 1;
    let environment = Environment { storage: Arc::new(MemoryStorage::new()), network: network.clone(), gossip: None };
    app(quorate::shop::register(Cluster::simulated(config, environment))).start().await.expect("the node starts")
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_added_list_waits_for_the_last_node() {
    let network = Network::new();
    network.set_next_protocol("n1", *PROTOCOLS.start());
    let old = start(&network, "n1", Builder::entity::<Note<1>>).await;
    let new = start(&network, "n2", Builder::entity::<Note<2>>).await;
    let third = start(&network, "n3", Builder::entity::<Note<2>>).await;
    for node in [&old, &new, &third] {
        node.ready(PATIENCE).await.expect("the cluster is founded");
    }
    new.entity::<Note<2>>("a").ask(()).await.expect("the note is stored");

    let all = Listing::of("all", "");
    for owner in [&old, &new] {
        owner.take_shards(Duration::from_secs(1)).await.expect("it becomes the owner");
        assert_eq!(old.list::<Note<1>>(&all).await.expect("the old node lists").data.len(), 1);
        assert_eq!(new.list::<Note<2>>(&all).await.expect("the new node lists").data.len(), 1);
    }
    let shop = Shop { routers: vec![router(new.clone())], cluster: new };
    shop.get("/v1/orders?to_ship=true").await_answer().await.is(200);
    for path in ["/v1/orders", "/v1/orders/export"] {
        assert_eq!(shop.get(&format!("{path}?payment_status=due")).problem().await.1, "upgrading");
    }
    tokio::join!(old.shutdown(), shop.stop(), third.shutdown());
}
