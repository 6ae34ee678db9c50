//! The instances that are still finishing their requests at an earlier owner of the shard.
//!
//! A hand-over does not wait for a busy actor, because that actor may need the shard's other actors. So each session first
//! asks the other nodes for such instances, and starts none of these ids on demand until they have ended. A node that does
//! not answer in time is left out: only a lease excludes a second instance.

use super::{HostedAnswer, HostedAsk, HostedTypes};
use crate::owner::{Answer, Ask, ShardRequest, session::Session};
use futures::future::join_all;
use quorate_entity::{EntityKey, NodeId, ShardId};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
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
    pub fn find(&self, session: &Arc<Session>) {
        self.0.send_replace(Known::Nothing);
        let (theirs, known) = (session.clone(), self.0.clone());
        session.spawn(async move { follow(&theirs, &known).await });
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

/// This node's instances that are stopping, and that belong to this one of so many shards.
pub fn stopping_actors(types: &HostedTypes, shard: ShardId, shards: u16) -> Vec<EntityKey> {
    let mut keys = Vec::new();
    for of in types.values() {
        let stopping = of.stopping.lock();
        let ids = stopping.keys().filter(|id| shards > 0 && ShardId::of(id, shards) == shard);
        keys.extend(ids.take(KEYS_MAX - keys.len()).map(|id| of.key(id.clone())));
    }
    keys
}

async fn follow(session: &Session, known: &watch::Sender<Known>) {
    let mut by_node: BTreeMap<_, _> =
        session.others.hosting_nodes().into_iter().map(|node| (node, Vec::new())).collect();
    loop {
        let answers = join_all(by_node.keys().map(|node| ask(session, *node))).await;
        for (keys, answer) in by_node.values_mut().zip(answers) {
            // A slow node keeps its last answer while it is linked.
            *keys = answer.unwrap_or_else(|| std::mem::take(keys));
        }
        let linked = session.others.hosting_nodes();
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

async fn ask(session: &Session, node: NodeId) -> Option<Vec<EntityKey>> {
    let shards = u16::try_from(session.others.share().1).ok()?;
    let request = ShardRequest { group: session.group_id, ask: Ask::Hosted(HostedAsk::Stopping { shards }) };
    match session.others.ask_node(node, request, ASK_TIMEOUT).await? {
        Answer::Hosted(HostedAnswer::Stopping(keys)) => Some(keys),
        _ => None,
    }
}
