//! Lists while some nodes lack the newest one.

use crate::http::PATIENCE;
use quorate::prelude::*;
use quorate_net::transport::memory::Network;
use quorate_runtime::cluster::Environment;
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
    app(Cluster::simulated(config, environment)).start().await.expect("the node starts")
}

#[tokio::test(flavor = "multi_thread")]
async fn older_list_works_while_some_nodes_lack_an_added_one() {
    let network = Network::new();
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
    tokio::join!(old.shutdown(), new.shutdown(), third.shutdown());
}
