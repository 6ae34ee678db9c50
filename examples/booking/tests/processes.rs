//! Three processes of the app. One is killed during sales, and the others are stopped in order.

use quorate_client::node::{Client, Response};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use std::{
    fs::{self, File},
    net::Ipv4Addr,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};
use tokio::{
    process::{Child, Command},
    time::{sleep, timeout},
};

/// Only a hang exceeds it.
const PATIENCE: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(50);
const SEATS: u64 = 12;

/// A process, which is killed when this is dropped.
struct Node {
    process: Child,
    client: Client,
    log: PathBuf,
}

impl Node {
    fn start(dir: &Path, name: &str, listen: &str, seeds: &[String]) -> Self {
        let (http, log) = (free_address(), dir.join(format!("{name}.log")));
        let process = Command::new(env!("CARGO_BIN_EXE_booking"))
            .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/node.toml"))
            .envs([
                ("QUORATE__NODE__NAME", name),
                ("QUORATE__NODE__LISTEN", listen),
                ("QUORATE__NODE__HTTP", http.as_str()),
            ])
            .env("QUORATE__NODE__SEEDS", seeds.join(","))
            .env("QUORATE__NODE__DATA_DIR", dir.join(name))
            .stdout(File::create(&log).expect("a log file"))
            .stdin(Stdio::null())
            .kill_on_drop(true)
            .spawn();
        let client = Client::new(&format!("http://{http}")).expect("a URL");
        Self { process: process.expect("it starts"), client, log }
    }

    /// Repeats a request until the cluster has decided it.
    async fn post(&self, path: &str, key: &str, body: &Value) -> Response {
        let headers = [("idempotency-key", key)];
        let decided =
            async || self.client.post(path, body, &headers).await.ok().filter(|response| response.status < 429);
        self.until(path, decided).await
    }

    async fn wait_for(&self, path: &str, expected: &Value) {
        let is_there = async || self.client.get(path).await.ok().filter(|response| response.json() == *expected);
        self.until(path, is_there).await;
    }

    async fn until(&self, what: &str, attempt: impl AsyncFn() -> Option<Response>) -> Response {
        let repeated = async {
            loop {
                match attempt().await {
                    Some(response) => return response,
                    None => sleep(POLL).await,
                }
            }
        };
        timeout(PATIENCE, repeated)
            .await
            .unwrap_or_else(|_| panic!("{what} does not answer as expected\n{}", self.log()))
    }

    async fn buy(&self, seat: u64) {
        for step in ["hold", "buy"] {
            let response = self.post(&format!("/seats/A-{seat}/{step}"), step, &json!({"guest": "ada"})).await;
            assert_eq!(response.status, 200, "{}", response.text());
        }
    }

    fn log(&self) -> String {
        fs::read_to_string(&self.log).expect("a log")
    }
}

fn free_address() -> String {
    format!("127.0.0.1:{}", quorate_chaos::local::free_port(&[Ipv4Addr::LOCALHOST]).expect("a free port"))
}

#[tokio::test]
async fn every_seat_is_paid_once_although_a_process_is_killed() {
    let dir = tempfile::tempdir().expect("a directory");
    let seeds = [(); 3].map(|()| free_address());
    let nodes = [0, 1, 2].map(|node| Node::start(dir.path(), &format!("n{node}"), &seeds[node], &seeds));
    for node in &nodes {
        node.wait_for("/readyz", &json!({"status": "ok"})).await;
    }
    let [mut killed, second, third] = nodes;
    let money = json!({"amount": SEATS * booking::seat::PRICE + 5});
    assert_eq!(killed.post("/wallets/ada/top-ups", "money", &money).await.status, 200);
    for seat in 0..SEATS / 2 {
        killed.buy(seat).await;
    }
    killed.process.kill().await.expect("SIGKILL");

    // The client repeats everything through another node.
    assert_eq!(second.post("/wallets/ada/top-ups", "money", &money).await.status, 200);
    for seat in 0..SEATS {
        second.buy(seat).await;
    }
    for seat in 0..SEATS {
        third.wait_for(&format!("/seats/A-{seat}"), &json!({"status": "ticketed", "guest": "ada"})).await;
    }
    third.wait_for("/wallets/ada", &json!(5)).await;
    let taken = third.post("/seats/A-0/hold", "bob", &json!({"guest": "bob"})).await;
    assert_eq!((taken.status, &taken.json()["detail"]), (409, &json!("the seat is taken")));

    for mut node in [second, third] {
        let pid = node.process.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)).expect("it runs");
        kill_process(pid, Signal::TERM).expect("SIGTERM");
        let status = timeout(PATIENCE, node.process.wait()).await.expect("it drains").expect("a status");
        let log = node.log();
        assert!(status.success() && log.contains("SIGTERM: draining"), "{status}\n{log}");
        let is_noise = |line: &&str| line.contains("openraft") && !line.contains("ERROR");
        assert_eq!(log.lines().find(is_noise), None, "the library is quiet at level info");
    }
}
