//! Passes commands to openraft, and repeats those that it refuses because its lease has expired.
//!
//! openraft refuses a write if no quorum has answered a request that was sent within `election_max`. Under a heavy
//! load, answers can be that late although no other node has become the leader. A refusal ends the owner's session, and
//! repeating its work would keep the load heavy. So the command waits for the next answers, and is passed again.

use super::{
    Group, Position,
    rest::send_own_heartbeat,
    types::{Command, Types, position},
};
use bytes::Bytes;
use futures::{
    FutureExt,
    future::{MaybeDone, maybe_done},
};
use openraft::{
    Instant as _, RaftMetrics,
    alias::OneshotReceiverOf,
    async_runtime::watch::WatchReceiver,
    errors::{ClientWriteError, ForwardReason, ForwardToLeader},
    impls::OneshotResponder,
    raft::ClientWriteResult,
};
use quorate_entity::NodeId;
use std::{pin::Pin, time::Duration};
use tokio::time::{Instant, timeout};

/// The reason why a proposal was not confirmed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// The command is certainly not in the log.
    #[error("this node does not lead the group")]
    NotLeader {
        /// The leader, if this node knows one.
        leader: Option<NodeId>,
    },
    /// The command may be in the log, or may still get there.
    #[error("the outcome is unknown: leadership was lost")]
    Unknown,
    /// The replica has stopped permanently: storage failed, or it was shut down.
    #[error("the replica has stopped: {0}")]
    Stopped(String),
}

/// A proposal in progress.
pub struct Proposed {
    result: MaybeDone<OneshotReceiverOf<Types, ClientWriteResult<Types>>>,
    began: Instant,
}

impl Proposed {
    /// Waits until the entry is committed and applied here. Returns its position and the machine's reply.
    pub async fn done(mut self) -> Result<(Position, Bytes), ProposeError> {
        (&mut self.result).await;
        match Pin::new(&mut self.result).take_output().and_then(Result::ok) {
            Some(Ok(response)) => {
                metrics::histogram!("quorate_commit_seconds").record(self.began.elapsed());
                Ok((position(&response.log_id), response.data.0))
            }
            Some(Err(ClientWriteError::ForwardToLeader(to))) => {
                Err(ProposeError::NotLeader { leader: to.leader_id.map(NodeId) })
            }
            Some(Err(_)) | None => Err(ProposeError::Unknown),
        }
    }

    /// True if openraft has already refused the command for lack of a lease.
    fn has_missed_lease(&mut self) -> bool {
        tokio::task::unconstrained(&mut self.result).now_or_never();
        matches!(
            Pin::new(&mut self.result).output_mut(),
            Some(Ok(Err(ClientWriteError::ForwardToLeader(ForwardToLeader {
                reason: ForwardReason::LeaseExpired,
                ..
            }))))
        )
    }
}

impl Group {
    /// Passes a command (beginning with [`super::COMMAND_TAG`]) to Raft. Commands enter the log in the order in which
    /// these calls return.
    pub async fn propose(&self, command: Bytes) -> Result<Proposed, ProposeError> {
        let began = Instant::now();
        self.rest.wake(&self.raft).await;
        loop {
            let is_lease_safe = self.is_lease_safe();
            let (responder, result) = OneshotResponder::new_pair();
            let passed = self.raft.client_write_ff(Command(command.clone()), Some(responder)).await;
            passed.map_err(|fatal| ProposeError::Stopped(fatal.to_string()))?;
            let mut proposed = Proposed { result: maybe_done(result), began };
            if is_lease_safe || !Box::pin(self.may_repeat(&mut proposed)).await {
                return Ok(proposed);
            }
        }
    }

    /// False if openraft's lease may expire before openraft takes the next command.
    fn is_lease_safe(&self) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        !is_half_over(self.rest.lease, &metrics) || is_alone(&metrics)
    }

    /// Returns `true` if openraft has refused the command for lack of a lease, and has a lease again. Gives up when this
    /// leader takes no writes any more.
    async fn may_repeat(&self, proposed: &mut Proposed) -> bool {
        // openraft takes its requests in order.
        if self.raft.with_raft_state(|_| ()).await.is_err() || !proposed.has_missed_lease() {
            return false;
        }
        send_own_heartbeat(&self.raft);
        let (lease, mut metrics) = (self.rest.lease, self.raft.metrics());
        let has_lease =
            move |metrics: &RaftMetrics<Types>| metrics.last_quorum_acked.is_some_and(|at| at.elapsed() < lease);
        while self.leadership().borrow().is_me && self.hears_quorum() && proposed.began.elapsed() < self.silence_max {
            if let Ok(waited) = timeout(lease / 4, metrics.wait_until(has_lease)).await {
                return waited.is_ok();
            }
        }
        false
    }
}

/// True if more than half of openraft's lease has passed.
pub(super) fn is_half_over(lease: Duration, metrics: &RaftMetrics<Types>) -> bool {
    metrics.last_quorum_acked.is_some_and(|at| at.elapsed() > lease / 2)
}

/// True for the only voter of a group.
pub(super) fn is_alone(metrics: &RaftMetrics<Types>) -> bool {
    metrics.membership_config.membership().voter_ids().nth(1).is_none()
}
