//! `quorate dev`, with which the tutorials start their clusters.

use crate::{
    harness::{Dev, shared_turn},
    shop,
};
use serde_json::json;

#[tokio::test]
async fn dev_runs_three_nodes_that_share_their_data() {
    let _turn = shared_turn().await;
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dev = Dev::start(dir.path()).await;
    let stocked = dev.client(0).put("/v1/inventory/mug", &json!({"on_hand": 3}), &[]).await.expect("an answer");
    assert_eq!(stocked.status, 200, "{}", stocked.text());
    let headers = [("idempotency-key", "first"), ("prefer", "wait=20")];
    let placed = dev.client(1).post("/v1/orders", &shop::order(0), &headers).await.expect("an answer");
    assert_eq!(placed.json()["status"], "confirmed", "{}", placed.text());
    let stock = dev.client(2).get("/v1/inventory/mug").await.expect("an answer");
    assert_eq!(stock.json()["on_hand"], 2, "{}", stock.text());
}
