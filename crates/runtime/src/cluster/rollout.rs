//! The progress of a rollout, for operators' routes. It is no API.

pub use crate::owner::unreadable::{Unreadable, UnreadablePart};

use super::Cluster;
use crate::{catalog::Build, features::Feature, inspection::entities::ListUnreadable};
use futures::future::join_all;
use quorate_entity::ShardId;
use serde::Serialize;
use std::time::Duration;

/// A status must not depend on the quorum of a shard.
const OWNER_WAIT: Duration = Duration::from_secs(1);

/// The members run several builds of the app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Rollout {
    /// The builds, the earliest one first.
    pub builds: Vec<RunningBuild>,
    /// True while the earliest build has the versions for all events, timers and tells that are stored.
    pub way_back_open: bool,
}

/// A build of the app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RunningBuild {
    /// Its version, if the app gives one.
    pub app_version: Option<String>,
    /// The names of the members that run it, or have run it before they went down.
    pub nodes: Vec<String>,
}

/// `None` if all members run the same build, as far as this node's copy of the catalog shows.
pub fn rollout(cluster: &Cluster) -> Option<Rollout> {
    let node = cluster.node();
    let (builds, members) = (node.roster.member.get().cloned()?.router.builds(), node.roster.view.members());
    let describe = |build: &Build| {
        let nodes = members.iter().filter(|member| builds.of(member.node) == Some(build));
        RunningBuild {
            app_version: build.app_version.clone(),
            nodes: nodes.map(|member| member.name.clone()).collect(),
        }
    };
    let running: Vec<_> = builds.running().map(describe).collect();
    let way_back_open = builds.reads_all(builds.running().next()?);
    (running.len() > 1).then_some(Rollout { builds: running, way_back_open })
}

/// Some of the events, timers and tells that owners have needed, and cannot read. A shard that does not answer adds none.
pub async fn unreadable(cluster: &Cluster) -> Vec<Unreadable> {
    let Some(member) = cluster.node().roster.member.get().cloned() else { return Vec::new() };
    if member.router.builds().is_empty() || cluster.require(Feature::Rollouts).is_err() {
        return Vec::new();
    }
    let ask = |shard| member.router.ask_shard(ShardId(shard), ListUnreadable, OWNER_WAIT);
    let answers = join_all((0..member.router.shards()).map(ask)).await.into_iter();
    answers.flat_map(Result::unwrap_or_default).collect()
}
