//! Erasures: orders and payments lose the person and keep the amounts; documents and tasks go.

use super::{
    Shop, order, paid_with,
    receiver::{Fault, Receiver},
};
use quorate::{
    Cluster, Consistency, Entity,
    shop::{
        Order, Payment,
        gateway::{
            Error, PaymentGateway, Progress,
            messages::{GatewayRequest, GatewayResponse},
        },
    },
};
use quorate_entity::encode_event;
use serde_json::{Value, json};
use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

const ROUTE: &str = "/admin/v1/erasures";
const LETTERS: &str = "/admin/v1/dead-letters";
/// It is in every personal field.
pub(super) const MARK: &str = "Zq7";

/// An order of two mugs that has the mark wherever a client can put personal data.
pub(super) fn marked_order() -> Value {
    let mut order = order("mug", 2);
    let address = json!({"name": MARK, "line1": MARK, "city": MARK, "country": "GB", "phone": MARK});
    order["customer_id"] = MARK.into();
    order["email"] = format!("{MARK}@example.org").into();
    (order["shipping_address"], order["billing_address"]) = (address.clone(), address);
    order["metadata"] = json!({MARK: MARK});
    order["gateway_customer"] = MARK.into();
    order["return_url"] = format!("https://shop.example/{MARK}").into();
    order["adjustments"] = json!([{"type": "shipping", "amount": 490}]);
    order
}

pub(super) async fn read(shop: &Shop, path: &str) -> Value {
    shop.get(path).await_answer().await.is(200).body
}

/// Sends a request, and waits until its order or payment has settled.
pub(super) async fn post(shop: &Shop, path: &str, key: &str, body: &Value) -> Value {
    let answer = shop.send("POST", path).key(key).header("prefer", "wait=20").json(body).await_answer().await;
    assert!(answer.status.is_success(), "{path}: {}", answer.text);
    answer.body
}

pub(super) fn id_of(resource: &Value) -> &str {
    resource["id"].as_str().expect("an id")
}

/// The paths of an order and of its payment.
pub(super) fn paths(order: &Value) -> (String, String) {
    (format!("/v1/orders/{}", id_of(order)), format!("/v1/payments/{}", id_of(order).replacen("ord_", "pay_", 1)))
}

/// True if the stored events of an entity contain the mark.
pub(super) async fn stores_mark<E: Entity>(shop: &Shop, path: &str) -> bool {
    let id = path.rsplit('/').next().expect("an id");
    let history = shop.cluster.entity::<E>(id).history(0, 1000, Consistency::Linearizable).await.expect("a history");
    let bytes = history.iter().flat_map(|recorded| encode_event::<E>(&recorded.event).expect("encodes").bytes);
    String::from_utf8_lossy(&bytes.collect::<Vec<u8>>()).contains(MARK)
}

/// Begins an erasure, and returns its path.
async fn begin(shop: &Shop, request: &Value) -> String {
    let begun = shop.send("POST", ROUTE).json(request).await_answer().await.is(202);
    format!("{ROUTE}/{}", begun.text("id"))
}

async fn until(shop: &Shop, erasure: &str, status: &str) -> Value {
    shop.wait_until(erasure, status, |erasure| erasure["status"] == status).await
}

async fn erase(shop: &Shop, request: Value) -> Value {
    until(shop, &begin(shop, &request).await, "done").await
}

fn counts(erasure: &Value) -> (u64, u64) {
    (erasure["redacted"].as_u64().expect("a number"), erasure["erased"].as_u64().expect("a number"))
}

