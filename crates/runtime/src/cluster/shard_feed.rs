//! [`ShardFeed`]: the feed of one shard, as an app reads it.

use super::Cluster;
use crate::{
    feed::{FeedCursor, FeedOptions, FeedPage, Feeds, messages::FeedError},
    request::Unavailable,
};
use quorate_entity::ShardId;
use std::pin::pin;

/// The feed of one shard: see [`Cluster::shard_feed`]. Cheap to create and to clone.
#[derive(Clone)]
pub struct ShardFeed {
    cluster: Cluster,
    shard: ShardId,
}

impl ShardFeed {
    pub(super) fn new(cluster: Cluster, shard: ShardId) -> Self {
        Self { cluster, shard }
    }

    /// Reads the page after a cursor. The feed has every change that was acknowledged before the call. A read does not
    /// wait in a snapshot, or when this node stops.
    ///
    /// # Errors
    /// [`FeedError`]. After [`FeedError::Unavailable`], read again with the same cursor.
    pub async fn read(&self, cursor: &FeedCursor, options: FeedOptions) -> Result<FeedPage, FeedError> {
        self.read_until(cursor, options, self.cluster.node().lifecycle.stopping()).await
    }

    /// Like [`ShardFeed::read`]. When `stop` completes, the wait ends with an empty page.
    ///
    /// # Errors
    /// [`FeedError`].
    pub async fn read_until(
        &self,
        cursor: &FeedCursor,
        options: FeedOptions,
        stop: impl Future<Output = ()>,
    ) -> Result<FeedPage, FeedError> {
        let feeds = Feeds(self.cluster.caller().await?);
        let pages = feeds.of(self.shard);
        let node_stopped = self.cluster.node().lifecycle.spawner().stop;
        let page = node_stopped.run_until_cancelled(pin!(pages.read_until(cursor, options, stop))).await;
        page.unwrap_or_else(|| Err(Unavailable::ShuttingDown.into()))
    }

    /// The cursors that continue one from before a resharding, each with its shard. This shard is among them.
    /// Together they have every change after `cursor`. The list is empty if [`FeedError::Reset`] has another cause.
    ///
    /// # Errors
    /// The shard did not answer.
    pub async fn successors(&self, cursor: &FeedCursor) -> Result<Vec<(ShardId, FeedCursor)>, Unavailable> {
        Feeds(self.cluster.caller().await?).of(self.shard).successors(cursor).await
    }
}
