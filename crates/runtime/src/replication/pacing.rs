//! Decides when a leader sends to each follower. Requests that no commit waits for are collected.
//!
//! ```text
//! entry ─▶ followers that complete a quorum: at once
//!      └─▶ spare followers: with the next flush, together with later entries and the commit position
//! ```
//!
//! A follower is spare if the others had completed a quorum before its last acknowledgement. So the fastest followers
//! get entries at once. If one of them fails, a commit waits for one flush, and the spare follower takes its place.
//!
//! The groups of a node flush at the same times. Their requests then share a batch on the link, and an fsync.
//!
//! A *notice* is a request without entries, which only tells a follower of a commit. It waits for the next entries, or
//! for the next flush.
//!
//! Only small requests for the quorum are [pipelined](super::pipeline). Under full load, the quorum gets one full request
//! per round trip, so a spare follower that is behind would never gain on it. That follower gets several requests merged
//! into a large one.
//!
//! Flushes save messages and fsyncs. The price is that a local read on a spare follower can be one flush older.

use super::{
    log_store::weight,
    types::{LogId, Types},
};
use futures::{FutureExt, Stream, StreamExt, stream};
use openraft::raft::AppendEntriesRequest;
use parking_lot::Mutex;
use quorate_entity::NodeId;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::Instant,
};

/// Time between two flushes. A follower learns of entries and commits at most this late.
const FLUSH_INTERVAL: Duration = Duration::from_millis(25);
/// A larger request does not wait for a flush, so that a follower can catch up at full speed.
pub(super) const HELD_BYTES_MAX: usize = 16 << 10;
/// Maximum number of openraft's requests in one large request.
const MERGED_REQUESTS_MAX: usize = 4;
/// Maximum size of a large request. It holds two full requests of the default size, and fits into a frame.
const LARGE_BYTES_MAX: usize = 1280 << 10;
/// A large request takes at most this long at the speed of the request before it. So a slow link gets none.
const LARGE_TIME_MAX: Duration = Duration::from_millis(250);
/// Maximum number of large requests that a node has in progress. More could fill the window of a link.
pub(super) const LARGE_REQUESTS_MAX: usize = 2;

pub(super) type Request = AppendEntriesRequest<Types>;

/// The pace of one group's followers. Cheap to clone.
#[derive(Clone)]
pub(super) struct Pacing(Arc<Mutex<State>>);

struct State {
    /// Flushes happen at whole intervals after this time.
    origin: Instant,
    /// The last entry that each follower has acknowledged.
    acknowledged: BTreeMap<NodeId, LogId>,
    spare: BTreeSet<NodeId>,
    /// Has a permit for each large request.
    large_requests: Arc<Semaphore>,
}

impl Pacing {
    pub fn new() -> Self {
        let state = State {
            origin: Instant::now(),
            acknowledged: BTreeMap::new(),
            spare: BTreeSet::new(),
            large_requests: Arc::new(Semaphore::new(LARGE_REQUESTS_MAX)),
        };
        Self(Arc::new(Mutex::new(state)))
    }

    /// Groups with the same arguments flush at the same times, and share the limit of large requests.
    pub fn share(&self, origin: Instant, large_requests: &Arc<Semaphore>) {
        let mut state = self.0.lock();
        state.origin = origin;
        state.large_requests = large_requests.clone();
    }

    /// The next time that is a whole number of intervals after the origin.
    pub fn next_multiple(&self, interval: Duration) -> Instant {
        let (origin, now) = (self.0.lock().origin, Instant::now());
        let passed = (now - origin).as_nanos() % interval.as_nanos();
        now + interval - Duration::from_nanos(u64::try_from(passed).unwrap_or(0))
    }

    /// Records that a follower has stored the entries up to `last`. `voters` is one set, or two during a change.
    pub fn acknowledged(&self, follower: NodeId, last: LogId, voters: &[BTreeSet<u64>]) {
        let mut state = self.0.lock();
        state.acknowledged.remove(&follower);
        let has_it = |voter: &&u64| state.acknowledged.get(&NodeId(**voter)).is_some_and(|theirs| *theirs >= last);
        // The leader is the remaining member of the quorum.
        let is_spare = matches!(voters, [set] if set.iter().filter(has_it).count() >= set.len() / 2);
        state.acknowledged.insert(follower, last);
        _ = if is_spare { state.spare.insert(follower) } else { state.spare.remove(&follower) };
    }

