//! Brings the indexes of all shards in line with the declarations.
//!
//! The owner of a declaration announces it to all shards: after each change, and whenever it becomes the owner, which
//! includes the end of a restore. The owner of each shard then builds and drops its rows. Nobody polls.

use super::{
    declaration::{ALL, Declaration, Declared},
    index,
};
use crate::documents::{COLLECTION, Document};
use quorate_runtime::cluster::{
    Changed, Cluster, Consistency, IndexSet, NodeHandle, OwnedShard, OwnerService, Unavailable,
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::sync::Notify;

/// Pause before a failed announcement or step is repeated.
const PAUSE: Duration = Duration::from_millis(250);
/// Number of names that are read at once.
const NAMES_STEP: usize = 256;

/// Builds and drops the indexes of one shard.
pub struct IndexBuilder {
    shard: OwnedShard,
    changed: Notify,
}

/// Reports the indexes of one shard.
pub struct Progress(pub OwnedShard);

/// The indexes of one shard, or those of all.
#[derive(Debug, Serialize, Deserialize)]
pub struct Built {
    /// For each of the collections that were asked for, the definitions of its ready indexes.
    pub ready: Vec<Vec<String>>,
    /// Number of all collections that have indexes.
    pub collections: usize,
}

impl IndexBuilder {
    pub fn open(shard: OwnedShard) -> Arc<Self> {
        let builder = Arc::new(Self { shard, changed: Notify::new() });
        builder.shard.spawn(builder.clone().run());
        builder
    }

    async fn run(self: Arc<Self>) {
        loop {
            self.shard.until_not_held().await;
            match self.shard.continue_indexes().await {
                Ok(true) => {}
                Ok(false) => self.changed.notified().await,
                Err(error) => {
                    tracing::debug!(shard = %self.shard.id(), %error, "the build of an index is interrupted");
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
    }
}

impl OwnerService for IndexBuilder {
    const NAME: &'static str = "quorate:index-builder";
    type Request = IndexSet;
    type Reply = Result<(), Unavailable>;

    async fn answer(self: Arc<Self>, set: IndexSet) -> Self::Reply {
        // If the caller is lost meanwhile, it announces the set again, so the builder is woken in any case.
        let result = self.shard.set_indexes::<Document>(set).await;
        self.changed.notify_one();
        result
    }
}

impl OwnerService for Progress {
    const NAME: &'static str = "quorate:index-progress";
    /// Names of collections.
    type Request = Vec<String>;
    type Reply = Built;

    async fn answer(self: Arc<Self>, names: Vec<String>) -> Built {
        let ready = names.iter().map(|name| self.0.ready_indexes::<Document>(name)).collect();
        Built { ready, collections: self.0.indexed_scopes() }
    }
}

/// The indexes of some collections that are ready in all shards.
pub async fn built(cluster: &Cluster, names: Vec<String>, timeout: Duration) -> Result<Built, Unavailable> {
    let shards = cluster.ask_owners::<Progress>(&names, timeout).await?;
    let common = shards.into_iter().reduce(|mut all, shard| {
        for (all, of_shard) in all.ready.iter_mut().zip(&shard.ready) {
            all.retain(|definition| of_shard.contains(definition));
        }
        all
    });
    common.ok_or_else(Unavailable::unexpected_reply)
}

/// Sends one version of a declaration to all shards. Repeating it changes nothing.
pub async fn announce(cluster: &Cluster, name: &str, declared: &Declared, version: u64) -> Result<(), Unavailable> {
    let definitions = declared.indexes.iter().map(|fields| index::definition(fields)).collect();
    let set = IndexSet { scope: name.to_owned(), list: COLLECTION.to_owned(), version, definitions };
    cluster.ask_owners::<IndexBuilder>(&set, cluster.config().shard.command_timeout).await?.into_iter().collect()
}

/// Announces all declarations of a shard, and then each one that changes.
pub async fn announce_changes(shard: OwnedShard, node: NodeHandle) {
    let (mut changes, mut changed) = (shard.follow::<Declaration>(), Changed::TooMany);
    loop {
        let mut names = match changed {
            Changed::Entities(names) => names.iter().map(ToString::to_string).collect(),
            Changed::TooMany => all_names(&shard),
        };
        while let Some(name) = names.first().cloned() {
            shard.until_not_held().await;
            match Box::pin(announce_latest(&node, &name)).await {
                Ok(()) => _ = names.pop_first(),
                Err(error) => {
                    tracing::debug!(collection = %name, %error, "not all shards know the indexes yet");
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
        changed = changes.next().await;
    }
}

async fn announce_latest(node: &NodeHandle, name: &str) -> Result<(), Unavailable> {
    let cluster = node.cluster().ok_or(Unavailable::ShuttingDown)?;
    let found = cluster.entity::<Declaration>(name).state(Consistency::Linearizable).await?;
    announce(&cluster, name, &found.state, found.version).await
}

fn all_names(shard: &OwnedShard) -> BTreeSet<String> {
    let (mut names, mut after) = (BTreeSet::new(), None);
    loop {
        // If the shard cannot be read, the node fails.
        let mut found = shard.places::<Declaration>((ALL, ""), after.as_ref(), NAMES_STEP).unwrap_or_default();
        names.extend(found.iter().map(|place| place.id.clone()));
        if found.len() < NAMES_STEP {
            return names;
        }
        after = found.pop();
    }
}
