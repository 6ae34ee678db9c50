//! Short names for the parts of a node and for their methods.

use super::{
    audit::{self, Finding, ShardHash},
    events::Feed,
    faults::FaultSwitch,
    replicas::lag::Lagging,
    running::Node,
    types::{CutLink, MemberStatus, NodeStatus, Phase, ShardStatus},
};
use crate::{
    catalog::{Command, Member, View},
    config::Config,
    owner::{ShardHost, Spawner},
    replica::Registry,
    request::CommandReply,
    routing::InCluster,
};
use quorate_entity::NodeId;
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::watch;

impl Node {
    pub fn config(&self) -> &Config {
        &self.config
    }

    pub fn faults(&self) -> Option<&FaultSwitch> {
        self.faults.as_ref()
    }

    pub fn registry(&self) -> &Arc<Registry> {
        &self.registry
    }

    pub fn feed(&self) -> &Feed {
        &self.feed
    }

    pub fn phase(&self) -> watch::Receiver<Phase> {
        self.lifecycle.watch_phase()
    }

    pub fn begin_draining(&self) {
        self.lifecycle.begin_draining();
    }

    pub fn abandon(&self) {
        self.lifecycle.abandon();
    }

    pub fn wait_for_caller(&self) {
        self.lifecycle.awaited_services.wait_for_caller();
    }

    pub async fn stopping(&self) {
        self.lifecycle.stopping().await;
    }

    pub async fn failed(&self) -> String {
        self.lifecycle.failed().await
    }

    pub async fn left(&self) {
        self.lifecycle.left().await;
    }

    pub fn spawner(&self) -> Spawner {
        self.lifecycle.spawner()
    }

    pub fn app_spawner(&self) -> Spawner {
        self.lifecycle.app_spawner()
    }

    pub fn membership_of_cluster(&self) -> Option<InCluster> {
        self.roster.member.get().cloned()
    }

    pub fn member_id(&self) -> Option<NodeId> {
        self.roster.member_id()
    }

    pub fn view(&self) -> View {
        self.roster.view.get()
    }

    pub fn known_members(&self) -> Vec<Member> {
        self.roster.view.members()
    }

    pub fn hosts(&self) -> Vec<Arc<ShardHost>> {
        self.roster.hosts()
    }

    pub fn reaches(&self, member: NodeId) -> bool {
        self.roster.reaches(member)
    }

    pub async fn ask_catalog(&self, command: &Command) -> Result<CommandReply, String> {
        self.roster.ask_catalog(command).await
    }

    pub async fn read_catalog(&self) -> Option<View> {
        self.roster.read_catalog().await
    }

    pub async fn refresh_routes(&self) -> Option<View> {
        self.roster.refresh_routes().await
    }

    pub fn shard_count(&self) -> Option<u16> {
        self.roster.member.get().map(|member| member.router.shards())
    }

    #[cfg(test)]
    pub fn group(&self, group: quorate_entity::GroupId) -> Option<Arc<crate::replication::Group>> {
        self.replicas.group(group)
    }

    pub fn status(&self) -> NodeStatus {
        self.status.summary()
    }

    pub fn members(&self) -> Vec<MemberStatus> {
        self.status.members.all()
    }

    pub fn shards(&self) -> Vec<ShardStatus> {
        self.status.shards()
    }

    pub fn format(&self) -> u16 {
        self.status.format()
    }

    pub fn reaches_majority(&self) -> bool {
        self.status.reaches_majority()
    }

    pub fn network_warnings(&self) -> Vec<String> {
        self.status.network_warnings()
    }

    pub fn cut_links(&self) -> Vec<CutLink> {
        self.status.cut_links()
    }

    pub fn disk_warning(&self) -> Option<String> {
        self.status.disk_warning()
    }

    pub fn common_protocol(&self) -> u16 {
        self.status.common_protocol()
    }

    pub fn app_versions(&self) -> BTreeMap<String, Option<String>> {
        self.status.app_versions()
    }

    pub fn setting_differences(&self) -> Vec<(String, String)> {
        self.status.setting_differences()
    }

    pub async fn lagging_replicas(&self) -> Vec<Lagging> {
        self.status.lagging_replicas().await
    }

    pub fn findings(&self) -> Vec<Finding> {
        audit::findings(self.roster.hosts())
    }

    pub fn state_hashes(&self) -> Vec<ShardHash> {
        audit::state_hashes(self.roster.hosts())
    }
}
