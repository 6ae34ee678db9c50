//! [`Builder`]: collects entity types and task handlers, then starts one or several nodes with them.

use super::{
    backup::is_restore_awaited,
    extension::{Extend, Extended, Extension},
    feed,
    handle::{Cluster, Nodes},
    own_runtime::OwnRuntime,
};
use crate::{
    catalog::Catalog,
    clock::Clock,
    config::{self, Config, sections::warn_of_loopback},
    hosted::Lease,
    node::{Engines, Node, OpenEmpty, OpenGossip, OpenLinks, faults::FaultSwitch},
    owner::Threads,
    replica::{
        Registry, TaskContext, TaskError, TaskQueue,
        registry::{publisher::Publisher, typed_handler},
    },
    request::Unavailable,
};
use quorate_entity::{Entity, NodeId, Published};
use quorate_net::{
    __private::supervision::Backoff,
    impairment::Impairments,
    membership,
    transport::{self, tls::Tls},
};
use quorate_storage as storage;
use quorate_storage::{MemoryStorage, SledStorage, Storage};
use serde::{Serialize, de::DeserializeOwned};
use std::{
    any::{Any, TypeId},
    collections::BTreeSet,
    net::{TcpListener, UdpSocket},
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

/// Number of shards in an in-memory cluster: enough to spread over its nodes.
const SHARDS_IN_MEMORY: u16 = 4;
/// Log entries that a shard of an in-memory cluster keeps behind a checkpoint.
const ENTRIES_IN_MEMORY: u64 = 128;
/// Maximum time that [`Builder::start`] waits for an in-process cluster to be ready.
const READY_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of nodes in an in-memory cluster. Each has a link to every other one.
const NODES_IN_MEMORY_MAX: usize = 1024;
const ABORT_WARNING: &str = "this program was built with `panic = \"abort\"`: a panic in one entity, job or service \
    ends the whole process. A stored timer, tell or event that causes one then ends every node in turn, also after a \
    restart. Build it with `panic = \"unwind\"`";

/// Collects entity types and task handlers before a node starts.
#[must_use = "a builder does nothing until it is started"]
pub struct Builder {
    registry: Registry,
    kind: Kind,
    changes: Vec<Change>,
    clock: Clock,
    extensions: Vec<Extend>,
    allows_faults: bool,
    shares_runtime: bool,
    /// The Rust types of the entities. Two apps may use the same name for different types.
    entities: Vec<TypeId>,
    attachment: Option<Box<dyn Any + Send + Sync>>,
    /// The hosted actors and the consumers, by their kinds and names.
    declared: BTreeSet<(&'static str, String)>,
    /// The first registration that prevents the start.
    problem: Option<String>,
}

/// The parts of a node into which faults can be injected, and the switch for it.
struct FaultPoints {
    disk: storage::Faults,
    network: Impairments,
    clock: Clock,
    switch: Option<FaultSwitch>,
}

impl FaultPoints {
    fn armed() -> Self {
        let (disk, network, (clock, hand)) = (storage::Faults::armed(), Impairments::armed(), Clock::movable());
        let switch = FaultSwitch::new(disk.clone(), hand, network.clone());
        Self { disk, network, clock, switch: Some(switch) }
    }

    fn never(clock: Clock) -> Self {
        Self { disk: storage::Faults::none(), network: Impairments::none(), clock, switch: None }
    }
}

/// A change of a node's configuration.
type Change = Box<dyn Fn(&mut Config) + Send>;

enum Kind {
    /// With its own ports and directory.
    Networked(Box<Config>),
    /// With its own directory and no ports.
    SingleNode(Box<Config>),
    InMemory {
        nodes: usize,
        network: transport::memory::Network,
    },
    /// One node in this process, in an environment that the caller provides.
    Simulated(Box<Config>, Environment),
}

/// The environment of a node in this process, provided by the caller. A simulation uses it to cut links, to lose
/// unflushed writes, and to restart the node with the remaining data.
pub struct Environment {
    /// The node's journal and state store.
    pub storage: Arc<dyn Storage>,
    /// Carries the node's links. The node's address in it is `node.listen`.
    pub network: transport::memory::Network,
    /// Carries the node's gossip. `None`: the node does not gossip.
    pub gossip: Option<membership::memory::Network>,
}

/// The reason why a node could not start, as one line for the operator.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The configuration must change.
    #[error("{0}")]
    Config(String),
    /// The environment prevents the start: a port, a directory, another cluster's data.
    #[error("{0}")]
    Failed(String),
}

impl Builder {
    fn of(kind: Kind) -> Self {
        let mut registry = Registry::default();
        registry.add_entity::<Catalog>();
        // A build without hosted actors or consumers must open the data of one with them.
        registry.add_entity::<Lease>();
        registry.add_entity::<feed::StoredCursor>();
        Self {
            registry,
            kind,
            changes: Vec::new(),
            clock: Clock::default(),
            extensions: vec![Box::new(feed::register) as Extend],
            allows_faults: false,
            shares_runtime: false,
            entities: Vec::new(),
            attachment: None,
            declared: BTreeSet::new(),
            problem: None,
        }
    }

    pub(super) fn for_node(config: Config) -> Self {
        Self::of(Kind::Networked(Box::new(config)))
    }

    pub(super) fn single_node(data_dir: PathBuf) -> Self {
        Self::of(Kind::SingleNode(Box::new(Config::for_node("node-1", data_dir))))
    }

    pub(super) fn in_memory(nodes: usize, network: transport::memory::Network) -> Self {
        Self { clock: Clock::movable().0, ..Self::of(Kind::InMemory { nodes: nodes.max(1), network }) }
    }

    pub(super) fn simulated(config: Config, environment: Environment) -> Self {
        Self::of(Kind::Simulated(Box::new(config), environment))
    }

    /// Registers an entity type. Register the same ones on every node.
    pub fn entity<E: Entity>(mut self) -> Self {
        self.registry.add_entity::<E>();
        self.entities.push(TypeId::of::<E>());
        self
    }

    /// Registers an entity type, and lets the feed of changes show it. [`Cluster::set_feed`] chooses the types that it
    /// does show. Do the same on every node.
    pub fn publish<E: Published>(mut self) -> Self {
        self.registry.publishers.insert(E::TYPE, Publisher::of::<E>());
        self.entity::<E>()
    }

    /// Sets the pause of a command that makes an entity of this type panic. It doubles from `min` to `max` with each
    /// further panic. The default is from 10 ms to 10 s. Other commands do not wait.
    pub fn entity_backoff<E: Entity>(mut self, min: Duration, max: Duration) -> Self {
        let backoff = Backoff::between(min, max);
        if !backoff.is_valid() {
            self.problem.get_or_insert(format!("the entity `{}`: the backoff needs 0 < min <= max", E::TYPE));
        }
        self.registry.backoffs.insert(E::TYPE, backoff);
        self
    }

    /// Checks the name of a hosted actor or a consumer, and keeps its problem for the start.
    pub(super) fn declare(&mut self, kind: &'static str, name: &str, mut problem: Option<String>) {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
        if !(1..=64).contains(&name.len()) || !name.chars().all(is_plain) {
            problem = Some("its name must have 1 to 64 letters, digits, `_`, `.` and `-`".into());
        } else if !self.declared.insert((kind, name.to_owned())) {
            problem = Some("this name is registered twice".into());
        }
        if let Some(problem) = problem {
            self.problem.get_or_insert(format!("the {kind} `{name}`: {problem}"));
        }
    }

    /// True if [`Builder::entity`] has registered this type.
    pub fn has_entity<E: Entity>(&self) -> bool {
        self.entities.contains(&TypeId::of::<E>())
    }

    /// A value that the package `quorate` keeps with the builder, and then with its nodes: see
    /// [`Cluster::attachment`].
    #[doc(hidden)]
    pub fn attachment(&mut self) -> &mut Option<Box<dyn Any + Send + Sync>> {
        &mut self.attachment
    }

    /// Registers the handler of the tasks called `name`. It runs at least once for each task. Its input is any type
    /// that can be decoded, its output any type that can be encoded; `Vec<u8>` is passed unchanged. The handler's
    /// queue sets the concurrency, rate and retries: see [`Builder::task_queue`].
    pub fn task_handler<P, R, F, Fut>(mut self, name: &str, handler: F) -> Self
    where
        P: DeserializeOwned + Send + 'static,
        R: Serialize + Send + 'static,
        F: Fn(TaskContext, P) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<R, TaskError>> + Send + 'static,
    {
        self.registry.add_handler_of::<P>(name, typed_handler(handler));
        self
    }

    /// Sets the options of the queue for the handler `name`. Set the same on every node.
    pub fn task_queue(mut self, name: &str, queue: TaskQueue) -> Self {
        self.registry.add_queue(name, queue);
        self
    }

    /// Changes the configuration before the start: of the node, or of every node of an in-memory cluster.
    pub fn configure(mut self, change: impl Fn(&mut Config) + Send + 'static) -> Self {
        self.changes.push(Box::new(change));
        self
    }

    /// Lets [`Cluster::restore`] take backups of format 1.
    #[doc(hidden)]
    pub fn convert_format_1(mut self, convert: crate::replica::transfer::backup::Convert) -> Self {
        self.registry.convert = Some(convert);
        self
    }

    /// Sets the version of the app, such as `env!("CARGO_PKG_VERSION")`. Versions are compared only for equality: see
    /// [`Cluster::all_members_run`]. Operators see it in the list of members.
    pub fn app_version(mut self, version: impl Into<String>) -> Self {
        self.registry.set_app_version(version.into());
        self
    }

    /// Has the effect of the environment variable `QUORATE_AWAIT_RESTORE=1`.
    #[doc(hidden)]
    pub fn await_restore(mut self) -> Self {
        self.registry.awaits_restore = true;
        self
    }

    /// Lets the node start although it misreads stored entities of this type, and only logs that. Use it if those
    /// entities are no longer needed.
    pub fn accept_misread(mut self, entity_type: &str) -> Self {
        self.registry.misread_accepted.insert(entity_type.to_owned());
        self
    }

    /// Sets the clock of the owners, for tests of long time spans: see [`Clock::movable`].
    pub fn clock(mut self, clock: Clock) -> Self {
        self.clock = clock;
        self
    }

    /// Adds parts that need a handle of the node, before each node starts: taps, task handlers that ask entities,
    /// background work. Do the same on every node.
    pub fn extend(mut self, extension: impl Fn(&mut Extension<'_>) + Send + 'static) -> Self {
        self.extensions.push(Box::new(extension));
        self
    }

    /// Allows fault injection into disk, clock and network, for tests. Never use it in production: any client of the
    /// HTTP interface can then end the node. The node's clock is then controlled by the faults, and
    /// [`Builder::clock`] has no effect.
    pub fn allow_faults(mut self) -> Self {
        self.allows_faults = true;
        self
    }

    /// Runs a node with a network on the caller's runtime, too. That saves wake-ups in a program whose code never blocks.
    #[doc(hidden)]
    pub fn share_runtime(mut self) -> Self {
        self.shares_runtime = true;
        self
    }

    /// All that a node of this builder would have registered.
    pub(super) fn into_registry(self) -> Arc<Registry> {
        Extended::of(self.registry, &self.extensions).registry
    }

    /// Starts the cluster. A networked node returns as soon as it runs, which may be before it has joined: see
    /// [`Cluster::ready`]. An in-process cluster returns when it is ready.
    pub async fn start(mut self) -> Result<Cluster, StartError> {
        let attachment: Option<Arc<dyn Any + Send + Sync>> = self.attachment.take().map(Arc::from);
        let is_in_process = matches!(self.kind, Kind::SingleNode(_) | Kind::InMemory { .. });
        let needs_own_runtime = matches!(self.kind, Kind::Networked(_)) && !self.shares_runtime;
        self.registry.awaits_restore |= is_restore_awaited()?;
        if self.registry.awaits_restore {
            tracing::warn!("this node was started for a restore: a new cluster serves nothing until it has a backup");
        }
        if cfg!(panic = "abort") {
            tracing::warn!("{ABORT_WARNING}");
        }
        // If this future is dropped, the nodes that have started stop again.
        let mut nodes = Nodes { all: Vec::new(), are_owned: true };
        for (config, engines, mut extended) in self.prepare()? {
            let no_threads = |error| StartError::Failed(format!("cannot start threads: {error}"));
            let own_runtime = needs_own_runtime.then(OwnRuntime::start).transpose().map_err(no_threads)?;
            extended.owner_services.threads =
                own_runtime.as_ref().map(|own| Threads { node: own.handle(), ..Threads::current() });
            let attachment = attachment.clone();
            let start = async move {
                let app = (extended.registry.clone(), extended.owner_services.clone());
                let node = Node::start(config, app, engines).await?;
                node.attachment.get_or_init(|| attachment);
                extended.begin(&node);
                Ok(node)
            };
            let started = match own_runtime {
                Some(own) => own.run_node(Box::pin(start)).await,
                None => start.await,
            };
            nodes.all.push(started.map_err(StartError::Failed)?);
        }
        if is_in_process { ready(Cluster::with(nodes)).await } else { Ok(Cluster::with(nodes)) }
    }

    /// Opens the parts of each node. The caller's closures need not be `Sync`, so they all run before the first wait.
    fn prepare(self) -> Result<Vec<(Config, Engines, Extended)>, StartError> {
        let Self { registry, kind, changes, clock, extensions, allows_faults, problem, .. } = self;
        if let Some(problem) = problem {
            return Err(StartError::Config(problem));
        }
        if let Some(problem) = registry.queues().flat_map(|(name, queue)| queue.problems(name)).next() {
            return Err(StartError::Config(problem.to_string()));
        }
        let faults = || match allows_faults {
            true => FaultPoints::armed(),
            false => FaultPoints::never(clock.clone()),
        };
        let changed = |mut config: Config| {
            changes.iter().for_each(|change| change(&mut config));
            config.cut_to_limits();
            if let Some(problem) = config.zero_problem().or_else(|| config.memory_problem(config.cluster.shards)) {
                return Err(StartError::Config(problem.to_string()));
            }
            config.fit_storage_to_memory();
            Ok(config)
        };
        let extend = |config: Config, engines: Engines| {
            let extended = Extended::of(registry.clone(), &extensions);
            extended.registry.check().map_err(|ambiguous| StartError::Config(ambiguous.to_string()))?;
            Ok::<_, StartError>((config, engines, extended))
        };
        match kind {
            Kind::Networked(config) => {
                let config = changed(*config)?;
                let engines = networked(&config, faults())?;
                Ok(vec![extend(config, engines)?])
            }
            Kind::SingleNode(config) => {
                let config = changed(*config)?;
                let FaultPoints { disk, network: impairments, clock, switch: faults } = faults();
                let (storage, empty) = open_store(&config, disk)?;
                let network = transport::memory::Network::new();
                let links = in_memory_links(&network, &config, impairments);
                let boot_id = rand::random();
                Ok(vec![extend(config, Engines { storage, empty, links, gossip: None, clock, faults, boot_id })?])
            }
            Kind::Simulated(config, Environment { storage, network, gossip }) => {
                let config = changed(*config)?;
                let links = in_memory_links(&network, &config, Impairments::none());
                let (clock, boot_id) = (clock.clone(), rand::random());
                let gossip = gossip.map(|network| in_memory_gossip(network, &config, boot_id)).transpose()?;
                Ok(vec![extend(config, Engines { storage, empty: None, links, gossip, clock, faults: None, boot_id })?])
            }
            Kind::InMemory { nodes, .. } if nodes > NODES_IN_MEMORY_MAX => Err(StartError::Config(format!(
                "a cluster in memory has at most {NODES_IN_MEMORY_MAX} nodes, not {nodes}"
            ))),
            Kind::InMemory { nodes, network } => {
                let prepare = |config: Config| {
                    let FaultPoints { disk, network: impairments, clock, switch: faults } = faults();
                    let storage: Arc<dyn Storage> = Arc::new(MemoryStorage::with_faults(&config.storage, disk));
                    let links = in_memory_links(&network, &config, impairments);
                    let boot_id = rand::random();
                    extend(config, Engines { storage, empty: None, links, gossip: None, clock, faults, boot_id })
                };
                in_memory_configs(nodes).into_iter().map(|config| prepare(changed(config)?)).collect()
            }
        }
    }
}

async fn ready(cluster: Cluster) -> Result<Cluster, StartError> {
    let nodes = cluster.members_in_process();
    for node in 0..nodes {
        let why = match cluster.on_node(node).ready(READY_TIMEOUT).await {
            Ok(()) => continue,
            Err(Unavailable::Invalid { detail }) => detail,
            Err(_) => format!("not ready within {READY_TIMEOUT:?}"),
        };
        cluster.shutdown().await;
        return Err(StartError::Failed(why));
    }
    Ok(cluster)
}

pub(crate) fn in_memory_configs(count: usize) -> Vec<Config> {
    let address = |i: usize| format!("node-{}", i + 1);
    let seeds: Vec<String> = (0..count).map(address).collect();
    let config = |i: usize| {
        let mut config = Config::for_node(address(i), "");
        config.node.listen = address(i);
        config.node.http = String::new();
        config.node.seeds = seeds.clone();
        config.cluster.shards = SHARDS_IN_MEMORY;
        config.replication.entries_kept = ENTRIES_IN_MEMORY;
        config
    };
    (0..count).map(config).collect()
}

pub(crate) fn in_memory_links(
    network: &transport::memory::Network,
    config: &Config,
    impairments: Impairments,
) -> OpenLinks {
    let (network, name, address) = (network.clone(), config.node.name.clone(), config.node.listen.clone());
    Box::new(move |handler| Box::pin(async move { Ok(network.join_impaired(name, address, handler, impairments)) }))
}

fn open_sled(config: &Config, faults: storage::Faults) -> Result<Arc<dyn Storage>, StartError> {
    match SledStorage::open_with_faults(&config.node.data_dir, &config.storage, faults) {
        Ok(storage) => Ok(Arc::new(storage)),
        Err(damage @ storage::Error::Corrupt { .. }) => Err(StartError::Failed(format!(
            "{damage}; data was lost: move {} away, and start this node on an empty directory with --replace",
            config.node.data_dir.display()
        ))),
        Err(error) => Err(StartError::Failed(error.to_string())),
    }
}

/// Opens the store in the data directory. Also returns a function that replaces it by an empty one.
fn open_store(config: &Config, faults: storage::Faults) -> Result<(Arc<dyn Storage>, Option<OpenEmpty>), StartError> {
    let storage = open_sled(config, faults.clone())?;
    let config = config.clone();
    let empty: OpenEmpty = Box::new(move || {
        storage::set_aside(&config.node.data_dir).map_err(|e| e.to_string())?;
        open_sled(&config, faults).map_err(|e| e.to_string())
    });
    Ok((storage, Some(empty)))
}

/// Binds the ports and opens the data directory.
fn networked(config: &Config, fault_points: FaultPoints) -> Result<Engines, StartError> {
    if let Some(invalid) = config.problems().first() {
        return Err(StartError::Config(invalid.to_string()));
    }
    let listen = &config.node.listen;
    let failed = |e: std::io::Error| StartError::Failed(format!("`node.listen` = {listen}: {e}"));
    let tcp = TcpListener::bind(listen.as_str()).map_err(failed)?;
    tcp.set_nonblocking(true).map_err(failed)?;
    let bound = tcp.local_addr().map_err(failed)?;
    let version = env!("CARGO_PKG_VERSION");
    let advertise = config.node.advertised();
    tracing::info!(node = config.node.name, version, listen = %bound, advertise, "starting");
    warn_of_loopback("node.listen", listen, bound);
    let udp = UdpSocket::bind(bound).map_err(failed)?;
    udp.set_nonblocking(true).map_err(failed)?;
    let secret = secret(config)?;
    let tls = Tls::open(&config.transport.tls, &config.node.name).map_err(StartError::Config)?;
    let FaultPoints { disk, network, clock, switch: faults } = fault_points;
    let (storage, empty) = open_store(config, disk)?;
    let boot_id: u64 = rand::random();
    let identity = transport::Identity { name: config.node.name.clone(), boot_id, secret: secret.clone(), tls };
    let (options, impairments) = (config.transport.clone(), network.clone());
    let links: OpenLinks = Box::new(move |handler| {
        Box::pin(async move {
            let tcp = tokio::net::TcpListener::from_std(tcp).map_err(|e| e.to_string())?;
            let started = transport::start(&options, identity, tcp, handler, impairments).await;
            started.map_err(|e| e.to_string())
        })
    });
    let (options, node, seeds) = (config.membership.clone(), config.node.clone(), config.node.seeds.clone());
    let gossip: OpenGossip = Box::new(move |id: NodeId, cluster| {
        let me = local_record(&node, id, boot_id);
        let started = membership::start(&options, me, cluster, &secret, udp, seeds, network);
        started.map_err(|e| e.to_string())
    });
    Ok(Engines { storage, empty, links, gossip: Some(gossip), clock, faults, boot_id })
}

fn in_memory_gossip(
    network: membership::memory::Network,
    config: &Config,
    boot_id: u64,
) -> Result<OpenGossip, StartError> {
    let secret = secret(config)?;
    let (options, node) = (config.membership.clone(), config.node.clone());
    Ok(Box::new(move |id: NodeId, cluster| {
        let (me, seeds) = (local_record(&node, id, boot_id), node.seeds.clone());
        let datagrams = network.join(&node.listen);
        membership::start_with(&options, me, cluster, &secret, datagrams, seeds).map_err(|e| e.to_string())
    }))
}

fn local_record(node: &config::Node, id: NodeId, boot_id: u64) -> membership::LocalRecord {
    let (address, http) = (node.advertised().to_owned(), node.advertised_http());
    membership::LocalRecord { node: id, name: node.name.clone(), address, http, boot_id }
}

/// The cluster's secret. Without one (allowed on loopback only) a fixed text is used, so that nodes on one machine
/// find each other.
fn secret(config: &Config) -> Result<Vec<u8>, StartError> {
    const LOOPBACK: &str = "quorate on loopback, without a secret";
    let secret = config.cluster.resolve_secret().map_err(StartError::Config)?;
    Ok(secret.map_or_else(|| LOOPBACK.as_bytes().to_vec(), |s| s.expose().as_bytes().to_vec()))
}
