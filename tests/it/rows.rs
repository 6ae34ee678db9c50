//! The rows that changes leave in a node's store.

use crate::support::harness::{PATIENCE, wait_until};
use axum::{body::Body, http};
use futures::StreamExt as _;
use quorate::{Cluster, Config, Context, Decision, Entity};
use quorate_net::transport::memory::Network;
use quorate_runtime::cluster::{
    Environment,
    backup::{BackupReader, Section},
};
use quorate_shop::order::{self, Order};
use quorate_storage::{MemoryStorage, Storage};
use serde_json::{Value, json};
use std::{sync::Arc, time::Duration};
use tower::ServiceExt as _;

/// Length of the group and the generation at the start of a stored key.
const PREFIX_BYTES: usize = 6;

/// Each command has two events.
pub struct Pairs;

impl Entity for Pairs {
    const TYPE: &'static str = "pairs";
    type State = u64;
    type Command = ();
    type Event = ();
    type Reply = ();
    type Rejection = String;

    fn decide(_: &u64, (): (), _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![(), ()], ())
    }

    fn evolve(events: &mut u64, (): &()) {
        *events += 1;
    }
}

/// True if a new change with two events gets one row, which a backup then has under the number of the first event.
pub async fn events_share_a_row(cluster: &Cluster) -> bool {
    cluster.entity::<Pairs>("a").ask(()).await.expect("a change");
    let Ok(backup) = cluster.backup().await else { return false };
    let mut file = backup.into_stream();
    let mut reader = BackupReader::default();
    let mut last_row = 0;
    while let Some(bytes) = file.next().await {
        reader.feed(&bytes.expect("the shard is read"));
        while let Some(section) = reader.next_section().expect("it is undamaged") {
            let Section::Chunk { pairs, .. } = section else { continue };
            for number in pairs.iter().filter_map(|(key, _)| key.strip_prefix(b"h\x05pairs\x01a")) {
                last_row = u64::from_be_bytes(number.try_into().expect("a number"));
            }
        }
    }
    last_row % 2 == 1
}

/// One node with one shard, which writes its checkpoints at once.
struct Node {
    cluster: Cluster,
    storage: Arc<dyn Storage>,
}

impl Node {
    async fn start() -> Self {
        let mut config = Config::for_node("n1", "");
        config.node.listen = "n1".into();
        config.node.seeds = vec!["n1".into()];
        config.cluster.shards = 1;
        config.shard.checkpoint_interval = Duration::from_millis(100);
        let storage: Arc<dyn Storage> = Arc::new(MemoryStorage::new());
        let environment = Environment { storage: storage.clone(), network: Network::new(), gossip: None };
        let builder = Cluster::simulated(config, environment).entity::<Pairs>().app(quorate::shop::Shop::new());
        let cluster = builder.start().await.expect("the node starts");
        cluster.ready(PATIENCE).await.expect("the cluster is founded");
        let node = Self { cluster, storage };
        node.send("PUT", "/v1/inventory/mug", "stock", json!({"on_hand": 1000})).await;
        node
    }

    async fn send(&self, method: &str, path: &str, key: &str, body: Value) -> Value {
        let request = http::Request::builder().method(method).uri(path).header("content-type", "application/json");
        let request = request.header("idempotency-key", key).header("prefer", "wait=20");
        let request = request.body(Body::from(body.to_string())).expect("a request");
        let response = crate::http::router(self.cluster.clone()).oneshot(request).await.expect("a response");
        let status = response.status();
        let body = axum::body::to_bytes(response.into_body(), usize::MAX).await.expect("a body");
        let body = serde_json::from_slice(&body).expect("JSON");
        assert!(status.is_success(), "{path}: {body}");
        body
    }

    /// Returns the confirmed order.
    async fn order(&self, key: &str) -> Value {
        let items = json!([{"sku": "mug", "quantity": 1, "unit_price": 500}]);
        let order = json!({"customer_id": "ada", "currency": "EUR", "payment_method": "pm_card_ok", "items": items});
        let order = self.send("POST", "/v1/orders", key, order).await;
        assert_eq!(order["status"], "confirmed");
        order
    }

