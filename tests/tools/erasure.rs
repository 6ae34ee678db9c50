//! An erased address leaves the nodes' files and PostgreSQL, and no restore brings it back.
//!
//! The nodes run in this process, so that the test can move their clock. The commands are those of the binary.

use crate::{
    harness::{Cluster, Node, PATIENCE, assert_one_line, run, shared_turn, wait_until},
    marks::{MARK, marked_files},
    mirrored,
    postgres::Postgres,
};
use bytesize::ByteSize;
use futures::future::join_all;
use quorate::{
    Config,
    cluster::{Clock, ClockHand},
    shop::Shop,
    work::Work,
};
use serde_json::{Value, json};
use std::{fs, path::Path, time::Duration};
use tokio::net::TcpListener;

const CART: &str = "/v1/documents/carts/alice";
const OTHER_ADDRESS: &str = "1 Staying Road";

/// Nodes at the addresses of a planned cluster.
struct Embedded {
    plan: Cluster,
    nodes: Vec<quorate::Cluster>,
    hand: ClockHand,
}

impl Embedded {
    async fn start(count: usize, change: impl Fn(usize, &mut Config)) -> Self {
        let (plan, (clock, hand), mut nodes) = (Cluster::plan(count, &[]), Clock::movable(), Vec::new());
        for (index, node) in plan.nodes().iter().enumerate() {
            let mut config = Config::for_node(&node.name, node.data_dir());
            (config.node.listen, config.node.http) = (node.listen.clone(), node.http().to_owned());
            config.node.seeds = plan.nodes().iter().map(|seed| seed.listen.clone()).collect();
            (config.storage.segment_bytes, config.storage.reserve_bytes) = (ByteSize::mib(1), ByteSize::b(0));
            config.shard.checkpoint_interval = Duration::from_millis(100);
            change(index, &mut config);
            let options = config.http.clone();
            let builder = quorate::Cluster::builder(config).app(Shop::new()).app(Work::new()).clock(clock.clone());
            let started = builder.start().await.expect("a node");
            let listener = TcpListener::bind(node.http()).await.expect("a port");
            let router = started.node_router(&options);
            tokio::spawn(async move { quorate_http::serve(listener, router, &options, std::future::pending()).await });
            nodes.push(started);
        }
        for node in &nodes {
            node.ready(PATIENCE).await.expect("ready");
        }
        Self { plan, nodes, hand }
    }

    fn node(&self) -> &Node {
        self.plan.node(0)
    }

    /// Moves the clock to the time that an erasure promises, and waits until no file has the mark.
    async fn pass_until_purged(&self, erasure: &Value) {
        let [by_ms, done_ms] = ["gone_from_disks_by", "done_at"].map(|field| {
            let time = erasure[field].as_str().unwrap_or_else(|| panic!("{erasure}"));
            quorate_http::time::parse_rfc3339(time).expect("a time")
        });
        for node in self.plan.nodes() {
            let has_checkpoint = || async {
                marked_files(&node.data_dir()).iter().any(|file| !file.starts_with(node.data_dir().join("journal")))
            };
            wait_until("the search finds the mark in the state store", PATIENCE, has_checkpoint).await;
        }
        self.hand.advance(Duration::from_millis(by_ms - done_ms));
        for node in self.plan.nodes() {
            let is_purged = || async { marked_files(&node.data_dir()).is_empty() };
            wait_until(&format!("no file of {} has the mark", node.name), PATIENCE, is_purged).await;
        }
    }

    async fn stop(self) {
        join_all(self.nodes.iter().map(|node| node.shutdown())).await;
    }
}

/// Returns the path of the order.
async fn order(node: &Node, customer: &str, address: &str) -> String {
    let order = json!({
        "customer_id": customer, "currency": "USD", "payment_method": "pm_card_ok",
        "items": [{"sku": "mug", "quantity": 1, "unit_price": 1999}],
        "shipping_address": {"line1": address, "city": "Springfield", "country": "US"},
        "metadata": {"deliver_to": address},
    });
    let placed = node.post("/v1/orders", &order, &[("idempotency-key", customer), ("prefer", "wait=30")]).await;
    assert_eq!(placed.status, 201, "{}", placed.text());
    format!("/v1/orders/{}", placed.json()["id"].as_str().expect("an id"))
}

/// Waits until the cluster's latest erasure is done, and returns it.
async fn done_erasure(node: &Node) -> Value {
    let latest = || async { node.http_get("/admin/v1/erasures").await.json()["data"][0].clone() };
    wait_until("the erasure is done", PATIENCE, || async { latest().await["status"] == "done" }).await;
    latest().await
}

async fn succeed(arguments: &[&str], node: &Node) -> Value {
    let output = run(&[arguments, &["--json", "--url", node.url.as_str()]].concat()).await;
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).expect("JSON")
}

