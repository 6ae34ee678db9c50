//! The page Entities.

use crate::{
    browser::Browser,
    harness::{Cluster, turn},
};
use serde_json::json;

#[tokio::test]
async fn operator_reads_a_history_and_sends_a_command() {
    let _turn = turn().await;
    let cluster = Cluster::start(1).await;
    let node = cluster.node(0);
    node.put("/v1/inventory/mug", &json!({"on_hand": 6})).await;
    let mut browser = Browser::open(&format!("{}/console#/entities", node.url)).await;
    browser.press("stock").await;
    browser.press("mug").await;
    browser.read("No timer, tell or job waits.").await;

    browser.press("Send a command").await;
    browser.fill("Command as JSON", r#"{"adjust": {"delta": 3}}"#).await;
    browser.press("Send").await;
    browser.read_in("dialog", "missing field `reason`").await;
    browser.fill("Command as JSON", r#"{"adjust": {"delta": 3, "reason": "<b>found</b>"}}"#).await;
    browser.press("Send").await;
    browser.read_in("[data-key=History]", "<b>found</b>").await;
    assert_eq!(node.http_get("/v1/inventory/mug").await.json()["on_hand"], 9);

    node.post("/admin/v1/entities/stock/mug/stop", &json!({}), &[]).await;
    browser.evaluate("soon(); 1").await;
    browser.read_in("#beside", "Stopped").await;
    browser.close().await;
}
