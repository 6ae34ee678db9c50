//! Replaces the leaders whose links break, without waiting for a random election timeout.
//!
//! | the leader's address | its followers vote |
//! |---|---|
//! | refuses connections, so its process is gone | as soon as a majority has found that |
//! | accepts them, or does not answer | when their leases have expired |
//!
//! The pre-vote keeps both from disturbing a leader that a majority still hears.
//!
//! Voting as soon as a link closes would replace the leader at every connection reset. A shorter election timeout would
//! replace it at every short pause of its machine. A dead machine refuses no connections, and neither does a proxy in
//! front of a dead process, so the followers then wait for their leases.

use crate::{
    owner::{ShardHost, Spawner},
    routing::InCluster,
};
use futures::FutureExt as _;
use quorate_entity::NodeId;
use quorate_net::transport::{LinkView, is_up};
use std::{sync::Arc, time::Duration};
use tokio::{sync::watch, time::Instant};

/// The followers take turns to start an election, so that they do not split the vote. Most turns come too early, because
/// the leases have not expired yet.
const TURN: Duration = Duration::from_millis(15);
/// After a crash, the first turn can succeed. It must have its votes before the next one begins.
const TURN_AFTER_CRASH: Duration = Duration::from_millis(65);
/// Time before each turn, in which the other followers end their leases.
const LEAD_TIME: Duration = Duration::from_millis(10);
/// After this time, openraft's own timers start the elections.
const TURNS_FOR: Duration = Duration::from_secs(2);

pub async fn react_to_broken_links(member: InCluster, mut links: watch::Receiver<LinkView>, spawner: Spawner) {
    let mut before = links.borrow_and_update().clone();
    while links.changed().await.is_ok() {
        let now = links.borrow_and_update().clone();
        for &lost in before.keys().filter(|peer| is_up(&before, **peer) && !is_up(&now, **peer)) {
            let is_refused = member.peers.transport.refuses_connections(lost).shared();
            for host in member.router.hosts().into_iter().filter(|host| host.leadership().leader == Some(lost)) {
                spawner.spawn(replace_leader(member.clone(), host, lost, is_refused.clone()));
            }
        }
        before = now;
    }
}

async fn replace_leader(member: InCluster, host: Arc<ShardHost>, lost: NodeId, is_refused: impl Future<Output = bool>) {
    let (group, term) = (host.group(), host.leadership().term);
    let has_crashed = group.may_end_lease() && is_refused.await;
    let mut followers = member.router.placement(group.id()).map(|placement| placement.replicas).unwrap_or_default();
    followers.retain(|node| *node != lost);
    member.sort_by_priority(&mut followers);
    let (own_turn, began) = (followers.iter().position(|node| *node == group.me()).unwrap_or(0), Instant::now());
    for turn in (0..followers.len().max(1)).cycle() {
        // An append that arrived before the crash can renew the lease, so each turn ends it again.
        if has_crashed && !is_up(&member.links(), lost) {
            group.end_lease(lost).await;
        }
        tokio::time::sleep(LEAD_TIME).await;
        // A replica that has voted must not disturb that election.
        if group.has_voted_after(term) || host.leadership().leader != Some(lost) || began.elapsed() >= TURNS_FOR {
            return;
        }
        if turn == own_turn {
            group.elect().await;
        }
        tokio::time::sleep(if has_crashed { TURN_AFTER_CRASH } else { TURN }).await;
    }
}

#[cfg(test)]
mod tests;
