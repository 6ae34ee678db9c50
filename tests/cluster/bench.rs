//! `quorate bench` refuses a real shop.

use crate::{
    certified::start,
    harness::{Cluster, Node, assert_one_line, run},
};
use serde_json::json;
use std::process::Output;

async fn bench(node: &Node, more: &[&str]) -> Output {
    let load = ["bench", "--workload", "read", "--concurrency", "2", "--skus", "2", "--warmup", "0s"];
    run(&[&load[..], &["--duration", "1s", "--url", &node.url], more].concat()).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bench_refuses_other_orders_and_webhooks_but_not_its_own_orders() {
    let cluster = Cluster::start(1).await;
    let node = cluster.node(0);
    for _ in 0..2 {
        let output = bench(node, &[]).await;
        assert!(output.status.success(), "{output:?}");
    }
    node.put("/v1/inventory/mug", &json!({"on_hand": 9})).await;
    let order = json!({"customer_id": "ada", "currency": "USD", "payment_method": "pm_card_ok",
        "items": [{"sku": "mug", "quantity": 1, "unit_price": 1999}]});
    assert_eq!(node.post("/v1/orders", &order, &[("idempotency-key", "real")]).await.status, 201);
    assert_one_line(&bench(node, &[]).await, 1, &["orders that no benchmark has placed", "--force"]);
    assert!(bench(node, &["--force"]).await.status.success());

    // The forced run has pushed the other order off the first page.
    let endpoint = json!({"url": "http://127.0.0.1:9/hooks", "enabled_events": ["order.returned"]});
    assert_eq!(node.post("/v1/webhook_endpoints", &endpoint, &[("idempotency-key", "hook")]).await.status, 201);
    assert_one_line(&bench(node, &[]).await, 1, &["webhook endpoints and orders that"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bench_refuses_a_real_gateway_and_names_a_missing_one() {
    let real = ["gateway.kind=http", "gateway.base_url=http://127.0.0.1:9", "gateway.api_key=unused"];
    for (settings, words) in [(&real[..], "a real card gateway"), (&["gateway.kind=none"][..], "`gateway.kind`")] {
        let cluster = Cluster::plan(1, &[]);
        let flags: Vec<String> = settings.iter().map(|setting| format!("--set={setting}")).collect();
        start(cluster.node(0), &flags);
        cluster.wait_ready("with its gateway").await;
        assert_one_line(&bench(cluster.node(0), &[]).await, 1, &[words]);
    }
}
