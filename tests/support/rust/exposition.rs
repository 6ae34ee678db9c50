//! The metrics of a cluster that has used certificates, orders, queues, workflows and backups.

use super::{
    certified::{cluster, confirm, metric},
    harness::{PATIENCE, wait_until},
};
use serde_json::json;

/// The answer of each node to `GET /metrics`.
pub async fn expositions() -> Vec<String> {
    let cluster = cluster(3).await;
    cluster.node(0).put("/v1/inventory/mug", &json!({ "on_hand": 100 })).await;
    assert_eq!(cluster.node(0).post("/v1/tasks", &json!({"queue": "mail", "payload": 1}), &[]).await.status, 201);
    assert_eq!(cluster.node(0).put("/v1/workflows/fulfil/ord_1", &json!({})).await.status, 201);
    for gauge in ["quorate_queue_oldest_seconds{", "quorate_runs_blocked{"] {
        wait_until("the owner has measured its queues and runs", PATIENCE, || async {
            let mut is_measured = false;
            for node in cluster.nodes() {
                is_measured |= node.http_get("/metrics").await.text().contains(gauge);
            }
            is_measured
        })
        .await;
    }
    let mut texts = Vec::new();
    for node in cluster.nodes() {
        confirm(node, &format!("through-{}", node.name)).await;
        assert_eq!(node.post("/admin/v1/backup", &json!({}), &[]).await.status, 200);
        assert!(metric(node, "quorate_backup_last_success_timestamp_seconds ").await > 1e9);
        texts.push(node.http_get("/metrics").await.text().into_owned());
    }
    texts
}
