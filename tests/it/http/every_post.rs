//! Repeats every POST route of the API: on every node, concurrently, and while the owner is partitioned. Each must have
//! one effect and one response.

use super::{PATIENCE, Shop, order, tasks};
use axum::http::HeaderValue;
use futures::future::join_all;
use quorate::Cluster;
use quorate_net::transport::memory::Network;
use serde_json::{Value, json};
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

/// A valid request, and a different request that must not reuse its key.
struct Ready {
    path: String,
    body: Value,
    other: (String, Value),
}

impl Ready {
    fn new(path: &str, body: Value, other: Value) -> Self {
        Self { path: path.to_owned(), body, other: (path.to_owned(), other) }
    }

    /// For routes without a body, the second request differs in its path.
    fn of_paths(path: &str, action: &str, other: &str) -> Self {
        let (path, other) = (format!("{path}/{action}"), format!("{path}/{other}"));
        Self { path, body: json!({}), other: (other, json!({})) }
    }
}

/// The paths of all POSTs, as they are described.
async fn posts(shop: &Shop) -> Vec<String> {
    let described = shop.get("/openapi.json").await_answer().await.is(200).body;
    let paths = described["paths"].as_object().expect("paths").iter();
    let posts: Vec<String> =
        paths.filter(|(_, methods)| methods.get("post").is_some()).map(|(path, _)| path.clone()).collect();
    // Faults and their keys are local to a node. Leaving has separate tests. A backup changes nothing, and a restore is
    // identified by its file. Stripe's events have no keys, and only an unknown payment can be settled: stripe.rs repeats
    // both. Leases and commits of runs store no answers: work/runs/workflows.rs repeats them. A reconciliation stores
    // none either, and records nothing twice: stripe/reconcile.rs repeats it. The shop has no hosted actor to restart:
    // tests/it/actors/supervision.rs repeats that.
    let elsewhere = [
        "/admin/v1/actors/{name}/{id}/restart",
        "/admin/v1/faults",
        "/admin/v1/members/{name}/leave",
        "/admin/v1/backup",
        "/admin/v1/restore",
        "/v1/gateway/stripe",
        "/admin/v1/payments/{id}/settle",
        "/admin/v1/reconcile",
        "/v1/runs/lease",
        "/v1/runs/commit",
    ];
    let posts: Vec<String> = posts.into_iter().filter(|post| !elsewhere.contains(&post.as_str())).collect();
    assert!(posts.len() >= 15, "{posts:?}");
    posts
}

