//! Finds the replicas that lag, on all nodes.
//!
//! A replica lags if it needs more than [`LAG_TIME_MAX`] to apply what another replica of its shard has applied. The
//! limit is a time, because a number of entries says nothing about their size or the load.
//!
//! The replicas are asked only on demand, so that an idle cluster stays silent.

use crate::{comparison::requests::ReadStateHash, routing::InCluster};
use futures::future::join_all;
use quorate_entity::{GroupId, NodeId, ShardId};
use quorate_net::transport::is_up;
use std::time::Duration;
use tokio::time::Instant;

const LAG_TIME_MAX: Duration = Duration::from_secs(1);
const ASK_TIMEOUT: Duration = Duration::from_secs(1);
const ASK_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum number of groups that are checked at a time, so that the answers fit into the window of a link.
const GROUPS_MAX: usize = 256;

/// A shard, the node of its replica, and the number of entries that it lacks. The number is `None` without an answer.
pub(crate) type Lagging = (ShardId, NodeId, Option<u64>);

pub async fn lagging_replicas(member: &InCluster) -> Vec<Lagging> {
    let groups: Vec<GroupId> = member.router.layout().groups().chain([GroupId::CATALOG]).collect();
    let mut lagging = Vec::new();
    for groups in groups.chunks(GROUPS_MAX) {
        let found = join_all(groups.iter().map(|group| lagging_in(member, *group))).await;
        lagging.extend(found.into_iter().flatten());
    }
    lagging
}

async fn lagging_in(member: &InCluster, group: GroupId) -> Vec<Lagging> {
    let voters = reachable_voters(member, group);
    let deadline = Instant::now() + ASK_TIMEOUT;
    let applied = join_all(voters.iter().map(|voter| applied_index(member, group, *voter, deadline))).await;
    let target = applied.iter().flatten().copied().max().unwrap_or(0);
    let deadline = Instant::now() + LAG_TIME_MAX;
    let check = |(voter, mut applied): (NodeId, Option<u64>)| async move {
        while applied < Some(target) {
            if Instant::now() >= deadline {
                return Some((group.shard(), voter, applied.map(|applied| target - applied)));
            }
            tokio::time::sleep(ASK_INTERVAL).await;
            applied = applied.max(applied_index(member, group, voter, Instant::now() + ASK_TIMEOUT).await);
        }
        None
    };
    join_all(voters.into_iter().zip(applied).map(check)).await.into_iter().flatten().collect()
}

/// A node without a replica of the group knows only the intended replicas.
fn reachable_voters(member: &InCluster, group: GroupId) -> Vec<NodeId> {
    let mut voters = member.router.host(group).map(|host| host.group().voters()).unwrap_or_default();
    if voters.is_empty() {
        voters = member.router.placement(group).map(|placement| placement.replicas).unwrap_or_default();
    }
    let links = member.links();
    voters.retain(|voter| *voter == member.node || is_up(&links, *voter));
    voters
}

/// Asks for the running hash, because nodes of all releases answer that with their applied index.
async fn applied_index(member: &InCluster, group: GroupId, node: NodeId, deadline: Instant) -> Option<u64> {
    Some(member.router.ask_node(node, group, ReadStateHash, deadline).await.ok()?.now.index)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Cluster, Config,
        replica::entry::{Pack, Proposal},
        replication::{RpcKind, Service, network::HEADER_BYTES, parse_raft},
    };
    use bytes::Bytes;
    use futures::future::BoxFuture;
    use parking_lot::Mutex;
    use quorate_net::transport::{Class, Counterpart, Handler, memory::Network};
    use std::sync::Arc;

    const TIMEOUT: Duration = Duration::from_secs(20);
    const SHARD: GroupId = GroupId(0);

    /// Refuses the shard's appends if `deaf` names this node.
    struct Filter {
        address: String,
        deaf: Arc<Mutex<Option<String>>>,
        node: Arc<dyn Handler>,
    }

    impl Handler for Filter {
        fn handle(&self, from: NodeId, class: Class, request: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
            let is_append = request[HEADER_BYTES - 1] == Service::Raft as u8
                && matches!(parse_raft(request.slice(HEADER_BYTES..)), Ok((SHARD, RpcKind::Append, _)));
            if is_append && self.deaf.lock().as_ref() == Some(&self.address) {
                return Box::pin(async { Err("lost".into()) });
            }
            self.node.handle(from, class, request)
        }

        fn introduce(&self, caller: Counterpart, request: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
            self.node.introduce(caller, request)
        }
    }

    #[tokio::test]
    async fn every_node_names_a_replica_until_it_has_caught_up() {
        let (network, deaf) = (Network::new(), Arc::new(Mutex::new(None)));
        let shared = deaf.clone();
        network
            .intercept(move |address, node| Arc::new(Filter { address: address.into(), deaf: shared.clone(), node }));
        let one_shard = |config: &mut Config| config.cluster.shards = 1;
        let cluster = Cluster::in_memory_over(network, 3).configure(one_shard).start().await.unwrap();
        let replica = |node: usize| cluster.on_node(node).node().replicas.group(SHARD).unwrap();
        let owner = (0..3).find(|node| replica(*node).leadership().borrow().is_me).unwrap();
        let behind = (owner + 1) % 3;

        *deaf.lock() = Some(format!("node-{}", behind + 1));
        replica(owner).propose(Pack::new(Proposal::default()).finish()).await.unwrap().done().await.unwrap();
        for node in 0..3 {
            let lagging = cluster.on_node(node).lagging_replicas().await;
            let is_named = |(shard, node, lacks): &Lagging| {
                *shard == ShardId(0) && *node == replica(behind).me() && *lacks >= Some(1)
            };
            assert!(lagging.iter().any(is_named), "{lagging:?}");
        }

        *deaf.lock() = None;
        let caught_up = async { while !cluster.lagging_replicas().await.is_empty() {} };
        tokio::time::timeout(TIMEOUT, caught_up).await.expect("the replica catches up");
        cluster.shutdown().await;
    }
}
