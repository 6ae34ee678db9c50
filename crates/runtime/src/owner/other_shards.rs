//! [`OtherShards`]: the access of a shard's owner to the rest of the cluster.

use crate::request::{CommandReply, CommandRequest, TellBatch};
use futures::future::BoxFuture;
use quorate_entity::{ClusterId, EntityKey, GroupId};
use std::time::Duration;

/// Access to the other shards. Routing implements it, because it knows their owners.
pub trait OtherShards: Send + Sync {
    fn cluster(&self) -> ClusterId;

    /// The number of shards that this node owns, and the number of all shards.
    fn share(&self) -> (usize, usize);

    /// The group that the entity belongs to; `None` if its `placement` panics.
    fn group_of(&self, key: &EntityKey) -> Option<GroupId>;

    /// Sends a command to its entity and waits for the reply, for at most `timeout`.
    fn command(&self, request: CommandRequest, timeout: Duration) -> BoxFuture<'_, CommandReply>;

    /// Sends tells to their receivers once. Returns for each lane the number of leading tells that are known to be settled
    /// within `timeout`; nothing after a failure.
    fn tells(&self, batch: TellBatch, timeout: Duration) -> BoxFuture<'_, Vec<usize>>;
}
