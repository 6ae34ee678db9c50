//! [`Cluster`] and [`Builder`]: the runtime's types, extended with the whole configuration and the HTTP interface.

#[allow(deprecated)]
pub use crate::deprecated::nested::Surroundings;
pub use quorate_runtime::cluster::*;
/// The runtime's own types. Apps get them in [`Builder::app`] and in their routes.
pub use quorate_runtime::{Builder as AppBuilder, Cluster as AppCluster};

use crate::Config;
use quorate_net::transport::memory::Network;
use serde::{Serialize, de::DeserializeOwned};
use std::{
    ops::Deref,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
};

/// A handle to a running node and its entities. [`Cluster::in_memory`] returns a handle to several nodes. Cheap to
/// clone.
#[derive(Clone)]
pub struct Cluster {
    runtime: quorate_runtime::Cluster,
    #[cfg(feature = "http")]
    config: Arc<Config>,
}

/// Makes all methods of the runtime's handle available.
impl Deref for Cluster {
    type Target = quorate_runtime::Cluster;

    fn deref(&self) -> &Self::Target {
        &self.runtime
    }
}

impl Cluster {
    /// A networked node with this configuration.
    pub fn builder(config: Config) -> Builder {
        Builder::new(quorate_runtime::Cluster::builder(config.runtime()), config, true)
    }

    /// One durable node in `data_dir`, without peers and ports.
    pub fn single_node(data_dir: impl Into<PathBuf>) -> Builder {
        Builder::new(quorate_runtime::Cluster::single_node(data_dir), Config::default(), false)
    }

    /// `nodes` nodes in this process, with in-memory storage and links, and four shards. For tests and trials.
    pub fn in_memory(nodes: usize) -> Builder {
        Builder::new(quorate_runtime::Cluster::in_memory(nodes), Config::default(), false)
    }

    /// Like [`Cluster::in_memory`], on links that the caller can cut, delay and disturb. The nodes' addresses are
    /// `node-1`, `node-2` and so on.
    pub fn in_memory_over(network: Network, nodes: usize) -> Builder {
        Builder::new(quorate_runtime::Cluster::in_memory_over(network, nodes), Config::default(), false)
    }

    /// One node in this process, in an environment that the caller provides. The caller can start, crash and restart
    /// it. [`Builder::start`] returns before it has joined: see [`Cluster::ready`](quorate_runtime::Cluster::ready).
    pub fn simulated(config: Config, environment: Environment) -> Builder {
        // It has neither a directory nor ports, which a whole configuration must name.
        Builder::new(quorate_runtime::Cluster::simulated(config.runtime(), environment), config, false)
    }

    /// For a cluster of several nodes in this process: the same handle, on node `index` (0-based, modulo the number
    /// of nodes). [`Builder::start`] returns a handle on node 0.
    #[must_use]
    #[cfg_attr(not(feature = "http"), expect(clippy::needless_update, reason = "features add the other fields"))]
    pub fn on_node(&self, index: usize) -> Cluster {
        Self { runtime: self.runtime.on_node(index), ..self.clone() }
    }
}

#[cfg(feature = "http")]
impl Cluster {
    /// The routes of the app (with the feature `shop`: the shop), the probes and the documentation, for mounting in
    /// your own app. If `http.tokens` are configured, these routes require one; your own app's routes do not. For
    /// administration, metrics or fewer routes, see [`Cluster::http_router_with`].
    pub fn http_router(&self) -> axum::Router {
        use quorate_http::RouteGroup::{App, Docs, Probes};
        self.http_router_with(&[App, Probes, Docs])
    }

    /// The routes of these groups, for mounting in your own app. Without `http.tokens`, administration answers only
    /// requests from this machine. To recognise them, it needs an app that is served with
    /// `into_make_service_with_connect_info::<SocketAddr>()`.
    pub fn http_router_with(&self, groups: &[quorate_http::RouteGroup]) -> axum::Router {
        self.interface(&self.config.http).routes(groups)
    }

    /// Every route of a node, and a 404 problem for all other paths. With the feature `grpc`, also its gRPC services:
    /// they need a server that accepts HTTP/2, such as [`quorate_http::serve`].
    pub fn node_router(&self, options: &quorate_http::Options) -> axum::Router {
        let interface = self.interface(options);
        #[cfg(feature = "grpc")]
        let limits = interface.body_limits();
        let router = interface.router();
        #[cfg(feature = "grpc")]
        let router = quorate_grpc::add_to(router, limits);
        router
    }

    pub(crate) fn interface(&self, options: &quorate_http::Options) -> quorate_http::Interface {
        let interface = quorate_http::Interface::new(self.runtime.clone(), options.clone());
        #[cfg(feature = "shop")]
        let interface = interface.app(quorate_shop::app(&self.config.gateway));
        #[cfg(feature = "work")]
        let interface = interface.app(quorate_work::app());
        interface.config(self.config.shown())
    }
}

type Change = Arc<dyn Fn(&mut Config) + Send + Sync>;

/// Collects entity types and task handlers before a node starts.
#[must_use = "a builder does nothing until it is started"]
pub struct Builder {
    runtime: quorate_runtime::Builder,
    /// Large: futures should not contain it.
    config: Box<Config>,
    changes: Vec<Change>,
    /// True if `config` is the node's whole configuration, so that it can be checked as a whole.
    is_whole: bool,
}

