//! Rows of a running replica are changed behind its back.

use super::{
    Scans,
    requests::{evidence, replica_status},
    rounds::{Round, round},
    turn::ScanTurn,
};
use crate::{
    cluster::{Cluster, Consistency, RefillError, ReplicaStatus},
    owner::ShardHost,
    replica::rows::keys,
    replication::Machine as _,
};
use bytes::Bytes;
use quorate_entity::{Context, Decision, Entity, GroupId, ShardId};
use quorate_net::transport::memory::Network;
use quorate_storage::Write;
use std::{sync::Arc, time::Duration};

const PATIENCE: Duration = Duration::from_secs(60);
const SHARD: ShardId = ShardId(0);
const TALLIES: u64 = 12;

struct Tally;

impl Entity for Tally {
    const TYPE: &'static str = "tally";
    type State = u64;
    type Command = u64;
    type Event = u64;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &u64, add: u64, _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![add], ())
    }

    fn evolve(sum: &mut u64, add: &u64) {
        *sum += add;
    }
}

/// Three nodes with one shard. The tally with the id `n` has the sum `n`, and every replica has stored it.
async fn start() -> Cluster {
    let cluster = start_with(Network::new(), Duration::from_millis(5)).await;
    for n in 1..=TALLIES {
        cluster.entity::<Tally>(n.to_string()).ask(n).await.expect("acknowledged");
    }
    until_compared(&cluster).await;
    cluster
}

async fn start_with(network: Network, audit_interval: Duration) -> Cluster {
    let change =
        move |config: &mut crate::Config| (config.cluster.shards, config.shard.audit_interval) = (1, audit_interval);
    Cluster::in_memory_over(network, 3).entity::<Tally>().configure(change).start().await.expect("it starts")
}

