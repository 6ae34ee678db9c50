//! The Raft messages whose bytes are not those of an openraft type. Nodes of all releases send them to each other.

use super::types::{LogId, Types};
use openraft::{
    alias::VoteOf,
    raft::{AppendEntriesRequest, AppendError, AppendResult, VoteRequest},
};
use serde::{Deserialize, Serialize};
use std::io;

/// The answer to an append.
#[derive(Serialize, Deserialize)]
pub(super) struct Appended {
    pub response: AppendResponse,
    /// The follower's node refuses writes because its disk is full.
    pub is_full: bool,
}

/// An [`AppendResult`] without the positions that the leader knows from its request.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum AppendResponse {
    Success,
    /// No release sends this, because a follower takes all entries of a request or none.
    PartialSuccess(Option<LogId>),
    Conflict,
    HigherVote(VoteOf<Types>),
}

/// A request for a vote or a pre-vote.
#[derive(Serialize, Deserialize)]
pub(super) struct Candidacy {
    pub vote: VoteOf<Types>,
    pub last_log_id: Option<LogId>,
    /// The leader of the previous term has handed the group to this candidate.
    pub leadership_transfer: bool,
}

/// `TransferLeaderRequest` has no public fields to serialize.
#[derive(Serialize, Deserialize)]
pub(super) struct Transfer {
    pub from: VoteOf<Types>,
    pub to: u64,
    pub last_log_id: Option<LogId>,
}

impl AppendResponse {
    pub fn into_result(self, request: &AppendEntriesRequest<Types>) -> io::Result<AppendResult<Types>> {
        Ok(match self {
            Self::Success => Ok(request.entries.last().map(|last| last.log_id).or(request.prev_log_id)),
            Self::PartialSuccess(last) => Ok(last),
            Self::Conflict => {
                let log_id =
                    request.prev_log_id.ok_or_else(|| io::Error::other("a conflict before the first entry"))?;
                Err(AppendError::Conflict { log_id, hint: None })
            }
            Self::HigherVote(vote) => Err(AppendError::HigherVote(vote)),
        })
    }
}

impl From<AppendResult<Types>> for AppendResponse {
    fn from(result: AppendResult<Types>) -> Self {
        match result {
            Ok(_) => Self::Success,
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }
}

impl Candidacy {
    /// `own` is the receiver's vote. A transfer overrides only the lease of the leader that has begun it. That leader's
    /// term is the one before the candidate's, and a term has only one leader.
    pub fn into_request(self, own: VoteOf<Types>) -> VoteRequest<Types> {
        let follows_sender = own.committed && own.leader_id.term + 1 == self.vote.leader_id.term;
        let leadership_transfer_from = (self.leadership_transfer && follows_sender).then_some(own);
        VoteRequest { vote: self.vote, last_log_id: self.last_log_id, leadership_transfer_from }
    }
}

impl From<VoteRequest<Types>> for Candidacy {
    fn from(VoteRequest { vote, last_log_id, leadership_transfer_from }: VoteRequest<Types>) -> Self {
        Self { vote, last_log_id, leadership_transfer: leadership_transfer_from.is_some() }
    }
}
