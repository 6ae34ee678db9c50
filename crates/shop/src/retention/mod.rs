//! Retention: redacts and deletes by age, and limits the histories of stocks.
//!
//! The owner of each shard walks the shard's lists `all` as their entities reach an age. An entity that is in progress
//! is left until it has settled, and an order until its units are shipped.
//!
//! CONSERVATION: the levels of a stock count deleted orders, too. An order is deleted together with its payment.

mod options;
mod pass;
mod progress;
mod walk;

pub use options::{Options, Retention};

use crate::stock::{archive::ArchivedChange, snapshots};
use pass::{Pass, Walks};
use progress::StoredProgress;
use quorate_runtime::{
    Builder,
    cluster::{Cluster, NodeHandle, OwnedShard, Phase},
};
use std::time::Duration;

/// Bounds of the time from one pass to the next, in milliseconds. Between them, it is a tenth of the shorter age.
const INTERVAL_MS: (u64, u64) = (200, 60_000);
/// Pause after a pass that could not be made.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
const REDACT_AFTER: &str = "shop.retention.redact_after";
const DELETE_AFTER: &str = "shop.retention.delete_after";
const UNSHIPPED: &str = "shop.retention.unshipped";

/// Registers the retention. Call it in addition to [`crate::register`], with the same settings on every node.
pub fn register(builder: Builder, retention: &Retention) -> Builder {
    let (redact_ms, delete_ms) = (retention.redact_after.map(millis), retention.delete_after.map(millis));
    let every = retention.stock_snapshot_every;
    let unshipped = retention.unshipped;
    builder.entity::<ArchivedChange>().entity::<StoredProgress>().extend(move |node| {
        let settings = node.shared_settings();
        settings.add_duration(REDACT_AFTER, redact_ms.map(Duration::from_millis));
        settings.add_duration(DELETE_AFTER, delete_ms.map(Duration::from_millis));
        settings.add(UNSHIPPED, unshipped.then_some("true"));
        settings.add(snapshots::SETTING, Some(&every.to_string()));
        let handle = node.node();
        node.owner_task(move |shard| snapshots::run(shard, handle.clone(), every));
        let handle = node.node();
        node.owner_task(move |shard| run(shard, handle.clone(), redact_ms, delete_ms, unshipped));
    })
}

async fn run(shard: OwnedShard, node: NodeHandle, redact_ms: Option<u64>, delete_ms: Option<u64>, unshipped: bool) {
    let Some(age_ms) = redact_ms.into_iter().chain(delete_ms).min() else { return };
    let interval_ms = (age_ms / 10).clamp(INTERVAL_MS.0, INTERVAL_MS.1);
    let mut walks = Walks::default();
    loop {
        shard.until_not_held().await;
        let now_ms = shard.now_ms();
        let Some(cluster) = node.cluster().filter(may_delete) else {
            tokio::time::sleep(RETRY_PAUSE).await;
            continue;
        };
        let pass = Pass { shard: shard.clone(), cluster, unshipped };
        let up_to = [redact_ms, delete_ms].map(|age_ms| now_ms.checked_sub(age_ms?));
        match Box::pin(pass.make(&mut walks, up_to[0], up_to[1])).await {
            Ok(()) => shard.sleep_until(now_ms + interval_ms).await,
            Err(error) => {
                tracing::debug!(shard = %shard.id(), %error, "the retention cannot go on just now");
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
    }
}

/// SETTINGS-AGREE. A node that has just started may not know the cluster's values before it is ready.
fn may_delete(cluster: &Cluster) -> bool {
    let is_ready = *cluster.phase().borrow() == Phase::Ready;
    is_ready && cluster.check_settings(&[REDACT_AFTER, DELETE_AFTER, UNSHIPPED]).is_ok()
}

fn millis(age: Duration) -> u64 {
    u64::try_from(age.as_millis()).unwrap_or(u64::MAX)
}
