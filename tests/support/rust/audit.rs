//! Checks a cluster's guarantees after the faults have ended, with the checkers of `quorate chaos`.
//!
//! The orders of the tests are never cancelled and their gateway answers in time. So each must also end exactly as its
//! card and the stock imply.

use super::{
    harness::{Cluster, Node, PATIENCE, Response, wait_until},
    shop::{self, Placed},
};
use quorate_chaos::{
    check::{
        self,
        observe::{QUIET_MAX, observe},
    },
    history::History,
    load::{self, is_cancelled_by_card, transport::Http},
    verdict::Verdict,
};
use quorate_client::node::Client;
use serde_json::Value;
use std::sync::{Arc, Mutex};

/// Panics unless all checks pass. `placed` must contain every order in the cluster.
pub async fn audit(cluster: &Cluster, placed: &[Placed]) {
    audit_on(cluster.nodes(), placed).await;
}

/// Like [`audit`], but queries only these nodes.
pub async fn audit_on(nodes: &[Node], placed: &[Placed]) {
    assert!(!placed.is_empty(), "there is nothing to check");
    let urls: Vec<String> = nodes.iter().map(|node| node.url.clone()).collect();
    let history = shop::history(placed);
    let seen = observe(&history, &urls, QUIET_MAX).await;
    // Each key must return its first response, although its order has changed since.
    let orders: Vec<_> = history.acknowledged_orders().into_iter().cloned().collect();
    assert_eq!(orders.len(), placed.len(), "each order has its own key");
    let history = load::repeat(history, &orders, &urls, Arc::new(Http), PATIENCE).await;
    assert_no_violation(&history, &check::judge(&history, &seen, None));
    for placed in placed {
        assert_expected_end(placed, seen.found(&format!("/v1/orders/{}", placed.id())).expect("the order exists"));
    }
}

/// Asserts that every request with a key was decided, and that no verdict has a violation.
pub fn assert_no_violation(history: &History, verdicts: &[Verdict]) {
    let undecided = history.undecided();
    assert!(undecided.is_empty(), "not answered within {PATIENCE:?}: {undecided:#?}");
    let violated: Vec<_> = verdicts.iter().filter(|verdict| !verdict.violations.is_empty()).collect();
    assert!(violated.is_empty(), "{violated:#?}");
}

fn assert_expected_end(placed: &Placed, order: &Value) {
    if order["status"] == "rejected" {
        assert!(!placed.is_in_stock(), "its items are in stock: {order}");
        return;
    }
    let expected = if is_cancelled_by_card(&placed.request) { "cancelled" } else { "confirmed" };
    assert_eq!(order["status"], expected, "{order}");
    assert_eq!(order["payment_id"], shop::payment_id(order).as_str(), "{order}");
}

/// Retries until the status is neither 5xx nor 429, and returns that response.
pub async fn answered(client: &Client, path: &str) -> Response {
    let answer = Mutex::default();
    wait_until(&format!("{} has an answer to {path}", client.url()), PATIENCE, || async {
        let got = client.get(path).await.ok().filter(|got| got.status < 500 && got.status != 429);
        let done = got.is_some();
        *answer.lock().expect("no panic while held") = got;
        done
    })
    .await;
    answer.into_inner().expect("no panic while held").expect("it was waited for")
}

/// Reads until `good`; fails with the last answer.
pub async fn read_until(client: &Client, path: &str, reason: &str, good: impl Fn(&Value) -> bool) -> Value {
    let last: Mutex<Option<Response>> = Mutex::default();
    let outcome = tokio::time::timeout(
        PATIENCE,
        wait_until(reason, PATIENCE * 2, || async {
            let Ok(answer) = client.get(path).await else { return false };
            let done = answer.status == 200 && good(&answer.json());
            *last.lock().expect("no panic while held") = Some(answer);
            done
        }),
    )
    .await;
    let last = last.into_inner().expect("no panic while held");
    let shown = last.as_ref().map_or("no answer".into(), Response::text);
    assert!(outcome.is_ok(), "waited {PATIENCE:?} in vain until {reason}; {path} at {}: {shown}", client.url());
    last.map(|answer| answer.json()).unwrap_or_default()
}
