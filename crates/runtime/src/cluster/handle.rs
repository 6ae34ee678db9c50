//! [`Cluster`]: a handle to a running node, or to several in one process.
//!
//! This file has its methods for the node itself. The others are in `requests`, `operations` and `internal`.

use super::{
    advance,
    builder::{Builder, Environment, Kind},
};
use crate::{
    caller::{Caller, catalog_is_silent},
    clock::Clock,
    config::Config,
    node::{
        Node,
        types::{MemberStatus, Phase},
    },
    request::Unavailable,
    routing::{InCluster, Router},
};
use quorate_entity::ShardId;
use quorate_net::transport;
use std::{collections::BTreeMap, path::PathBuf, sync::Arc, time::Duration};

/// The methods of a running node. A `quorate::Cluster` dereferences to this handle, and an
/// [`Extension`](super::Extension) passes it to its services. `quorate::Cluster::from` converts it. Cheap to clone.
#[derive(Clone)]
pub struct Cluster {
    nodes: Arc<Nodes>,
    index: usize,
    /// True for the handle of a program, whose requests need admission. Services and job handlers finish admitted work.
    pub(super) is_client: bool,
}

/// The nodes behind a handle.
pub(super) struct Nodes {
    pub all: Vec<Arc<Node>>,
    /// True if they stop when this value is dropped.
    pub are_owned: bool,
}

impl Drop for Nodes {
    fn drop(&mut self) {
        if self.are_owned {
            self.all.iter().for_each(|node| node.lifecycle.abandon());
        }
    }
}

/// `quorate::Cluster` documents these.
#[doc(hidden)]
impl Cluster {
    pub fn builder(config: Config) -> Builder {
        Builder::of(Kind::Networked(Box::new(config)))
    }

    pub fn single_node(data_dir: impl Into<PathBuf>) -> Builder {
        Builder::of(Kind::SingleNode(Box::new(Config::for_node("node-1", data_dir.into()))))
    }

    pub fn in_memory(nodes: usize) -> Builder {
        Self::in_memory_over(transport::memory::Network::new(), nodes)
    }

    pub fn in_memory_over(network: transport::memory::Network, nodes: usize) -> Builder {
        Builder::of(Kind::InMemory { nodes: nodes.max(1), network }).clock(Clock::movable().0)
    }

    pub fn simulated(config: Config, environment: Environment) -> Builder {
        Builder::of(Kind::Simulated(Box::new(config), environment))
    }

    #[must_use]
    pub fn on_node(&self, index: usize) -> Cluster {
        Self { index: index % self.nodes.all.len(), ..self.clone() }
    }
}

impl Cluster {
    /// A handle that does not keep its nodes running.
    pub(crate) fn of(all: Vec<Arc<Node>>) -> Self {
        Self::with(Nodes { all, are_owned: false })
    }

    pub(super) fn with(nodes: Nodes) -> Self {
        Self { is_client: nodes.are_owned, nodes: Arc::new(nodes), index: 0 }
    }

    pub(crate) fn node(&self) -> &Arc<Node> {
        &self.nodes.all[self.index]
    }

    pub(super) fn nodes(&self) -> &[Arc<Node>] {
        &self.nodes.all
    }

    pub(super) fn command_timeout(&self) -> Duration {
        self.config().shard.command_timeout
    }

    /// The router, once this node has joined, and the default time limit of a request.
    pub(crate) async fn way(&self) -> Result<(Router, Duration), Unavailable> {
        let timeout = self.command_timeout();
        Ok((self.node().router(timeout).await?, timeout))
    }

    /// Waits until this node has joined. Fails if it has stopped.
    pub(super) async fn member_within(&self, timeout: Duration) -> Result<InCluster, Unavailable> {
        self.node().router(timeout).await?;
        Ok(self.node().roster.member.get().cloned().expect("a node with a router has joined"))
    }

    pub(super) async fn member(&self) -> Result<InCluster, Unavailable> {
        self.member_within(self.command_timeout()).await
    }

    /// `None` before this node has joined, and after it has stopped.
    pub(super) async fn running_member(&self) -> Option<InCluster> {
        self.member_within(Duration::ZERO).await.ok()
    }

    pub(super) async fn caller(&self) -> Result<Caller, Unavailable> {
        Ok(self.caller_at(self.member().await?))
    }

    /// Like [`Cluster::caller`], for a request that only the catalog answers.
    pub(super) async fn catalog_caller(&self) -> Result<Caller, Unavailable> {
        self.caller().await.map_err(|_| catalog_is_silent())
    }

