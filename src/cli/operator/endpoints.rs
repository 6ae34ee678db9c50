//! The webhook endpoints that a restore has suspended.

use super::{Failure, accept, failure, list, text};
use quorate_client::node::Client;
use serde_json::Value;
use std::{fmt::Display, time::Duration};

/// The consequence of the suspension, and its end.
pub(in crate::cli) const ADVICE: &str = "webhook endpoints are suspended after a restore, and their events wait: unless \
                                         this cluster is only a copy, run `quorate webhooks resume --all`";
const ROUTE: &str = "/v1/webhook_endpoints";
/// Maximum time that the status of a cluster with problems waits for the endpoints.
const TIME_MAX: Duration = Duration::from_secs(3);

/// A node without the shop has none.
pub(in crate::cli) async fn suspended(client: &Client) -> Result<Vec<Value>, Failure> {
    let response = client.get(ROUTE).await.map_err(|error| failure(&error))?;
    if response.status == 404 {
        return Ok(Vec::new());
    }
    let all = accept(&client.url(), ROUTE, &response)?;
    Ok(list(&all).iter().filter(|endpoint| endpoint["suspended"] == true).cloned().collect())
}

/// Like [`suspended`], within a time limit. The error is a warning.
pub(super) async fn suspended_for_status(client: &Client) -> Result<Vec<Value>, String> {
    let found = tokio::time::timeout(TIME_MAX, suspended(client)).await;
    found.map_err(|_| unknown(&format!("no answer within {TIME_MAX:?}")))?.map_err(|failure| unknown(&failure))
}

/// The id and the URL.
pub(in crate::cli) fn render(endpoint: &Value) -> String {
    format!("{} {}", text(&endpoint["id"]), text(&endpoint["url"]))
}

pub(in crate::cli) fn unknown(why: &dyn Display) -> String {
    format!("it is not known whether webhook endpoints are suspended: {why}")
}
