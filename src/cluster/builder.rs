//! [`Builder`]: collects apps, entity types and job handlers, and starts a node with them.

use super::{
    App, AppBuilder, Clock, Cluster, Extension, StartError, TaskContext, TaskError, TaskQueue,
    backup::{Salvage, SalvageError},
};
use crate::config::{Config, Loaded};
#[cfg(feature = "http")]
use quorate_http::__private::OwnApp;
use serde::{Serialize, de::DeserializeOwned};
use std::{
    io,
    path::Path,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

/// Collects apps, entity types and job handlers before a node starts. Register the same ones on every node.
#[must_use = "a builder does nothing until it is started"]
pub struct Builder {
    runtime: AppBuilder,
    /// Large: futures should not contain it.
    parts: Box<Parts>,
}

/// All that the runtime's builder does not know.
#[derive(Default)]
struct Parts {
    config: Config,
    changes: Vec<Change>,
    /// True if `config` is the node's whole configuration, so that it can be checked as a whole.
    is_whole: bool,
    at_start: Vec<AtStart>,
    #[cfg(feature = "http")]
    routes: Vec<OwnApp>,
    #[cfg(feature = "shop")]
    order_hooks: quorate_shop::library::Hooks,
}

type Change = Arc<dyn Fn(&mut Config) + Send + Sync>;
/// A registration that runs when the configuration is final.
type AtStart = Box<dyn FnOnce(AppBuilder, &Config) -> Result<AppBuilder, StartError> + Send + Sync>;

impl Builder {
    pub(super) fn new(runtime: AppBuilder, config: Config, is_whole: bool) -> Self {
        let runtime = runtime.convert_format_1(crate::stored::format_1::convert);
        Self { runtime, parts: Box::new(Parts { config, is_whole, ..Parts::default() }) }
    }

    /// Registers an app with its entities, handlers and routes: `Shop::new()`, `Work::new()`, or one from
    /// [`app`](super::app()).
    ///
    /// ```
    /// # use quorate::prelude::*;
    /// let builder = Cluster::in_memory(1).app(Shop::new()).app(Work::new());
    /// ```
    pub fn app(self, app: impl App) -> Self {
        app.register(self)
    }

    /// Adds routes to the node's own, with their description and console pages. They require `http.tokens` like all
    /// routes of the node. Handlers can take `State<Cluster>` and [`Caller`](crate::http::Caller).
    ///
    /// They cannot replace a route of the node: the start fails, or for a route outside of the included apps, axum
    /// panics. If the node has another schema with the name of one of yours, yours gets the prefix `App`.
    ///
    /// The statuses and bodies of your handlers arrive unchanged. If one of axum's extractors refuses a request, the
    /// client gets a problem with axum's reason. So it does for an empty 405, and for a plain text that begins like
    /// such a reason. On a node without tokens, a handler with `Caller` responds with 401, and `Option<Caller>` is
    /// `None`.
    ///
    /// ```
    /// use axum::{Router, routing::get};
    /// use quorate::{http::{App, Caller}, prelude::*};
    ///
    /// let routes = Router::new().route("/v1/me", get(async |caller: Caller| caller.name().to_owned()));
    /// let builder = Cluster::in_memory(1).routes(App { routes, ..App::default() });
    /// ```
    ///
    /// In a script of the console, `changeButton` makes a button that appears only if the token may use its route. Its
    /// `change` sends the request with an idempotency key, and `ask` opens a dialog first:
    ///
    /// ```js
    /// const emptyButton = (cart) =>
    ///   changeButton("Empty", { route: "POST /v1/carts/{id}/empty", id: cart.id }, (change) => ask({
    ///     title: `Empty the cart of ${cart.owner}?`, subject: cart.owner, confirm: "Empty", act: () => change(),
    ///   }));
    /// ```
    #[cfg(feature = "http")]
    pub fn routes(mut self, routes: quorate_http::App) -> Self {
        self.parts.routes.push(OwnApp { app: routes, scope: None });
        self
    }

    /// Like [`Builder::routes`]. A token with the scope `app:NAME` may use these routes, too, unless they are for
    /// administration.
    ///
    /// ```
    /// use axum::{Router, routing::post};
    /// use quorate::{http::App, prelude::*};
    ///
    /// let routes = Router::new().route("/v1/reviews", post(async || "thank you"));
    /// let builder = Cluster::in_memory(1).scoped_routes("reviews", App { routes, ..App::default() });
    /// ```
    #[cfg(feature = "http")]
    pub fn scoped_routes(mut self, name: &str, routes: quorate_http::App) -> Self {
        self.parts.routes.push(OwnApp { app: routes, scope: Some(name.into()) });
        self
    }

    /// Registers an entity type. Register the same ones on every node. A type with [routes of its own](macro@crate::entity)
    /// needs `app(Type::with_routes())` instead.
    ///
    /// ```
    #[doc = include_str!("../doc_counter.txt")]
    /// let builder = Cluster::in_memory(1).entity::<Counter>();
    /// ```
    pub fn entity<E: quorate_entity::Entity>(self) -> Self {
        self.map_runtime(|runtime| runtime.entity::<E>())
    }

    /// Registers an entity type, and lets the feed of changes show it. [`set_feed`](super::Handle::set_feed)
    /// chooses the types that it does show. Do the same on every node.
    ///
    /// ```
    #[doc = include_str!("../doc_counter.txt")]
    /// impl quorate::Published for Counter {
    ///     fn view(_id: &str, count: &u64, _version: u64) -> Option<serde_json::Value> {
    ///         Some(serde_json::json!({"count": count}))
    ///     }
    /// }
    ///
    /// let builder = Cluster::in_memory(1).publish::<Counter>();
    /// ```
    pub fn publish<E: quorate_entity::Published>(self) -> Self {
        self.map_runtime(|runtime| runtime.publish::<E>())
    }

    /// Sets the pause of a command that makes an entity of this type panic. It doubles from `min` to `max` with each
    /// further panic. The default is from 10 ms to 10 s. Other commands do not wait.
    pub fn entity_backoff<E: quorate_entity::Entity>(self, min: Duration, max: Duration) -> Self {
        self.map_runtime(|runtime| runtime.entity_backoff::<E>(min, max))
    }

    /// Registers the handler of the jobs called `name`. It runs at least once for each job. Its input is any type
    /// that can be decoded, its output any type that can be encoded; `Vec<u8>` is passed unchanged. The handler's
    /// queue sets the concurrency, rate and retries: see [`Builder::task_queue`].
    ///
    /// ```
    /// # use quorate::prelude::*;
    /// let builder = Cluster::in_memory(1).task_handler("greet", async |_, name: String| Ok(format!("Hello, {name}!")));
    /// ```
    pub fn task_handler<P, R, F, Fut>(self, name: &str, handler: F) -> Self
    where
        P: DeserializeOwned + Send + 'static,
        R: Serialize + Send + 'static,
        F: Fn(TaskContext, P) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<R, TaskError>> + Send + 'static,
    {
        self.map_runtime(|runtime| runtime.task_handler(name, handler))
    }

    /// Sets the options of the queue for the handler `name`. Set the same on every node.
    ///
    /// ```
    /// # use quorate::prelude::*;
    /// let four_at_once = TaskQueue { concurrency: Some(4), ..TaskQueue::default() };
    /// let builder = Cluster::in_memory(1).task_handler("ping", async |_, (): ()| Ok(())).task_queue("ping", four_at_once);
    /// ```
    pub fn task_queue(self, name: &str, queue: TaskQueue) -> Self {
        if self.parts.at_start.is_empty() {
            return self.map_runtime(|runtime| runtime.task_queue(name, queue));
        }
        // After the apps that register at the start, so that it can change their queues.
        let name = name.to_owned();
        self.at_start(move |runtime, _| Ok(runtime.task_queue(&name, queue)))
    }

    /// Like [`Builder::task_handler`], for a handler that asks entities.
    ///
    /// ```
    #[doc = include_str!("../doc_counter.txt")]
    /// async fn count(cluster: Cluster, task: TaskContext, page: String) -> Result<u64, TaskError> {
    ///     let counted = cluster.entity::<Counter>(page).add(1).once(task.idempotency_key).await;
    ///     counted.map_err(|error| TaskError::Retry(error.to_string()))
    /// }
    ///
    /// let builder = Cluster::in_memory(1).entity::<Counter>().task_handler_with_cluster("count", count);
    /// ```
    pub fn task_handler_with_cluster<P, R, F, Fut>(self, name: &str, handler: F) -> Self
    where
        P: DeserializeOwned + Send + 'static,
        R: Serialize + Send + 'static,
        F: Fn(Cluster, TaskContext, P) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<R, TaskError>> + Send + 'static,
    {
        let (name, handler) = (name.to_owned(), Arc::new(handler));
        self.extend(move |extension| {
            let (node, handler) = (extension.node(), handler.clone());
            extension.task_handler(&name, move |context, input: P| {
                let attempt = node.cluster().map(|runtime| handler(Cluster(runtime), context, input));
                async move { attempt.ok_or_else(|| TaskError::Retry("the node is not running".into()))?.await }
            });
        })
    }

    /// Runs a future in the background on each node, from its start. It is dropped when the node stops, but first gets up
    /// to 3 s if it has waited for [`Cluster::draining`](super::Handle::draining). After a panic, `run` is
    /// called again, with a pause that doubles from 100 ms to 10 s.
    ///
    /// ```
    /// # use quorate::prelude::*;
    /// let builder = Cluster::in_memory(1).service(async |cluster: Cluster| {
    ///     cluster.draining().await;
    ///     println!("{} stops", cluster.name());
    /// });
    /// ```
    pub fn service<Fut>(self, run: impl Fn(Cluster) -> Fut + Send + Sync + 'static) -> Self
    where
        Fut: Future<Output = ()> + Send + 'static,
    {
        let run = Arc::new(run);
        self.extend(move |extension| {
            let run = run.clone();
            extension.restarting_service(move |runtime| run(Cluster(runtime)));
        })
    }

    /// Adds parts that need a handle of the node, before each node starts: taps, job handlers that ask entities,
    /// background work. Do the same on every node.
    ///
    /// This registers a service of each shard's owner, and asks it:
    ///
    /// ```
    /// use quorate::{cluster::OwnerService, prelude::*};
    /// use std::{sync::{Arc, atomic::{AtomicU64, Ordering}}, time::Duration};
    ///
    /// #[derive(Default)]
    /// struct Visits(AtomicU64);
    ///
    /// impl OwnerService for Visits {
    ///     const NAME: &'static str = "visits";
    ///     type Request = u64;
    ///     type Reply = u64;
    ///
    ///     async fn answer(self: Arc<Self>, more: u64) -> u64 {
    ///         self.0.fetch_add(more, Ordering::Relaxed) + more
    ///     }
    /// }
    ///
    /// async fn count() -> anyhow::Result<u64> {
    ///     let builder = Cluster::in_memory(3).extend(|node| node.owner_service(|_| Arc::new(Visits::default())));
    ///     let cluster = builder.start().await?;
    ///     Ok(cluster.ask_owner::<Visits>("hall-7", &1, Duration::from_secs(1)).await?) // from any node
    /// }
    /// ```
    pub fn extend(self, extension: impl Fn(&mut Extension<'_>) + Send + 'static) -> Self {
        self.map_runtime(|runtime| runtime.extend(extension))
    }

    /// Changes the configuration before the start: of the node, or of every node of an in-memory cluster.
    ///
    /// ```
    /// # use quorate::prelude::*;
    /// let builder = Cluster::in_memory(1).configure(|config| config.shard.chain_max = 100);
    /// ```
    pub fn configure(mut self, change: impl Fn(&mut Config) + Send + 'static) -> Self {
        // The lock lets two owners share a function that is not `Sync`.
        let change = Mutex::new(change);
        let change: Change = Arc::new(move |config| change.lock().unwrap_or_else(PoisonError::into_inner)(config));
        self.parts.changes.push(change.clone());
        self.map_runtime(|runtime| {
            runtime.configure(move |node| {
                let mut config = Config::of(node.clone());
                change(&mut config);
                *node = config.runtime();
            })
        })
    }

    /// Sets the version of the app, such as `env!("CARGO_PKG_VERSION")`. Versions are compared only for equality: see
    /// [`Cluster::all_members_run`](super::Handle::all_members_run). Operators see it in the list of members.
    ///
    /// ```
    /// # use quorate::prelude::*;
    /// let builder = Cluster::in_memory(1).app_version(env!("CARGO_PKG_VERSION"));
    /// ```
    pub fn app_version(self, version: impl Into<String>) -> Self {
        self.map_runtime(|runtime| runtime.app_version(version))
    }

    /// Sets `node.owner_priority`, which is 1 by default. The reachable replica with the highest one owns its shard.
    pub fn owner_priority(self, priority: u32) -> Self {
        self.configure(move |config| config.node.owner_priority = priority)
    }

    /// Lets the node start although it misreads stored entities of this type, and only logs that. Use it if those
    /// entities are no longer needed. The environment variable `QUORATE_ACCEPT_MISREAD` does the same for types that
    /// are separated by commas.
    pub fn accept_misread(self, entity_type: &str) -> Self {
        self.map_runtime(|runtime| runtime.accept_misread(entity_type))
    }

    /// Sets the clock of the owners, for tests of long time spans: see [`Clock::movable`].
    pub fn clock(self, clock: Clock) -> Self {
        self.map_runtime(|runtime| runtime.clock(clock))
    }

    /// Allows fault injection into disk, clock and network, for tests. Never use it in production: any client of the
    /// HTTP interface can then end the node. The node's clock is then controlled by the faults, and
    /// [`Builder::clock`] has no effect.
    pub fn allow_faults(self) -> Self {
        self.map_runtime(AppBuilder::allow_faults)
    }

    /// Reads the data directory of a stopped node as a backup, and starts no node. It blocks. The directory is not
    /// changed: it is copied to a temporary directory in `scratch`.
    ///
    /// # Errors
    /// [`SalvageError`].
    pub fn salvage(self, data_dir: &Path, scratch: &Path) -> Result<Salvage, SalvageError> {
        self.finish().map_err(io::Error::other)?.runtime.salvage(data_dir, scratch)
    }

    /// Starts the cluster. A networked node returns as soon as it runs, which may be before it has joined: see
    /// [`Cluster::ready`](super::Handle::ready). An in-process cluster returns when it is ready.
    ///
    /// With the environment variable `QUORATE_AWAIT_RESTORE=1` and the feature `http`, a node of a new cluster first
    /// serves its own routes at `node.http`, until an operator has restored a backup there.
    ///
    /// ```
    #[doc = include_str!("../doc_counter.txt")]
    /// # #[tokio::main] async fn main() -> anyhow::Result<()> {
    /// let cluster = Cluster::in_memory(1).entity::<Counter>().start().await?;
    /// assert_eq!(cluster.entity::<Counter>("visits").add(1).await?, 1);
    /// cluster.shutdown().await;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The configuration is invalid, this build would misread the stored entities, or a port, a directory or another
    /// node's data prevents the start.
    pub async fn start(self) -> Result<Cluster, StartError> {
        let runtime = self.finish()?.into_checked()?;
        let cluster = Cluster(Box::pin(runtime.start()).await?);
        #[cfg(feature = "http")]
        Box::pin(super::waiting::serve_until_restored(&cluster)).await?;
        Ok(cluster)
    }

    /// Registers something that depends on the final configuration.
    pub(crate) fn at_start(
        mut self,
        register: impl FnOnce(AppBuilder, &Config) -> Result<AppBuilder, StartError> + Send + Sync + 'static,
    ) -> Self {
        self.parts.at_start.push(Box::new(register));
        self
    }

    #[cfg(feature = "shop")]
    pub(crate) fn order_hooks(&mut self) -> &mut quorate_shop::library::Hooks {
        &mut self.parts.order_hooks
    }

    /// Changes the runtime's builder. Only for Quorate's own apps and tests.
    #[doc(hidden)]
    pub fn map_runtime(self, change: impl FnOnce(AppBuilder) -> AppBuilder) -> Self {
        Self { runtime: change(self.runtime), ..self }
    }

    /// Applies the changes of the configuration, and then the registrations that need it.
    fn finish(self) -> Result<Self, StartError> {
        let Self { mut runtime, mut parts } = self;
        for change in std::mem::take(&mut parts.changes) {
            change(&mut parts.config);
        }
        for register in std::mem::take(&mut parts.at_start) {
            runtime = register(runtime, &parts.config)?;
        }
        #[cfg(feature = "http")]
        let runtime = crate::erasure::register(runtime, &parts.config)?;
        Ok(Self { runtime, parts })
    }

    /// Checks the configuration, and gives the runtime the parts that its nodes need.
    #[cfg_attr(not(feature = "http"), expect(unused_mut, reason = "features change it"))]
    fn into_checked(self) -> Result<AppBuilder, StartError> {
        let Self { mut runtime, parts } = self;
        if parts.is_whole {
            parts.config.validate().map_err(|error| StartError::Config(error.to_string()))?;
        }
        #[cfg(feature = "program")]
        {
            runtime = with_scheduled_backups(runtime, &parts.config.backup)?;
        }
        #[cfg(feature = "http")]
        {
            let Parts { mut config, routes, .. } = *parts;
            config.fit_http_to_memory();
            config.http.check_files().map_err(StartError::Config)?;
            config.check_exposure().map_err(StartError::Config)?;
            // Before the first thing is counted.
            quorate_telemetry::metrics();
            let mounted = super::routes::Mounted::new(&runtime, config, routes);
            #[cfg(feature = "shop")]
            let mounted = mounted.with_order_hooks(parts.order_hooks);
            mounted.check().map_err(StartError::Config)?;
            *runtime.attachment() = Some(Box::new(mounted));
        }
        Ok(runtime)
    }
}

impl Loaded {
    /// Like [`Cluster::builder`], with this configuration.
    pub fn into_builder(self) -> Builder {
        Cluster::builder(self.config)
    }
}

/// Makes each node follow the section `[backup]` from its start until it stops.
#[cfg(feature = "program")]
fn with_scheduled_backups(runtime: AppBuilder, options: &quorate_backup::Options) -> Result<AppBuilder, StartError> {
    let store = options.store().map_err(|error| StartError::Config(format!("`backup.to`: {error}")))?;
    let options = options.clone();
    Ok(runtime.extend(move |node| {
        options.share(node.shared_settings());
        let Some(store) = store.clone() else { return };
        let options = options.clone();
        node.restarting_service(move |cluster| quorate_backup::run(cluster, store.clone(), options.clone()));
    }))
}
