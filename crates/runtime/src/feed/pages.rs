//! Reads the pages of one shard's feed from its owner.
//!
//! ```text
//! ShardFeed::read ─▶ the shard's owner ─▶ rows of applied entries ─▶ states and events, as `Published` shows them
//! ```

use super::{
    FeedCursor, Feeds,
    changes::FeedChange,
    messages::{FeedError, Page, Read, Start, Succession},
    shard::{FindSuccession, Wait},
};
use crate::{
    caller::{known_shards, refresh_routes},
    clock::millis,
    request::Unavailable,
    routing::Request,
};
use futures::future::BoxFuture;
use quorate_entity::ShardId;
use std::{pin::pin, time::Duration};
use tokio::time::Instant;

/// Maximum number of changes in a page.
pub const FEED_LIMIT_MAX: usize = 1000;
/// Maximum wait of one read.
pub const FEED_WAIT_MAX: Duration = Duration::from_secs(60);
/// Maximum wait of one request to the owner. The owner does not learn that a consumer has left.
const WAIT_STEP: Duration = Duration::from_secs(5);
/// Minimum time between two empty pages of one read. Changes of other types end a wait, too.
const EMPTY_PAUSE: Duration = Duration::from_millis(20);

/// Options of a read. [`Default`]: up to 100 changes of all published types, without events and states, at once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FeedOptions {
    /// Maximum number of changes, from 1 to 1,000. A page also ends at 1 MiB.
    pub limit: usize,
    /// The time to wait for a first change, up to 60 s.
    pub wait: Duration,
    /// The wanted types; empty for all that are published.
    pub types: Vec<String>,
    /// Adds the events of each change.
    pub events: bool,
    /// Adds the present state of each change's entity.
    pub state: bool,
}

/// One page of a shard's feed.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct FeedPage {
    /// The changes, in the order of their commits. It can be empty even if `has_more` is set.
    pub data: Vec<FeedChange>,
    /// The next read begins here. Store it after an empty page, too.
    pub cursor: FeedCursor,
    /// False if the page has reached the end of the feed.
    pub has_more: bool,
    /// The age of the next change; zero at the end of the feed. In a snapshot, the time since it began.
    pub behind: Duration,
}

impl Default for FeedOptions {
    fn default() -> Self {
        Self { limit: 100, wait: Duration::ZERO, types: Vec::new(), events: false, state: false }
    }
}

/// The feed of one shard.
pub struct Pages<'a> {
    pub(super) feeds: &'a Feeds,
    pub(super) shard: ShardId,
}

impl Pages<'_> {
    /// Reads the page after a cursor. When `stop` completes, the wait ends with an empty page.
    pub async fn read_until(
        &self,
        cursor: &FeedCursor,
        options: FeedOptions,
        stop: impl Future<Output = ()>,
    ) -> Result<FeedPage, FeedError> {
        let deadline = Instant::now() + options.wait.min(FEED_WAIT_MAX);
        let mut stop = pin!(stop);
        let mut page = self.first_page(cursor, &options).await?;
        while page.changes.is_empty() && !cursor.is_in_snapshot() && Instant::now() < deadline {
            let next = tokio::select! {
                biased;
                () = &mut stop => break,
                next = self.next_page(&page, &options, deadline) => next,
            };
            match next {
                // A word has no successors, so the caller needs the cursor of the empty page first.
                Err(FeedError::Reset) if cursor.shard.is_none() => break,
                next => page = next?,
            }
        }
        Ok(FeedPage {
            data: page.changes,
            cursor: FeedCursor::at(self.shard, page.next),
            has_more: page.has_more,
            behind: Duration::from_millis(page.behind_ms),
        })
    }

    /// The cursors that continue one from before a resharding, each with its shard.
    pub async fn successors(&self, cursor: &FeedCursor) -> Result<Vec<(ShardId, FeedCursor)>, Unavailable> {
        let Start::At(position) = &cursor.start else { return Ok(Vec::new()) };
        let is_of_shard = cursor.shard == Some(self.shard) && self.shard.0 < self.feeds.0.router().shards();
        if !is_of_shard {
            return Ok(Vec::new());
        }
        match self.ask(FindSuccession(position.clone()), Duration::ZERO).await? {
            Some(Succession { position, shards_then, shards_now }) => {
                let shards = (self.shard.0..shards_now).step_by(usize::from(shards_then)).map(ShardId);
                Ok(shards.map(|shard| (shard, FeedCursor::at(shard, position.clone()))).collect())
            }
            None => Ok(Vec::new()),
        }
    }

    fn first_page<'a>(
        &'a self,
        cursor: &'a FeedCursor,
        options: &'a FeedOptions,
    ) -> BoxFuture<'a, Result<Page, FeedError>> {
        Box::pin(async move {
            let router = self.feeds.0.router();
            known_shards(router)?;
            // Another node may have heard of the switch to more shards a moment before this one.
            if self.shard.0 >= router.shards() && !refresh_routes(&self.feeds.0.member).await {
                // Only a cluster whose catalog is not founded yet has certainly not grown.
                if router.version() > 0 {
                    return Err(Unavailable::NoQuorum { shard: self.shard }.into());
                }
            }
            let parts = router.shards();
            match (cursor.shard, self.shard.0 < parts) {
                (Some(shard), _) if shard != self.shard => return Err(FeedError::InvalidCursor),
                // A cluster with more shards has returned the cursor.
                (Some(_), false) => return Err(FeedError::Reset),
                (None, false) => return Err(FeedError::UnknownPart { parts }),
                (_, true) => {}
            }
            match self.page(cursor.start.clone(), options).await {
                Err(FeedError::Off) => {}
                page => return page,
            }
            // The stored settings decide. A restored shard gets them a moment late.
            let (_, settings) = self.feeds.settings().await?;
            if settings.types.is_empty() {
                return Err(FeedError::Off);
            }
            self.send_settings(settings).await?;
            self.page(cursor.start.clone(), options).await
        })
    }

    /// Waits for a change after an empty page, and reads again.
    fn next_page<'a>(
        &'a self,
        empty: &'a Page,
        options: &'a FeedOptions,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<Page, FeedError>> {
        Box::pin(async move {
            if !empty.has_more {
                // At the deadline, the read shows whether the shard still has an owner.
                let _ = tokio::time::timeout_at(deadline, self.until_grown(empty.next.index, deadline)).await;
            }
            self.page(Start::At(empty.next.clone()), options).await
        })
    }

    /// Also ends if the owner does not answer.
    async fn until_grown(&self, index: u64, deadline: Instant) {
        loop {
            tokio::time::sleep(EMPTY_PAUSE).await;
            let wait = deadline.saturating_duration_since(Instant::now()).min(WAIT_STEP);
            let answer = self.ask(Wait { index, timeout_ms: millis(wait) }, wait).await;
            if answer != Ok(false) {
                return;
            }
        }
    }

    async fn page(&self, start: Start, options: &FeedOptions) -> Result<Page, FeedError> {
        let (types, limit) = (options.types.clone(), options.limit.clamp(1, FEED_LIMIT_MAX));
        let read = Read { start, types, limit, has_events: options.events, has_state: options.state };
        self.ask(read, Duration::ZERO).await?
    }

    /// The owner may wait for `wait`, in addition to the usual time limit.
    pub(super) async fn ask<R: Request>(&self, request: R, wait: Duration) -> Result<R::Response, Unavailable> {
        let timeout = self.feeds.0.member.command_timeout();
        self.feeds.0.router().ask_shard(self.shard, request, timeout + wait).await
    }
}
