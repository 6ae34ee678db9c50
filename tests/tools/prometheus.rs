//! Prometheus accepts the metrics of a real cluster, and the alert rules and the dashboard in `cluster-config/`.

use crate::{exposition::expositions, programs::PROMTOOL};
use serde_json::{Value, json};
use std::{fs, path::Path, process::Stdio};

const DASHBOARD: &str = include_str!("../../cluster-config/grafana-dashboard.json");

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_metrics_of_every_node_follow_the_conventions() {
    for text in expositions().await {
        let file = tempfile::NamedTempFile::new().expect("a temporary file");
        fs::write(file.path(), text).expect("written");
        promtool(&["check", "metrics"], file.reopen().expect("just written").into());
    }
}

#[test]
fn every_alert_fires_when_it_should_and_only_then() {
    promtool(&["check", "config", "prometheus.yml"], Stdio::null());
    promtool(&["test", "rules", "alerts.test.yml"], Stdio::null());
}

#[test]
fn the_dashboards_queries_are_valid() {
    let dashboard: Value = serde_json::from_str(DASHBOARD).expect("JSON");
    let panels = dashboard["panels"].as_array().expect("panels");
    let targets = panels.iter().flat_map(|panel| panel["targets"].as_array().expect("targets"));
    let query = |target: &Value| target["expr"].as_str().expect("a query").replace("$__rate_interval", "5m");
    let rules = targets.enumerate().map(|(at, target)| json!({"record": format!("query_{at}"), "expr": query(target)}));
    // JSON is YAML, too.
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    let groups = json!({"groups": [{"name": "dashboard", "rules": rules.collect::<Vec<_>>()}]});
    fs::write(file.path(), groups.to_string()).expect("written");
    promtool(&["check", "rules", file.path().to_str().expect("a path")], Stdio::null());
}

/// Runs promtool in `cluster-config/`, and asserts that it reports no problem.
fn promtool(arguments: &[&str], input: Stdio) {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("cluster-config");
    let output = PROMTOOL.command().args(arguments).current_dir(dir).stdin(input).output().expect("promtool runs");
    let said = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "promtool {arguments:?}: {}", String::from_utf8_lossy(&said));
}
