//! The app's executable, as its operators run it.

use serde_json::Value;
use std::{
    fs,
    net::TcpListener,
    path::Path,
    process::{Command, Output},
    time::Duration,
};

/// Only a hang exceeds it.
const PATIENCE: Duration = Duration::from_secs(60);
const BOOKING: &str = env!("CARGO_BIN_EXE_booking");

fn run(dir: &Path, arguments: &[&str]) -> Output {
    Command::new(BOOKING).current_dir(dir).args(arguments).output().expect("it runs")
}

fn stdout(output: Output) -> String {
    let text = String::from_utf8(output.stdout).expect("text");
    assert!(output.status.success(), "{text}{}", String::from_utf8_lossy(&output.stderr));
    text
}

#[test]
fn every_seat_is_paid_once_although_nodes_are_killed() {
    let dir = tempfile::tempdir().expect("a directory");
    fs::write(dir.path().join("chaos.py"), include_str!("../chaos.py")).expect("a copy");
    let commands = ["--load", "python3 chaos.py load", "--check", "python3 chaos.py check"];
    let faults = ["chaos", "--duration", "10s", "--faults", "kill", "--seed", "1"];
    assert!(stdout(run(dir.path(), &[&faults[..], &commands].concat())).contains("the run passed"));
    let report = fs::read_to_string(dir.path().join("chaos-report/report.json")).expect("a report");
    assert!(report.contains("seats are paid once") && report.contains("booking chaos "), "{report}");
}

#[test]
fn chaos_without_a_load_asks_for_one() {
    let dir = tempfile::tempdir().expect("a directory");
    let output = run(dir.path(), &["chaos", "--network", "proxy"]);
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && error.contains("--load COMMAND"), "{error}");
}

#[test]
fn hints_name_the_app() {
    let closed = TcpListener::bind("127.0.0.1:0").and_then(|port| port.local_addr()).expect("an address");
    let output = run(Path::new("."), &["status", "--url", &format!("http://{closed}")]);
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(3) && error.contains("`booking dev`"), "{error}");
}

#[tokio::test]
async fn node_from_init_takes_backups_shows_its_version_and_survives_sighup() {
    let dir = tempfile::tempdir().expect("a directory");
    // `init` has fixed ports, so each process takes its own address on loopback.
    let [_, _, high, low] = std::process::id().to_be_bytes();
    let host = format!("127.93.{high}.{}", low.clamp(1, 254));
    let store = format!("backup.to={}", dir.path().join("backups").display());
    let settings = ["--set", &store, "--set", "backup.every=1s", "--set", "http.drain_delay=0s"];
    let steps = stdout(run(dir.path(), &[&["init", "site", "--node", &format!("n1={host}")][..], &settings].concat()));
    assert!(steps.contains("booking node --config n1/node.toml") && !steps.contains("quorate"), "{steps}");
    assert!(steps.contains("`booking grow`") && !steps.contains("sandbox"), "{steps}");
    for file in ["n1/booking.service", "n1/node.toml", "admin/env", "cluster.toml"] {
        let text = fs::read_to_string(dir.path().join("site").join(file)).expect(file);
        assert!(text.contains("booking") && !text.contains("quorate"), "{file}: {text}");
    }

    let mut node = tokio::process::Command::new(BOOKING);
    node.current_dir(dir.path()).args(["node", "--config", "site/n1/node.toml", "--data-dir", "data"]);
    // The default filter would hide the lines of openraft by itself.
    node.env("RUST_LOG", "info").stderr(fs::File::create(dir.path().join("log")).expect("a log file"));
    let mut node = node.kill_on_drop(true).spawn().expect("it starts");
    let shell = |script: &str| {
        let script = format!(". site/admin/env && {script}");
        Command::new("sh").current_dir(dir.path()).args(["-c", &script, BOOKING]).output().expect("sh runs")
    };
    let has_backup = async {
        while !String::from_utf8_lossy(&shell("\"$0\" backup list backups --json").stdout).contains("\"name\"") {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(PATIENCE, has_backup).await.expect("the node takes its first backup");
    let jobs = stdout(shell("\"$0\" jobs 2>&1"));
    assert!(!jobs.contains("queues"), "the app has no such command: {jobs}");

    let pid = node.id().expect("it runs");
    let members = stdout(shell(&format!("kill -HUP {pid} && \"$0\" members --json")));
    let members: Value = serde_json::from_str(&members).expect("JSON");
    assert_eq!(members["data"][0]["app_version"], env!("CARGO_PKG_VERSION"), "{members}");
    stdout(shell(&format!("kill -TERM {pid}")));
    let status = tokio::time::timeout(PATIENCE, node.wait()).await.expect("it drains").expect("a status");
    let log = fs::read_to_string(dir.path().join("log")).expect("a log");
    assert!(status.success() && log.contains("SIGTERM: draining"), "{status}\n{log}");
    let is_noise = |line: &&str| line.contains("openraft") && !line.contains("ERROR");
    assert_eq!(log.lines().find(is_noise), None, "the library is quiet at level info");
}
