//! Follows docs/operate/backup.md, "Moving to another cluster", under load. Compares every order and charge with the
//! gateway's ledger.

use crate::{
    audit::{answered, audit},
    card_gateway::{assert_agrees, open_at},
    cards::{accounts, cluster_at, dice},
    harness::{Cluster, Node, PATIENCE, run, shared_turn, wait_until},
    https::Https,
    shop::{self, Placed, payment_id},
};
use futures::future::join_all;
use quorate_test_gateway::{Fault, Gateway, Request, by_card};
use serde_json::Value;
use std::{
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

const CUSTOMERS: usize = 12;
const ORDERS_BEFORE: usize = 200;
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// A fifth of the answers are slow, so charges are in progress at the hold. Some answers are lost.
fn slow_day(request: &Request, seen: u32) -> Fault {
    match dice(&request.key, 100) {
        0..20 if seen == 1 => Fault::Slow(Duration::from_millis(700)),
        20..25 if seen == 1 => Fault::LostAfter,
        _ => by_card(request, seen),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn move_to_more_shards_under_load_loses_no_order_and_charges_nobody_twice() {
    let _turn = shared_turn().await;
    let https = Https::new();
    let gateway = open_at(https.listen().await, slow_day);
    let old = cluster_at(&gateway, &https).await;
    let ca_file = format!("outbound.ca_file={}", https.ca_file().display());
    let settings = [&gateway.settings()[..], &[ca_file, "cluster.shards=16".to_owned()]].concat();
    let new = Cluster::start_with(3, &settings.iter().flat_map(|key| ["--set", key]).collect::<Vec<_>>()).await;
    shop::stock_up(old.node(0)).await;

    let acknowledged = AtomicUsize::new(0);
    let customers = join_all((0..CUSTOMERS).map(|customer| order_until_held(&old, customer, &acknowledged)));
    let operator = async {
        wait_until("orders come in", PATIENCE, || async { acknowledged.load(Ordering::SeqCst) >= ORDERS_BEFORE }).await;
        // This node misses the hold, and its charges in progress are lost.
        old.node(2).kill9();
        succeed(&["hold"], old.node(0)).await
    };
    let (customers, hold) = tokio::join!(customers, operator);
    assert_eq!((&hold["held"], &hold["interrupted_count"]), (&true.into(), &0.into()), "{hold}");
    let requests = gateway.seen();

    old.nodes().iter().take(2).for_each(|node| node.kill9());
    old.nodes().iter().for_each(Node::restart);
    old.wait_ready("while the cluster is held").await;
    assert_held(&old).await;
    let file = old.dir().join("held.backup").display().to_string();
    succeed(&["backup", &file], old.node(2)).await;
    assert_eq!(gateway.seen(), requests, "a held cluster does not call the gateway");
    succeed(&["restore", &file], new.node(0)).await;

    let mut placed = Vec::new();
    let mut customer = shop::Customer::new(new.nodes(), 0);
    for (acknowledged, (key, request)) in customers {
        placed.extend(acknowledged);
        placed.push(customer.place(&key, request).await);
    }
    // The audit also repeats every request, and expects its first answer.
    audit(&new, &placed).await;
    check_charges(&new, &gateway, &placed).await;
    assert_held(&old).await;
}

/// Returns the acknowledged orders, and the key and the request of the one that was refused.
async fn order_until_held(cluster: &Cluster, customer: usize, count: &AtomicUsize) -> (Vec<Placed>, (String, Value)) {
    let (mut placed, mut attempt) = (Vec::new(), customer);
    loop {
        let number = placed.len() * CUSTOMERS + customer;
        let (key, request) = (format!("hold-{number}"), shop::order(number));
        attempt += 1;
        match cluster.node(attempt % 3).client().post("/v1/orders", &request, &[("idempotency-key", &key)]).await {
            Ok(answer) if answer.status == 201 => {
                placed.push(Placed { key, request, answer: answer.json() });
                count.fetch_add(1, Ordering::SeqCst);
            }
            Ok(answer) if answer.json()["code"] == "held" => return (placed, (key, request)),
            Ok(answer) => assert!(answer.status == 429 || answer.status >= 500, "{}", answer.text()),
            Err(_) => {}
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

/// Runs a command until it succeeds, as an operator would after a failover, and returns its answer.
async fn succeed(arguments: &[&str], node: &Node) -> Value {
    let arguments = [arguments, &["--json", "--url", &node.url]].concat();
    let began = std::time::Instant::now();
    loop {
        let output = run(&arguments).await;
        let error = String::from_utf8_lossy(&output.stderr);
        match output.status.code() {
            Some(0) => return serde_json::from_slice(&output.stdout).expect("JSON"),
            code => assert!(code == Some(3) && began.elapsed() < PATIENCE, "{arguments:?}: {code:?} {error}"),
        }
    }
}

async fn assert_held(cluster: &Cluster) {
    for node in cluster.nodes() {
        wait_until(&format!("{} refuses orders as held", node.name), PATIENCE, || async {
            let answer = node.post("/v1/orders", &shop::order(0), &[("idempotency-key", "refused")]).await;
            assert!(answer.status >= 500, "{}", answer.text());
            answer.json()["code"] == "held"
        })
        .await;
        wait_until(&format!("{} shows the hold", node.name), PATIENCE, || async {
            node.http_get("/admin/v1/status").await.json()["hold"]["complete"] == true
                && node.http_get("/metrics").await.text().lines().any(|line| line == "quorate_held 1")
        })
        .await;
    }
}

/// Each confirmed order has one charge of its total, and the gateway has no other charge.
async fn check_charges(cluster: &Cluster, gateway: &Gateway, placed: &[Placed]) {
    let (client, mut accounts) = (cluster.node(0).client(), accounts(gateway));
    for placed in placed {
        let order = answered(&client, &format!("/v1/orders/{}", placed.id())).await.json();
        let account = accounts.remove(&payment_id(&order));
        let total = order["total"]["amount"].as_i64().filter(|_| order["status"] == "confirmed");
        assert_eq!(account.as_ref().and_then(|account| account.captured), total, "{order}");
        if total.is_some() {
            let payment = answered(&client, &format!("/v1/payments/{}", payment_id(&order))).await;
            assert_agrees(account.as_ref(), &payment.json());
        }
    }
    assert_eq!(accounts.keys().collect::<Vec<_>>(), Vec::<&String>::new(), "payments without an order");
}