/// Creates the resources that a POST needs. `tag` makes them unique to this request.
async fn ready(shop: &Shop, post: &str, tag: &str) -> Ready {
    let part = |amount: u64| json!({"amount": {"amount": amount, "currency": "USD"}});
    let parcel = |quantity: u64| json!({"items": [{"sku": tag, "quantity": quantity}]});
    match post {
        "/v1/orders" => {
            put(shop, tag).await;
            Ready::new(post, order(tag, 1), order(tag, 2))
        }
        "/v1/orders/{id}/cancel" => {
            Ready::new(&(confirmed(shop, tag).await + "/cancel"), json!({"reason": "a"}), json!({"reason": "b"}))
        }
        "/v1/orders/{id}/fulfillments" => {
            Ready::new(&(confirmed(shop, tag).await + "/fulfillments"), parcel(1), parcel(2))
        }
        "/v1/orders/{id}/returns" => {
            let order = confirmed(shop, tag).await;
            insist(shop, &format!("{order}/fulfillments"), "all", &json!({})).await;
            Ready::new(&(order + "/returns"), parcel(1), parcel(2))
        }
        "/v1/orders/{id}/refunds" => Ready::new(&(confirmed(shop, tag).await + "/refunds"), part(300), part(299)),
        "/v1/orders/{id}/payments" => Ready::new(&(invoiced(shop, tag).await + "/payments"), part(300), part(299)),
        "/v1/orders/{id}/credits" => Ready::new(&(invoiced(shop, tag).await + "/credits"), part(300), part(299)),
        "/v1/orders/{id}/resolve" => {
            let order = invoiced(shop, tag).await;
            for action in ["payments", "refunds"] {
                insist(shop, &format!("{order}/{action}"), action, &part(300)).await;
            }
            Ready::new(&(order + "/resolve"), json!({"action": "refunded_outside"}), json!({"action": "retry"}))
        }
        "/v1/inventory/import" => {
            let rows = |on_hand: u64| json!({"items": [{"sku": tag, "on_hand": on_hand}]});
            Ready::new(post, rows(5), rows(6))
        }
        "/v1/payments" => Ready::new(post, payment(1000), payment(999)),
        "/v1/payments/{id}/capture" => Ready::new(&(authorized(shop, tag).await + "/capture"), part(500), part(499)),
        "/v1/payments/{id}/void" => Ready::of_paths(&authorized(shop, tag).await, "void", "capture"),
        "/v1/payments/{id}/refunds" => {
            let payment = authorized(shop, tag).await;
            insist(shop, &format!("{payment}/capture"), "all", &json!({})).await;
            Ready::new(&(payment + "/refunds"), part(300), part(299))
        }
        "/v1/inventory/{sku}/adjustments" => {
            put(shop, tag).await;
            let adjust = |delta: i64| json!({"delta": delta, "reason": "broken"});
            Ready::new(&format!("/v1/inventory/{tag}/adjustments"), adjust(-1), adjust(-2))
        }
        "/v1/reservations" => {
            put(shop, tag).await;
            Ready::new(post, hold(tag, 1), hold(tag, 2))
        }
        "/v1/reservations/{id}/commit" => Ready::of_paths(&held(shop, tag).await, "commit", "release"),
        "/v1/reservations/{id}/release" => Ready::of_paths(&held(shop, tag).await, "release", "commit"),
        "/v1/reservations/{id}/extend" => {
            Ready::new(&(held(shop, tag).await + "/extend"), json!({"ttl": "1h"}), json!({"ttl": "2h"}))
        }
        "/v1/webhook_endpoints" => Ready::new(post, endpoint(tag), endpoint("another")),
        "/v1/webhook_endpoints/{id}" => {
            let endpoint = insist(shop, "/v1/webhook_endpoints", tag, &endpoint(tag)).await;
            let path = format!("/v1/webhook_endpoints/{}", endpoint["id"].as_str().expect("an id"));
            Ready::new(&path, json!({"description": "a"}), json!({"description": "b"}))
        }
        "/v1/webhook_endpoints/{id}/rotate-secret" => {
            let endpoint = insist(shop, "/v1/webhook_endpoints", tag, &endpoint(tag)).await;
            let path = format!("/v1/webhook_endpoints/{}/rotate-secret", endpoint["id"].as_str().expect("an id"));
            Ready::new(&path, json!({"grace": "1h"}), json!({"grace": "2h"}))
        }
        "/v1/webhook_endpoints/{id}/send" => {
            let endpoint = insist(shop, "/v1/webhook_endpoints", tag, &endpoint(tag)).await;
            let path = format!("/v1/webhook_endpoints/{}/send", endpoint["id"].as_str().expect("an id"));
            Ready::new(
                &path,
                json!({}),
                json!({"subject": confirmed(shop, tag).await.rsplit_once('/').expect("an id").1}),
            )
        }
        "/v1/tasks" => Ready::new(post, job(tag, 1), job(tag, 2)),
        "/v1/tasks/batch" => Ready::new(post, json!({"tasks": [job(tag, 1)]}), json!({"tasks": [job(tag, 2)]})),
        "/v1/tasks/{id}/cancel" => {
            let (path, token) = leased(shop, tag).await;
            Ready { path: format!("{path}/cancel"), body: json!({}), other: (format!("{path}/extend"), token) }
        }
        "/v1/tasks/{id}/complete" | "/v1/tasks/{id}/fail" | "/v1/tasks/{id}/extend" | "/v1/tasks/{id}/release" => {
            let ((path, token), action) = (leased(shop, tag).await, post.rsplit_once('/').expect("an action").1);
            let mut body = token.clone();
            if action == "fail" {
                body["error"] = "no paper".into();
            }
            let other = if action == "extend" { "complete" } else { "extend" };
            Ready { path: format!("{path}/{action}"), body, other: (format!("{path}/{other}"), token) }
        }
        "/v1/tasks/{id}/retry" => {
            let (path, mut failure) = leased(shop, tag).await;
            (failure["error"], failure["retry"]) = ("no paper".into(), false.into());
            insist(shop, &format!("{path}/fail"), "fail", &failure).await;
            Ready::of_paths(&path, "retry", "cancel")
        }
        "/v1/queues/{queue}/purge" => Ready::of_paths(&format!("/v1/queues/{tag}"), "purge", "retry-failed"),
        "/v1/queues/{queue}/retry-failed" => Ready::of_paths(&format!("/v1/queues/{tag}"), "retry-failed", "purge"),
        "/v1/queues/{queue}/lease" => {
            insist(shop, "/v1/tasks", tag, &job(tag, 1)).await;
            let lease = |max: u64| json!({"max": max, "wait": "20s", "lease": "1h"});
            Ready::new(&format!("/v1/queues/{tag}/lease"), lease(1), lease(2))
        }
        "/v1/queues/{queue}/complete" => {
            let (path, mut task) = leased(shop, tag).await;
            task["id"] = path.rsplit_once('/').expect("an id").1.into();
            let path = format!("/v1/queues/{tag}/complete");
            Ready::new(&path, json!({"tasks": [task.clone()]}), json!({"tasks": [task.clone(), task]}))
        }
        "/v1/workflows/{kind}" => Ready::new(&format!("/v1/workflows/{tag}"), json!({"input": 1}), json!({"input": 2})),
        "/v1/workflows/{kind}/{key}/signals/{name}" => {
            Ready::new(&(workflow(shop, tag).await + "/signals/go"), json!(1), json!(2))
        }
        "/v1/workflows/{kind}/{key}/calls/{name}" => {
            Ready::new(&(workflow(shop, tag).await + "/calls/a"), json!(1), json!(2))
        }
        "/v1/workflows/{kind}/{key}/cancel" => Ready::of_paths(&workflow(shop, tag).await, "cancel", "resume"),
        "/v1/workflows/{kind}/{key}/resume" => {
            let path = workflow(shop, tag).await;
            block(shop, tag).await;
            Ready::of_paths(&path, "resume", "cancel")
        }
        "/v1/actors/{kind}/{key}/calls/{method}" => Ready::of_paths(&format!("/v1/actors/{tag}/1/calls"), "a", "b"),
        "/v1/actors/{kind}/{key}/resume" => {
            let path = format!("/v1/actors/{tag}/1");
            until_answered(shop, 0, &format!("{path}/calls/a"), tag, &json!({})).await;
            block(shop, tag).await;
            Ready::of_paths(&path, "resume", "calls/a")
        }
        "/v1/schedules/{name}/pause" => Ready::of_paths(&schedule(shop, tag).await, "pause", "resume"),
        "/v1/schedules/{name}/resume" => Ready::of_paths(&schedule(shop, tag).await, "resume", "pause"),
        "/v1/schedules/{name}/trigger" => Ready::of_paths(&schedule(shop, tag).await, "trigger", "pause"),
        "/admin/v1/erasures" => Ready::new(post, json!({"customer_id": tag}), json!({"customer_id": "nobody"})),
        "/admin/v1/dead-letters/{id}/retry" => Ready::of_paths(&letter(shop, tag).await, "retry", "discard"),
        "/admin/v1/dead-letters/{id}/discard" => Ready::of_paths(&letter(shop, tag).await, "discard", "retry"),
        "/admin/v1/entities/{type}/{id}/stop" => Ready::of_paths(&stock(shop, tag).await, "stop", "resume"),
        "/admin/v1/entities/{type}/{id}/resume" => Ready::of_paths(&stock(shop, tag).await, "resume", "stop"),
        "/admin/v1/entities/{type}/{id}/commands" => {
            let adjust = |delta: i64| json!({"adjust": {"delta": delta, "reason": "found"}});
            Ready::new(&(stock(shop, tag).await + "/commands"), adjust(1), adjust(2))
        }
        _ => panic!("POST {post} is not in this table: say here how it is sent, so that its keys are tested"),
    }
}

