//! One entity that an operator stops and resumes, over HTTP and from the command line.

use super::{Shop, order, tasks::quorate};
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_stock_takes_no_changes_and_its_orders_go_on_once_it_is_resumed() {
    let shop = Shop::start(1).await;
    shop.stock("mug", 3).await;
    let entity = "/admin/v1/entities/stock/mug";
    let stopped = shop.send("POST", &format!("{entity}/stop")).await_answer().await.is(200);
    assert_eq!(stopped.body, json!({"key": {"entity_type": "stock", "id": "mug"}, "stopped": true}));
    let refused = shop.send("PUT", "/v1/inventory/mug").json(&json!({"on_hand": 9})).problem().await;
    assert_eq!((refused.0, refused.1.as_str()), (409, "stopped"));
    assert_eq!(shop.get("/v1/inventory/mug").await_answer().await.is(200).body["on_hand"], 3);
    assert_eq!(shop.get(entity).await_answer().await.is(200).body["stopped"], true);

    let placed = shop.send("POST", "/v1/orders").key("k").json(&order("mug", 1)).await_answer().await.is(201);
    let placed = format!("/v1/orders/{}", placed.text("id"));
    shop.send("POST", &format!("{entity}/resume")).await_answer().await.is(200);
    shop.wait_until(&placed, "what it was told waited", |order| order["status"] == "confirmed").await;

    for (path, code) in [
        ("/admin/v1/entities/nothing/mug/stop", "unknown-entity-type"),
        ("/admin/v1/entities/_catalog/catalog/stop", "unknown-entity-type"),
    ] {
        assert_eq!(shop.send("POST", path).problem().await.1, code, "{path}");
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_line_stops_an_entity_and_resumes_it() {
    let shop = Shop::start(1).await;
    shop.stock("mug", 3).await;
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("bound"));
    let (router, options) = (shop.routers[0].clone(), quorate::http::Options::default());
    let serving =
        tokio::spawn(async move { quorate_http::serve(listener, router, &options, std::future::pending()).await });
    for (flag, stopped) in [("--stop", "\"stopped\": true"), ("--resume", "\"stopped\": false")] {
        let (code, shown, error) = quorate(&url, &["entity", "stock", "mug", flag]).await;
        assert!(code == Some(0) && shown.contains(stopped), "{shown}{error}");
        let (_, shown, _) = quorate(&url, &["entity", "stock", "mug"]).await;
        assert!(shown.contains(stopped) && shown.contains("\"on_hand\": 3"), "{shown}");
    }
    let (code, ..) = quorate(&url, &["entity", "stock", "mug", "--stop", "--resume"]).await;
    assert_eq!(code, Some(2));
    serving.abort();
    shop.stop().await;
}
