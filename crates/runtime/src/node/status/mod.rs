//! The status that a node reports.

pub mod health;
pub mod members;

use self::{
    health::Health,
    members::{MemberStatuses, VERSION},
};
use super::{
    agreements::{common_protocol, settings},
    audit,
    directory::disk,
    lifecycle::Lifecycle,
    peers::{processes, roster::Roster},
    replicas::lag::{self, Lagging},
    types::{CutLink, MemberStatus, NodeStatus, Phase, ShardStatus},
};
use crate::clock::millis;
use quorate_net::transport::{self, is_up};
use quorate_storage::Storage;
use std::{collections::BTreeMap, sync::Arc, time::Instant};

/// Answers questions about a node, its members and its shards. It changes none of them.
pub struct Status {
    pub members: MemberStatuses,
    pub health: Health,
    started: Instant,
    roster: Arc<Roster>,
    lifecycle: Arc<Lifecycle>,
    storage: Arc<dyn Storage>,
}

impl Status {
    pub fn new(roster: Arc<Roster>, lifecycle: Arc<Lifecycle>, storage: Arc<dyn Storage>) -> Self {
        let members = MemberStatuses { roster: roster.clone(), clocks: Arc::default() };
        Self { members, health: Health::default(), started: Instant::now(), roster, lifecycle, storage }
    }

    pub fn summary(&self) -> NodeStatus {
        let shards = self.shards();
        let without_owner = shards.iter().filter(|s| s.owner.is_none()).map(|s| s.shard);
        let others = self.members.all().into_iter().filter(|member| self.runs_other_version(member));
        let me = self.roster.member_id();
        NodeStatus {
            cluster: self.roster.member.get().map(|member| member.peers.cluster),
            node: me,
            name: self.roster.config.node.name.clone(),
            version: VERSION.into(),
            format: self.format(),
            members_of_other_versions: others.map(|member| member.name).collect(),
            uptime_ms: millis(self.started.elapsed()),
            phase: if self.lifecycle.has_left() { Phase::Left } else { self.lifecycle.phase() },
            shards_without_owner: without_owner.collect(),
            shards_without_quorum: health::having(&shards, |shard| shard.without_quorum_ms),
            shards_under_replicated: health::having(&shards, |shard| shard.under_replicated_ms),
            violations: audit::violations(&self.roster.hosts()),
            shards_owned: shards.iter().filter(|s| s.owner.is_some() && s.owner == me).count(),
            clock_ahead_ms: me.and_then(|me| self.members.clocks.read().ahead_ms(me)),
            disk_full: self.storage.space().is_read_only(),
        }
    }

    pub fn common_protocol(&self) -> u16 {
        common_protocol::current(&self.roster)
    }

    /// The format of the data that the cluster may have stored.
    pub fn format(&self) -> u16 {
        self.common_protocol().max(self.storage.format().unwrap_or_default())
    }

    /// True if this node works, and reaches most members or a quorum of every shard. Members whose replicas have moved away
    /// do not count.
    pub fn reaches_majority(&self) -> bool {
        let Some(me) = self.roster.member.get() else { return false };
        if self.lifecycle.has_left() || self.lifecycle.has_failed() {
            return false;
        }
        let view = me.view.get();
        let links = me.links();
        let counted = || view.members.iter().map(|member| member.node).filter(|node| !view.away.contains(node));
        let reached = counted().filter(|node| *node == me.node || is_up(&links, *node)).count();
        2 * reached > counted().count() || self.shards().iter().all(|shard| shard.without_quorum_ms.is_none())
    }

    pub fn network_warnings(&self) -> Vec<String> {
        self.roster.gossip.warnings(&self.roster.view.members())
    }

    pub fn disk_warning(&self) -> Option<String> {
        disk::missing_room(self.storage.space())
    }

    pub fn app_versions(&self) -> BTreeMap<String, Option<String>> {
        self.roster.member.get().map(processes::app_versions).unwrap_or_default()
    }

    pub fn setting_differences(&self) -> Vec<(String, String)> {
        self.roster.member.get().map(settings::differences).unwrap_or_default()
    }

    pub async fn lagging_replicas(&self) -> Vec<Lagging> {
        let Some(member) = self.roster.member.get() else { return Vec::new() };
        lag::lagging_replicas(member).await
    }

    pub fn cut_links(&self) -> Vec<CutLink> {
        let members = self.roster.view.members();
        let name = |node| members.iter().find(|member| member.node == node).map(|member| member.name.clone());
        let named = |transport::CutLink { between: [one, other], via }| {
            Some(CutLink { between: [name(one)?, name(other)?], via: name(via)? })
        };
        self.roster.transport.cut_links().into_iter().filter_map(named).collect()
    }

    pub fn shards(&self) -> Vec<ShardStatus> {
        self.roster.member.get().map(|member| health::shards(member, &self.health)).unwrap_or_default()
    }

    /// True if the member runs another version of this software or of the app than this node.
    fn runs_other_version(&self, member: &MemberStatus) -> bool {
        member.version.as_ref().is_some_and(|version| version != VERSION)
            || member.protocol.is_some_and(|protocol| protocol != self.roster.transport.protocol())
            || self.roster.member.get().is_some_and(|me| processes::runs_other_app(me, member.node))
    }
}