/// Creates a stock entity and returns its admin path.
async fn stock(shop: &Shop, tag: &str) -> String {
    put(shop, tag).await;
    format!("/admin/v1/entities/stock/{tag}")
}

fn payment(amount: u64) -> Value {
    json!({"amount": {"amount": amount, "currency": "USD"}, "payment_method": "pm_card_ok"})
}

/// A webhook endpoint with no listener, subscribed to an event that never occurs here.
fn endpoint(tag: &str) -> Value {
    json!({"url": format!("http://127.0.0.1:9/{tag}"), "enabled_events": ["order.expired"]})
}

/// A task in a queue of its own.
fn job(tag: &str, payload: u64) -> Value {
    json!({"queue": tag, "payload": payload})
}

/// The path of a leased task, and the body with its lease token.
async fn leased(shop: &Shop, tag: &str) -> (String, Value) {
    insist(shop, "/v1/tasks", tag, &job(tag, 1)).await;
    let lease = json!({"wait": "20s", "lease": "1h"});
    let leased = insist(shop, &format!("/v1/queues/{tag}/lease"), &format!("{tag}-lease"), &lease).await;
    let task = &leased["tasks"][0];
    let path = format!("/v1/tasks/{}", task["id"].as_str().expect("an id"));
    (path, json!({"lease_token": task["lease_token"]}))
}

