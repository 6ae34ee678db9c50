//! The version of the app that each member runs. A node asks each process of a peer once.

use super::{
    Node,
    every_second::{every_second, next_check},
    parts::InCluster,
};
use crate::{features::Feature, replication::Service};
use bytes::Bytes;
use futures::future::join_all;
use parking_lot::Mutex;
use quorate_entity::NodeId;
use quorate_net::transport::Class;
use std::{collections::BTreeMap, sync::Arc, time::Duration};

const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// The answers of the peers.
#[derive(Clone, Default)]
pub(super) struct AppVersions(Arc<Mutex<BTreeMap<NodeId, PeerVersion>>>);

#[derive(Clone)]
struct PeerVersion {
    /// The process that answered.
    boot_id: u64,
    version: Option<String>,
}

impl Node {
    /// The app version of each member, by name.
    pub fn app_versions(&self) -> BTreeMap<String, Option<String>> {
        let members = self.view.members().into_iter();
        members.map(|member| (member.name, self.app_version_of(member.node).and_then(|known| known.version))).collect()
    }

    /// True if the member is known to run another version of the app than this node.
    pub(super) fn runs_other_app(&self, member: NodeId) -> bool {
        self.app_version_of(member).is_some_and(|known| known.version.as_deref() != self.registry.app_version())
    }

    fn app_version_of(&self, member: NodeId) -> Option<PeerVersion> {
        if self.member.get().is_some_and(|me| me.node == member) {
            return Some(PeerVersion {
                boot_id: self.boot_id(),
                version: self.registry.app_version().map(str::to_owned),
            });
        }
        let running = self.links().get(&member).filter(|link| link.up).map(|link| link.boot_id);
        let known = self.app_versions.0.lock().get(&member).cloned();
        known.filter(|known| running.is_none_or(|boot_id| boot_id == known.boot_id))
    }
}

/// Runs until the node stops.
pub(super) async fn learn(member: InCluster, versions: AppVersions) {
    let (mut tick, mut changes) = (every_second(), member.watch_links());
    while next_check(&mut tick, &mut changes).await {
        let (links, members) = (member.links(), member.view.members());
        versions.0.lock().retain(|peer, _| members.iter().any(|member| member.node == *peer));
        let is_known =
            |peer: &NodeId, boot_id: u64| versions.0.lock().get(peer).is_some_and(|known| known.boot_id == boot_id);
        let mut asked = Vec::new();
        for (peer, link) in &links {
            if link.up && !is_known(peer, link.boot_id) {
                asked.push(ask(&member, *peer, link.version, link.boot_id));
            }
        }
        let answers = join_all(asked).await;
        versions.0.lock().extend(answers.into_iter().flatten());
    }
}

async fn ask(member: &InCluster, peer: NodeId, protocol: u16, boot_id: u64) -> Option<(NodeId, PeerVersion)> {
    let answer = match protocol {
        0 => return None,
        version if version >= Feature::AppVersions.since() => {
            member.peers.request(peer, Class::Command, Service::AppVersion, ANSWER_TIMEOUT, |_| {}).await.ok()?
        }
        _ => Bytes::new(),
    };
    let version = (!answer.is_empty()).then(|| String::from_utf8_lossy(&answer).into_owned());
    Some((peer, PeerVersion { boot_id, version }))
}
