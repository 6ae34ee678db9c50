//! Resharding of a running cluster.

mod command;
mod effects;
mod everything;
mod feed;

use super::{PATIENCE, Shop, backup, hold::set_held};
use bytesize::ByteSize;
use futures::{StreamExt, TryStreamExt};
use parking_lot::Mutex;
use quorate::{Builder, Cluster, Context, Decision, Entity, entity::ShardId};
use serde_json::{Value, json};
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

const GROWTH: &str = "/admin/v1/growth";
const STATUS: &str = "/admin/v1/status";

/// The ids of the brakes that are applied. Each test has its own id.
static APPLIED: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());

/// Keeps a move from ending: a move waits while the `placement` of a stored entity panics.
struct Brake(&'static str);

impl Brake {
    async fn apply(shop: &Shop, id: &'static str) -> Self {
        shop.cluster.entity::<Self>(id).ask(()).await.expect("a healthy cluster takes it");
        APPLIED.lock().insert(id);
        Self(id)
    }

    fn release(self) {
        APPLIED.lock().remove(self.0);
    }
}

impl Entity for Brake {
    const TYPE: &'static str = "brake";
    type State = bool;
    type Command = ();
    type Event = bool;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &bool, (): (), _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![true], ())
    }

    fn evolve(exists: &mut bool, event: &bool) {
        *exists = *event;
    }

    fn placement(id: &str) -> &str {
        let is_applied = APPLIED.lock().contains(id);
        assert!(!is_applied, "the test holds the move back");
        id
    }
}

/// Starts a cluster with two shards.
async fn start_on(builder: Builder, nodes: usize) -> Shop {
    let builder = builder.entity::<Brake>().configure(|config| config.cluster.shards = 2);
    Shop::start_with_work(builder, nodes).await
}

async fn start(nodes: usize) -> Shop {
    start_on(Cluster::in_memory(nodes), nodes).await
}

