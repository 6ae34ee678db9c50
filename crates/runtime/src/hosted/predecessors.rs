//! The instances that are still finishing their requests at an earlier owner of the shard.
//!
//! A hand-over does not wait for a busy actor, because that actor may need the shard's other actors. So each session first
//! asks the other nodes for such instances, and starts none of these ids on demand until they have ended. A node that does
//! not answer in time is left out: only a lease excludes a second instance.

use super::HostedTypes;
use crate::{
    clock::deadline_after,
    owner::Session,
    routing::{Receiver, Refusal, Request, Router, Tags},
};
use futures::future::join_all;
use quorate_entity::{EntityKey, GroupId, ShardId};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use tokio::{sync::watch, time::sleep};

const ASK_TIMEOUT: Duration = Duration::from_secs(1);
const ASK_PAUSE: Duration = Duration::from_millis(50);
/// Maximum number of actors in an answer. A full answer stands for all actors.
const KEYS_MAX: usize = 1_000;

#[derive(Default)]
pub struct Predecessors(watch::Sender<Known>);

enum Known {
    Nothing,
    TooMany,
    Stopping(BTreeSet<EntityKey>),
}

impl Default for Known {
    fn default() -> Self {
        Self::Stopping(BTreeSet::new())
    }
}

impl Predecessors {
    /// Asks the nodes until none has such an instance.
    pub fn find(&self, session: &Session, router: &Router) {
        self.0.send_replace(Known::Nothing);
        session.spawn(follow(router.clone(), session.group_id, self.0.clone()));
    }

    pub fn are_gone(&self) -> bool {
        matches!(&*self.0.borrow(), Known::Stopping(keys) if keys.is_empty())
    }

    /// Waits for the first answers, and returns `true` if an instance with this key may still run.
    pub async fn include(&self, key: &EntityKey) -> bool {
        self.until(|known| !matches!(known, Known::Nothing)).await;
        !self.0.borrow().excludes(key)
    }

    pub async fn until_gone(&self, key: &EntityKey) {
        self.until(|known| known.excludes(key)).await;
    }

    async fn until(&self, holds: impl FnMut(&Known) -> bool) {
        // `self` keeps the sender alive.
        _ = self.0.subscribe().wait_for(holds).await;
    }
}

impl Known {
    fn excludes(&self, key: &EntityKey) -> bool {
        matches!(self, Self::Stopping(keys) if !keys.contains(key))
    }
}

/// Asks a node for its instances that are stopping, and that belong to the group's shard among so many. It need not have
/// a replica of that shard.
#[derive(Clone, Serialize, Deserialize)]
pub struct ListStopping {
    pub shards: u16,
}

impl Request for ListStopping {
    type Response = Vec<EntityKey>;
    const TAGS: Tags = Tags::new(&[21, 1], &[22, 0]);

    async fn answer(&self, at: &Receiver<'_>) -> Result<Self::Response, Refusal> {
        let mut keys = Vec::new();
        for of in at.router.parts().get_or(HostedTypes::new).values() {
            let stopping = of.stopping.lock();
            let ids = stopping.keys().filter(|id| self.shards > 0 && ShardId::of(id, self.shards) == at.group.shard());
            keys.extend(ids.take(KEYS_MAX - keys.len()).map(|id| of.key(id.clone())));
        }
        Ok(keys)
    }
}

async fn follow(router: Router, group: GroupId, known: watch::Sender<Known>) {
    let ask =
        |node| router.ask_node(node, group, ListStopping { shards: router.shards() }, deadline_after(ASK_TIMEOUT));
    let mut by_node: BTreeMap<_, _> = router.linked_nodes().into_iter().map(|node| (node, Vec::new())).collect();
    loop {
        let answers = join_all(by_node.keys().map(|node| ask(*node))).await;
        for (keys, answer) in by_node.values_mut().zip(answers) {
            // A slow node keeps its last answer while it is linked.
            *keys = answer.unwrap_or_else(|_| std::mem::take(keys));
        }
        let linked = router.linked_nodes();
        by_node.retain(|node, keys| !keys.is_empty() && linked.contains(node));
        if by_node.values().any(|keys| keys.len() >= KEYS_MAX) {
            known.send_replace(Known::TooMany);
        } else {
            known.send_replace(Known::Stopping(by_node.values().flatten().cloned().collect()));
        }
        if by_node.is_empty() {
            return;
        }
        sleep(ASK_PAUSE).await;
    }
}
