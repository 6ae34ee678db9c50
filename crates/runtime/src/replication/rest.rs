//! Lets an idle group rest: openraft does nothing for it, and [`super::heartbeats`] keeps its leader in place.
//!
//! openraft's leases expire while a group rests, so this module keeps leases of its own:
//! - A follower neither votes nor starts an election for `election_max` after it has heard from its leader. Openraft's
//!   election timer runs only when the leader has been silent for `election_min` more.
//! - A leader does not vote while a quorum confirms its heartbeats. It renews openraft's lease before the next write.
//!
//! A follower ends its leases early if it finds that the leader's process is gone.
//!
//! These leases only prevent needless elections. No read and no commit relies on them. Reads rely on openraft's lease
//! with [`Options::leader_leases`], so no group rests with that option.
//!
//! To renew openraft's lease, the leader answers openraft's heartbeat itself, for the followers that have confirmed a
//! shared one within `election_max`. openraft's contract forbids that, but a real heartbeat would add a round trip to
//! each write after a pause. The answer repeats a position that the follower has acknowledged, so it commits nothing.

use super::{
    Options, Position,
    group::RaftOf,
    types::{Types, position},
};
use futures::FutureExt;
use openraft::{Instant as _, RaftMetrics, ServerState, async_runtime::watch::WatchReceiver};
use parking_lot::Mutex;
use quorate_entity::NodeId;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use tokio::time::Instant;

/// The leases of one replica. Cheap to clone.
#[derive(Clone)]
pub(super) struct Rest {
    pub heartbeat: Duration,
    pub election_min: Duration,
    pub lease: Duration,
    pub is_allowed: bool,
    state: Arc<Mutex<State>>,
}

struct State {
    /// The last proposal or change of replicas.
    used_at: Instant,
    /// The term whose leader hands the group over. That ends all leases of the term.
    transferred: Option<u64>,
    /// The last request of a leader.
    leader: Option<Contact>,
    /// The last shared heartbeat that each follower has confirmed.
    followers: BTreeMap<NodeId, Contact>,
    /// Followers for which a confirmed shared heartbeat replaces openraft's next heartbeat.
    vouched_for: BTreeSet<NodeId>,
}

#[derive(Clone, Copy)]
struct Contact {
    term: u64,
    at: Instant,
}

/// A resting group that this node leads.
pub(super) struct Resting {
    /// The end of the log. It is applied, and of the present term.
    pub last: Position,
    pub followers: Vec<NodeId>,
}

impl Contact {
    fn is_within(&self, term: u64, age_max: Duration) -> bool {
        self.term == term && self.at.elapsed() < age_max
    }
}

impl Rest {
    pub fn new(options: &Options) -> Self {
        let (followers, vouched_for) = Default::default();
        let state = State { used_at: Instant::now(), transferred: None, leader: None, followers, vouched_for };
        Self {
            heartbeat: options.heartbeat,
            election_min: options.election_min,
            lease: options.election_max,
            is_allowed: !options.leader_leases,
            state: Arc::new(Mutex::new(state)),
        }
    }

    /// Records an accepted request of the leader of `term`, which arrived `at`.
    pub fn heard_leader(&self, term: u64, at: Instant) {
        let mut state = self.state.lock();
        if state.leader.is_none_or(|last| (last.term, last.at) < (term, at)) {
            state.leader = Some(Contact { term, at });
        }
    }

    /// Records that a follower has confirmed the shared heartbeat that was sent `at`.
    pub fn heard_follower(&self, follower: NodeId, term: u64, at: Instant) {
        self.state.lock().followers.insert(follower, Contact { term, at });
    }

    /// Records that the leader of `term` hands the group over.
    pub fn transfer(&self, term: u64) {
        let mut state = self.state.lock();
        state.transferred = state.transferred.max(Some(term));
    }

    /// True if openraft's heartbeat to this follower counts as answered without being sent.
    ///
    /// Such an answer makes openraft's lease last longer than the follower's. So it is never given if reads rely on
    /// that lease.
    pub fn take_voucher(&self, follower: NodeId) -> bool {
        self.is_allowed && self.state.lock().vouched_for.remove(&follower)
    }

    /// True if this follower's lease for the leader of `term` has not been over for `grace`.
    pub fn follows(&self, term: u64, grace: Duration) -> bool {
        let state = self.state.lock();
        let lease = if state.transferred == Some(term) { Duration::ZERO } else { self.lease };
        state.leader.is_some_and(|leader| leader.is_within(term, lease + grace))
    }

