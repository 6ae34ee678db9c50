//! One node: connects its parts, joins its cluster, and stops the parts in order.
//!
//! ```text
//! start: storage ─▶ links (introductions) ─▶ [bootstrap or rejoin] ─▶ groups ─▶ gossip ─▶ ready
//! stop:  draining ─▶ services finish ─▶ hand leadership over ─▶ actors finish ─▶ leave gossip ─▶ groups ─▶ links ─▶ storage
//! ```
//!
//! The methods of [`Node`] change its phase and its membership. Every other background loop gets only the parts that it
//! needs.

mod addresses;
pub mod audit;
mod blocked_gossip;
mod builds;
mod clocks;
mod closable_storage;
mod common_protocol;
mod deploy;
mod disk;
mod distance;
mod down_members;
pub mod events;
mod every_second;
mod failover;
pub mod faults;
mod health;
mod lag;
pub mod last_work;
mod leadership;
mod lifetime;
mod peer_requests;
mod processes;
mod purge;
mod readiness;
mod replicas;
mod restart;
mod roster;
mod settings;
mod status;
mod tokens;
pub mod types;

use self::{
    addresses::Addresses,
    blocked_gossip::BlockedGossip,
    clocks::Comparison,
    closable_storage::ClosableStorage,
    events::{Fault, Feed},
    faults::FaultSwitch,
    health::Health,
    peer_requests::PeerRequestHandler,
    purge::Purger,
    restart::UsedDirectory,
    types::Phase,
};
use crate::{
    admission::Door,
    catalog::{
        Callers, Catalog, Identity, KnownTokens, Rejection, Start, View,
        bootstrap::{Bootstrap, Hello, LISTEN_BEFORE_FOUNDING, Opinions},
        load_instance,
    },
    clock::{Clock, ClusterClock},
    comparison,
    config::Config,
    hosted,
    owner::{FINISH_MAX, ShardHost, Threads, jobs::queues::Queues},
    replica::Registry,
    replication::{Group, PeerClient, heartbeats, quiet::Quiet},
    request::Unavailable,
    resharding,
    routing::{InCluster, KnownView, Router, Routes},
    services::Services,
    shard,
};
use futures::future::{BoxFuture, join_all};
use parking_lot::{Mutex, RwLock};
use quorate_entity::{ClusterId, Entity, GroupId, InstanceId, NodeId, ShardId};
use quorate_net::{
    membership::Membership,
    transport::{Handler, LinkView, Transport},
};
use quorate_storage::Storage;
use std::{
    any::{Any, TypeId},
    collections::{BTreeSet, HashMap},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::sync::{OnceCell, watch};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Opens the node links, with the handler for requests.
pub(super) type OpenLinks =
    Box<dyn FnOnce(Arc<dyn Handler>) -> BoxFuture<'static, Result<Arc<dyn Transport>, String>> + Send>;
/// Opens gossip, once the node's id is known.
pub(super) type OpenGossip = Box<dyn FnOnce(NodeId, ClusterId) -> Result<Membership, String> + Send>;
/// Sets the contents of the data directory aside, and opens an empty store in it.
pub(super) type OpenEmpty = Box<dyn FnOnce() -> Result<Arc<dyn Storage>, String> + Send>;

/// The parts below a node.
pub(super) struct Engines {
    pub storage: Arc<dyn Storage>,
    /// Replaces the store by an empty one, if it is on disk.
    pub empty: Option<OpenEmpty>,
    pub links: OpenLinks,
    pub gossip: Option<OpenGossip>,
    pub clock: Clock,
    pub faults: Option<FaultSwitch>,
    /// Random number of this process.
    pub boot_id: u64,
}

pub struct Node {
    pub(crate) config: Arc<Config>,
    registry: Arc<Registry>,
    pub(super) clock: ClusterClock,
    /// The last comparison of the members' clocks.
    clocks: Arc<RwLock<Comparison>>,
    health: Health,
    pub(crate) door: Door,
    blocked_gossip: BlockedGossip,
    pub(super) tokens: Arc<KnownTokens>,
    queues: Queues,
    quiet: Quiet,
    /// The services and tasks that apps run at the owner of each shard.
    pub(super) services: Services,
    threads: Threads,
    /// See [`last_work`].
    awaited_services: TaskTracker,
    storage: Arc<dyn Storage>,
    /// The same store, if it is on disk.
    directory: Option<Arc<ClosableStorage>>,
    transport: Arc<dyn Transport>,
    instance: InstanceId,
    /// The cluster that the data directory belonged to at the start.
    stored_cluster: Option<ClusterId>,
    /// The members that have called this node before it has joined.
    callers: Arc<Callers>,
    addresses: Mutex<Addresses>,
    started: Instant,
    /// The builder's attachment.
    pub(super) attachment: OnceLock<Option<Arc<dyn Any + Send + Sync>>>,
    /// The values that apps keep for each node, by their types.
    pub(super) locals: Mutex<HashMap<TypeId, Arc<dyn Any + Send + Sync>>>,
    /// This start, as it is sent to the catalog to be counted.
    start: Mutex<Start>,
    /// True once the catalog has counted this start.
    is_counted: AtomicBool,
    phase: watch::Sender<Phase>,
    failure: watch::Sender<Option<String>>,
    left: watch::Sender<bool>,
    stopping: watch::Sender<bool>,
    stopped: OnceCell<()>,
    /// Cancelled when the node has no handle any more, or has stopped.
    abandoned: CancellationToken,
    member: Arc<OnceLock<InCluster>>,
    view: KnownView,
    /// The newest view from another node, until it is processed.
    view_from_peer: Mutex<Option<View>>,
    groups: RwLock<HashMap<GroupId, Arc<Group>>>,
    /// Locked while replicas are opened or closed, and while a purge relies on that they are not.
    fitting: Arc<tokio::sync::Mutex<()>>,
    gossip: Mutex<Option<Arc<Membership>>>,
    feed: Arc<Feed>,
    faults: Option<FaultSwitch>,
    stop: CancellationToken,
    /// The tasks that run until `stop` is cancelled.
    tasks: TaskTracker,
}

impl Node {
    pub(crate) fn start(
        config: Config,
        (registry, services): (Arc<Registry>, Services),
        engines: Engines,
    ) -> BoxFuture<'static, Result<Arc<Self>, String>> {
        Box::pin(async move {
            let config = &Arc::new(config);
            let Engines { storage, empty, links, gossip, clock, faults, boot_id } = engines;
            let is_of_old_release = storage.format().is_some_and(|format| format < common_protocol::OLDEST);
            let identity = Identity::load(&*storage).map_err(|e| e.to_string())?;
            check_name(config, identity.as_ref())?;
            let mut note = None;
            if let Some(Identity { node, view, .. }) = &identity {
                note =
                    Some(deploy::Stored { storage: &storage, registry: &registry, node: *node, view }.check_restart()?);
            }
            let handler = Arc::new(PeerRequestHandler::default());
            let transport = links(handler.clone()).await?;
            let (storage, used) = match identity {
                Some(identity) => match restart::begin(config, &transport, (storage, empty), identity, boot_id).await {
                    Ok(begun) => begun,
                    Err(why) => {
                        transport.close(Duration::ZERO).await;
                        return Err(why);
                    }
                },
                None => (storage, None),
            };
            let directory = storage.space().is_on_disk().then(|| Arc::new(ClosableStorage::new(storage.clone())));
            let storage = directory.clone().map_or(storage, |closable| closable as Arc<dyn Storage>);
            common_protocol::raise_format(&storage, common_protocol::OLDEST).await?;
            let instance = load_instance(&storage).await.map_err(|e| e.to_string())?;
            match note {
                Some(note) if used.is_some() => note.save(&storage).await,
                _ => deploy::note_first(&storage, &registry).await,
            }
            settings::share(&registry.settings, config);
            if is_of_old_release && let Some(used) = &used {
                registry.settings.resume_old_release(&used.identity.view);
            }
            let queues = Queues::new(registry.clone(), config.shard.tasks_in_flight);
            let node = Arc::new(Self {
                config: config.clone(),
                registry,
                clock: ClusterClock::new(clock),
                clocks: Arc::default(),
                health: Health::default(),
                door: Door::default(),
                blocked_gossip: BlockedGossip::default(),
                tokens: Arc::default(),
                queues,
                quiet: Quiet::for_node(),
                threads: services.threads(),
                services,
                awaited_services: TaskTracker::new(),
                storage,
                directory,
                transport,
                instance,
                stored_cluster: used.as_ref().map(|used| used.identity.view.cluster),
                callers: Arc::default(),
                addresses: Mutex::default(),
                started: Instant::now(),
                attachment: OnceLock::new(),
                locals: Mutex::default(),
                start: Mutex::new(used.as_ref().map_or(Start::FIRST, |used| used.start)),
                is_counted: AtomicBool::new(used.is_none()),
                phase: watch::Sender::new(Phase::Joining),
                failure: watch::Sender::new(None),
                left: watch::Sender::new(false),
                stopping: watch::Sender::new(false),
                stopped: OnceCell::new(),
                abandoned: CancellationToken::new(),
                member: Arc::default(),
                view: KnownView::default(),
                view_from_peer: Mutex::default(),
                groups: RwLock::default(),
                fitting: Arc::default(),
                gossip: Mutex::default(),
                feed: Arc::new(Feed::new(boot_id)),
                faults,
                stop: CancellationToken::new(),
                tasks: TaskTracker::new(),
            });
            node.stop_when_abandoned();
            handler.attach(&node);
            if let Some(faults) = &node.faults {
                faults.attach(&node);
            }
            node.spawn(disk::watch(node.storage.clone(), node.member.clone()));
            node.spawn(node.clone().join_and_serve(used, gossip));
            Ok(node)
        })
    }

    /// Runs a task until the node stops. Its panic ends the node.
    fn spawn(self: &Arc<Self>, task: impl Future<Output = ()> + Send + 'static) {
        self.spawner().spawn(task);
    }

    /// Joins the cluster, then serves.
    async fn join_and_serve(self: Arc<Self>, used: Option<UsedDirectory>, gossip: Option<OpenGossip>) {
        let outcome = match used {
            Some(UsedDirectory { identity, opinions, .. }) => {
                self.clone().take_part(identity, Some(opinions), gossip).await
            }
            None => match self.bootstrap(gossip.is_some()).await {
                Ok(identity) => self.clone().take_part(identity, None, gossip).await,
                Err(why) => Err(why),
            },
        };
        if let Err(why) = outcome {
            self.fail(why);
        }
    }

    fn fail(&self, why: String) {
        tracing::error!(node = self.config().node.name, why, "this node cannot go on");
        if self.failure.send_if_modified(|first| first.is_none() && first.replace(why.clone()).is_none()) {
            self.feed.fault_began(Fault::NodeFailed(why));
        }
    }

    pub async fn failed(&self) -> String {
        let mut failure = self.failure.subscribe();
        let why = failure.wait_for(Option::is_some).await.ok().and_then(|why| why.clone());
        match why {
            Some(why) => why,
            None => std::future::pending().await,
        }
    }

    /// Resolves once this node has left its cluster.
    pub async fn left(&self) {
        // An error means that the node is gone.
        _ = self.left.subscribe().wait_for(|left| *left).await;
    }

    pub fn has_left(&self) -> bool {
        *self.left.borrow()
    }

    /// Joins or founds a cluster. Without a network, no member of another process can call.
    async fn bootstrap(&self, has_network: bool) -> Result<Identity, String> {
        let listen = if has_network { LISTEN_BEFORE_FOUNDING } else { Duration::ZERO };
        let bootstrap = Bootstrap {
            hello: self.hello(),
            shards: self.config().cluster.shards,
            replication_factor: self.config().cluster.replication_factor,
            replace: self.config().node.replace,
            callers: self.callers.clone(),
            founds_from: tokio::time::Instant::now() + listen,
            transport: self.transport.clone(),
        };
        let identity = bootstrap.settle().await.map_err(|refused| refused.to_string())?;
        identity.save(&self.storage).await.map_err(|e| e.to_string())?;
        Ok(identity)
    }

    /// Takes part in the cluster of `identity`. `opinions` are the other nodes' answers about a used data directory.
    async fn take_part(
        self: Arc<Self>,
        identity: Identity,
        opinions: Option<Opinions>,
        gossip: Option<OpenGossip>,
    ) -> Result<(), String> {
        let (me, cluster) = (identity.node, identity.view.cluster);
        if !identity.view.is_member(me) {
            return Err(not_a_member(&identity.name));
        }
        self.transport.set_cluster(cluster);
        self.transport.refuse_protocols_below(identity.view.later.protocol.unwrap_or(0));
        let peers = PeerClient { transport: self.transport.clone(), cluster };
        let router = Router::new(me, peers.clone(), self.registry.clone(), Catalog::TYPE);
        router.set_routes(Routes::from(&identity.view));
        self.view.set(identity.view.clone());
        self.tokens.update(&identity.view);
        if self.stored_cluster.is_some() {
            self.tokens.set_complete();
        }
        self.registry.settings.compare_with(&identity.view);

        let in_cluster = InCluster { node: me, peers, router, view: self.view.clone(), config: self.config.clone() };
        shard::prepare_node(&in_cluster, &self.services, &self.storage);
        if self.member.set(in_cluster.clone()).is_err() {
            return Err("this node entered a cluster twice".into());
        }
        self.phase.send_replace(Phase::Recovering);
        self.spawn(self.clone().find_members(cluster));
        match opinions {
            Some(opinions) => {
                if !self.wait_to_take_part(&in_cluster, &identity, opinions).await? {
                    return Ok(());
                }
            }
            None => self.fit_replicas(&in_cluster, &identity.view).await?,
        }
        // Link after the replicas are open, so that linked nodes find them.
        self.link_with(me, &identity.view.members);
        if let Some(open) = gossip {
            let gossip = Arc::new(open(me, cluster)?);
            self.spawn(self.clone().follow_gossip(gossip.view()));
            self.spawn(self.blocked_gossip.clone().watch(in_cluster.clone(), gossip.view()));
            *self.gossip.lock() = Some(gossip);
        }
        self.start_loops(&in_cluster, &identity);
        tracing::info!(node = self.config().node.name, number = %me, %cluster, "member of the cluster");
        Ok(())
    }

    /// Starts the background work of a member.
    fn start_loops(self: &Arc<Self>, member: &InCluster, identity: &Identity) {
        let (members, config) = (self.member_statuses(), self.config());
        let router = member.router.clone();
        let groups = move || router.hosts().iter().map(|host| host.group().clone()).collect();
        self.spawn(heartbeats::send(member.peers.clone(), config.replication.clone(), groups));
        self.spawn(events::follow_members(self.feed.clone(), members.clone()));
        let distance = distance::Distance::new(self.door.clone(), self.storage.space().clone());
        self.spawn(clocks::synchronize(member.clone(), self.clock.clone(), self.clocks.clone(), distance));
        self.spawn(health::watch(member.clone(), self.health.clone()));
        self.spawn(self.clone().store_common_protocol(member.clone()));
        self.spawn(processes::learn(member.clone()));
        self.spawn(builds::declare(member.clone()));
        self.spawn(tokens::follow(member.clone(), self.tokens.clone()));
        self.spawn(failover::react_to_broken_links(member.clone(), member.watch_links(), self.spawner()));
        self.spawn(leadership::balance(member.clone(), self.clocks.clone(), !config.shard.audit_interval.is_zero()));
        self.spawn(leadership::learn_owners(member.clone()));
        self.spawn(replicas::follow_placements(member.clone()));
        self.spawn(resharding::coordinator::follow(member.clone()));
        self.spawn(resharding::coordinator::coordinate(member.clone()));
        self.spawn(resharding::resources::watch_space(member.clone()));
        self.spawn(comparison::rounds::run_for_moves(member.clone()));
        self.spawn(self.clone().follow_settings(member.clone()));
        self.spawn(down_members::watch(member.clone(), members, config.cluster.replace_after));
        self.spawn(self.clone().follow_catalog(identity.clone()));
        self.spawn(self.clone().check_regularly());
        self.spawn(self.clone().announce(self.hello().member(member.node)));
        self.spawn(audit::run(member.clone(), self.feed.clone(), config.shard.audit_interval));
        self.spawn(comparison::rounds::run(member.clone()));
        // A store without a format has no files to purge.
        if self.storage.format().is_some() {
            let (storage, clock, fitting) = (self.storage.clone(), self.clock.clone(), self.fitting.clone());
            let purger = Purger { member: member.clone(), storage, clock, options: config.storage.clone(), fitting };
            self.spawn(purger.run(self.clock.now_ms()));
        }
        self.spawn(self.clone().become_ready());
    }

    /// Watches a replica. If it stops permanently, the node fails, too, because all replicas share one journal.
    async fn follow_group(self: Arc<Self>, group: Arc<Group>) {
        let why = group.stopped().await;
        if self.is_open(&group) && !self.stop.is_cancelled() {
            self.fail(format!("the replica of group {} stopped: {why}", group.id().0));
        }
    }

    /// True unless the replica was closed on purpose.
    fn is_open(&self, group: &Arc<Group>) -> bool {
        self.group(group.id()).is_some_and(|open| Arc::ptr_eq(&open, group))
    }

    /// The router to the entities. Waits until the node has joined, but no longer than `timeout`.
    pub async fn router(&self, timeout: Duration) -> Result<Router, Unavailable> {
        if let Some(member) = self.member.get() {
            return match self.stop.is_cancelled() {
                true => Err(Unavailable::ShuttingDown),
                false => Ok(member.router.clone()),
            };
        }
        let mut phase = self.phase.subscribe();
        // A timeout is detected below.
        let _ = Box::pin(tokio::time::timeout(timeout, phase.wait_for(|p| *p != Phase::Joining))).await;
        let member = self.member.get().ok_or(Unavailable::NoQuorum { shard: ShardId(0) })?;
        Ok(member.router.clone())
    }

    pub fn config(&self) -> &Config {
        &self.config
    }

    pub fn faults(&self) -> Option<&FaultSwitch> {
        self.faults.as_ref()
    }

    pub fn registry(&self) -> &Arc<Registry> {
        &self.registry
    }

    pub(crate) fn membership_of_cluster(&self) -> Option<InCluster> {
        self.member.get().cloned()
    }

    pub(super) fn feed(&self) -> &Feed {
        &self.feed
    }

    pub fn phase(&self) -> watch::Receiver<Phase> {
        self.phase.subscribe()
    }

    /// Random number of this process.
    fn boot_id(&self) -> u64 {
        self.feed.boot()
    }

    fn this_start(&self) -> Start {
        *self.start.lock()
    }

    fn set_start(&self, start: Start) {
        *self.start.lock() = start;
    }

    fn is_counted(&self) -> bool {
        self.is_counted.load(Ordering::Acquire)
    }

    fn set_counted(&self) {
        self.is_counted.store(true, Ordering::Release);
    }

    pub fn uptime(&self) -> Duration {
        self.started.elapsed()
    }

    pub fn links(&self) -> LinkView {
        self.transport.links().borrow().clone()
    }

    pub fn gossip(&self) -> quorate_net::membership::View {
        self.gossip.lock().as_ref().map(|g| g.view().borrow().clone()).unwrap_or_default()
    }

    /// The replicas of the catalog, and of the shards that serve.
    pub fn hosts(&self) -> Vec<Arc<ShardHost>> {
        self.member.get().map(|m| m.router.serving_hosts()).unwrap_or_default()
    }

    pub fn group(&self, group: GroupId) -> Option<Arc<Group>> {
        self.groups.read().get(&group).cloned()
    }

    pub fn hello(&self) -> Hello {
        hello(self.config(), self.instance, self.member.get().map(|m| m.peers.cluster).or(self.stored_cluster))
    }

    /// Starts draining. The node still serves everything.
    pub fn begin_draining(&self) {
        self.phase.send_replace(Phase::Draining);
    }

    /// Resolves once [`Node::shutdown`] has begun.
    pub async fn stopping(&self) {
        // An error means that the node is gone.
        _ = self.stopping.subscribe().wait_for(|stopping| *stopping).await;
    }

    /// Stops the node. A second call waits for the first one.
    pub async fn shutdown(&self) {
        self.stopped.get_or_init(|| self.stop_parts()).await;
        self.abandon();
    }

    fn stop_parts(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.stopping.send_replace(true);
            self.begin_draining();
            self.let_services_finish().await;
            if let Some(member) = self.member.get() {
                leadership::drain(member).await;
                if self.until_actors_have_left().await {
                    // The node may have been elected again meanwhile.
                    leadership::drain(member).await;
                    self.until_actors_have_left().await;
                }
                join_all(member.router.hosts().iter().map(|host| hosted::finish_requests(host))).await;
                join_all(member.router.hosts().iter().map(|host| host.finish_work())).await;
                // `post_stop` may ask the entities of a shard that is still here.
                _ = tokio::time::timeout(FINISH_MAX, self.until_actors_have_left()).await;
                // The services of a later session could not send commands, and their callers would get errors.
                member.router.hosts().iter().for_each(|host| host.stop_serving());
                join_all(self.services.hosted.values().map(|actors| actors.until_stopped())).await;
            }
            self.stop.cancel();
            let gossip = self.gossip.lock().take();
            if let Some(gossip) = gossip {
                gossip.leave().await;
            }
            // A node that is still starting may open one more replica.
            _ = tokio::time::timeout(CLOSE_TIMEOUT, self.fitting.lock()).await;
            let hosts = self.member.get().map(|member| member.router.hosts()).unwrap_or_default();
            join_all(hosts.iter().map(|host| host.stop())).await;
            self.transport.close(CLOSE_TIMEOUT).await;
            // The tasks use the storage, so they end before it is closed.
            self.tasks.close();
            if tokio::time::timeout(CLOSE_TIMEOUT, self.tasks.wait()).await.is_err() {
                tracing::warn!(tasks = self.tasks.len(), "some tasks of the stopped node do not end");
            }
            // The same node may have started its gossip meanwhile.
            drop(self.gossip.lock().take());
            if let Some(directory) = self.directory.clone()
                && let Err(error) = tokio::task::spawn_blocking(move || directory.close()).await
            {
                tracing::warn!(%error, "the data directory cannot be closed");
            }
        })
    }
}

/// The introduction of this node.
fn hello(config: &Config, instance: InstanceId, cluster: Option<ClusterId>) -> Hello {
    let node = &config.node;
    let seeds: BTreeSet<String> = match node.seeds.is_empty() {
        true => [node.advertised().to_owned()].into(),
        false => node.seeds.iter().cloned().collect(),
    };
    let (address, http) = (node.advertised().to_owned(), node.advertised_http());
    Hello { name: node.name.clone(), instance, seeds, cluster, address, http, zone: node.zone.clone() }
}

fn not_a_member(name: &str) -> String {
    Rejection::NotAMember { name: name.to_owned() }.to_string()
}

fn check_name(config: &Config, identity: Option<&Identity>) -> Result<(), String> {
    match identity {
        Some(identity) if identity.name != config.node.name => Err(format!(
            "the data directory {} belongs to node {}; start it with `node.name` = \"{}\", or give this node a \
             directory of its own",
            config.node.data_dir.display(),
            identity.name,
            identity.name
        )),
        _ => Ok(()),
    }
}
