//! [`Cluster`]: a handle to a running node, or to several in one process.

use super::{
    builder::{Builder, Environment},
    entity_ref::{EntityRef, History},
    types::EntityStatus,
};
use crate::{
    config::Config,
    features::{Feature, NotUpgraded},
    node::{
        Node,
        audit::{Finding, ShardHash},
        events::Feed,
        faults::{FaultError, FaultSwitch},
        types::{CutLink, MemberStatus, NodeStatus, Phase, ShardStatus},
    },
    request::{Consistency, Query, QueryReply, QueryRequest, StoredState, Unavailable},
};
use quorate_entity::{Entity, EntityKey, NodeId, ShardId};
use quorate_net::transport;
use std::{
    any::{Any, TypeId},
    collections::BTreeMap,
    path::PathBuf,
    sync::Arc,
    time::Duration,
};
use tokio::sync::watch;

/// A handle to a running node and its entities. [`Cluster::in_memory`] returns a handle to several nodes. Cheap to
/// clone.
///
/// The nodes stop in the background when the handle from [`Builder::start`], its clones and their [`EntityRef`]s are all
/// dropped. The handles that services and job handlers get do not keep a node running.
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
            self.all.iter().for_each(|node| node.abandon());
        }
    }
}

impl Cluster {
    /// A networked node with this configuration.
    pub fn builder(config: Config) -> Builder {
        Builder::for_node(config)
    }

    /// One durable node in `data_dir`, without peers and ports.
    pub fn single_node(data_dir: impl Into<PathBuf>) -> Builder {
        Builder::single_node(data_dir.into())
    }

    /// `nodes` nodes in this process, with in-memory storage and links, and four shards. For tests and trials.
    pub fn in_memory(nodes: usize) -> Builder {
        Builder::in_memory(nodes, transport::memory::Network::new())
    }

    /// Like [`Cluster::in_memory`], on links that the caller can cut, delay and disturb. The nodes' addresses are
    /// `node-1`, `node-2` and so on.
    pub fn in_memory_over(network: transport::memory::Network, nodes: usize) -> Builder {
        Builder::in_memory(nodes, network)
    }

    /// One node in this process, in an environment that the caller provides. The caller can start, crash and restart
    /// it. [`Builder::start`] returns before it has joined: see [`Cluster::ready`].
    pub fn simulated(config: Config, environment: Environment) -> Builder {
        Builder::simulated(config, environment)
    }

    /// A handle that does not keep its nodes running.
    pub(crate) fn of(all: Vec<Arc<Node>>) -> Self {
        Self::with(Nodes { all, are_owned: false })
    }

    pub(super) fn with(nodes: Nodes) -> Self {
        Self { is_client: nodes.are_owned, nodes: Arc::new(nodes), index: 0 }
    }

    /// For a cluster of several nodes in this process: the same handle, on node `index` (0-based, modulo the number
    /// of nodes). [`Builder::start`] returns a handle on node 0.
    #[must_use]
    pub fn on_node(&self, index: usize) -> Cluster {
        Self { index: index % self.nodes.all.len(), ..self.clone() }
    }

    /// The number of the cluster's nodes in this process.
    pub(super) fn members_in_process(&self) -> usize {
        self.nodes.all.len()
    }

    pub(crate) fn node(&self) -> &Arc<Node> {
        &self.nodes.all[self.index]
    }

    /// The entity `id` of type `E`. It need not exist yet.
    pub fn entity<E: Entity>(&self, id: impl Into<String>) -> EntityRef<E> {
        EntityRef::new(self.clone(), id.into())
    }

    /// True if this node has registered `E` itself, and not another type with its name.
    pub fn has_entity<E: Entity>(&self) -> bool {
        self.node().registry().has_entity::<E>()
    }

    /// The value from [`Builder::attachment`], if it has this type.
    #[doc(hidden)]
    pub fn attachment<T: Any>(&self) -> Option<&T> {
        self.node().attachment.get()?.as_deref()?.downcast_ref()
    }

