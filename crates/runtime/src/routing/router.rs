//! Finds the owner of an entity, on this node or another one, and repeats a request until there is an answer or the
//! time is up.
//!
//! A request with an unknown outcome is repeated only if its cause or its idempotency key makes that safe. Otherwise
//! the caller is told that the outcome is unknown.

use super::{forwarding, rollout::Next};
use crate::{
    catalog::{Builds, Layout, Layouts, Placement, View},
    clock::deadline_after,
    features::Feature,
    owner::{
        Answer, Ask, OtherShards, ShardHost, ShardRequest,
        hosted::{ActorAsk, Awaited, HostedTypes},
        moving::Resources,
    },
    replica::Registry,
    replication::{PeerClient, Service},
    request::{Cause, CommandReply, CommandRequest, Consistency, QueryReply, QueryRequest, TellBatch, Unavailable},
};
use bytes::{Bytes, BytesMut};
use futures::future::BoxFuture;
use parking_lot::{Mutex, RwLock};
use quorate_entity::{ClusterId, EntityKey, GroupId, NodeId, wire};
use quorate_net::transport::{self, Class};
use quorate_telemetry::Traceparent;
use serde::{Serialize, de::DeserializeOwned};
use std::{collections::HashMap, sync::Arc, time::Duration};
use tokio::{sync::watch, time::Instant};

const BACKOFF_MIN: Duration = Duration::from_millis(2);
const BACKOFF_MAX: Duration = Duration::from_millis(50);
/// Number of attempts for which a node trusts a replica that the catalog has moved elsewhere.
const REMOVED_REPLICA_ATTEMPTS: u32 = 3;
/// Requests are retried until this long after the catalog has decided a step of a move. That covers the pause of a
/// switch, and the time in which the shards work off the requests that have waited. An attempt that is already waiting
/// for its owner keeps its deadline.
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

/// Measures the room on this node. It may block. `None` if the disk cannot be read.
pub type Measure = Box<dyn Fn() -> Option<Resources> + Send + Sync>;

#[derive(Clone)]
pub struct Router(Arc<Inner>);

