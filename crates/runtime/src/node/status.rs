//! The status that a node reports.

use super::{
    Node,
    blocked_gossip::{self, BlockedGossip},
    clocks::Comparison,
    health::{self, Health, Problem},
    types::{CutLink, MemberStatus, NodeStatus, Phase, ShardStatus},
};
use crate::{
    catalog::Placement,
    owner::ShardHost,
    routing::{InCluster, KnownView},
};
use parking_lot::RwLock;
use quorate_entity::NodeId;
use quorate_net::{
    membership,
    transport::{self, LinkView, Transport, is_up},
};
use smallvec::SmallVec;
use std::sync::Arc;
use tokio::sync::watch;

/// The version of this software.
const VERSION: &str = env!("CARGO_PKG_VERSION");
/// A list of this many members needs no allocation.
const USUAL_MEMBERS_MAX: usize = 16;

/// True if the member runs another version than this node.
fn is_other(member: &MemberStatus, own_protocol: u16) -> bool {
    member.version.as_ref().is_some_and(|version| version != VERSION)
        || member.protocol.is_some_and(|protocol| protocol != own_protocol)
}

impl Node {
    pub fn status(&self) -> NodeStatus {
        let member = self.membership_of_cluster();
        let shards = self.shards();
        let without_owner = shards.iter().filter(|s| s.owner.is_none()).map(|s| s.shard);
        let me = member.as_ref().map(|m| m.node);
        let runs_other =
            |member: &MemberStatus| is_other(member, self.transport.protocol()) || self.runs_other_app(member.node);
        NodeStatus {
            cluster: member.as_ref().map(|m| m.peers.cluster),
            node: me,
            name: self.config().node.name.clone(),
            version: VERSION.into(),
            format: self.format(),
            members_of_other_versions: self
                .members()
                .into_iter()
                .filter(runs_other)
                .map(|member| member.name)
                .collect(),
            uptime_ms: u64::try_from(self.uptime().as_millis()).unwrap_or(u64::MAX),
            phase: if self.has_left() { Phase::Left } else { *self.phase().borrow() },
            shards_without_owner: without_owner.collect(),
            shards_without_quorum: health::having(&shards, |shard| shard.without_quorum_ms),
            shards_under_replicated: health::having(&shards, |shard| shard.under_replicated_ms),
            violations: self.violations(),
            shards_owned: shards.iter().filter(|s| s.owner.is_some() && s.owner == me).count(),
            clock_ahead_ms: me.and_then(|me| self.clocks.read().ahead_ms(me)),
            disk_full: self.storage.space().is_read_only(),
        }
    }

    /// `None` until this node has joined.
    pub fn member_id(&self) -> Option<NodeId> {
        self.member.get().map(|member| member.node)
    }

    pub fn members(&self) -> Vec<MemberStatus> {
        self.member_statuses().all()
    }

    pub(super) fn member_statuses(&self) -> MemberStatuses {
        MemberStatuses {
            me: self.member.get().map(|member| member.node),
            transport: self.transport.clone(),
            gossip: self.gossip.lock().as_ref().map(|gossip| gossip.view()),
            view: self.view.clone(),
            clocks: self.clocks.clone(),
            blocked_gossip: self.blocked_gossip.clone(),
        }
    }

    pub fn reaches(&self, member: NodeId) -> bool {
        self.membership_of_cluster().is_some_and(|me| me.node == member) || is_up(&self.links(), member)
    }

    /// True if this node works, and reaches most members or a quorum of every shard. Members whose replicas have moved away
    /// do not count.
    pub fn reaches_majority(&self) -> bool {
        let Some(me) = self.member.get() else { return false };
        if self.has_left() || self.failure.borrow().is_some() {
            return false;
        }
        let view = self.view();
        let links = self.links();
        let counted = || view.members.iter().map(|member| member.node).filter(|node| !view.away.contains(node));
        let reached = counted().filter(|node| *node == me.node || is_up(&links, *node)).count();
        2 * reached > counted().count() || self.shards().iter().all(|shard| shard.without_quorum_ms.is_none())
    }

    pub fn network_warnings(&self) -> Vec<String> {
        let blocked = self.known_members().into_iter().filter(|member| self.blocked_gossip.is_blocked(member.node));
        blocked.map(|member| blocked_gossip::warning(&member.name)).collect()
    }

    pub fn disk_warning(&self) -> Option<String> {
        super::disk::missing_room(self.storage.space())
    }

    pub fn cut_links(&self) -> Vec<CutLink> {
        let members = self.known_members();
        let name = |node| members.iter().find(|member| member.node == node).map(|member| member.name.clone());
        let named = |transport::CutLink { between: [one, other], via }| {
            Some(CutLink { between: [name(one)?, name(other)?], via: name(via)? })
        };
        self.transport.cut_links().into_iter().filter_map(named).collect()
    }

    pub fn shard_count(&self) -> Option<u16> {
        self.member.get().map(|member| member.router.shards())
    }

    pub fn shards(&self) -> Vec<ShardStatus> {
        self.member.get().map(|member| shards(member, &self.health)).unwrap_or_default()
    }
}

/// The sources of the members' status.
#[derive(Clone)]
pub(super) struct MemberStatuses {
    me: Option<NodeId>,
    pub transport: Arc<dyn Transport>,
    pub gossip: Option<watch::Receiver<membership::View>>,
    pub view: KnownView,
    clocks: Arc<RwLock<Comparison>>,
    blocked_gossip: BlockedGossip,
}