async fn workflow(shop: &Shop, tag: &str) -> String {
    let path = format!("/v1/workflows/{tag}/1");
    put_until(shop, &path, &json!({})).await;
    path
}

/// Blocks the only run of a kind.
async fn block(shop: &Shop, kind: &str) {
    let leased = insist(shop, "/v1/runs/lease", kind, &json!({"kind": kind, "wait": "20s"})).await;
    let run = &leased["runs"][0];
    let commit = json!({"id": run["id"], "lease_token": run["lease_token"], "number": 1, "then": {"block": "no"}});
    let (body, began) = (json!({"commits": [commit]}), Instant::now());
    while insist(shop, "/v1/runs/commit", kind, &body).await["results"][0]["status"] != "blocked" {
        assert!(began.elapsed() < PATIENCE, "{leased} cannot be blocked");
    }
}

async fn schedule(shop: &Shop, tag: &str) -> String {
    let path = format!("/v1/schedules/{tag}");
    put_until(shop, &path, &json!({"every": "1h", "task": job(tag, 1)})).await;
    path
}

fn hold(sku: &str, quantity: u64) -> Value {
    json!({"items": [{"sku": sku, "quantity": quantity}], "ttl": "15m"})
}

async fn put(shop: &Shop, sku: &str) {
    put_until(shop, &format!("/v1/inventory/{sku}"), &json!({"on_hand": 10})).await;
}

async fn put_until(shop: &Shop, path: &str, body: &Value) {
    let began = Instant::now();
    while !shop.send("PUT", path).json(body).await_answer().await.status.is_success() {
        assert!(began.elapsed() < PATIENCE, "{path} cannot be put");
    }
}

/// Retries until the request succeeds, and waits for the operation to settle.
async fn insist(shop: &Shop, path: &str, key: &str, body: &Value) -> Value {
    let began = Instant::now();
    loop {
        let answer = shop.send("POST", path).key(key).header("prefer", "wait=20").json(body).await_answer().await;
        match answer.status.as_u16() {
            200 | 201 => return answer.body,
            503 | 504 if began.elapsed() < PATIENCE => {}
            _ => panic!("{path}: {}", answer.text),
        }
    }
}

async fn made(shop: &Shop, route: &str, tag: &str, body: &Value, status: &str) -> String {
    let made = insist(shop, route, tag, body).await;
    assert_eq!(made["status"], status, "{made}");
    format!("{route}/{}", made["id"].as_str().expect("an id"))
}

async fn confirmed(shop: &Shop, tag: &str) -> String {
    put(shop, tag).await;
    made(shop, "/v1/orders", tag, &order(tag, 2), "confirmed").await
}

async fn invoiced(shop: &Shop, tag: &str) -> String {
    let items = json!([{"sku": "fee", "quantity": 1, "unit_price": 1000, "stocked": false}]);
    let body = json!({"customer_id": "ada", "currency": "USD", "payment": "external", "items": items});
    made(shop, "/v1/orders", tag, &body, "confirmed").await
}

async fn authorized(shop: &Shop, tag: &str) -> String {
    made(shop, "/v1/payments", tag, &payment(1000), "authorized").await
}

async fn held(shop: &Shop, tag: &str) -> String {
    put(shop, tag).await;
    made(shop, "/v1/reservations", tag, &hold(tag, 1), "held").await
}

async fn letter(shop: &Shop, tag: &str) -> String {
    const LETTERS: &str = "/admin/v1/dead-letters?limit=100";
    tasks::ask(shop, tag, false).await;
    let mine = |list: &Value| {
        let of_tag = |letter: &&Value| letter["entity"]["id"] == tag;
        list["data"].as_array().and_then(|data| data.iter().find(of_tag).cloned())
    };
    let list = shop.wait_until(LETTERS, "the task is given up", |list| mine(list).is_some()).await;
    let id = mine(&list).expect("it is there")["id"].clone();
    format!("/admin/v1/dead-letters/{}", id.as_str().expect("an id"))
}

