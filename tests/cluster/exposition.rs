//! The metrics of a cluster that has used certificates, orders and backups.

use crate::certified::{cluster, confirm, metric};
use serde_json::json;

/// The answer of each node to `GET /metrics`.
pub async fn expositions() -> Vec<String> {
    let cluster = cluster(3).await;
    cluster.node(0).put("/v1/inventory/mug", &json!({ "on_hand": 100 })).await;
    let mut texts = Vec::new();
    for node in cluster.nodes() {
        confirm(node, &format!("through-{}", node.name)).await;
        assert_eq!(node.post("/admin/v1/backup", &json!({}), &[]).await.status, 200);
        assert!(metric(node, "quorate_backup_last_success_timestamp_seconds ").await > 1e9);
        texts.push(node.http_get("/metrics").await.text().into_owned());
    }
    texts
}
