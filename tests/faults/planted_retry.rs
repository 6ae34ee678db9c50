//! `chaos` finds the mistake of examples/tips, and passes without it.

use crate::support::examples::example;
use std::{fs, process::Output};
use tokio::process::Command;

async fn chaos(route: &str) -> (Output, String) {
    let dir = tempfile::tempdir().expect("a directory");
    fs::write(dir.path().join("chaos.py"), include_str!("../../examples/tips/chaos.py")).expect("a copy");
    let mut command = Command::new(example("tips").await);
    // A run that fails keeps its nodes' folders.
    command.current_dir(dir.path()).env("TMPDIR", dir.path()).kill_on_drop(true);
    command.args(["chaos", "--duration", "10s", "--faults", "delay,slow-disk", "--seed", "1"]);
    command.args(["--load", &format!("python3 chaos.py {route}"), "--check", "python3 chaos.py check"]);
    let output = command.output().await.expect("it runs");
    (output, fs::read_to_string(dir.path().join("chaos-report/report.json")).unwrap_or_default())
}

#[tokio::test]
async fn route_that_retries_without_a_key_fails() {
    let (output, report) = chaos("careless").await;
    assert!(output.status.code() == Some(1) && report.contains("tips from one request"), "{output:?}");
}

#[tokio::test]
async fn route_that_retries_with_a_key_passes() {
    let (output, _) = chaos("careful").await;
    assert!(output.status.success(), "{output:?}");
}
