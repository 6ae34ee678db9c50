//! Puts a marked text into a document, a task, a workflow, an actor and an order, and erases them.
//!
//! An order that is confirmed keeps its text until it is shipped.
//! When an erasure is done, no read and no repeated request shows the text. After `storage.purge_after` in a healed
//! cluster, no disk has it.

use super::{
    client::{Client, Request, text},
    feed,
};
use crate::{counters, world::name};
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::{ops::RangeInclusive, time::Duration};
use tokio::time::{Instant, sleep};

/// Only the orders of this folder have this currency. The shop's checks do not know them, and leave their charges out.
pub const CURRENCY: &str = "EUR";
/// Each marked text begins with this.
const MARK: &str = "Zq7-";
/// This text must also leave the disks. Those in a new order stay for a day, in the reply under its idempotency key.
const PURGED: &str = "Zq7-purged";
const PAUSE_MS: RangeInclusive<u64> = 0..=30_000;
/// A world does not wait for a later purge.
const PURGE_AFTER_MAX: Duration = Duration::from_secs(60);
/// A backup that has broken off keeps the old shards of a resharding for this long.
const BROKEN_BACKUP: Duration = Duration::from_secs(60);
const DISK_POLL: Duration = Duration::from_secs(4);

const IN_FAULTS: &str = "erasure: one is done during the faults";
const WAITS: &str = "erasure: one waits for its order";
const STORED: &str = "erasure: the text is on a disk before";
const ON_DISKS: &str = "erasure: the disks are checked";
pub const COUNTERS: &[&str] = &[IN_FAULTS, WAITS, STORED, ON_DISKS];

#[derive(Default)]
pub struct Erasure {
    /// The paths of the erased entities, each with the time at which its erasure was seen to be done.
    erased: Mutex<Vec<(String, Instant)>>,
}

impl Erasure {
    pub async fn run(&self, client: &Client) {
        client.write(client.request("PUT", "/v1/inventory/gift", json!({"on_hand": 1_000})), &[200, 201]).await;
        let mut people = 0..;
        while client.pause(PAUSE_MS).await {
            let enqueue = client.request("POST", "/v1/tasks", json!({"queue": "people", "payload": PURGED}));
            let (request, order, paths) = create(client, &format!("p{}", people.next().unwrap_or(0)), &enqueue).await;
            // Without a pause, the order is still in progress.
            if client.one_in(2) {
                client.pause(PAUSE_MS).await;
            }
            let erasure = client.write(client.request("POST", "/admin/v1/erasures", request), &[202]).await;
            let path = format!("/admin/v1/erasures/{}", text(&erasure.body["id"]));
            // The job needs a moment to find that it must wait.
            sleep(Duration::from_millis(30)).await;
            if client.until(&path, |erasure| erasure["status"] != "running").await["status"] == "waiting" {
                counters::count(WAITS);
                ship(client, &order).await;
                client.until(&path, |erasure| erasure["status"] == "done").await;
            }
            let erased = client.read(&order).await;
            client.expect(erased["status"] != "confirmed", || format!("LOST: {order} is erased, and not shipped"));
            if !client.is_stopped() {
                counters::count(IN_FAULTS);
            }
            let repeated = client.send(&enqueue).await;
            client.expect(repeated.is_replay, || format!("{enqueue} gets {repeated} after its erasure"));
            expect_no_mark(client, "the repeated enqueue", &repeated.body);
            for path in paths {
                self.erased.lock().push((path.clone(), Instant::now()));
                expect_no_mark(client, &path, &client.read(&path).await);
            }
        }
    }

    pub async fn check(&self, client: &Client) {
        tokio::join!(check_disks(client), self.check_reads(client, Instant::now()));
        let lists = ["/v1/documents/people?limit=100", "/v1/tasks?queue=people", "/v1/workflows?kind=people"];
        let feeds = feed::parts(client).map(|part| format!("/v1/feed/{part}?limit=1000&include=events,state"));
        for path in lists.map(str::to_owned).into_iter().chain(feeds) {
            expect_no_mark(client, &path, &client.read(&path).await);
        }
    }

