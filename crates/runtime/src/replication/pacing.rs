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
use tokio::{sync::watch, time::Instant};

/// Time between two flushes. A follower learns of entries and commits at most this late.
const FLUSH_INTERVAL: Duration = Duration::from_millis(25);
/// A larger request does not wait for a flush, so that a follower can catch up at full speed.
const HELD_BYTES_MAX: usize = 16 << 10;

type Request = AppendEntriesRequest<Types>;

/// The pace of one group's followers. Cheap to clone.
#[derive(Clone)]
pub(super) struct Pacing(Arc<Mutex<State>>);

struct State {
    /// Flushes happen at whole intervals after this time.
    origin: Instant,
    /// The last entry that each follower has acknowledged.
    acknowledged: BTreeMap<NodeId, LogId>,
    spare: BTreeSet<NodeId>,
}

impl Pacing {
    pub fn new() -> Self {
        let state = State { origin: Instant::now(), acknowledged: BTreeMap::new(), spare: BTreeSet::new() };
        Self(Arc::new(Mutex::new(state)))
    }

    /// Groups with the same origin flush at the same times.
    pub fn set_origin(&self, origin: Instant) {
        self.0.lock().origin = origin;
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

    /// Delays and merges the requests for a follower. `appended` changes with every append to the leader's log.
    pub fn pace<S: Stream<Item = Request> + Send + Unpin>(
        &self,
        follower: NodeId,
        requests: S,
        appended: watch::Receiver<()>,
    ) -> impl Stream<Item = Request> + Send + use<S> {
        // A new stream searches for the end of the follower's log, or follows an error.
        self.0.lock().spare.remove(&follower);
        let paced = Paced { pacing: self.clone(), follower, requests: requests.fuse(), appended, had_entries: false };
        stream::unfold(paced, |mut paced| async move { Some((paced.next().await?, paced)) })
    }
}

/// The requests for one follower.
struct Paced<S> {
    pacing: Pacing,
    follower: NodeId,
    requests: stream::Fuse<S>,
    appended: watch::Receiver<()>,
    had_entries: bool,
}

impl<S: Stream<Item = Request> + Unpin> Paced<S> {
    async fn next(&mut self) -> Option<Request> {
        let is_spare = self.pacing.0.lock().spare.contains(&self.follower);
        if self.had_entries && !is_spare {
            // The commit of those entries can travel with the next ones. The log exists as long as its replica.
            let flush = self.pacing.next_multiple(FLUSH_INTERVAL);
            let _ = tokio::time::timeout_at(flush, self.appended.changed()).await;
        }
        self.appended.mark_unchanged();
        let mut request = self.requests.next().await?;
        if is_spare && request.entries.iter().map(weight).sum::<usize>() <= HELD_BYTES_MAX {
            tokio::time::sleep_until(self.pacing.next_multiple(FLUSH_INTERVAL)).await;
            // Each request of a stream continues where the one before it ends.
            if let Some(Some(later)) = self.requests.next().now_or_never() {
                request.entries.extend(later.entries);
                request.leader_commit = later.leader_commit;
            }
        }
        self.had_entries = !request.entries.is_empty();
        Some(request)
    }
}

#[cfg(test)]
mod tests;
