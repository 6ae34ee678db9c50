//! The machines of a simulated cluster. Each runs the product's code on in-memory links, gossip and disks, whenever it
//! has a member's role and has power.

use crate::{
    alarms::Alarm,
    conditions::Condition,
    deploys::{CORRECTED, Deploys},
    desks::Desks,
    disk::{Disk, Speeds, Store},
    gateway::Gateway,
    index::Index,
    requests::Requests,
    rollouts,
    settings::Settings,
    singleton::Singleton,
    violation,
};
use axum::Router;
use parking_lot::{Mutex, MutexGuard};
use quorate::{
    Builder, Cluster, Config,
    cluster::{Clock, ClockHand},
    entity::NodeId,
};
use quorate_net::{membership, transport};
use quorate_runtime::cluster::{Environment, Phase};
use std::{sync::Arc, time::Duration};
use tokio::time::Instant;
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// Interval at which [`until`] looks at its condition.
const POLL: Duration = Duration::from_millis(250);
/// A part of the error with which a node refuses its build.
const REFUSAL: &str = "this build would misread stored data";

pub struct World {
    pub settings: Settings,
    pub network: transport::memory::Network,
    pub gossip: membership::memory::Network,
    pub requests: Arc<Requests>,
    pub gateway: Gateway,
    pub conditions: Mutex<Vec<Condition>>,
    pub deploys: Arc<Deploys>,
    pub singleton: Singleton,
    /// Only planned worlds use them.
    pub desks: Desks,
    /// Only some worlds have it, because it doubles their reads of the feed.
    pub index: Option<Index>,
    slots: Vec<Mutex<Slot>>,
    this: std::sync::Weak<Self>,
}

/// The purpose of a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// It is switched off, and its disk is empty.
    Spare,
    Founder,
    /// It joins the cluster with an empty disk.
    Joiner,
    /// It takes the place of the member with its name.
    Replacement,
    /// It is being removed, so the cluster may refuse it.
    Leaver,
}

struct Slot {
    role: Role,
    /// The build of the app that it starts.
    build: u16,
    /// The error with which its node has refused that build, in a rollout.
    refusal: Option<String>,
    disk: Disk,
    /// The last time at which its state store was not at its usual speed.
    slow_at: Option<Instant>,
    is_slow: bool,
    clock: Clock,
    hand: ClockHand,
    has_power: bool,
    /// Exists from the start of its process, and is cancelled at its end.
    process: Option<CancellationToken>,
    up: Option<Up>,
}

/// A running node.
#[derive(Clone)]
pub struct Up {
    pub cluster: Cluster,
    pub router: Router,
    pub build: u16,
    /// Cancelled when the node crashes, so that pending requests stop waiting.
    pub gone: CancellationToken,
    /// The requests in progress. It is closed when the node takes no more.
    pub requests: TaskTracker,
}

impl Up {
    /// True if a load balancer would send requests to the node.
    pub fn is_in_balancer(&self) -> bool {
        !self.requests.is_closed() && *self.cluster.phase().borrow() == Phase::Ready
    }
}

impl World {
    /// Starts the founders. There is one more machine, for a node that joins later.
    pub fn start(settings: Settings, seed: u64) -> Arc<Self> {
        Self::with(settings, seed, Gateway::new(seed))
    }

    /// Starts a cluster of one node that shares only the card gateway and the settings with this one. In every third
    /// world, it has one more shard than this one had at first.
    pub fn beside(&self, seed: u64) -> Arc<Self> {
        let mut settings = Settings { founders: 1, ..self.settings.clone() };
        settings.config.cluster.shards += u16::from(seed.is_multiple_of(3));
        Self::with(settings, seed, self.gateway.clone())
    }

    fn with(settings: Settings, seed: u64, gateway: Gateway) -> Arc<Self> {
        let has_short_journal = settings.has_short_journal;
        let build = if settings.is_rollout { rollouts::OLD } else { CORRECTED };
        let slot = |i: usize| {
            let (clock, hand) = Clock::movable();
            let disk = Disk::new(seed.wrapping_mul(31).wrapping_add(i as u64), has_short_journal);
            let (slow_at, process, up) = (None, None, None);
            Mutex::new(Slot {
                role: Role::Spare,
                build,
                refusal: None,
                disk,
                slow_at,
                is_slow: false,
                clock,
                hand,
                has_power: true,
                process,
                up,
            })
        };
        let (network, requests) = (transport::memory::Network::with(Default::default(), seed), Requests::new(seed));
        let wrapper = requests.clone();
        crate::upgrades::begin(&network, settings.founders, seed);
        network.intercept(move |address, handler| wrapper.wrap(address, handler));
        let world = Arc::new_cyclic(|this| Self {
            slots: (0..=settings.founders).map(slot).collect(),
            settings,
            network,
            gossip: membership::memory::Network::new(seed),
            requests,
            gateway,
            conditions: Mutex::default(),
            deploys: Arc::default(),
            singleton: Singleton::default(),
            desks: Desks::default(),
            index: (seed % 4 == 1).then(Index::default),
            this: this.clone(),
        });
        (0..world.settings.founders).for_each(|i| world.set_role(i, Role::Founder));
        world
    }

