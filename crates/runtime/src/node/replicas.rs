//! Keeps replicas on the nodes that the catalog names. Each node opens and closes its own replicas, and the leader of
//! a group changes its voters.
//!
//! ```text
//! catalog: wanted on a b d, moving c
//!   d opens an empty replica ─▶ the leader adds it, Raft fills it, d votes instead of c ─▶ leader: settled
//!   catalog: nothing moving ─▶ c closes its replica
//! ```

use super::{Node, events, every_second::every_second};
use crate::{
    backup::pins::Cuts,
    catalog::{Command, Layouts, Placement, View},
    hosted,
    owner::{Setup, ShardHost},
    probe::{self, Point},
    replica::ShardMachine,
    replication::{Group, Machine, founding::store_voters, tidy_closed},
    request::Consistency,
    routing::InCluster,
    shard,
};
use quorate_entity::GroupId;
use quorate_net::transport::{LinkView, is_up};
use rand::seq::SliceRandom;
use std::{sync::Arc, time::Duration};
use tokio::{sync::watch, time::MissedTickBehavior};

const TICK: Duration = Duration::from_millis(500);
/// Time limit for a change of voters. After it the change is reconsidered, because its quorum may be gone.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum time that the preferred owner of a new group waits for links to its replicas. With links, the first election
/// finds its voters and no second one is necessary.
const LINK_PATIENCE: Duration = Duration::from_secs(1);
/// Time after which the other replicas of a new group stand for election, if its preferred owner has not won.
const FIRST_ELECTION_PATIENCE: Duration = Duration::from_secs(3);

impl Node {
    /// Opens the replicas that belong on this node, closes those that no group depends on any more, and opens refilled ones again.
    pub(super) async fn fit_replicas(self: &Arc<Self>, member: &InCluster, view: &View) -> Result<(), String> {
        let _fitting = self.fitting.lock().await;
        for group in view.groups() {
            match (view.may_hold(member.node, group), member.router.host(group)) {
                (true, None) => self.open_replica(member, group, view).await?,
                // A backup from before the switch can still be read to its end.
                (false, Some(host)) if view.later.layouts.has_retired(group) && Cuts::of(&host).is_read() => {}
                (false, Some(host)) => self.close_replica(member, &host).await?,
                (false, None) => self.tidy_closed(group).await?,
                (true, Some(host)) if host.machine().standing(|standing| standing.needs_reopening) => {
                    self.close_replica(member, &host).await?;
                    self.open_replica(member, group, view).await?;
                }
                (true, Some(host)) => check_refillable(&host, view)?,
            }
        }
        Ok(())
    }

    async fn open_replica(self: &Arc<Self>, member: &InCluster, id: GroupId, view: &View) -> Result<(), String> {
        let shards = shards_in_memory(view.shards, &view.later.layouts);
        let (options, log_options) = self.config().replica_options(shards);
        let machine = self.open_machine(id, options.entities_cached)?;
        machine.keep_receipts(self.config().shard.receipts_kept);
        let founding = view.founding(id).filter(|founding| founding.is_on(member.node));
        let is_new = match founding {
            Some(founding) => store_voters(&self.storage, id, &machine, &founding.replicas)
                .await
                .map_err(|error| format!("group {} cannot be created: {error}", id.0))?,
            None => false,
        };
        let peers = member.peers.clone();
        let replica = Arc::new(machine.clone());
        let (storage, alive) = (self.storage.clone(), self.tasks.token());
        let group = self.quiet.run(Group::open(id, member.node, &log_options, peers, storage, replica, alive)).await?;
        let group = Arc::new(group);
        self.groups.write().insert(id, group.clone());
        let options = Arc::new(options);
        let setup = Setup {
            group: group.clone(),
            machine,
            others: Arc::new(member.router.clone()),
            backlog_bytes_max: self.config().backlog_bytes_max(shards, &options),
            options,
            clock: self.clock.clone(),
            queues: self.queues.clone(),
            threads: self.threads.clone(),
            spawner: self.spawner(),
            start: shard::session_tasks(member.router.clone(), self.services.clone()),
        };
        shard::start_replica(member, setup);
        if let Some(founding) = founding.filter(|_| is_new) {
            self.spawn(elect_first_leader(group.clone(), founding.clone(), self.transport.links()));
        }
        if id != GroupId::CATALOG {
            self.spawn(events::follow_leader(self.feed.clone(), member.clone(), group.clone()));
        }
        self.spawn(self.clone().follow_group(group));
        Ok(())
    }

