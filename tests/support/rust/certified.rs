//! Starts nodes with certificates, and places orders through them.

use super::harness::{Cluster, Node, PATIENCE, Response, run, wait_until};
use serde_json::{Value, json};
use std::{path::Path, process::Output};

/// Runs `quorate certs …` in a directory.
pub async fn certs(dir: &Path, arguments: &[&str]) -> Output {
    let dir = dir.display().to_string();
    run(&[&["certs"], arguments, &["--dir", &dir]].concat()).await
}

/// Like [`certs`], but asserts success.
pub async fn make(dir: &Path, arguments: &[&str]) -> String {
    let output = certs(dir, arguments).await;
    assert_eq!(output.status.code(), Some(0), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Flags for a node that presents `certificate` from `dir`.
pub fn shows(dir: &Path, certificate: &str) -> Vec<String> {
    let file = |key: &str, name: String| {
        ["--set".to_owned(), format!("transport.tls.{key}={}", dir.join(name).display())].into_iter()
    };
    file("ca_file", "ca.crt".into())
        .chain(file("certificate_file", format!("{certificate}.crt")))
        .chain(file("key_file", format!("{certificate}.key")))
        .collect()
}

pub fn start(node: &Node, flags: &[String]) {
    node.restart_with(&flags.iter().map(String::as_str).collect::<Vec<_>>());
}

/// Nodes with certificates, running and ready.
pub async fn cluster(nodes: usize) -> Cluster {
    let cluster = Cluster::plan(nodes, &[]);
    make(cluster.dir(), &["init"]).await;
    for node in cluster.nodes() {
        make(cluster.dir(), &["node", &node.name]).await;
        start(node, &shows(cluster.dir(), &node.name));
    }
    cluster.wait_ready("with certificates").await;
    cluster
}

async fn order(node: &Node, key: &str) -> Response {
    let body = json!({
        "customer_id": "cus_1", "currency": "USD", "payment_method": "pm_card_ok",
        "items": [{ "sku": "mug", "quantity": 1, "unit_price": 1999 }],
    });
    node.post("/v1/orders", &body, &[("idempotency-key", key), ("prefer", "wait=10")]).await
}

/// Places an order, and retries with the same key until it is confirmed.
pub async fn confirm(node: &Node, key: &str) {
    wait_until(&format!("{key} is confirmed through {}", node.name), PATIENCE, || async {
        let answer = order(node, key).await;
        assert!([200, 201, 503, 504].contains(&answer.status), "{}: {}", answer.status, answer.text());
        serde_json::from_slice::<Value>(&answer.body).is_ok_and(|order| order["status"] == "confirmed")
    })
    .await;
}

pub async fn metric(node: &Node, name: &str) -> f64 {
    let answer = node.http_get("/metrics").await;
    let text = answer.text();
    let line = text.lines().find(|line| line.starts_with(name)).unwrap_or_else(|| panic!("{name} is missing"));
    line.rsplit(' ').next().and_then(|value| value.parse().ok()).expect("a number")
}
