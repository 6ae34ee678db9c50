//! [`Extension`]: parts that run on every node in addition to its entities, with a handle of that node.

use super::{handle::Cluster, upkeep::report_certificates};
use crate::{
    catalog::SharedSettings,
    node::{Node, last_work::as_service},
    owner::failures::ActorKind,
    replica::{
        Registry, TaskContext, TaskError,
        registry::{publisher::Publisher, typed_handler},
        tap::Tap,
    },
    services::{OwnedShard, OwnerService, Services},
};
use futures::future::BoxFuture;
use quorate_entity::{Entity, Published, TimedTask};
use quorate_net::__private::supervision;
use serde::{Serialize, de::DeserializeOwned};
use std::{
    any::type_name,
    sync::{Arc, OnceLock, Weak},
};

/// Adds parts to one node that need a handle of it. See [`super::Builder::extend`].
pub struct Extension<'a> {
    pub(super) registry: &'a mut Registry,
    pub(super) node: NodeHandle,
    pub(super) services: &'a mut Vec<Service>,
    pub(super) owner_services: &'a mut Services,
}

/// The label `kind` of the panics of services.
const SERVICE: &str = "service";

/// Background work that runs as long as its node, with its name.
pub(super) type Service = (&'static str, Box<dyn FnOnce(Cluster) -> BoxFuture<'static, ()> + Send>);

/// A handle to a node that is about to start, runs, or has stopped.
#[derive(Clone, Default)]
pub struct NodeHandle(Arc<OnceLock<Weak<Node>>>);

impl NodeHandle {
    /// The cluster, as seen from the node. `None` before the node has started and after it has stopped.
    pub fn cluster(&self) -> Option<Cluster> {
        self.0.get().and_then(Weak::upgrade).map(|node| Cluster::of(vec![node]))
    }

    fn attach(&self, node: &Arc<Node>) {
        // Set only once, by the code that creates both.
        _ = self.0.set(Arc::downgrade(node));
    }
}

