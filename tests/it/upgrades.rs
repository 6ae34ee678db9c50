//! Clusters in which some nodes speak the protocol of the last release.

mod documents;
mod trials;

use crate::{
    entities::successors,
    support::harness::{PATIENCE, wait_until},
};
use axum::{body::Body, http};
use quorate::{
    Cluster, Config,
    cluster::{Hosted, Hosting, Unavailable},
};
use quorate_http::problem::{Code, Problem};
use quorate_net::transport::{PROTOCOLS, memory::Network};
use quorate_runtime::__private::Feature;
use quorate_runtime::cluster::Environment;
use quorate_shop::webhooks::{ALL, Endpoints};
use quorate_storage::{MemoryStorage, Storage};
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};
use std::{sync::Arc, time::Duration};
use tokio::time::timeout;
use tower::ServiceExt as _;

const OLD: u16 = *PROTOCOLS.start();
const NEW: u16 = *PROTOCOLS.end();
const SEEDS: [&str; 3] = ["n1", "n2", "n3"];
/// The time for which a test watches that something does not happen. A node acts within two ticks of a second.
const WATCH: Duration = Duration::from_secs(3);
const HOUR: Duration = Duration::from_secs(3600);

/// Uses a feature as its callers do, and returns `true` if that has had its effect. Each new feature needs an arm.
/// `last` is the node that is upgraded last. Another node owns the shard.
async fn takes_effect(feature: Feature, last: &Node) -> bool {
    match feature {
        Feature::ActorFailed => match last.cluster.actor::<Broken>("a").timeout(PATIENCE).ask(()).await {
            Err(Unavailable::ActorFailed { .. }) => true,
            Err(Unavailable::OutcomeUnknown { .. }) => false,
            other => panic!("the actor fails on each request, but this one gets {other:?}"),
        },
        Feature::ReservationChanges => {
            let items = |quantity: u32| serde_json::json!([{"sku": "mug", "quantity": quantity}]);
            ask_shop(last, "PUT", "/v1/inventory/mug", serde_json::json!({"on_hand": 1_000_000})).await;
            let cart = serde_json::json!({"items": items(1), "ttl": "1h"});
            let cart = ask_shop(last, "POST", "/v1/reservations", cart).await;
            let path = format!("/v1/reservations/{}", cart["id"].as_str().unwrap_or("res_none"));
            ask_shop(last, "PATCH", &path, serde_json::json!({"items": items(2)})).await["items"] == items(2)
        }
        Feature::EntryFields => documents::entries_are_sorted_by_their_ids(last).await,
        Feature::SkuRemoval => {
            ask_shop(last, "PUT", "/v1/inventory/mgu", serde_json::json!({"on_hand": 1})).await;
            ask_shop(last, "DELETE", "/v1/inventory/mgu", serde_json::json!({})).await["deleted"] == true
        }
        Feature::ShortCounts => {
            ask_shop(last, "PUT", "/v1/inventory/vase", serde_json::json!({"on_hand": 2})).await;
            let cart = serde_json::json!({"items": [{"sku": "vase", "quantity": 2}], "ttl": "1h"});
            ask_shop(last, "POST", "/v1/reservations", cart).await;
            ask_shop(last, "PATCH", "/v1/inventory/vase", serde_json::json!({"counted": 1})).await["missing"] == 1
        }
        Feature::StockLists => {
            ask_shop(last, "PUT", "/v1/inventory/teapot", serde_json::json!({"on_hand": 1})).await;
            let found = ask_shop(last, "GET", "/v1/inventory?search=teapot&available_max=1", ().into()).await;
            assert_eq!(found["data"][0]["sku"], "teapot", "the list is whole during the upgrade: {found}");
            let candidates = quorate_shop::stock::lists::candidates(&last.cluster, None, Some("saucer"));
            last.cluster.list::<quorate_shop::Stock>(&candidates).await.is_ok_and(|page| page.data.is_empty())
        }
        Feature::LeasePriorities => {
            ask_shop(last, "POST", "/v1/tasks", serde_json::json!({"queue": "mail", "payload": 1, "priority": 7}))
                .await;
            ask_shop(last, "POST", "/v1/queues/mail/lease", serde_json::json!({})).await["tasks"][0]["priority"] == 7
        }
        Feature::RunWorkers => {
            ask_shop(last, "POST", "/v1/runs/lease", serde_json::json!({"kind": "cart", "worker": "w1"})).await;
            ask_shop(last, "GET", "/v1/runs/workers", serde_json::json!({})).await["data"][0]["name"] == "w1"
        }
        Feature::KeysWithoutHooks => trials::key_ignores_hooks(last).await,
        Feature::BackupBatches => whole_backup_is_batched(last).await,
        Feature::JoinedEvents => crate::rows::events_share_a_row(&last.cluster).await,
        Feature::Retirement => successors::successor_has_new_versions(&last.cluster).await,
        Feature::KeptLetters => trials::oldest_letter_outlives_later_ones(last).await,
        Feature::BackupStops => trials::backup_has_a_stop(last).await,
        Feature::UnshippedErasure => trials::erasure_takes_unshipped(last).await,
        Feature::GoneEndpoints => trials::gone_endpoint_is_disabled(last).await,
        Feature::AcknowledgedRefunds => trials::acknowledged_order_is_to_ship(last).await,
        Feature::Inspector => crate::http::inspector::rejected_tell_is_recorded(&last.cluster).await,
        Feature::Rollouts => crate::entities::rollouts::declared(&last.cluster).await > 0,
        Feature::GuardedWebhooks => new_endpoint_is_guarded(last).await,
        Feature::StoreMarks => trials::store_is_marked(last).await,
        Feature::Asks => crate::asks::ask_is_answered(&last.cluster).await,
        Feature::ChildLists => trials::erasure_finds_the_task_of_an_actor(last).await,
    }
}

