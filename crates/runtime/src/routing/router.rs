//! Finds the owner of an entity, on this node or another one.

use super::shard_requests::TellsDoneBelow;
use crate::{
    catalog::{Builds, Layout, Layouts, Placement, View},
    clock::deadline_after,
    features::Feature,
    owner::{Attached, OtherShards, ShardHost},
    replica::Registry,
    replication::{PeerClient, Service},
    request::{CommandReply, CommandRequest, Consistency, Settled, TellBatch, Unavailable},
};
use bytes::{Bytes, BytesMut};
use futures::future::BoxFuture;
use parking_lot::{Mutex, RwLock};
use quorate_entity::{__private::backoff, ClusterId, EntityKey, GroupId, NodeId, wire};
use quorate_net::transport::{self, Class};
use serde::{Serialize, de::DeserializeOwned};
use std::{collections::HashMap, sync::Arc, time::Duration};
use tokio::{sync::watch, time::Instant};

const BACKOFF_MIN: Duration = Duration::from_millis(2);
const BACKOFF_MAX: Duration = Duration::from_millis(50);
/// Number of attempts for which a node trusts a replica that the catalog has moved elsewhere.
const REMOVED_REPLICA_ATTEMPTS: u32 = 3;
/// Requests are retried until this long after the catalog has decided a step of a resharding. That covers the pause of
/// a switch, and the time in which the shards work off the requests that have waited. An attempt that is already
/// waiting for its owner keeps its deadline. The time is fixed, because a seal lasts while the catalog has no quorum.
const SWITCH_GRACE: Duration = Duration::from_secs(8);

/// The placement of every group.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Routes {
    /// The version of the catalog.
    pub version: u64,
    /// The layout that serves.
    pub layout: Layout,
    pub layouts: Layouts,
    pub placements: HashMap<GroupId, Placement>,
    pub members: Vec<NodeId>,
    /// The common protocol version that the catalog stores; 0 if it has none.
    pub protocol: u16,
    pub builds: Arc<Builds>,
}

impl From<&View> for Routes {
    fn from(view: &View) -> Self {
        let placements = view.placements.iter().map(|p| (p.group, p.clone())).collect();
        Self {
            version: view.version,
            layout: view.layout(),
            layouts: view.later.layouts.clone(),
            placements,
            members: view.members.iter().map(|member| member.node).collect(),
            protocol: view.later.protocol.unwrap_or(0),
            builds: view.later.builds.clone(),
        }
    }
}

#[derive(Clone)]
pub struct Router(Arc<Inner>);

struct Inner {
    me: NodeId,
    peers: PeerClient,
    registry: Arc<Registry>,
    parts: Attached,
    routes: RwLock<Routes>,
    /// A copy of the layouts in `routes`.
    layouts: watch::Sender<Layouts>,
    /// The end of the last [`SWITCH_GRACE`].
    grace_end: Mutex<Option<Instant>>,
    hosts: RwLock<HashMap<GroupId, Arc<ShardHost>>>,
    hints: Mutex<HashMap<GroupId, NodeId>>,
    /// The entity type that is stored in the catalog's group and not in a shard.
    catalog_type: &'static str,
}

/// The receiver of a request.
pub enum Target {
    Here(Arc<ShardHost>),
    Node(NodeId),
    Nobody,
}

impl Router {
    pub fn new(me: NodeId, peers: PeerClient, registry: Arc<Registry>, catalog_type: &'static str) -> Self {
        Self(Arc::new(Inner {
            me,
            peers,
            registry,
            parts: Attached::default(),
            routes: RwLock::default(),
            layouts: watch::Sender::default(),
            grace_end: Mutex::default(),
            hosts: RwLock::default(),
            hints: Mutex::default(),
            catalog_type,
        }))
    }

    pub fn me(&self) -> NodeId {
        self.0.me
    }

    pub fn registry(&self) -> &Registry {
        &self.0.registry
    }

    /// The state that the higher parts keep for this node.
    pub fn parts(&self) -> &Attached {
        &self.0.parts
    }

    /// This node, and the linked ones.
    pub fn linked_nodes(&self) -> Vec<NodeId> {
        let links = self.peers().transport.links();
        let links = links.borrow();
        let linked = links.iter().filter(|(_, link)| link.up);
        linked.map(|(node, _)| *node).chain([self.me()]).collect()
    }

