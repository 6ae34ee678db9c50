//! Notices that a group commits nothing, and makes a leader without a lease give way.
//!
//! openraft's leader stays in office when its lease has expired. If its followers still hear it, they elect nobody, and
//! the group takes no writes. So such a leader hands the group over, and sends no more appends in its term. It can
//! become the leader again only by an election.
//!
//! A leader that has a lease stays, even if nothing is committed. Its followers' disks are then slow, or it is filling
//! a replica, and another leader would do no better.
//!
//! openraft's own remedy, `quorum_loss_probe_interval`, silences a leader as soon as its lease expires. That would also
//! silence a resting group, and a leader whose followers are merely busy.

use super::{
    group::RaftOf,
    network::Factory,
    proposal::is_alone,
    types::{LogId, Types},
};
use crate::probe::{self, Point};
use futures::FutureExt as _;
use openraft::{Instant as _, LogIdOptionExt as _, RaftMetrics, ServerState, async_runtime::watch::WatchReceiver};
use parking_lot::Mutex;
use quorate_entity::NodeId;
use quorate_net::transport::is_up;
use std::{sync::Arc, time::Duration};

/// A pause counts as a stall when it has lasted for this many leases. An election takes about two.
const STALL_LEASES: u32 = 4;

/// The pauses of one replica. Cheap to clone.
#[derive(Clone, Default)]
pub(super) struct Stalls(Arc<Mutex<State>>);

/// The times are sums of heartbeat intervals, so they leave out the time for which this process was frozen.
#[derive(Default)]
struct State {
    /// The commit position at the last heartbeat.
    committed: Option<LogId>,
    /// The time for which the group has neither committed an entry nor been idle under a leader.
    paused_for: Duration,
    /// The time for which this leader has had a link to a voter, but no lease and no commit.
    unanswered_for: Duration,
    /// The last term in which this replica gave way.
    resigned_term: Option<u64>,
}

impl Stalls {
    pub fn has_resigned(&self, term: u64) -> bool {
        self.0.lock().resigned_term == Some(term)
    }
}

/// Borrows the pauses of a replica, with the leases and the links by which it judges them.
pub(super) struct StallWatch<'a> {
    pub me: NodeId,
    pub raft: &'a RaftOf,
    pub network: &'a Factory,
}

impl StallWatch<'_> {
    /// True if this replica votes, and the present pause is long enough to be a stall.
    pub fn is_stalled(&self) -> bool {
        if self.network.stalls.0.lock().paused_for < self.network.rest.lease * STALL_LEASES {
            return false;
        }
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let state = self.network.stalls.0.lock();
        let votes = metrics.membership_config.voter_ids().any(|voter| voter == metrics.id);
        // The pause may have ended since the last heartbeat.
        votes && self.is_paused(&metrics, &state)
    }

    /// Adds one heartbeat interval to the present pause, or ends it.
    pub fn track(&self, metrics: &RaftMetrics<Types>) {
        let mut state = self.network.stalls.0.lock();
        let is_paused = self.is_paused(metrics, &state);
        state.committed = metrics.cluster_committed;
        state.paused_for = if is_paused { state.paused_for + self.network.rest.heartbeat } else { Duration::ZERO };

        let is_in_office = metrics.state == ServerState::Leader && state.resigned_term != Some(metrics.current_term);
        let is_unanswered = is_in_office && is_paused && !self.has_lease(metrics);
        // A leader without links keeps nobody from an election.
        let Some(successor) = is_unanswered.then(|| self.successor(metrics)).flatten() else {
            state.unanswered_for = Duration::ZERO;
            return;
        };
        state.unanswered_for += self.network.rest.heartbeat;
        if state.unanswered_for >= self.network.rest.lease * STALL_LEASES
            && self.give_way(metrics.current_term, successor)
        {
            state.resigned_term = Some(metrics.current_term);
        }
    }

    fn is_paused(&self, metrics: &RaftMetrics<Types>, state: &State) -> bool {
        let entries_wait = metrics.last_log_index > metrics.cluster_committed.index();
        metrics.cluster_committed == state.committed && (entries_wait || !self.has_lease(metrics))
    }

    /// True if this leader has heard from a quorum, or this follower from its leader, within the time of a lease.
    fn has_lease(&self, metrics: &RaftMetrics<Types>) -> bool {
        if metrics.state != ServerState::Leader {
            return self.network.rest.follows(metrics.current_term, Duration::ZERO);
        }
        metrics.last_quorum_acked.is_some_and(|at| at.elapsed() < self.network.rest.lease)
            || is_alone(metrics)
            || self.network.rest.quorum(metrics, self.network.rest.lease).is_some()
    }

    /// The linked voter that has acknowledged the most entries.
    fn successor(&self, metrics: &RaftMetrics<Types>) -> Option<NodeId> {
        let links = self.network.peers.transport.links();
        let links = links.borrow();
        let matched = metrics.replication.as_ref()?;
        let voters = metrics.membership_config.voter_ids().map(NodeId);
        voters.filter(|voter| *voter != self.me && is_up(&links, *voter)).max_by_key(|voter| matched.get(&voter.0))
    }

    /// Returns `false` if openraft's queue is full. One group must not delay the heartbeats of the others.
    fn give_way(&self, term: u64, successor: NodeId) -> bool {
        let trigger = self.raft.trigger();
        if tokio::task::unconstrained(trigger.transfer_leader(successor.0)).now_or_never().is_none() {
            return false;
        }
        self.network.rest.transfer(term);
        probe::reached(Point::GivesWay, self.me);
        tracing::warn!(group = self.network.group.0, %successor, "the owner gives way, because no majority answers it within replication.election_max");
        true
    }
}