    /// This node's own value of the type `T`, for data that would otherwise be global to the process.
    #[doc(hidden)]
    pub fn local<T: Any + Default + Send + Sync>(&self) -> Arc<T> {
        let mut locals = self.node().locals.lock();
        let local = locals.entry(TypeId::of::<T>()).or_insert_with(|| Arc::new(T::default()));
        local.clone().downcast().expect("a value is kept under its own type")
    }

    /// The name of this node.
    pub fn name(&self) -> &str {
        &self.node().config().node.name
    }

    /// The runtime's sections of this node's configuration.
    pub fn config(&self) -> &Config {
        self.node().config()
    }

    /// The cluster's time, in milliseconds since the Unix epoch. Entities use it for their decisions. A jump of this
    /// machine's clock does not change it.
    pub fn now_ms(&self) -> u64 {
        self.node().clock.now_ms()
    }

    /// This node's summary of itself and its shards.
    pub fn status(&self) -> NodeStatus {
        self.node().status()
    }

    /// The switch for fault injection into this node.
    ///
    /// # Errors
    /// [`FaultError::NotAllowed`]: the node was not started with [`Builder::allow_faults`].
    pub fn faults(&self) -> Result<&FaultSwitch, FaultError> {
        self.node().faults().ok_or(FaultError::NotAllowed)
    }

    /// The members, as this node knows them.
    pub fn members(&self) -> Vec<MemberStatus> {
        self.node().members()
    }

    /// Returns `true` if this node's requests reach a member, over their link or through a relay. True for itself.
    pub fn reaches(&self, member: NodeId) -> bool {
        self.node().reaches(member)
    }

    /// True if this node has neither failed nor left, and reaches most members or a quorum of every shard.
    #[doc(hidden)]
    pub fn reaches_majority(&self) -> bool {
        self.node().reaches_majority()
    }

    /// Sentences for an operator about faults of the network that stop no request.
    #[doc(hidden)]
    pub fn network_warnings(&self) -> Vec<String> {
        self.node().network_warnings()
    }

    /// A sentence with the further space that this node's disk needs once, if it needs any.
    #[doc(hidden)]
    pub fn disk_warning(&self) -> Option<String> {
        self.node().disk_warning()
    }

    /// The cut links of this node, and of the members that it is linked with.
    pub fn cut_links(&self) -> Vec<CutLink> {
        self.node().cut_links()
    }

    /// The newest protocol version that every member speaks. During a rolling upgrade, it is that of the older build.
    pub fn common_protocol(&self) -> u16 {
        self.node().common_protocol()
    }

    /// True if every member has the feature.
    #[doc(hidden)]
    pub fn supports(&self, feature: Feature) -> bool {
        self.common_protocol() >= feature.since()
    }

    /// Fails unless every member has the feature.
    #[doc(hidden)]
    pub fn require(&self, feature: Feature) -> Result<(), NotUpgraded> {
        if self.supports(feature) {
            return Ok(());
        }
        Err(NotUpgraded::among(feature, self.members().into_iter().map(|member| (member.name, member.protocol))))
    }

    /// The app version of each member, by name: see [`Builder::app_version`]. `None` if the member gives none, or if
    /// this node has not reached it yet. A member that is down has the version that it had last.
    pub fn app_versions(&self) -> BTreeMap<String, Option<String>> {
        self.node().app_versions()
    }

    /// True if every member runs this version of the app. Send a new kind of command only then.
    pub fn all_members_run(&self, version: &str) -> bool {
        let versions = self.app_versions();
        !versions.is_empty() && versions.values().all(|theirs| theirs.as_deref() == Some(version))
    }

    /// Every shard, as seen from this node.
    pub fn shards(&self) -> Vec<ShardStatus> {
        self.node().shards()
    }

    /// The number of shards; `None` until this node has joined. Unlike [`Cluster::shards`], it waits for no replica's lock.
    #[doc(hidden)]
    pub fn shard_count(&self) -> Option<u16> {
        self.node().shard_count()
    }

    /// The events of the cluster, as this node sees them.
    pub fn feed(&self) -> &Feed {
        self.node().feed()
    }

    /// Broken invariants that this node has found and that still exist.
    pub fn findings(&self) -> Vec<Finding> {
        self.node().findings()
    }

