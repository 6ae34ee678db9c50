//! The methods of [`Cluster`] for Quorate's own apps, routes and tests. They are no API.

use super::{
    Cluster, CutLink, EntityStatus, FaultError, FaultSwitch, Feed, Finding, NodeStatus, Phase, Removal, RemoveError,
    ReplicaStatus, ShardHash, ShardStatus,
    certificates::Certificates,
    leaving,
    ownership::{self, TAKE_OVER_TIMEOUT},
    upkeep::Upkeep,
};
use crate::{
    admission::Work,
    backup::{Lineage, RestoredSettings, refresh_settings, waiting},
    caller::{AskError, Step, Tokens},
    catalog::{KnownTokens, RestoredChange, SharedSettings},
    comparison::{RefillError, Replicas},
    config::Config,
    features::{Feature, NotUpgraded},
    hosted::AllActors,
    inspection::{HoldStatus, Holds, Inspector, Resolved},
    node::audit,
    request::{Consistency, Idempotency, Unavailable},
};
use futures::future::BoxFuture;
use quorate_entity::{Entity, NodeId, ShardId};
use std::{
    any::{Any, TypeId},
    collections::BTreeMap,
    convert::Infallible,
    sync::Arc,
    time::Duration,
};
use tokio::{sync::watch, time::Instant};

/// A node that has not joined within this time has no replica to refill.
const REFILL_JOIN_WAIT: Duration = Duration::from_secs(1);

#[doc(hidden)]
impl Cluster {
    /// True if this node has registered `E` itself, and not another type with its name.
    pub fn has_entity<E: Entity>(&self) -> bool {
        self.node().registry.has_entity::<E>()
    }

    /// The value from [`Builder::attachment`](super::Builder::attachment), if it has this type.
    pub fn attachment<T: Any>(&self) -> Option<&T> {
        self.node().attachment.get()?.as_deref()?.downcast_ref()
    }

    /// This node's own value of the type `T`, for data that would otherwise be global to the process.
    pub fn local<T: Any + Default + Send + Sync>(&self) -> Arc<T> {
        let mut locals = self.node().locals.lock();
        let local = locals.entry(TypeId::of::<T>()).or_insert_with(|| Arc::new(T::default()));
        local.clone().downcast().expect("a value is kept under its own type")
    }

    /// The runtime's sections of this node's configuration.
    pub fn config(&self) -> &Config {
        &self.node().config
    }

    /// False for a node that keeps its data in memory, as in a test.
    pub fn is_on_disk(&self) -> bool {
        self.node().directory.storage.space().is_on_disk()
    }

    /// This node's summary of itself and its shards.
    pub fn status(&self) -> NodeStatus {
        self.node().status.summary()
    }

    /// The switch for fault injection into this node.
    ///
    /// # Errors
    /// [`FaultError::NotAllowed`]: the node was not started with `Builder::allow_faults`.
    pub fn faults(&self) -> Result<&FaultSwitch, FaultError> {
        self.node().faults.as_ref().ok_or(FaultError::NotAllowed)
    }

    /// Returns `true` if this node's requests reach a member, over their link or through a relay. True for itself.
    pub fn reaches(&self, member: NodeId) -> bool {
        self.node().roster.reaches(member)
    }

    /// True if this node has neither failed nor left, and reaches most members or a quorum of every shard.
    pub fn reaches_majority(&self) -> bool {
        self.node().status.reaches_majority()
    }

    /// The cut links of this node, and of the members that it is linked with.
    pub fn cut_links(&self) -> Vec<CutLink> {
        self.node().status.cut_links()
    }

    /// The newest protocol version that every member speaks. During a rolling upgrade, it is that of the older build.
    pub fn common_protocol(&self) -> u16 {
        self.node().status.common_protocol()
    }

    /// True if every member has the feature.
    pub fn supports(&self, feature: Feature) -> bool {
        self.common_protocol() >= feature.since()
    }

    /// Fails unless every member has the feature.
    pub fn require(&self, feature: Feature) -> Result<(), NotUpgraded> {
        if self.supports(feature) {
            return Ok(());
        }
        Err(NotUpgraded::among(feature, self.members().into_iter().map(|member| (member.name, member.protocol))))
    }

