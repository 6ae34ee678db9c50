//! Webhooks right after a restore, when each node has just confirmed that the empty cluster had no endpoints.

use super::{Shop, order, receiver::Receiver};
use futures::TryStreamExt as _;
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn first_order_after_a_restore_is_announced() {
    let (old, receiver) = (Shop::start(1).await, Receiver::willing().await);
    let endpoint = json!({"url": receiver.url, "enabled_events": ["order.created"]});
    old.send("POST", "/v1/webhook_endpoints").key("hook").json(&endpoint).await_answer().await.is(201);
    old.stock("mug", 10).await;
    let file: Vec<_> = old.cluster.backup().await.expect("a cut").into_stream().try_collect().await.expect("whole");
    old.stop().await;

    let new = Shop::start(3).await;
    new.cluster.restore(futures::stream::iter(file.into_iter().map(Ok::<_, String>))).await.expect("restored");
    for node in 0..3 {
        let placed = new.send_to(node, "POST", "/v1/orders").key(&format!("order-{node}")).json(&order("mug", 1));
        let placed = placed.await_answer().await.is(201);
        receiver.wait_until("its webhook", |receiver| receiver.types_of(placed.text("id")) == ["order.created"]).await;
    }
    new.stop().await;
}
