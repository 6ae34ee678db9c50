//! The page Documents. Its dialog is in `dialogs/documents.js`.

use crate::{
    browser::Browser,
    harness::{Cluster, Node, turn},
};
use hyper::Method;
use quorate_client::node::{Client, segment};
use serde_json::json;

const LONG_DECIMAL: &str = "0.12345678901234567890123";

/// Sends a body that a `Value` would round.
async fn send(node: &Node, method: Method, id: &str, body: Option<String>) {
    let client = Client::new(&node.url).expect("a URL");
    let response = client.send(method, &format!("/v1/documents/bills/{id}"), &[], body).await;
    assert!(response.expect("a response").is_success());
}

/// Opens the bills with this query, and waits until the page lists these ids.
async fn expect(browser: &mut Browser, query: &str, ids: &str) {
    browser.visit(&format!("documents/bills?{query}")).await;
    let listed =
        "[...document.querySelectorAll('[data-key=documents] tbody tr')].map((row) => row.dataset.key).join(' ')";
    browser.wait(&format!("frame.dataQuery === frame.query && {listed} === '{ids}'")).await;
}

#[tokio::test]
async fn page_shows_the_documents_that_were_asked_for_as_they_are() {
    let _turn = turn().await;
    let cluster = Cluster::start(1).await;
    let node = cluster.node(0);
    let indexes = json!({"indexes": [["customer"], ["status", "total"], ["zip"], ["created_at"]]});
    assert!(node.put("/v1/collections/bills", &indexes).await.is_success());
    for (id, fields) in [
        ("b", r#""customer": 2000, "status": "open", "total": 5, "zip": "10115""#),
        ("c", r#""customer": "[urgent] fix", "status": "open", "total": 1500, "zip": "80331""#),
        ("a", r#""customer": "2000", "status": "paid", "total": 3000"#),
    ] {
        send(node, Method::PUT, id, Some(format!(r#"{{"rate": {LONG_DECIMAL}, {fields}}}"#))).await;
    }
    let mut browser = Browser::open(&node.url).await;

    let by_total = format!("index={}&gte=1000", segment("status, total"));
    expect(&mut browser, &by_total, "").await;
    browser.read("This index finds documents by status first.").await;
    expect(&mut browser, &format!("{by_total}&is.status=open"), "c").await;
    expect(&mut browser, &format!("{by_total}&order=descending&is.status={}", segment(r#"["open","paid"]"#)), "a c")
        .await;

    expect(&mut browser, "index=zip&is.zip=10115", "b").await;
    expect(&mut browser, "index=zip&gte=50000", "c").await;
    expect(&mut browser, "index=customer&is.customer=2000", "a b").await;
    expect(&mut browser, &format!("index=customer&is.customer={}", segment("[urgent] fix")), "c").await;

    // Two documents can have the same time, so the node says which order is right.
    let newest = node.http_get("/v1/documents/bills?order=-created_at").await.json();
    let newest = [0, 1, 2].map(|at| newest["data"][at]["id"].as_str().expect("an id"));
    expect(&mut browser, "index=created_at&order=descending", &newest.join(" ")).await;
    browser.read(LONG_DECIMAL).await;

    browser.press("b").await;
    browser.read_in("[data-key=Document]", LONG_DECIMAL).await;
    browser.read_in("#actions", "Delete").await;
    send(node, Method::DELETE, "b", None).await;
    browser.evaluate("refresh()").await;
    browser.wait("textOf('[data-key=problem]') !== '' && !says('10115') && !named('button', 'Delete')").await;
    assert_eq!(browser.errors, Vec::<String>::new());
    browser.close().await;
}
