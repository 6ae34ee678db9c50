//! Collections: their names and sizes, their indexes, and queries.
//!
//! ```text
//! declaration ─▶ builder of each shard ─▶ rows in every replica ◀─ finder of each shard ◀─ sorter ◀─ query
//! ```

pub mod builder;
pub mod counter;
pub mod declaration;
pub mod field;
pub mod finder;
pub mod index;
pub mod place;
pub mod query;
pub mod sorter;
pub mod texts;
pub mod usage;
pub mod value;

use super::{Document, batch::BatchWriter};
use quorate_runtime::{
    Builder,
    cluster::{Cluster, OwnedShard, OwnerService, Unavailable},
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// The counted list of the documents, by collection.
pub(super) const SIZES: &str = "#collection";

/// Registers the declarations of indexes, and the services of the collections.
pub fn register(app: Builder) -> Builder {
    app.entity::<declaration::Declaration>().extend(|node| {
        node.owner_service(|shard| Arc::new(Collections(shard)));
        node.owner_service(|shard| Arc::new(finder::Positions(shard)));
        node.owner_service(|shard| Arc::new(finder::Finder(shard)));
        node.owner_service(|shard| Arc::new(counter::Counter(shard)));
        node.owner_service(|shard| Arc::new(usage::UsageReader(shard)));
        let handle = node.node();
        node.owner_service(move |shard| Arc::new(BatchWriter(shard, handle.clone())));
        node.owner_service(|shard| Arc::new(builder::Progress(shard)));
        node.owner_service(builder::IndexBuilder::open);
        let handle = node.node();
        node.owner_task(move |shard| builder::announce_changes(shard, handle.clone()));
    })
}

/// Counts the documents of one shard.
pub struct Collections(pub OwnedShard);

impl OwnerService for Collections {
    const NAME: &'static str = "collections";
    /// The name after which the answer begins, and its maximum length.
    type Request = (Option<String>, usize);
    type Reply = Result<Vec<(String, u64)>, Unavailable>;

    async fn answer(self: Arc<Self>, (after, limit): Self::Request) -> Self::Reply {
        self.0.counts::<Document>((SIZES, ""), after.as_deref(), limit)
    }
}

/// Up to `limit` collections after `after`, sorted by name, each with its number of documents.
pub async fn list(
    cluster: &Cluster,
    after: Option<String>,
    limit: usize,
    timeout: Duration,
) -> Result<Vec<(String, u64)>, Unavailable> {
    let mut sizes = BTreeMap::<String, u64>::new();
    for of_shard in cluster.ask_owners::<Collections>(&(after, limit), timeout).await? {
        of_shard?.into_iter().for_each(|(name, documents)| *sizes.entry(name).or_default() += documents);
    }
    Ok(sizes.into_iter().take(limit).collect())
}
