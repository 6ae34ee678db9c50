//! The app version and the owner priority of each member. A node asks each process of a peer once.

use super::{
    Node,
    every_second::{every_second, next_check},
};
use crate::{config::sections::OWNER_PRIORITY_DEFAULT, replication::Service, routing::InCluster};
use bytes::{Buf, Bytes};
use futures::future::join_all;
use parking_lot::Mutex;
use quorate_entity::NodeId;
use quorate_net::transport::Class;
use std::{cmp::Reverse, collections::BTreeMap, sync::Arc, time::Duration};

const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// The body that asks for the owner priority. A request without a body asks for the app version.
const PRIORITY_QUESTION: &[u8] = &[1];

/// The answers of the peers.
#[derive(Default)]
struct Processes(Mutex<BTreeMap<NodeId, Process>>);

#[derive(Clone)]
struct Process {
    /// The process that answered.
    boot_id: u64,
    version: Option<String>,
    owner_priority: u32,
}

impl InCluster {
    fn processes(&self) -> Arc<Processes> {
        self.router.parts().get_or(Processes::default)
    }

    /// The last known priority of a member as an owner.
    pub(super) fn priority_of(&self, member: NodeId) -> Option<u32> {
        if member == self.node {
            return Some(self.config.node.owner_priority);
        }
        self.processes().0.lock().get(&member).map(|process| process.owner_priority)
    }

    /// Puts the best owner first: by the standing of its build, and then by its priority. Equal members keep their order.
    pub(super) fn sort_by_priority(&self, members: &mut [NodeId]) {
        let (builds, priority) =
            (self.router.builds(), |member| self.priority_of(member).unwrap_or(OWNER_PRIORITY_DEFAULT));
        members.sort_by_cached_key(|member| Reverse((builds.standing(*member), priority(*member))));
    }
}

impl Node {
    /// Answers a peer's question.
    pub(super) fn describe_process(&self, question: &[u8]) -> Bytes {
        if question == PRIORITY_QUESTION {
            return Bytes::copy_from_slice(&self.config.node.owner_priority.to_be_bytes());
        }
        self.registry.app_version().unwrap_or_default().to_owned().into()
    }

    /// The app version of each member, by name.
    pub fn app_versions(&self) -> BTreeMap<String, Option<String>> {
        let members = self.view.members().into_iter();
        members.map(|member| (member.name, self.app_version_of(member.node).and_then(|known| known.version))).collect()
    }

    /// True if the member is known to run another version of the app than this node.
    pub(super) fn runs_other_app(&self, member: NodeId) -> bool {
        self.app_version_of(member).is_some_and(|known| known.version.as_deref() != self.registry.app_version())
    }

    fn app_version_of(&self, member: NodeId) -> Option<Process> {
        if self.member.get().is_some_and(|me| me.node == member) {
            return Some(Process {
                boot_id: self.boot_id(),
                version: self.registry.app_version().map(str::to_owned),
                owner_priority: self.config.node.owner_priority,
            });
        }
        let running = self.links().get(&member).filter(|link| link.up).map(|link| link.boot_id);
        let known = self.member.get()?.processes().0.lock().get(&member).cloned();
        known.filter(|known| running.is_none_or(|boot_id| boot_id == known.boot_id))
    }
}

/// Runs until the node stops.
pub(super) async fn learn(member: InCluster) {
    let (mut tick, mut changes) = (every_second(), member.watch_links());
    while next_check(&mut tick, &mut changes).await {
        let (links, members) = (member.links(), member.view.members());
        member.processes().0.lock().retain(|peer, _| members.iter().any(|member| member.node == *peer));
        let is_known = |peer: &NodeId, boot_id: u64| {
            member.processes().0.lock().get(peer).is_some_and(|known| known.boot_id == boot_id)
        };
        let mut asked = Vec::new();
        for (peer, link) in &links {
            if link.up && !is_known(peer, link.boot_id) {
                asked.push(ask(&member, *peer, link.boot_id));
            }
        }
        let answers = join_all(asked).await;
        member.processes().0.lock().extend(answers.into_iter().flatten());
    }
}

async fn ask(member: &InCluster, peer: NodeId, boot_id: u64) -> Option<(NodeId, Process)> {
    let request = |question: &'static [u8]| {
        member.peers.request(peer, Class::Command, Service::AppVersion, ANSWER_TIMEOUT, move |body| {
            body.extend_from_slice(question)
        })
    };
    let answer = request(&[]).await.ok()?;
    let version = (!answer.is_empty()).then(|| String::from_utf8_lossy(&answer).into_owned());
    let owner_priority = request(PRIORITY_QUESTION).await.ok()?.try_get_u32().ok()?;
    Some((peer, Process { boot_id, version, owner_priority }))
}
