//! The callers that wait for the proposer.

use super::Marks;
use crate::{
    owner::outbox::{BatchedTell, LocalTell, SentReplies},
    request::CommandReply,
};
use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};
use tokio::{
    sync::{OwnedSemaphorePermit, oneshot},
    time::Instant,
};
use tokio_util::sync::CancellationToken;
use tracing::Span;

/// The sender of a command, who waits for the answer.
pub struct Answer {
    pub sender: Sender,
    /// The span of the commit; disabled for an answer without one.
    pub commit: Span,
    pub _ticket: Ticket,
    /// The memory of a large decision.
    pub room: Option<OwnedSemaphorePermit>,
    /// Those of the further changes in the same item.
    pub consequences: (Vec<Ticket>, Vec<Marks>),
}

pub enum Sender {
    Caller(oneshot::Sender<CommandReply>),
    Outbox(LocalTell),
    Batch(BatchedTell),
    Replies(SentReplies),
}

impl Answer {
    pub fn send(self, reply: CommandReply) {
        self.sender.answer(reply);
    }
}

impl Sender {
    pub fn answer(self, reply: CommandReply) {
        match self {
            // The caller may have given up waiting.
            Self::Caller(caller) => _ = caller.send(reply),
            Self::Outbox(tell) => tell.answer(&reply),
            Self::Batch(tell) => tell.answer(reply),
            Self::Replies(replies) => replies.answer(&reply),
        }
    }

    /// True if the command must not be decided: nobody waits for the answer, or it would overtake an earlier tell.
    pub fn is_gone(&self) -> bool {
        match self {
            Self::Caller(caller) => caller.is_closed(),
            Self::Outbox(tell) => tell.is_cancelled(),
            Self::Batch(tell) => tell.is_cancelled(),
            Self::Replies(_) => false,
        }
    }
}

/// Counts a command in progress until it is dropped.
pub struct Ticket {
    pub entity: Arc<AtomicUsize>,
    pub _shard: Option<OwnedSemaphorePermit>,
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.entity.fetch_sub(1, Ordering::AcqRel);
    }
}

/// A request to the proposer: finish the earlier proposals, report that, and wait.
pub struct Pause {
    pub until: Instant,
    pub began: oneshot::Sender<()>,
    pub released: CancellationToken,
}

impl Pause {
    /// Called when all earlier proposals have ended. Waits until writes may continue.
    pub(super) async fn last(self) {
        let is_wanted = Instant::now() < self.until && !self.released.is_cancelled();
        if is_wanted && self.began.send(()).is_ok() {
            // The pause ends in both cases: after a timeout and after a release.
            let _ = tokio::time::timeout_at(self.until, self.released.cancelled()).await;
        }
    }
}
