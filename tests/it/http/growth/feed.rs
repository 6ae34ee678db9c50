//! The feed across moves.

use super::*;

/// Reads from a cursor to the end, also through its successors. Returns the kind and the id of each change.
async fn rest_after(shop: &Shop, part: u16, cursor: &Value) -> Vec<String> {
    let mut places = vec![json!({"part": part, "cursor": cursor})];
    let mut changes = Vec::new();
    while let Some(place) = places.pop() {
        let path =
            format!("/v1/feed/{}?limit=1000&cursor={}", place["part"], place["cursor"].as_str().expect("a text"));
        let page = shop.get(&path).await_answer().await.body;
        match page["successors"].as_array() {
            Some(successors) => places.extend_from_slice(successors),
            None => changes.extend(named(&page)),
        }
        if page["has_more"] == true {
            places.push(json!({"part": place["part"], "cursor": page["cursor"]}));
        }
    }
    changes
}

fn named(page: &Value) -> Vec<String> {
    let name = |change: &Value| [&change["change"], &change["id"]].map(|text| text.as_str().expect("a text")).join(" ");
    page["data"].as_array().unwrap_or_else(|| panic!("no page: {page}")).iter().map(name).collect()
}

async fn delete(shop: &Shop, numbers: std::ops::Range<u32>) {
    for number in numbers {
        shop.send("DELETE", &format!("/v1/documents/c/{number}")).await_answer().await.is(200);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn cursor_from_before_two_moves_gets_each_later_change_once() {
    let shop = start(1).await;
    shop.send("PUT", "/admin/v1/feed").json(&json!({"types": ["document"]})).await_answer().await.is(200);
    // The documents of a batch share log entries, so the first pages end in the middle of one.
    let batch: Vec<_> = (0..30).map(|number| json!({"id": number.to_string(), "document": number})).collect();
    shop.send("PATCH", "/v1/documents/c").json(&json!({"documents": batch})).await_answer().await.is(200);
    let first_pages = [read(&shop, "/v1/feed/0?limit=5").await, read(&shop, "/v1/feed/1?limit=5").await];
    delete(&shop, 0..10).await;
    grow(&shop, 4).await;
    delete(&shop, 10..20).await;
    grow(&shop, 8).await;
    delete(&shop, 20..30).await;

    let mut changes = Vec::new();
    for (part, page) in (0..).zip(&first_pages) {
        changes.extend(named(page));
        changes.extend(rest_after(&shop, part, &page["cursor"]).await);
    }
    for number in 0..30 {
        let suffix = format!(" c:{number}");
        let kinds: Vec<_> = changes.iter().filter_map(|change| change.strip_suffix(&suffix)).collect();
        assert_eq!(kinds, ["updated", "erased"], "document {number}");
    }
    shop.stop().await;
}
