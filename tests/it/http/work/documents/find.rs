//! Indexes of collections, and queries.

use super::*;
use axum::body::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use quorate_work::{
    documents::{Command, Document},
    json::JsonText,
};
use std::{ops::Range, time::Duration};

const INDEXES: &str = "/v1/collections/c";

pub(super) async fn declare(shop: &Shop, indexes: Value) -> Answer {
    shop.send("PUT", INDEXES).json(&json!({"indexes": indexes})).await_answer().await.is(200)
}

pub(super) async fn until_ready(shop: &Shop) {
    let is_ready = |index: &Value| index["status"] == "ready";
    let all_ready = |body: &Value| body["indexes"].as_array().is_some_and(|indexes| indexes.iter().all(is_ready));
    shop.wait_until(INDEXES, "the indexes are built", all_ready).await;
}

pub(super) async fn put(shop: &Shop, id: &str, document: Value) {
    let answer = shop.send("PUT", &format!("/v1/documents/c/{id}")).json(&document).await_answer().await;
    assert!(answer.status.is_success(), "{}", answer.text);
}

/// The ids of all pages. Each page continues after the member `from` of the last entry: `id` or `cursor`.
pub(super) async fn all_pages(shop: &Shop, query: &str, from: &str) -> Vec<String> {
    let (mut ids, mut after) = (Vec::new(), String::new());
    loop {
        let page = shop.get(&format!("/v1/documents/c?{query}{after}")).await_answer().await.is(200).body;
        let entries = page["data"].as_array().expect("a list");
        ids.extend(entries.iter().map(|entry| entry["id"].as_str().expect("an id").to_owned()));
        if page["has_more"] == false {
            return ids;
        }
        let last = entries.last().expect("a page with more is not empty");
        after = format!("&starting_after={}", last[from].as_str().expect("a text"));
    }
}

pub(super) async fn count(shop: &Shop, query: &str) -> usize {
    let answer = shop.get(&format!("/v1/documents/c?count=true&{query}")).await_answer().await.is(200);
    assert_eq!(answer.body.as_object().map(|fields| fields.len()), Some(1), "{}", answer.text);
    answer.body["count"].as_u64().expect("a number") as usize
}

pub(super) async fn found(shop: &Shop, query: &str) -> Vec<String> {
    all_pages(shop, query, "cursor").await
}