    /// Every shard, as seen from this node.
    pub fn shards(&self) -> Vec<ShardStatus> {
        self.node().status.shards()
    }

    /// The number of shards; `None` until this node has joined. Unlike [`Cluster::shards`], it waits for no replica's lock.
    pub fn shard_count(&self) -> Option<u16> {
        self.node().roster.member.get().map(|member| member.router.shards())
    }

    /// The events of the cluster, as this node sees them.
    pub fn feed(&self) -> &Feed {
        &self.node().feed
    }

    /// Broken invariants that this node has found and that still exist.
    pub fn findings(&self) -> Vec<Finding> {
        audit::findings(self.node().roster.hosts())
    }

    /// The running hashes of this node's replicas, by shard.
    pub fn state_hashes(&self) -> Vec<ShardHash> {
        audit::state_hashes(self.node().roster.hosts())
    }

    /// This node's present phase, and its changes.
    pub fn phase(&self) -> watch::Receiver<Phase> {
        self.node().lifecycle.watch_phase()
    }

    /// Announces that this node is going to stop. Its phase becomes [`Phase::Draining`], so `/readyz` fails and load
    /// balancers send requests elsewhere. The node still serves everything until [`Cluster::shutdown`].
    pub fn begin_draining(&self) {
        self.node().lifecycle.begin_draining();
    }

    /// The same handle, for work that is admitted. Its steps need admission only inside of
    /// [`as_one_request`](crate::admission::as_one_request).
    #[must_use]
    pub fn past_admission(mut self) -> Self {
        self.is_client = false;
        self
    }

    /// Admits a request to a service that answers without a long wait. Keep the result until the reply has come. Without
    /// a `placement`, the request is for all shards.
    ///
    /// # Errors
    /// The cluster is overloaded, or this node is not a member.
    pub async fn begin_service_step(&self, name: &str, placement: Option<&str>) -> Result<Step, Unavailable> {
        let (router, timeout) = self.way().await?;
        let layout = router.layout();
        let group = placement.map(|placement| layout.group(ShardId::of(placement, layout.shards)));
        Step::begin(&self.node().door, self.is_client, &router, Work { verb: "ask", name, group }, timeout).await
    }

