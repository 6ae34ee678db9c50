//! A harness that runs real nodes for fault tests.
//!
//! Every node is a process of the binary under test, on free loopback ports, with its data in a temporary directory.
//! The harness kills the nodes by pid when the test ends. If the test panics, it prints the tails of their logs.
#![allow(clippy::print_stderr, reason = "a failing test shows the logs of its nodes")]

use quorate_chaos::local;
use quorate_client::node::Client;
pub use quorate_client::node::Response;
use rustix::process::Signal;
use std::{
    ffi::OsStr,
    fmt::Debug,
    fs,
    future::Future,
    net::Ipv4Addr,
    ops::Deref,
    path::Path,
    process::{Child, Command, ExitStatus, Output, Stdio},
    sync::LazyLock,
    time::{Duration, Instant},
};
use tempfile::TempDir;
use tokio::sync::{RwLock, RwLockReadGuard, RwLockWriteGuard};

/// The binary under test: `QUORATE_BIN`, or else the one that Cargo has built.
pub static BINARY: LazyLock<String> =
    LazyLock::new(|| std::env::var("QUORATE_BIN").unwrap_or_else(|_| env!("CARGO_BIN_EXE_quorate").into()));
/// The timeout for fast operations. Only a hang exceeds it, even on a busy machine.
pub const PATIENCE: Duration = Duration::from_secs(60);
/// Arguments with which gossip gives up a silent node sooner.
pub const SHORT_SUSPICION: [&str; 2] = ["--set", "membership.suspicion_timeout=2s"];
const LOG_LINES_SHOWN: usize = 40;

/// Several nodes that know each other.
pub struct Cluster {
    nodes: Vec<Node>,
    dir: TempDir,
}

impl Cluster {
    /// Starts `nodes` nodes and waits until each is ready.
    pub async fn start(nodes: usize) -> Self {
        Self::start_with(nodes, &[]).await
    }

    /// Like [`Self::start`], with extra arguments for each node, such as `&["--set", "cluster.shards=4"]`.
    pub async fn start_with(nodes: usize, arguments: &[&str]) -> Self {
        let cluster = Self::plan(nodes, arguments);
        cluster.nodes.iter().for_each(Node::restart);
        cluster.wait_ready("after the first start").await;
        cluster
    }

    /// Assigns addresses and directories, but starts no node. [`Node::restart`] starts one.
    pub fn plan(nodes: usize, arguments: &[&str]) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let secret = dir.path().join("secret");
        local::create_secret(&secret).expect("writing the secret");
        let mut nodes: Vec<Node> = (1..=nodes).map(|i| Node::new(&format!("n{i}"), dir.path(), &[])).collect();
        let seeds: Vec<&str> = nodes.iter().take(3).map(|node| node.listen.as_str()).collect();
        let (seeds, secret) = (seeds.join(","), secret.display().to_string());
        // Skip the drain delay. Tests with a load balancer override it.
        let common = ["--seeds", &seeds, "--secret-file", &secret, "--set", "http.drain_delay=0s"];
        // The seeds do not show that a cluster has more than three nodes.
        let shards: &[&str] = if nodes.len() > 3 { &["--set", "cluster.shards=6"] } else { &[] };
        let options: Vec<String> = common.iter().chain(shards).chain(arguments).map(ToString::to_string).collect();
        nodes.iter_mut().for_each(|node| node.process.options.clone_from(&options));
        Self { nodes, dir }
    }

    /// Creates another node for this cluster, with free ports and its own data directory, but does not start it. It may
    /// reuse the name of another node.
    pub fn another(&self, name: &str) -> Node {
        Node::new(name, &self.dir().join("another"), &self.nodes[0].options)
    }

    /// The node at `index`, from 0.
    pub fn node(&self, index: usize) -> &Node {
        &self.nodes[index]
    }

    pub fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    /// Sets a wrapper command that starts the nodes. It receives the binary and its arguments.
    pub fn start_through(&mut self, command: &[String]) {
        self.nodes.iter_mut().for_each(|node| node.through = command.to_vec());
    }

    /// Gives a stopped node another cluster address. The seeds stay the same.
    pub fn move_node(&mut self, index: usize, listen: &str) {
        self.nodes[index].process.listen = listen.to_owned();
    }

    /// Sets the seeds of all nodes for their next start.
    pub fn use_seeds(&mut self, seeds: &str) {
        for options in self.nodes.iter_mut().map(|node| &mut node.process.options) {
            let flag = options.iter().position(|option| option == "--seeds").expect("every node has seeds");
            options[flag + 1] = seeds.to_owned();
        }
    }

    /// Makes the present addresses of the first `count` nodes the seeds.
    pub fn use_first_as_seeds(&mut self, count: usize) {
        let seeds: Vec<&str> = self.nodes[..count].iter().map(|node| node.listen.as_str()).collect();
        self.use_seeds(&seeds.join(","));
    }

    /// A directory for the test's own files.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Waits until every running node is ready.
    pub async fn wait_ready(&self, reason: &str) {
        for node in self.nodes.iter().filter(|node| node.pid().is_some()) {
            node.wait_ready(reason).await;
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for node in &self.nodes {
                let text = node.log_text();
                let lines: Vec<&str> = text.lines().collect();
                let tail = lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..].join("\n");
                eprintln!("--- log of {} ---\n{tail}", node.name);
            }
        }
    }
}