impl MemberStatuses {
    pub fn links(&self) -> LinkView {
        self.transport.links().borrow().clone()
    }

    pub fn gossip(&self) -> membership::View {
        self.gossip.as_ref().map(|view| view.borrow().clone()).unwrap_or_default()
    }

    /// The protocol version of each member. Requests need it, so it copies neither the catalog nor the links.
    pub fn protocols(&self) -> SmallVec<Option<u16>, USUAL_MEMBERS_MAX> {
        let members: SmallVec<NodeId, USUAL_MEMBERS_MAX> = self.view.member_ids();
        let links = self.transport.links();
        let links = links.borrow();
        members.into_iter().map(|member| self.protocol_of(member, &links)).collect()
    }

    /// `None` if no link has shown it.
    fn protocol_of(&self, member: NodeId, links: &LinkView) -> Option<u16> {
        match Some(member) == self.me {
            true => Some(self.transport.protocol()),
            false => links.get(&member).map(|link| link.version).filter(|version| *version > 0),
        }
    }

    pub fn all(&self) -> Vec<MemberStatus> {
        let (links, gossip, view) = (self.links(), self.gossip(), self.view.get());
        let clocks = self.clocks.read().clone();
        let status = |member: crate::catalog::Member| {
            let is_self = Some(member.node) == self.me;
            let gossip_record = gossip.get(&member.node);
            let seen = gossip_record.map_or("down", |m| m.state.as_str());
            let linked = is_self || self.transport.is_linked(member.node);
            // Without gossip (in one process), only the link shows the state.
            let gossip = match (is_self, gossip.is_empty()) {
                (true, _) => "alive",
                (false, true) if is_up(&links, member.node) && !self.blocked_gossip.is_blocked(member.node) => "alive",
                _ => seen,
            };
            MemberStatus {
                node: member.node,
                name: member.name,
                address: member.address,
                http: member.http,
                zone: member.zone,
                gossip: gossip.into(),
                linked,
                is_self,
                leaving: view.leaving.contains(&member.node),
                away: view.away.contains(&member.node),
                incarnation: view.incarnation(member.node).number,
                version: match is_self {
                    true => Some(VERSION.into()),
                    false => gossip_record.map(|seen| seen.record.version.clone()),
                },
                protocol: self.protocol_of(member.node, &links),
                clock_ahead_ms: clocks.ahead_ms(member.node),
            }
        };
        view.members.iter().cloned().map(status).collect()
    }
}

/// The status of every shard. Records in `health` when a problem begins or ends.
pub(super) fn shards(member: &InCluster, health: &Health) -> Vec<ShardStatus> {
    let (routes, view, links) = (member.router.routes(), member.view.get(), member.links());
    let mut placements: Vec<&Placement> = routes.placements.values().filter(|p| routes.layout.has(p.group)).collect();
    placements.sort_unstable_by_key(|p| p.group);
    // In a cluster smaller than the replication factor, every node has a replica.
    let staying = view.members.len().saturating_sub(view.leaving.len());
    let replicas_wanted = usize::from(view.replication_factor).min(staying);
    let status = |placement: &Placement| {
        let group = placement.group;
        let mut status = shard_status(placement, member.router.owner(group), member.router.host(group));
        let voters = if status.voters.is_empty() { &status.replicas } else { &status.voters };
        let host = member.router.host(group);
        let reached = || voters.iter().filter(|voter| **voter == member.node || is_up(&links, **voter));
        let up = reached().count();
        let needs_snapshot = |voter: NodeId| host.as_ref().is_some_and(|host| host.group().needs_snapshot(voter));
        let filled = reached().filter(|voter| !needs_snapshot(**voter)).count();
        let is_stalled = host.as_ref().is_some_and(|host| host.group().is_stalled());
        let has_quorum = up * 2 > voters.len() && !is_stalled && (status.voters.is_empty() || status.owner.is_some());
        let note = |problem, stands| health.note(status.shard, problem, stands);
        let without_quorum_ms = note(Problem::WithoutQuorum, !has_quorum);
        let under_replicated_ms = note(Problem::UnderReplicated, filled < replicas_wanted);
        (status.without_quorum_ms, status.under_replicated_ms) = (without_quorum_ms, under_replicated_ms);
        status
    };
    placements.into_iter().map(status).collect()
}

fn shard_status(placement: &Placement, owner: Option<NodeId>, host: Option<Arc<ShardHost>>) -> ShardStatus {
    let lag = host.as_ref().map(|h| h.lag());
    ShardStatus {
        shard: placement.group.shard(),
        replicas: placement.replicas.clone(),
        voters: host.as_ref().map_or_else(Vec::new, |h| h.group().voters()),
        owner,
        term: host.as_ref().map_or(0, |h| h.leadership().term),
        applied_index: lag.as_ref().map(|l| l.applied_index),
        last_log_index: lag.as_ref().map(|l| l.last_log_index),
        outbox: host.as_ref().map_or(0, |h| h.machine().outbox_len()),
        active_entities: host.as_ref().map_or(0, |h| h.active_entities()),
        without_quorum_ms: None,
        under_replicated_ms: None,
    }
}