struct Inner {
    me: NodeId,
    peers: PeerClient,
    registry: Arc<Registry>,
    hosted: HostedTypes,
    routes: RwLock<Routes>,
    /// A copy of the layouts in `routes`.
    layouts: watch::Sender<Layouts>,
    /// The end of the last [`SWITCH_GRACE`].
    grace_end: Mutex<Option<Instant>>,
    measure: Measure,
    /// See [`OtherShards::short_of_space`].
    short_of_space: Mutex<Option<String>>,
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
    pub fn new(
        me: NodeId,
        peers: PeerClient,
        registry: Arc<Registry>,
        hosted: HostedTypes,
        catalog_type: &'static str,
        measure: Measure,
    ) -> Self {
        Self(Arc::new(Inner {
            me,
            peers,
            registry,
            hosted,
            routes: RwLock::default(),
            layouts: watch::Sender::default(),
            grace_end: Mutex::default(),
            measure,
            short_of_space: Mutex::default(),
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

    pub fn hosted(&self) -> &HostedTypes {
        &self.0.hosted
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
            // A node's first routes are no step of a move.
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

    pub(super) fn measure(&self) -> Option<Resources> {
        (self.0.measure)()
    }

    pub fn set_short_of_space(&self, member: Option<String>) {
        *self.0.short_of_space.lock() = member;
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

    /// This node's replica of the entity's group, for the command of a peer. The error is the reply.
    pub(super) fn host_for_command(&self, key: &EntityKey) -> Result<Arc<ShardHost>, CommandReply> {
        self.host(self.group_of(key).map_err(CommandReply::Unavailable)?).ok_or(CommandReply::NotOwner { hint: None })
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

    /// The builds in this node's copy of the catalog.
    pub fn stored_builds(&self) -> Arc<Builds> {
        self.0.routes.read().builds.clone()
    }

    pub fn shards(&self) -> u16 {
        self.layout().shards
    }

    /// Sends a command to its owner. Tries for `timeout`, or until a switch to more shards is over.
    pub fn command(&self, request: CommandRequest, timeout: Duration) -> BoxFuture<'_, CommandReply> {
        self.command_after(None, request, timeout)
    }

    /// Like [`Router::command`], with the reply to a first attempt if there was one.
    pub(super) fn command_after(
        &self,
        mut first: Option<CommandReply>,
        mut request: CommandRequest,
        timeout: Duration,
    ) -> BoxFuture<'_, CommandReply> {
        Box::pin(async move {
            request.traceparent = Traceparent::current();
            let may_repeat = request.idempotency.is_some() || request.cause != Cause::Client;
            let deadline = deadline_after(timeout);
            let (mut attempt, mut unknown) = (0, false);
            let (mut was_link_full, mut needs_later_build) = (false, false);
            loop {
                // The cluster may have switched to other shards since the last attempt.
                let group = match self.group_of(&request.key) {
                    Ok(group) => group,
                    Err(why) => return CommandReply::Unavailable(why),
                };
                let reply = match first.take() {
                    Some(reply) => Some(reply),
                    None => self.try_command(group, attempt, &request, self.deadline_at(group, deadline)).await,
                };
                needs_later_build = needs_later_build && matches!(reply, Some(CommandReply::NotOwner { .. }));
                let reply = match reply {
                    Some(CommandReply::PartlyRead { read, build }) => {
                        let until = self.deadline_at(group, deadline);
                        match Box::pin(self.settle_reading(group, &request, (*read, build), until)).await {
                            Next::Send(command) => {
                                let request = CommandRequest { command, ..request.clone() };
                                Box::pin(self.try_command(group, attempt, &request, until)).await
                            }
                            Next::Repeat => {
                                needs_later_build = true;
                                Some(CommandReply::TryAgain)
                            }
                            Next::Refuse => Some(CommandReply::Unavailable(Unavailable::unknown_fields(&request.key))),
                        }
                    }
                    reply => reply,
                };
                // Only a full link is worth a retry. The caller must know about a full shard.
                was_link_full |= reply.is_none();
                match reply.unwrap_or(CommandReply::TryAgain) {
                    CommandReply::NotOwner { hint } => self.learn(group, hint),
                    CommandReply::TryAgain | CommandReply::PartlyRead { .. } => {}
                    // An earlier attempt with the same key was faster. Its answer is stored by now.
                    CommandReply::Duplicate if request.cause == Cause::Client => unknown = true,
                    CommandReply::Unknown if may_repeat => unknown = true,
                    // A refusal says that nothing happened, but that is true only of the last attempt.
                    CommandReply::Unavailable(ref why) if unknown && !must_be_reported(why, &request.cause) => {
                        return CommandReply::Unknown;
                    }
                    CommandReply::Unavailable(why) if request.cause == Cause::Client => {
                        let why = self.0.registry.explain_refusal(&request.key, &request.command, why);
                        return CommandReply::Unavailable(why);
                    }
                    other => return other,
                }
                attempt += 1;
                if !pause(attempt, self.deadline_at(group, deadline)).await {
                    return if unknown {
                        CommandReply::Unknown
                    } else if needs_later_build {
                        CommandReply::Unavailable(Unavailable::unknown_fields(&request.key))
                    } else if was_link_full {
                        CommandReply::Unavailable(Unavailable::Overloaded { limit: "transport.window".into() })
                    } else {
                        CommandReply::Unavailable(Unavailable::NoQuorum { shard: group.shard() })
                    };
                }
            }
        })
    }

    /// Returns `None` if the link to the owner is full.
    async fn try_command(
        &self,
        group: GroupId,
        attempt: u32,
        request: &CommandRequest,
        deadline: Instant,
    ) -> Option<CommandReply> {
        match self.target(group, attempt) {
            Target::Nobody => Some(CommandReply::NotOwner { hint: None }),
            Target::Here(host) => {
                let answer = tokio::time::timeout_at(deadline, host.command(request.clone())).await;
                Some(answer.unwrap_or(CommandReply::Unknown))
            }
            Target::Node(node) => match self.send_with_deadline(node, Service::Command, request, deadline).await {
                Ok(reply) => Some(reply),
                Err(failure) => self.command_failed(group, failure),
            },
        }
    }

    /// Returns `None` if the link is full.
    pub(super) fn command_failed(&self, group: GroupId, failure: SendFailure) -> Option<CommandReply> {
        let reply = match failure {
            SendFailure::Overloaded => return None,
            SendFailure::NotSent => CommandReply::NotOwner { hint: None },
            SendFailure::Lost => CommandReply::Unknown,
        };
        self.0.hints.lock().remove(&group);
        Some(reply)
    }

    /// Answers a query. Tries as long as [`Router::command`].
    pub fn query(&self, request: QueryRequest, timeout: Duration) -> BoxFuture<'_, Result<QueryReply, Unavailable>> {
        Box::pin(async move {
            let deadline = deadline_after(timeout);
            let mut attempt = 0;
            loop {
                let group = self.group_of(&request.key)?;
                let until = self.deadline_at(group, deadline);
                let reply = match request.consistency {
                    Consistency::Local => self.try_local(group, attempt, &request, until).await,
                    Consistency::Linearizable => self.try_query(group, attempt, &request, until).await,
                };
                match reply {
                    QueryReply::NotOwner { hint } => self.learn(group, hint),
                    QueryReply::Unavailable(unavailable) => return Err(unavailable),
                    answer => return Ok(answer),
                }
                attempt += 1;
                if !pause(attempt, self.deadline_at(group, deadline)).await {
                    return Err(Unavailable::NoQuorum { shard: group.shard() });
                }
            }
        })
    }

    async fn try_query(&self, group: GroupId, attempt: u32, request: &QueryRequest, deadline: Instant) -> QueryReply {
        match self.target(group, attempt) {
            Target::Nobody => QueryReply::NotOwner { hint: None },
            Target::Here(host) => {
                let answer = tokio::time::timeout_at(deadline, host.query(request.clone(), None)).await;
                answer.unwrap_or(QueryReply::NotOwner { hint: None })
            }
            Target::Node(node) => self.ask(node, group, request, deadline).await,
        }
    }

    /// Asks this node's replica, or any other if there is none here.
    async fn try_local(&self, group: GroupId, attempt: u32, request: &QueryRequest, deadline: Instant) -> QueryReply {
        if let Some(host) = self.showing(group) {
            return host.query(request.clone(), None).await;
        }
        match self.any_replica(group, attempt) {
            Some(node) => self.ask(node, group, request, deadline).await,
            None => QueryReply::NotOwner { hint: None },
        }
    }

    async fn ask(&self, node: NodeId, group: GroupId, request: &QueryRequest, deadline: Instant) -> QueryReply {
        match self.send(node, Service::Query, &self.confirmed(group, request), deadline).await {
            Ok(reply) => reply,
            Err(_) => {
                self.0.hints.lock().remove(&group);
                QueryReply::NotOwner { hint: None }
            }
        }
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
    fn showing(&self, group: GroupId) -> Option<Arc<ShardHost>> {
        self.host(group).filter(|host| host.has_rows_to_show())
    }

    /// A replica on another node; a different one for each attempt.
    fn any_replica(&self, group: GroupId, attempt: u32) -> Option<NodeId> {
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

    pub async fn send<A: Serialize, R: DeserializeOwned>(
        &self,
        node: NodeId,
        service: Service,
        request: &A,
        deadline: Instant,
    ) -> Result<R, SendFailure> {
        let body = wire::encode_in_buffer("request", request).map_err(|_| SendFailure::NotSent)?;
        let timeout = deadline.saturating_duration_since(Instant::now());
        let write_body = move |out: &mut BytesMut| out.extend_from_slice(body.as_ref());
        let reply = self.0.peers.request(node, Class::Command, service, timeout, write_body);
        match reply.await {
            Ok(reply) => wire::decode("reply", &reply).map_err(|_| SendFailure::Lost),
            Err(transport::Error::NotConnected(_)) => Err(SendFailure::NotSent),
            Err(transport::Error::Overloaded(_)) => Err(SendFailure::Overloaded),
            Err(transport::Error::Refused { detail, .. }) => {
                tracing::debug!(%node, detail, "a request was refused");
                Err(SendFailure::NotSent)
            }
            Err(transport::Error::TimedOut(_) | transport::Error::Broken(_)) => Err(SendFailure::Lost),
        }
    }

    /// Handles a peer's command. Never forwards it, so requests cannot go in circles.
    pub async fn handle_command(&self, body: Bytes) -> Result<Bytes, String> {
        let (request, left) = forwarding::decode_with_deadline::<CommandRequest>(&body).map_err(|e| e.to_string())?;
        let reply = match self.host_for_command(&request.key) {
            Ok(host) => tokio::time::timeout(left, host.command(request)).await.unwrap_or(CommandReply::Unknown),
            Err(reply) => reply,
        };
        wire::encode("reply", &reply).map(Bytes::from).map_err(|e| e.to_string())
    }

    /// Handles a peer's query. Never forwards it.
    pub async fn handle_query(&self, body: Bytes) -> Result<Bytes, String> {
        let (request, confirmation): (QueryRequest, _) = forwarding::decode(&body).map_err(|e| e.to_string())?;
        let reply = match self.group_of(&request.key).map(|group| self.host(group)) {
            Ok(Some(host)) => host.query(request, confirmation).await,
            Ok(None) => QueryReply::NotOwner { hint: None },
            Err(why) => QueryReply::Unavailable(why),
        };
        wire::encode("reply", &reply).map(Bytes::from).map_err(|e| e.to_string())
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

    fn short_of_space(&self) -> Option<String> {
        self.0.short_of_space.lock().clone()
    }

    fn ask(&self, group: GroupId, ask: Ask, timeout: Duration) -> BoxFuture<'_, Result<Answer, Unavailable>> {
        self.ask_group(group, ask, timeout)
    }

    fn hosting_nodes(&self) -> Vec<NodeId> {
        self.hosting_nodes()
    }

    fn ask_node(&self, node: NodeId, request: ShardRequest, timeout: Duration) -> BoxFuture<'_, Option<Answer>> {
        self.ask_node(node, request, deadline_after(timeout))
    }

    fn tell_actor(&self, ask: ActorAsk) -> BoxFuture<'_, Result<(), Unavailable>> {
        Box::pin(async move { self.ask_actor(ask, Awaited::Mailbox).await.map(drop) })
    }

    fn command(&self, request: CommandRequest, timeout: Duration) -> BoxFuture<'_, CommandReply> {
        self.command(request, timeout)
    }

    fn tells(&self, batch: TellBatch, timeout: Duration) -> BoxFuture<'_, Vec<usize>> {
        Box::pin(self.send_tells(batch, timeout))
    }
}

/// True for a refusal that the sender of an effect must see, because it gives the effect up after enough of them.
fn must_be_reported(refusal: &Unavailable, cause: &Cause) -> bool {
    *cause != Cause::Client && !matches!(refusal, Unavailable::DiskFull { .. } | Unavailable::Held)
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
    let wait = (BACKOFF_MIN * (1 << attempt.min(5))).min(BACKOFF_MAX);
    let until = Instant::now() + wait;
    if until >= deadline {
        return false;
    }
    tokio::time::sleep_until(until).await;
    true
}
