//! The `ETag`s of writes that a restore has undone.

use super::{Answer, Shop, order, receiver::Receiver};
use axum::body::Bytes;
use futures::TryStreamExt as _;
use quorate::Cluster;
use serde_json::{Value, json};

async fn start(nodes: usize, shards: u16) -> Shop {
    Shop::start_with_work(Cluster::in_memory(nodes).configure(move |config| config.cluster.shards = shards), nodes)
        .await
}

async fn backup(shop: &Shop) -> Vec<Bytes> {
    shop.cluster.backup().await.expect("a cut").into_stream().try_collect().await.expect("whole")
}

async fn restored(file: &[Bytes], nodes: usize, shards: u16) -> Shop {
    let shop = start(nodes, shards).await;
    let file = futures::stream::iter(file.iter().cloned().map(Ok::<_, String>).collect::<Vec<_>>());
    shop.cluster.restore(file).await.expect("restored");
    shop
}

/// The method and the body of a request that gives a resource the content `number`.
fn change(path: &str, number: u64) -> (&'static str, Value) {
    match path.split('/').nth(2) {
        Some("documents") => ("PUT", json!(number)),
        Some("inventory") => ("PUT", json!({"on_hand": 100 + number})),
        Some("queues") => ("PUT", json!({"concurrency": 1 + number})),
        Some("schedules") => {
            ("PUT", json!({"every": format!("{}h", 1 + number), "task": {"queue": "mail", "payload": 1}}))
        }
        Some("orders") => ("PATCH", json!({"metadata": {"number": number.to_string()}})),
        _ => ("POST", json!({"description": number.to_string()})),
    }
}

async fn write(shop: &Shop, path: &str, number: u64, if_match: Option<&str>) -> Answer {
    let (method, body) = change(path, number);
    let send = shop.send(method, path).json(&body);
    if_match.into_iter().fold(send, |send, tag| send.header("if-match", tag)).await_answer().await
}

async fn tag(shop: &Shop, path: &str) -> String {
    shop.get(path).await_answer().await.is(200).header("etag").to_owned()
}

async fn place(shop: &Shop, key: &str) -> Answer {
    let placed = shop.send("POST", "/v1/orders").key(key).header("prefer", "wait=20").json(&order("cup", 1));
    placed.await_answer().await.is(201)
}

#[tokio::test(flavor = "multi_thread")]
async fn tags_of_undone_writes_never_match_again() {
    let mut shop = start(1, 2).await;
    shop.stock("cup", 10).await;
    let receiver = Receiver::willing().await;
    let endpoint = json!({"url": receiver.url, "enabled_events": ["order.fulfilled"]});
    let endpoint = shop.send("POST", "/v1/webhook_endpoints").json(&endpoint).await_answer().await.is(201);
    let placed = place(&shop, "old").await;
    let old = ["/v1/documents/users/old", "/v1/inventory/old", endpoint.header("location"), placed.header("location")];
    let paths =
        [&old[..], &["/v1/documents/users/new", "/v1/inventory/new", "/v1/queues/new", "/v1/schedules/new"]].concat();
    let mut kept = Vec::new();
    for path in old {
        kept.push(write(&shop, path, 0, None).await.header("etag").to_owned());
    }
    let file = backup(&shop).await;

    let mut undone: Vec<(&str, String)> = Vec::new();
    for (round, (nodes, shards)) in (1..).zip([(1, 2), (3, 2), (1, 3)]) {
        if round > 1 {
            shop.stop().await;
            shop = restored(&file, nodes, shards).await;
        }
        for (path, kept) in old.iter().zip(&kept) {
            assert_eq!(&tag(&shop, path).await, kept, "{path} has not changed");
        }
        let mut written = Vec::new();
        for (path, number) in paths.iter().flat_map(|path| [(*path, 2 * round), (*path, 2 * round + 1)]) {
            let answer = write(&shop, path, number, None).await;
            let version: u64 = answer.header("etag").trim_matches('"').parse().expect(&answer.text);
            assert!(version < 1 << 53 && answer.body.get("version").is_none_or(|shown| *shown == version));
            for (_, tag) in undone.iter().filter(|(of, _)| *of == path) {
                shop.get(path).header("if-none-match", tag).await_answer().await.is(200);
                write(&shop, path, 99, Some(tag)).await.is(412);
            }
            write(&shop, path, number, Some(answer.header("etag"))).await.is(200);
            written.push((path, answer.header("etag").to_owned()));
        }
        undone.extend(written);
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn histories_and_webhooks_continue_across_restores() {
    let (mut shop, receiver) = (start(1, 2).await, Receiver::willing().await);
    let endpoint = json!({"url": receiver.url, "enabled_events": ["order.created", "order.fulfilled"]});
    shop.send("POST", "/v1/webhook_endpoints").json(&endpoint).await_answer().await.is(201);
    shop.stock("cup", 10).await;
    let placed = place(&shop, "old").await;
    let (document, stock) = ("/v1/documents/users/ada", "/v1/inventory/mug");
    for number in 0..6 {
        if number % 2 == 1 {
            let file = backup(&shop).await;
            shop.stop().await;
            shop = restored(&file, 1, 2).await;
        }
        write(&shop, stock, number, None).await.is(200);
        assert!(write(&shop, document, number, None).await.status.is_success());
    }
    let (mut trail, mut after) = (Vec::new(), String::new());
    for _ in 0..6 {
        let page = shop.get(&format!("{stock}/adjustments?limit=1{after}")).await_answer().await.is(200).body;
        after = format!("&starting_after={}", page["data"][0]["id"].as_str().expect("an id"));
        trail.push(page["data"][0]["data"]["on_hand"].clone());
    }
    assert_eq!(trail, [105, 104, 103, 102, 101, 100]);
    let history = shop.cluster.entity::<quorate_work::documents::Document>("users:ada");
    assert_eq!(history.history(0, 10, Default::default()).await.expect("a history").len(), 1, "the others are deleted");
    shop.send("DELETE", document).await_answer().await.is(200);

    let path = placed.header("location");
    let fulfil = shop.send("POST", &format!("{path}/fulfillments")).header("prefer", "wait=20").json(&json!({}));
    let fulfilled = fulfil.await_answer().await.is(200);
    let events = shop.get(&format!("{path}/events?limit=100")).await_answer().await.is(200).body;
    let events = events["data"].as_array().expect("a list");
    assert_eq!(events[0]["sequence"], 1);
    assert!(events.iter().any(|event| event["sequence"] == fulfilled.body["version"]));
    shop.resume_webhooks().await;
    let is_announced =
        |receiver: &Receiver| receiver.types_of(placed.text("id")).iter().any(|kind| kind == "order.fulfilled");
    receiver.wait_until("the webhook after the gap", is_announced).await;
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn task_that_is_enqueued_after_a_restore_has_the_tag_of_its_answer() {
    let old = start(1, 2).await;
    let shop = restored(&backup(&old).await, 3, 2).await;
    old.stop().await;
    for node in 0..3 {
        let enqueue = shop.send_to(node, "POST", "/v1/tasks").json(&json!({"queue": "mail", "payload": 1}));
        let created = enqueue.await_answer().await.is(201);
        let cancel = shop.send("POST", &format!("{}/cancel", created.header("location")));
        cancel.header("if-match", created.header("etag")).await_answer().await.is(200);
    }
    shop.stop().await;
}
