//! [`OtherShards`]: the access of a shard's owner to the rest of the cluster.

use crate::{
    catalog::{Builds, Layouts},
    features::Feature,
    request::{CommandReply, CommandRequest, Settled, TellBatch, Unavailable},
};
use futures::future::BoxFuture;
use quorate_entity::{ClusterId, EntityKey, GroupId, NodeId};
use std::{sync::Arc, time::Duration};
use tokio::sync::watch;

/// Access to the other shards. Routing implements it, because it knows their owners.
pub trait OtherShards: Send + Sync {
    fn cluster(&self) -> ClusterId;

    /// True if every member is known to have the feature.
    fn supports(&self, feature: Feature) -> bool;

    /// The builds of the app that the members run.
    fn builds(&self) -> Arc<Builds>;

    /// The number of shards that this node owns, and the number of all shards.
    fn share(&self) -> (usize, usize);

    /// The group that the entity belongs to; `None` if its `placement` panics.
    fn group_of(&self, key: &EntityKey) -> Option<GroupId>;

    /// The catalog's layouts, as far as this node knows them.
    fn layouts(&self) -> watch::Receiver<Layouts>;

    /// The number below which a group has settled all its tells. Tries for at most `timeout`.
    fn tells_done_below(&self, group: GroupId, timeout: Duration) -> BoxFuture<'_, Result<u64, Unavailable>>;

    /// This node, and the linked ones.
    fn linked_nodes(&self) -> Vec<NodeId>;

    /// Sends a command to its entity and waits for the reply, for at most `timeout`.
    fn command(&self, request: CommandRequest, timeout: Duration) -> BoxFuture<'_, CommandReply>;

    /// Sends tells to their receivers once. Returns those that are known to be settled within `timeout`.
    fn tells(&self, batch: TellBatch, timeout: Duration) -> BoxFuture<'_, Settled>;
}