    /// The refusal of a request to this route, if an overload makes it certain before the request is read.
    pub fn early_refusal(&self, method: &str, route: &str) -> Option<BoxFuture<'static, Unavailable>> {
        let door = &self.node().door;
        let door = door.refuse_early(method, route).then(|| door.clone())?;
        Some(Box::pin(async move {
            door.until_refusal_has_its_turn().await;
            Unavailable::too_much_work()
        }))
    }

    /// This node's copy of the tokens. From this call on, it follows each change at once.
    pub fn known_tokens(&self) -> Arc<KnownTokens> {
        self.node().tokens.wanted.notify_one();
        self.node().tokens.clone()
    }

    /// The stored access tokens.
    pub async fn tokens(&self) -> Result<Tokens, Unavailable> {
        Ok(Tokens::new(self.catalog_caller().await?, self.node().tokens.clone()))
    }

    /// The actors of all shards.
    pub async fn all_actors(&self) -> Result<AllActors, Unavailable> {
        let (router, timeout) = self.way().await?;
        Ok(AllActors { router, timeout })
    }

    /// Stops an entity: it refuses all commands until [`Cluster::resume_entity`]. It can still be read. Commands from
    /// other entities, timers and jobs wait. Like everything that is refused for `shard.refusals_for`, they become
    /// dead letters after that time.
    ///
    /// # Errors
    /// Never [`AskError::Rejected`].
    pub async fn stop_entity(
        &self,
        entity_type: &str,
        id: &str,
        idempotency: Option<Idempotency>,
    ) -> Result<Resolved, AskError<Infallible>> {
        self.inspector(entity_type).await?.set_stopped(id, true, idempotency).await
    }

    /// Resumes a stopped entity. Does nothing if it was not stopped.
    ///
    /// # Errors
    /// Like [`Cluster::stop_entity`].
    pub async fn resume_entity(
        &self,
        entity_type: &str,
        id: &str,
        idempotency: Option<Idempotency>,
    ) -> Result<Resolved, AskError<Infallible>> {
        self.inspector(entity_type).await?.set_stopped(id, false, idempotency).await
    }

    /// Reads any entity by type and id, with its state as JSON. The state is `null` for an entity without events,
    /// and for one whose state cannot be encoded.
    pub async fn inspect(
        &self,
        entity_type: &str,
        id: &str,
        consistency: Consistency,
    ) -> Result<(EntityStatus, serde_json::Value), Unavailable> {
        self.inspector(entity_type).await?.state(id, consistency).await
    }

    /// The inspector of a type that this node has registered.
    pub async fn inspector(&self, entity_type: &str) -> Result<Inspector, Unavailable> {
        let unknown = || Unavailable::UnknownType { entity_type: entity_type.to_owned() };
        let registered = self.node().registry.entity_type(entity_type).ok_or_else(unknown)?;
        let (router, timeout) = self.way().await?;
        Ok(Inspector { router, timeout, entity_type: registered.name(), json: registered.json() })
    }

    /// The sorted names of the registered types, each with [`Inspector::takes_commands`].
    pub fn entity_types(&self) -> BTreeMap<&'static str, bool> {
        self.node().registry.entity_types().map(|known| (known.name(), known.json().takes_commands())).collect()
    }

    /// The hold, as this node's replicas know it. They may lag. `None` if none of them is held.
    pub fn local_hold(&self) -> Option<HoldStatus> {
        Holds::new(&self.node().roster.member.get().cloned()?).local()
    }

    /// The hold, as the owners of the shards know it. Like [`Cluster::local_hold`] if they do not answer at once.
    pub async fn hold_status(&self) -> Option<HoldStatus> {
        match self.running_member().await {
            Some(member) => Holds::new(&member).status().await,
            None => self.local_hold(),
        }
    }

    /// The voting replicas that lag, on this node and on the members that it reaches. Each has its shard, its node, and
    /// the number of entries that it lacks, unless it has not answered. Takes a second or more if there are any.
    pub async fn lagging_replicas(&self) -> Vec<(ShardId, NodeId, Option<u64>)> {
        self.node().status.lagging_replicas().await
    }

    /// The replicas on this node and on the members that answer within a second, by shard and node.
    pub async fn replicas(&self) -> Vec<ReplicaStatus> {
        let Some(member) = self.running_member().await else { return Vec::new() };
        Replicas(&member).all().await
    }

    /// Bars this node's replica of a shard, so that the shard's owner refills it. Its present rows are then deleted. Use
    /// it for the wrong replicas when replicas differ and no majority agrees. Repeating the call during the bar changes
    /// nothing.
    ///
    /// # Errors
    /// [`RefillError`].
    pub async fn refill(&self, shard: ShardId) -> Result<(), RefillError> {
        Replicas(&self.member_within(REFILL_JOIN_WAIT).await?).refill(shard).await
    }

    /// Makes this node the owner of every shard that it has a replica of, and returns those shards. They return to their
    /// preferred owners after `keep`.
    ///
    /// # Errors
    /// An owner has not handed its shard over in time. This node's replica may be behind, or differ from the owner's.
    pub async fn take_shards(&self, keep: Duration) -> Result<Vec<ShardId>, Unavailable> {
        ownership::take_shards(&self.node().router(TAKE_OVER_TIMEOUT).await?, keep).await
    }

    /// Removes a member permanently; it may be down. First its shards are filled on other nodes, as far as there are
    /// any. Then it is removed from the member list and, if it runs, stops. Returns when the removal is decided;
    /// [`Cluster::members`] shows when it is complete. Repeating the call changes nothing.
    ///
    /// # Errors
    /// [`RemoveError`].
    pub async fn remove(&self, name: &str, idempotency: Option<Idempotency>) -> Result<Removal, RemoveError> {
        leaving::remove(&self.catalog_caller().await?, name, idempotency).await
    }

    /// The settings that this node compares with its cluster.
    pub fn shared_settings(&self) -> &SharedSettings {
        &self.node().registry.settings
    }

    /// Checks the settings on which some work depends.
    ///
    /// # Errors
    /// This node differs from its cluster in one of them.
    pub fn check_settings(&self, keys: &[&str]) -> Result<(), Unavailable> {
        self.shared_settings()
            .difference(keys)
            .map_or(Ok(()), |key| Err(Unavailable::SettingDiffers { key: key.to_string() }))
    }

    /// The name of a member and the key of a setting, for each difference from the cluster.
    pub fn setting_differences(&self) -> Vec<(String, String)> {
        self.node().status.setting_differences()
    }

    /// The sentences about this node's settings that no operator may overlook.
    pub fn notices(&self) -> Vec<&'static str> {
        self.shared_settings().notices()
    }

    /// The outcomes of backups, the certificates, and the restored settings.
    pub fn upkeep(&self) -> Upkeep<'_> {
        Upkeep {
            member: self.node().roster.member.get().cloned(),
            name: self.name(),
            clock: &self.node().clock,
            settings: self.shared_settings(),
            certificates: self.certificates(),
            backup_interval: self.local(),
        }
    }

    /// The certificates that this node uses.
    pub fn certificates(&self) -> Arc<Certificates> {
        self.local()
    }

    /// The number of shards to which the cluster is moving, as far as this node knows.
    pub fn growing_to(&self) -> Option<u16> {
        let next = self.node().roster.member.get().cloned()?.router.layouts().borrow().next;
        next.map(|next| next.to.shards)
    }

    /// Returns `deadline`, or a later time if a switch to more shards delays requests. That time is 8 seconds
    /// after a resharding or an attempt to switch has begun or ended, and the node retries its own requests until then.
    /// Use this for a wait of your own that must not fail because of a resharding.
    pub fn extend_for_switch(&self, deadline: Instant) -> Instant {
        self.node().roster.member.get().cloned().map_or(deadline, |member| member.router.extend_for_switch(deadline))
    }

    /// The lineage of this cluster, as the replicas on this node know it. It is complete at the owner of shard 0.
    ///
    /// # Errors
    /// This node has not joined a cluster.
    pub async fn lineage(&self) -> Result<Lineage, Unavailable> {
        Lineage::of_replicas(&self.way().await?.0)
    }

    /// The handlers that are suspended. A catalog without a quorum is no error: this node's copy stands in for it.
    pub async fn suspended_handlers(&self, consistency: Consistency) -> Vec<String> {
        if consistency != Consistency::Local
            && let Some(member) = self.node().roster.member.get().cloned()
        {
            refresh_settings(&member).await;
        }
        self.shared_settings().suspended()
    }

    /// Lets the jobs of a handler run. It does nothing if the handler is not suspended.
    ///
    /// # Errors
    /// The catalog has no quorum.
    pub async fn resume_handler(&self, handler: &str) -> Result<(), Unavailable> {
        RestoredSettings(&self.caller().await?).change(RestoredChange::resume(handler)).await
    }

    /// True if this node was started to wait for a restore, even if that has ended.
    pub fn is_started_for_restore(&self) -> bool {
        self.node().registry.awaits_restore
    }

    /// Waits until all shards serve. Returns at once if this node was not started for a restore.
    pub async fn until_restored(&self) {
        while self.is_started_for_restore() {
            if let Ok((router, _)) = self.way().await
                && waiting::last_shard_serves(&router).await
            {
                return;
            }
            tokio::time::sleep(waiting::POLL_INTERVAL).await;
        }
    }

    /// The sorted names of the types that [`Builder::publish`](crate::Builder::publish) has registered.
    pub fn publishable_types(&self) -> Vec<String> {
        self.node().registry.publishers.keys().map(ToString::to_string).collect()
    }

    /// Sentences for an operator about the network, refused requests, the disk, and the wait for a restore.
    pub fn warnings(&self) -> Vec<String> {
        let node = self.node();
        let mut warnings = node.status.network_warnings();
        warnings.extend(node.door.warnings());
        warnings.extend(node.status.disk_warning());
        warnings.extend(node.roster.member.get().cloned().and_then(|member| waiting::warning(&member.router)));
        warnings
    }
}
