//! [`Cluster`]: the handle that a program holds.

use super::{
    AppCluster, Builder, DeadLetterStatus, EffectId, EntityRef, FeedError, FeedSettings, FeedStatus, GrowError, Growth,
    GrowthPlan, Held, HoldError, Idempotency, Listed, Listing, MemberStatus, Network, OwnerService, Page, Receipt,
    ReceiptStatus, ResolveError, Resolved, ShardFeed, TaskStatus, Unavailable,
    backup::{Backup, RestoreError, RestoredBackup},
};
use crate::config::Config;
use bytes::Bytes;
use futures::Stream;
use quorate_entity::{Entity, ShardId};
use quorate_runtime::cluster::Environment;
use std::{collections::BTreeMap, fmt::Display, ops::Deref, path::PathBuf, time::Duration};

/// A handle to a running node and its entities. [`Cluster::in_memory`] returns a handle to several nodes. Cheap to
/// clone.
///
/// The nodes stop in the background when the handle from [`Builder::start`], its clones and their [`EntityRef`]s are all
/// dropped. The handles that services and job handlers get do not keep a node running.
#[derive(Clone)]
pub struct Cluster(pub(super) AppCluster);

impl Cluster {
    /// A networked node with this configuration.
    pub fn builder(config: Config) -> Builder {
        Builder::new(AppCluster::builder(config.runtime()), config, true)
    }

    /// One durable node in `data_dir`, without peers and ports.
    pub fn single_node(data_dir: impl Into<PathBuf>) -> Builder {
        Builder::new(AppCluster::single_node(data_dir), Config::default(), false)
    }

    /// `nodes` nodes in this process, with in-memory storage and links, and four shards. For tests and trials.
    pub fn in_memory(nodes: usize) -> Builder {
        Builder::new(AppCluster::in_memory(nodes), Config::default(), false)
    }

    /// Like [`Cluster::in_memory`], on links that the caller can cut, delay and disturb. The nodes' addresses are
    /// `node-1`, `node-2` and so on.
    pub fn in_memory_over(network: Network, nodes: usize) -> Builder {
        Builder::new(AppCluster::in_memory_over(network, nodes), Config::default(), false)
    }

    /// One node in this process, in an environment that the caller provides. The caller can start, crash and restart
    /// it. [`Builder::start`] returns before it has joined: see [`Cluster::ready`].
    #[doc(hidden)]
    pub fn simulated(config: Config, environment: Environment) -> Builder {
        // It has neither a directory nor ports, which a whole configuration must name.
        Builder::new(AppCluster::simulated(config.runtime(), environment), config, false)
    }

    /// For a cluster of several nodes in this process: the same handle, on node `index` (0-based, modulo the number
    /// of nodes). [`Builder::start`] returns a handle on node 0.
    #[must_use]
    pub fn on_node(&self, index: usize) -> Cluster {
        Self(self.0.on_node(index))
    }

    /// The entity `id` of type `E`. It need not exist yet.
    pub fn entity<E: Entity>(&self, id: impl Into<String>) -> EntityRef<E> {
        self.0.entity::<E>(id)
    }

    /// A page of entities of one type, from all shards. Each shard answers for its own moment, so it is no snapshot.
    pub async fn list<E: Entity>(&self, listing: &Listing) -> Result<Page<Listed<E::State>>, Unavailable> {
        self.0.list::<E>(listing).await
    }

    /// Like [`Cluster::list`], with only the states that `keep` accepts. This node reads the others, too.
    pub async fn list_where<E: Entity>(
        &self,
        listing: &Listing,
        keep: impl Fn(&E::State) -> bool,
    ) -> Result<Page<Listed<E::State>>, Unavailable> {
        self.0.list_where::<E>(listing, keep).await
    }

    /// Sends a request to the service `S` at the owner of the shard that `placement` selects. If the owner is lost, the
    /// next one gets it again, until `timeout`.
    pub async fn ask_owner<S: OwnerService>(
        &self,
        placement: &str,
        request: &S::Request,
        timeout: Duration,
    ) -> Result<S::Reply, Unavailable> {
        self.0.ask_owner::<S>(placement, request, timeout).await
    }