    /// The number of machines.
    pub fn size(&self) -> usize {
        self.slots.len()
    }

    /// The machines that are not spare.
    pub fn members(&self) -> Vec<usize> {
        (0..self.size()).filter(|i| self.slot(*i).role != Role::Spare).collect()
    }

    pub fn node(&self, i: usize) -> Option<Up> {
        self.slot(i).up.clone()
    }

    /// The running nodes.
    pub fn nodes(&self) -> Vec<Up> {
        (0..self.size()).filter_map(|i| self.node(i)).collect()
    }

    /// The highest number of shards that a running node knows.
    pub fn shards(&self) -> u16 {
        let known = self.nodes().into_iter().map(|up| up.cluster.shards().len() as u16);
        known.fold(self.settings.config.cluster.shards, u16::max)
    }

    /// The machine on which a node runs now.
    pub fn slot_of(&self, node: NodeId) -> Option<usize> {
        let is_node = |up: Up| up.cluster.members().iter().any(|member| member.is_self && member.node == node);
        (0..self.size()).find(|i| self.node(*i).is_some_and(is_node))
    }

    pub fn store(&self, i: usize) -> Arc<Store> {
        self.slot(i).disk.store()
    }

    /// True if the state store of a machine has had its usual speed for this time.
    pub fn was_fast_for(&self, i: usize, time: Duration) -> bool {
        let slot = self.slot(i);
        !slot.is_slow && slot.slow_at.is_none_or(|at| at.elapsed() >= time)
    }

    /// True if the members are settled, and no resharding is under way.
    pub fn is_settled(&self) -> bool {
        self.are_members_settled() && !self.is_growing()
    }

    pub fn is_growing(&self) -> bool {
        self.nodes().iter().any(|up| up.cluster.growing_to().is_some())
    }

    /// True if all members are ready and know each other, and every shard that serves is on the nodes that it should be
    /// on. Like an operator, this leaves the new shards of a resharding to the nodes' readiness.
    pub fn are_members_settled(&self) -> bool {
        let (members, nodes, shards) = (self.members().len(), self.nodes(), usize::from(self.shards()));
        let is_settled = |Up { cluster, .. }: &Up| {
            let (known, me) = (cluster.members(), cluster.status().node);
            let is_placed = cluster.shards().into_iter().all(|mut shard| {
                shard.replicas.sort_unstable();
                let is_here = me.is_some_and(|me| shard.replicas.contains(&me));
                if is_here {
                    shard.voters == shard.replicas && shard.owner.is_some()
                } else {
                    shard.applied_index.is_none()
                }
            });
            let are_there = known.len() == members && known.iter().all(|one| one.linked && !one.leaving && !one.away);
            let has_last_shards = cluster.shards().len() == shards;
            *cluster.phase().borrow() == Phase::Ready && are_there && is_placed && has_last_shards
        };
        nodes.len() == members && nodes.iter().all(is_settled)
    }

    /// Gives a machine another purpose. A spare machine and a replacement lose their disks.
    pub fn set_role(&self, i: usize, role: Role) {
        tracing::info!(node = i, ?role);
        let mut slot = self.slot(i);
        slot.role = role;
        if matches!(role, Role::Spare | Role::Replacement) {
            self.crash(i, &mut slot);
            slot.disk.wipe();
        }
        self.start_if_wanted(i, &mut slot);
    }

    pub fn build(&self, i: usize) -> u16 {
        self.slot(i).build
    }

    pub fn refusal(&self, i: usize) -> Option<String> {
        self.slot(i).refusal.clone()
    }

    /// Kills the node on a machine, and starts it with this build of the app.
    pub fn deploy(&self, i: usize, build: u16) {
        tracing::info!(node = i, build, "a deploy");
        let mut slot = self.slot(i);
        (slot.build, slot.refusal) = (build, None);
        self.crash(i, &mut slot);
        self.start_if_wanted(i, &mut slot);
    }

    /// Takes a node out of the load balancer, and waits for its requests.
    pub async fn drain(&self, i: usize) {
        let up = self.node(i).expect("the node runs");
        up.requests.close();
        up.requests.wait().await;
    }

    /// Stops a node as SIGTERM does without `http.drain_delay`, and starts it again.
    pub async fn restart_in_order(&self, i: usize) {
        let up = self.node(i).expect("the node runs");
        up.cluster.begin_draining();
        self.drain(i).await;
        up.cluster.shutdown().await;
        self.deploy(i, up.build);
    }

