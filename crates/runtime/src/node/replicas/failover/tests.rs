//! Leases last longer than these tests wait, so only a refused connection can lead to an election.

use crate::{Config, cluster::Cluster, replication::Leadership};
use quorate_entity::{GroupId, NodeId};
use quorate_net::transport::{is_up, memory::Network};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(10);
const SHARD: GroupId = GroupId(0);

/// Three nodes with one shard. Returns them, and the index of its leader.
async fn start(network: &Network) -> (Cluster, usize) {
    let change = |config: &mut Config| {
        config.cluster.shards = 1;
        (config.replication.election_min, config.replication.election_max) = (PATIENCE, PATIENCE * 11 / 10);
    };
    let cluster = Cluster::in_memory_over(network.clone(), 3).configure(change).start().await.unwrap();
    until("all know the leader", || (0..3).all(|node| leadership(&cluster, node).leader.is_some())).await;
    let leader = (0..3).find(|node| leadership(&cluster, *node).is_me).unwrap();
    (cluster, leader)
}

fn leadership(cluster: &Cluster, node: usize) -> Leadership {
    cluster.on_node(node).node().replicas.group(SHARD).map(|group| *group.leadership().borrow()).unwrap_or_default()
}

fn address(node: usize) -> String {
    format!("node-{}", node + 1)
}

async fn until(reason: &str, holds: impl Fn() -> bool) {
    let wait = async {
        while !holds() {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    tokio::time::timeout(PATIENCE, wait).await.expect(reason);
}

#[tokio::test]
async fn crashed_leader_is_replaced_before_its_lease_ends() {
    let network = Network::new();
    let (cluster, leader) = start(&network).await;
    network.crash(&address(leader));
    until("another node leads", || (0..3).any(|node| node != leader && leadership(&cluster, node).is_me)).await;
}

#[tokio::test]
async fn leader_whose_links_are_reset_again_and_again_keeps_its_term() {
    let network = Network::new();
    let (cluster, leader) = start(&network).await;
    let before = leadership(&cluster, leader);
    let (others, id): (Vec<usize>, NodeId) = ((0..3).filter(|node| *node != leader).collect(), before.leader.unwrap());
    let is_linked = |node: &usize| is_up(&cluster.on_node(*node).node().roster.links(), id);
    for _ in 0..5 {
        others.iter().for_each(|other| network.disconnect(&address(leader), &address(*other)));
        tokio::task::yield_now().await;
        until("the links are back", || others.iter().all(is_linked)).await;
    }
    let group = cluster.on_node(leader).node().replicas.group(SHARD).unwrap();
    while group.confirm_leadership().await.is_err() {
        assert_eq!(leadership(&cluster, leader), before);
        tokio::task::yield_now().await;
    }
    assert!((0..3).all(|node| leadership(&cluster, node).term == before.term));
}