/// Registers a webhook endpoint that gets no event, and deletes it again. A cancelled call may leave one behind.
async fn new_endpoint_is_guarded(node: &Node) -> bool {
    let router = crate::http::router(node.cluster.clone());
    let send = async |request: http::request::Builder, body: &'static str| {
        let request = request.header("content-type", "application/json").body(Body::from(body)).expect("a request");
        assert!(router.clone().oneshot(request).await.expect("a response").status().is_success());
    };
    send(http::Request::post("/v1/webhook_endpoints"), r#"{"url": "http://127.0.0.1:9/", "disabled": true}"#).await;
    let state = node.cluster.entity::<Endpoints>(ALL).state(Default::default()).await.expect("the endpoints").state;
    send(
        http::Request::delete(format!("/v1/webhook_endpoints/{}", state.endpoints.last().expect("the new one").id)),
        "{}",
    )
    .await;
    !state.flags.guarded.is_empty()
}

/// Takes a backup, which must be whole with nodes of any version.
async fn whole_backup_is_batched(node: &Node) -> bool {
    let Ok(backup) = node.cluster.backup().await else { return false };
    let is_batched = backup.is_batched();
    let mut check = quorate_backup::Check::default();
    let mut file = backup.into_stream();
    while let Some(bytes) = futures::StreamExt::next(&mut file).await {
        check.feed(&bytes.expect("the shard is read")).expect("it is undamaged");
    }
    assert!(check.contents().expect("it is whole").pairs > 0);
    is_batched
}

/// Returns the body of the response, which may be a problem.
async fn ask_shop(node: &Node, method: &str, path: &str, body: serde_json::Value) -> serde_json::Value {
    let request = http::Request::builder().method(method).uri(path).header("content-type", "application/json");
    let request = request.body(Body::from(body.to_string())).expect("a request");
    let response = crate::http::router(node.cluster.clone()).oneshot(request).await.expect("a response");
    let body = axum::body::to_bytes(response.into_body(), usize::MAX).await.expect("a body");
    serde_json::from_slice(&body).expect("JSON")
}