    /// The running hashes of this node's replicas, by shard.
    pub fn state_hashes(&self) -> Vec<ShardHash> {
        self.node().state_hashes()
    }

    /// Reads any entity by type and id, with its state as JSON. The state is `null` for an entity without events,
    /// and for one whose state cannot be encoded.
    pub async fn inspect(
        &self,
        entity_type: &str,
        id: &str,
        consistency: Consistency,
    ) -> Result<(EntityStatus, serde_json::Value), Unavailable> {
        let node = self.node();
        let Some(registered) = node.registry().entity_type(entity_type).cloned() else {
            return Err(Unavailable::UnknownType { entity_type: entity_type.to_owned() });
        };
        let invalid = |detail: String| Unavailable::Invalid { detail };
        let key = EntityKey::new(entity_type, id).map_err(|e| invalid(e.to_string()))?;
        let timeout = node.config().shard.command_timeout;
        let router = node.router(timeout).await?;
        let request = QueryRequest { key: key.clone(), query: Query::State, consistency };
        let QueryReply::State(stored) = router.query(request, timeout).await? else {
            return Err(Unavailable::unexpected_reply());
        };
        let state = match stored.state.as_ref().filter(|state| state.version == registered.state_version()) {
            _ if stored.version == 0 => None,
            Some(state) => Some(state.clone()),
            None => {
                let history = History { router: &router, key: &key, consistency, timeout };
                let mut state = history.guard("default", || registered.empty())?;
                history.fold(stored.version, &mut |event| registered.evolve(&mut state, event)).await?;
                registered.save(&state).ok()
            }
        };
        let state = state.map(|state| registered.state_json(&state)).transpose();
        let mut state = state.map_err(|error| Unavailable::caller_too_old(&key, error))?.unwrap_or_default();
        let group = router.group_of(&key)?;
        if group == quorate_entity::GroupId::CATALOG {
            crate::catalog::Catalog::hide_hashes(&mut state);
        }
        let (owner, StoredState { version, applied_index, stopped, .. }) = (router.owner(group), stored);
        let status = EntityStatus { key, shard: group.shard(), owner, version, applied_index, stopped };
        Ok((status, state))
    }

    /// Waits until this node is [`Phase::Ready`]. If it [fails](Cluster::failed) before, the error is
    /// [`Unavailable::Invalid`] with the reason.
    pub async fn ready(&self, timeout: Duration) -> Result<(), Unavailable> {
        let mut phase = self.node().phase();
        let ready = async { phase.wait_for(|p| *p == Phase::Ready).await.is_ok() };
        tokio::select! {
            biased;
            detail = self.failed() => Err(Unavailable::Invalid { detail }),
            ready = tokio::time::timeout(timeout, ready) => {
                (ready == Ok(true)).then_some(()).ok_or(Unavailable::NoQuorum { shard: ShardId(0) })
            }
        }
    }

    /// This node's present phase, and its changes.
    pub fn phase(&self) -> watch::Receiver<Phase> {
        self.node().phase()
    }

    /// Announces that this node is going to stop. Its phase becomes [`Phase::Draining`], so `/readyz` fails and load
    /// balancers send requests elsewhere. The node still serves everything until [`Cluster::shutdown`].
    pub fn begin_draining(&self) {
        self.node().begin_draining();
    }

    /// Completes when this node begins to stop, through [`Cluster::shutdown`] or [`Cluster::leave`].
    ///
    /// A service that has waited for this gets up to 3 s to finish, while the node still serves.
    pub async fn draining(&self) {
        self.node().wait_for_caller();
        self.node().stopping().await;
    }

    /// Completes when this node has failed after its start, with the reason: for example a failed disk, or a data
    /// directory of another cluster.
    pub async fn failed(&self) -> String {
        self.node().failed().await
    }

    /// Hands leadership over, finishes the requests in progress, and stops. The node stays a member. Its data
    /// directory can be opened again at once, even while handles exist. Stops every node of an in-process cluster.
    pub async fn shutdown(&self) {
        // Stop the nodes one by one, so that the remaining ones keep a quorum as long as possible.
        for node in &self.nodes.all {
            node.shutdown().await;
        }
    }
}
