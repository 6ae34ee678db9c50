//! Changes the voters of the groups that this node leads to those that the catalog names.

use crate::{
    catalog::{Command, Placement, View},
    hosted,
    node::every_second::every,
    owner::ShardHost,
    replication::Group,
    request::Consistency,
    routing::InCluster,
};
use quorate_net::transport::is_up;
use rand::seq::SliceRandom;
use std::time::Duration;

const TICK: Duration = Duration::from_millis(500);
/// Time limit for a change of voters. After it the change is reconsidered, because its quorum may be gone.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);

/// Moves the groups that this node leads to the replicas that the catalog names, one group after the other. A new
/// replica is filled first. Then it becomes a voter in place of the old one.
pub async fn follow(member: InCluster) {
    let mut tick = every(TICK);
    loop {
        tick.tick().await;
        let view = member.view.get();
        for host in member.router.hosts().into_iter().filter(|host| host.is_serving()) {
            if !is_placed(host.group(), &view) {
                step(&member, &host).await;
            }
        }
    }
}

fn is_placed(group: &Group, view: &View) -> bool {
    let is_settled = |wanted: &Placement| wanted.is_on(group.me()) && group.is_settled_on(&wanted.replicas);
    view.placement(group.id()).is_none_or(is_settled) && !view.moving.contains_key(&group.id())
}

/// Takes one step for one group. It reads the catalog first instead of using this node's last view: voters that
/// another leader has reported as settled must not be changed back to an older placement. The step is taken only in
/// the term in which the catalog was read.
async fn step(member: &InCluster, host: &ShardHost) {
    let group = host.group();
    let (id, term) = (group.id().0, host.leadership().term);
    let Some(view) = member.read_catalog(Consistency::Linearizable).await else { return };
    let Some(wanted) = view.placement(group.id()) else { return };
    // A leader does not remove itself. It stays until another replica can take over, and that one continues.
    let mut replicas = wanted.replicas.clone();
    if !wanted.is_on(group.me()) {
        replicas.push(group.me());
    }
    let links = member.links();
    let is_there = |replica| replica == group.me() || is_up(&links, replica);
    match tokio::time::timeout(STEP_TIMEOUT, group.change_replicas(&replicas, term, is_there)).await {
        Ok(Ok(None)) if !group.is_settled_on(&replicas) => {}
        Ok(Ok(None)) if !wanted.is_on(group.me()) => hand_over(member, host, wanted).await,
        // A member that leaves loses its links when its groups have settled, so its actors must finish first.
        Ok(Ok(None)) if hosted::awaits_actors(&member.router, host) => {}
        Ok(Ok(None)) if view.moving.contains_key(&group.id()) => {
            // Only a node that still leads knows that no other node has changed the voters since.
            if group.read_barrier().await.is_ok() && host.leadership().term == term {
                report(member, wanted).await;
            }
        }
        Ok(Ok(None)) => {}
        Ok(Ok(Some(change))) => {
            let name = |node| view.members.iter().find(|member| member.node == node).map(|member| member.name.clone());
            tracing::info!(group = id, "{}", change.describe(|node| name(node).unwrap_or_else(|| node.to_string())));
        }
        // The next owner goes on.
        Ok(Err(_)) if !host.leadership().is_me => {}
        Ok(Err(error)) => tracing::warn!(group = id, error, "the group's replicas cannot be changed yet"),
        Err(_) => tracing::warn!(group = id, "a change of the group's replicas is not committed yet"),
    }
}

async fn report(member: &InCluster, settled: &Placement) {
    let (group, epoch) = (settled.group, settled.epoch);
    if let Err(error) = member.ask_catalog(&Command::Settled { group, epoch }).await {
        tracing::warn!(group = group.0, error, "the catalog cannot be told that the group has settled");
    }
}

/// Hands the group to its preferred owner, or to a random replica: one that does not take over must not be asked
/// first forever.
async fn hand_over(member: &InCluster, host: &ShardHost, wanted: &Placement) {
    let links = member.links();
    let mut others = wanted.replicas.clone();
    others.shuffle(&mut rand::rng());
    let preferred = rand::random::<bool>().then_some(wanted.preferred);
    for replica in preferred.iter().chain(&others).filter(|replica| is_up(&links, **replica)) {
        if host.hand_over(*replica).await {
            return;
        }
    }
}
