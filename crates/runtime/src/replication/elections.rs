//! Decides when a replica stands for election, and answers the requests of other candidates.

use super::{Group, RpcKind, messages::Candidacy, types::Types};
use openraft::raft::VoteResponse;
use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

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

impl Group {
    /// Starts an election without waiting for the timeout. The pre-vote makes this harmless while the other replicas
    /// still hear from a leader.
    pub async fn elect(&self) {
        if self.rest.follows(self.voted_term.get(), Duration::ZERO) || !self.is_refilled() || self.machine.is_barred() {
            return;
        }
        if let Err(error) = self.raft.trigger().elect(true).await {
            tracing::debug!(group = self.id().0, %error, "cannot stand for election");
        }
    }

    /// Lets a new replica stand for election when `turn` ends. It starts no election before, unless it has had a leader.
    pub(crate) async fn elect_after(&self, turn: impl Future<Output = ()>) {
        *self.awaits_turn.lock() = true;
        self.switch_election_timer();
        let mut leadership = self.leadership();
        let is_my_turn = tokio::select! {
            biased;
            _ = leadership.wait_for(|now| now.leader.is_some()) => false,
            () = turn => true,
        };
        *self.awaits_turn.lock() = false;
        self.switch_election_timer();
        if is_my_turn {
            self.elect().await;
        }
    }

    /// Runs openraft's election timer only while this replica may stand. On a leader, the timer starts an election only
    /// after a transfer has failed.
    pub(super) fn switch_election_timer(&self) {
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
    pub(super) async fn answer_candidate(
        &self,
        kind: RpcKind,
        candidacy: Candidacy,
    ) -> io::Result<VoteResponse<Types>> {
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
        if response.vote_granted && candidate < self.me().0 {
            self.network.rivals.0.fetch_add(1, Ordering::SeqCst);
        }
        Ok(response)
    }
}