async fn until_it_works(feature: Feature, last: &Node) {
    wait_until(&format!("{feature:?} works"), PATIENCE, || takes_effect(feature, last)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_feature_waits_for_the_last_node() {
    let [first, _second, last] = start([NEW, NEW, OLD]).await;
    first.cluster.take_shards(HOUR).await.unwrap();
    for &feature in Feature::ALL {
        assert_eq!(feature.since(), NEW, "every member has {feature:?}, so delete its gate");
        assert!(
            timeout(WATCH, until_it_works(feature, &last)).await.is_err(),
            "{feature:?} is used beside an old node"
        );
        let refusal = Problem::from(first.cluster.require(feature).unwrap_err());
        assert!(refusal.code == Code::Upgrading && refusal.detail.ends_with(": n3"), "{refusal:?}");
    }
    let last = last.restart(NEW).await;
    for &feature in Feature::ALL {
        until_it_works(feature, &last).await;
        wait_until("all members have it", PATIENCE, || async { first.cluster.require(feature).is_ok() }).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn node_that_joins_or_restarts_while_a_member_is_down_knows_the_common_version() {
    for version in [OLD, NEW] {
        let [first, second, last] = start([NEW, NEW, version]).await;
        last.cluster.shutdown().await;
        let first = first.restart(NEW).await;
        let added = Node::empty(&second.network, "n4", NEW).await;
        added.cluster.ready(PATIENCE).await.unwrap();
        assert_eq!([&first, &second, &added].map(|node| node.cluster.common_protocol()), [version; 3]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn old_node_can_join_only_until_the_upgrade_has_ended() {
    for (version, limit) in [(OLD, PATIENCE), (NEW, WATCH)] {
        let nodes = start([NEW, NEW, version]).await;
        let added = Node::empty(&nodes[0].network, "n4", OLD).await;
        assert_eq!(added.cluster.ready(limit).await.is_ok(), version == OLD);
        assert_eq!(added.cluster.members().is_empty(), version == NEW);
        assert_eq!(nodes[0].cluster.common_protocol(), version);
    }
}

/// A hosted actor that fails on each request.
struct Broken;

struct Request(RpcReplyPort<()>);

impl ractor::Message for Request {}

impl Hosted for Broken {
    const NAME: &'static str = "broken";
    type Request = ();
    type Reply = ();

    fn message((): (), reply: RpcReplyPort<()>) -> Request {
        Request(reply)
    }
}

impl Actor for Broken {
    type Msg = Request;
    type State = ();
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<Request>, (): ()) -> Result<(), ActorProcessingErr> {
        Ok(())
    }

    async fn handle(
        &self,
        _: ActorRef<Request>,
        Request(_reply): Request,
        (): &mut (),
    ) -> Result<(), ActorProcessingErr> {
        Err("out of order".into())
    }
}

struct Node {
    name: &'static str,
    network: Network,
    storage: Arc<dyn Storage>,
    cluster: Cluster,
}

impl Node {
    async fn empty(network: &Network, name: &'static str, protocol: u16) -> Self {
        Self::start(network.clone(), name, Arc::new(MemoryStorage::new()), protocol).await
    }

    async fn start(network: Network, name: &'static str, storage: Arc<dyn Storage>, protocol: u16) -> Self {
        let mut config = Config::for_node(name, "");
        config.node.listen = name.into();
        config.node.seeds = SEEDS.map(String::from).into();
        config.cluster.shards = 1;
        network.set_next_protocol(name, protocol);
        let environment = Environment { storage: storage.clone(), network: network.clone(), gossip: None };
        let builder = Cluster::simulated(config, environment).actor(Hosting::on_demand(), |_| (Broken, ()));
        let builder = builder.entity::<successors::Cart>();
        let builder = builder.entity::<trials::Letters>();
        let builder = builder.entity::<crate::asks::Clerk>();
        let builder = builder.entity::<crate::rows::Pairs>();
        let builder = builder.entity::<crate::http::inspector::Account>();
        let cluster = builder
            .app(quorate::shop::Shop::new())
            .app(quorate::work::Work::new())
            .start()
            .await
            .expect("the node starts");
        Self { name, network, storage, cluster }
    }

    fn accepts_from(&self, version: u16) -> bool {
        self.network.protocols_of(self.name).is_some_and(|accepted| *accepted.start() == version)
    }

    async fn restart(self, protocol: u16) -> Self {
        self.cluster.shutdown().await;
        let node = Self::start(self.network, self.name, self.storage, protocol).await;
        node.cluster.ready(PATIENCE).await.expect("the node is ready again");
        node
    }
}

async fn start(protocols: [u16; 3]) -> [Node; 3] {
    let network = Network::new();
    let node = |index: usize| Node::empty(&network, SEEDS[index], protocols[index]);
    let nodes = [node(0).await, node(1).await, node(2).await];
    let common = protocols.into_iter().fold(NEW, u16::min);
    for node in &nodes {
        node.cluster.ready(PATIENCE).await.expect("the cluster is founded");
        wait_until("the common version is stored", PATIENCE, || async { node.accepts_from(common) }).await;
    }
    nodes
}