fn column(list: &Value, field: &str) -> Vec<Value> {
    list["data"].as_array().expect("a list").iter().map(|entry| entry[field].clone()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn erasure_removes_every_copy_of_the_person_and_keeps_the_amounts() {
    let shop = Shop::start(3).await;
    shop.stock("mug", 10).await;
    let other = post(&shop, "/v1/orders", "other", &order("mug", 1)).await;
    let (path, payment) = paths(&post(&shop, "/v1/orders", "first", &marked_order()).await);
    shop.send("PATCH", &path).json(&json!({"metadata": {"note": MARK}})).await_answer().await.is(200);
    post(&shop, &format!("{path}/fulfillments"), "parcel", &json!({"tracking": MARK})).await;
    let one_back = json!({"items": [{"sku": "mug", "quantity": 1}], "reason": MARK});
    post(&shop, &format!("{path}/returns"), "back", &one_back).await;
    let before =
        shop.wait_until(&path, "the return has settled", |order| order["returns"][0]["restocked"] == true).await;
    let (paid, events) = (read(&shop, &payment).await, format!("{path}/events?limit=100"));
    let timeline = read(&shop, &events).await;
    let (cancelled, _) = paths(&post(&shop, "/v1/orders", "second", &marked_order()).await);
    post(&shop, &format!("{cancelled}/cancel"), "cancel", &json!({"reason": MARK})).await;
    let (_, declined) = paths(&post(&shop, "/v1/orders", "third", &paid_with(MARK, marked_order())).await);
    assert!(stores_mark::<Order>(&shop, &path).await && stores_mark::<Payment>(&shop, &payment).await);

    let erasure = erase(&shop, json!({"customer_id": MARK})).await;
    assert_eq!((counts(&erasure), &erasure["waiting_for"]), ((6, 0), &json!([])));
    assert!(erasure["gone_from_disks_by"].as_str() > erasure["done_at"].as_str(), "{erasure}");
    let own_state = format!("/admin/v1/entities/quorate_erasure/{}", id_of(&erasure));
    for shown in ["/v1/orders", "/v1/orders/export", "/v1/payments", ROUTE, events.as_str(), own_state.as_str()] {
        let text = shop.get(shown).await_answer().await.is(200).text;
        assert!(!text.contains(MARK), "{shown}: {text}");
    }
    assert!(!stores_mark::<Order>(&shop, &path).await && !stores_mark::<Order>(&shop, &cancelled).await);
    assert!(!stores_mark::<Payment>(&shop, &payment).await && !stores_mark::<Payment>(&shop, &declined).await);
    for filter in
        [format!("customer_id={MARK}"), format!("email={MARK}@example.org"), format!("metadata=note%3D{MARK}")]
    {
        assert_eq!(read(&shop, &format!("/v1/orders?{filter}")).await["data"], json!([]), "{filter}");
    }
    let replay = shop.send("POST", "/v1/orders").key("first").json(&marked_order()).await_answer().await.is(201);
    assert_eq!((replay.header("idempotent-replayed"), replay.text("customer_id")), ("true", "redacted"));

    let (after, still_paid) = (read(&shop, &path).await, read(&shop, &payment).await);
    for field in ["status", "items", "adjustments", "total", "refunded", "refundable", "created_at"] {
        assert_eq!(after[field], before[field], "{field}");
    }
    for field in ["status", "amount", "captured", "refunded", "refunds", "sandbox"] {
        assert_eq!(still_paid[field], paid[field], "{field}");
    }
    let mut types = column(&timeline, "type");
    types.push("order.redacted".into());
    assert_eq!(column(&read(&shop, &events).await, "type"), types);
    assert_eq!(read(&shop, &paths(&other).0).await, other);
    shop.stop().await;
}

/// Refuses its first request, and needs the payment's history for each one.
struct Broken(AtomicBool);

impl PaymentGateway for Broken {
    async fn attempt(&self, request: &GatewayRequest, _: u32) -> Result<GatewayResponse, Error> {
        match self.0.swap(false, Ordering::SeqCst) {
            true => Err(Error::Fatal(format!("no such method: {}", request.payment_method))),
            false => Ok(GatewayResponse::Approved { reference: format!("ref_{}", request.key) }),
        }
    }

    fn needs_progress(&self) -> bool {
        true
    }

    async fn attempt_with(&self, request: &GatewayRequest, _: &Progress) -> Result<GatewayResponse, Error> {
        self.attempt(request, 1).await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn redacted_order_loses_its_dead_letters_takes_no_new_texts_and_can_be_refunded() {
    let builder = Cluster::in_memory(1).app(quorate::shop::Shop::new().gateway(Broken(AtomicBool::new(true))));
    let shop = Shop::start_on(builder, 1).await;
    shop.stock("mug", 10).await;
    let placed = shop.send("POST", "/v1/orders").key("k").json(&paid_with(MARK, marked_order())).await_answer().await;
    let (path, payment) = paths(&placed.is(201).body);
    shop.cluster.advance(Duration::from_secs(10)).await;
    assert_eq!(read(&shop, &path).await["status"], "confirmed");
    assert_eq!(column(&read(&shop, LETTERS).await, "id").len(), 1);

    erase(&shop, json!({"customer_id": MARK, "unshipped": true})).await;
    assert_eq!(read(&shop, LETTERS).await["data"], json!([]));
    let update = shop.send("PATCH", &path).json(&json!({"email": "ada@example.org"})).await_answer().await.is(409);
    assert_eq!(update.text("reason"), "redacted");
    post(&shop, &format!("{path}/fulfillments"), "parcel", &json!({"tracking": MARK})).await;
    let refunded = post(&shop, &format!("{path}/refunds"), "refund", &json!({"reason": MARK})).await;
    assert_eq!(refunded["refunded"], refunded["total"]);
    assert!(!stores_mark::<Order>(&shop, &path).await && !stores_mark::<Payment>(&shop, &payment).await);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn erasure_waits_for_a_backorder_and_then_redacts_its_new_payment() {
    let shop = Shop::start(1).await;
    let owed = json!({"on_hand": 0, "backorder_limit": 5});
    shop.send("PUT", "/v1/inventory/mug").json(&owed).await_answer().await.is(200);
    let mut order = marked_order();
    order["backorder"] = true.into();
    let placed = shop.send("POST", "/v1/orders").key("k").json(&order).await_answer().await.is(201).body;
    let (path, payment) = paths(&placed);
    shop.wait_until(&path, "it waits for stock", |order| order["status"] == "backordered").await;

    let erasure = begin(&shop, &json!({"customer_id": MARK, "unshipped": true})).await;
    let waiting = until(&shop, &erasure, "waiting").await;
    assert_eq!(
        waiting["waiting_for"],
        json!([{"type": "order", "id": placed["id"], "reason": "the order waits for stock"}])
    );
    assert_eq!(
        (&waiting["gone_from_disks_by"], &read(&shop, &path).await["customer_id"]),
        (&Value::Null, &json!(MARK))
    );
    shop.stock("mug", 2).await;
    assert_eq!(counts(&until(&shop, &erasure, "done").await), (2, 0));
    assert_eq!(read(&shop, &path).await["status"], "confirmed");
    assert!(!stores_mark::<Order>(&shop, &path).await && !stores_mark::<Payment>(&shop, &payment).await);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn erasure_waits_until_the_last_unit_is_shipped_or_cancelled() {
    let shop = Shop::start(1).await;
    shop.stock("mug", 10).await;
    for last_step in ["fulfillments", "cancel"] {
        let placed = post(&shop, "/v1/orders", last_step, &marked_order()).await;
        let (path, _) = paths(&placed);
        let one = json!({"items": [{"sku": "mug", "quantity": 1}]});
        let entry = json!({"type": "order", "id": placed["id"], "reason": "the order has units left to ship"});
        let listed = post(&shop, ROUTE, "dry", &json!({"customer_id": MARK, "dry_run": true})).await;
        assert_eq!((&listed["data"][0]["action"], &listed["data"][0]["reason"]), (&json!("wait"), &entry["reason"]));
        post(&shop, &format!("{path}/fulfillments"), "first", &one).await;

        let erasure = begin(&shop, &json!({"customer_id": MARK})).await;
        assert_eq!(until(&shop, &erasure, "waiting").await["waiting_for"], json!([entry]));
        assert_eq!(read(&shop, &path).await["shipping_address"], placed["shipping_address"]);
        post(&shop, &format!("{path}/{last_step}"), "last", &json!({})).await;
        assert_eq!(counts(&until(&shop, &erasure, "done").await), (2, 0));
        assert!(!stores_mark::<Order>(&shop, &path).await);
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn webhooks_that_were_not_sent_go_out_redacted() {
    let (shop, receiver) = (Shop::start(1).await, Receiver::open(|_, _| Fault::Refused(500)).await);
    shop.stock("mug", 10).await;
    post(&shop, "/v1/webhook_endpoints", "we", &json!({"url": receiver.url, "enabled_events": ["order.*"]})).await;
    let placed = post(&shop, "/v1/orders", "k", &marked_order()).await;
    receiver.wait_until("the first attempt fails", |receiver| !receiver.seen().is_empty()).await;
    erase(&shop, json!({"customer_id": MARK, "unshipped": true})).await;

    receiver.change_temper(|_, _| Fault::None);
    shop.cluster.advance(Duration::from_secs(600)).await;
    assert_eq!(
        receiver.types_of(id_of(&placed)),
        ["order.created", "order.reserved", "order.authorized", "order.confirmed"]
    );
    assert!(receiver.taken().iter().all(|taken| !taken.event.to_string().contains(MARK)));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn named_entities_are_listed_by_a_dry_run_and_then_erased_once() {
    let shop = Shop::start_with_work(Cluster::in_memory(1), 1).await;
    let cart = "/v1/documents/carts/ada";
    shop.send("PUT", cart).json(&json!({"street": MARK})).await_answer().await.is(201);
    let mut tasks = Vec::new();
    for key in ["failed", "running"] {
        let task = post(&shop, "/v1/tasks", key, &json!({"queue": "mail", "payload": MARK})).await;
        let leased = post(&shop, "/v1/queues/mail/lease", &format!("lease-{key}"), &json!({"wait": "20s"})).await;
        tasks.push((
            format!("/v1/tasks/{}", id_of(&task)),
            task["id"].clone(),
            leased["tasks"][0]["lease_token"].clone(),
        ));
    }
    let failure = json!({"lease_token": tasks[0].2, "error": MARK, "retry": false});
    post(&shop, &format!("{}/fail", tasks[0].0), "fail", &failure).await;
    assert_eq!(column(&read(&shop, LETTERS).await, "error"), [json!(MARK)]);
    let amount = json!({"amount": 500, "currency": "USD"});
    let paid = json!({"amount": amount, "payment_method": "pm_card_ok", "capture": true, "metadata": {"name": MARK}});
    let payment = post(&shop, "/v1/payments", "paid", &paid).await;
    let mut request = json!({
        "documents": [{"collection": "carts", "id": "ada"}, {"collection": "carts", "id": "absent"}],
        "tasks": [tasks[0].1, tasks[1].1], "entities": [{"type": "payment", "id": payment["id"]}], "dry_run": true,
    });

    let listed = shop.send("POST", ROUTE).json(&request).await_answer().await.is(200).body;
    assert_eq!(json!(column(&listed, "type")), json!(["document", "payment", "task", "task"]));
    assert_eq!(json!(column(&listed, "action")), json!(["erase", "redact", "erase", "erase"]));
    assert_eq!((&read(&shop, cart).await["street"], &read(&shop, ROUTE).await["data"]), (&json!(MARK), &json!([])));

    request["dry_run"] = false.into();
    let erasure = format!("{ROUTE}/{}", id_of(&post(&shop, ROUTE, "once", &request).await));
    assert_eq!(counts(&until(&shop, &erasure, "done").await), (1, 3));
    for gone in [cart, tasks[0].0.as_str(), tasks[1].0.as_str()] {
        shop.get(gone).await_answer().await.is(404);
    }
    assert_eq!(read(&shop, LETTERS).await["data"], json!([]));
    assert_eq!(read(&shop, "/v1/queues/mail").await["counts"]["running"], 0);
    assert!(!stores_mark::<Payment>(&shop, id_of(&payment)).await);

    // The key names the erasure for longer than its reply is kept.
    shop.send("PUT", cart).json(&json!({"street": "new"})).await_answer().await.is(201);
    shop.cluster.advance(Duration::from_secs(25 * 3600)).await;
    post(&shop, ROUTE, "once", &request).await;
    shop.send("POST", ROUTE).key("once").json(&json!({"customer_id": "bob"})).await_answer().await.is(422);
    shop.cluster.advance(Duration::ZERO).await;
    assert_eq!(read(&shop, cart).await["street"], "new");
    assert_eq!(column(&read(&shop, &format!("{ROUTE}?since=2020-01-01T00:00:00Z")).await, "status"), [json!("done")]);
    assert_eq!(read(&shop, &format!("{ROUTE}?since=2999-01-01T00:00:00Z")).await["data"], json!([]));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn erasure_reaches_the_orders_of_all_pages() {
    let shop = Shop::start(1).await;
    // The SKU is unknown, so the orders are rejected, and have no payments.
    let (keys, order): (Vec<String>, _) = ((0..130).map(|number| format!("k{number}")).collect(), marked_order());
    futures::future::join_all(keys.iter().map(|key| post(&shop, "/v1/orders", key, &order))).await;
    let listed = post(&shop, ROUTE, "dry", &json!({"customer_id": MARK, "dry_run": true})).await;
    assert_eq!((column(&listed, "id").len(), &listed["has_more"]), (130, &json!(false)));
    let both = json!({"customer_id": MARK, "email": order["email"], "dry_run": true});
    assert_eq!(column(&post(&shop, ROUTE, "both", &both).await, "customer_id"), vec![json!(MARK); 130]);
    assert_eq!(counts(&erase(&shop, json!({"customer_id": MARK})).await), (130, 0));
    let keys: Vec<String> = keys.iter().map(|key| format!("later-{key}")).collect();
    futures::future::join_all(keys.iter().map(|key| post(&shop, "/v1/orders", key, &order))).await;
    assert_eq!(counts(&erase(&shop, json!({"email": order["email"]})).await), (130, 0));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn erasure_by_email_finds_every_guest_and_spares_others_with_the_same_customer_id() {
    let shop = Shop::start(1).await;
    shop.stock("mug", 10).await;
    let mut orders = Vec::new();
    for (key, customer_id, email) in [
        ("1", "guest", json!("Zoë.Zq7@Example.org")),
        ("2", "guest_2", json!("zoë.zq7@example.org")),
        ("3", "guest", json!("bob@example.org")),
        ("4", "member", Value::Null),
    ] {
        let mut order = order("mug", 1);
        (order["customer_id"], order["email"]) = (customer_id.into(), email);
        orders.push(post(&shop, "/v1/orders", key, &order).await);
    }
    let email = " ZOË.ZQ7@EXAMPLE.ORG\n";
    let listed = post(&shop, ROUTE, "dry", &json!({"email": email, "unshipped": true, "dry_run": true})).await;
    assert_eq!(json!(column(&listed, "type")), json!(["order", "order", "payment", "payment"]));
    for order in &orders[..2] {
        let entry =
            json!({"type": "order", "id": order["id"], "action": "redact", "customer_id": order["customer_id"]});
        assert!(listed["data"].as_array().expect("a list").contains(&entry), "{listed}");
    }

    let erasure = erase(&shop, json!({"email": email, "customer_id": "member", "unshipped": true})).await;
    assert_eq!(counts(&erasure), (6, 0));
    for (order, customer_id) in orders.iter().zip(["redacted", "redacted", "guest", "redacted"]) {
        assert_eq!(read(&shop, &paths(order).0).await["customer_id"], customer_id);
    }
    for shown in ["/v1/orders".to_owned(), format!("/admin/v1/entities/quorate_erasure/{}", id_of(&erasure))] {
        let text = read(&shop, &shown).await.to_string();
        assert!(!text.to_lowercase().contains("zq7"), "{text}");
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_erasure_is_refused_with_its_field() {
    let shop = Shop::start_with_work(Cluster::in_memory(1), 1).await;
    let too_many: Vec<_> = (0..1001).map(|id| json!({"collection": "carts", "id": id.to_string()})).collect();
    let cases = [
        (json!({"dry_run": true}), "body"),
        (json!({"documents": too_many}), "body"),
        (json!({"customer_id": ""}), "customer_id"),
        (json!({"customer": "ada"}), "customer"),
        (json!({"customer_id": "ada", "unshipped": "yes"}), "unshipped"),
        (json!({"email": "ada"}), "email"),
        (json!({"email": "Ada <ada@example.org>"}), "email"),
        (json!({"documents": "carts/ada"}), "documents"),
        (json!({"documents": [{"collection": "carts"}]}), "documents[0]"),
        (json!({"documents": [{"collection": "carts", "id": "a/b"}]}), "documents[0]"),
        (json!({"tasks": ["ord_1"]}), "tasks[0]"),
        (json!({"entities": [{"type": "stock", "id": "mug"}]}), "entities[0].type"),
    ];
    for (request, field) in cases {
        let refused = shop.send("POST", ROUTE).json(&request).problem().await;
        assert_eq!((refused.0, refused.2.as_str()), (422, field));
    }
    assert_eq!(shop.get(&format!("{ROUTE}/era_none")).problem().await.0, 404);
    assert_eq!(shop.get(&format!("{ROUTE}?since=yesterday")).problem().await.2, "since");
    assert_eq!(read(&shop, ROUTE).await["data"], json!([]));
    shop.stop().await;
}