fn tag(post: &str, phase: &str) -> String {
    let words: Vec<&str> = post.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty()).collect();
    format!("{phase}-{}", words.join("-"))
}

/// The parts of a response that must be identical on a retry, for any status.
fn promised(answer: &super::Answer) -> (u16, String, String, String) {
    let header = |name: &str| answer.header(name).to_owned();
    (answer.status.as_u16(), answer.text.clone(), header("etag"), header("location"))
}

#[tokio::test(flavor = "multi_thread")]
async fn every_post_keeps_the_rules_of_keys() {
    let (shop, _) = tasks::start().await;
    // A few routes at a time: all together are more than a slow machine answers by their deadline.
    for posts in posts(&shop).await.chunks(8) {
        join_all(posts.iter().map(|post| keeps_the_rules(&shop, post))).await;
    }
    shop.stop().await;
}

async fn keeps_the_rules(shop: &Shop, post: &str) {
    let Ready { path, body, other } = ready(shop, post, &tag(post, "rules")).await;
    malformed_keys_are_refused(shop, post, &path, &body).await;
    // Endpoints share an entity, and so their keys.
    let key = &tag(post, "send-rules");
    let quoted = format!("\"{key}\"");
    let first = shop.send("POST", &path).key(key).json(&body).await_answer().await;
    assert!(first.status.is_success(), "{post}: {}", first.text);
    assert_eq!(first.header("idempotent-replayed"), "", "{post}");
    for (node, key) in [(0, key), (1, key), (2, &quoted)] {
        let again = shop.send_to(node, "POST", &path).key(key).json(&body).await_answer().await;
        assert_eq!(promised(&again), promised(&first), "{post} on node {node}");
        assert_eq!(again.header("idempotent-replayed"), "true", "{post} on node {node}");
    }
    let reused = shop.send_to(1, "POST", &other.0).key(key).json(&other.1).problem().await;
    assert_eq!((reused.0, reused.1.as_str()), (422, "idempotency-key-reused"), "{post}");

    let Ready { path, body, .. } = ready(shop, post, &tag(post, "bare")).await;
    let bare = shop.send("POST", &path).json(&body).await_answer().await;
    if ["/v1/orders", "/v1/payments"].contains(&post) {
        assert_eq!((bare.status.as_u16(), bare.text("code")), (400, "idempotency-key-missing"), "{post}");
    } else {
        assert!(bare.status.is_success(), "{post} without a key: {}", bare.text);
    }
}

async fn malformed_keys_are_refused(shop: &Shop, post: &str, path: &str, body: &Value) {
    let long = "k".repeat(256);
    for bad in [b"".as_slice(), long.as_bytes(), "é".as_bytes(), b"\"open", b"open\"x\" y"] {
        let mut send = shop.send("POST", path);
        send.request = send.request.header("idempotency-key", HeaderValue::from_bytes(bad).expect("a header"));
        let refused = send.json(body).problem().await;
        assert_eq!(refused, (400, "idempotency-key-invalid".into(), "idempotency-key".into()), "{post}: {bad:?}");
    }
}

/// The path from which to read the version of the response's resource.
fn resource(path: &str, answer: &super::Answer) -> Option<String> {
    match answer.header("location") {
        "" if path.rsplit_once('/').is_some_and(|(_, last)| last.starts_with("we_")) => Some(path.to_owned()),
        "" if path.ends_with("/signals/go") || path.ends_with("/calls/a") => {
            path.rsplitn(3, '/').last().map(str::to_owned)
        }
        // A list.
        "" if ["/v1/tasks/batch", "/v1/inventory/import"].contains(&path) => None,
        "" => path.starts_with("/v1/").then(|| path.rsplit_once('/').expect("an action").0.to_owned()),
        location => Some(location.to_owned()),
    }
}