/// A node whose methods panic on failure.
pub struct Node {
    process: local::Node,
    /// The wrapper command that starts the binary. Empty if there is none.
    through: Vec<String>,
}

impl Deref for Node {
    type Target = local::Node;

    fn deref(&self) -> &local::Node {
        &self.process
    }
}

impl Node {
    /// A node on free ports, with its files in a directory of its name below `dir`; not started.
    fn new(name: &str, dir: &Path, options: &[String]) -> Self {
        let dir = dir.join(name);
        fs::create_dir_all(&dir).expect("a directory for the node");
        let [listen, http] = [(); 2].map(|()| format!("127.0.0.1:{}", free_ports(1)[0]));
        let mut process = local::Node::new(name, dir, listen, http);
        process.options = options.to_vec();
        Self { process, through: Vec::new() }
    }

    /// Starts the node with its original name, addresses and data. It must not be running.
    pub fn restart(&self) {
        self.restart_with(&[]);
    }

    /// Like [`Self::restart`], with extra arguments for this start only.
    pub fn restart_with(&self, arguments: &[&str]) {
        self.start(arguments, &[]);
    }

    /// Starts the node with extra arguments and environment variables.
    pub fn start(&self, arguments: &[&str], variables: &[(&str, &OsStr)]) {
        assert!(self.pid().is_none(), "{} is running already", self.name);
        let command = match &self.through[..] {
            [] => Command::new(&*BINARY),
            [program, before @ ..] => {
                let mut command = Command::new(program);
                command.args(before).arg(&*BINARY);
                command
            }
        };
        // The test's variables come last, so that they can replace `NO_PROXY`.
        let mut command = local::without_settings(command);
        command.envs(variables.iter().copied());
        let started = self.process.start(command, arguments);
        started.unwrap_or_else(|error| panic!("starting {}: {error}", self.name));
    }

    /// SIGTERM, then waits until it has drained.
    pub async fn terminate(&self) -> ExitStatus {
        self.signal(Signal::TERM);
        self.wait_exit("after SIGTERM").await
    }

    /// Waits until the process exits for any reason.
    pub async fn wait_exit(&self, reason: &str) -> ExitStatus {
        self.ended_within(PATIENCE).await.unwrap_or_else(|error| panic!("{error} {reason}"))
    }

    /// Waits until `/readyz` answers 200.
    pub async fn wait_ready(&self, reason: &str) {
        self.ready_within(PATIENCE).await.unwrap_or_else(|error| panic!("{reason}: {error}"));
    }

    /// True if this node's gossip takes `other` for down.
    pub async fn sees_down(&self, other: &Node) -> bool {
        let members = self.http_get("/admin/v1/members").await.json();
        let mut members = members["data"].as_array().into_iter().flatten();
        members.any(|member| member["name"] == other.name && member["gossip"] == "down")
    }

    /// Waits until this node's gossip takes `other` for down.
    pub async fn wait_down(&self, other: &Node) {
        wait_until(&format!("{} takes {} for down", self.name, other.name), PATIENCE, || self.sees_down(other)).await;
    }

    /// GET that must be answered, whatever the status.
    pub async fn http_get(&self, path: &str) -> Response {
        self.client().get(path).await.unwrap_or_else(|error| panic!("GET {path} from {}: {error}", self.name))
    }

    /// POST that must be answered, whatever the status.
    pub async fn post(&self, path: &str, json: &serde_json::Value, headers: &[(&str, &str)]) -> Response {
        let answer = self.client().post(path, json, headers).await;
        answer.unwrap_or_else(|error| panic!("POST {path} to {}: {error}", self.name))
    }

    /// PUT that must be answered, whatever the status.
    pub async fn put(&self, path: &str, json: &serde_json::Value) -> Response {
        let answer = self.client().put(path, json, &[]).await;
        answer.unwrap_or_else(|error| panic!("PUT {path} to {}: {error}", self.name))
    }
}

/// A cluster of three nodes under `quorate dev`.
pub struct Dev {
    process: Child,
    /// The HTTP port of the first node. The others have the next two.
    pub http_port: u16,
}