    /// The builds in this node's copy of the catalog, with the present state of its own.
    pub fn builds(&self) -> Arc<Builds> {
        self.with_own_build(self.stored_builds())
    }

    /// The builds in this node's copy of the catalog.
    pub fn stored_builds(&self) -> Arc<Builds> {
        self.0.routes.read().builds.clone()
    }

    pub(super) fn with_own_build(&self, mut builds: Arc<Builds>) -> Arc<Builds> {
        if self.registry().has_app_types() {
            Arc::make_mut(&mut builds).declare(self.me(), &self.registry().declared_build());
        }
        builds
    }

    pub(super) fn peers(&self) -> &PeerClient {
        &self.0.peers
    }

    pub fn cluster(&self) -> ClusterId {
        self.0.peers.cluster
    }

    /// Ignores routes that are older than the present ones.
    pub fn set_routes(&self, routes: Routes) {
        // An owner that has not heard of its seal must not act on its rows through the new routes.
        let retired = self.hosts().into_iter().filter(|host| routes.layouts.has_retired(host.group().id()));
        retired.for_each(|host| host.stop_serving());
        let mut present = self.0.routes.write();
        if routes.version >= present.version {
            // A node's first routes are no step of a resharding.
            if present.version > 0 && present.layouts != routes.layouts {
                *self.0.grace_end.lock() = Some(deadline_after(SWITCH_GRACE));
            }
            self.0.registry.follow_builds(&routes.builds);
            *present = routes;
            let now = &present.layouts;
            self.0.layouts.send_if_modified(|before| std::mem::replace(before, now.clone()) != *now);
        }
    }

    /// The version of the catalog from which the routes are.
    pub fn version(&self) -> u64 {
        self.0.routes.read().version
    }

    /// The layout that serves.
    pub fn layout(&self) -> Layout {
        self.0.routes.read().layout
    }

    pub fn layouts(&self) -> watch::Receiver<Layouts> {
        self.0.layouts.subscribe()
    }

    /// Returns `deadline`, or a later time if a switch to more shards delays requests.
    pub fn extend_for_switch(&self, deadline: Instant) -> Instant {
        self.0.grace_end.lock().map_or(deadline, |end| end.max(deadline))
    }

    /// The deadline of a request to this group. A switch does not delay the catalog.
    pub(super) fn deadline_at(&self, group: GroupId, deadline: Instant) -> Instant {
        if group == GroupId::CATALOG { deadline } else { self.extend_for_switch(deadline) }
    }

    /// Runs something that asks all shards, and again if the cluster has switched to other shards meanwhile.
    pub async fn over_all_shards<F: Future>(&self, mut run: impl FnMut(u16) -> F) -> F::Output {
        loop {
            let layout = self.layout();
            let result = run(layout.shards).await;
            if self.layout() == layout {
                return result;
            }
        }
    }

    pub fn routes(&self) -> Routes {
        self.0.routes.read().clone()
    }

    /// The group's placement in the catalog, as far as this node knows it.
    pub fn placement(&self, group: GroupId) -> Option<Placement> {
        self.0.routes.read().placements.get(&group).cloned()
    }

    pub fn add_host(&self, host: Arc<ShardHost>) {
        self.0.hosts.write().insert(host.group().id(), host);
    }

    pub fn remove_host(&self, group: GroupId) -> Option<Arc<ShardHost>> {
        self.0.hosts.write().remove(&group)
    }

    pub fn host(&self, group: GroupId) -> Option<Arc<ShardHost>> {
        self.0.hosts.read().get(&group).cloned()
    }

    pub fn hosts(&self) -> Vec<Arc<ShardHost>> {
        self.0.hosts.read().values().cloned().collect()
    }

    /// This node's replicas of the catalog, and of the shards that serve.
    pub fn serving_hosts(&self) -> Vec<Arc<ShardHost>> {
        let (layout, mut hosts) = (self.layout(), self.hosts());
        hosts.retain(|host| host.group().id() == GroupId::CATALOG || layout.has(host.group().id()));
        hosts
    }