impl Builder {
    fn new(runtime: quorate_runtime::Builder, config: Config, is_whole: bool) -> Self {
        let runtime = runtime.convert_format_1(crate::format_1::convert);
        Self { runtime, config: Box::new(config), changes: Vec::new(), is_whole }
    }

    /// Registers the parts of an app. Do the same on every node.
    pub fn app(self, register: impl FnOnce(AppBuilder) -> AppBuilder) -> Self {
        Self { runtime: register(self.runtime), ..self }
    }

    /// Like [`Builder::app`], for a registration that can fail.
    ///
    /// # Errors
    /// Those of `register`.
    pub fn try_app<E>(self, register: impl FnOnce(AppBuilder) -> Result<AppBuilder, E>) -> Result<Self, E> {
        Ok(Self { runtime: register(self.runtime)?, ..self })
    }

    /// Registers an entity type. Register the same ones on every node.
    pub fn entity<E: crate::Entity>(self) -> Self {
        self.app(|runtime| runtime.entity::<E>())
    }

    /// Registers the handler of the tasks called `name`. It runs at least once for each task. Its input is any type
    /// that can be decoded, its output any type that can be encoded; `Vec<u8>` is passed unchanged. The handler's
    /// queue sets the concurrency, rate and retries: see [`Builder::task_queue`].
    pub fn task_handler<P, R, F, Fut>(self, name: &str, handler: F) -> Self
    where
        P: DeserializeOwned + Send + 'static,
        R: Serialize + Send + 'static,
        F: Fn(TaskContext, P) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<R, TaskError>> + Send + 'static,
    {
        self.app(|runtime| runtime.task_handler(name, handler))
    }

    /// Sets the options of the queue for the handler `name`. Set the same on every node.
    pub fn task_queue(self, name: &str, queue: TaskQueue) -> Self {
        self.app(|runtime| runtime.task_queue(name, queue))
    }

    /// Adds parts that need a handle of the node, before each node starts: taps, task handlers that ask entities,
    /// background work. Do the same on every node.
    pub fn extend(self, extension: impl Fn(&mut Extension<'_>) + Send + 'static) -> Self {
        self.app(|runtime| runtime.extend(extension))
    }

    /// Changes the configuration before the start: of the node, or of every node of an in-memory cluster.
    pub fn configure(mut self, change: impl Fn(&mut Config) + Send + 'static) -> Self {
        // The lock lets two owners share a function that is not `Sync`.
        let change = Mutex::new(change);
        let change: Change = Arc::new(move |config| change.lock().unwrap_or_else(PoisonError::into_inner)(config));
        self.changes.push(change.clone());
        self.app(|runtime| {
            runtime.configure(move |node| {
                let mut config = Config::of(node.clone());
                change(&mut config);
                *node = config.runtime();
            })
        })
    }

    /// Sets the clock of the owners, for tests of long time spans: see [`Clock::movable`].
    pub fn clock(self, clock: Clock) -> Self {
        self.app(|runtime| runtime.clock(clock))
    }

    /// Allows fault injection into disk, clock and network, for tests. Never use it in production: any client of the
    /// HTTP interface can then end the node. The node's clock is then controlled by the faults, and
    /// [`Builder::clock`] has no effect.
    pub fn allow_faults(self) -> Self {
        self.app(quorate_runtime::Builder::allow_faults)
    }

    /// Reads the data directory of a stopped node as a backup, and starts no node: see
    /// [`AppBuilder::salvage`](quorate_runtime::Builder::salvage).
    ///
    /// # Errors
    /// [`backup::SalvageError`].
    pub fn salvage(self, data_dir: &Path, scratch: &Path) -> Result<backup::Salvage, backup::SalvageError> {
        self.runtime.salvage(data_dir, scratch)
    }

    /// Starts the cluster. A networked node returns as soon as it runs, which may be before it has joined: see
    /// [`Cluster::ready`](quorate_runtime::Cluster::ready). An in-process cluster returns when it is ready.
    ///
    /// # Errors
    /// The configuration is invalid, or a port, a directory or another node's data prevents the start.
    pub async fn start(self) -> Result<Cluster, StartError> {
        let Self { runtime, mut config, changes, is_whole } = self;
        changes.iter().for_each(|change| change(&mut config));
        if is_whole {
            config.validate().map_err(|error| StartError::Config(error.to_string()))?;
        }
        #[cfg(feature = "http")]
        {
            config.http.check_files().map_err(StartError::Config)?;
            // Before the first thing is counted.
            quorate_telemetry::metrics();
        }
        #[cfg(feature = "cli")]
        let runtime = with_scheduled_backups(runtime, &config.backup)?;
        let runtime = runtime.start().await?;
        Ok(Cluster {
            runtime,
            #[cfg(feature = "http")]
            config: Arc::from(config),
        })
    }
}

/// Makes each node follow the section `[backup]` from its start until it stops.
#[cfg(feature = "cli")]
fn with_scheduled_backups(runtime: AppBuilder, options: &quorate_backup::Options) -> Result<AppBuilder, StartError> {
    let store = options.store().map_err(|error| StartError::Config(format!("`backup.to`: {error}")))?;
    let Some(store) = store else { return Ok(runtime) };
    let options = options.clone();
    Ok(runtime.extend(move |node| {
        let (store, options) = (store.clone(), options.clone());
        node.service(move |cluster| quorate_backup::run(cluster, store, options));
    }))
}