    /// Like [`Cluster::ask_owner`], for the owners of all shards. The replies are in the order of the shards.
    pub async fn ask_owners<S: OwnerService>(
        &self,
        request: &S::Request,
        timeout: Duration,
    ) -> Result<Vec<S::Reply>, Unavailable> {
        self.0.ask_owners::<S>(request, timeout).await
    }

    /// Chooses the types in the feed of changes: see [`Builder::publish`]. Every change that is committed after the call
    /// is in the feed. Without types, it turns the feed off.
    pub async fn set_feed(&self, settings: FeedSettings) -> Result<FeedStatus, FeedError> {
        self.0.set_feed(settings).await
    }

    /// The settings of the feed of changes, and its bounds in each shard.
    pub async fn feed_status(&self) -> Result<FeedStatus, Unavailable> {
        self.0.feed_status().await
    }

    /// The committed changes of one shard.
    pub fn shard_feed(&self, shard: ShardId) -> ShardFeed {
        self.0.shard_feed(shard)
    }

    /// The cluster's time, which entities see, in milliseconds since the Unix epoch.
    pub fn now_ms(&self) -> u64 {
        self.0.now_ms()
    }

    /// Lets time pass in a [`Cluster::in_memory`], and returns when all that was due has settled: timers, tells,
    /// attempts of tasks, and the effects that they lead to. The clock stops at each timer on its way, so a timer that
    /// sets the next one fires for each period. It does not wait for tasks that workers outside the cluster do.
    ///
    /// Real time passes as well. With [`Duration::ZERO`], it only waits, for example after
    /// [`ClockHand::advance`](super::ClockHand::advance).
    ///
    /// # Panics
    /// If the clock cannot be moved: other kinds of cluster need a [`Clock::movable`](super::Clock::movable), and all nodes in this process.
    /// Also if an effect is still due after 30 seconds, such as a tell that its receiver refuses.
    pub async fn advance(&self, by: Duration) {
        self.0.advance(by).await;
    }

    /// Waits as [`Cluster::advance`] does, but moves no clock. Returns the time of the next timer or attempt, in
    /// milliseconds since the epoch. All nodes must be in this process.
    pub async fn settle(&self) -> Result<Option<u64>, Unavailable> {
        self.0.settle().await
    }

    /// Waits until this node has joined its cluster, and has recovered its data.
    pub async fn ready(&self, timeout: Duration) -> Result<(), Unavailable> {
        self.0.ready(timeout).await
    }

    /// Completes when this node begins to stop.
    pub async fn draining(&self) {
        self.0.draining().await;
    }

    /// Completes when this node has failed, with the reason: for example a failed disk.
    pub async fn failed(&self) -> String {
        self.0.failed().await
    }

    /// Hands leadership over, finishes the requests in progress, and releases the data directory. The node stays a
    /// member. Stops every node of an in-process cluster.
    pub async fn shutdown(&self) {
        self.0.shutdown().await;
    }

    /// Completes when this node has left its cluster. It runs until [`Cluster::shutdown`].
    pub async fn left(&self) {
        self.0.left().await;
    }

    /// The name of this node.
    pub fn name(&self) -> &str {
        self.0.name()
    }

    /// The members, as this node knows them.
    pub fn members(&self) -> Vec<MemberStatus> {
        self.0.members()
    }

    /// The app version of each member, by name: see [`Builder::app_version`]. `None` if the member gives none, or if
    /// this node has not reached it yet. A member that is down has the version that it had last.
    pub fn app_versions(&self) -> BTreeMap<String, Option<String>> {
        self.0.app_versions()
    }

    /// True if every member runs this version of the app. Send a new kind of command only then.
    pub fn all_members_run(&self, version: &str) -> bool {
        self.0.all_members_run(version)
    }

    /// Checks a receipt against this node's replica. A write is proven once a majority of the replicas confirms it.
    pub fn check_receipt(&self, receipt: Receipt) -> Result<ReceiptStatus, quorate_storage::Error> {
        self.0.check_receipt(receipt)
    }