    /// True if the others had completed a quorum before the follower's last acknowledgement.
    pub fn is_spare(&self, follower: NodeId) -> bool {
        self.0.lock().spare.contains(&follower)
    }

    /// Delays and merges the requests for a follower. Take a request for a spare follower only after its last answer.
    pub fn pace<S: Stream<Item = Request> + Send + Unpin>(
        &self,
        follower: NodeId,
        requests: S,
    ) -> impl Stream<Item = Request> + Send + use<S> {
        // A new stream searches for the end of the follower's log, or follows an error.
        self.0.lock().spare.remove(&follower);
        let paced = Paced {
            pacing: self.clone(),
            follower,
            requests: requests.fuse(),
            is_first: true,
            left_over: None,
            last_sent: None,
            permit: None,
        };
        stream::unfold(paced, |mut paced| async move { Some((paced.next().await?, paced)) })
    }
}

/// The requests for one follower.
struct Paced<S> {
    pacing: Pacing,
    follower: NodeId,
    requests: stream::Fuse<S>,
    /// The first request searches for the end of the follower's log, so it never waits.
    is_first: bool,
    /// The next request, if it did not fit into the last one.
    left_over: Option<Request>,
    /// The size of the last request and its start, if it was a full one for a spare follower.
    last_sent: Option<(usize, Instant)>,
    /// Held while a large request is in progress.
    permit: Option<OwnedSemaphorePermit>,
}

impl<S: Stream<Item = Request> + Unpin> Paced<S> {
    async fn next(&mut self) -> Option<Request> {
        self.permit = None;
        let bytes_max = self.last_sent.take().map(|(bytes, at)| large_bytes(bytes, at.elapsed()));
        let mut request = match self.left_over.take() {
            Some(request) => request,
            None => self.requests.next().await?,
        };
        let is_first = std::mem::take(&mut self.is_first);
        if !self.pacing.is_spare(self.follower) {
            if request.entries.is_empty() && !is_first {
                self.hold_notice(&mut request).await;
            }
        } else if size(&request) <= HELD_BYTES_MAX {
            tokio::time::sleep_until(self.pacing.next_multiple(FLUSH_INTERVAL)).await;
            if let Some(Some(later)) = self.requests.next().now_or_never() {
                merge(&mut request, later);
            }
        } else {
            if let Some(bytes_max) = bytes_max {
                self.enlarge(&mut request, bytes_max);
            }
            self.last_sent = Some((size(&request), Instant::now()));
        }
        Some(request)
    }

    /// Merges later requests into a notice, until it has entries or a flush is due.
    async fn hold_notice(&mut self, notice: &mut Request) {
        let flush = self.pacing.next_multiple(FLUSH_INTERVAL);
        while notice.entries.is_empty()
            && let Ok(Some(later)) = tokio::time::timeout_at(flush, self.requests.next()).await
        {
            merge(notice, later);
        }
    }

    /// Adds the requests that are waiting, up to `bytes_max` in all.
    fn enlarge(&mut self, request: &mut Request, bytes_max: usize) {
        let large_requests = self.pacing.0.lock().large_requests.clone();
        let Ok(permit) = large_requests.try_acquire_owned() else { return };
        let mut merged = 1;
        while merged < MERGED_REQUESTS_MAX
            && let Some(Some(later)) = self.requests.next().now_or_never()
        {
            if size(request) + size(&later) > bytes_max {
                self.left_over = Some(later);
                break;
            }
            merge(request, later);
            merged += 1;
        }
        self.permit = (merged > 1).then_some(permit);
    }
}

pub(super) fn size(request: &Request) -> usize {
    request.entries.iter().map(weight).sum()
}

/// Each request of a stream continues where the one before it ends.
fn merge(request: &mut Request, later: Request) {
    request.entries.extend(later.entries);
    request.leader_commit = later.leader_commit;
}

/// The maximum size of a large request, after a request of `bytes` has taken `time`.
fn large_bytes(bytes: usize, time: Duration) -> usize {
    let in_time = bytes as u128 * LARGE_TIME_MAX.as_millis() / time.as_millis().max(1);
    usize::try_from(in_time).unwrap_or(usize::MAX).min(LARGE_BYTES_MAX)
}

#[cfg(test)]
mod tests;
