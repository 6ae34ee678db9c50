//! One timer for all groups of a node, and one heartbeat per peer for all groups that [rest](super::rest).
//!
//! ```text
//! every `heartbeat` ─▶ active group ─▶ openraft's heartbeat ◀─────────────────────── not confirmed
//!                  └─▶ resting groups ─▶ one request per peer: (group, end of log)… ─▶ confirmed
//! ```
//!
//! A follower confirms a group only if it follows the sender and has applied that log. In every other case, openraft's
//! own heartbeat finds out what is wrong: a later term, a missing commit, or missing entries.
//!
//! When a link returns, the same loop makes all groups send to that peer at once.

use super::{
    Group, Options, PeerClient, Position, Service,
    pacing::LARGE_REQUESTS_MAX,
    rest::{reset_backoff, send_own_heartbeat},
    types::{decode, encode},
};
use bytes::Bytes;
use futures::{StreamExt, stream::FuturesUnordered};
use quorate_entity::{GroupId, NodeId};
use quorate_net::transport::{Class, Error, LinkView, is_up};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::{
    sync::Semaphore,
    time::{Instant, MissedTickBehavior},
};

/// The resting groups that the sender leads, each with the end of its log.
pub(super) type Heartbeat = Vec<(GroupId, Position)>;

/// The answer to a [`Heartbeat`].
#[derive(Serialize, Deserialize)]
struct Answer {
    /// For each group of the heartbeat, in its order.
    confirmed: Vec<bool>,
    /// The follower's node refuses writes because its disk is full.
    is_full: bool,
}

/// Sends the heartbeats of a node's groups, and starts their election timers. Runs until it is dropped.
///
/// A group uses openraft's own timers until `groups` first returns it, and depends on this function afterwards.
pub async fn send(peers: PeerClient, options: Options, groups: impl Fn() -> Vec<Arc<Group>>) {
    let origin = Instant::now();
    let mut tick = tokio::time::interval_at(origin, options.heartbeat);
    tick.set_missed_tick_behavior(MissedTickBehavior::Skip);
    let mut requests = FuturesUnordered::new();
    let large_requests = Arc::new(Semaphore::new(LARGE_REQUESTS_MAX));
    let mut links = peers.transport.links();
    let mut known_links = links.borrow_and_update().clone();
    loop {
        tokio::select! {
            biased;
            Some(()) = requests.next() => continue,
            _ = tick.tick() => {}
            Ok(()) = links.changed() => {
                let before = std::mem::replace(&mut known_links, links.borrow_and_update().clone());
                for peer in returned(&before, &known_links) {
                    groups().iter().for_each(|group| reset_backoff(&group.raft, peer));
                }
                continue;
            }
        }
        let mut shared: BTreeMap<NodeId, Vec<_>> = BTreeMap::new();
        for group in groups() {
            group.pacing.share(origin, &large_requests);
            let Some(resting) = group.beat() else { continue };
            for follower in resting.followers {
                shared.entry(follower).or_default().push((group.clone(), resting.last));
            }
        }
        requests.extend(shared.into_iter().map(|(to, groups)| send_to(&peers, to, groups, options.election_max)));
    }
}

/// Answers a shared heartbeat of `leader`. `replica` finds this node's replica of a group.
pub fn answer(leader: NodeId, body: &[u8], replica: impl Fn(GroupId) -> Option<Arc<Group>>) -> Result<Bytes, String> {
    let heartbeat: Heartbeat = decode(body).map_err(|e| e.to_string())?;
    let mut answer = Answer { confirmed: Vec::with_capacity(heartbeat.len()), is_full: false };
    for (id, last) in heartbeat {
        let group = replica(id);
        answer.is_full |= group.as_ref().is_some_and(|group| group.is_full_here());
        answer.confirmed.push(group.is_some_and(|group| group.take_heartbeat(leader, last)));
    }
    encode(&answer).map(Bytes::from).map_err(|e| e.to_string())
}

/// The peers whose links have come up.
fn returned(before: &LinkView, now: &LinkView) -> Vec<NodeId> {
    now.keys().copied().filter(|peer| is_up(now, *peer) && !is_up(before, *peer)).collect()
}

async fn send_to(peers: &PeerClient, follower: NodeId, groups: Vec<(Arc<Group>, Position)>, timeout: Duration) {
    let heartbeat: Heartbeat = groups.iter().map(|(group, last)| (group.id(), *last)).collect();
    let Ok(body) = encode(&heartbeat) else { return };
    let sent_at = Instant::now();
    let reply = peers.request(follower, Class::Raft, Service::Heartbeats, timeout, |out| out.extend_from_slice(&body));
    let answer = match reply.await {
        Ok(reply) => decode::<Answer>(&reply).ok(),
        Err(Error::Refused { .. }) => None,
        // No other heartbeat would arrive either.
        Err(_) => return,
    };
    for (number, (group, last)) in groups.iter().enumerate() {
        match answer.as_ref().filter(|answer| answer.confirmed.get(number) == Some(&true)) {
            Some(answer) => {
                group.rest.heard_follower(follower, last.term, sent_at);
                group.replicas.heard(follower, answer.is_full);
            }
            None => send_own_heartbeat(&group.raft),
        }
    }
}
