//! Runs the `curl` sessions of the manual and of tests/docs/sessions against a node, and checks the documented output.

use crate::{
    documented::{self, Output, SHOP, Step},
    harness::PATIENCE,
    programs::{CURL, JQ},
};
use quorate::{Builder, Cluster};
use serde_json::Value;
use std::process::Stdio;
use tokio::{net::TcpListener, process::Command, sync::oneshot};

const SEPARATOR: &str = "----8<----";

#[tokio::test(flavor = "multi_thread")]
async fn the_sessions_about_the_shop_are_true() {
    for session in SHOP {
        run(Cluster::in_memory(1), &session.steps()).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_route_answers_curl_with_a_described_status() {
    let description: Value = serde_json::from_str(quorate_shop::openapi::whole()).expect("JSON");
    let mut steps = Vec::new();
    for (path, operations) in description["paths"].as_object().expect("paths") {
        for (method, operation) in operations.as_object().expect("methods") {
            steps.push(bare_request(&method.to_uppercase(), path, operation));
        }
    }
    assert!(steps.len() >= 70, "{steps:?}");
    run(Cluster::in_memory(1), &steps).await;
}

/// A curl without a body, in which each parameter has its name as its value. It prints only what is wrong.
fn bare_request(method: &str, path: &str, operation: &Value) -> Step {
    let path = path.replace(['{', '}'], "");
    let statuses = operation["responses"].as_object().expect("responses").keys();
    let described: String = statuses.map(|status| format!(" -e {status}")).collect();
    let script = format!(
        "curl -s -X {method} http://127.0.0.1:8080{path} -o answer -w '%{{http_code}}\\n' | grep -vx{described}\n\
         grep -o '\"code\":\"route-not-found\"' answer"
    );
    (script, Output::Text(String::new()))
}

#[tokio::test(flavor = "multi_thread")]
async fn the_session_about_tasks_in_the_documentation_is_true() {
    run(Cluster::in_memory(1).app(quorate::work::Work::new()), &documented::whole("docs/reference/tasks.md")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_session_about_documents_in_the_documentation_is_true() {
    run(Cluster::in_memory(1).app(quorate::work::Work::new()), &documented::whole("docs/reference/documents.md")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_session_about_runs_in_the_documentation_is_true() {
    run(Cluster::in_memory(1).app(quorate::work::Work::new()), &documented::whole("docs/reference/runs.md")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_session_about_tables_in_the_documentation_is_true() {
    run(Cluster::in_memory(1), &documented::whole("docs/shop/tables.md")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_session_about_growing_in_the_documentation_is_true() {
    run(Cluster::in_memory(1), &documented::whole("docs/operate/growing.md")).await;
}

/// Runs a session against one node, and compares what it prints.
async fn run(node: Builder, steps: &[Step]) {
    CURL.require();
    JQ.require();
    let cluster = node.app(quorate::shop::Shop::new()).start().await.expect("a cluster in memory starts");
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    let options = quorate::http::Options::default();
    let router = cluster.clone().node_router(&options);
    let (stop, stopped) = oneshot::channel::<()>();
    let serving =
        tokio::spawn(async move { quorate_http::serve(listener, router, &options, async { _ = stopped.await }).await });

    let dir = tempfile::tempdir().expect("a temporary directory");
    let script: String = steps.iter().map(|(script, _)| format!("{script}\necho '{SEPARATOR}'\n")).collect();
    let script = script.replace("127.0.0.1:8080", &address);
    let mut shell = Command::new("sh");
    shell.arg("-c").arg(&script).current_dir(dir.path()).stdin(Stdio::null()).kill_on_drop(true);
    let output = tokio::time::timeout(PATIENCE, shell.output()).await.expect("the session ends").expect("sh");
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    assert_eq!(said.matches(SEPARATOR).count(), steps.len(), "{said}");
    let errors = String::from_utf8_lossy(&output.stderr);
    for ((script, shown), printed) in steps.iter().zip(said.split(SEPARATOR)) {
        assert!(shown.matches(printed), "{script}\nprinted: {printed}\nshown: {shown:?}\n{errors}");
    }
    stop.send(()).expect("still serving");
    serving.await.expect("no panic").expect("drained");
    cluster.shutdown().await;
}
