//! Confirms with a quorum that this node still leads, before it answers linearizable reads.
//!
//! ```text
//! waiting reads ─▶ leader state, read index ─▶ "a vote in a later term?" to the other voters
//!       all answered ◀─ applied up to the read index ◀─ a majority has none ◀─┘
//! ```
//!
//! This is ReadIndex (Ongaro, *Consensus: Bridging Theory and Practice*, 6.4), with a separate request instead of a
//! heartbeat. The request does not pass through openraft's core on either side, so it is much cheaper.
//!
//! A follower that forwards a read answers that question in advance, with a [`Confirmation`]. If it and the leader are a
//! majority, the read needs no round.
//!
//! Invariants:
//! - A round begins after the reads that it answers, and so does a confirmation.
//! - A replica that has granted a vote in a later term does not confirm ([`super::log_store::VotedTerm`]).
//! - No clock is trusted, unless [`super::Options::leader_leases`] is set.

use super::{
    group::{RaftOf, ReadError},
    network::{Factory, RpcKind},
    types::{LogId, Membership, position},
};
use futures::{StreamExt, stream::FuturesUnordered};
use openraft::{RaftState, ReadPolicy, ServerState, errors::RaftError};
use quorate_entity::{GroupId, NodeId};
use quorate_net::{__private::supervision, transport::Class};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, sync::Arc};
use tokio::sync::{mpsc, oneshot};

/// Maximum number of reads in one round. Further reads wait for the next round.
const READS_MAX: usize = 1024;

type Answer = oneshot::Sender<Result<(), ReadError>>;

/// The statement of a replica that it had voted in no later term when it forwarded a read.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Confirmation {
    /// During a resharding, two nodes can place an entity in different groups.
    group: GroupId,
    replica: NodeId,
    voted_term: u64,
}

impl Confirmation {
    pub(super) fn new(group: GroupId, replica: NodeId, voted_term: u64) -> Self {
        Self { group, replica, voted_term }
    }
}

/// Lets concurrent reads share one round of requests.
pub(super) struct ReadBarrier {
    reads: mpsc::Sender<Answer>,
    check: Arc<LeaderCheck>,
}

impl ReadBarrier {
    /// Runs until the barrier is dropped.
    pub fn start(check: LeaderCheck) -> Self {
        let check = Arc::new(check);
        let (reads, mut waiting) = mpsc::channel(READS_MAX);
        let barrier = Self { reads, check: check.clone() };
        supervision::spawn(async move {
            let mut reads: Vec<Answer> = Vec::new();
            while waiting.recv_many(&mut reads, READS_MAX).await > 0 {
                let result = supervision::watch(supervision::TASK, "read barrier", check.run()).await;
                let result = result.unwrap_or(Err(ReadError::NotLeader));
                for read in reads.drain(..) {
                    // The reader may have given up waiting.
                    let _ = read.send(result.clone());
                }
            }
        });
        barrier
    }

    pub async fn pass(&self) -> Result<(), ReadError> {
        let stopped = || ReadError::Stopped("it was shut down".into());
        let (answer, result) = oneshot::channel();
        self.reads.send(answer).await.map_err(|_| stopped())?;
        result.await.map_err(|_| stopped())?
    }

    /// Like [`Self::pass`], but asks nobody if the confirmation completes a majority.
    pub async fn pass_with(&self, confirmation: Option<Confirmation>) -> Result<(), ReadError> {
        if let Some(confirmation) = confirmation.filter(|confirmation| confirmation.group == self.check.network.group) {
            let leading = self.check.leading().await?;
            if leading.is_confirmed_by(confirmation) {
                return self.check.wait_until_applied(&leading).await;
            }
        }
        self.pass().await
    }

    pub fn check(&self) -> &LeaderCheck {
        &self.check
    }
}

/// Checks that this node still leads its group.
pub(super) struct LeaderCheck {
    pub raft: RaftOf,
    pub network: Factory,
    pub leader_leases: bool,
}