/// Waits until no effect is in flight on any node.
async fn quiet(shop: &Shop) {
    let look = || {
        let shards: Vec<_> = (0..3).flat_map(|node| shop.cluster.on_node(node).shards()).collect();
        let waiting: usize = shards.iter().map(|shard| shard.outbox).sum();
        (waiting, shards.iter().map(|shard| shard.applied_index).collect::<Vec<_>>())
    };
    let (began, mut before) = (Instant::now(), look());
    loop {
        // The poll interval is long enough for an effect to reach another shard.
        tokio::time::sleep(Duration::from_millis(50)).await;
        let now = look();
        if now.0 == 0 && now == before {
            return;
        }
        assert!(began.elapsed() < PATIENCE, "still under way: {now:?}");
        before = now;
    }
}

async fn version(shop: &Shop, path: &str) -> u64 {
    shop.get(path).await_answer().await.is(200).body["version"].as_u64().expect("a version")
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_duplicates_of_every_post_have_one_effect_and_one_answer() {
    let (shop, _) = tasks::start().await;
    let posts = posts(&shop).await;
    let prepare = async |post: &String| {
        (ready(&shop, post, &tag(post, "once")).await, ready(&shop, post, &tag(post, "many")).await)
    };
    let prepared = join_all(posts.iter().map(prepare)).await;
    let mut sent = Vec::new();
    // One route at a time: the duplicates of all routes together are more than a slow machine answers by their deadline.
    for (post, (once, many)) in posts.iter().zip(prepared) {
        let (key_of_once, key_of_many) = (tag(post, "send-once"), tag(post, "send-many"));
        let answer = shop.send("POST", &once.path).key(&key_of_once).json(&once.body).await_answer().await;
        let send = |n: usize| shop.send_to(n % 3, "POST", &many.path).key(&key_of_many).json(&many.body).await_answer();
        let answers = join_all((0..24).map(send)).await;
        assert!(answers[0].status.is_success(), "{post}: {}", answers[0].text);
        let different: BTreeSet<_> = answers.iter().map(promised).collect();
        assert_eq!(different.len(), 1, "{post}: {different:?}");
        let replays = answers.iter().filter(|answer| answer.header("idempotent-replayed") == "true").count();
        assert_eq!(replays, 23, "{post}");
        sent.push((post, resource(&once.path, &answer), resource(&many.path, &answers[0])));
    }
    quiet(&shop).await;
    for (post, once, many) in sent {
        if let (Some(once), Some(many)) = (once, many) {
            // The history is as long as after a single request. Schedule versions also contain the time.
            let events = async |path: &str| version(&shop, path).await % 1000;
            assert_eq!(events(&many).await, events(&once).await, "{post}");
        }
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn duplicates_of_every_post_have_one_answer_while_each_node_is_cut_off_in_turn() {
    let network = Network::new();
    let (shop, _) = tasks::start_on(Cluster::in_memory_over(network.clone(), 3)).await;
    let posts = posts(&shop).await;
    for cut in 0..3 {
        let phase = format!("cut{cut}");
        let prepare = posts
            .iter()
            .map(async |post| (tag(post, &format!("send-{phase}")), ready(&shop, post, &tag(post, &phase)).await));
        let requests = join_all(prepare).await;
        let sending = requests.iter().map(|(key, request)| async {
            let send = |n: usize| until_answered(&shop, n % 3, &request.path, key, &request.body);
            (&request.path, join_all((0..6).map(send)).await)
        });
        let healing = async {
            // The first elections may or may not have finished. Both cases must work.
            network.isolate(&format!("node-{}", cut + 1));
            tokio::time::sleep(Duration::from_secs(2)).await;
            network.heal_all();
        };
        let (answered, ()) = tokio::join!(join_all(sending), healing);
        for (path, answers) in answered {
            assert!(answers[0].0 < 300, "{path}: {answers:?}");
            let different: BTreeSet<_> = answers.iter().collect();
            assert_eq!(different.len(), 1, "{path}, node {cut} cut off: {different:?}");
        }
    }
    shop.stop().await;
}

/// Retries until a response gives a definite outcome.
async fn until_answered(
    shop: &Shop,
    node: usize,
    path: &str,
    key: &str,
    body: &Value,
) -> (u16, String, String, String) {
    let began = Instant::now();
    loop {
        let answer = shop.send_to(node, "POST", path).key(key).json(body).await_answer().await;
        if !matches!(answer.status.as_u16(), 503 | 504) {
            return promised(&answer);
        }
        assert!(began.elapsed() < PATIENCE * 2, "{path} on node {node}: {}", answer.text);
    }
}