/// Stores the documents `{"n": n}` without HTTP, as a writer that knows no indexes.
async fn fill(shop: &Shop, numbers: Range<usize>) {
    let store = |n: usize| async move {
        let command = Command::Put { json: JsonText::from_checked(format!(r#"{{"n":{n}}}"#)), ttl_ms: None };
        shop.cluster.entity::<Document>(format!("c:{n}")).ask(command).await.expect("stored");
    };
    stream::iter(numbers).for_each_concurrent(128, store).await;
}

fn ids(numbers: impl Iterator<Item = usize>) -> Vec<String> {
    numbers.map(|number| number.to_string()).collect()
}

pub(super) fn with_shards(builder: Builder, shards: u16) -> Builder {
    builder.configure(move |config| config.cluster.shards = shards)
}

#[tokio::test(flavor = "multi_thread")]
async fn indexes_are_added_and_dropped_and_no_document_changes() {
    let shop = start(1).await;
    put(&shop, "ada", json!({"email": "a@example.org", "status": "open", "total": 3})).await;
    let read = || shop.get("/v1/documents/c/ada").await_answer();
    let tag = read().await.header("etag").to_owned();
    shop.get(INDEXES).await_answer().await.is(404);
    let first = declare(&shop, json!([["email"]])).await;
    assert_eq!(first.body["indexes"], json!([{"fields": ["email"], "status": "ready"}]));
    assert_eq!(declare(&shop, json!([["email"], ["email"]])).await.text, first.text);
    assert_eq!(shop.get("/v1/collections").await_answer().await.is(200).body["data"], json!([first.body]));
    assert_eq!(found(&shop, "eq.email=a@example.org").await, ["ada"]);

    let refused = shop.get("/v1/documents/c?eq.status=open&order=-total").await_answer().await.is(422);
    assert_eq!((refused.text("code"), &refused.body["index"]), ("no-index", &json!(["status", "total"])));
    declare(&shop, json!([refused.body["index"]])).await;
    assert_eq!(found(&shop, "eq.status=open&order=-total").await, ["ada"]);
    assert_eq!(shop.get("/v1/documents/c?eq.email=a@example.org").problem().await.1, "no-index");
    let stale = shop.send("PUT", INDEXES).header("if-match", first.header("etag"));
    stale.json(&json!({"indexes": []})).await_answer().await.is(412);
    assert_eq!(read().await.header("etag"), tag);

    put(&shop, "ada", json!({"email": "b@example.org"})).await;
    declare(&shop, json!([["email"]])).await;
    assert!(found(&shop, "eq.email=a@example.org").await.is_empty());
    assert_eq!(found(&shop, "eq.email=b@example.org").await, ["ada"]);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_declarations_and_queries_name_their_fault() {
    let shop = start(1).await;
    for (indexes, field) in [
        (json!([[]]), "indexes[0]"),
        (json!([["a"], ["a", "a"]]), "indexes[1]"),
        (json!([["a", "b", "c", "d", "e"]]), "indexes[0]"),
        (json!([["a", "b..c"]]), "indexes[0][1]"),
        (json!([["-a"]]), "indexes[0][0]"),
        (json!([["a,b"]]), "indexes[0][0]"),
        (json!([["x".repeat(129)]]), "indexes[0][0]"),
        (json!(vec![["a"]; 17]), "indexes"),
    ] {
        let refused = shop.send("PUT", INDEXES).json(&json!({"indexes": indexes})).problem().await;
        assert_eq!((refused.0, refused.2.as_str()), (422, field), "{indexes}");
    }
    declare(&shop, json!([["a", "b"], ["a", "c"]])).await;
    put(&shop, "x", json!({"a": 1, "b": 2})).await;
    let page = shop.get("/v1/documents/c?eq.a=1&order=b").await_answer().await.is(200).body;
    let other_direction =
        format!("eq.a=1&order=-b&starting_after={}", page["data"][0]["cursor"].as_str().expect("text"));
    let values = |count: u8| json!((0..count).collect::<Vec<_>>());
    let too_many_values = format!("in.a={}", values(101));
    let too_many_combinations = format!("in.a={}&in.b={}", values(100), values(11));
    let too_many_fields = format!("fields={}", vec!["a"; 101].join(","));
    for (query, status, field) in [
        ("eq.a=1&eq.a=2", 400, "eq.a"),
        ("eq.a=%5B1%5D", 400, "eq.a"),
        ("eq.=1", 400, "eq."),
        ("a=1", 400, "a"),
        ("eq.a=1&gte=1", 400, "order"),
        ("eq.a=1&order=b&gte=true", 400, "gte"),
        ("eq.a=1&order=b&gte=", 400, "gte"),
        ("eq.a=1&order=b&gte=2026-01-01T00:00:00+02:00", 400, "gte"),
        ("eq.a=1&order=b&gt=1&lt=z", 400, "lt"),
        ("eq.a=1&order=b&gt=a&prefix=a", 400, "gt"),
        ("eq.a=1&prefix=a", 400, "order"),
        ("in.a=1,2", 400, "in.a"),
        ("in.a=[[1]]", 400, "in.a"),
        ("eq.a=1&in.a=[1]", 400, "in.a"),
        (too_many_values.as_str(), 400, "in.a"),
        (too_many_combinations.as_str(), 400, "in.b"),
        ("fields=a,,b", 400, "fields"),
        (too_many_fields.as_str(), 400, "fields"),
        ("count=true&starting_after=x", 400, "starting_after"),
        ("in.b=[1,2]", 422, ""),
        ("prefix=a", 400, "order"),
        ("eq.b=2&count=true", 422, ""),
        ("eq.a=1&order=b&gt=1&gte=1", 400, "gt"),
        ("eq.a=1&order=b&gt=1&lt=2026-01-01T00:00:00Z", 400, "lt"),
        ("eq.a=1&order=b&starting_after=gone", 400, "starting_after"),
        ("eq.a=1&order=b&starting_after=0123/AAAA", 400, "starting_after"),
        (other_direction.as_str(), 400, "starting_after"),
        ("eq.b=2", 422, ""),
        ("order=a", 422, ""),
        ("gte=1", 400, "order"),
    ] {
        let refused = shop.get(&format!("/v1/documents/c?{query}")).problem().await;
        assert_eq!((refused.0, refused.2.as_str()), (status, field), "{query}");
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cursor_outlasts_its_document_and_expired_documents_are_skipped() {
    let (shop, hand) = start_with_clock().await;
    declare(&shop, json!([["n"]])).await;
    fill(&shop, 0..5).await;
    shop.send("PUT", "/v1/documents/c/3?ttl=1h").text(r#"{"n": 3}"#).await_answer().await.is(200);
    let page = shop.get("/v1/documents/c?order=n&limit=2").await_answer().await.is(200).body;
    shop.send("DELETE", "/v1/documents/c/1").await_answer().await.is(200);
    // No timer fires in a held cluster.
    shop.cluster.hold(Duration::ZERO).await.expect("it is held");
    hand.advance(Duration::from_secs(7200));
    let rest = format!("order=n&starting_after={}", page["data"][1]["cursor"].as_str().expect("a cursor"));
    assert_eq!(found(&shop, &rest).await, ["2", "4"]);
    assert_eq!((count(&shop, "order=n").await, count(&shop, "").await), (3, 3));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn large_documents_shorten_a_page_and_too_many_long_arrays_are_refused() {
    let shop = start_on(with_shards(Cluster::in_memory(1), 1), 1).await;
    declare(&shop, json!([["n"], ["tags"]])).await;
    let large = |n: usize| json!({"n": n, "tags": (0..257).collect::<Vec<u16>>(), "text": "x".repeat(250 << 10)});
    for n in 0..16 {
        put(&shop, &n.to_string(), large(n)).await;
    }
    assert_eq!(found(&shop, "eq.tags=257").await, ids(0..0));
    put(&shop, "16", large(16)).await;
    let page = shop.get("/v1/documents/c?order=n").await_answer().await.is(200).body;
    assert_eq!((page["data"].as_array().map(Vec::len), &page["has_more"]), (Some(16), &json!(true)));
    let refused = shop.get("/v1/documents/c?eq.tags=257").await_answer().await.is(409);
    assert!(refused.text("detail").contains("more than 256 entries"), "{}", refused.text);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn query_is_refused_while_its_index_is_being_built() {
    let shop = start_on(with_shards(Cluster::in_memory(1), 1), 1).await;
    fill(&shop, 0..1500).await;
    // The last index is ready after 80 log entries, one after the other. The hold needs two, and stops the build.
    let indexes: Vec<_> = (0..15).map(|number| json!([format!("other{number}")])).chain([json!(["n"])]).collect();
    assert_eq!(declare(&shop, json!(indexes)).await.body["indexes"][15]["status"], "building");
    shop.cluster.hold(Duration::ZERO).await.expect("it is held");
    let refused = shop.get("/v1/documents/c?order=n").await_answer().await.is(409);
    assert_eq!((refused.text("code"), &refused.body["index"]), ("index-building", &json!(["n"])));
    assert_eq!(shop.get("/v1/documents/c?order=n&count=true").problem().await.1, "index-building");
    shop.cluster.end_hold().await.expect("the hold ends");
    declare(&shop, json!([["n"]])).await;
    until_ready(&shop).await;
    assert_eq!(found(&shop, "gte=1400&limit=100").await, ids(1400..1500));
    assert_eq!(count(&shop, "gte=100").await, 1400, "more rows than one step reads");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn next_owner_continues_the_build_while_documents_are_written() {
    let network = Network::new();
    let mut shop = start_on(with_shards(Cluster::in_memory_over(network.clone(), 3), 1), 3).await;
    fill(&shop, 0..1000).await;
    let gone = owner(&shop, "document", "c:0").await;
    declare(&shop, json!([["a"], ["b"], ["n"]])).await;
    network.isolate(&format!("node-{}", gone + 1));
    shop.routers.swap(0, (gone + 1) % 3);
    shop.wait_until(INDEXES, "another node owns the shard", |_| true).await;
    for n in 0..20 {
        shop.send("DELETE", &format!("/v1/documents/c/{n}")).await_answer().await.is(200);
        put(&shop, &(1000 + n).to_string(), json!({"n": 1000 + n})).await;
    }
    until_ready(&shop).await;
    assert_eq!(found(&shop, "order=-n&limit=100").await, ids((20..1020).rev()));
    let cut_off = if gone == 0 { 1 } else { gone };
    let stale = shop.send_to(cut_off, "GET", "/v1/documents/c?order=n").await_answer().await;
    assert_eq!(stale.status, 503, "{}", stale.text);
    network.heal_all();
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn indexes_are_built_again_after_a_restore_into_any_number_of_shards() {
    let old = start_on(with_shards(Cluster::in_memory(1), 2), 1).await;
    declare(&old, json!([["n"]])).await;
    fill(&old, 0..600).await;
    let page = old.get("/v1/documents/c?order=n&limit=1&gte=500").await_answer().await.is(200).body;
    let file: Vec<Bytes> = old.cluster.backup().await.expect("a cut").into_stream().try_collect().await.expect("whole");
    old.stop().await;
    for shards in [1, 2, 3] {
        let shop = start_on(with_shards(Cluster::in_memory(1), shards), 1).await;
        let file = stream::iter(file.iter().cloned().map(Ok::<_, String>).collect::<Vec<_>>());
        shop.cluster.restore(file).await.expect("restored");
        until_ready(&shop).await;
        fill(&shop, 600..601).await;
        assert_eq!(found(&shop, "order=n&limit=100").await, ids(0..601), "{shards} shards");
        let cursor = page["data"][0]["cursor"].as_str().expect("a cursor");
        assert_eq!(found(&shop, &format!("order=n&limit=100&starting_after={cursor}")).await, ids(501..601));
        shop.stop().await;
    }
}
