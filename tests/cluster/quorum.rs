//! A majority of the nodes is down or stalled. A running node reports the lost quorum, and still serves local reads.

use crate::{
    audit::audit,
    harness::{Cluster, PATIENCE, run, shared_turn, turn, wait_until},
    shop::{self, Customer, Placed, assert_is_problem},
};
use futures::future::join_all;
use serde_json::json;
use std::time::Duration;

/// A node that cannot write must refuse within this time.
const SAYS_NO_WITHIN: Duration = Duration::from_secs(3);
const ORDERS: usize = 12;
/// The maximum number of log lines about two dead peers, however long they are down.
const LOG_LINES_MAX: usize = 100;

#[tokio::test]
async fn without_a_quorum_writes_are_refused_in_time_and_local_reads_answered() {
    let _turn = turn().await;
    let cluster = Cluster::start(3).await;
    shop::stock_up(cluster.node(0)).await;
    let mut placed = place(&cluster, "before").await;
    audit(&cluster, &placed).await;
    let lines = || cluster.node(0).log_text().lines().count();
    let lines_before = lines();
    cluster.node(1).kill9();
    cluster.node(2).kill9();
    // Three rounds: before, while and after the node notices that it is no longer an owner.
    for round in 0..3 {
        let refused = (0..ORDERS).map(|number| refused_write(&cluster, round, number));
        let codes = join_all(refused).await;
        assert!(round < 2 || codes.iter().all(|code| code == "no-quorum"), "it knows by now: {codes:?}");
    }
    check_survivor(&cluster, &placed).await;
    let new_lines = lines() - lines_before;
    assert!(new_lines <= LOG_LINES_MAX, "{new_lines} lines about dead peers: {}", cluster.node(0).last_words());
    for node in [cluster.node(2), cluster.node(1)] {
        node.restart();
    }
    cluster.wait_ready("when the two are back").await;
    for round in 0..3 {
        // Each write failed or had an unknown outcome. Retried with the same key, it takes effect once.
        for number in 0..ORDERS {
            let mut customer = Customer::new(cluster.nodes(), number);
            placed.push(customer.place(&refused_key(round, number), shop::order(number)).await);
        }
    }
    placed.extend(place(&cluster, "after").await);
    audit(&cluster, &placed).await;
}

#[tokio::test]
async fn status_fails_and_writes_are_refused_while_linked_nodes_cannot_commit() {
    let _turn = shared_turn().await;
    let cluster = Cluster::start_with(3, &["--allow-faults", "--set", "cluster.shards=1"]).await;
    shop::stock_up(cluster.node(0)).await;
    let stall = json!({"fault": "slow-disk", "delay_ms": 10_000, "duration_ms": 600_000});
    for node in cluster.nodes() {
        let response = node.post("/admin/v1/faults", &stall, &[]).await;
        assert!(response.is_success(), "{}", response.text());
    }
    for node in cluster.nodes() {
        let reports_it = || async {
            // A write that is not refused begins the next stall.
            let written = node.put("/v1/documents/notes/a", &json!({"number": rand::random::<u32>()})).await;
            if written.json()["code"] != "no-quorum" {
                return false;
            }
            let output = run(&["status", "--url", &node.url]).await;
            output.status.code() == Some(1) && String::from_utf8_lossy(&output.stderr).contains("have no quorum")
        };
        wait_until(&format!("{} reports the stall", node.name), PATIENCE, reports_it).await;
    }
}

#[tokio::test]
async fn status_fails_while_a_shard_misses_a_replica_or_a_quorum() {
    let _turn = shared_turn().await;
    let cluster = Cluster::start(3).await;
    let survivor = cluster.node(0);
    let says = async |code: i32, words: &[&str]| {
        let output = run(&["status", "--url", &survivor.url]).await;
        let text = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).concat();
        output.status.code() == Some(code) && words.iter().all(|word| text.contains(word))
    };
    let gauges = async || {
        let answer = survivor.http_get("/metrics").await;
        let metrics = answer.text();
        let value = |name: &str| {
            let line = metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
            line.map(str::to_owned)
        };
        ["quorate_shards_without_quorum", "quorate_shards_under_replicated"].map(value)
    };
    let shows = async |without_quorum: &str, under_replicated: &str| {
        gauges().await == [without_quorum, under_replicated].map(|value| Some(value.to_owned()))
    };
    wait_until("all is well", PATIENCE, || says(0, &["without a quorum  none", "under-replicated  none"])).await;
    cluster.node(1).kill9();
    let words = ["without a quorum  none", "0, 1, 2", "3 shards are under-replicated"];
    wait_until("status names the missing replicas", PATIENCE, || says(1, &words)).await;
    wait_until("metrics count the missing replicas", PATIENCE, || shows("0", "3")).await;
    cluster.node(2).kill9();
    wait_until("status names the missing quorum", PATIENCE, || says(1, &["3 shards have no quorum"])).await;
    wait_until("metrics count the missing quorum", PATIENCE, || shows("3", "3")).await;
    let lasting = || async {
        let status = survivor.http_get("/admin/v1/status").await.json();
        status["shards_without_quorum"][0]["for_ms"].as_u64().is_some_and(|for_ms| for_ms >= 1000)
    };
    wait_until("its duration grows", PATIENCE, lasting).await;
    cluster.nodes()[1..].iter().for_each(crate::harness::Node::restart);
    wait_until("all is well again", PATIENCE, || says(0, &[])).await;
}

async fn place(cluster: &Cluster, name: &str) -> Vec<Placed> {
    let order = |number: usize| async move {
        Customer::new(cluster.nodes(), number).place(&format!("{name}-{number}"), shop::order(number)).await
    };
    join_all((0..ORDERS).map(order)).await
}

fn refused_key(round: usize, number: usize) -> String {
    format!("refused-{round}-{number}")
}

/// Returns the problem's code.
async fn refused_write(cluster: &Cluster, round: usize, number: usize) -> String {
    let (node, key) = (cluster.node(0), refused_key(round, number));
    let client = node.client().with_timeout(SAYS_NO_WITHIN);
    let answer = client.post("/v1/orders", &shop::order(number), &[("idempotency-key", &key)]).await;
    let answer = answer.unwrap_or_else(|error| panic!("{} says nothing in time: {error}", node.name));
    assert_is_problem(&answer);
    let code = answer.json()["code"].as_str().unwrap_or_default().to_owned();
    let expected = [(503, "no-quorum"), (504, "outcome-unknown")];
    assert!(expected.contains(&(answer.status, code.as_str())), "{}", answer.text());
    assert!(answer.header("retry-after").is_some(), "{:?}", answer.headers);
    code
}

async fn check_survivor(cluster: &Cluster, placed: &[Placed]) {
    let client = cluster.node(0).client().with_timeout(SAYS_NO_WITHIN);
    let get = async |path: &str| client.get(path).await.unwrap_or_else(|error| panic!("GET {path}: {error}"));
    assert_eq!(get("/livez").await.status, 200, "it lives, whoever else does");
    for order in placed {
        let path = format!("/v1/orders/{}", order.id());
        let local = get(&format!("{path}?consistency=local")).await;
        assert_eq!(local.status, 200, "{}", local.text());
        assert_eq!(local.json()["total"], order.answer["total"]);
        assert!(local.header("x-applied-index").is_some(), "{:?}", local.headers);
    }
    let linearizable = get(&format!("/v1/orders/{}", placed[0].id())).await;
    assert_is_problem(&linearizable);
    assert_eq!(linearizable.json()["code"], "no-quorum", "{}", linearizable.text());
}