async fn until(reason: &str, holds: impl Fn() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < PATIENCE, "{reason}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

async fn read(shop: &Shop, path: &str) -> Value {
    shop.get(path).await_answer().await.is(200).body
}

async fn begin(shop: &Shop, shards: u16) -> Value {
    shop.send("PUT", GROWTH).json(&json!({"shards": shards})).await_answer().await.is(200).body
}

/// Waits until every node has switched to this number of shards.
async fn until_grown(shop: &Shop, shards: u16) {
    let grown = shop.wait_until(GROWTH, "the cluster switches", |growth| growth["shards"] == shards).await;
    assert_eq!(grown, json!({"shards": shards, "move": null, "cancelled": null}));
    for node in (0..shop.routers.len()).map(|node| shop.cluster.on_node(node)) {
        let has_switched = || node.growing_to().is_none() && node.shards().len() == usize::from(shards);
        until("every node learns of the switch", has_switched).await;
    }
}

async fn grow(shop: &Shop, shards: u16) {
    begin(shop, shards).await;
    until_grown(shop, shards).await;
}

/// Stores documents in the collection `c`, enough for every new shard to get some.
async fn fill(shop: &Shop) {
    for number in 0..30 {
        let document = json!({"number": number, "colour": if number % 3 == 0 { "red" } else { "blue" }});
        shop.send("PUT", &format!("/v1/documents/c/{number}")).json(&document).await_answer().await.is(201);
    }
}

async fn documents(shop: &Shop) -> Vec<Value> {
    backup::list(shop, "/v1/documents/c", "id").await
}

async fn document_ids(shop: &Shop) -> Vec<Value> {
    documents(shop).await.iter().map(|document| document["id"].clone()).collect()
}

/// The detail of the 409 that both the move and its dry run get.
async fn conflict(shop: &Shop, shards: u16) -> String {
    let ask = |dry_run: bool| shop.send("PUT", GROWTH).json(&json!({"shards": shards, "dry_run": dry_run}));
    assert_eq!(ask(true).await_answer().await.is(409).text("code"), "conflict");
    let refused = ask(false).await_answer().await.is(409);
    assert_eq!(refused.text("code"), "conflict");
    refused.text("detail").to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn dry_run_and_refused_requests_change_nothing() {
    let shop = start(1).await;
    for shards in [json!(0), json!(1), json!(3), json!(1026), json!(70_000), json!(-2), json!("4")] {
        let refused = shop.send("PUT", GROWTH).json(&json!({"shards": shards})).problem().await;
        assert_eq!(refused, (422, "validation-failed".into(), "shards".into()), "{shards}");
    }
    assert_eq!(shop.send("DELETE", GROWTH).problem().await.1, "conflict");

    let dry_run = shop.send("PUT", GROWTH).json(&json!({"shards": 6, "dry_run": true}));
    let plan = dry_run.await_answer().await.is(200).body["plan"].clone();
    let member = &plan["members"][0];
    assert_eq!(json!([plan["from"], plan["to"], member["replicas"], member["checked"]]), json!([2, 6, 6, true]));

    let unchanged = json!({"shards": 2, "move": null, "cancelled": null});
    assert_eq!(begin(&shop, 2).await, unchanged);
    assert_eq!(read(&shop, GROWTH).await, unchanged);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn move_is_refused_without_enough_memory_or_disk_space() {
    let small = Cluster::in_memory(1).configure(|config| config.node.memory_max = Some(ByteSize::mib(256)));
    let shop = start_on(small.allow_faults(), 1).await;
    fill(&shop).await;
    let detail = conflict(&shop, 1024).await;
    assert!(detail.contains("memory"), "{detail}");

    let fault = json!({"fault": "nearly-full-disk", "free_bytes": 0, "duration_ms": 600_000});
    shop.send("POST", "/admin/v1/faults").json(&fault).await_answer().await.is(201);
    shop.wait_until(STATUS, "the node notices its disk", |status| status["disk_full"] == true).await;
    let detail = conflict(&shop, 4).await;
    assert!(detail.contains("disk"), "{detail}");
    assert_eq!(read(&shop, GROWTH).await["move"], Value::Null);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cancelled_move_leaves_the_old_shards_whole_and_a_later_move_succeeds() {
    let shop = start(1).await;
    fill(&shop).await;
    let before = documents(&shop).await;
    let brake = Brake::apply(&shop, "cancelled").await;
    let begun = begin(&shop, 4).await;
    assert_eq!(json!([begun["shards"], begun["move"]["shards"]]), json!([2, 4]));
    assert_eq!(begin(&shop, 4).await["move"]["began_at"], begun["move"]["began_at"], "it is the same move");
    let detail = conflict(&shop, 6).await;
    assert!(detail.contains('4'), "{detail}");
    shop.wait_until(GROWTH, "the move names its problem", |growth| growth["move"]["problems"][0].is_string()).await;
    assert_eq!(read(&shop, "/admin/v1/shards").await["data"].as_array().map(Vec::len), Some(2));

    for _repeat in 0..2 {
        let ended = shop.send("DELETE", GROWTH).await_answer().await.is(200).body;
        assert!(ended["shards"] == 2 && ended["move"].is_null() && ended["cancelled"].is_string(), "{ended}");
    }
    brake.release();
    shop.wait_until(STATUS, "the node learns of the cancel", |status| status["growing_to"].is_null()).await;
    assert_eq!(documents(&shop).await, before);

    // The first move may have copied this document.
    shop.send("DELETE", "/v1/documents/c/7").await_answer().await.is(200);
    let left = documents(&shop).await;
    assert_eq!(left.len(), before.len() - 1);
    grow(&shop, 6).await;
    assert_eq!(documents(&shop).await, left);
    assert_eq!(shop.send("DELETE", GROWTH).problem().await.1, "conflict", "it is too late after the switch");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_replica_cancels_the_move_and_is_refilled() {
    let shop = start(3).await;
    fill(&shop).await;
    let (before, brake) = (documents(&shop).await, Brake::apply(&shop, "barred").await);
    begin(&shop, 4).await;
    shop.cluster.refill(ShardId(1)).await.expect("two other replicas are sound");
    let ended = shop.wait_until(GROWTH, "the move ends", |growth| growth["move"].is_null()).await;
    assert_eq!(ended["cancelled"], "a replica of shard 1 was wrong, and may have been copied");
    brake.release();
    let is_refilled = |replica: &Value| replica["last_refill"].is_object();
    let has_refill = |all: &Value| all["data"].as_array().is_some_and(|all| all.iter().any(is_refilled));
    shop.wait_until("/admin/v1/replicas", "the replica is refilled", has_refill).await;
    assert_eq!(documents(&shop).await, before);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn held_cluster_stays_held_through_a_move() {
    let shop = start(1).await;
    fill(&shop).await;
    let before = documents(&shop).await;
    set_held(&shop, true).await;
    grow(&shop, 4).await;
    let write = |number: usize| shop.send("PUT", &format!("/v1/documents/c/{number}")).json(&json!({}));
    for number in 0..before.len() {
        assert_eq!(write(number).problem().await.1, "held");
    }
    assert_eq!(read(&shop, STATUS).await["hold"]["complete"], true);
    assert_eq!(documents(&shop).await, before);

    set_held(&shop, false).await;
    for number in 0..before.len() {
        write(number).await_answer().await.is(200);
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_that_is_read_during_the_switch_is_complete() {
    let shop = start(1).await;
    fill(&shop).await;
    let before = document_ids(&shop).await;
    let mut parts = shop.cluster.backup().await.expect("a healthy cluster takes one").into_stream();
    let mut file = parts.next().await.expect("a header").expect("it does not break off").to_vec();
    grow(&shop, 4).await;
    shop.send("PUT", "/v1/documents/c/later").json(&json!({})).await_answer().await.is(201);
    let rest: Vec<_> = parts.try_collect().await.expect("the old shards stay open for it");
    file.extend(rest.concat());

    let restored = start(1).await;
    backup::put(&restored, 0, &file).await.is(200);
    assert_eq!(document_ids(&restored).await, before);
    tokio::join!(shop.stop(), restored.stop());
}

#[tokio::test(flavor = "multi_thread")]
async fn status_suggests_a_number_of_shards_until_the_move_begins() {
    let shop = start_on(Cluster::in_memory(3).configure(|config| config.cluster.replication_factor = 1), 3).await;
    let suggests =
        |status: &Value| status["warnings"][0].as_str().is_some_and(|text| text.contains("grow --shards 6`"));
    assert_eq!(shop.wait_until(STATUS, "one node has no shard", suggests).await["growing_to"], Value::Null);
    let brake = Brake::apply(&shop, "suggested").await;
    begin(&shop, 6).await;
    let during = shop.wait_until(STATUS, "the node learns of the move", |status| status["growing_to"] == 6).await;
    assert_eq!(during["warnings"], json!([]));
    brake.release();
    until_grown(&shop, 6).await;
    assert_eq!(read(&shop, STATUS).await["warnings"], json!([]));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn move_knows_its_rows_and_waits_before_it_fills_a_disk() {
    let shop = start_on(Cluster::in_memory(2).allow_faults(), 2).await;
    fill(&shop).await;
    let brake = Brake::apply(&shop, "space").await;
    begin(&shop, 4).await;
    let is_counted = |growth: &Value| growth["move"]["rows_estimated"].is_u64();
    // Each document and the brake have a record and an event.
    assert_eq!(shop.wait_until(GROWTH, "the rows are counted", is_counted).await["move"]["rows_estimated"], 62);

    let free_bytes = shop.cluster.config().storage.reserve_bytes.as_u64() + (1 << 20);
    let fault = json!({"fault": "nearly-full-disk", "free_bytes": free_bytes, "duration_ms": 600_000});
    let fault = shop.send_to(1, "POST", "/admin/v1/faults").json(&fault).await_answer().await.is(201);
    let waits = |growth: &Value| growth["move"]["problems"].to_string().contains("node-2 has too little disk space");
    shop.wait_until(GROWTH, "the copy waits", waits).await;
    brake.release();
    shop.send("PUT", "/v1/documents/c/new").json(&json!(1)).await_answer().await.is(201);
    shop.send_to(1, "DELETE", &format!("/admin/v1/faults/{}", fault.body["id"])).await_answer().await;
    until_grown(&shop, 4).await;
    shop.stop().await;
}