async fn assert_only_alice_is_erased(node: &Node, [alice, bob]: &[String; 2]) {
    let redacted = node.http_get(alice).await;
    assert!(redacted.is_success() && !redacted.text().contains(MARK), "{}", redacted.text());
    assert_eq!(redacted.json()["items"][0]["unit_price"], 1999);
    assert_eq!(node.http_get(CART).await.status, 404);
    assert!(node.http_get(bob).await.text().contains(OTHER_ADDRESS));
}

fn text(path: &Path) -> String {
    path.display().to_string()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erased_address_is_in_no_file_not_in_postgresql_and_in_no_restored_cluster() {
    let _turn = shared_turn().await;
    let (postgres, dir) = (Postgres::start().await, tempfile::tempdir().expect("a directory"));
    let (store, file) = (format!("{}/store/", text(dir.path())), text(&dir.path().join("backup.qb")));
    let original = Embedded::start(3, |index, config| {
        (config.cluster.shards, config.backup.to) = (2, Some(store.clone()));
        if index == 2 {
            config.storage.state_engine = quorate_storage::StateEngine::Sled;
        }
    })
    .await;
    let node = original.node();
    mirrored::publish(node, &mirrored::TYPES).await;
    assert!(node.put("/v1/inventory/mug", &json!({"on_hand": 9})).await.is_success());
    assert!(node.put(CART, &json!({"address": MARK})).await.is_success());
    let orders = [order(node, "alice", MARK).await, order(node, "bob", OTHER_ADDRESS).await];
    let backup = succeed(&["backup", &store], node).await["name"].as_str().expect("a name").to_owned();
    succeed(&["backup", &file], node).await;
    assert_eq!(marked_files(Path::new(&file)).len(), 1, "the search finds the mark in compressed blocks");
    mirrored::once(&original.plan, &postgres, &["--events"]).await;
    assert!(postgres.dump().contains(MARK));

    // The backups lack this shipment.
    assert!(node.post(&format!("{}/fulfillments", orders[0]), &json!({}), &[]).await.is_success());
    let request = json!({"customer_id": "alice", "documents": [{"collection": "carts", "id": "alice"}]});
    assert_eq!(node.post("/admin/v1/erasures", &request, &[("idempotency-key", "forget")]).await.status, 202);
    let erasure = done_erasure(node).await;
    mirrored::once(&original.plan, &postgres, &["--events"]).await;
    let dump = postgres.dump();
    assert!(!dump.contains(MARK) && dump.contains(OTHER_ADDRESS), "{dump}");
    original.pass_until_purged(&erasure).await;
    assert_only_alice_is_erased(node, &orders).await;
    original.stop().await;

    // From the store, into another number of shards.
    let restored = Embedded::start(1, |_, config| config.cluster.shards = 3).await;
    let node = restored.node();
    let damaged = dir.path().join("store/erasures/damaged.json");
    fs::write(&damaged, "{").expect("written");
    assert_one_line(&run(&["restore", &store, "--url", &node.url]).await, 1, &["damaged.json", "nothing was sent"]);
    fs::remove_file(damaged).expect("removed");
    assert_eq!(succeed(&["restore", &store, "--backup", &backup], node).await["erasures"], 1);
    assert_only_alice_is_erased(node, &orders).await;
    restored.pass_until_purged(&done_erasure(node).await).await;
    // A document that is written again is not the erased one.
    assert!(node.put(CART, &json!({"address": "2 New Road"})).await.is_success());
    succeed(&["restore", &store, "--backup", &backup], node).await;
    assert_eq!(node.http_get(CART).await.status, 200);
    restored.stop().await;

    // A file has no record of erasures.
    let restored = Embedded::start(1, |_, config| config.cluster.shards = 2).await;
    let node = restored.node();
    let warned = run(&["restore", &file, "--url", &node.url]).await;
    assert!(warned.status.success() && String::from_utf8_lossy(&warned.stderr).contains("--erasures"));
    assert!(node.http_get(&orders[0]).await.text().contains(MARK));
    let wrong = text(&dir.path().join("elsewhere"));
    assert_one_line(&run(&["restore", &file, "--erasures", &wrong, "--url", &node.url]).await, 2, &[&wrong]);
    assert_eq!(succeed(&["restore", &file, "--erasures", &store], node).await["erasures"], 1);
    assert_only_alice_is_erased(node, &orders).await;
    restored.stop().await;

    // A cluster with the same store finds the record by itself.
    let restored = Embedded::start(1, |_, config| config.backup.to = Some(store.clone())).await;
    let node = restored.node();
    let damaged = dir.path().join("store/erasures/damaged.json");
    fs::write(&damaged, "{").expect("written");
    assert_one_line(&run(&["restore", &file, "--url", &node.url]).await, 1, &["damaged.json", "nothing was sent"]);
    fs::remove_file(damaged).expect("removed");
    assert_eq!(succeed(&["restore", &file], node).await["erasures"], 1);
    assert_only_alice_is_erased(node, &orders).await;
    restored.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_repeats_erasures_once_after_a_restore_without_the_command() {
    let _turn = shared_turn().await;
    let dir = tempfile::tempdir().expect("a directory");
    let (store, file) = (format!("{}/store/", text(dir.path())), text(&dir.path().join("backup.qb")));
    let start = async |shards: u16| {
        Embedded::start(1, |_, config| (config.cluster.shards, config.backup.to) = (shards, Some(store.clone()))).await
    };
    let erase = async |node: &Node, id: &str| {
        let request = json!({"documents": [{"collection": "carts", "id": id}]});
        assert_eq!(node.post("/admin/v1/erasures", &request, &[]).await.status, 202);
        done_erasure(node).await;
    };
    let original = start(2).await;
    let node = original.node();
    // The backup has this erasure, and the cart that was written after it.
    erase(node, "bob").await;
    for cart in [CART, "/v1/documents/carts/bob"] {
        assert!(node.put(cart, &json!({"address": MARK})).await.is_success());
    }
    succeed(&["backup", &file], node).await;
    erase(node, "alice").await;
    original.stop().await;

    let restored = start(3).await;
    let (node, cluster) = (restored.node(), &restored.nodes[0]);
    let bytes = bytes::Bytes::from(fs::read(&file).expect("a backup"));
    cluster.restore(futures::stream::iter([Ok::<_, String>(bytes)])).await.expect("restored");
    wait_until("the cart is erased", PATIENCE, || async { node.http_get(CART).await.status == 404 }).await;
    let repetition = done_erasure(node).await;
    wait_until("the cluster has no further erasures to repeat", PATIENCE, || async {
        let notes = cluster.suspended_handlers(quorate::cluster::Consistency::Linearizable).await;
        !notes.iter().any(|note| note.contains("erasures"))
    })
    .await;

    // The command finds the same repetition.
    assert!(node.put(CART, &json!({"address": "2 New Road"})).await.is_success());
    let answer = succeed(&["restore", &file], node).await;
    let ids: Vec<&Value> = answer["erasure_ids"].as_object().expect("the ids").values().collect();
    assert_eq!(ids, [&json!([repetition["id"]])]);
    for cart in [CART, "/v1/documents/carts/bob"] {
        assert_eq!(node.http_get(cart).await.status, 200, "{cart}");
    }
    restored.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_fails_and_names_an_erased_order_that_is_open_again() {
    let _turn = shared_turn().await;
    let dir = tempfile::tempdir().expect("a directory");
    let store = format!("{}/store/", text(dir.path()));
    let original = Embedded::start(1, |_, config| config.backup.to = Some(store.clone())).await;
    let node = original.node();
    assert!(node.put("/v1/inventory/mug", &json!({"on_hand": 0, "backorder_limit": 9})).await.is_success());
    let backorder = json!({
        "customer_id": "alice", "currency": "USD", "payment_method": "pm_card_ok", "backorder": true,
        "items": [{"sku": "mug", "quantity": 1, "unit_price": 1999}], "metadata": {"deliver_to": MARK},
    });
    let placed = node.post("/v1/orders", &backorder, &[("idempotency-key", "alice")]).await.json();
    let id = placed["id"].as_str().expect("an id");
    let (path, cancel) = (format!("/v1/orders/{id}"), format!("/v1/orders/{id}/cancel"));
    let is_waiting = || async { node.http_get(&path).await.json()["status"] == "backordered" };
    wait_until("the order waits for stock", PATIENCE, is_waiting).await;
    let backup = succeed(&["backup", &store], node).await["name"].as_str().expect("a name").to_owned();
    assert!(node.post(&cancel, &json!({}), &[]).await.is_success());
    assert_eq!(node.post("/admin/v1/erasures", &json!({"customer_id": "alice"}), &[]).await.status, 202);
    done_erasure(node).await;
    original.stop().await;

    let restored = Embedded::start(1, |_, _| {}).await;
    let node = restored.node();
    let failed = run(&["restore", &store, "--backup", &backup, "--url", &node.url]).await;
    let said = String::from_utf8_lossy(&failed.stderr);
    assert!(failed.status.code() == Some(1) && said.contains(&format!("{id} (the order waits for stock)")), "{said}");
    assert!(node.post(&cancel, &json!({}), &[]).await.is_success());
    done_erasure(node).await;
    assert!(!node.http_get(&path).await.text().contains(MARK));
    succeed(&["restore", &store, "--backup", &backup], node).await;
    restored.stop().await;
}
