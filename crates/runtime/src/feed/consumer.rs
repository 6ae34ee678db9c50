//! Consumers: functions of an app that get every change of the feed, at least once.
//!
//! ```text
//! the owner of each shard: stored cursor ─▶ page ─▶ function ─▶ stored cursor ─▶ …
//! ```
//!
//! After a resharding, a reader stores the cursors of all successors before its own. So a new shard either has a
//! cursor, or can compute it from that of an old shard.

use super::{
    FeedCursor, FeedOptions, Feeds,
    changes::{ChangeKind, FeedChange},
    messages::FeedError,
};
use crate::{
    caller::{AskError, AskOptions, known_shards},
    inspection::consumers::ConsumerReport,
    replica::rows::keys::CURSOR_TYPE,
    services::OwnedShard,
};
use futures::future::BoxFuture;
use quorate_entity::{Context, Decision, Effect, Entity, ShardId};
use quorate_net::__private::supervision::Backoff;
use quorate_telemetry::Limited;
use std::{convert::Infallible, ops::Deref, sync::Arc, time::Duration};

/// Without changes, a cursor is stored this often, so that it does not expire.
const IDLE_WAIT: Duration = Duration::from_secs(60);

/// Changes of one shard, in the order of their commits. Use it like a `Vec<FeedChange>`.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct FeedBatch {
    /// Up to 100 changes, with their events and states. It is empty only with `is_reset`.
    pub changes: Vec<FeedChange>,
    /// The shard that has these entities.
    pub shard: ShardId,
    /// True if the feed has lost changes of this shard, as in a restore. A snapshot of its entities begins with this
    /// batch. It does not name those that were deleted meanwhile.
    pub is_reset: bool,
}

impl Deref for FeedBatch {
    type Target = [FeedChange];

    fn deref(&self) -> &[FeedChange] {
        &self.changes
    }
}

impl IntoIterator for FeedBatch {
    type Item = FeedChange;
    type IntoIter = std::vec::IntoIter<FeedChange>;

    fn into_iter(self) -> Self::IntoIter {
        self.changes.into_iter()
    }
}

impl<'a> IntoIterator for &'a FeedBatch {
    type Item = &'a FeedChange;
    type IntoIter = std::slice::Iter<'a, FeedChange>;

    fn into_iter(self) -> Self::IntoIter {
        self.changes.iter()
    }
}

/// The cursor of one consumer in one shard. Its id is `NAME@SHARD`.
pub struct StoredCursor;

impl Entity for StoredCursor {
    const TYPE: &'static str = CURSOR_TYPE;
    const IS_BUILT_IN: bool = true;
    type State = String;
    type Command = String;
    type Event = String;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &String, cursor: String, _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![cursor], ()).with(Effect::forget_history())
    }

    fn evolve(stored: &mut String, cursor: &String) {
        stored.clone_from(cursor);
    }
}

/// It is only shown to operators.
type Error = Box<dyn std::error::Error + Send + Sync>;
type Handler = dyn Fn(FeedBatch) -> BoxFuture<'static, Result<(), String>> + Send + Sync;

pub struct Consumer {
    name: String,
    options: FeedOptions,
    handler: Box<Handler>,
    log: Limited,
}

/// A consumer at the owner of one shard.
struct Reader<'a> {
    consumer: &'a Consumer,
    feeds: Feeds,
    shard: &'a OwnedShard,
    report: &'a ConsumerReport,
}

impl Consumer {
    pub fn new(name: String, types: Vec<String>, handler: Box<Handler>) -> Self {
        let options = FeedOptions { types, wait: IDLE_WAIT, events: true, state: true, ..FeedOptions::default() };
        Self { name, options, handler, log: Limited::new() }
    }

    /// `feeds` returns `None` while the node starts.
    pub async fn run(self: Arc<Self>, feeds: impl Fn() -> Option<Feeds>, shard: OwnedShard) {
        let mut backoff = Backoff::default();
        let report = shard.report_consumer(&self.name);
        loop {
            shard.until_not_held().await;
            if let Some(feeds) = feeds() {
                let reader = Reader { consumer: &self, feeds, shard: &shard, report: &report };
                let Err(error) = Box::pin(reader.follow(&mut backoff)).await;
                report.waits_after(error.to_string());
                if let Some(left_out) = self.log.admit() {
                    tracing::warn!(consumer = self.name, shard = %shard.id(), %error, left_out, "a consumer waits");
                }
            }
            backoff.wait().await;
        }
    }
}

