//! Waits for the commits that an owner has told its stocks. The owner needs no answers, but a client that reads a stock
//! next must find it as the response to its request says.
//!
//! This module sends the same command again. The stock answers when the units are committed, whichever of the two commands
//! arrived first. Watching the stock instead would wake every waiting request at each change of the stock.

use super::{Command, Owner, Stock, sku};
use futures::future::join_all;
use quorate_http::resource::OWNER_PAUSE;
use quorate_runtime::cluster::{AskOptions, Cluster};
use std::time::Duration;
use tokio::time::Instant;

/// Maximum wait for the stocks of a parcel. They remember only their last parcels, so an old one is never found.
const PARCEL_WAIT: Duration = Duration::from_secs(2);

/// Waits until the stocks have taken the units of a parcel off their shelves, but not beyond `deadline`.
pub(crate) async fn until_cleared(cluster: &Cluster, id: &str, skus: impl Iterator<Item = &str>, deadline: Instant) {
    let cleared = |sku| async move {
        let (stock, mut seen) = (cluster.entity::<Stock>(sku::entity_id(sku)), 0);
        while let Ok(found) = stock.changed(seen, PARCEL_WAIT).await
            && found.state.shelf.misses(id)
        {
            seen = found.version;
        }
    };
    _ = tokio::time::timeout_at(deadline.min(Instant::now() + PARCEL_WAIT), join_all(skus.map(cleared))).await;
}

/// Waits until the stocks have committed the units of `owner`, which has told them to, but not beyond `deadline`.
pub(crate) async fn until_committed(
    cluster: &Cluster,
    owner: &Owner,
    skus: impl Iterator<Item = &str>,
    deadline: Instant,
) {
    join_all(skus.map(|sku| one(cluster, owner, sku, deadline))).await;
}

async fn one(cluster: &Cluster, owner: &Owner, sku: &str, deadline: Instant) {
    let stock = cluster.entity::<Stock>(sku::entity_id(sku));
    while Instant::now() < deadline {
        let options = AskOptions { timeout: Some(deadline - Instant::now()), ..AskOptions::default() };
        match stock.ask_with(Command::Commit(owner.clone()), options).await {
            Ok(_) => return,
            Err(error) => {
                tracing::debug!(%sku, %error, "the stock does not answer just now");
                tokio::time::sleep(OWNER_PAUSE).await;
            }
        }
    }
}