    /// The group that the entity belongs to. Fails if its `placement` panics.
    pub fn group_of(&self, key: &EntityKey) -> Result<GroupId, Unavailable> {
        if &*key.entity_type == self.0.catalog_type {
            return Ok(GroupId::CATALOG);
        }
        let layout = self.layout();
        Ok(layout.group(self.0.registry.shard_of(key, layout.shards)?))
    }

    /// The group's owner, as far as this node knows it.
    pub fn owner(&self, group: GroupId) -> Option<NodeId> {
        match self.host(group) {
            Some(host) => host.leadership().leader,
            None => self.0.hints.lock().get(&group).copied(),
        }
    }

    /// The number of shards that this node serves, and the number of all shards.
    pub fn share(&self) -> (usize, usize) {
        let (layout, hosts) = (self.layout(), self.0.hosts.read());
        let served = hosts.values().filter(|host| layout.has(host.group().id()) && host.is_serving()).count();
        (served, usize::from(layout.shards))
    }

    pub fn shards(&self) -> u16 {
        self.layout().shards
    }

    pub fn target(&self, group: GroupId, attempt: u32) -> Target {
        if let Some(host) = self.host(group) {
            let leadership = host.leadership();
            return match leadership.leader {
                Some(_) if leadership.is_me => Target::Here(host),
                // A replica that has been removed hears of no later leader, and may not know of its removal.
                _ if attempt >= REMOVED_REPLICA_ATTEMPTS && self.is_moving_away(group) => {
                    self.remembered(group, attempt)
                }
                Some(leader) if leader != self.0.me => Target::Node(leader),
                _ if host.group().is_voter() => Target::Nobody,
                // The local replica is still being filled or is being removed, so ask another one.
                _ => self.remembered(group, attempt),
            };
        }
        self.remembered(group, attempt)
    }

    fn is_moving_away(&self, group: GroupId) -> bool {
        self.0.routes.read().placements.get(&group).is_some_and(|wanted| !wanted.is_on(self.0.me))
    }

    /// The last known owner, or any replica if none is known.
    fn remembered(&self, group: GroupId, attempt: u32) -> Target {
        if let Some(node) = self.0.hints.lock().get(&group) {
            return Target::Node(*node);
        }
        self.any_replica(group, attempt).map_or(Target::Nobody, Target::Node)
    }

    /// The receiver of a read: the owner, or for a local read this node's replica, or any replica if there is none
    /// here.
    pub fn reader(&self, group: GroupId, consistency: Consistency, attempt: u32) -> Target {
        match (consistency, self.showing(group)) {
            (Consistency::Linearizable, _) => self.target(group, attempt),
            (Consistency::Local, Some(host)) => Target::Here(host),
            (Consistency::Local, None) => self.any_replica(group, attempt).map_or(Target::Nobody, Target::Node),
        }
    }

    /// This node's replica, if it can answer local reads.
    pub(super) fn showing(&self, group: GroupId) -> Option<Arc<ShardHost>> {
        self.host(group).filter(|host| host.has_rows_to_show())
    }

    /// A replica on another node; a different one for each attempt.
    pub(super) fn any_replica(&self, group: GroupId, attempt: u32) -> Option<NodeId> {
        let routes = self.0.routes.read();
        let replicas = routes.placements.get(&group)?.replicas.iter().filter(|replica| **replica != self.0.me);
        let replicas: Vec<NodeId> = replicas.copied().collect();
        replicas.get(attempt as usize % replicas.len().max(1)).copied()
    }

    pub fn learn(&self, group: GroupId, hint: Option<NodeId>) {
        if let Some(node) = hint.filter(|node| *node != self.0.me) {
            self.0.hints.lock().insert(group, node);
        } else {
            self.0.hints.lock().remove(&group);
        }
    }

    pub(super) async fn send<A: Serialize, R: DeserializeOwned>(
        &self,
        node: NodeId,
        service: Service,
        request: &A,
        deadline: Instant,
    ) -> Result<R, SendFailure> {
        let body = wire::encode_in_buffer("request", request).map_err(|_| SendFailure::NotSent)?;
        wire::decode("reply", &self.send_bytes(node, service, body, deadline).await?).map_err(|_| SendFailure::Lost)
    }

