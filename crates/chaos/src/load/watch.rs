//! Samples every node once a second: its memory, and the shards it claims to own.

use super::{client::Clients, recorder::Recorder};
use crate::{cluster::list, history::NodeSample, layouts::SHARDS_MAX};
use parking_lot::Mutex;
use quorate_client::node as http;
use serde_json::Value;
use std::{sync::Arc, time::Duration};
use tokio::task::JoinSet;

const INTERVAL: Duration = Duration::from_secs(1);
/// Timeout of one request. A node that is frozen or dead is skipped.
const ANSWER_MAX: Duration = Duration::from_secs(1);
const RESIDENT: &str = "process_resident_memory_bytes";

/// The numbers of shards that any node has shown, in the order of their appearance. Each stands for one layout.
#[derive(Default)]
struct Layouts(Mutex<Vec<usize>>);

impl Layouts {
    /// The number to add to the shards of a list with this length.
    fn offset(&self, shards: usize) -> u64 {
        let mut known = self.0.lock();
        if shards > 0 && !known.contains(&shards) {
            known.push(shards);
        }
        known.iter().position(|count| *count == shards).unwrap_or(0) as u64 * u64::from(SHARDS_MAX)
    }
}

pub(super) async fn run(clients: Arc<Clients>) {
    let (mut nodes, layouts) = (JoinSet::new(), Arc::new(Layouts::default()));
    for url in &clients.urls {
        nodes.spawn(watch(url.clone(), clients.clone(), layouts.clone()));
    }
    super::join_all(&mut nodes).await;
}

async fn watch(url: String, clients: Arc<Clients>, layouts: Arc<Layouts>) {
    let recorder = &clients.recorder;
    let Ok(node) = http::Client::new(&url) else { return };
    let node = node.with_timeout(ANSWER_MAX);
    while !recorder.stop.is_cancelled() {
        if let Some(sample) = look(&node, &url, recorder, &layouts).await {
            recorder.watched(sample);
        }
        let _ = tokio::time::timeout(INTERVAL, recorder.stop.cancelled()).await;
    }
}

async fn look(node: &http::Client, url: &str, recorder: &Recorder, layouts: &Layouts) -> Option<NodeSample> {
    let at_us = recorder.now_us();
    let metrics = node.get("/metrics").await.ok()?;
    let id = node.get("/admin/v1/status").await.ok()?.json()["node"].as_u64();
    let shards = node.get("/admin/v1/shards").await.ok()?.json();
    let resident_bytes = resident(&metrics.text());
    Some(NodeSample { node: url.to_owned(), at_us, resident_bytes, id, owns: owned(&shards, id, layouts) })
}

fn owned(shards: &Value, id: Option<u64>, layouts: &Layouts) -> Vec<(u64, u64)> {
    let shards = list(shards);
    let offset = layouts.offset(shards.len());
    let mine = shards.iter().filter(|shard| id.is_some() && shard["owner"].as_u64() == id);
    mine.filter_map(|shard| Some((offset + shard["shard"].as_u64()?, shard["term"].as_u64()?))).collect()
}

/// Reads the resident bytes from Prometheus text. A gauge may be written as a float.
fn resident(metrics: &str) -> Option<u64> {
    let line = metrics.lines().find_map(|line| line.strip_prefix(RESIDENT)?.strip_prefix(' '))?;
    line.trim().parse::<f64>().ok().filter(|bytes| *bytes >= 0.0).map(|bytes| bytes as u64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn memory_is_found_among_the_metrics() {
        let text = "# HELP process_resident_memory_bytes x\nprocess_resident_memory_bytes 1048576\nother 1\n";
        assert_eq!(resident(text), Some(1_048_576));
        assert_eq!(resident("process_resident_memory_bytes 1.5e6"), Some(1_500_000));
        assert_eq!(resident("process_cpu_seconds_total 1"), None);
    }

    #[test]
    fn a_node_owns_what_it_names_itself_the_owner_of() {
        let shards = json!({"data": [
            {"shard": 0, "owner": 2, "term": 5}, {"shard": 1, "owner": 1, "term": 4}, {"shard": 2, "owner": null, "term": 9},
        ]});
        assert_eq!(owned(&shards, Some(2), &Layouts::default()), [(0, 5)]);
        assert_eq!(owned(&shards, None, &Layouts::default()), []);
    }

    #[test]
    fn shards_of_a_grown_cluster_have_other_numbers() {
        let (mine, other) = (json!({"shard": 0, "owner": 2, "term": 1}), json!({"shard": 1, "owner": 1, "term": 1}));
        let (before, after, layouts) = (json!({"data": [mine]}), json!({"data": [mine, other]}), Layouts::default());
        assert_eq!(owned(&Value::Null, Some(2), &layouts), []);
        assert_eq!(owned(&before, Some(2), &layouts), [(0, 1)]);
        assert_eq!(owned(&after, Some(2), &layouts), [(1024, 1)]);
        assert_eq!(owned(&before, Some(2), &layouts), [(0, 1)], "a node that has missed the switch");
    }
}
