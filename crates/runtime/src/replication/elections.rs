//! Decides when a replica stands for election, and answers the requests of other candidates.

use super::{
    Leadership, Machine, Position, RpcKind,
    group::RaftOf,
    log_store::VotedTerm,
    messages::Candidacy,
    quiet::Quiet,
    rest::Rest,
    types::{Types, position},
};
use openraft::{
    async_runtime::watch::WatchReceiver,
    raft::{TransferLeaderRequest, VoteRequest, VoteResponse},
};
use parking_lot::Mutex;
use quorate_entity::{GroupId, NodeId};
use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::sync::watch;

/// Counts the pre-votes that this replica has granted to nodes with a lower id. Cheap to clone.
///
/// Two replicas whose pre-votes cross would both stand, and split the vote. With long round trips, most pre-votes cross.
/// So a replica does not use a pre-vote if this count has risen while it waited for the answer.
#[derive(Clone, Default)]
pub(super) struct Rivals(Arc<AtomicU64>);

impl Rivals {
    pub fn count(&self) -> u64 {
        self.0.load(Ordering::SeqCst)
    }
}

/// A replica's part in the elections of its group.
pub(super) struct Elections {
    pub group: GroupId,
    pub me: NodeId,
    pub raft: RaftOf,
    pub quiet: Quiet,
    pub machine: Arc<dyn Machine>,
    pub rest: Rest,
    pub voted_term: VotedTerm,
    pub rivals: Rivals,
    /// The end of the log before a purge emptied this replica.
    pub former_log_end: Option<Position>,
    /// True while a new replica leaves the first election to another one.
    pub awaits_turn: Mutex<bool>,
}

impl Elections {
    /// Starts an election without waiting for the timeout. The pre-vote makes this harmless while the other replicas
    /// still hear from a leader.
    pub async fn elect(&self) {
        if self.rest.follows(self.voted_term.get(), Duration::ZERO) || !self.is_refilled() || self.machine.is_barred() {
            return;
        }
        if let Err(error) = self.raft.trigger().elect(true).await {
            tracing::debug!(group = self.group.0, %error, "cannot stand for election");
        }
    }

    /// Lets a new replica stand for election when `turn` ends. It starts no election before, unless it has had a leader.
    pub async fn elect_after(&self, mut leadership: watch::Receiver<Leadership>, turn: impl Future<Output = ()>) {
        *self.awaits_turn.lock() = true;
        self.switch_timer();
        let is_my_turn = tokio::select! {
            biased;
            _ = leadership.wait_for(|now| now.leader.is_some()) => false,
            () = turn => true,
        };
        *self.awaits_turn.lock() = false;
        self.switch_timer();
        if is_my_turn {
            self.elect().await;
        }
    }

    /// Runs openraft's election timer only while this replica may stand. On a leader, the timer starts an election only
    /// after a transfer has failed.
    pub fn switch_timer(&self) {
        // The lock keeps an outdated decision from replacing a newer one.
        let awaits_turn = self.awaits_turn.lock();
        let has_leader = self.rest.follows(self.voted_term.get(), self.rest.election_min);
        let may_stand = !*awaits_turn && !has_leader && self.is_refilled();
        let switches = self.raft.runtime_config();
        // Setting a switch wakes openraft's core, even if the value stays the same.
        if switches.is_elect_enabled() != may_stand {
            switches.elect(may_stand);
        }
    }

    /// Answers a request for a vote or a pre-vote.
    pub async fn answer_candidate(&self, kind: RpcKind, candidacy: Candidacy) -> io::Result<VoteResponse<Types>> {
        let own = self.raft.with_raft_state(|state| *state.vote_ref()).await.map_err(io::Error::other)?;
        let request = candidacy.into_request(own);
        if request.leadership_transfer_from.is_none()
            && let Some(refusal) = self.refusal_to_vote()
        {
            return Ok(refusal);
        }
        if let Some(refusal) = self.refusal_of_older_log(&request) {
            return Ok(refusal);
        }
        if kind == RpcKind::Vote {
            return self.quiet.run(self.raft.vote(request)).await.map_err(io::Error::other);
        }
        let candidate = request.vote.leader_id.voted_for;
        let response = self.quiet.run(self.raft.pre_vote(request)).await.map_err(io::Error::other)?;
        if response.vote_granted && candidate < self.me.0 {
            self.rivals.0.fetch_add(1, Ordering::SeqCst);
        }
        Ok(response)
    }

    /// True if a lease keeps this follower from elections, and [`Self::end_lease`] can end it.
    pub fn may_end_lease(&self) -> bool {
        self.rest.is_allowed && self.rest.follows(self.voted_term.get(), Duration::ZERO)
    }

    /// Ends this follower's leases for a leader that has crashed. An election succeeds once a majority has done so. The
    /// next request of that leader renews them. With [`super::Options::leader_leases`] they stay, because a firewall can refuse
    /// connections to a leader that still serves reads.
    pub async fn end_lease(&self, leader: NodeId) {
        let vote = self.raft.server_metrics().borrow_watched().vote;
        if !self.rest.is_allowed || vote.leader_id.voted_for != leader.0 {
            return;
        }
        self.rest.end_lease(vote.leader_id.term);
        // openraft ends its lease for any transfer, and only the node that the transfer names starts an election.
        let to_itself = TransferLeaderRequest::new(vote, leader.0, None);
        // A replica that has stopped has no lease.
        let _ = self.quiet.run(self.raft.handle_transfer_leader(to_itself)).await;
    }

    /// The answer to a candidate, if a lease forbids this replica to vote.
    pub fn refusal_to_vote(&self) -> Option<VoteResponse<Types>> {
        let last_log = self.raft.data_metrics().borrow_watched().last_log;
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let has_lease = self.rest.follows(self.voted_term.get(), Duration::ZERO)
            || self.rest.quorum(&metrics, self.rest.lease).is_some();
        has_lease.then(|| VoteResponse::new(metrics.vote, last_log, false))
    }

    /// True if this replica's log is at least as new as it was before a purge emptied it.
    pub fn is_refilled(&self) -> bool {
        self.former_log_end.is_none() || {
            let last = self.raft.data_metrics().borrow_watched().last_log;
            last.as_ref().map(position) >= self.former_log_end
        }
    }

    /// The answer to a candidate whose log is older than this replica's was.
    fn refusal_of_older_log(&self, request: &VoteRequest<Types>) -> Option<VoteResponse<Types>> {
        if request.last_log_id.as_ref().map(position) >= self.former_log_end {
            return None;
        }
        let last_log = self.raft.data_metrics().borrow_watched().last_log;
        let vote = self.raft.metrics().borrow_watched().vote;
        Some(VoteResponse::new(vote, last_log, false))
    }
}
