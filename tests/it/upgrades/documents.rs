//! The indexes of documents during and after an upgrade.

use super::{NEW, Node, OLD, ask_shop, start, until_it_works};
use crate::support::harness::{PATIENCE, wait_until};
use quorate_runtime::__private::Feature;
use serde_json::{Value, json};

/// The ids in the result of a query; none if it is refused.
async fn found(node: &Node, query: &str) -> Vec<Value> {
    let page = ask_shop(node, "GET", &format!("/v1/documents/{query}"), json!({})).await;
    page["data"].as_array().into_iter().flatten().map(|entry| entry["id"].clone()).collect()
}

pub async fn entries_are_sorted_by_their_ids(node: &Node) -> bool {
    for id in ["a", "b"] {
        ask_shop(node, "PUT", &format!("/v1/documents/sorted/{id}"), json!({})).await;
    }
    ask_shop(node, "PUT", "/v1/collections/sorted", json!({"indexes": [[".id"]]})).await;
    found(node, "sorted?order=-.id").await == ["b", "a"]
}

#[tokio::test(flavor = "multi_thread")]
async fn index_from_before_the_upgrade_keeps_the_field_of_the_documents() {
    let [_first, _second, last] = start([NEW, NEW, OLD]).await;
    for (id, document) in [("a", json!({})), ("b", json!({"id": 1}))] {
        ask_shop(&last, "PUT", &format!("/v1/documents/old/{id}"), document).await;
    }
    ask_shop(&last, "PUT", "/v1/collections/old", json!({"indexes": [["id"]]})).await;
    let last = last.restart(NEW).await;
    until_it_works(Feature::EntryFields, &last).await;
    let indexes = json!({"indexes": [["id"], ["n", "id"], [".id"]]});
    let declared = ask_shop(&last, "PUT", "/v1/collections/old", indexes).await;
    assert_eq!(declared["indexes"][2]["fields"], json!([".id"]), "{declared}");
    wait_until("the new index is built", PATIENCE, || async { found(&last, "old?order=.id").await == ["a", "b"] })
        .await;
    assert_eq!(found(&last, "old?order=id").await, ["b", "a"]);
}
