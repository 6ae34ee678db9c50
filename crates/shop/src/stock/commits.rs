//! Waits for the commits that an owner has told its stocks. The owner needs no answers, but a client that reads a stock
//! next must find it as the response to its request says.
//!
//! The owner's shard knows when its tells have taken effect. If it cannot say, because it has failed or runs an older
//! release, this module sends the same command again. The stock answers when the units are committed, whichever of the two
//! commands arrived first. Watching the stock instead would wake every waiting request at each change of the stock.

use super::{Command, Owner, Stock, sku};
use futures::future::join_all;
use quorate_entity::Entity;
use quorate_http::resource::OWNER_PAUSE;
use quorate_runtime::cluster::{AskOptions, Cluster};
use std::time::Duration;
use tokio::time::Instant;

/// Maximum wait for the stocks of a parcel. They remember only their last parcels, so an old one is never found.
const PARCEL_WAIT: Duration = Duration::from_secs(2);
/// Maximum wait for the shard of an owner, before the stocks are asked.
pub(crate) const TOLD_WAIT: Duration = Duration::from_secs(1);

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

/// Waits until the stocks have committed the units of `owner`, but not beyond `deadline`. The owner is the entity `id` of
/// type `E`, and has told them to by its `version`.
pub(crate) async fn until_committed<E: Entity>(
    cluster: &Cluster,
    id: &str,
    version: u64,
    owner: &Owner,
    skus: impl Iterator<Item = &str>,
    deadline: Instant,
) {
    let wait = (deadline.saturating_duration_since(Instant::now()) / 2).min(TOLD_WAIT);
    let commits: Vec<_> = skus.map(|sku| one(cluster, owner, sku, deadline)).collect();
    if !cluster.entity::<E>(id).until_told(version, Stock::TYPE, wait).await {
        join_all(commits).await;
    }
}

async fn one(cluster: &Cluster, owner: &Owner, sku: &str, deadline: Instant) {
    let stock = cluster.entity::<Stock>(sku::entity_id(sku));
    while Instant::now() < cluster.extend_for_switch(deadline) {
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
