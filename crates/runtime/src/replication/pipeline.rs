//! Sends a follower its next append before it has answered the last one, so that an entry waits for only one sync.
//!
//! Only small appends for a follower in the quorum overlap. A large append fills the link by itself, and no commit waits
//! for a spare follower.
//!
//! A link starts a Tokio task for each request, so an append can overtake the one before it. The follower then lets it
//! wait ([`wait_for_turn`]). That only saves time: if the follower reports a conflict nevertheless, the stream ends,
//! and openraft begins a new one after the last acknowledged entry.

use super::{
    pacing::{HELD_BYTES_MAX, Request, size},
    types::{LogId, Types, position},
};
use futures::{
    Stream, StreamExt,
    future::BoxFuture,
    stream::{self, FusedStream, FuturesOrdered},
};
use openraft::{
    errors::RPCError,
    raft::{AppendError, AppendResult},
};
use std::{collections::VecDeque, time::Duration};
use tokio::sync::watch;

/// Maximum number of appends to one follower that have no answer yet.
const APPENDS_MAX: usize = 4;
/// Longest wait of an append for the one that it has overtaken.
const TURN_WAIT_MAX: Duration = Duration::from_millis(10);

/// The result of one append.
pub(super) type Appending = Result<AppendResult<Types>, RPCError<Types>>;

/// The receiver of a stream of appends.
pub(super) trait Follower: Sync {
    /// Sends an append when the future is first polled.
    fn append(&self, request: Request) -> BoxFuture<'_, Appending>;

    /// Notes that the follower has stored new entries up to `last`. The calls have the order of the log.
    fn acknowledged(&self, last: LogId);

    /// True if the other followers complete a quorum earlier.
    fn is_spare(&self) -> bool;
}

struct Pipeline<'a, S> {
    follower: &'a dyn Follower,
    requests: stream::Fuse<S>,
    answers: FuturesOrdered<BoxFuture<'a, Appending>>,
    /// The appends without an answer, oldest first.
    sent: VecDeque<Sent>,
    /// True once the follower has accepted an append of this stream, so that its log is known to match.
    is_matched: bool,
    has_failed: bool,
}

struct Sent {
    last: Option<LogId>,
    bytes: usize,
    /// An earlier append had no answer yet.
    is_overlapping: bool,
}

/// Sends `requests`, and yields their results in the same order. The stream ends after the first failure.
pub(super) fn send<'a, S>(follower: &'a dyn Follower, requests: S) -> impl Stream<Item = Appending> + Send + 'a
where
    S: Stream<Item = Request> + Send + Unpin + 'a,
{
    let pipeline = Pipeline {
        follower,
        requests: requests.fuse(),
        answers: FuturesOrdered::new(),
        sent: VecDeque::new(),
        is_matched: false,
        has_failed: false,
    };
    stream::unfold(Box::new(pipeline), |mut pipeline| async move { Some((pipeline.next().await?, pipeline)) })
}

/// Lets an append wait on the follower until the entries before it have arrived. `last_appended` is the last entry that
/// the follower's log has taken.
pub(super) async fn wait_for_turn(request: &Request, last_appended: &watch::Sender<Option<LogId>>) {
    // A leader that searches for the end of the log gets its answer at once, because the log has none of its entries.
    let term = request.vote.leader_id.term;
    let is_early =
        |last: &Option<LogId>| last.is_some_and(|last| position(&last).term == term) && *last < request.prev_log_id;
    if is_early(&last_appended.borrow()) {
        let mut last_appended = last_appended.subscribe();
        // After the timeout, openraft answers with a conflict.
        let _ = Box::pin(tokio::time::timeout(TURN_WAIT_MAX, last_appended.wait_for(|last| !is_early(last)))).await;
    }
}

impl<S: Stream<Item = Request> + Unpin> Pipeline<'_, S> {
    async fn next(&mut self) -> Option<Appending> {
        while !self.has_failed {
            let may_send = !self.requests.is_terminated() && self.has_room();
            tokio::select! {
                biased;
                Some(answer) = self.answers.next() => return self.take_answer(answer),
                request = self.requests.next(), if may_send => {
                    if let Some(request) = request {
                        self.begin(request);
                    }
                }
                else => break,
            }
        }
        None
    }

    fn has_room(&self) -> bool {
        let Some(newest) = self.sent.back() else { return true };
        self.is_matched && self.sent.len() < APPENDS_MAX && newest.bytes <= HELD_BYTES_MAX && !self.follower.is_spare()
    }

    fn begin(&mut self, request: Request) {
        let last = request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id);
        let is_overlapping = !self.sent.is_empty();
        self.sent.push_back(Sent { last, bytes: size(&request), is_overlapping });
        self.answers.push_back(self.follower.append(request));
    }

    /// Returns the result for openraft.
    fn take_answer(&mut self, answer: Appending) -> Option<Appending> {
        let sent = self.sent.pop_front().expect("each answer has its append");
        match &answer {
            Ok(Ok(last)) if *last == sent.last => {
                self.is_matched = true;
                if sent.bytes > 0
                    && let Some(last) = last
                {
                    self.follower.acknowledged(*last);
                }
            }
            // The conflict is at an acknowledged entry, so openraft would conclude that the follower has lost its log.
            Ok(Err(AppendError::Conflict { .. })) if sent.is_overlapping => return None,
            _ => self.has_failed = true,
        }
        Some(answer)
    }
}

#[cfg(test)]
mod tests;
