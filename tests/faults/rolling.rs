//! A rolling restart behind HAProxy, configured by `cluster-config/haproxy.cfg`. No client request may fail. Needs
//! `haproxy`.
//!
//! `tests/releases/upgrade/run` names the binary of another commit in `QUORATE_PREVIOUS`. The nodes then begin with that one. Two are
//! upgraded to this one and go back, and then all are upgraded. If both builds have the same format, all go back and are
//! upgraded again. At last the cluster gets more shards and more nodes, under a lighter load.

mod growth;

use crate::{
    harness::{BINARY, Cluster, Node, PATIENCE, free_ports, turn, wait_until},
    settings, shop,
};
use quorate_client::node::Client;
use quorate_runtime::cluster::backup::STATE_FORMAT;
use std::{
    collections::BTreeSet,
    fs,
    path::Path,
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};
use tokio::{sync::watch, task::JoinSet};
use tokio_util::sync::CancellationToken;

const ROUNDS: usize = 5;
const CLIENTS: usize = 4;
/// The delay between two requests of a client.
const PAUSE: Duration = Duration::from_millis(20);
/// The delay while the cluster grows. Nine debug builds share the processors, and must have time left for the copy.
const GROWTH_PAUSE: Duration = Duration::from_secs(1);
/// A request that takes longer than this counts as failed.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// Longer than HAProxy takes to notice, which is 1 s.
const DRAIN_DELAY: &str = "http.drain_delay=1500ms";

#[tokio::test(flavor = "multi_thread")]
async fn no_request_fails_in_five_rolling_restarts_behind_haproxy() {
    let _turn = turn().await;
    let previous = std::env::var("QUORATE_PREVIOUS").ok();
    let mut cluster = Cluster::plan(3, &["--allow-faults", "--set", DRAIN_DELAY]);
    // The file names the binary that is started next.
    let binary = cluster.dir().join("binary");
    let next = |name: &str| fs::write(&binary, name).expect("writing");
    cluster.start_through(&["sh".into(), "-c".into(), format!("exec \"$(cat {})\" \"$@\"", binary.display())]);
    next(previous.as_deref().unwrap_or(&BINARY));
    cluster.nodes().iter().for_each(start);
    cluster.wait_ready("after the first start").await;
    shop::stock_up(cluster.node(0)).await;
    let first_format = format_of(cluster.node(0)).await;
    let has_same_format = previous.is_some() && first_format == Some(STATE_FORMAT.into());
    let proxy = Proxy::start(&cluster).await;
    let (stop, mut clients) = (CancellationToken::new(), JoinSet::new());
    let pause = watch::Sender::new(PAUSE);
    for number in 0..CLIENTS {
        clients.spawn(order_and_read(proxy.client(), number, pause.subscribe(), stop.clone()));
    }
    // The last round is always between equal builds.
    for round in 1..=ROUNDS + usize::from(has_same_format) {
        for node in cluster.nodes() {
            // An older format has no way back once the last node is upgraded, so that node waits in the first round.
            let is_previous = (round, &*node.name) == (1, "n3") || round == 2 || (round == 4 && has_same_format);
            next(previous.as_deref().filter(|_| is_previous).unwrap_or(&BINARY));
            let status = node.terminate().await;
            assert!(status.success(), "{}: {status}", node.name);
            start(node);
            node.wait_ready(&format!("again in round {round}")).await;
            if previous.is_some() && (round, &*node.name) == (1, "n2") {
                // The old node is a candidate, a sender, and then only a voter.
                for owner in [cluster.node(2), node, cluster.node(0)] {
                    take_all_shards(owner).await;
                    assert_eq!(format_of(owner).await, first_format, "{} beside an old node", owner.name);
                }
            }
            if previous.is_some() && (round, &*node.name) == (1, "n1") {
                let others = node.http_get("/admin/v1/status").await.json()["members_of_other_versions"].take();
                // Most commits change neither version.
                let differ = versions_of(node).await != versions_of(cluster.node(1)).await;
                let expected: &[&str] = if differ { &["n2", "n3"] } else { &[] };
                assert_eq!(others, serde_json::json!(expected), "while two nodes are not upgraded yet");
            }
        }
    }
    settings::until_differing(cluster.node(0), &["n2 http.trusted_origins"]).await;
    pause.send_replace(GROWTH_PAUSE);
    let joined = if previous.is_some() { growth::grow(&cluster).await } else { Vec::new() };
    stop.cancel();
    let (mut answered, mut placed, mut failed) = (0, BTreeSet::new(), Vec::new());
    while let Some(client) = clients.join_next().await {
        let (requests, orders, failures) = client.expect("no panic");
        answered += requests;
        placed.extend(orders);
        failed.extend(failures);
    }
    assert!(failed.is_empty(), "{} of {answered} requests failed: {failed:#?}", failed.len());
    assert!(answered > ROUNDS * 3 * CLIENTS, "{answered} requests are no load");
    for node in cluster.nodes() {
        assert_eq!(format_of(node).await, Some(STATE_FORMAT.into()), "{} after the last round", node.name);
    }
    if let Some(newest) = joined.last() {
        growth::assert_books_add_up(newest, &placed).await;
    }
}

