//! Customers who wait until their orders have settled.

use crate::{
    harness::{Node, Response},
    shop::Customer,
};
use serde_json::Value;
use std::time::{Duration, Instant};

/// The `Prefer` header: a node answers when the order has settled, or after 10 seconds.
const SETTLE_WAIT: &str = "wait=10";
/// Timeout of a request that waits for an order to settle.
const SETTLED_TIMEOUT: Duration = Duration::from_secs(20);
/// An order must settle within this time, even if its owners are killed.
const SETTLED_WITHIN: Duration = Duration::from_secs(120);
/// Statuses that change without another request.
const UNSETTLED: [&str; 5] = ["pending", "backordered", "reserved", "authorized", "compensating"];

impl Customer {
    /// A customer whose requests may take as long as [`Self::carry_through`] needs.
    pub fn patient(nodes: &[Node], first: usize) -> Self {
        Self::with_timeout(nodes, first, SETTLED_TIMEOUT)
    }

    /// Sends a request to one node after the other, with the same key, until the order or reservation has settled,
    /// or the request is refused.
    pub async fn carry_through(&mut self, path: &str, key: &str, request: &Value) -> Response {
        let began = Instant::now();
        loop {
            // The same request with the same key waits again.
            let answer =
                self.post_until_decided(path, request, &[("idempotency-key", key), ("prefer", SETTLE_WAIT)]).await;
            if !answer.is_success() || has_settled(&answer.json()) {
                return answer;
            }
            let waited = began.elapsed();
            assert!(waited < SETTLED_WITHIN, "{key} has not settled within {waited:?}: {}", answer.text());
        }
    }
}

/// True if the order does not change without another request.
fn has_settled(order: &Value) -> bool {
    let status = order["status"].as_str().unwrap_or_else(|| panic!("the status of {order}"));
    !UNSETTLED.contains(&status) && order["payment_status"] != "refunding"
}