    /// Sets the conditions of a machine.
    pub fn set_machine(&self, i: usize, speeds: Speeds, clock_off_ms: i64, is_down: bool) {
        let mut slot = self.slot(i);
        slot.disk.set_speeds(speeds);
        if std::mem::replace(&mut slot.is_slow, speeds != Speeds::USUAL) {
            slot.slow_at = Some(Instant::now());
        }
        slot.hand.set_offset_ms(clock_off_ms);
        slot.has_power = !is_down;
        match is_down {
            true => self.crash(i, &mut slot),
            false => self.start_if_wanted(i, &mut slot),
        }
    }

    /// Simulates a power failure: the node loses unflushed writes and sends no more messages.
    fn crash(&self, i: usize, slot: &mut Slot) {
        let Some(process) = slot.process.take() else { return };
        tracing::info!(node = i, "down");
        process.cancel();
        self.network.crash(&address(i));
        self.gossip.crash(&address(i));
        slot.disk.cut_power();
        if let Some(up) = slot.up.take() {
            // The node can no longer reach its peers or its disk. The shutdown only frees its resources.
            tokio::spawn(async move { up.cluster.shutdown().await });
        }
    }

    fn start_if_wanted(&self, i: usize, slot: &mut Slot) {
        let is_wanted = slot.has_power && slot.role != Role::Spare && slot.process.is_none();
        let Some(world) = self.this.upgrade().filter(|_| is_wanted) else { return };
        let process = slot.process.insert(CancellationToken::new()).clone();
        tokio::spawn(async move {
            tokio::select! {
                biased;
                () = process.cancelled() => {}
                why = world.run(i, process.clone()) => if world.settings.is_rollout && why.contains(REFUSAL) {
                    world.slot(i).refusal = Some(why);
                } else if world.slot(i).role != Role::Leaver {
                    violation(format!("NODE ENDED: {}: {why}", name(i)));
                },
            }
        });
    }

    /// Runs a node on what its disk holds, until it fails. Returns the reason.
    async fn run(&self, i: usize, gone: CancellationToken) -> String {
        let (storage, clock, config, build) = {
            let slot = self.slot(i);
            (slot.disk.store(), slot.clock.clone(), self.config(i, slot.role), slot.build)
        };
        let (network, gossip) = (self.network.clone(), Some(self.gossip.clone()));
        let builder = Cluster::simulated(config, Environment { storage, network, gossip });
        let builder = if i == 0 { builder.owner_priority(self.settings.first_priority) } else { builder };
        let builder = self.register(builder.clock(clock), i, build, gone.clone());
        let cluster = match builder.start().await {
            Ok(cluster) => cluster,
            Err(error) => return error.to_string(),
        };
        let router = cluster.node_router(&quorate::http::Options::default());
        tracing::info!(node = i, "up");
        self.slot(i).up = Some(Up { cluster: cluster.clone(), router, build, gone, requests: TaskTracker::new() });
        cluster.failed().await
    }

    /// Adds the apps to a node.
    fn register(&self, builder: Builder, i: usize, build: u16, gone: CancellationToken) -> Builder {
        if self.settings.is_rollout {
            return rollouts::register(builder, build);
        }
        let builder = builder.app(quorate::shop::Shop::new().gateway(self.gateway.clone()));
        let builder = builder
            .app(quorate::work::Work::new())
            .entity::<crate::tell_order::Notebook>()
            .entity::<crate::damage::Canary>();
        let builder = crate::asks::register(builder);
        let mut builder = self.singleton.register(builder.entity::<Alarm>(), gone);
        if self.settings.is_planned {
            builder = self.desks.register(builder);
        }
        if let Some(index) = &self.index {
            builder = index.register(builder);
        }
        self.deploys.register(builder, i, build)
    }

    fn config(&self, i: usize, role: Role) -> Config {
        let mut config = self.settings.config.clone();
        let seeds = if role == Role::Founder { self.settings.founders } else { self.size() };
        config.node.name = name(i);
        config.node.listen = address(i);
        config.node.http = String::new();
        config.node.seeds = (0..seeds).map(address).collect();
        config.node.replace = role == Role::Replacement;
        config
    }

    fn slot(&self, i: usize) -> MutexGuard<'_, Slot> {
        self.slots[i].lock()
    }
}

/// The name of the node on machine `i`.
pub fn name(i: usize) -> String {
    format!("node-{}", i + 1)
}

/// The address of node `i` for links and gossip.
pub fn address(i: usize) -> String {
    format!("{}:7101", name(i))
}

/// Waits until a condition holds. Returns `false` if it does not hold in time.
pub async fn until(time: Duration, mut holds: impl FnMut() -> bool) -> bool {
    let deadline = Instant::now() + time;
    while !holds() {
        if Instant::now() >= deadline {
            return false;
        }
        tokio::time::sleep(POLL).await;
    }
    true
}