impl Extension<'_> {
    /// The node to which the parts are added.
    pub fn node(&self) -> NodeHandle {
        self.node.clone()
    }

    /// The settings that this node compares with its cluster.
    #[doc(hidden)]
    pub fn shared_settings(&self) -> &SharedSettings {
        &self.registry.settings
    }

    /// Registers an entity type. `tap` receives the decisions of its entities on this node, after the type's earlier taps.
    pub fn tap<E: Entity>(&mut self, tap: Arc<dyn Tap<E>>) {
        self.registry.add_tap(tap);
    }

    /// Like [`super::Builder::publish`], for a type that an app adds in a later release. If the program has a type of
    /// its own with that name, it keeps that one, and this returns `false`.
    pub fn publish_unless_taken<E: Published>(&mut self) -> bool {
        if self.registry.entity_type(E::TYPE).is_none() {
            self.registry.add_entity::<E>();
        }
        let is_registered = self.registry.has_entity::<E>();
        if is_registered {
            self.registry.publishers.insert(E::TYPE, Publisher::of::<E>());
        }
        is_registered
    }

    /// Like [`super::Builder::task_handler`].
    pub fn task_handler<P, R, F, Fut>(&mut self, name: &str, handler: F)
    where
        P: DeserializeOwned + Send + 'static,
        R: Serialize + Send + 'static,
        F: Fn(TaskContext, P) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<R, TaskError>> + Send + 'static,
    {
        self.registry.add_handler_of::<P>(name, typed_handler(handler));
    }

    /// Divides the jobs of a handler into kinds, by their payloads. Under a service's rate limit, each kind has its own
    /// rate, so that the backlog of one kind does not delay the others.
    #[doc(hidden)]
    pub fn task_kinds(&mut self, handler: &str, kind_of: fn(&[u8]) -> &'static str) {
        self.registry.task_kinds.insert(handler.to_owned(), kind_of);
    }

    /// Sets the function for the jobs without a handler in this program. It can pass them to programs in other
    /// languages. The limits of [`TaskQueue`](super::TaskQueue) do not apply to these jobs, and there is no timeout but
    /// their deadline: `fallback` may wait for a result as long as it takes. It is called again with the same
    /// [`TaskContext::idempotency_key`] after [`TaskError::Retry`], and by the next owner of the shard. Only
    /// [`TaskError::Fatal`] counts as a failed attempt; it gives the job up.
    pub fn task_fallback<Fut>(&mut self, fallback: impl Fn(TaskContext, TimedTask) -> Fut + Send + Sync + 'static)
    where
        Fut: Future<Output = Result<Vec<u8>, TaskError>> + Send + 'static,
    {
        self.registry.set_fallback(Arc::new(move |context, task| Box::pin(fallback(context, task))));
    }

    /// Runs a future in the background from the start of the node. It is dropped when the node stops. It cannot be
    /// started again, so its panic [ends the node](Cluster::failed): prefer [`Extension::restarting_service`].
    pub fn service<Fut>(&mut self, run: impl FnOnce(Cluster) -> Fut + Send + 'static)
    where
        Fut: Future<Output = ()> + Send + 'static,
    {
        self.services
            .push((type_name::<Fut>(), Box::new(|cluster| Box::pin(as_service(async { run(cluster).await })))));
    }

    /// Like [`Extension::service`]. After a panic, `run` is called again with a pause that doubles from 100 ms to 10 s.
    /// In a new cluster that waits for a restore, it begins after that restore.
    pub fn restarting_service<Fut>(&mut self, mut run: impl FnMut(Cluster) -> Fut + Send + 'static)
    where
        Fut: Future<Output = ()> + Send + 'static,
    {
        self.service(|cluster| async move {
            cluster.until_restored().await;
            supervision::restart(SERVICE, type_name::<Fut>(), move || run(cluster.clone())).await;
        });
    }

    /// Runs a service at the owner of each shard. `open` is called for each shard that this node begins to own. It
    /// is called again after a pause if it panics, or if a Tokio task from [`OwnedShard::spawn`] does. An owner that is
    /// cut off from its majority ends its services and jobs within about 3 s.
    pub fn owner_service<S: OwnerService>(&mut self, open: impl Fn(OwnedShard) -> Arc<S> + Send + Sync + 'static) {
        self.owner_services.add(open);
    }

    /// Runs a future in the background at the owner of each shard. It is dropped when this node no longer owns the shard,
    /// or is cut off from its majority.
    /// `run` itself is called before the shard's first command, timer or job, and again after a panic.
    pub fn owner_task<Fut>(&mut self, run: impl Fn(OwnedShard) -> Fut + Send + Sync + 'static)
    where
        Fut: Future<Output = ()> + Send + 'static,
    {
        self.owner_services.add_task(run);
    }
}

/// The result of all extensions for one node, before it starts.
pub(super) struct Extended {
    pub registry: Arc<Registry>,
    pub owner_services: Services,
    node: NodeHandle,
    services: Vec<Service>,
}

/// A builder's extensions.
pub(super) type Extend = Box<dyn Fn(&mut Extension<'_>) + Send>;

impl Extended {
    pub fn of(mut registry: Registry, extensions: &[Extend]) -> Self {
        let (node, mut services, mut owner_services) = (NodeHandle::default(), Vec::new(), Services::default());
        // The nodes of one process must not share them.
        registry.settings = SharedSettings::default();
        for extend in extensions {
            extend(&mut Extension {
                registry: &mut registry,
                node: node.clone(),
                services: &mut services,
                owner_services: &mut owner_services,
            });
        }
        Self { registry: Arc::new(registry), owner_services, node, services }
    }

    /// Starts the background work of a node that has just started.
    pub fn begin(self, node: &Arc<Node>) {
        self.node.attach(node);
        // An alert sees the first failure only if the counter has been 0 before.
        for entity_type in self.registry.entity_types() {
            ActorKind::Entity.restarts(entity_type.name()).increment(0);
        }
        node.lifecycle.spawner().spawn(report_certificates(Cluster::of(vec![node.clone()])));
        for (name, service) in self.services {
            node.lifecycle.app_spawner().spawn_as(SERVICE, name, service(Cluster::of(vec![node.clone()])));
        }
    }
}
