//! Registers a webhook endpoint. A restored world must keep its events until the endpoint is resumed.

use super::client::{Client, items, text};
use crate::world::until;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::sleep;

const ROUTE: &str = "/v1/webhook_endpoints";
/// The client cannot parse this host, so an attempt fails at once, and without any I/O.
const URL: &str = "http://hooks.2/";
/// A job that is not suspended ends well within this time.
const KEPT_FOR: Duration = Duration::from_secs(15);
const READY_WITHIN: Duration = Duration::from_secs(60);

pub async fn run(client: &Client) {
    // Few events have this type, and a test event is sent whatever the types are.
    let endpoint = json!({"url": URL, "enabled_events": ["reservation.extended"]});
    client.write(client.request("POST", ROUTE, endpoint), &[201]).await;
}

/// Only a restore suspends an endpoint.
pub async fn check(client: &Client) {
    let endpoints = client.keep(ROUTE).await;
    client.expect(endpoints[0]["suspended"] == false, || format!("without a restore, the endpoints are {endpoints}"));
}

/// A backup from before the registration has no endpoint.
pub async fn check_restored(client: &Client) {
    for endpoint in items(&client.read(ROUTE).await) {
        let path = format!("{ROUTE}/{}", text(&endpoint["id"]));
        let deliveries = format!("{path}/deliveries?limit=100");
        client.write(client.request("POST", &format!("{path}/send"), json!({})), &[200]).await;
        client.until(&deliveries, |all| !items(all).is_empty()).await;
        client.world.restart_in_order(0).await;
        let is_back = until(READY_WITHIN, || client.world.is_settled()).await;
        client.expect(is_back, || "the node does not start again".to_owned());
        sleep(KEPT_FOR).await;
        let (shown, kept) = (client.read(&path).await, client.read(&deliveries).await);
        let is_kept = shown["suspended"] == true && kept[0]["status"] == "sending" && kept[0]["error"].is_null();
        client.expect(is_kept, || format!("NOT SUSPENDED: {shown} has the deliveries {kept}"));

        let resume = format!("/admin{path}/suspension");
        client.write(client.request("DELETE", &resume, Value::Null), &[200]).await;
        client.until(&deliveries, |all| all[0]["status"] == "failed").await;
    }
}