    pub(super) async fn send_bytes(
        &self,
        node: NodeId,
        service: Service,
        body: wire::Buffer,
        deadline: Instant,
    ) -> Result<Bytes, SendFailure> {
        let timeout = deadline.saturating_duration_since(Instant::now());
        let write_body = move |out: &mut BytesMut| out.extend_from_slice(body.as_ref());
        let reply = self.0.peers.request(node, Class::Command, service, timeout, write_body);
        match reply.await {
            Ok(reply) => Ok(reply),
            Err(transport::Error::NotConnected(_)) => Err(SendFailure::NotSent),
            Err(transport::Error::Overloaded(_)) => Err(SendFailure::Overloaded),
            Err(transport::Error::Refused { detail, .. }) => {
                tracing::debug!(%node, detail, "a request was refused");
                Err(SendFailure::NotSent)
            }
            Err(transport::Error::TimedOut(_) | transport::Error::Broken(_)) => Err(SendFailure::Lost),
        }
    }

    /// Handles the request of a peer without replicas of some groups: returns the owners of the groups in which this
    /// node votes.
    pub fn handle_owners(&self) -> Result<Bytes, String> {
        let hosts = self.hosts().into_iter().filter(|host| host.group().is_voter());
        let owners: Vec<(GroupId, NodeId)> =
            hosts.filter_map(|host| Some((host.group().id(), host.leadership().leader?))).collect();
        wire::encode("owners", &owners).map(Bytes::from).map_err(|e| e.to_string())
    }

    /// Asks another node for the owners of groups, and stores the answer for groups without a replica here.
    pub async fn ask_owners(&self, node: NodeId, timeout: Duration) {
        let answer = self.send(node, Service::Owners, &(), Instant::now() + timeout).await;
        let owners: Vec<(GroupId, NodeId)> = answer.unwrap_or_default();
        for (group, owner) in owners.into_iter().filter(|(group, _)| self.host(*group).is_none()) {
            self.learn(group, Some(owner));
        }
    }

    /// True if this node has a replica of every group.
    pub fn has_all(&self) -> bool {
        let hosts = self.0.hosts.read();
        self.0.routes.read().placements.keys().all(|group| hosts.contains_key(group))
    }
}

impl OtherShards for Router {
    fn cluster(&self) -> ClusterId {
        self.cluster()
    }

    fn supports(&self, feature: Feature) -> bool {
        let members = match &*self.0.routes.read() {
            routes if routes.protocol >= feature.since() => return true,
            routes => routes.members.clone(),
        };
        // The catalog of a new cluster has no version yet.
        let peers = self.peers();
        let version = |member| if member == self.me() { peers.transport.protocol() } else { peers.version(member) };
        members.into_iter().map(version).min().is_some_and(|lowest| lowest >= feature.since())
    }

    fn builds(&self) -> Arc<Builds> {
        self.builds()
    }

    fn share(&self) -> (usize, usize) {
        self.share()
    }

    fn group_of(&self, key: &EntityKey) -> Option<GroupId> {
        self.group_of(key).ok()
    }

    fn layouts(&self) -> watch::Receiver<Layouts> {
        self.layouts()
    }

    fn tells_done_below(&self, group: GroupId, timeout: Duration) -> BoxFuture<'_, Result<u64, Unavailable>> {
        self.ask_group(group, TellsDoneBelow, timeout)
    }

    fn linked_nodes(&self) -> Vec<NodeId> {
        self.linked_nodes()
    }

    fn command(&self, request: CommandRequest, timeout: Duration) -> BoxFuture<'_, CommandReply> {
        self.command(request, timeout)
    }

    fn tells(&self, batch: TellBatch, timeout: Duration) -> BoxFuture<'_, Settled> {
        Box::pin(self.send_tells(batch, timeout))
    }
}

pub enum SendFailure {
    /// The request certainly did not take effect.
    NotSent,
    Overloaded,
    /// The request may have taken effect.
    Lost,
}

/// Waits before the next attempt. Returns `false` if the deadline comes first.
pub async fn pause(attempt: u32, deadline: Instant) -> bool {
    let until = Instant::now() + backoff(BACKOFF_MIN, BACKOFF_MAX, attempt);
    if until >= deadline {
        return false;
    }
    tokio::time::sleep_until(until).await;
    true
}
