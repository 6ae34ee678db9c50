//! The id of a shop at its gateway. It keeps two shops on one account apart.
//!
//! It is the id of the cluster that first held the shop's data. So a cluster that was restored from a backup has the same
//! keys as the old one, and recognises the old one's charges.
//!
//! It is no setting, because somebody could forget or copy one.

use quorate_runtime::cluster::{Cluster, Extension, NodeHandle, OwnerService, Unavailable};
use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

/// A job waits this long for the owners. It is a small part of an attempt.
const JOB_TIMEOUT: Duration = Duration::from_secs(1);

/// Reads the id at the owner of a shard. Only shard 0 records all restores, and a node may have no replica of it.
struct Service(NodeHandle);

/// The id as this node's jobs know it. A cluster with a payment is not empty, so no restore can change its id.
#[derive(Default)]
struct Known(OnceLock<String>);

impl OwnerService for Service {
    const NAME: &'static str = "shop-id";
    type Request = ();
    type Reply = Option<String>;

    async fn answer(self: Arc<Self>, (): ()) -> Option<String> {
        from_own_replicas(&self.0.cluster()?).await.ok()
    }
}

pub(super) fn register(extension: &mut Extension<'_>) {
    let node = extension.node();
    extension.owner_service(move |_| Arc::new(Service(node.clone())));
}

pub(crate) async fn read(cluster: &Cluster, timeout: Duration) -> Result<String, Unavailable> {
    match cluster.ask_owners::<Service>(&(), timeout).await?.into_iter().next().flatten() {
        Some(id) => Ok(id),
        None => from_own_replicas(cluster).await,
    }
}

/// Like [`read`], but a shard without an owner does not stop the payments of the other shards.
pub(super) async fn for_a_job(cluster: &Cluster) -> Result<String, Unavailable> {
    let known = cluster.local::<Known>();
    if let Some(id) = known.0.get() {
        return Ok(id.clone());
    }
    match read(cluster, JOB_TIMEOUT).await {
        Ok(id) => Ok(known.0.get_or_init(|| id).clone()),
        Err(_) => from_own_replicas(cluster).await,
    }
}

async fn from_own_replicas(cluster: &Cluster) -> Result<String, Unavailable> {
    let lineage = cluster.lineage().await?;
    let first = lineage.ancestors.iter().min_by_key(|(_, taken_at_ms)| **taken_at_ms);
    Ok(first.map_or(lineage.cluster, |(ancestor, _)| *ancestor).to_string())
}
