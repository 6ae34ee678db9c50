//! The metrics of a real cluster, and the alert rules and the dashboard in `cluster-config/` that use them.
//! `tests/tools/prometheus.rs` checks them with `promtool`.

use crate::{
    exposition::expositions,
    harness::{Cluster, PATIENCE, wait_until},
};
use serde_json::json;
use std::collections::BTreeSet;

const ALERTS: &str = include_str!("../../cluster-config/alerts.yml");
const DASHBOARD: &str = include_str!("../../cluster-config/grafana-dashboard.json");
const RUNBOOK: &str = include_str!("../../docs/operate/monitoring.md");
const METRICS: &str = include_str!("../../docs/reference/metrics.md");

/// The metric names in a text.
fn metrics_in(text: &str) -> BTreeSet<&str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    words.filter(|word| word.starts_with("quorate_") || word.starts_with("process_")).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_exposes_every_metric_that_the_alerts_and_the_dashboard_use() {
    let texts = expositions().await;
    let exposed: BTreeSet<&str> = texts.iter().flat_map(|text| metrics_in(text)).collect();
    let used = &metrics_in(ALERTS) | &metrics_in(DASHBOARD);
    assert!(used.len() > 20, "{used:?}");
    assert_eq!(&used - &exposed, BTreeSet::new(), "no node has these");
    let families = texts.iter().flat_map(|text| text.lines()).filter_map(|line| line.strip_prefix("# TYPE "));
    let families: BTreeSet<&str> = families.filter_map(|line| line.split(' ').next()).collect();
    assert_eq!(&families - &metrics_in(METRICS), BTreeSet::new(), "declare these in crates/telemetry/src/names.rs");
}

/// The highest value that a node shows for a metric of its shards.
async fn highest(cluster: &Cluster, name: &str) -> f64 {
    let mut highest = 0.0_f64;
    for node in cluster.nodes() {
        let text = node.http_get("/metrics").await.text().into_owned();
        let values = text.lines().filter_map(|line| line.strip_prefix(name)?.split_once("} ")?.1.parse().ok());
        highest = values.fold(highest, f64::max);
    }
    highest
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_order_that_is_stuck_shows_its_age() {
    let cluster = Cluster::start_with(3, &["--allow-faults"]).await;
    let node = cluster.node(0);
    node.put("/v1/inventory/mug", &json!({ "on_hand": 1 })).await;
    assert_eq!(node.post("/admin/v1/entities/stock/mug/stop", &json!({}), &[]).await.status, 200);
    let order = json!({
        "customer_id": "cus_1", "currency": "USD", "payment_method": "pm_card_ok",
        "items": [{ "sku": "mug", "quantity": 1, "unit_price": 1999 }],
    });
    let placed = node.post("/v1/orders", &order, &[("idempotency-key", "one")]).await;
    assert_eq!(placed.json()["status"], "pending", "{}", placed.text());
    wait_until("its command to the stock has an age", PATIENCE, || async {
        highest(&cluster, "quorate_outbox_oldest_seconds").await >= 1.0
    })
    .await;
    assert_eq!(highest(&cluster, "quorate_orders_oldest_seconds").await, 0.0, "it is young");
    for node in cluster.nodes() {
        let jump = json!({"fault": "clock-jump", "offset_ms": 600_000, "duration_ms": 600_000});
        assert_eq!(node.post("/admin/v1/faults", &jump, &[]).await.status, 201);
    }
    wait_until("the order is ten minutes old", PATIENCE, || async {
        // The tolerance is about a minute.
        (540.0..700.0).contains(&highest(&cluster, "quorate_orders_oldest_seconds").await)
    })
    .await;
}

#[test]
fn every_alert_leads_to_its_section_of_the_runbook() {
    let after = |prefix: &str, text: &'static str| -> Vec<&str> {
        text.lines().filter_map(|line| line.trim_start().strip_prefix(prefix)).collect()
    };
    let alerts = after("- alert: ", ALERTS);
    let anchors: Vec<String> = alerts.iter().map(|alert| alert.to_lowercase()).collect();
    assert_eq!(after("runbook: docs/operate/monitoring.md#", ALERTS), anchors);
    let sections = after("### Quorate", RUNBOOK);
    let names: Vec<&str> = alerts.iter().filter_map(|alert| alert.strip_prefix("Quorate")).collect();
    assert_eq!(sections, names);
}
