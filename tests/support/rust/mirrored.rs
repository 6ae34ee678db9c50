//! Runs `quorate mirror`, and compares its copy with the API.
#![allow(clippy::print_stderr, reason = "a failing test shows the output of its mirrors")]

use super::{
    harness::{Cluster, Node, PATIENCE, quorate, wait_until},
    postgres::Postgres,
};
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    fs,
    process::{Child, Command, Output, Stdio},
    time::Instant,
};
use tempfile::NamedTempFile;

pub const TYPES: [&str; 4] = ["order", "payment", "stock", "document"];

/// Turns the feed on for these types.
pub async fn publish(node: &Node, types: &[&str]) {
    let answer = node.put("/admin/v1/feed", &json!({"types": types})).await;
    assert_eq!(answer.status, 200, "{}", answer.text());
}

/// Runs `quorate mirror --once` to its end.
pub async fn try_once(cluster: &Cluster, to: &str, flags: &[&str]) -> Output {
    try_once_with(cluster, to, flags, &[]).await
}

/// Like [`try_once`], with these environment variables.
pub async fn try_once_with(cluster: &Cluster, to: &str, flags: &[&str], variables: &[(&str, &str)]) -> Output {
    let mut command = tokio::process::Command::from(command(cluster, to, flags));
    command.arg("--once").envs(variables.iter().copied()).kill_on_drop(true);
    let ended = tokio::time::timeout(PATIENCE, command.output()).await;
    ended.expect("the mirror ends by itself").expect("starting the mirror")
}

/// Like [`try_once`], but asserts success. Returns the lines about the progress.
pub async fn once(cluster: &Cluster, postgres: &Postgres, flags: &[&str]) -> String {
    let output = try_once(cluster, &postgres.url(), flags).await;
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success(), "{said}");
    said
}

/// A mirror that follows the feed. It gets SIGKILL when it is dropped.
pub struct Mirror {
    process: Child,
    log: NamedTempFile,
}

impl Mirror {
    pub fn start(cluster: &Cluster, postgres: &Postgres, flags: &[&str]) -> Self {
        Self::start_to(cluster, &postgres.url(), flags)
    }

    pub fn start_to(cluster: &Cluster, to: &str, flags: &[&str]) -> Self {
        let log = NamedTempFile::new().expect("a temporary file");
        let mut command = command(cluster, to, flags);
        command.stdout(Stdio::null()).stderr(log.reopen().expect("the log"));
        Self { process: command.spawn().expect("starting the mirror"), log }
    }

    pub fn said(&self) -> String {
        fs::read_to_string(self.log.path()).expect("the log")
    }

    pub async fn wait_until_it_says(&self, words: &str) {
        wait_until(&format!("the mirror says {words:?}"), PATIENCE, || async { self.said().contains(words) }).await;
    }
}

impl Drop for Mirror {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        if std::thread::panicking() {
            eprintln!("--- output of a mirror ---\n{}", self.said());
        }
    }
}

/// Waits until SQL and the API have the same orders, payments and stock. Returns the number of orders.
pub async fn wait_for_agreement(node: &Node, postgres: &Postgres) -> usize {
    let started = Instant::now();
    loop {
        let (mut api, mut sql) = (BTreeMap::<String, Value>::new(), BTreeMap::<String, Value>::new());
        for (route, view, key) in
            [("orders", "orders", "id"), ("payments", "payments", "id"), ("inventory", "stock", "sku")]
        {
            let name = |value: Value| (format!("{view} {}", value[key]), value);
            api.extend(listed(node, route, key).await.into_iter().map(name));
            let rows = postgres.try_sql("shop", &format!("SELECT data FROM quorate.{view}")).unwrap_or_default();
            sql.extend(rows.lines().map(|row| name(serde_json::from_str(row).expect("JSON"))));
        }
        let Some(name) = api.keys().chain(sql.keys()).find(|name| api.get(*name) != sql.get(*name)) else {
            return api.keys().filter(|name| name.starts_with("orders")).count();
        };
        assert!(
            started.elapsed() < PATIENCE,
            "{name} is {:?} in the API, and {:?} in SQL",
            api.get(name),
            sql.get(name)
        );
        // This sleep is only the poll interval.
        tokio::time::sleep(quorate_chaos::local::POLL).await;
    }
}

async fn listed(node: &Node, route: &str, key: &str) -> Vec<Value> {
    let mut all: Vec<Value> = Vec::new();
    let started = Instant::now();
    loop {
        let after = all.last().and_then(|last| last[key].as_str());
        let after = after.map(|id| format!("&starting_after={id}")).unwrap_or_default();
        let answer = node.http_get(&format!("/v1/{route}?limit=100{after}")).await;
        if answer.status >= 500 && started.elapsed() < PATIENCE {
            continue;
        }
        let page = answer.json();
        all.extend(page["data"].as_array().unwrap_or_else(|| panic!("{route}: {page}")).iter().cloned());
        if page["has_more"] != true {
            return all;
        }
    }
}

/// The mirror gets none of the variables and files in which the user has settings for PostgreSQL.
fn command(cluster: &Cluster, to: &str, flags: &[&str]) -> Command {
    let mut command = quorate(&["mirror", "--url", urls(cluster).as_str(), "--to", to]);
    command.args(flags).env_clear().env("HOME", cluster.dir()).env("PGSYSCONFDIR", cluster.dir()).stdin(Stdio::null());
    command
}

fn urls(cluster: &Cluster) -> String {
    cluster.nodes().iter().map(|node| node.url.as_str()).collect::<Vec<_>>().join(",")
}
