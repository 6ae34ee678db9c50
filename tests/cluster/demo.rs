//! `quorate demo`, the README's first command. `tests/docs/tutorials/run` compares its output with the README.

use crate::harness::{PATIENCE, quorate, shared_turn, wait_until};
use quorate_client::node::Client;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::{fs, process::Stdio};
use tempfile::{NamedTempFile, TempDir};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, BufReader, Lines},
    process::{Child, ChildStdout, Command},
    time::timeout,
};

struct Demo {
    process: Child,
    lines: Lines<BufReader<ChildStdout>>,
    /// The demo's `TMPDIR`.
    dir: TempDir,
}

impl Demo {
    fn start(variables: &[(&str, &str)], flags: &[&str]) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mut command = Command::from(quorate(&["demo"]));
        command.args(flags).env("TMPDIR", dir.path()).envs(variables.iter().copied());
        let mut process =
            command.stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true).spawn().expect("it starts");
        let lines = BufReader::new(process.stdout.take().expect("a pipe")).lines();
        Self { process, lines, dir }
    }

    async fn line_with(&mut self, text: &str) -> String {
        while let Some(line) = timeout(PATIENCE, self.lines.next_line()).await.expect(text).expect("text") {
            if line.contains(text) {
                return line;
            }
        }
        panic!("no line has {text:?}: {:?}", self.end().await);
    }

    fn signal(&self, signal: Signal) {
        let pid = self.process.id().and_then(|id| Pid::from_raw(id.cast_signed())).expect("it runs");
        kill_process(pid, signal).expect("it runs");
    }

    /// Returns the exit code and stderr.
    async fn end(&mut self) -> (Option<i32>, String) {
        let status = timeout(PATIENCE, self.process.wait()).await.expect("the demo ends").expect("a status");
        let mut errors = String::new();
        self.process.stderr.take().expect("a pipe").read_to_string(&mut errors).await.expect("text");
        (status.code(), errors)
    }

    /// The processes that have their data in this demo's folder, with their arguments.
    fn nodes(&self) -> Vec<(Pid, Vec<String>)> {
        let node = |process: fs::DirEntry| {
            let pid = Pid::from_raw(process.file_name().to_str()?.parse().ok()?)?;
            let command = fs::read_to_string(process.path().join("cmdline")).ok()?;
            let arguments = command.split_terminator('\0').skip(1).map(str::to_owned).collect();
            command.contains(self.dir.path().to_str()?).then_some((pid, arguments))
        };
        fs::read_dir("/proc").expect("/proc").flatten().filter_map(node).collect()
    }

    fn assert_nothing_is_left(&self) {
        assert_eq!(self.nodes(), []);
        assert_eq!(fs::read_dir(self.dir.path()).expect("a directory").count(), 0);
    }
}

fn value_of<'a>(flag: &str, arguments: &'a [String]) -> &'a str {
    arguments.iter().skip_while(|argument| *argument != flag).nth(1).expect(flag)
}

/// True if the process is a zombie, so its ports are closed. An empty command line does not prove that.
fn has_ended(pid: Pid) -> bool {
    let status = fs::read_to_string(format!("/proc/{}/status", pid.as_raw_nonzero())).expect("it is not reaped");
    status.contains("State:\tZ") && status.contains("Threads:\t1\n")
}

async fn has(url: &str, path: &str) -> bool {
    Client::new(url).expect("a URL").get(path).await.is_ok_and(|response| response.is_success())
}

#[tokio::test]
async fn demo_passes_on_sled_and_keeps_its_cluster_until_ctrl_c() {
    let _turn = shared_turn().await;
    // No node could start with the second variable.
    let variables = [("QUORATE__STORAGE__STATE_ENGINE", "sled"), ("QUORATE__CLUSTER__SHARDS", "many")];
    let mut demo = Demo::start(&variables, &["--keep", "--json"]);
    let summary: Value = serde_json::from_str(&demo.line_with("").await).expect("JSON");
    assert_eq!(summary["passed"], true, "{summary}");
    let failover = &summary["failover"];
    assert_eq!(failover["before"][0]["node"], failover["killed"]);
    for (number, entity_type) in ["order", "payment", "stock"].into_iter().enumerate() {
        assert_eq!(failover["after"][number]["type"], entity_type);
        assert_ne!(failover["after"][number]["node"], failover["killed"]);
    }

    let order = format!("/v1/orders/{}?consistency=local", failover["after"][0]["id"].as_str().expect("an id"));
    assert_eq!(demo.nodes().len(), 3);
    for (_, arguments) in demo.nodes() {
        assert!(arguments.contains(&"storage.state_engine=sled".to_owned()), "{arguments:?}");
        assert!(has(&format!("http://{}", value_of("--http", &arguments)), &order).await);
    }
    demo.signal(Signal::INT);
    let (code, errors) = demo.end().await;
    assert_eq!(code, Some(0), "{errors}");
    demo.assert_nothing_is_left();
}

#[tokio::test]
async fn ctrl_c_under_load_leaves_no_process_and_no_file() {
    let _turn = shared_turn().await;
    let mut demo = Demo::start(&[], &[]);
    demo.line_with("placing orders").await;
    demo.signal(Signal::INT);
    let (code, errors) = demo.end().await;
    assert!(code == Some(1) && errors.contains("SIGINT"), "{code:?}: {errors}");
    demo.assert_nothing_is_left();
}

#[tokio::test]
async fn demo_fails_if_an_acknowledged_order_is_missing() {
    let _turn = shared_turn().await;
    let mut demo = Demo::start(&[], &[]);
    demo.line_with("It is ready after").await;

    // While the demo is frozen, an empty cluster takes the addresses of its nodes.
    demo.signal(Signal::STOP);
    let nodes = demo.nodes();
    nodes.iter().for_each(|(pid, _)| kill_process(*pid, Signal::KILL).expect("it runs"));
    for (pid, _) in &nodes {
        wait_until("the node has ended", PATIENCE, || async { has_ended(*pid) }).await;
    }
    let mut empty = Vec::new();
    for (_, arguments) in &nodes {
        fs::remove_dir_all(value_of("--data-dir", arguments)).expect("a data directory");
        let log = NamedTempFile::new().expect("a temporary file");
        let mut command = Command::from(quorate(arguments));
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(log.reopen().expect("a file")).kill_on_drop(true);
        empty.push((command.spawn().expect("it starts"), log));
    }
    for (_, arguments) in &nodes {
        let url = format!("http://{}", value_of("--http", arguments));
        let is_ready = || {
            for (node, log) in &mut empty {
                assert_eq!(node.try_wait().expect("a status"), None, "{:?}", fs::read_to_string(log.path()));
            }
            has(&url, "/readyz")
        };
        wait_until("the empty node is ready", PATIENCE, is_ready).await;
    }
    demo.signal(Signal::CONT);

    assert!(demo.line_with("Every acknowledged order").await.contains("FAILED"));
    let (code, errors) = demo.end().await;
    assert_eq!(code, Some(1), "{errors}");
    assert!(errors.contains("/v1/orders/ord_") && errors.contains("no longer exists"), "{errors}");
    let (_, kept) = errors.trim().rsplit_once("logs and data are in ").expect("the folder is named");
    assert!(fs::exists(format!("{kept}/n1/log")).expect("a readable folder"));
}