impl Dev {
    /// Starts the cluster, and waits until each node is ready.
    pub async fn start(data_dir: &Path) -> Self {
        let (http_port, cluster_port) = (three_in_a_row(), three_in_a_row());
        let http = format!("127.0.0.1:{http_port}");
        let mut command = quorate(&["dev", "--http", &http, "--cluster-port", &cluster_port.to_string()]);
        command.arg("--data-dir").arg(data_dir).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        let dev = Self { process: command.spawn().unwrap_or_else(|error| panic!("{}: {error}", *BINARY)), http_port };
        for index in 0..3 {
            let client = dev.client(index).with_timeout(local::ASK_TIMEOUT);
            let ready = || async { client.get("/readyz").await.is_ok_and(|answer| answer.status == 200) };
            wait_until(&format!("{} is ready", client.url()), PATIENCE, ready).await;
        }
        dev
    }

    /// A client of the node at `index`, from 0.
    pub fn client(&self, index: u16) -> Client {
        Client::new(&format!("http://127.0.0.1:{}", self.http_port + index)).expect("a url")
    }
}

impl Drop for Dev {
    fn drop(&mut self) {
        // SIGKILL for `dev`; its nodes notice and drain.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// The first of three free ports in a row.
fn three_in_a_row() -> u16 {
    let ports = free_ports(30);
    let row = ports.windows(3).find(|row| row[2] == row[0] + 2);
    row.expect("three free ports in a row")[0]
}

/// A wrapper command that limits the number of open files.
pub fn with_open_files(limit: u32) -> [String; 3] {
    ["sh".into(), "-c".into(), format!("ulimit -n {limit} && exec \"$0\" \"$@\"")]
}

/// A command for the binary that ignores the user's environment settings.
pub fn quorate(arguments: &[impl AsRef<OsStr>]) -> Command {
    let mut command = local::without_settings(Command::new(&*BINARY));
    command.args(arguments);
    command
}

/// Runs the binary, which must exit within [`PATIENCE`].
pub async fn run(arguments: &[impl AsRef<OsStr> + Debug]) -> Output {
    run_with(&[], arguments).await
}

/// Like [`run`], with these environment variables.
pub async fn run_with(variables: &[(&str, &str)], arguments: &[impl AsRef<OsStr> + Debug]) -> Output {
    let mut command = tokio::process::Command::from(quorate(arguments));
    command.envs(variables.iter().copied()).stdin(Stdio::null()).kill_on_drop(true);
    let ended = tokio::time::timeout(PATIENCE, command.output()).await;
    ended.unwrap_or_else(|_| panic!("{arguments:?} ends by itself")).expect("starting the binary")
}

/// Asserts the exit code, and that the only output is one `error: …` line that contains `words`. A node may
/// have logged its start before.
pub fn assert_one_line(output: &Output, code: i32, words: &[&str]) {
    let said = String::from_utf8_lossy(&output.stderr);
    let said = match said.split_once('\n') {
        Some((first, rest)) if first.contains(": starting node=") => rest,
        _ => &said,
    };
    assert_eq!(output.status.code(), Some(code), "{said}");
    assert!(said.starts_with("error: ") && said.lines().count() == 1, "one line: {said}");
    for word in words {
        assert!(said.contains(word), "{word:?} is missing: {said}");
    }
}

/// Copies a directory recursively.
pub fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("a directory");
    for entry in fs::read_dir(from).expect("a directory") {
        let entry = entry.expect("an entry");
        let target = to.join(entry.file_name());
        match entry.file_type().expect("a type").is_dir() {
            true => copy(&entry.path(), &target),
            false => drop(fs::copy(entry.path(), target).expect("copied")),
        }
    }
}

/// Polls until `condition` holds. Panics with `reason` after `deadline`.
pub async fn wait_until<F: Future<Output = bool>>(reason: &str, deadline: Duration, mut condition: impl FnMut() -> F) {
    let started = Instant::now();
    while !condition().await {
        assert!(started.elapsed() < deadline, "waited {deadline:?} in vain until {reason}");
        // This sleep is only the poll interval.
        tokio::time::sleep(local::POLL).await;
    }
}

/// Ports of 127.0.0.1 that are free for TCP and UDP, never the same twice in this process.
pub fn free_ports(count: usize) -> Vec<u16> {
    (0..count).map(|_| local::free_port(&[Ipv4Addr::LOCALHOST]).expect("a free port")).collect()
}

/// Maximum number of tests with a shared turn that run at the same time.
const SHARED_TURNS_MAX: u32 = 4;
static MACHINE: RwLock<()> = RwLock::const_with_max_readers((), SHARED_TURNS_MAX);

/// For a test that measures times or needs all cores. It does not run beside any other test with a turn.
pub async fn turn() -> RwLockWriteGuard<'static, ()> {
    MACHINE.write().await
}

/// For a test that mostly waits. Several of them run at the same time.
pub async fn shared_turn() -> RwLockReadGuard<'static, ()> {
    MACHINE.read().await
}