    fn open_machine(&self, id: GroupId, entities_cached: usize) -> Result<ShardMachine, String> {
        let (storage, registry) = (self.storage.clone(), self.registry.clone());
        ShardMachine::open_or_bar(id, storage, registry, entities_cached).map_err(|e| e.to_string())
    }

    /// Drops cached entities beyond the limit every second. Checkpoints do so, too, but reads lead to no checkpoint.
    pub(super) async fn limit_entity_caches(self: Arc<Self>) {
        let Some(InCluster { router, .. }) = self.member.get() else { return };
        let shards = || shards_in_memory(router.shards(), &router.layouts().borrow());
        if let Some(problem) = self.config().memory_problem(shards()) {
            tracing::warn!(%problem, "this node may use more memory than `node.memory_max`");
        }
        let mut tick = every_second();
        loop {
            tick.tick().await;
            let limit = self.config().replica_options(shards()).0.entities_cached;
            for host in router.hosts() {
                host.machine().look_mut(|state| state.shrink_cache(limit));
            }
        }
    }

    /// Closes a replica. Its data stays on disk until the next purge, so that it can continue if the group returns to this node.
    async fn close_replica(&self, member: &InCluster, host: &ShardHost) -> Result<(), String> {
        let id = host.group().id();
        probe::reached(Point::ClosesReplica, member.node);
        member.router.remove_host(id);
        self.groups.write().remove(&id);
        host.stop().await;
        host.group().released().await;
        // The checkpoint of a retired shard only frees the journal sooner, and must not use up the reserve.
        let is_retired = member.router.layouts().borrow().has_retired(id);
        if !(is_retired && self.storage.space().is_low()) {
            host.machine().checkpoint().await.map_err(|e| e.to_string())?;
        }
        // A new shard with the same number may be here.
        if id == GroupId::CATALOG || member.router.host(member.router.layout().group(id.shard())).is_none() {
            self.feed().replica_closed(id.shard());
        }
        tracing::info!(group = id.0, "this node has closed its replica of the group");
        Ok(())
    }

    /// Frees the part of the journal that a closed replica keeps in use.
    async fn tidy_closed(&self, id: GroupId) -> Result<(), String> {
        if self.storage.outdated(id).is_none() {
            return Ok(());
        }
        let durable = self.open_machine(id, 0)?.applied();
        tidy_closed(&self.storage, id, &durable).await
    }
}

/// The number of shards that share `node.memory_max`. During a move, a node may have replicas of both layouts.
fn shards_in_memory(serving: u16, layouts: &Layouts) -> u16 {
    serving + layouts.next.map_or(0, |next| next.to.shards)
}

/// Fails for a barred replica that is the only one of its group.
fn check_refillable(host: &ShardHost, view: &View) -> Result<(), String> {
    match host.machine().standing(|standing| standing.stored.bar.clone()) {
        Some(bar) if view.replication_factor == 1 || view.members.len() == 1 => Err(format!(
            "the replica of group {} is wrong, and no other one can refill it: {}; restore a backup",
            host.group().id().0,
            bar.reason
        )),
        _ => Ok(()),
    }
}

/// Starts the first election of a group. The preferred owner does this at once, the other replicas only if it does not.
async fn elect_first_leader(group: Arc<Group>, founding: Placement, mut links: watch::Receiver<LinkView>) {
    let turn = async {
        if founding.preferred == group.me() {
            let others = || founding.replicas.iter().filter(|replica| **replica != group.me());
            let all_up = |links: &LinkView| others().all(|replica| is_up(links, *replica));
            // Without the links, the election is repeated until there is a majority.
            let _ = tokio::time::timeout(LINK_PATIENCE, links.wait_for(all_up)).await;
        } else {
            tokio::time::sleep(FIRST_ELECTION_PATIENCE).await;
        }
    };
    group.elect_after(turn).await;
}

/// Moves the groups that this node leads to the replicas that the catalog names, one group after the other. A new
/// replica is filled first. Then it becomes a voter in place of the old one.
pub(super) async fn follow_placements(member: InCluster) {
    let mut tick = tokio::time::interval(TICK);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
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

#[cfg(test)]
mod tests;
