//! [`Builder`]: collects entity types and job handlers, then starts one or several nodes with them.

mod engines;
mod start;

#[cfg(test)]
pub(crate) use engines::in_memory_links;
pub use start::StartError;
#[cfg(test)]
pub(crate) use start::in_memory_configs;

use super::{
    extension::{Extend, Extended, Extension, NodeHandle},
    handle::Cluster,
};
use crate::{
    backup::{Salvage, SalvageError},
    catalog::Catalog,
    clock::Clock,
    config::Config,
    feed::{Consumer, FeedBatch, Feeds, StoredCursor, StoredSettings, keep_shards_set},
    hosted::{Hosted, HostedType, Hosting, Lease, Typed},
    owner::failures::ActorKind,
    replica::{
        Registry, TaskContext, TaskError, TaskQueue,
        registry::{publisher::Publisher, typed_handler},
    },
};
use quorate_entity::{Entity, Published};
use quorate_net::{__private::supervision::Backoff, membership, transport};
use quorate_storage::Storage;
use serde::{Serialize, de::DeserializeOwned};
use std::{
    any::{Any, TypeId},
    collections::BTreeSet,
    fmt::Display,
    path::Path,
    sync::Arc,
    time::Duration,
};

/// Collects entity types and job handlers before a node starts.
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

/// A change of a node's configuration.
type Change = Box<dyn Fn(&mut Config) + Send>;

pub(super) enum Kind {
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

/// `quorate::Builder` documents the methods that it passes on.
#[doc(hidden)]
impl Builder {
    pub(super) fn of(kind: Kind) -> Self {
        let mut registry = Registry::default();
        registry.add_entity::<Catalog>();
        // A build without hosted actors or consumers must open the data of one with them.
        registry.add_entity::<Lease>();
        registry.add_entity::<StoredCursor>();
        Self {
            registry,
            kind,
            changes: Vec::new(),
            clock: Clock::default(),
            extensions: vec![Box::new(register_feed) as Extend],
            allows_faults: false,
            shares_runtime: false,
            entities: Vec::new(),
            attachment: None,
            declared: BTreeSet::new(),
            problem: None,
        }
    }

    pub fn entity<E: Entity>(mut self) -> Self {
        self.registry.add_entity::<E>();
        self.entities.push(TypeId::of::<E>());
        self
    }

    pub fn publish<E: Published>(mut self) -> Self {
        self.registry.publishers.insert(E::TYPE, Publisher::of::<E>());
        self.entity::<E>()
    }

    pub fn entity_backoff<E: Entity>(mut self, min: Duration, max: Duration) -> Self {
        let backoff = Backoff::between(min, max);
        if !backoff.is_valid() {
            self.problem.get_or_insert(format!("the entity `{}`: the backoff needs 0 < min <= max", E::TYPE));
        }
        self.registry.backoffs.insert(E::TYPE, backoff);
        self
    }

    /// Checks the name of a hosted actor or a consumer, and keeps its problem for the start.
    fn declare(&mut self, kind: &'static str, name: &str, mut problem: Option<String>) {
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
    pub fn attachment(&mut self) -> &mut Option<Box<dyn Any + Send + Sync>> {
        &mut self.attachment
    }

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

    pub fn task_queue(mut self, name: &str, queue: TaskQueue) -> Self {
        self.registry.add_queue(name, queue);
        self
    }

    pub fn configure(mut self, change: impl Fn(&mut Config) + Send + 'static) -> Self {
        self.changes.push(Box::new(change));
        self
    }

    /// Lets [`Cluster::restore`] take backups of format 1.
    pub fn convert_format_1(mut self, convert: crate::replica::transfer::backup::Convert) -> Self {
        self.registry.convert = Some(convert);
        self
    }

    pub fn app_version(mut self, version: impl Into<String>) -> Self {
        self.registry.set_app_version(version.into());
        self
    }

    /// Has the effect of the environment variable `QUORATE_AWAIT_RESTORE=1`.
    pub fn await_restore(mut self) -> Self {
        self.registry.awaits_restore = true;
        self
    }

    pub fn accept_misread(mut self, entity_type: &str) -> Self {
        self.registry.misread_accepted.insert(entity_type.to_owned());
        self
    }

    pub fn clock(mut self, clock: Clock) -> Self {
        self.clock = clock;
        self
    }

    pub fn extend(mut self, extension: impl Fn(&mut Extension<'_>) + Send + 'static) -> Self {
        self.extensions.push(Box::new(extension));
        self
    }

    pub fn allow_faults(mut self) -> Self {
        self.allows_faults = true;
        self
    }

    /// Runs a node with a network on the caller's runtime, too. That saves wake-ups in a program whose code never blocks.
    pub fn share_runtime(mut self) -> Self {
        self.shares_runtime = true;
        self
    }

    /// For `quorate::Builder::actor`. `make` gets the id and the fence.
    pub fn host<A: Hosted>(
        mut self,
        hosting: Hosting,
        make: impl Fn(Cluster, &str, u64) -> (A, A::Arguments) + Send + Sync + 'static,
    ) -> Self {
        self.declare("actor", A::NAME, hosting.problem());
        let make = Arc::new(make);
        self.extend(move |extension| {
            let node = extension.node();
            let make = make.clone();
            let code = Typed(Box::new(move |id, fence| Some(make(node.cluster()?, id, fence))));
            let hosted = HostedType::new::<A>(hosting.clone(), code);
            let until_stop = hosted.node_stopped.clone().drop_guard();
            extension.service(|_| async move {
                let _until_stop = until_stop;
                ActorKind::Hosted.restarts(A::NAME).increment(0);
                std::future::pending().await
            });
            extension.owner_services.hosted.insert(A::NAME, Arc::new(hosted));
        })
    }

    /// For `quorate::Builder::consumer`.
    pub fn consume<Fut, E: Display>(
        mut self,
        name: &str,
        types: Vec<String>,
        handler: impl Fn(Cluster, FeedBatch) -> Fut + Send + Sync + 'static,
    ) -> Self
    where
        Fut: Future<Output = Result<(), E>> + Send + 'static,
    {
        self.declare("consumer", name, None);
        let name = name.to_owned();
        let handler = Arc::new(handler);
        self.extend(move |extension| {
            let node = extension.node();
            let handler = handler.clone();
            let consumer = Arc::new(Consumer::new(
                name.clone(),
                types.clone(),
                Box::new(move |batch| {
                    let handled = node.cluster().map(|cluster| handler(cluster, batch));
                    Box::pin(async move {
                        let handled = handled.ok_or("the node is not running")?;
                        handled.await.map_err(|error| error.to_string())
                    })
                }),
            ));
            let node = extension.node();
            extension.owner_task(move |shard| consumer.clone().run(feeds_of(node.clone()), shard));
        })
    }

    pub fn salvage(self, data_dir: &Path, scratch: &Path) -> Result<Salvage, SalvageError> {
        Salvage::read(data_dir, scratch, &Extended::of(self.registry, &self.extensions).registry)
    }
}

/// Registers the entity with the settings of the feed, and the Tokio task of its owner.
fn register_feed(extension: &mut Extension<'_>) {
    extension.registry.add_entity::<StoredSettings>();
    let node = extension.node();
    extension.owner_task(move |shard| keep_shards_set(feeds_of(node.clone()), shard));
}

fn feeds_of(node: NodeHandle) -> impl Fn() -> Option<Feeds> {
    move || {
        let cluster = node.cluster()?;
        Some(Feeds(cluster.caller_at(cluster.node().roster.member.get().cloned()?)))
    }
}
