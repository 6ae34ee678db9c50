//! Reads the stock while customers order, so that the checks see its levels at all times.

use super::client::Client;
use std::time::Duration;

/// Pause between two reads.
const READ_PAUSE: Duration = Duration::from_millis(250);

pub(super) async fn run(mut client: Client, skus: Vec<&'static str>) {
    for sku in skus.iter().cycle() {
        if !client.pause(READ_PAUSE).await {
            return;
        }
        client.get(format!("/v1/inventory/{sku}")).await;
    }
}
