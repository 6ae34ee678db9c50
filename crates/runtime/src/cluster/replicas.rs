//! Shows which replicas are wrong, and lets an operator name one.

use super::handle::Cluster;
use crate::{
    clock::deadline_after,
    comparison::requests::{ListReplicas, ReadStateHash, ReplicaStatus, replica_statuses},
    request::Unavailable,
    routing::Router,
};
use futures::future::join_all;
use quorate_entity::{GroupId, NodeId, ShardId};
use std::time::Duration;

/// Time limit for the answers of the other members.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);

/// The reason why a replica is not refilled. Nothing happened.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RefillError {
    /// The node has no replica of the shard.
    #[error("this node has no replica of shard {0}")]
    NoReplica(ShardId),
    /// No other replica could take its place.
    #[error("no other replica of shard {0} can be its source: they are barred, down, or run an older release")]
    NoSource(ShardId),
    /// The other replicas that are not barred lack writes that this one has only in its rows.
    #[error("the other replicas of shard {0} are barred, or lack writes that this one's log no longer has")]
    SourceIsBehind(ShardId),
    /// The node could not act.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
}

impl Cluster {
    /// The voting replicas that lag, on this node and on the members that it reaches. Each has its shard, its node, and
    /// the number of entries that it lacks, unless it has not answered. Takes a second or more if there are any.
    #[doc(hidden)]
    pub async fn lagging_replicas(&self) -> Vec<(ShardId, NodeId, Option<u64>)> {
        self.node().lagging_replicas().await
    }

    /// The replicas on this node and on the members that answer within a second, by shard and node.
    pub async fn replicas(&self) -> Vec<ReplicaStatus> {
        let Ok(router) = self.node().router(Duration::ZERO).await else { return Vec::new() };
        let others = self.node().known_members().into_iter().filter(|member| member.node != router.me());
        let theirs = join_all(others.map(|member| replicas_on(&router, member.node))).await;
        let mut all: Vec<_> = theirs.into_iter().flatten().chain(replica_statuses(&router)).collect();
        all.sort_unstable_by_key(|replica| (replica.shard, replica.node));
        all
    }

    /// Bars this node's replica of a shard, so that the shard's owner refills it. Its present rows are then deleted. Use
    /// it for the wrong replicas when replicas differ and no majority agrees. Repeating the call during the bar changes
    /// nothing.
    ///
    /// # Errors
    /// [`RefillError`].
    pub async fn refill(&self, shard: ShardId) -> Result<(), RefillError> {
        let router = self.node().router(ASK_TIMEOUT).await?;
        let host = router.serving_hosts().into_iter().find(|host| host.shard() == shard);
        let host = host.ok_or(RefillError::NoReplica(shard))?;
        let (me, voters, machine) = (host.group().me(), host.group().voters(), host.machine());
        let is_source = |other: &ReplicaStatus| {
            other.shard == shard && other.node != me && voters.contains(&other.node) && other.bar.is_none()
        };
        let (purged, sources) = (host.group().purged_index(), self.replicas().await.into_iter().filter(is_source));
        let hashes =
            join_all(sources.map(|source| {
                router.ask_node(source.node, host.group().id(), ReadStateHash, deadline_after(ASK_TIMEOUT))
            }))
            .await;
        let furthest =
            hashes.into_iter().flatten().map(|hash| hash.now.index).max().ok_or(RefillError::NoSource(shard))?;
        // A barred replica sends no snapshot, so such a source could never catch up, and the shard would have no owner.
        if Some(furthest) < purged {
            return Err(RefillError::SourceIsBehind(shard));
        }
        machine.bar(machine.generation(), "an operator has asked for its refill".into()).await.map_err(|error| {
            tracing::error!(%shard, %error, "a bar cannot be stored");
            Unavailable::OutcomeUnknown { shard }.into()
        })
    }
}

async fn replicas_on(router: &Router, node: NodeId) -> Vec<ReplicaStatus> {
    router.ask_node(node, GroupId::CATALOG, ListReplicas, deadline_after(ASK_TIMEOUT)).await.unwrap_or_default()
}
