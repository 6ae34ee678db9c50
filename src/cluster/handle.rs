//! [`Cluster`]: the handle that a program holds.
//!
//! It wraps the runtime's handle, because every app would have to import an extension trait. Its own state is inside
//! the node, so `From` converts between the two without losing anything.

use super::{Builder, Handle, Network};
use crate::config::Config;
use quorate_runtime::cluster::Environment;
use std::{ops::Deref, path::PathBuf};

/// A handle to a running node and its entities. [`Cluster::in_memory`] returns a handle to several nodes. Cheap to
/// clone.
///
/// It starts nodes and serves their HTTP ports. All other methods, such as [`entity`](Handle::entity) and
/// [`shutdown`](Handle::shutdown), are those of the [`Handle`] to which it dereferences.
///
/// The nodes stop in the background when the handle from [`Builder::start`], its clones and their
/// [`EntityRef`](super::EntityRef)s are all dropped. The handles that services and job handlers get do not keep a node
/// running. A node also stops if the future of its start, or its Tokio runtime, is dropped. In all these cases, it
/// releases its directory and its ports a moment later.
///
/// ```
#[doc = include_str!("../doc_counter.txt")]
/// # #[tokio::main] async fn main() -> anyhow::Result<()> {
/// let cluster = Cluster::in_memory(1).entity::<Counter>().start().await?;
/// let visits = cluster.entity::<Counter>("visits");
/// visits.add(2).await?;
/// visits.ask_once("request-17", CounterCommand::Add { amount: 3 }).await?;
/// assert_eq!(visits.state(Consistency::Linearizable).await?.state, 5);
/// assert_eq!(visits.history(0, 10, Consistency::Linearizable).await?.len(), 2);
/// cluster.shutdown().await;
/// # Ok(()) }
/// ```
#[derive(Clone)]
pub struct Cluster(pub(super) Handle);

impl Cluster {
    /// A networked node with this configuration.
    ///
    /// ```no_run
    /// # use quorate::prelude::*;
    /// # #[tokio::main] async fn main() -> anyhow::Result<()> {
    /// let cluster = Cluster::builder(Config::from_file_and_env("node.toml")?).start().await?;
    /// # Ok(()) }
    /// ```
    pub fn builder(config: Config) -> Builder {
        Builder::new(Handle::builder(config.runtime()), config, true)
    }

    /// One durable node in `data_dir`, without peers and ports.
    ///
    /// ```no_run
    /// # use quorate::prelude::*;
    /// # #[tokio::main] async fn main() -> anyhow::Result<()> {
    /// let cluster = Cluster::single_node("quorate-data").app(Work::new()).start().await?;
    /// # Ok(()) }
    /// ```
    pub fn single_node(data_dir: impl Into<PathBuf>) -> Builder {
        Builder::new(Handle::single_node(data_dir), Config::default(), false)
    }

    /// Up to 1,024 nodes in this process, with in-memory storage and links, and four shards. For tests and trials.
    ///
    /// ```
    /// # use quorate::prelude::*;
    /// # #[tokio::main] async fn main() -> anyhow::Result<()> {
    /// let cluster = Cluster::in_memory(3).start().await?;
    /// assert_eq!(cluster.members().len(), 3);
    /// # Ok(()) }
    /// ```
    pub fn in_memory(nodes: usize) -> Builder {
        Builder::new(Handle::in_memory(nodes), Config::default(), false)
    }

    /// Like [`Cluster::in_memory`], on links that the caller can cut, delay and disturb. The nodes' addresses are
    /// `node-1`, `node-2` and so on.
    pub fn in_memory_over(network: Network, nodes: usize) -> Builder {
        Builder::new(Handle::in_memory_over(network, nodes), Config::default(), false)
    }

    /// One node in this process, in an environment that the caller provides. The caller can start, crash and restart
    /// it. [`Builder::start`] returns before it has joined: see [`Handle::ready`].
    #[doc(hidden)]
    pub fn simulated(config: Config, environment: Environment) -> Builder {
        // It has neither a directory nor ports, which a whole configuration must name.
        Builder::new(Handle::simulated(config.runtime(), environment), config, false)
    }

    /// For a cluster of several nodes in this process: the same handle, on node `index` (0-based, modulo the number
    /// of nodes). [`Builder::start`] returns a handle on node 0.
    ///
    /// ```
    #[doc = include_str!("../doc_counter.txt")]
    /// # #[tokio::main] async fn main() -> anyhow::Result<()> {
    /// let cluster = Cluster::in_memory(3).entity::<Counter>().start().await?;
    /// cluster.on_node(1).entity::<Counter>("visits").add(2).await?;
    /// assert_eq!(cluster.on_node(2).entity::<Counter>("visits").add(3).await?, 5);
    /// # Ok(()) }
    /// ```
    #[must_use]
    pub fn on_node(&self, index: usize) -> Cluster {
        Self(self.0.on_node(index))
    }
}

impl From<Handle> for Cluster {
    fn from(handle: Handle) -> Self {
        Self(handle)
    }
}

impl From<Cluster> for Handle {
    fn from(cluster: Cluster) -> Self {
        cluster.0
    }
}

impl Deref for Cluster {
    type Target = Handle;

    fn deref(&self) -> &Handle {
        &self.0
    }
}
