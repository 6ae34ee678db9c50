//! JSON Patch (RFC 6902).

use super::*;
use futures::future::join_all;

fn patch<'a>(shop: &'a Shop, operations: &str) -> crate::http::Send<'a> {
    shop.send("PATCH", ADA).header("content-type", "application/json-patch+json; charset=utf-8").raw(operations)
}

async fn store(shop: &Shop, document: &str) {
    assert!(shop.send("PUT", ADA).text(document).await_answer().await.status.is_success());
}

async fn stored(shop: &Shop) -> String {
    shop.get(ADA).await_answer().await.is(200).text
}

#[tokio::test(flavor = "multi_thread")]
async fn operations_change_their_paths_and_leave_the_rest_as_it_was_written() {
    let shop = start(1).await;
    let nested = |inner: &str| format!("{}{inner}{}", "[".repeat(128), "]".repeat(128));
    let at_the_bottom = json!([{"op": "replace", "path": "/0".repeat(128), "value": 2}]).to_string();
    for (document, operations, patched) in [
        (r#"{"a":[1,2,3]}"#, r#"[{"op":"replace","path":"/a/1","value":null}]"#, r#"{"a":[1,null,3]}"#),
        ("[1]", r#"[{"op":"add","path":"/-","value":1e999},{"op":"remove","path":"/0"}]"#, "[1e999]"),
        (r#"[0,{"a":1},{"b":2}]"#, r#"[{"op":"move","from":"/0","path":"/1/c"}]"#, r#"[{"a":1},{"b":2,"c":0}]"#),
        (r#"{"a/b":{"~":1}}"#, r#"[{"op":"copy","from":"/a~1b/~0","path":"/c"}]"#, r#"{"a/b":{"~":1},"c":1}"#),
        (
            r#"{"caf\ud83d":1,"n":123456789012345678901234567890,"o":{"z": 1.10, "a": "\ud83c"}}"#,
            r#"[{"op":"add","path":"/p","value":{"\ude00":0.10}}]"#,
            r#"{"n":123456789012345678901234567890,"o":{"z": 1.10, "a": "\ud83c"},"p":{"\ude00":0.10},"caf\ud83d":1}"#,
        ),
        (
            r#"{"a":[1.0,"é"],"b":1}"#,
            r#"[{"op":"test","path":"","value":{"b":10e-1,"a":[1,"\u00e9"]}}]"#,
            r#"{"a":[1.0,"é"],"b":1}"#,
        ),
        ("7", r#"[{"op":"replace","path":"","value":[]}]"#, "[]"),
        (&nested("1"), &at_the_bottom, &nested("2")),
    ] {
        store(&shop, document).await;
        assert_eq!(patch(&shop, operations).await_answer().await.is(200).text, patched, "{operations}");
        assert_eq!(stored(&shop).await, patched);
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_patch_changes_nothing_and_names_its_operation() {
    let shop = start(1).await;
    assert_eq!(patch(&shop, "[]").problem().await.1, "not-found");
    let document = r#"{"a":[1],"big":9007199254740993,"at":"2026-01-01T00:00:00Z"}"#;
    store(&shop, document).await;
    for (second, status) in [
        (r#"{"op":"test","path":"/big","value":9007199254740992.0}"#, 409),
        (r#"{"op":"test","path":"/at","value":"2026-01-01T01:00:00+01:00"}"#, 409),
        (r#"{"op":"test","path":"/a","value":[1]}"#, 409),
        (r#"{"op":"remove","path":"/a/2"}"#, 409),
        (r#"{"op":"move","from":"/a","path":"/a/0"}"#, 409),
        (r#"{"op":"add","path":"/a"}"#, 422),
        (r#"{"op":"add","path":"a","value":1}"#, 422),
        (r#"{"op":"add","path":"/\ud83d","value":1}"#, 422),
        (r#"{"op":"add","op":"remove","path":"/a","value":1}"#, 422),
        (r#"{"op":1,"path":"/a"}"#, 422),
        (r#"{"op":"increment","path":"/a"}"#, 422),
    ] {
        let operations = format!(r#"[{{"op":"add","path":"/a/-","value":2}},{second}]"#);
        let refused = patch(&shop, &operations).await_answer().await.is(status).body;
        assert!(refused["operation"] == 1 || refused["errors"][0]["field"] == "[1]", "{second}: {refused}");
    }
    assert_eq!(patch(&shop, r#"{"a":1}"#).problem().await.2, "body");
    let put = shop.send("PUT", ADA).header("content-type", "application/json-patch+json").raw("[]");
    assert_eq!(put.problem().await.0, 415);
    assert_eq!(stored(&shop).await, document);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn short_patch_cannot_blow_up_a_document() {
    let shop = start(1).await;
    let document = json!({"a": ["x".repeat(1000)], "b": []}).to_string();
    store(&shop, &document).await;
    let doubling = json!({"op": "copy", "from": "/a", "path": "/a/-"});
    let nesting = [
        json!({"op": "add", "path": "/c", "value": []}),
        json!({"op": "move", "from": "/b", "path": "/c/0"}),
        json!({"op": "move", "from": "/c", "path": "/b"}),
    ];
    let deep: Value = serde_json::from_str(&format!("{}{}", "[".repeat(126), "]".repeat(126))).expect("JSON");
    let too_deep =
        vec![json!({"op": "add", "path": "/b/0", "value": []}), json!({"op": "add", "path": "/b/0/0", "value": deep})];
    for (operations, status, cause) in [
        (vec![doubling.clone(); 9], 413, "the limit is 262144"),
        (vec![doubling.clone(); 1000], 413, "16 MiB"),
        (vec![doubling; 1001], 422, "the limit is 1000"),
        (vec![nesting; 300].concat(), 413, "128 levels"),
        (too_deep, 413, "128 levels"),
        (vec![json!({"op": "remove", "path": "/0".repeat(129)})], 422, "128 levels"),
    ] {
        let refused = patch(&shop, &json!(operations).to_string()).await_answer().await.is(status);
        assert!(refused.text("detail").contains(cause), "{}", refused.text);
    }
    assert_eq!(stored(&shop).await, document);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_and_repeated_patches_apply_once_and_keep_the_expiry() {
    let shop = start(3).await;
    let first = shop.send("PUT", &format!("{ADA}?ttl=1h")).text("[]").await_answer().await.is(201);
    let listed = || async { shop.get("/v1/documents/users").await_answer().await.is(200).body["data"][0].clone() };
    let (expires_at, if_full) = (listed().await["expires_at"].clone(), r#"[{"op":"remove","path":"/19"}]"#);
    patch(&shop, if_full).key("early").await_answer().await.is(409);
    let append = |number: usize| {
        patch(&shop, &json!([{"op": "add", "path": "/-", "value": number}]).to_string()).key(&format!("k{number}"))
    };
    for answer in join_all((0..20).chain(0..20).map(|number| append(number).await_answer())).await {
        answer.is(200);
    }
    let again = patch(&shop, if_full).key("early").await_answer().await.is(409);
    assert_eq!(again.header("idempotent-replayed"), "true");
    patch(&shop, if_full).header("if-match", first.header("etag")).await_answer().await.is(412);
    let after = listed().await;
    assert_eq!((after["document"].as_array().map(Vec::len), &after["expires_at"]), (Some(20), &expires_at));
    shop.stop().await;
}
