//! The pages Cluster and Supervision, when something is wrong.

use super::orders::close;
use crate::{
    browser::Browser,
    harness::{self, PATIENCE, turn},
};
use quorate::{Published, cluster::FeedSettings, prelude::*};
use quorate_net::transport::memory::Network;
use quorate_runtime::cluster::Environment;
use quorate_storage::MemoryStorage;
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};
use serde_json::{Value, json};
use std::{sync::Arc, time::Duration};
use tokio::net::TcpListener;

const HOUR: Duration = Duration::from_secs(3600);

/// Divides 60 by its command, and so panics for 0.
struct Divider;

impl Entity for Divider {
    const TYPE: &'static str = "divider";
    type State = u64;
    type Command = u64;
    type Event = u64;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &u64, divisor: u64, _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![60 / divisor], ())
    }

    fn evolve(last: &mut u64, quotient: &u64) {
        *last = *quotient;
    }
}

impl Published for Divider {
    fn view(_: &str, last: &u64, _: u64) -> Option<Value> {
        Some(json!(last))
    }

    fn event(quotient: &u64) -> Option<(String, Value)> {
        Some(("divided".into(), json!(quotient)))
    }
}

/// Fails at each request.
struct Printer;

struct Print;

impl ractor::Message for Print {}

impl Actor for Printer {
    type Msg = Print;
    type State = ();
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<Print>, (): ()) -> Result<(), ActorProcessingErr> {
        Ok(())
    }

    async fn handle(&self, _: ActorRef<Print>, _: Print, (): &mut ()) -> Result<(), ActorProcessingErr> {
        Err("<b>out of paper</b>".into())
    }
}

impl Hosted for Printer {
    const NAME: &'static str = "printer";
    type Request = ();
    type Reply = ();

    fn message((): (), _: RpcReplyPort<()>) -> Print {
        Print
    }
}

/// Serves a node of this process, and opens a page of its console.
async fn open(cluster: &Cluster, page: &str) -> Browser {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let url = format!("http://{}/console#/{page}", listener.local_addr().expect("an address"));
    let options = quorate::http::Options::default();
    let router = cluster.node_router(&options);
    tokio::spawn(async move { quorate_http::serve(listener, router, &options, std::future::pending()).await });
    Browser::open(&url).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn supervision_shows_hosted_actors_consumers_and_failed_entities() {
    let _turn = turn().await;
    let builder = Cluster::in_memory(1).configure(|config| config.cluster.shards = 1);
    let builder = builder.publish::<Divider>().entity_backoff::<Divider>(HOUR, HOUR);
    let builder = builder.actor(Hosting::always(["hall", "office"]).backoff(HOUR, HOUR), |_| (Printer, ()));
    let builder = builder.consumer("search", ["divider"], |_, _| std::future::ready(Err("the index is down")));
    let cluster = builder.start().await.expect("it starts");
    let mut browser = open(&cluster, "supervision").await;
    browser.read("the feed is off").await;

    cluster.set_feed(FeedSettings::new(["divider"])).await.expect("the feed is on");
    cluster.entity::<Divider>("good").ask(2_u64).await.expect("it divides");
    cluster.entity::<Divider>("bad").ask(0_u64).await.expect_err("it panics");
    cluster.actor::<Printer>("hall").ask(()).await.expect_err("it fails");
    browser.evaluate("frame.page.every_ms = 100; soon(); 1").await;
    for (key, text) in [
        ("entity divider/bad", "panic: attempt to divide by zero"),
        ("hosted printer/hall", "<b>out of paper</b>"),
        ("hosted printer/hall", "Restarting"),
        ("consumer search/0", "the index is down"),
    ] {
        browser.read_in(&format!("[data-key=\"Failed in the last hour\"] [data-key=\"{key}\"]"), text).await;
    }
    browser.read_in("[data-key=\"hosted printer/office\"]", "Hosted actor Running node-1 0").await;
    assert_eq!(browser.evaluate("textOf('[data-key=\"Failed in the last hour\"]').includes('office')").await, false);
    assert_eq!(browser.evaluate("/undefined|NaN|null/.test(textOf('main'))").await, false);
    close(browser).await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_page_shows_different_versions_of_an_app() {
    let _turn = turn().await;
    let network = Network::new();
    let builds = [("node-1", "1.4.0"), ("node-2", "1.4.0"), ("node-3", "1.5.0")];
    let mut nodes = Vec::new();
    for (name, version) in builds {
        let mut config = Config::for_node(name.to_owned(), "");
        config.node.listen = name.to_owned();
        config.node.http = String::new();
        config.node.seeds = builds.iter().map(|(seed, _)| (*seed).to_owned()).collect();
        config.cluster.shards = 1;
        let environment =
            Environment { storage: Arc::new(MemoryStorage::new()), network: network.clone(), gossip: None };
        let builder = Cluster::simulated(config, environment).entity::<Divider>().app_version(version);
        nodes.push(builder.start().await.expect("it starts"));
    }
    for node in &nodes {
        node.ready(PATIENCE).await.expect("it is ready");
    }
    let mut browser = open(&nodes[0], "cluster").await;
    browser.read_in("#beside", "App versions differ: 1.4.0, 1.5.0").await;
    for (name, version) in builds {
        browser.read_in(&format!("[data-node={name}]"), &format!("app {version}")).await;
    }
    close(browser).await;
    futures::future::join_all(nodes.iter().map(|node| node.shutdown())).await;
}

#[tokio::test]
async fn cluster_page_is_true_during_an_outage() {
    let _turn = turn().await;
    let cluster = harness::Cluster::start(3).await;
    let mut browser = Browser::open(&format!("{}/console#/cluster", cluster.node(0).url)).await;
    browser.read("All nodes up").await;
    browser.wait("document.querySelector('[data-node=n1] .owned') !== null").await;
    browser.evaluate("frame.page.every_ms = 100; soon(); 1").await;

    cluster.node(1).kill9();
    cluster.node(2).kill9();
    browser.read_in("#beside", "No shard takes writes").await;
    assert_eq!(browser.evaluate("says('takes the writes') || document.querySelector('.owned') !== null").await, false);
    browser.visit("attention").await;
    browser.read_in("[data-key=Cluster]", "Shard 0 It takes no writes").await;
    browser.read_in("[data-key=\"Not checked\"]", "Dead letters").await;

    browser.visit("cluster").await;
    cluster.node(0).kill9();
    browser.read("This node does not answer").await;
    assert_eq!(browser.evaluate("textOf('#beside') + textOf('.map')").await, "");
    close(browser).await;
}
