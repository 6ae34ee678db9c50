//! The console is one public document that allows no injected content. `tests/tools/console.rs` tests it in a
//! browser.

use super::Shop;
use quorate::http::Options;
use quorate_http::Interface;

#[tokio::test(flavor = "multi_thread")]
async fn the_console_is_served_by_every_node_and_lets_nothing_else_run() {
    let shop = Shop::start(3).await;
    for node in 0..3 {
        let page = shop.send_to(node, "GET", "/console").await_answer().await.is(200);
        assert_eq!(page.header("content-type"), "text/html; charset=utf-8");
        let policy = page.header("content-security-policy").to_owned();
        assert!(policy.starts_with("default-src 'none'; script-src 'nonce-"), "{policy}");
        let nonce =
            policy.split("'nonce-").nth(1).and_then(|rest| rest.split('\'').next()).expect("a nonce").to_owned();
        assert!(page.text.contains(&format!("<script nonce=\"{nonce}\">")), "{policy}");
        assert_eq!((page.header("x-content-type-options"), page.header("cache-control")), ("nosniff", "no-store"));
    }
    assert_eq!(shop.get("/console?x=1").problem().await.1, "invalid-parameter");
    assert_eq!(shop.send("POST", "/console").problem().await.1, "method-not-allowed");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_address_of_a_node_leads_to_the_console() {
    let shop = Shop::start(1).await;
    assert_eq!(shop.get("/").await_answer().await.is(307).header("location"), "console");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_the_shop_has_the_pages_of_operators_only() {
    let mut shop = Shop::start(1).await;
    shop.routers.push(Interface::new((*shop.cluster).clone(), Options::default()).router());
    let whole = shop.get("/console").await_answer().await.is(200).text;
    let bare = shop.send_to(1, "GET", "/console").await_answer().await.is(200).text;
    for (part, is_of_the_shop) in
        [("GET /admin/v1/shards", false), ("GET /v1/orders", true), ("GET /v1/inventory", true)]
    {
        assert_eq!((whole.contains(part), bare.contains(part)), (true, !is_of_the_shop), "{part}");
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_route_that_the_pages_call_is_described() {
    let shop = Shop::start_with_work(quorate::Cluster::in_memory(1), 1).await;
    let page = shop.get("/console").await_answer().await.is(200).text;
    let description = shop.get("/openapi.json").await_answer().await.is(200).text;
    let description: serde_json::Value = serde_json::from_str(&description).expect("JSON");
    let is_route = |(method, path): &(&str, &str)| !method.is_empty() && path.starts_with("/v1/");
    let called: Vec<_> = page.split('"').filter_map(|text| text.split_once(' ')).filter(is_route).collect();
    for (method, path) in &called {
        assert!(description["paths"][path][method.to_lowercase()].is_object(), "{method} {path} is no route");
    }
    assert!(called.len() >= 20 && called.contains(&("GET", "/v1/queues/{queue}")), "{called:?}");
    shop.stop().await;
}
