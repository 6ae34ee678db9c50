//! A restored cluster repeats the erasures that its backup lacks, from the records in `backup.to`.
//!
//! A restore notes this duty in the catalog before a shard opens, as it does a suspended job handler. The owner of shard 0
//! removes the note when all repetitions have begun. So they survive a failover, and the cluster never follows the
//! erasures that a related cluster, such as a drill, records later.

use crate::{cluster::AppBuilder, config::Config};
use quorate_backup::{Erased, Store};
use quorate_entity::ShardId;
use quorate_erasure::{Kinds, Record, Repetition};
use quorate_runtime::{
    __private::StoreMark,
    Cluster,
    cluster::{Consistency, NodeHandle, OwnedShard},
};
use std::time::Duration;

/// The name of the note in the catalog. No job handler has it.
const DUTY: &str = "quorate:repeat-erasures";
/// The pause after a failure doubles up to the maximum. The first attempt often finds a shard that is not open yet.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(30);

pub(super) fn register(runtime: AppBuilder, kinds: &Kinds, config: &Config) -> AppBuilder {
    // A node whose store cannot be opened does not start.
    let Ok(Some(store)) = config.backup.store() else { return runtime };
    let kinds = kinds.clone();
    runtime.extend(move |node| {
        node.shared_settings().suspend_after_restore(DUTY);
        let handle = node.node();
        let store = store.clone();
        let kinds = kinds.clone();
        node.owner_task(move |shard| run(shard, handle.clone(), store.clone(), kinds.clone()));
    })
}

pub(crate) fn repetition(erased: &Erased) -> Repetition {
    let record = Record { erasure: erased.erasure.clone(), part: erased.part, entities: erased.entities.clone() };
    Repetition { cluster: erased.cluster, record }
}

async fn run(shard: OwnedShard, node: NodeHandle, store: Store, kinds: Kinds) {
    if shard.id() != ShardId(0) || !shard.is_restored() {
        return;
    }
    let mut consistency = Consistency::Linearizable;
    let mut pause = PAUSE_MIN;
    // The loop does not end without the note, because this node may have read an old copy of the catalog.
    loop {
        if let Some(cluster) = node.cluster() {
            let notes = cluster.suspended_handlers(consistency).await;
            consistency = Consistency::Local;
            if notes.iter().any(|note| note == DUTY) {
                match Box::pin(repeat(&cluster, &store, &kinds)).await {
                    Ok(()) => return,
                    Err(error) if pause == PAUSE_MIN => tracing::debug!(error, "the erasures are not repeated yet"),
                    Err(error) => tracing::warn!(error, "the erasures that the backup lacks are not repeated yet"),
                }
            }
        }
        tokio::time::sleep(pause).await;
        pause = PAUSE_MAX.min(2 * pause);
    }
}

async fn repeat(cluster: &Cluster, store: &Store, kinds: &Kinds) -> Result<(), String> {
    cluster.check_settings(&[StoreMark::SETTING]).map_err(|error| error.to_string())?;
    let lineage = cluster.lineage().await.map_err(|error| error.to_string())?;
    let records = store.erasures().await.map_err(|error| error.to_string())?;
    for erased in Erased::after_restore(records, &lineage) {
        repetition(&erased).begin(cluster, kinds).await.map_err(|problem| problem.detail)?;
    }
    cluster.resume_handler(DUTY).await.map_err(|error| error.to_string())
}