    /// The followers that have confirmed a shared heartbeat of this leader within `age_max`, if they complete a quorum.
    pub fn quorum(&self, metrics: &RaftMetrics<Types>, age_max: Duration) -> Option<BTreeSet<NodeId>> {
        let (state, term) = (self.state.lock(), metrics.current_term);
        if metrics.state != ServerState::Leader || state.transferred == Some(term) {
            return None;
        }
        let recent = state.followers.iter().filter(|(_, contact)| contact.is_within(term, age_max));
        let recent: BTreeSet<NodeId> = recent.map(|(follower, _)| *follower).collect();
        let counts = |voter: &&u64| **voter == metrics.id || recent.contains(&NodeId(**voter));
        let sets = metrics.membership_config.membership().get_joint_config();
        let is_quorum = sets.iter().all(|voters| voters.iter().filter(counts).count() > voters.len() / 2);
        (is_quorum && !recent.is_empty()).then_some(recent)
    }

    /// Ends the lease for the leader of `term`. Its next request renews it.
    pub fn end_lease(&self, term: u64) {
        if let Some(contact) = &mut self.state.lock().leader
            && let Some(expired) = Instant::now().checked_sub(self.lease)
            && contact.term == term
        {
            contact.at = contact.at.min(expired);
        }
    }

    /// Does a leader's work for one heartbeat interval. Returns the heartbeat that the caller must send, if the group rests.
    pub fn beat(&self, raft: &RaftOf, metrics: &RaftMetrics<Types>) -> Option<Resting> {
        self.state.lock().vouched_for.clear();
        let others = || metrics.heartbeat.iter().flatten().filter(|(node, _)| **node != metrics.id);
        let followers: Vec<NodeId> = others().map(|(node, _)| NodeId(*node)).collect();
        if let Some(last) = self.resting_at(metrics) {
            return Some(Resting { last, followers });
        }
        // An append is as good as a heartbeat.
        if others().any(|(_, heard)| heard.is_none_or(|at| at.elapsed() >= self.heartbeat / 2)) {
            send_own_heartbeat(raft);
        }
        None
    }

    /// Ends the rest before a write. Openraft accepts writes only with a lease, which it gets from a heartbeat. The
    /// followers have just confirmed a shared one, so this takes no round trip.
    pub async fn wake(&self, raft: &RaftOf) {
        self.state.lock().used_at = Instant::now();
        let lease = self.lease;
        let is_asleep = move |metrics: &RaftMetrics<Types>| {
            metrics.state == ServerState::Leader && super::proposal::is_half_over(lease, metrics)
        };
        let mut metrics = raft.metrics();
        let quorum = {
            let metrics = metrics.borrow_watched();
            is_asleep(&metrics).then(|| self.quorum(&metrics, lease)).flatten()
        };
        let Some(quorum) = quorum else { return };
        self.state.lock().vouched_for = quorum;
        send_own_heartbeat(raft);
        // Without a lease, openraft refuses the write.
        let _ = tokio::time::timeout(lease, metrics.wait_until(|metrics| !is_asleep(metrics))).await;
    }

    /// The end of a leader's log, if its group may rest. A quorum must have answered openraft well after the last use:
    /// a leader whose openraft is stuck must fall silent, so that it is replaced.
    fn resting_at(&self, metrics: &RaftMetrics<Types>) -> Option<Position> {
        let (state, last) = (self.state.lock(), position(metrics.last_applied.as_ref()?));
        let is_idle = metrics.last_quorum_acked?.elapsed() + self.heartbeat <= state.used_at.elapsed();
        let is_done = last.term == metrics.current_term && metrics.last_log_index == Some(last.index);
        (self.is_allowed && is_idle && is_done && state.transferred != Some(last.term)).then_some(last)
    }
}

/// Makes openraft send a heartbeat, unless its queue is full: one group must not delay the others.
pub(super) fn send_own_heartbeat(raft: &RaftOf) {
    let trigger = raft.trigger();
    // A replica that has stopped sends no heartbeats.
    let _ = tokio::task::unconstrained(trigger.heartbeat()).now_or_never();
}

/// Makes a leader send to this follower at once, instead of after the pause that follows a failed request.
pub(super) fn reset_backoff(raft: &RaftOf, follower: NodeId) {
    let trigger = raft.trigger();
    // If openraft's queue is full, the pause ends by itself.
    let _ = tokio::task::unconstrained(trigger.reset_backoff([follower.0])).now_or_never();
}

#[cfg(test)]
mod tests;
