//! `in`, `prefix`, ranges of texts, `fields` and `count`. `model.rs` compares their combinations with a plain filter.

use super::{
    find::{count, declare, found, put, with_shards},
    *,
};
use futures::future::join;
use quorate_client::node::segment;
use std::sync::atomic::{AtomicBool, Ordering};

#[tokio::test(flavor = "multi_thread")]
async fn several_values_are_merged_in_the_order_of_the_last_field() {
    let shop = start(1).await;
    declare(&shop, json!([["status", "total"], ["status"]])).await;
    for (id, status, total) in [("a", "paid", 3), ("b", "open", 1), ("c", "void", 2), ("d", "open", 4)] {
        put(&shop, id, json!({"status": status, "total": total})).await;
    }
    let open_or_paid = format!("in.status={}", segment(r#"["paid", "open", "paid"]"#));
    assert_eq!(found(&shop, &format!("{open_or_paid}&limit=1")).await, ["a", "b", "d"]);
    assert_eq!(found(&shop, &format!("{open_or_paid}&order=-total&limit=1")).await, ["d", "a", "b"]);
    assert_eq!(found(&shop, &format!("{open_or_paid}&order=status")).await, ["b", "d", "a"]);
    assert_eq!((found(&shop, "in.status=[]").await.len(), count(&shop, "in.status=[]").await), (0, 0));
    shop.send("PUT", "/v1/documents/cc/x").text("{}").await_answer().await.is(201);
    assert_eq!((count(&shop, &format!("{open_or_paid}&limit=1")).await, count(&shop, "").await), (3, 4));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn prefix_and_text_bounds_compare_the_spelling_of_times_and_numbers_in_quotes() {
    let shop = start(1).await;
    declare(&shop, json!([["v"]])).await;
    for (id, value) in [
        ("early", json!("2026-02-01T00:30:00+14:00")),
        ("late", json!("2026-01-31T23:30:00-12:00")),
        ("day", json!("2026-01-15")),
        ("never", json!("9999-12-31T23:59:59Z")),
        ("zip", json!("20260")),
        ("number", json!(2026)),
    ] {
        put(&shop, id, json!({"v": value})).await;
    }
    assert_eq!(found(&shop, "prefix=2026-01").await, ["late", "day"]);
    assert_eq!(found(&shop, "prefix=2026").await, ["early", "late", "day", "zip"]);
    assert_eq!(found(&shop, "gte=2026-02-01&lt=%2220260%22").await, ["early"]);
    assert_eq!(found(&shop, "prefix=9999-12-31T").await, ["never"]);
    assert_eq!(found(&shop, "gte=2026").await, ["number"]);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn fields_keep_their_spelling_and_are_found_in_arrays() {
    let shop = start(1).await;
    let document = r#"{"\ud83d": 0, "n": 1.10, "to": {"email": "a", "name": "b"}, "lines": [{"sku": 1, "x": 2}, 7]}"#;
    shop.send("PUT", "/v1/documents/c/a").text(document).await_answer().await.is(201);
    for (fields, shown) in [
        ("n,to.email", r#"{"n":1.10,"to":{"email":"a"}}"#),
        ("to.email,to,to.name", r#"{"to":{"email": "a", "name": "b"}}"#),
        ("lines.sku", r#"{"lines":[{"sku":1},{}]}"#),
        ("absent,to.absent,lines.absent,n.x", "{}"),
    ] {
        let page = shop.get(&format!("/v1/documents/c?fields={fields}")).await_answer().await.is(200);
        assert!(page.text.contains(&format!(r#""document":{shown},"version""#)), "{fields}: {}", page.text);
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn document_that_moves_between_the_values_of_a_query_is_always_found_once() {
    let shop = start_on(with_shards(Cluster::in_memory(1), 1), 1).await;
    declare(&shop, json!([["status"]])).await;
    put(&shop, "a", json!({"status": 0})).await;
    let (query, is_done) = (format!("in.status={}", json!((0..100).collect::<Vec<_>>())), AtomicBool::new(false));
    let moves = async {
        for status in [99, 0].into_iter().cycle().take_while(|_| !is_done.load(Ordering::SeqCst)) {
            put(&shop, "a", json!({"status": status})).await;
        }
    };
    let reads = async {
        for _ in 0..20 {
            assert_eq!((found(&shop, &query).await, count(&shop, &query).await), (vec!["a".to_owned()], 1));
        }
        is_done.store(true, Ordering::SeqCst);
    };
    join(moves, reads).await;
    shop.stop().await;
}
