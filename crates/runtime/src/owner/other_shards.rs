//! [`OtherShards`]: the access of a shard's owner to the rest of the cluster.

use super::{Answer, Ask, ShardRequest, hosted::ActorAsk};
use crate::{
    catalog::{Builds, Layouts},
    features::Feature,
    request::{CommandReply, CommandRequest, TellBatch, Unavailable},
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

    /// During a move: the name of a member whose disk has no room for more of the copy.
    fn short_of_space(&self) -> Option<String>;

    /// Sends a request to the owner of a group. Tries for at most `timeout`.
    fn ask(&self, group: GroupId, ask: Ask, timeout: Duration) -> BoxFuture<'_, Result<Answer, Unavailable>>;

    /// This node, and the linked ones that can name their hosted actors that are stopping.
    fn hosting_nodes(&self) -> Vec<NodeId>;

    /// Sends a request to one node. `None` if it does not answer within `timeout`.
    fn ask_node(&self, node: NodeId, request: ShardRequest, timeout: Duration) -> BoxFuture<'_, Option<Answer>>;

    /// Puts a request into the mailbox of a hosted actor, at most once.
    fn tell_actor(&self, ask: ActorAsk) -> BoxFuture<'_, Result<(), Unavailable>>;

    /// Sends a command to its entity and waits for the reply, for at most `timeout`.
    fn command(&self, request: CommandRequest, timeout: Duration) -> BoxFuture<'_, CommandReply>;

    /// Sends tells to their receivers once. Returns for each lane the number of leading tells that are known to be settled
    /// within `timeout`; nothing after a failure.
    fn tells(&self, batch: TellBatch, timeout: Duration) -> BoxFuture<'_, Vec<usize>>;
}