    /// Reads the entities that were erased before `since`.
    pub async fn check_reads(&self, client: &Client, since: Instant) {
        let erased = self.erased.lock().clone();
        for (path, _) in erased.iter().filter(|(_, at)| *at < since) {
            // The shop may still change an order that is redacted.
            let is_deleted = !path.starts_with("/v1/orders") && !path.starts_with("/v1/payments");
            let found = if is_deleted { client.keep(path).await } else { client.read(path).await };
            expect_no_mark(client, path, &found);
            client.expect(!is_deleted || found == "not-found", || format!("{path} is erased, and is {found}"));
        }
    }
}

/// Ships the order when it is confirmed, unless it fails before.
async fn ship(client: &Client, path: &str) {
    let has_settled =
        |order: &Value| ["confirmed", "cancelled", "rejected", "expired"].contains(&text(&order["status"]));
    let order = client.until(path, has_settled).await;
    if order["status"] == "confirmed" {
        client.expect(order["redacted_at"].is_null(), || format!("LOST: {path} is erased before its shipment"));
        // The reply under a key would keep the order's metadata on the disks.
        client.send(&client.request("POST", &format!("{path}/fulfillments"), json!({})).without_key()).await;
    }
}

/// Stores the data of a person. Returns the request that erases it, the path of the order, and those of all entities.
async fn create(client: &Client, person: &str, enqueue: &Request) -> (Value, String, Vec<String>) {
    let create = |method, path: &str, body| client.write(client.request(method, path, body), &[201, 202]);
    let [document, workflow, actor] =
        ["documents", "workflows", "actors"].map(|of| format!("/v1/{of}/people/{person}"));
    create("PUT", &document, json!({"name": PURGED})).await;
    create("PUT", &workflow, json!({"input": PURGED})).await;
    create("POST", &format!("{actor}/calls/greet"), json!({"args": [PURGED]})).await;
    let task_id = client.write(enqueue.clone(), &[201, 202]).await.body["id"].take();
    let customer = format!("{MARK}{person}");
    let order = json!({
        "customer_id": customer, "email": format!("{customer}@example.org"), "currency": CURRENCY,
        "payment_method": "pm_card_ok", "items": [{"sku": "gift", "quantity": 1, "unit_price": 500}],
    });
    let order_id = create("POST", "/v1/orders", order).await.body["id"].take();
    let (task, order) = (format!("/v1/tasks/{}", text(&task_id)), format!("/v1/orders/{}", text(&order_id)));
    let patch = client.request("PATCH", &order, json!({"metadata": {"note": PURGED}})).without_key();
    client.send(&patch).await;
    for path in [&document, &workflow, &task, &order] {
        let found = client.read(path).await;
        client.expect(found.to_string().contains(PURGED), || format!("LOST: {path} is {found} before its erasure"));
    }
    if checks_disks(client) && holder(client).is_some() {
        counters::count(STORED);
    }
    let run = json!([{"kind": "people", "key": person}]);
    let mut request = json!({
        "documents": [{"collection": "people", "id": person}], "tasks": [task_id], "workflows": run, "actors": run,
    });
    match client.one_in(2) {
        true => request["customer_id"] = customer.into(),
        false => request["email"] = format!("{customer}@EXAMPLE.org").into(),
    }
    let (events, payment) = (format!("{order}/events?limit=100"), order.replace("orders/ord_", "payments/pay_"));
    (request, order.clone(), vec![document, workflow, actor, task, order, events, payment])
}

/// Call it when the cluster has healed, and the last erasure is done.
async fn check_disks(client: &Client) {
    if !checks_disks(client) {
        return;
    }
    let config = &client.world.settings.config;
    let mut deadline = Instant::now() + config.storage.purge_after;
    if client.world.shards() > config.cluster.shards {
        deadline += BROKEN_BACKUP;
    }
    while let Some(machine) = holder(client) {
        if !client.expect(Instant::now() < deadline, || format!("the disk of {} has erased text", name(machine))) {
            return;
        }
        sleep(DISK_POLL).await;
    }
    counters::count(ON_DISKS);
}

fn checks_disks(client: &Client) -> bool {
    client.world.settings.config.storage.purge_after <= PURGE_AFTER_MAX
}

/// A member whose disk has the text.
fn holder(client: &Client) -> Option<usize> {
    client.world.members().into_iter().find(|machine| client.world.store(*machine).contains(PURGED.as_bytes()))
}

fn expect_no_mark(client: &Client, path: &str, found: &Value) {
    client.expect(!found.to_string().contains(MARK), || format!("{path} shows erased text: {found}"));
}
