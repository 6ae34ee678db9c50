//! The order of values that are longer than an index keeps. `model.rs` combines them with all kinds of queries.

use super::{
    find::{all_pages, declare, found, put},
    *,
};

/// Stores the documents with these values of `v`. Their ids sort the other way.
async fn store(shop: &Shop, values: &[String]) -> Vec<String> {
    let ids: Vec<String> = (0..values.len()).map(|at| (999 - at).to_string()).collect();
    let entries = ids.iter().zip(values).map(|(id, json)| format!(r#"{{"id":"{id}","document":{{"v":{json}}}}}"#));
    let body = format!(r#"{{"documents":[{}]}}"#, entries.collect::<Vec<_>>().join(","));
    shop.send("PATCH", "/v1/documents/c").text(&body).await_answer().await.is(200);
    ids
}

#[tokio::test(flavor = "multi_thread")]
async fn long_texts_and_numbers_are_sorted_across_pages_in_both_directions() {
    let shop = start(1).await;
    declare(&shop, json!([["v"]])).await;
    let long = "1".repeat(100);
    let numbers = (1..6).map(|last| format!("0.{long}{last}"));
    let groups = [("a", 30), ("b", 1), ("c", 1), ("d", 9)].into_iter();
    let texts = groups.flat_map(|(first, size)| (0..size).map(move |last| (first, last)));
    let texts = texts.map(|(first, last)| format!(r#""{first}{long}{last:02}""#));
    let ids = store(&shop, &numbers.chain(texts).collect::<Vec<_>>()).await;
    let descending: Vec<String> = ids[..5].iter().rev().chain(ids[5..].iter().rev()).cloned().collect();
    for (limit, from) in [(1, "cursor"), (4, "id"), (7, "cursor"), (100, "cursor")] {
        assert_eq!(all_pages(&shop, &format!("order=v&limit={limit}"), from).await, ids, "{limit}");
        assert_eq!(all_pages(&shop, &format!("order=-v&limit={limit}"), from).await, descending, "{limit}");
    }
    assert_eq!(found(&shop, &format!("order=v&gt=a{long}24&lte=d{long}02&limit=3")).await, ids[30..40]);
    assert_eq!(shop.get(&format!("/v1/documents/c?order=v&gt=0.{long}2")).problem().await.2, "gt");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cursor_of_a_long_text_is_short_and_outlasts_its_document() {
    let shop = start(1).await;
    declare(&shop, json!([["v"]])).await;
    // A cursor has only the beginning of the longer texts. Without its document, the next page begins too early.
    for (length, expected) in [(500, vec!["997", "996"]), (20_000, vec!["999", "997", "996"])] {
        let values: Vec<String> = (0..4).map(|last| format!(r#""{}{last}""#, "x".repeat(length))).collect();
        let ids = store(&shop, &values).await;
        assert_eq!(found(&shop, "order=v&limit=1").await, ids);
        let page = shop.get("/v1/documents/c?order=v&limit=2").await_answer().await.is(200).body;
        let cursor = page["data"][1]["cursor"].as_str().expect("a cursor");
        assert!(cursor.len() < 2000, "{cursor}");
        put(&shop, "998", json!({"v": "a"})).await;
        assert_eq!(found(&shop, &format!("order=v&starting_after={cursor}")).await, expected, "{length}");
    }
    shop.stop().await;
}