impl Reader<'_> {
    async fn follow(&self, backoff: &mut Backoff) -> Result<Infallible, Error> {
        let shard = self.shard.id();
        let feed = self.feeds.of(shard);
        let (mut cursor, mut version) = self.first_cursor().await?;
        let mut is_reset = false;
        self.report.reads();
        loop {
            let page = match feed.read_until(&cursor, self.consumer.options.clone(), std::future::pending()).await {
                Err(FeedError::Reset | FeedError::CursorExpired) if cursor != FeedCursor::snapshot() => {
                    let successor = self.pass_on(&cursor).await?;
                    is_reset = successor.is_none();
                    cursor = successor.unwrap_or_else(FeedCursor::snapshot);
                    continue;
                }
                page => page?,
            };
            cursor = page.cursor;
            let batch = FeedBatch { changes: page.data, shard, is_reset: std::mem::take(&mut is_reset) };
            let step = async {
                if batch.is_reset || !batch.is_empty() {
                    let oldest = batch.iter().find(|change| change.kind != ChangeKind::Snapshot);
                    let oldest_ms = oldest.map(|change| change.at_ms);
                    let handler = async { (self.consumer.handler)(batch).await };
                    self.report.handle(oldest_ms, handler).await?;
                }
                self.store(shard, &cursor, version).await.map_err(Error::from)
            };
            version = self.shard.finishing(step).await?;
            if !page.has_more {
                self.report.has_caught_up();
            }
            *backoff = Backoff::default();
        }
    }

    /// The cursor at which this shard begins, and the version of its stored one.
    async fn first_cursor(&self) -> Result<(FeedCursor, u64), Error> {
        let shard = self.shard.id();
        if let Some(stored) = self.load(shard).await? {
            return Ok(stored);
        }
        let shards = known_shards(self.feeds.0.router())?;
        for shards_before in (1..=shard.0).rev().filter(|count| shards.is_multiple_of(*count)) {
            let parent = ShardId(shard.0 % shards_before);
            let Some((cursor, _)) = self.load(parent).await? else { continue };
            let successors = self.feeds.of(parent).successors(&cursor).await?;
            if let Some((_, inherited)) = successors.into_iter().find(|(child, _)| *child == shard) {
                self.store_first(shard, &inherited).await?;
                break;
            }
        }
        // The parent may have stored it meanwhile, too.
        Ok(self.load(shard).await?.unwrap_or((FeedCursor::snapshot(), 0)))
    }

    /// Stores the cursors of the other shards that continue this cursor. Returns the one for this shard.
    async fn pass_on(&self, cursor: &FeedCursor) -> Result<Option<FeedCursor>, Error> {
        let mut own = None;
        for (shard, successor) in self.feeds.of(self.shard.id()).successors(cursor).await? {
            if shard == self.shard.id() {
                own = Some(successor);
            } else {
                self.store_first(shard, &successor).await?;
            }
        }
        Ok(own.filter(|successor| successor != cursor))
    }

    async fn load(&self, shard: ShardId) -> Result<Option<(FeedCursor, u64)>, Error> {
        let stored = self.feeds.0.state::<StoredCursor>(&self.cursor_id(shard)).await?;
        Ok(stored.state.parse().ok().map(|cursor| (cursor, stored.version)))
    }

    /// Changes nothing if the shard has a cursor.
    async fn store_first(&self, shard: ShardId, cursor: &FeedCursor) -> Result<(), Error> {
        match self.store(shard, cursor, 0).await {
            Ok(_) | Err(AskError::VersionMismatch { .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    async fn store(&self, shard: ShardId, cursor: &FeedCursor, version: u64) -> Result<u64, AskError<String>> {
        let options = AskOptions { if_version: Some(version), ..AskOptions::default() };
        Ok(self.feeds.0.ask::<StoredCursor>(&self.cursor_id(shard), cursor.to_string(), options).await?.version)
    }

    fn cursor_id(&self, shard: ShardId) -> String {
        format!("{}@{shard}", self.consumer.name)
    }
}
