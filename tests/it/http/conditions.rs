//! `If-Match` and `If-None-Match` (RFC 9110, 13).

use super::{Shop, order, receiver::Receiver};
use futures::future::join_all;
use quorate::Cluster;
use serde_json::{Value, json};

const DOCUMENT: &str = "/v1/documents/users/ada";
const STOCK: &str = "/v1/inventory/mug";

async fn start() -> Shop {
    Shop::start_with_work(Cluster::in_memory(3), 3).await
}

/// Sends a request with these header lines, in which `NOW` stands for the present tag. Returns the status.
async fn status(shop: &Shop, (method, path): (&str, &str), body: Option<Value>, lines: &[(&str, &str)]) -> u16 {
    let read = shop.get(path).await_answer().await;
    let mut send = shop.send_to(1, method, path);
    for (name, value) in lines {
        send = send.header(name, &value.replace("NOW", read.header("etag")));
    }
    if let Some(body) = body {
        send = send.json(&body);
    }
    send.await_answer().await.status.as_u16()
}

/// Header lines, and the statuses of a write and of a read.
type Case = (&'static [(&'static str, &'static str)], u16, u16);

const CASES: [Case; 14] = [
    (&[("if-match", "*")], 200, 200),
    (&[("if-match", r#""0", NOW, "9007199254740991""#)], 200, 200),
    (&[("if-match", r#""a,b", W/"1""#), ("if-match", "NOW")], 200, 200),
    (&[("if-match", r#""0", "777""#)], 412, 412),
    (&[("if-match", "W/NOW")], 412, 412),
    (&[("if-match", r#""18446744073709551614""#)], 412, 412),
    (&[("if-match", "*, NOW")], 400, 400),
    (&[("if-none-match", "*")], 412, 304),
    (&[("if-none-match", r#""777""#), ("if-none-match", "W/NOW")], 412, 304),
    (&[("if-none-match", r#""777", "x""#)], 200, 200),
    (&[("if-match", "NOW"), ("if-none-match", "NOW")], 412, 304),
    (&[("if-match", "*"), ("if-none-match", "*")], 412, 304),
    (&[("if-match", "*"), ("if-none-match", r#""777""#)], 200, 200),
    (&[("if-match", r#""777""#), ("if-none-match", "NOW")], 412, 412),
];

#[tokio::test(flavor = "multi_thread")]
async fn stars_and_lists_of_tags_are_evaluated_for_writes_and_reads() {
    let shop = start().await;
    shop.stock("mug", 1).await;
    shop.send("PUT", DOCUMENT).text("{}").await_answer().await.is(201);
    let receiver = Receiver::willing().await;
    let endpoint = json!({"url": receiver.url, "enabled_events": ["order.created"]});
    let endpoint = shop.send("POST", "/v1/webhook_endpoints").json(&endpoint).await_answer().await.is(201);
    let endpoint = endpoint.header("location");
    for (number, (lines, written, read)) in (1..).zip(CASES) {
        for (method, path, body) in [
            ("PUT", DOCUMENT, json!(number)),
            ("PUT", STOCK, json!({"on_hand": number})),
            ("PUT", "/v1/queues/mail", json!({"concurrency": number})),
            ("POST", endpoint, json!({"description": number.to_string()})),
        ] {
            if number == 1 {
                shop.send(method, path).json(&body).await_answer().await.is(200);
            }
            assert_eq!(status(&shop, (method, path), Some(body), lines).await, written, "{path} {lines:?}");
            for method in ["GET", "HEAD"] {
                assert_eq!(status(&shop, (method, path), None, lines).await, read, "{method} {path} {lines:?}");
            }
        }
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn star_does_not_match_an_absent_resource() {
    let shop = start().await;
    for path in [DOCUMENT, STOCK] {
        let star = [("if-match", "*")];
        assert_eq!(status(&shop, ("PUT", path), Some(json!({"on_hand": 1})), &star).await, 412);
        assert_eq!(status(&shop, ("GET", path), None, &star).await, 404);
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn of_concurrent_writes_all_pass_a_star_and_one_passes_a_list() {
    let shop = start().await;
    shop.send("PUT", DOCUMENT).text("0").await_answer().await.is(201);
    let accepted = async |tags: &str| {
        let put = |number: usize| shop.send_to(number % 3, "PUT", DOCUMENT).header("if-match", tags).text("1");
        let answers = join_all((0..30).map(|number| put(number).await_answer())).await;
        assert!(answers.iter().all(|answer| answer.status == 200 || answer.status == 412));
        answers.iter().filter(|answer| answer.status == 200).count()
    };
    assert_eq!(accepted("*").await, 30);
    let now = shop.get(DOCUMENT).await_answer().await;
    assert_eq!(accepted(&format!(r#""9007199254740991", {}"#, now.header("etag"))).await, 1);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn replay_keeps_its_first_status_after_the_resource_is_gone() {
    let shop = start().await;
    let put = || shop.send("PUT", DOCUMENT).key("put").header("if-none-match", "*").text("{}");
    let created = put().await_answer().await.is(201);
    let tags = format!(r#""9007199254740991", {}"#, created.header("etag"));
    let patch = || shop.send("PATCH", DOCUMENT).key("patch").header("if-match", &tags).text(r#"{"a": 1}"#);
    let delete = || shop.send("DELETE", DOCUMENT).key("delete").header("if-match", "*");
    patch().await_answer().await.is(200);
    let deleted = delete().await_answer().await.is(200);

    let receiver = Receiver::willing().await;
    let settings = json!({"url": receiver.url, "enabled_events": ["order.created"]});
    let register = || shop.send("POST", "/v1/webhook_endpoints").key("register").json(&settings);
    let registered = register().await_answer().await.is(201);
    let path = registered.header("location").to_owned();
    let disable = || shop.send("POST", &path).key("disable").header("if-match", "*").json(&json!({"disabled": true}));
    let remove = || shop.send("DELETE", &path).key("remove").header("if-match", r#""1", "2""#);
    let (disabled, removed) = (disable().await_answer().await.is(200), remove().await_answer().await.is(200));

    let firsts = [created, deleted, registered, disabled, removed];
    for (again, first) in [put(), delete(), register(), disable(), remove()].into_iter().zip(firsts) {
        let again = again.await_answer().await.is(first.status.as_u16());
        assert_eq!((&again.text, again.header("etag")), (&first.text, first.header("etag")));
        assert_eq!(again.header("idempotent-replayed"), "true");
    }
    // The first response to the patch has the deleted document.
    patch().await_answer().await.is(404);
    shop.get(DOCUMENT).await_answer().await.is(404);
    shop.get(&path).await_answer().await.is(404);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn order_is_changed_and_previewed_under_a_list_of_tags() {
    let shop = start().await;
    shop.stock("mug", 1).await;
    let placed = shop.send("POST", "/v1/orders").key("k").header("prefer", "wait=20").json(&order("mug", 1));
    let placed = placed.await_answer().await.is(201);
    for query in ["?dry_run=true", ""] {
        let path = format!("{}/cancel{query}", placed.header("location"));
        let cancel = |tags: &str| shop.send("POST", &path).header("if-match", tags).await_answer();
        cancel(r#""1", "777""#).await.is(412);
        cancel(&format!(r#""777", {}"#, placed.header("etag"))).await.is(200);
    }
    shop.stop().await;
}
