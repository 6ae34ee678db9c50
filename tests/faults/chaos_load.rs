//! The load and the checkers of `quorate chaos` on real nodes, one of which dies.

use crate::harness::{Cluster, PATIENCE, shared_turn, wait_until};
use quorate_chaos::{
    check::{check_with, idempotency, observe::QUIET_MAX},
    load::{self, Workload},
};
use quorate_test_gateway::{Gateway, by_card};
use serde_json::json;
use std::time::Instant;

const CLIENTS: usize = 16;
/// Decided attempts before the node dies, while it is dead, and when it is back.
const OPERATIONS: u64 = 250;

#[tokio::test]
async fn every_invariant_is_checked_and_holds_when_a_node_is_killed_under_load() {
    let _turn = shared_turn().await;
    let gateway = Gateway::open(by_card).await.expect("a port on loopback");
    let settings = gateway.settings();
    let arguments: Vec<&str> = settings.iter().flat_map(|setting| ["--set", setting]).collect();
    let cluster = Cluster::start_with(3, &arguments).await;
    let urls: Vec<String> = cluster.nodes().iter().map(|node| node.url.clone()).collect();
    let load = load::start(load::Options {
        urls: urls.clone(),
        clients: CLIENTS,
        workloads: Workload::ALL.to_vec(),
        seed: 7,
        started: Instant::now(),
    });
    let more = async |reason: &str| {
        let enough = load.sample().acknowledged + OPERATIONS;
        let reason = format!("{OPERATIONS} more operations are decided {reason}");
        wait_until(&reason, PATIENCE, || async { load.sample().acknowledged >= enough }).await;
    };
    more("before anyone dies").await;
    cluster.node(1).kill9();
    more("without one node").await;
    cluster.node(1).restart();
    cluster.node(1).wait_ready("after it was killed").await;
    more("with it back").await;
    let history = load.stop().await;
    for workload in Workload::ALL {
        assert!(history.operations.iter().any(|operation| operation.workload == workload), "{workload}");
    }
    let verdicts = check_with(&history, &urls, Some(&gateway), QUIET_MAX).await;
    for verdict in &verdicts {
        assert!(verdict.holds(), "{verdict:#?}");
    }
    let checked = verdicts.iter().filter(|verdict| verdict.checked > 0).count();
    assert!(checked >= 10, "{verdicts:#?}");
}

#[tokio::test]
async fn load_with_one_order_leaves_a_repeated_request_to_check() {
    let _turn = shared_turn().await;
    let cluster = Cluster::start_with(1, &[]).await;
    let order = |_| {
        let items = [json!({"sku": "mug", "quantity": 1, "unit_price": 5})];
        json!({"customer_id": "ada", "currency": "USD", "payment_method": "pm_card_ok", "items": items})
    };
    let (urls, name, skus) = (cluster.nodes().iter().map(|node| node.url.clone()).collect(), "one".into(), vec!["mug"]);
    let orders = load::Orders { urls, name, customers: 1, order, skus, pause: PATIENCE, retry_max: PATIENCE };
    let history = orders.start().stop().await;
    let verdict = idempotency::judge(&history);
    assert!(verdict.checked == 1 && verdict.holds(), "{verdict:#?}");
}
