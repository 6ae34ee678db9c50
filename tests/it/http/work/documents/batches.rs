//! Many documents in one request.

use super::{
    find::{count, declare, found, with_shards},
    *,
};

const COLLECTION: &str = "/v1/documents/c";

fn batch<'a>(shop: &'a Shop, documents: &[Value]) -> crate::http::Send<'a> {
    shop.send("PATCH", COLLECTION).json(&json!({"documents": documents}))
}

fn numbered(count: usize) -> Vec<Value> {
    (0..count).map(|n| json!({"id": format!("d{n}"), "document": {"n": n}})).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn batch_stores_its_documents_with_their_expiry_and_their_index_rows() {
    let shop = start(3).await;
    declare(&shop, json!([["n"]])).await;
    let mut documents = numbered(60);
    documents.extend([
        json!({"id": "d7", "document": {"n": -1}}),
        json!({"id": "later", "document": null, "expires_at": "2999-01-01T02:00:00.007+02:00"}),
        json!({"id": "past", "document": {"n": -2}, "expires_at": "2020-01-01T00:00:00Z"}),
    ]);
    let first = batch(&shop, &documents).key("k").await_answer().await.is(200);
    assert_eq!(first.body, json!({"created": 62, "replaced": 1}));
    assert_eq!((found(&shop, "lt=1").await, count(&shop, "").await), (vec!["d7".to_owned(), "d0".to_owned()], 61));
    let later = shop.get(&format!("{COLLECTION}?starting_after=e")).await_answer().await.is(200).body;
    assert_eq!(later["data"][0]["expires_at"], "2999-01-01T00:00:00.007Z");

    shop.send("DELETE", &format!("{COLLECTION}/d0")).await_answer().await.is(200);
    let again = batch(&shop, &documents).key("k").await_answer().await.is(200);
    assert_eq!((again.header("idempotent-replayed"), &again.body), ("true", &first.body));
    assert_eq!(batch(&shop, &numbered(2)).key("k").problem().await.1, "idempotency-key-reused");
    assert_eq!(batch(&shop, &numbered(2)).await_answer().await.is(200).body, json!({"created": 1, "replaced": 1}));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn batch_waits_for_room_in_a_busy_shard_and_its_documents_share_log_entries() {
    let builder = with_shards(Cluster::in_memory(1), 1).configure(|config| {
        (config.shard.commands_in_flight, config.shard.commands_per_entity) = (100, 100);
    });
    let shop = start_on(builder, 1).await;
    batch(&shop, &numbered(1)).await_answer().await.is(200);
    let entries = || shop.cluster.shards()[0].applied_index.expect("the node has the replica");
    let before = entries();
    batch(&shop, &numbered(400)).await_answer().await.is(200);
    assert!(entries() - before <= 100, "{} entries", entries() - before);
    assert_eq!(count(&shop, "").await, 400);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn batch_does_not_fill_its_shard_with_idle_actors() {
    let shop = start_on(with_shards(Cluster::in_memory(1), 1), 1).await;
    batch(&shop, &numbered(1000)).await_answer().await.is(200);
    // An actor can still be busy just after its answer.
    let active = shop.cluster.shards()[0].active_entities;
    assert!(active < 100, "{active} actors");
    assert_eq!(batch(&shop, &numbered(1000)).await_answer().await.is(200).body["replaced"], 1000);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn batch_with_one_invalid_document_stores_nothing() {
    let shop = start(1).await;
    for (second, status, field) in [
        (json!({"id": "a/b", "document": 1}), 422, "documents[1].id"),
        (json!({"id": "", "document": 1}), 422, "documents[1].id"),
        (json!({"id": "b"}), 422, "documents[1].document"),
        (json!({"id": "b", "document": 1, "expires_at": "soon"}), 422, "documents[1].expires_at"),
        (json!({"id": "b", "document": "x".repeat(256 << 10)}), 413, "documents[1].document"),
        (json!(["b", 1]), 422, "documents[1]"),
    ] {
        let refused = batch(&shop, &[json!({"id": "a", "document": 1}), second]).problem().await;
        assert_eq!((refused.0, refused.2.as_str()), (status, field));
    }
    for size in [0, 1001] {
        assert_eq!(batch(&shop, &numbered(size)).problem().await.2, "documents");
    }
    assert_eq!(count(&shop, "").await, 0);
    shop.stop().await;
}