    /// Tasks that have not ended, after `after`: at most `limit`, and at most 100.
    pub async fn tasks(&self, after: Option<EffectId>, limit: usize) -> Result<Page<TaskStatus>, Unavailable> {
        self.0.tasks(after, limit).await
    }

    /// Dead letters after `after`: at most `limit`, and at most 100.
    pub async fn dead_letters(
        &self,
        after: Option<EffectId>,
        limit: usize,
    ) -> Result<Page<DeadLetterStatus>, Unavailable> {
        self.0.dead_letters(after, limit).await
    }

    /// One dead letter, with the payload of its task or the command of its tell.
    pub async fn dead_letter(&self, id: EffectId) -> Result<Option<(DeadLetterStatus, Vec<u8>)>, Unavailable> {
        self.0.dead_letter(id).await
    }

    /// Retries a dead letter under its first key, with all its attempts and its full time.
    pub async fn retry_dead_letter(
        &self,
        id: EffectId,
        idempotency: Option<Idempotency>,
    ) -> Result<Resolved, ResolveError> {
        self.0.retry_dead_letter(id, idempotency).await
    }

    /// Deletes a dead letter permanently.
    pub async fn discard_dead_letter(
        &self,
        id: EffectId,
        idempotency: Option<Idempotency>,
    ) -> Result<Resolved, ResolveError> {
        self.0.discard_dead_letter(id, idempotency).await
    }

    /// Holds the cluster until [`Cluster::end_hold`], also through restarts. Commands get [`Unavailable::Held`], and
    /// timers, jobs and tells wait. Reads and backups go on. Jobs in progress get `wait` to end.
    pub async fn hold(&self, wait: Duration) -> Result<Held, HoldError> {
        self.0.hold(wait).await
    }

    /// Ends a hold. Does nothing if the cluster is not held.
    pub async fn end_hold(&self) -> Result<(), HoldError> {
        self.0.end_hold().await
    }

    /// Checks a move to `shards` shards as [`Cluster::grow`] does, and says what it needs. Changes nothing.
    pub async fn plan_growth(&self, shards: u16) -> Result<GrowthPlan, GrowError> {
        self.0.plan_growth(shards).await
    }

    /// Begins a move to `shards` shards, a multiple of the present number. The cluster copies its data in the
    /// background, and switches by itself: [`Cluster::growth`] has the progress. Does nothing if this move is in
    /// progress, or if the cluster has this number of shards.
    pub async fn grow(&self, shards: u16) -> Result<(), GrowError> {
        self.0.grow(shards).await
    }

    /// Cancels the move to more shards before its switch. Does nothing if the last move was cancelled.
    pub async fn cancel_growth(&self) -> Result<(), GrowError> {
        self.0.cancel_growth().await
    }

    /// The number of shards that serve, and the progress of a move to more shards.
    pub async fn growth(&self) -> Result<Growth, Unavailable> {
        self.0.growth().await
    }

    /// Takes a backup of all shards at one moment. Read it at once: a part that is not requested within a minute is lost.
    pub async fn backup(&self) -> Result<Backup, Unavailable> {
        self.0.backup().await
    }

    /// Restores a backup into this cluster, which must have no entities. After a failure, the same backup continues.
    pub async fn restore<E: Display>(
        &self,
        file: impl Stream<Item = Result<Bytes, E>> + Unpin,
    ) -> Result<RestoredBackup, RestoreError> {
        self.0.restore(file).await
    }

    /// Accepts that a setting differs from the one in the restored backup. After a restore with another `gateway.kind`,
    /// payments wait for this call. It does nothing if no work waits for the setting.
    pub async fn accept_setting(&self, key: &str) -> Result<(), Unavailable> {
        self.0.accept_setting(key).await
    }
}

impl From<AppCluster> for Cluster {
    fn from(runtime: AppCluster) -> Self {
        Self(runtime)
    }
}

impl From<Cluster> for AppCluster {
    fn from(cluster: Cluster) -> Self {
        cluster.0
    }
}

/// Gives Quorate's own apps, commands and tests the runtime's further methods. They are no API.
#[doc(hidden)]
impl Deref for Cluster {
    type Target = AppCluster;

    fn deref(&self) -> &AppCluster {
        &self.0
    }
}
