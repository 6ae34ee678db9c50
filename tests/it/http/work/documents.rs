//! `/v1/documents`.

mod batches;
mod everyday;
mod find;
mod json_patch;
mod long_values;
mod model;
mod own_fields;

use super::*;

const ADA: &str = "/v1/documents/users/ada";

#[tokio::test(flavor = "multi_thread")]
async fn a_document_is_stored_patched_and_deleted_under_conditions() {
    let shop = start(3).await;
    let put = |node: usize, body: &str| shop.send_to(node, "PUT", ADA).text(body);
    let text = r#"{"b": 123456789012345678901234567890, "a": [1.10]}"#;
    let created = put(0, text).header("if-none-match", "*").await_answer().await.is(201);
    let first = created.header("etag").to_owned();
    let read = shop.send_to(1, "GET", ADA).await_answer().await.is(200);
    assert_eq!((read.text.as_str(), read.header("etag")), (text, first.as_str()), "as it was sent");
    assert_eq!(put(2, "1").header("if-none-match", "*").problem().await.1, "version-mismatch");
    let patch =
        shop.send("PATCH", ADA).header("content-type", "application/merge-patch+json").header("if-match", &first);
    let patched = patch.raw(r#"{"a": null, "c": true}"#).await_answer().await.is(200);
    assert_eq!(patched.text, r#"{"b":123456789012345678901234567890,"c":true}"#);
    assert_eq!(put(0, "1").header("if-match", &first).problem().await.1, "version-mismatch");
    let second = put(0, "7").header("if-match", patched.header("etag")).await_answer().await.is(200);
    shop.send("DELETE", ADA).await_answer().await.is(200);
    assert_eq!(shop.get(ADA).problem().await.1, "not-found");
    assert_eq!(shop.send("DELETE", ADA).problem().await.1, "not-found");
    let again = put(1, "8").await_answer().await.is(201);
    for old in [&first, &second.header("etag").to_owned()] {
        assert_eq!(put(2, "9").header("if-match", old).problem().await.1, "version-mismatch", "{old}");
    }
    put(2, "9").header("if-match", again.header("etag")).await_answer().await.is(200);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_patch_shows_no_document_that_was_deleted() {
    let shop = start(1).await;
    for (key, content_type, body) in [
        ("merge", "application/merge-patch+json", r#"{"seen": true}"#),
        ("operations", "application/json-patch+json", r#"[{"op": "add", "path": "/seen", "value": true}]"#),
    ] {
        let put = |body: &'static str| shop.send("PUT", ADA).text(body).await_answer();
        let patch = || shop.send("PATCH", ADA).key(key).header("content-type", content_type).raw(body).await_answer();
        put(r#"{"name": "Lovelace"}"#).await;
        let first = patch().await.is(200).text;
        put("{}").await.is(200);
        assert_eq!(patch().await.is(200).text, first, "the document was only changed");
        shop.send("DELETE", ADA).await_answer().await.is(200);
        assert!(!patch().await.is(404).text.contains("Lovelace"));
        put("{}").await.is(201);
        assert!(!patch().await.is(404).text.contains("Lovelace"), "another document has its id");
        assert_eq!(shop.get(ADA).await_answer().await.is(200).text, "{}");
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_largest_document_is_replicated_and_a_larger_one_refused() {
    let shop = start(3).await;
    let largest = format!("\"{}\"", "x".repeat((256 << 10) - 2));
    let put = |body: &str| shop.send("PUT", ADA).key(&format!("k{}", body.len())).text(body);
    for _ in 0..2 {
        put(&largest).await_answer().await.is(201);
    }
    for node in 0..3 {
        let read = || shop.send_to(node, "GET", &format!("{ADA}?consistency=local")).await_answer();
        let began = std::time::Instant::now();
        while read().await.text != largest {
            assert!(began.elapsed() < super::super::PATIENCE, "node {node} has it");
        }
    }
    let patch = shop.send("PATCH", ADA).key("patch").text(&largest);
    assert_eq!(patch.await_answer().await.is(200).text, largest, "its answer is kept, too");
    assert_eq!(
        put(&format!("{largest} ")).await_answer().await.is(200).text,
        largest,
        "white space around it is no part of it"
    );
    let refused = put(&format!("\"x{}", &largest[1..])).problem().await;
    assert_eq!((refused.0, refused.1.as_str()), (413, "payload-too-large"));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn documents_are_listed_by_id_and_go_at_their_time() {
    let shop = start(3).await;
    for id in ["b", "a", "c:1"] {
        let path = format!("/v1/documents/users/{id}?ttl={}", if id == "b" { "500ms" } else { "1h" });
        shop.send("PUT", &path).text("{}").await_answer().await.is(201);
    }
    shop.send("PUT", "/v1/documents/others/x").text("{}").await_answer().await.is(201);
    let gone = |page: &Value| page["data"].as_array().map(Vec::len) == Some(2);
    let page = shop.wait_until("/v1/documents/users", "the document expires", gone).await;
    assert_eq!((&page["data"][0]["id"], &page["data"][1]["id"]), (&json!("a"), &json!("c:1")));
    let rest = shop.get("/v1/documents/users?starting_after=a").await_answer().await.is(200).body;
    assert_eq!((&rest["data"][0]["id"], &rest["data"][0]["document"]), (&json!("c:1"), &json!({})));
    for (path, status, field) in [
        ("/v1/documents/users/a?ttl=0s", 400, "ttl"),
        ("/v1/documents/users/a?ttl=soon", 400, "ttl"),
        ("/v1/documents/users/a?tll=1h", 400, "tll"),
        ("/v1/documents/a%20b/a", 422, "collection"),
    ] {
        let refused = shop.send("PUT", path).text("{}").problem().await;
        assert_eq!((refused.0, refused.2.as_str()), (status, field), "{path}");
    }
    assert_eq!(shop.send("PUT", ADA).text("{").problem().await.1, "malformed-json");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn key_is_not_reused_with_another_body_that_has_unusual_json() {
    let shop = start(1).await;
    let deep = format!("{}{}", "[".repeat(127), "]".repeat(127));
    for (key, odd) in [("surrogate", r#""\ud83d""#), ("number", "1e999"), ("deep", &deep)] {
        let (path, body) = (format!("{ADA}-{key}"), |credit: u8| format!(r#"{{"credit":{credit},"odd":{odd}}}"#));
        let put = |body: &str| shop.send("PUT", &path).key(key).text(body);
        for _repeat in 0..2 {
            put(&body(1)).await_answer().await.is(201);
        }
        for other in [body(2), "null".to_owned(), json!(body(1)).to_string()] {
            assert_eq!(put(&other).problem().await.1, "idempotency-key-reused", "{other}");
        }
        assert_eq!(shop.get(&path).await_answer().await.is(200).text, body(1));
    }
    shop.stop().await;
}