/// One node has another setting from the beginning.
fn start(node: &Node) {
    let other = ["--set", "http.trusted_origins=https://shop.example"];
    node.restart_with(if node.name == "n2" { &other } else { &[] });
}

/// Makes the other nodes hand their shards to this one.
async fn take_all_shards(node: &Node) {
    let taken = node.put("/admin/v1/ownership", &serde_json::json!({"duration_ms": 1_000})).await;
    assert_eq!(taken.json()["shards"], serde_json::json!([0, 1, 2]), "{}: {}", node.name, taken.text());
}

/// The format of the cluster's data, as a node reports it.
async fn format_of(node: &Node) -> Option<u64> {
    node.http_get("/admin/v1/status").await.json()["format"].as_u64()
}

/// The versions of software and protocol that a node reports for itself.
async fn versions_of(node: &Node) -> [serde_json::Value; 2] {
    let members = node.http_get("/admin/v1/members").await.json();
    let mut members = members["data"].as_array().expect("a list").iter();
    let own = members.find(|member| member["name"] == node.name).expect("it is a member");
    [own["version"].clone(), own["protocol"].clone()]
}

/// Sends every request once. Returns the number of requests, the ids of the orders, and the errors of failed requests.
async fn order_and_read(
    client: Client,
    number: usize,
    pause: watch::Receiver<Duration>,
    stop: CancellationToken,
) -> (usize, Vec<String>, Vec<String>) {
    let (mut requests, mut orders, mut failures) = (0, Vec::new(), Vec::new());
    while !stop.is_cancelled() {
        let key = format!("rolling-{number}-{requests}");
        let began = Instant::now();
        let placed = client.post("/v1/orders", &shop::order(0), &[("idempotency-key", &key)]).await;
        let placed = placed.map_err(|error| error.to_string());
        let read = match &placed {
            Ok(order) if order.status == 201 => {
                let id = order.json()["id"].as_str().expect("an id").to_owned();
                let path = format!("/v1/orders/{id}");
                orders.push(id);
                client.get(&path).await.map_err(|error| error.to_string())
            }
            other => other.clone(),
        };
        requests += 2;
        match read {
            Ok(answer) if answer.is_success() => {}
            Ok(answer) => failures.push(format!("{key}, {:?}: {} {}", began.elapsed(), answer.status, answer.text())),
            Err(error) => failures.push(format!("{key}, {:?}: {error}", began.elapsed())),
        }
        // Ends early when the load does.
        let pause = *pause.borrow();
        _ = tokio::time::timeout(pause, stop.cancelled()).await;
    }
    (requests, orders, failures)
}

/// HAProxy with the configuration that is shipped, on ports that are free.
struct Proxy {
    process: Child,
    url: String,
}

impl Proxy {
    async fn start(cluster: &Cluster) -> Self {
        let port = free_ports(1)[0];
        let shipped = Path::new(env!("CARGO_MANIFEST_DIR")).join("cluster-config/haproxy.cfg");
        let mut text = fs::read_to_string(shipped).expect("the shipped configuration");
        let ours = cluster.nodes().iter().map(|node| node.url.trim_start_matches("http://").to_owned());
        let ours = std::iter::once(format!("127.0.0.1:{port}")).chain(ours);
        for (shipped, ours) in ["127.0.0.1:8000", "127.0.0.1:8080", "127.0.0.1:8081", "127.0.0.1:8082"].iter().zip(ours)
        {
            assert!(text.contains(shipped), "{shipped} is in it");
            text = text.replace(shipped, &ours);
        }
        let file = cluster.dir().join("haproxy.cfg");
        fs::write(&file, text).expect("writing");
        let log = fs::File::create(cluster.dir().join("haproxy.log")).expect("a log");
        let path = std::env::var("PATH").unwrap_or_default() + ":/usr/sbin";
        let mut command = Command::new("haproxy");
        command.env("PATH", path).arg("-db").arg("-f").arg(&file);
        command.stdin(Stdio::null()).stdout(log.try_clone().expect("a second handle")).stderr(log);
        let process = command.spawn();
        let process = process.unwrap_or_else(|error| panic!("haproxy: {error}; install it (apt-get install haproxy)"));
        let proxy = Self { process, url: format!("http://127.0.0.1:{port}") };
        let serves = || async { proxy.client().get("/readyz").await.is_ok_and(|answer| answer.is_success()) };
        wait_until("HAProxy serves", PATIENCE, serves).await;
        proxy
    }

    fn client(&self) -> Client {
        Client::new(&self.url).expect("a good url").with_timeout(ANSWER_TIMEOUT)
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        // Both calls fail only if the process has already exited.
        _ = self.process.kill();
        _ = self.process.wait();
    }
}