async fn until(reason: &str, holds: impl AsyncFn() -> bool) {
    let wait = async {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    tokio::time::timeout(PATIENCE, wait).await.expect(reason);
}

/// Waits until all replicas were found to be equal, and has them store everything.
async fn until_compared(cluster: &Cluster) {
    let hosts = || (0..3).flat_map(|node| cluster.on_node(node).node().roster.hosts()).collect::<Vec<_>>();
    let is_sound = |host: &Arc<ShardHost>| {
        let status = replica_status(host);
        let is_compared = status.compared.is_some_and(|rows| rows.index == host.lag().last_log_index);
        is_compared && status.bar.is_none() && status.differs_from.is_empty() && evidence(host).origin.is_none()
    };
    until("all replicas are equal", async || hosts().iter().filter(|host| is_sound(host)).count() == 6).await;
    for host in hosts() {
        host.machine().checkpoint().await.expect("it is written");
    }
}

async fn host(cluster: &Cluster, node: usize, group: GroupId) -> Arc<ShardHost> {
    let router = cluster.on_node(node).node().router(PATIENCE).await.expect("a member");
    loop {
        // A refilled replica is closed for a moment.
        match router.host(group) {
            Some(host) => return host,
            None => tokio::task::yield_now().await,
        }
    }
}

/// Changes up to `count` stored rows of a kind.
async fn damage(host: &ShardHost, kind: u8, count: usize, change: fn(&[u8]) -> Option<Bytes>) {
    let (storage, prefix) = host
        .machine()
        .look(|state| (state.overlay.storage().clone(), keys::prefix(host.group().id(), state.overlay.generation())));
    let rows = storage.scan(&[&prefix[..], &[kind]].concat(), &[&prefix[..], &[kind + 1]].concat(), count).unwrap();
    assert!(!rows.is_empty(), "there are rows of the kind {}", char::from(kind));
    storage.write(Write::State(rows.into_iter().map(|(key, row)| (key, change(&row))).collect())).await.unwrap();
    host.machine().look_mut(|state| state.entities.clear());
}

fn add_one_to_the_last_byte(row: &[u8]) -> Option<Bytes> {
    let (last, rest) = row.split_last()?;
    Some([rest, &[last + 1]].concat().into())
}

async fn assert_tallies(cluster: &Cluster) {
    for (n, consistency) in (1..=TALLIES).flat_map(|n| [(n, Consistency::Local), (n, Consistency::Linearizable)]) {
        let read = cluster.entity::<Tally>(n.to_string()).state(consistency).await.expect("it is read");
        assert_eq!(read.state, n, "{consistency:?} at {}", cluster.name());
    }
}

async fn status(cluster: &Cluster, node: usize, shard: ShardId) -> Option<ReplicaStatus> {
    let id = cluster.on_node(node).status().node;
    cluster.replicas().await.into_iter().find(|replica| replica.shard == shard && Some(replica.node) == id)
}

async fn owner(cluster: &Cluster) -> usize {
    for node in 0..3 {
        if host(cluster, node, GroupId(SHARD.0)).await.is_serving() {
            return node;
        }
    }
    panic!("the shard has an owner");
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_replica_serves_nothing_once_it_is_found_and_is_refilled() {
    type Change = fn(&[u8]) -> Option<Bytes>;
    let damages: [(bool, u8, usize, Change, &str); 4] = [
        (true, b'e', usize::MAX, |_| None, "rows differ"),
        (true, b'e', 1, add_one_to_the_last_byte, "states, lists or indexes differ"),
        (false, b'h', 1, add_one_to_the_last_byte, "rows differ"),
        (false, b'e', 3, |_| Some(Bytes::from_static(b"no record")), "rows differ"),
    ];
    for (at_owner, kind, count, change, reason) in damages {
        let cluster = start().await;
        let node = (owner(&cluster).await + usize::from(!at_owner)) % 3;
        let wrong = host(&cluster, node, GroupId(SHARD.0)).await;
        damage(&wrong, kind, count, change).await;
        let generation = wrong.machine().generation();
        until("it is found", async || wrong.machine().is_barred() || wrong.machine().generation() != generation).await;
        assert_tallies(&cluster.on_node(node)).await;

        until_compared(&cluster).await;
        let refill =
            status(&cluster, node, SHARD).await.and_then(|status| status.last_refill).expect("it was refilled");
        assert!(refill.bar.reason.contains(reason) && refill.old_rows != refill.new_rows, "{refill:?}");
        let refilled = cluster.replicas().await.iter().filter(|replica| replica.last_refill.is_some()).count();
        assert_eq!(refilled, 1, "no sound replica is touched");
        assert_eq!(cluster.on_node(node).take_shards(PATIENCE).await, Ok(vec![SHARD]));
        assert_tallies(&cluster.on_node(node)).await;
        cluster.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn replica_whose_running_hash_differs_is_refilled_under_writes() {
    let cluster = start().await;
    host(&cluster, 1, GroupId(SHARD.0)).await.machine().disturb();
    let busy = cluster.entity::<Tally>("busy");
    let is_refilled = async || {
        // The shard may be changing its owner.
        let _ = busy.ask(1_u64).await;
        status(&cluster, 1, SHARD).await.is_some_and(|status| status.last_refill.is_some())
    };
    until("it is refilled", is_refilled).await;
    until_compared(&cluster).await;
    let refill = status(&cluster, 1, SHARD).await.and_then(|status| status.last_refill).expect("it was refilled");
    assert!(refill.bar.reason.contains("running hash differs"), "{refill:?}");
    assert_tallies(&cluster.on_node(1)).await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_replica_of_the_catalog_is_refilled() {
    let (cluster, catalog) = (start().await, ShardId(GroupId::CATALOG.0));
    // A new cluster serves its shards before the catalog has its first event.
    let wrong = host(&cluster, 2, GroupId::CATALOG).await;
    let events = || wrong.machine().look(|state| state.overlay.scan(b"h", b"i", 1)).expect("it is read");
    until("the catalog has an event", async || !events().is_empty()).await;
    until_compared(&cluster).await;
    damage(&wrong, b'h', 1, |_| None).await;
    until("it is refilled", async || status(&cluster, 2, catalog).await.is_some_and(|it| it.last_refill.is_some()))
        .await;
    until_compared(&cluster).await;
    cluster.shutdown().await;
}

async fn compare_all(cluster: &Cluster) -> Vec<ReplicaStatus> {
    let mut statuses = Vec::new();
    for node in 0..3 {
        let member = cluster.on_node(node).node().roster.member.get().cloned().expect("a member");
        let host = host(cluster, node, GroupId(SHARD.0)).await;
        round(&member, &host).await;
        super::compare(&member, &host).await;
        statuses.push(replica_status(&host));
    }
    statuses
}

#[tokio::test(flavor = "multi_thread")]
async fn round_is_postponed_while_a_node_scans_another_shard() {
    let cluster = start_with(Network::new(), Duration::ZERO).await;
    cluster.entity::<Tally>("1").ask(1_u64).await.expect("acknowledged");
    let member = cluster.on_node(0).node().roster.member.get().cloned().expect("a member");
    let first = host(&cluster, 0, GroupId(SHARD.0)).await;
    let other = ScanTurn::of(&cluster.on_node(2).node().roster.member.get().cloned().expect("a member").router);
    let turn = other.take().await;
    assert_eq!(round(&member, &first).await, Round::Postponed);
    assert!(!Scans::of(&first).is_running() && Scans::of(&first).last().is_none(), "the other replicas wait, too");
    drop(turn);
    let are_compared = async || compare_all(&cluster).await.iter().all(|status| status.compared.is_some());
    until("all replicas are compared", are_compared).await;
    cluster.shutdown().await;
}

/// Three nodes whose replicas all differ. That of node 0 is right.
async fn start_disputed(network: Network) -> Cluster {
    // The test begins each comparison, so that none sees only one of the two changes.
    let cluster = start_with(network, Duration::ZERO).await;
    cluster.entity::<Tally>("1").ask(1_u64).await.expect("acknowledged");
    for (node, change) in [(1, add_one_to_the_last_byte as fn(&[u8]) -> _), (2, |_| None)] {
        let host = host(&cluster, node, GroupId(SHARD.0)).await;
        until("it has the event", async || host.machine().dirty_bytes() > 0).await;
        host.machine().checkpoint().await.expect("it is written");
        damage(&host, b'h', 1, change).await;
    }
    let all_differ = async || compare_all(&cluster).await.iter().all(|status| status.differs_from.len() == 2);
    until("each replica differs from the others", all_differ).await;
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_that_differ_without_a_majority_wait_for_an_operator() {
    let cluster = start_disputed(Network::new()).await;
    assert!(compare_all(&cluster).await.iter().all(|status| status.is_disputed && status.bar.is_none()));
    assert_eq!((cluster.status().violations, cluster.findings().len()), (2, 2));
    assert!(
        cluster
            .backup()
            .await
            .is_err_and(|refusal| matches!(refusal, crate::request::Unavailable::ReplicasDiffer { .. }))
    );
    cluster.entity::<Tally>("other").ask(1_u64).await.expect("writes go on");

    cluster.on_node(1).refill(SHARD).await.expect("the operator names one");
    cluster.on_node(2).refill(SHARD).await.expect("and the other");
    assert_eq!(cluster.refill(ShardId(9)).await, Err(RefillError::NoReplica(ShardId(9))));
    let is_sound = |status: &ReplicaStatus| status.bar.is_none() && status.differs_from.is_empty();
    until("both are refilled", async || compare_all(&cluster).await.iter().all(is_sound)).await;
    let refills: Vec<bool> = compare_all(&cluster).await.iter().map(|status| status.last_refill.is_some()).collect();
    assert_eq!(refills, [false, true, true]);
    assert!(cluster.backup().await.is_ok());
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn disputed_replica_keeps_its_log_until_an_operator_has_chosen() {
    let cluster = start_disputed(Network::new()).await;
    assert!(compare_all(&cluster).await.iter().all(|status| status.is_disputed));
    let right = host(&cluster, 0, GroupId(SHARD.0)).await;
    let (group, end) = (right.group(), right.lag().applied_index);
    let is_checkpointed = async || group.checkpoint().await.is_ok() && group.is_checkpointed(end);
    until("the entries are no longer needed", is_checkpointed).await;
    group.trim_log(Some(end)).await.expect("the replica runs");
    // Raft takes its commands in order, so a purge would come before this write.
    cluster.entity::<Tally>("other").ask(1_u64).await.expect("acknowledged");
    until("the write is applied", async || right.lag().applied_index > end).await;
    assert!(group.purged_index() < Some(end));

    for node in [1, 2] {
        cluster.on_node(node).refill(SHARD).await.expect("the operator names it");
    }
    let has_dropped = async || {
        compare_all(&cluster).await;
        group.trim_log(Some(end)).await.is_ok() && group.purged_index() >= Some(end)
    };
    until("the log drops the entries", has_dropped).await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_replica_is_not_barred_by_an_operator() {
    let cluster = Cluster::in_memory(1).start().await.expect("it starts");
    assert_eq!(cluster.refill(SHARD).await, Err(RefillError::NoSource(SHARD)));
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn last_replica_with_an_acknowledged_write_is_not_barred_by_an_operator() {
    let network = Network::new();
    let cluster = start_disputed(network.clone()).await;
    network.isolate("node-1");
    // The first write may still reach the cut-off replica later, but not all three.
    for key in ["first", "second", "third"] {
        let write = async || cluster.on_node(1).entity::<Tally>("other").ask_once(key, 1_u64).await.is_ok();
        until("the other two acknowledge a write", write).await;
    }
    let hosts = [host(&cluster, 1, GroupId(SHARD.0)).await, host(&cluster, 2, GroupId(SHARD.0)).await];
    let end = hosts[0].lag().applied_index.max(hosts[1].lag().applied_index);
    for group in hosts.iter().map(|host| host.group()) {
        let has_dropped = async || {
            group.checkpoint().await.and(group.purge(end).await).expect("the replica runs");
            group.purged_index() >= Some(end)
        };
        until("the log has dropped the writes", has_dropped).await;
    }
    cluster.on_node(1).refill(SHARD).await.expect("the third replica has the writes");
    network.heal_all();
    let refill = async || cluster.on_node(2).refill(SHARD).await;
    until("the first replica answers", async || refill().await != Err(RefillError::NoSource(SHARD))).await;
    assert_eq!(refill().await, Err(RefillError::SourceIsBehind(SHARD)));
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn move_to_more_shards_is_cancelled_if_it_has_copied_a_wrong_owner() {
    // No regular comparison comes in time.
    let cluster = start_with(Network::new(), Duration::from_secs(3600)).await;
    for n in 1..=TALLIES {
        cluster.entity::<Tally>(n.to_string()).ask(n).await.expect("acknowledged");
    }
    let wrong = host(&cluster, owner(&cluster).await, GroupId(SHARD.0)).await;
    wrong.machine().checkpoint().await.expect("it is written");
    damage(&wrong, b'e', 1, add_one_to_the_last_byte).await;
    until("the move begins", async || cluster.grow(2).await.is_ok()).await;
    until("the move ends", async || cluster.growth().await.is_ok_and(|growth| growth.moving.is_none())).await;
    let growth = cluster.growth().await.expect("the catalog answers");
    assert!(growth.cancelled.as_ref().is_some_and(|why| why.contains("was wrong")), "{growth:?}");
    assert_eq!(growth.shards, 1);
    assert_tallies(&cluster).await;
    cluster.shutdown().await;
}