/// The state of a leader at the start of a round.
struct Leading {
    me: u64,
    term: u64,
    /// Every write acknowledged so far is at or before this position.
    read_index: LogId,
    membership: Arc<Membership>,
}

impl LeaderCheck {
    async fn run(&self) -> Result<(), ReadError> {
        match self.leader_leases && self.holds_lease().await {
            true => Ok(()),
            false => self.ask_quorum().await,
        }
    }

    /// See [`super::Group::confirm_leadership`].
    pub async fn ask_quorum(&self) -> Result<(), ReadError> {
        let leading = self.leading().await?;
        self.confirm(&leading).await?;
        self.wait_until_applied(&leading).await
    }

    async fn leading(&self) -> Result<Leading, ReadError> {
        let leading = self.raft.with_raft_state(Leading::of).await.map_err(|e| ReadError::Stopped(e.to_string()))?;
        leading.ok_or(ReadError::NotLeader)
    }

    async fn wait_until_applied(&self, leading: &Leading) -> Result<(), ReadError> {
        let applied = self.raft.watch_apply_progress().wait_until_ge(&Some(leading.read_index)).await;
        applied.map(drop).map_err(|e| ReadError::Stopped(e.to_string()))
    }

    async fn confirm(&self, leading: &Leading) -> Result<(), ReadError> {
        let mut confirmed = BTreeSet::from([leading.me]);
        let others = leading.membership.voter_ids().filter(|voter| *voter != leading.me);
        let mut answers: FuturesUnordered<_> = others.map(|voter| self.ask(voter, leading.term)).collect();
        while !leading.is_majority(&confirmed) {
            match answers.next().await {
                Some((voter, Some(true))) => drop(confirmed.insert(voter)),
                // The voter did not answer, so its vote is unknown.
                Some((_, None)) => {}
                // There is another leader, or there will be one soon.
                Some((_, Some(false))) | None => return Err(ReadError::NotLeader),
            }
        }
        Ok(())
    }

    /// Asks a voter if it has voted in no term after `term`. `None` if it does not answer.
    async fn ask(&self, voter: u64, term: u64) -> (u64, Option<bool>) {
        let timeout = self.network.rpc_timeout;
        let answer = self.network.client(NodeId(voter)).call(RpcKind::Confirm, Class::Raft, &term, timeout).await;
        (voter, answer.ok())
    }

    /// Like [`Self::ask_quorum`], but relies on a quorum's answers within the last `election_max`.
    async fn holds_lease(&self) -> bool {
        match self.raft.get_read_linearizer(ReadPolicy::LeaseRead).await {
            Ok(linearizer) => linearizer.await_ready(&self.raft).await.is_ok(),
            Err(RaftError::APIError(_) | RaftError::Fatal(_)) => false,
        }
    }
}

impl Leading {
    /// `None` if this node does not lead, or if it has not committed anything in its term yet. In the second case it
    /// does not know what its predecessors have committed.
    fn of(state: &RaftState<super::types::Types>) -> Option<Self> {
        let vote = state.vote_ref();
        let read_index = *state.local_committed()?;
        let leads = state.server_state == ServerState::Leader && position(&read_index).term == vote.leader_id.term;
        leads.then(|| Self {
            me: vote.leader_id.voted_for,
            term: vote.leader_id.term,
            read_index,
            membership: state.membership_state.effective().clone(),
        })
    }

    fn is_confirmed_by(&self, confirmation: Confirmation) -> bool {
        confirmation.voted_term <= self.term && self.is_majority(&BTreeSet::from([self.me, confirmation.replica.0]))
    }

    /// During a change of voters, a majority of both sets is needed.
    fn is_majority(&self, confirmed: &BTreeSet<u64>) -> bool {
        let sets = self.membership.get_joint_config();
        sets.iter().all(|voters| voters.intersection(confirmed).count() > voters.len() / 2)
    }
}
