//! Keeps replicas on the nodes that the catalog names. Each node opens and closes its own replicas, and the leader of
//! a group changes its voters.
//!
//! ```text
//! catalog: wanted on a b d, moving c
//!   d opens an empty replica ─▶ the leader adds it, Raft fills it, d votes instead of c ─▶ leader: settled
//!   catalog: nothing moving ─▶ c closes its replica
//! ```

pub mod auditor;
pub mod failover;
pub mod lag;
pub mod leadership;
pub mod placements;

use super::{
    events::{self, Feed},
    every_second::every_second,
    lifecycle::Lifecycle,
};
use crate::{
    backup::pins::Cuts,
    catalog::{Layouts, Placement, View},
    clock::ClusterClock,
    config::Config,
    owner::{Setup, ShardHost, jobs::queues::Queues},
    probe::{self, Point},
    replica::{Registry, ShardMachine},
    replication::{Group, Machine, founding::store_voters, quiet::Quiet, tidy_closed},
    routing::InCluster,
    services::Services,
    shard,
};
use parking_lot::RwLock;
use quorate_entity::GroupId;
use quorate_net::transport::{LinkView, is_up};
use quorate_storage::Storage;
use std::{collections::HashMap, sync::Arc, time::Duration};
use tokio::sync::{Mutex, watch};

/// Maximum time that the preferred owner of a new group waits for links to its replicas. With links, the first election
/// finds its voters and no second one is necessary.
const LINK_WAIT_MAX: Duration = Duration::from_secs(1);
/// Time after which the other replicas of a new group stand for election, if its preferred owner has not won.
const FIRST_ELECTION_TIMEOUT: Duration = Duration::from_secs(3);

/// The open replicas of a node, and the resources that they share.
pub struct Replicas {
    groups: RwLock<HashMap<GroupId, Arc<Group>>>,
    /// Locked while replicas are opened or closed, and while a purge relies on that they are not.
    pub fitting: Arc<Mutex<()>>,
    queues: Queues,
    quiet: Quiet,
    config: Arc<Config>,
    registry: Arc<Registry>,
    services: Services,
    storage: Arc<dyn Storage>,
    clock: ClusterClock,
    feed: Arc<Feed>,
    lifecycle: Arc<Lifecycle>,
}

impl Replicas {
    pub fn new(
        config: Arc<Config>,
        (registry, services): (Arc<Registry>, Services),
        storage: Arc<dyn Storage>,
        clock: ClusterClock,
        feed: Arc<Feed>,
        lifecycle: Arc<Lifecycle>,
    ) -> Self {
        Self {
            queues: Queues::new(registry.clone(), config.shard.tasks_in_flight),
            quiet: Quiet::for_node(),
            groups: RwLock::default(),
            fitting: Arc::default(),
            config,
            registry,
            services,
            storage,
            clock,
            feed,
            lifecycle,
        }
    }

    pub fn group(&self, group: GroupId) -> Option<Arc<Group>> {
        self.groups.read().get(&group).cloned()
    }

    /// Opens the replicas that belong on this node, closes those that no group depends on any more, and opens refilled ones again.
    pub async fn fit(self: &Arc<Self>, member: &InCluster, view: &View) -> Result<(), String> {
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
        let (options, log_options) = self.config.replica_options(shards);
        let machine = self.open_machine(id, options.entities_cached)?;
        machine.keep_receipts(self.config.shard.receipts_kept);
        let founding = view.founding(id).filter(|founding| founding.is_on(member.node));
        let is_new = match founding {
            Some(founding) => store_voters(&self.storage, id, &machine, &founding.replicas)
                .await
                .map_err(|error| format!("group {} cannot be created: {error}", id.0))?,
            None => false,
        };
        let peers = member.peers.clone();
        let replica = Arc::new(machine.clone());
        let (storage, alive) = (self.storage.clone(), self.lifecycle.task_token());
        let group = self.quiet.run(Group::open(id, member.node, &log_options, peers, storage, replica, alive)).await?;
        let group = Arc::new(group);
        self.groups.write().insert(id, group.clone());
        let options = Arc::new(options);
        let setup = Setup {
            group: group.clone(),
            machine,
            backlog_bytes_max: self.config.backlog_bytes_max(shards, &options),
            options,
            clock: self.clock.clone(),
            queues: self.queues.clone(),
            threads: self.lifecycle.threads.clone(),
            spawner: self.lifecycle.spawner(),
        };
        shard::start_replica(member, setup, self.services.clone());
        if let Some(founding) = founding.filter(|_| is_new) {
            self.lifecycle.spawn(elect_first_leader(group.clone(), founding.clone(), member.watch_links()));
        }
        if id != GroupId::CATALOG {
            self.lifecycle.spawn(events::follow_leader(self.feed.clone(), member.clone(), group.clone()));
        }
        self.lifecycle.spawn(self.clone().follow_group(group));
        Ok(())
    }

    /// Watches a replica. If it stops permanently, the node fails, too, because all replicas share one journal.
    async fn follow_group(self: Arc<Self>, group: Arc<Group>) {
        let why = group.stopped().await;
        // A replica that was closed on purpose is not in the list.
        let is_open = self.group(group.id()).is_some_and(|open| Arc::ptr_eq(&open, &group));
        if is_open && !self.lifecycle.has_stopped_tasks() {
            self.lifecycle.fail(format!("the replica of group {} stopped: {why}", group.id().0));
        }
    }

    fn open_machine(&self, id: GroupId, entities_cached: usize) -> Result<ShardMachine, String> {
        let (storage, registry) = (self.storage.clone(), self.registry.clone());
        ShardMachine::open_or_bar(id, storage, registry, entities_cached).map_err(|e| e.to_string())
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
            self.feed.replica_closed(id.shard());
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

/// Drops cached entities beyond the limit every second. Checkpoints do so, too, but reads lead to no checkpoint.
pub async fn limit_entity_caches(member: InCluster) {
    let InCluster { router, config, .. } = &member;
    let shards = || shards_in_memory(router.shards(), &router.layouts().borrow());
    if let Some(problem) = config.memory_problem(shards()) {
        tracing::warn!(%problem, "this node may use more memory than `node.memory_max`");
    }
    let mut tick = every_second();
    loop {
        tick.tick().await;
        let limit = config.replica_options(shards()).0.entities_cached;
        for host in router.hosts() {
            host.machine().look_mut(|state| state.shrink_cache(limit));
        }
    }
}

/// The number of shards that share `node.memory_max`. During a resharding, a node may have replicas of both layouts.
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
            let _ = tokio::time::timeout(LINK_WAIT_MAX, links.wait_for(all_up)).await;
        } else {
            tokio::time::sleep(FIRST_ELECTION_TIMEOUT).await;
        }
    };
    group.elect_after(turn).await;
}

#[cfg(test)]
mod tests;