    pub(super) fn caller_at(&self, member: InCluster) -> Caller {
        Caller { member, door: self.node().door.clone(), is_client: self.is_client }
    }

    /// The name of this node.
    pub fn name(&self) -> &str {
        &self.node().config.node.name
    }

    /// The cluster's time, in milliseconds since the Unix epoch. Entities use it for their decisions. A jump of this
    /// machine's clock does not change it.
    pub fn now_ms(&self) -> u64 {
        self.node().clock.now_ms()
    }

    /// The members, as this node knows them.
    pub fn members(&self) -> Vec<MemberStatus> {
        self.node().status.members.all()
    }

    /// The app version of each member, by name: see `Builder::app_version`. `None` if the member gives none, or if
    /// this node has not reached it yet. A member that is down has the version that it had last.
    pub fn app_versions(&self) -> BTreeMap<String, Option<String>> {
        self.node().status.app_versions()
    }

    /// True if every member runs this version of the app. Send a new kind of command only then.
    pub fn all_members_run(&self, version: &str) -> bool {
        let versions = self.app_versions();
        !versions.is_empty() && versions.values().all(|theirs| theirs.as_deref() == Some(version))
    }

    /// Waits until this node has joined its cluster, and has recovered its data. If it [fails](Cluster::failed) before, the
    /// error is [`Unavailable::Invalid`] with the reason.
    pub async fn ready(&self, timeout: Duration) -> Result<(), Unavailable> {
        let mut phase = self.node().lifecycle.watch_phase();
        let ready = async { phase.wait_for(|p| *p == Phase::Ready).await.is_ok() };
        tokio::select! {
            biased;
            detail = self.failed() => Err(Unavailable::Invalid { detail }),
            ready = tokio::time::timeout(timeout, ready) => {
                (ready == Ok(true)).then_some(()).ok_or(Unavailable::NoQuorum { shard: ShardId(0) })
            }
        }
    }

    /// Completes when this node begins to stop.
    ///
    /// A service that has waited for this gets up to 3 s to finish, while the node still serves.
    pub async fn draining(&self) {
        self.node().lifecycle.awaited_services.wait_for_caller();
        self.node().lifecycle.stopping().await;
    }

    /// Completes when this node has failed after its start, with the reason: for example a failed disk, or a data
    /// directory of another cluster.
    pub async fn failed(&self) -> String {
        self.node().lifecycle.failed().await
    }

    /// Completes when this node has left its cluster, after its removal by an operator. The node still runs:
    /// [`Cluster::shutdown`] stops it.
    pub async fn left(&self) {
        self.node().lifecycle.left().await;
    }

    /// Hands leadership over, finishes the requests in progress, and stops. The node stays a member. Its data
    /// directory can be opened again at once, even while handles exist. Stops every node of an in-process cluster.
    pub async fn shutdown(&self) {
        // Stop the nodes one by one, so that the remaining ones keep a quorum as long as possible.
        for node in &self.nodes.all {
            node.shutdown().await;
        }
    }

    /// Lets time pass in a `Cluster::in_memory`, and returns when all that was due has settled: timers, tells,
    /// attempts of jobs, and the effects that they lead to. The clock stops at each timer on its way, so a timer that
    /// sets the next one fires for each period. It does not wait for tasks that workers outside the cluster do.
    ///
    /// Real time passes as well. With [`Duration::ZERO`], it only waits, for example after
    /// [`ClockHand::advance`](super::ClockHand::advance).
    ///
    /// # Panics
    /// If the clock cannot be moved: other kinds of cluster need a [`Clock::movable`], and all nodes in this process.
    /// Also if an effect is still due after 30 seconds, such as a tell that its receiver refuses.
    pub async fn advance(&self, by: Duration) {
        advance::advance(self.nodes(), by).await;
    }

    /// Waits as [`Cluster::advance`] does, but moves no clock. Returns the time of the next timer or attempt, in
    /// milliseconds since the epoch. All nodes must be in this process.
    ///
    /// # Errors
    /// An effect is still due after 30 seconds.
    pub async fn settle(&self) -> Result<Option<u64>, Unavailable> {
        let settled = advance::settle(self.nodes(), self.now_ms()).await;
        settled.map_err(|waits_for| Unavailable::Overloaded { limit: format!("the time to wait for {waits_for}") })
    }
}