    /// The ids in a page of a list.
    async fn listed(&self, path: &str) -> Vec<String> {
        let page = self.send("GET", path, "none", Value::Null).await;
        let entries = page["data"].as_array().expect("a page").iter();
        entries.map(|entry| entry["id"].as_str().expect("an id").to_owned()).collect()
    }

    /// The first letters of the stored keys that contain this text.
    fn kinds_of_rows_with(&self, text: &str) -> String {
        let rows = self.storage.scan(&[0, 0], &[0, 1], 10_000).expect("readable");
        let keys = rows.iter().map(|(key, _)| &key[PREFIX_BYTES..]);
        keys.filter(|key| String::from_utf8_lossy(key).contains(text)).map(|key| char::from(key[0])).collect()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn order_of_one_line_leaves_15_rows() {
    let node = Node::start().await;
    assert!(events_share_a_row(&node.cluster).await);
    let stock_events = || node.kinds_of_rows_with("h\x05stock").len();
    wait_until("the stock is stored", PATIENCE, || async { stock_events() == 1 }).await;
    let order = node.order("first").await;
    wait_until("the stock has reserved and sold", PATIENCE, || async { stock_events() >= 3 }).await;
    assert_eq!(stock_events(), 3);
    // The order and its payment have two records, five changes, one reply with its expiry, and their list rows.
    let suffix = &order["id"].as_str().expect("an id")["ord_".len()..];
    assert_eq!(node.kinds_of_rows_with(suffix), "eehhhhhillllx");
    node.cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lists_of_all_orders_and_payments_have_each_status_newest_first() {
    let node = Node::start().await;
    let mut orders = Vec::new();
    for key in ["a", "b", "c"] {
        let order = node.order(key).await;
        let id = order["id"].as_str().expect("an id").to_owned();
        orders.push((std::cmp::Reverse(order["created_at"].to_string()), id));
    }
    node.send("POST", &format!("/v1/orders/{}/fulfillments", orders[1].1), "ship", json!({})).await;
    orders.sort();
    let ids: Vec<_> = orders.into_iter().map(|(_, id)| id).collect();
    assert_eq!(node.listed("/v1/orders?limit=2").await, ids[..2]);
    assert_eq!(node.listed(&format!("/v1/orders?limit=2&starting_after={}", ids[1])).await, ids[2..]);
    assert_eq!(node.listed("/v1/payments").await.len(), 3);
    node.cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn number_finds_orders_with_made_and_with_chosen_ids() {
    let node = Node::start().await;
    let made = node.order("first").await["id"].as_str().expect("an id").to_owned();
    let start = &made["ord_".len()..][..10];
    let mut ids =
        vec![format!("ord_{start}"), format!("ord_{}{:016}", start.to_uppercase(), 7), format!("{start}_own")];
    for id in &ids {
        let new = order::NewOrder {
            customer_id: "bob".into(),
            items: vec![order::Item { sku: "mug".into(), quantity: 1, unit_price: 500 }],
            adjustments: Vec::new(),
            currency: "EUR".parse().expect("a currency"),
            payment_method: "pm_card_ok".into(),
            backorder: false,
            contact: order::Contact::default(),
            metadata: Default::default(),
            reservation_ttl_ms: order::RESERVATION_TTL_MS,
        };
        node.cluster
            .entity::<Order>(id.as_str())
            .ask(order::Command::Place(Box::new(new)))
            .await
            .expect("it is placed");
    }
    node.order("unrelated").await;
    let number = order::number(&made);
    assert_eq!(node.listed(&format!("/v1/orders?number={number}&customer_id=ada")).await, [made.as_str()]);
    ids.push(made);
    ids.sort();
    for query in [format!("number={number}"), format!("search=%23{}", number.to_lowercase())] {
        let mut found = node.listed(&format!("/v1/orders?{query}")).await;
        found.sort();
        assert_eq!(found, ids, "{query}");
    }
    node.cluster.shutdown().await;
}
