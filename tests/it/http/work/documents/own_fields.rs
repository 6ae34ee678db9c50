//! Queries by the id and the times of an entry, and bounds whose field has no name.

use super::{
    find::{all_pages, count, declare, found, put},
    *,
};
use quorate_client::node::segment;
use std::time::Duration;

async fn refusal(shop: &Shop, query: &str, status: u16) -> Answer {
    shop.get(&format!("/v1/documents/c?{query}")).await_answer().await.is(status)
}

#[tokio::test(flavor = "multi_thread")]
async fn index_that_the_error_names_sorts_by_the_times_of_the_entries() {
    let (shop, hand) = start_with_clock().await;
    for id in ["m2", "m3", "m1", "m2"] {
        put(&shop, id, json!({"status": "open"})).await;
        hand.advance(Duration::from_secs(1));
    }
    let mut indexes = Vec::new();
    for query in ["order=-created_at", "eq.status=open&order=updated_at"] {
        indexes.push(refusal(&shop, query, 422).await.body["index"].clone());
    }
    let declared = declare(&shop, json!(indexes)).await;
    assert_eq!(declared.body["indexes"][1], json!({"fields": ["status", "updated_at"], "status": "ready"}));
    assert_eq!(declare(&shop, json!(indexes)).await.text, declared.text);
    for from in ["id", "cursor"] {
        assert_eq!(all_pages(&shop, "order=-created_at&limit=1", from).await, ["m1", "m3", "m2"]);
        assert_eq!(all_pages(&shop, "eq.status=open&order=updated_at&limit=1", from).await, ["m3", "m1", "m2"]);
    }
    let page = shop.get("/v1/documents/c?order=created_at").await_answer().await.is(200).body;
    let second = page["data"][1]["created_at"].as_str().expect("a time");
    assert_eq!(found(&shop, &format!("order=created_at&gte={second}")).await, ["m3", "m1"]);
    assert_eq!(found(&shop, &format!("eq.created_at={second}")).await, ["m3"]);
    assert_eq!(count(&shop, &format!("order=created_at&lt={second}")).await, 1);
    assert_eq!(count(&shop, "order=created_at&prefix=2").await, 3);
    put(&shop, "m3", json!({"status": "open"})).await;
    assert_eq!(found(&shop, "eq.status=open&order=-updated_at").await, ["m3", "m2", "m1"]);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn id_of_an_entry_is_a_text_whatever_it_looks_like() {
    let shop = start(1).await;
    declare(&shop, json!([["id"], [".id"]])).await;
    for id in ["7", "10", "true", "2026-01-01T00:00:00Z", "a"] {
        put(&shop, id, json!({})).await;
    }
    for id in ["id", ".id"] {
        assert_eq!(
            found(&shop, &format!("order=-{id}&limit=2")).await,
            ["true", "a", "7", "2026-01-01T00:00:00Z", "10"]
        );
        assert_eq!(found(&shop, &format!("eq.{id}=7")).await, ["7"]);
        assert_eq!(found(&shop, &format!("in.{id}={}", segment(r#"[10, "7", true]"#))).await, ["10", "7", "true"]);
        assert_eq!(found(&shop, &format!("order={id}&gt=3&lte=a")).await, ["7", "a"]);
        assert_eq!(count(&shop, &format!("order={id}&prefix=2026")).await, 1);
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn name_is_the_field_of_the_documents_if_all_have_it_and_ambiguous_if_some_have() {
    let shop = start(1).await;
    declare(&shop, json!([["id"], [".id"], [".document.id"]])).await;
    put(&shop, "a", json!({"id": 10})).await;
    put(&shop, "b", json!({"id": 9})).await;
    assert_eq!(found(&shop, "order=id").await, ["b", "a"]);
    assert_eq!(found(&shop, "eq.id=10").await, ["a"]);

    put(&shop, "0", json!({})).await;
    for query in ["order=-id", "eq.id=10&count=true"] {
        let refused = refusal(&shop, query, 400).await.text;
        assert!(["`0` has none", "`.id`", "`.document.id`"].iter().all(|part| refused.contains(part)), "{refused}");
    }
    assert_eq!(found(&shop, "order=.id").await, ["0", "a", "b"]);
    assert_eq!(found(&shop, "order=.document.id").await, ["b", "a", "0"]);
    shop.send("DELETE", "/v1/documents/c/0").await_answer().await.is(200);
    assert_eq!(found(&shop, "order=id").await, ["b", "a"]);
    for query in ["order=..id", "order=.version", "fields=.id"] {
        refusal(&shop, query, 400).await;
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn bound_without_order_is_refused_unless_only_one_field_can_be_meant() {
    let shop = start(1).await;
    put(&shop, "a", json!({"customer": 2000, "status": "open", "total": 5})).await;
    declare(&shop, json!([["customer"], ["status", "total"]])).await;
    for query in ["gte=1000", "prefix=a", "eq.status=open&lt=1000", "gte=1000&count=true"] {
        let refused = shop.get(&format!("/v1/documents/c?{query}")).problem().await;
        assert_eq!((refused.0, refused.2.as_str()), (400, "order"), "{query}");
    }
    assert_eq!(refusal(&shop, "order=total&gte=1000", 422).await.body["index"], json!(["total"]));
    declare(&shop, json!([["status"], ["status", "total"]])).await;
    assert_eq!(found(&shop, "eq.status=open&lt=1000").await, ["a"]);
    refusal(&shop, "lt=1000", 400).await;
    shop.stop().await;
}
